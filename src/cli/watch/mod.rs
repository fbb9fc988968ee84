//! `sim watch`: plays a run in the terminal.

mod axis;
mod captions;
mod frame;
mod key_frames;
mod lanes;
mod line;
mod pace;
mod player;
mod rows;
mod screen;
mod service;
mod timing;

use std::env;
use std::io::{self, IsTerminal as _};
use std::time::Duration;

use anstream::{AutoStream, ColorChoice};
use crossterm::event::{self, Event, KeyEventKind};

pub(super) use crate::cli::watch::frame::WatchedRun;
pub(super) use crate::cli::watch::key_frames::FramePrinter;
pub(super) use crate::cli::watch::line::FAINT;
pub(super) use crate::cli::watch::player::PlayerExit;
pub(super) use crate::cli::watch::timing::visible_moments;

use crate::cli::args::{Color, WatchArgs};
use crate::cli::error::{CliError, CliResult, parse_time, print_failure};
use crate::cli::load::load_to_run;
use crate::cli::progress::Progress;
use crate::cli::signal::Signals;
use crate::cli::timeline::timeline_time;
use crate::cli::watch::frame::{COLUMNS_MIN, FrameSize, LINES_MIN};
use crate::cli::watch::lanes::Lanes;
use crate::cli::watch::line::{StyledLine, truncate};
use crate::cli::watch::player::Player;
use crate::cli::watch::screen::Screen;
use sim_analysis::trace::{Playback, Trace};
use sim_core::Time;
use sim_runner::report::shell;
use sim_runner::{Options, Stopwatch};
use sim_scenario::units;

/// The frame interval during playback.
const FRAME_INTERVAL: Duration = Duration::from_millis(50);
/// The interval at which a paused player checks for signals.
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The value of `--at` that selects the last frame.
const END: &str = "end";

pub(super) fn run(
    args: &WatchArgs,
    color: Color,
    out: &mut dyn io::Write,
    err: &mut dyn io::Write,
) -> CliResult {
    if args.at.is_empty() && !can_play() {
        let file = shell::quote(&args.scenario.file.to_string_lossy());
        let hint = format!(
            "`sim watch {file} --at 5s` prints a single frame, and `sim timeline {file}` prints the whole run"
        );
        return Err(CliError::Usage {
            message: "`sim watch` needs an interactive terminal".to_owned(),
            hint,
        });
    }

    let plan = load_to_run(&args.scenario)?;
    let times: Vec<String> = args.at.iter().map(|at| offset(at)).collect();
    // Validate the times before running the scenario.
    for at in times.iter().filter(|&at| at != END) {
        parse_time("--at", Some(at), &plan)?;
    }

    let progress = Progress::for_run(&plan, None);
    let options = Options { without_logs: true, ..Options::default() };
    let trace = Trace::with_deliveries(&plan, &options, &mut progress.sink());
    let run = WatchedRun::of(&trace);
    if times.is_empty() {
        drop(progress);
        play(&run, Player::new(), color)?;
    } else {
        print(&run, &times, &mut progress.writer(out))?;
        drop(progress);
    }

    if let Some(failure) = &trace.summary.failure {
        out.flush()?;
        print_failure(err, &plan, failure);
    }
    Ok(trace.summary.ending.into())
}

/// Returns true if stdout is a terminal that supports cursor movement.
fn can_play() -> bool {
    io::stdout().is_terminal() && env::var_os("TERM").is_none_or(|name| name != "dumb")
}

fn has_colors(color: Color) -> bool {
    match color.choice() {
        ColorChoice::Auto => AutoStream::choice(&io::stdout()) != ColorChoice::Never,
        choice => choice != ColorChoice::Never,
    }
}

/// Turns a bare duration such as `5s` into the offset `+5s`.
fn offset(text: &str) -> String {
    match units::duration(text) {
        Ok(_) => format!("+{text}"),
        Err(_) => text.to_owned(),
    }
}

/// Prints the frames at the given times.
fn print(run: &WatchedRun<'_>, times: &[String], out: &mut dyn io::Write) -> CliResult<()> {
    let mut printer = FramePrinter::of(run);
    for (number, at) in times.iter().enumerate() {
        let at = if at == END {
            Some(run.trace.ended_at)
        } else {
            timeline_time("--at", Some(at), run.trace, run.timeline.time_origin)?
        };
        if number > 0 {
            writeln!(out)?;
        }
        printer.frame(at.unwrap_or(Time::ZERO), out)?;
    }
    Ok(())
}

/// Returns the height of the terminal if it is interactive and large enough for an animation.
pub(super) fn interactive_height() -> Option<usize> {
    if !can_play() || !io::stdin().is_terminal() {
        return None;
    }
    let (columns, rows) = terminal_size().ok()?;
    if columns < COLUMNS_MIN || rows < LINES_MIN {
        return None;
    }
    Some(rows)
}

/// Returns the number of columns and rows.
fn terminal_size() -> io::Result<(usize, usize)> {
    let (columns, rows) = crossterm::terminal::size()?;
    Ok((columns.into(), rows.into()))
}

/// Plays the part of a lesson's run that follows `from`.
pub(super) fn play_in_lesson(
    run: &WatchedRun<'_>,
    from: Time,
    color: Color,
) -> CliResult<PlayerExit> {
    let first = run.moments.partition_point(|moment| moment.at < from);
    play(run, Player::in_lesson(run.pace.position_before(first)), color)
}

/// Plays the run until the user quits. A signal ends the command with the signal's exit code.
fn play(run: &WatchedRun<'_>, mut player: Player, color: Color) -> CliResult<PlayerExit> {
    let signals = Signals::watch();
    let screen = Screen::enter(has_colors(color))?;
    let mut playback = Playback::of(run.trace);
    let mut lanes = Lanes::default();
    let mut drawn_state = None;

    loop {
        // Redraw only if something visible has changed.
        let (columns, rows) = terminal_size()?;
        let state = (player.current_viewport(), player.help(), columns, rows);
        if drawn_state.as_ref() != Some(&state) {
            screen.show(&lines(run, &player, &mut playback, &mut lanes, columns, rows), columns)?;
            drawn_state = Some(state);
        }

        // Wait for input or for the next frame.
        let watch = Stopwatch::start();
        let mut has_input =
            event::poll(if player.is_playing { FRAME_INTERVAL } else { IDLE_POLL_INTERVAL })?;
        player.advance(run, watch.elapsed());

        while has_input {
            let exit = match event::read()? {
                Event::Key(key) if key.kind != KeyEventKind::Release => player.handle_key(run, key),
                _ => None,
            };
            if let Some(exit) = exit {
                // A lesson goes on after the player, so let Ctrl-C end the process at once again.
                signals.release();
                return Ok(exit);
            }
            has_input = event::poll(Duration::ZERO)?;
        }

        if let Some(signal) = signals.caught() {
            return Err(CliError::ChildExited(signal.exit_code()));
        }
    }
}

/// Renders the current frame with the key help below it.
fn lines(
    run: &WatchedRun<'_>,
    player: &Player,
    playback: &mut Playback<'_>,
    lanes: &mut Lanes,
    columns: usize,
    rows: usize,
) -> Vec<StyledLine> {
    if columns < COLUMNS_MIN || rows < LINES_MIN {
        let text = format!("the terminal must be at least {COLUMNS_MIN}x{LINES_MIN}");
        return vec![StyledLine::of(&truncate(&text, columns), FAINT)];
    }
    let room = FrameSize { columns, lines: Some(rows - 1), is_excerpt: false };
    let mut lines = run.frame(player.current_viewport(), playback, lanes, room);
    lines.truncate(rows - 1);
    lines.push(StyledLine::of(&truncate(&player.help(), columns), FAINT));
    lines
}
