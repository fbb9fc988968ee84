//! Shows the run of a lesson. A terminal gets an animation and then the script's commands. Other
//! outputs get still frames between the commands.

use std::io;

use crate::cli::args::Color;
use crate::cli::error::{CliError, CliResult};
use crate::cli::lesson::transcript::LessonLog;
use crate::cli::watch::{PlayerExit, StillPrinter, WatchedRun, interactive_height, play_in_lesson};
use sim_runner::report::lesson::LessonWriter;
use sim_runner::runner::Options;
use sim_runner::runner::record::Summary;
use sim_runner::story::Trace;
use sim_scenario::plan::Plan;

/// The exit code of a process that is ended by Ctrl-C.
const INTERRUPTED: u8 = 130;

/// Runs the lesson's scenario, and shows it as an animation on a terminal or else as still frames.
pub(super) fn demonstrate(
    plan: &Plan,
    color: Color,
    sheet: &mut LessonWriter<'_>,
) -> CliResult<Summary> {
    let mut log = LessonLog::new(plan);
    let trace = Trace::with_deliveries(plan, &Options::default(), &mut log);
    let run = WatchedRun::of(&trace);
    if interactive_height().is_none() {
        print_stills(&run, &log, sheet)?;
        return Ok(trace.summary.clone());
    }

    sheet.out.flush()?;
    let animation = WatchedRun::with_moments(&trace, log.replies());
    let exit = play_in_lesson(&animation, log.asked_at(), color)?;
    if exit == PlayerExit::Cancelled {
        return Err(CliError::ChildExited(INTERRUPTED));
    }

    sheet.heading("What happens")?;
    let transcript = log.passages(&run, &[trace.ended_at], sheet.width)?.concat();
    write!(sheet.out, "{transcript}")?;
    Ok(trace.summary.clone())
}

/// Prints the key frames of a run, each after the part of the transcript that leads to it.
fn print_stills(
    run: &WatchedRun<'_>,
    log: &LessonLog<'_>,
    sheet: &mut LessonWriter<'_>,
) -> io::Result<()> {
    sheet.heading("What happens")?;
    let times = run.key_times(log.asked_at());
    let passages = log.passages(run, &times, sheet.width)?;

    let mut printer = StillPrinter::of(run);
    for (index, (&time, passage)) in times.iter().zip(&passages).enumerate() {
        if index > 0 {
            writeln!(sheet.out)?;
        }
        if !passage.is_empty() {
            writeln!(sheet.out, "{passage}")?;
        }
        printer.excerpt(time, sheet.out)?;
        if index == 0 {
            printer.legend(sheet.out)?;
        }
    }
    Ok(())
}
