//! `sim watch`: plays a run in the terminal.

mod frame;
mod lanes;
mod line;
mod pace;
mod player;
mod screen;

use std::env;
use std::io::{self, IsTerminal as _};
use std::time::Duration;

use anstream::{AutoStream, ColorChoice};
use crossterm::event::{self, Event, KeyEventKind};

use crate::cli::args::{Color, WatchArgs};
use crate::cli::error::{CliError, CliResult, print_failure, time};
use crate::cli::load::load_to_run;
use crate::cli::progress::Stopwatch;
use crate::cli::signal::Signals;
use crate::cli::terminal::width;
use crate::cli::timeline::{timeline_time, with_deliveries};
use crate::cli::watch::frame::{COLUMNS_MIN, FrameSize, LINES_MIN, Viewport, WatchedRun};
use crate::cli::watch::lanes::Lanes;
use crate::cli::watch::line::{FAINT, StyledLine, truncate};
use crate::cli::watch::player::Player;
use crate::cli::watch::screen::Screen;
use sim_runner::story::playback::Playback;
use sim_scenario::units;

/// The frame interval during playback.
const FRAME: Duration = Duration::from_millis(50);
/// The interval at which a paused player checks for signals.
const IDLE: Duration = Duration::from_millis(250);

pub(super) fn run(
    args: &WatchArgs,
    color: Color,
    out: &mut dyn io::Write,
    err: &mut dyn io::Write,
) -> CliResult {
    if args.at.is_empty() && !can_play() {
        let file = args.scenario.file.display();
        let hint = format!(
            "`sim watch {file} --at 5s` prints a single frame, and `sim timeline {file}` prints the whole run"
        );
        return Err(CliError::Usage("`sim watch` needs an interactive terminal".to_owned(), hint));
    }
    let plan = load_to_run(&args.scenario)?;
    let times: Vec<String> = args.at.iter().map(|at| offset(at)).collect();
    // Validate the times before running the scenario.
    for at in &times {
        time("--at", Some(at), &plan)?;
    }
    let story = with_deliveries(&plan);
    let run = WatchedRun::of(&story);
    let signal = match times.is_empty() {
        true => play(&run, has_colors(color))?,
        false => {
            print(&run, &times, out)?;
            None
        }
    };
    if let Some(code) = signal {
        return Err(CliError::ChildExited(code));
    }
    if let Some(failure) = &story.summary.failure {
        out.flush()?;
        print_failure(err, &plan, failure);
    }
    Ok(story.summary.ending.into())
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
    let columns = width().columns().max(COLUMNS_MIN);
    let lanes = run.lanes(columns);
    let mut playback = Playback::of(run.story);
    for (number, at) in times.iter().enumerate() {
        let at = timeline_time("--at", Some(at), run.story, run.timeline.zero)?;
        let position = at.map_or(0, |at| run.pace.position_at(at));
        let shown = Viewport { position, at, seen: position, scroll: 0 };
        if number > 0 {
            writeln!(out)?;
        }
        for line in run.frame(shown, &mut playback, &lanes, FrameSize { columns, lines: None }) {
            writeln!(out, "{}", line.text().trim_end())?;
        }
    }
    Ok(())
}

/// Plays the run until the user quits. Returns an exit code if a signal ended it.
fn play(run: &WatchedRun<'_>, has_colors: bool) -> CliResult<Option<u8>> {
    let signals = Signals::watch();
    let screen = Screen::enter(has_colors)?;
    let mut player = Player::new();
    let mut playback = Playback::of(run.story);
    let mut lanes = Lanes::default();
    let mut lane_columns = 0;
    let mut drawn = None;
    loop {
        let (columns, rows) = crossterm::terminal::size()?;
        let (columns, rows) = (usize::from(columns), usize::from(rows));
        if lane_columns != columns {
            (lanes, lane_columns) = (run.lanes(columns), columns);
        }
        let frame = (player.viewport, player.help(), columns, rows);
        if drawn.as_ref() != Some(&frame) {
            screen.show(&lines(run, &player, &mut playback, &lanes, columns, rows), columns)?;
            drawn = Some(frame);
        }
        let watch = Stopwatch::start();
        let mut has_input = event::poll(if player.is_playing { FRAME } else { IDLE })?;
        player.advance(run, watch.elapsed());
        while has_input {
            if let Event::Key(key) = event::read()?
                && key.kind != KeyEventKind::Release
                && !player.press(run, key)
            {
                return Ok(None);
            }
            has_input = event::poll(Duration::ZERO)?;
        }
        if let Some(signal) = signals.caught() {
            return Ok(Some(signal.exit_code()));
        }
    }
}

/// Renders the current frame with the key help below it.
fn lines(
    run: &WatchedRun<'_>,
    player: &Player,
    playback: &mut Playback<'_>,
    lanes: &Lanes,
    columns: usize,
    rows: usize,
) -> Vec<StyledLine> {
    if columns < COLUMNS_MIN || rows < LINES_MIN {
        let text = format!("the terminal must be at least {COLUMNS_MIN}x{LINES_MIN}");
        return vec![StyledLine::of(&truncate(&text, columns), FAINT)];
    }
    let room = FrameSize { columns, lines: Some(rows - 1) };
    let mut lines = run.frame(player.viewport, playback, lanes, room);
    lines.truncate(rows - 1);
    lines.push(StyledLine::of(&truncate(&player.help(), columns), FAINT));
    lines
}
