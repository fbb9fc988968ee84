//! Playback state and key bindings for `sim watch`. The keys match those of `sim page`.

use std::time::Duration;

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use crate::cli::watch::frame::{Viewport, WatchedRun};
use crate::cli::watch::pace::PlaybackPosition;

/// The available playback speeds, in percent.
const SPEEDS: [u64; 8] = [10, 25, 50, 100, 200, 400, 1_000, 3_000];
const NORMAL_SPEED: usize = 3;

/// The reason why playback ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::cli) enum PlayerExit {
    Quit,
    /// The user pressed Ctrl-C or Ctrl-D.
    Cancelled,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Player {
    pub(super) viewport: Viewport,
    pub(super) is_playing: bool,
    /// An index into `SPEEDS`.
    speed: usize,
    /// Playback time carried over from the last frame, in hundredths of a millisecond.
    remainder: u64,
    /// True if the run is part of a lesson, which continues when the user presses Enter.
    is_in_lesson: bool,
}

impl Player {
    /// Creates a player that starts playing from the beginning.
    pub(super) fn new() -> Player {
        Player {
            viewport: Viewport::default(),
            is_playing: true,
            speed: NORMAL_SPEED,
            remainder: 0,
            is_in_lesson: false,
        }
    }

    /// Creates a lesson player, starting at `position`.
    pub(super) fn in_lesson(position: PlaybackPosition) -> Player {
        let viewport = Viewport { position, ..Viewport::default() };
        Player { viewport, is_in_lesson: true, ..Player::new() }
    }

    /// Advances playback by the given amount of wall-clock time.
    pub(super) fn advance(&mut self, run: &WatchedRun<'_>, time: Duration) {
        if !self.is_playing {
            return;
        }
        let millis = u64::try_from(time.as_micros() / 10).unwrap_or(u64::MAX);
        let passed = self.remainder + millis.saturating_mul(SPEEDS[self.speed]) / 100;
        self.remainder = passed % 100;
        self.viewport.position += passed / 100;
        if self.viewport.position >= run.pace.end() {
            self.seek(run.pace.end());
        }
    }

    /// Pauses playback and seeks to a position.
    fn seek(&mut self, position: PlaybackPosition) {
        self.is_playing = false;
        self.remainder = 0;
        self.viewport.position = position;
    }

    /// Handles a key press. Returns the reason if the user quit.
    pub(super) fn press(&mut self, run: &WatchedRun<'_>, key: KeyEvent) -> Option<PlayerExit> {
        let place = self.viewport.position;
        let end = run.pace.end();
        let has_name = |&at: &usize| run.moments[at].name.is_some();
        let all = 0..run.moments.len();
        let behind = |at: &usize| run.pace.position_of(*at) > place;
        let before = |at: &usize| run.pace.position_of(*at) < place;
        let to = |moment: Option<usize>, otherwise| {
            moment.map_or(otherwise, |moment| run.pace.position_of(moment))
        };
        let is_with_control = key.modifiers.contains(KeyModifiers::CONTROL);
        match key.code {
            KeyCode::Char('c' | 'd') if is_with_control => return Some(PlayerExit::Cancelled),
            KeyCode::Char('q') | KeyCode::Esc => return Some(PlayerExit::Quit),
            KeyCode::Enter if self.is_in_lesson => return Some(PlayerExit::Quit),
            // In raw mode, a line feed is reported as Ctrl-J.
            KeyCode::Char('j') if self.is_in_lesson && is_with_control => {
                return Some(PlayerExit::Quit);
            }
            KeyCode::Right => self.seek(to(all.clone().find(behind), end)),
            KeyCode::Left => self.seek(to(all.clone().rfind(before), 0)),
            KeyCode::PageDown => {
                self.seek(to(all.clone().filter(has_name).find(behind), end));
            }
            KeyCode::PageUp => self.seek(to(all.clone().filter(has_name).rfind(before), 0)),
            KeyCode::Home => self.seek(0),
            KeyCode::End => self.seek(end),
            KeyCode::Char(' ') => {
                if place >= end {
                    self.seek(0);
                }
                self.is_playing = !self.is_playing;
            }
            KeyCode::Char('+' | '=') => self.speed = (self.speed + 1).min(SPEEDS.len() - 1),
            KeyCode::Char('-') => self.speed = self.speed.saturating_sub(1),
            KeyCode::Down => self.viewport.scroll = (self.viewport.scroll + 1).min(run.members()),
            KeyCode::Up => self.viewport.scroll = self.viewport.scroll.saturating_sub(1),
            _ => {}
        }
        None
    }

    /// Returns the viewport to draw, which includes the speed during playback.
    pub(super) fn shown(&self) -> Viewport {
        Viewport { speed: self.is_playing.then_some(SPEEDS[self.speed]), ..self.viewport }
    }

    /// Returns the status line: the playback state, the key bindings and the speed.
    pub(super) fn help(&self) -> String {
        let (sign, space) = if self.is_playing { ("▶", "stop") } else { ("■", "play") };
        let pace = format!("+ - pace {}%", SPEEDS[self.speed]);
        if self.is_in_lesson {
            format!("{sign} Enter continue  → ← step  space {space}  {pace}")
        } else {
            format!("{sign} → ← step  space {space}  PgDn PgUp milestone  Home End  {pace}  q quit")
        }
    }
}
