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

        // Count in hundredths of a millisecond, so that slow playback does not round to zero.
        let hundredths = u64::try_from(time.as_micros() / 10).unwrap_or(u64::MAX);
        let passed = self.remainder + hundredths.saturating_mul(SPEEDS[self.speed]) / 100;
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
    pub(super) fn handle_key(&mut self, run: &WatchedRun<'_>, key: KeyEvent) -> Option<PlayerExit> {
        let end = run.pace.end();
        let has_control = key.modifiers.contains(KeyModifiers::CONTROL);
        match key.code {
            KeyCode::Char('c' | 'd') if has_control => return Some(PlayerExit::Cancelled),
            KeyCode::Char('q') | KeyCode::Esc => return Some(PlayerExit::Quit),
            KeyCode::Enter if self.is_in_lesson => return Some(PlayerExit::Quit),
            // In raw mode, a line feed is reported as Ctrl-J.
            KeyCode::Char('j') if self.is_in_lesson && has_control => {
                return Some(PlayerExit::Quit);
            }

            KeyCode::Right => self.seek_forward(event_positions(run), end),
            KeyCode::Left => self.seek_back(event_positions(run)),
            KeyCode::PageDown => self.seek_forward(milestone_positions(run), end),
            KeyCode::PageUp => self.seek_back(milestone_positions(run)),
            KeyCode::Home => self.seek(0),
            KeyCode::End => self.seek(end),

            KeyCode::Char(' ') => {
                if self.viewport.position >= end {
                    self.seek(0);
                }
                self.is_playing = !self.is_playing;
            }
            KeyCode::Char('+' | '=') => self.speed = (self.speed + 1).min(SPEEDS.len() - 1),
            KeyCode::Char('-') => self.speed = self.speed.saturating_sub(1),

            KeyCode::Down => {
                self.viewport.scroll = (self.viewport.scroll + 1).min(run.node_count())
            }
            KeyCode::Up => self.viewport.scroll = self.viewport.scroll.saturating_sub(1),
            _ => {}
        }
        None
    }

    /// Seeks to the next of the ascending `stops`, or to `end`.
    fn seek_forward(
        &mut self,
        mut stops: impl Iterator<Item = PlaybackPosition>,
        end: PlaybackPosition,
    ) {
        let next = stops.find(|&stop| stop > self.viewport.position);
        self.seek(next.unwrap_or(end));
    }

    /// Seeks to the previous of the ascending `stops`, or to the beginning.
    fn seek_back(&mut self, stops: impl Iterator<Item = PlaybackPosition>) {
        let previous = stops.take_while(|&stop| stop < self.viewport.position).last();
        self.seek(previous.unwrap_or(0));
    }

    /// Returns the viewport to draw, which includes the speed during playback.
    pub(super) fn current_viewport(&self) -> Viewport {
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

fn event_positions(run: &WatchedRun<'_>) -> impl Iterator<Item = PlaybackPosition> {
    (0..run.moments.len()).map(|index| run.pace.position_of(index))
}

fn milestone_positions(run: &WatchedRun<'_>) -> impl Iterator<Item = PlaybackPosition> {
    let milestones = run.moments.iter().enumerate().filter(|(_, moment)| moment.name.is_some());
    milestones.map(|(index, _)| run.pace.position_of(index))
}
