//! Shows the run of a lesson. A terminal gets an animation and then the script's commands. Other
//! outputs get still frames between the commands.

use std::io;

use crate::cli::args::Color;
use crate::cli::error::{CliError, CliResult};
use crate::cli::lesson::transcript::LessonLog;
use crate::cli::progress::{Progress, ProgressSink};
use crate::cli::watch::{FramePrinter, PlayerExit, WatchedRun, interactive_height, play_in_lesson};
use sim_analysis::report::LessonWriter;
use sim_analysis::trace::Trace;
use sim_runner::{Options, Summary};
use sim_scenario::plan::Plan;

/// The exit code of a process that is ended by Ctrl-C.
const SIGINT_EXIT_CODE: u8 = 130;

/// Runs the lesson's scenario, and shows it as an animation on a terminal or else as still frames.
pub(super) fn demonstrate(
    plan: &Plan,
    color: Color,
    writer: &mut LessonWriter<'_>,
) -> CliResult<Summary> {
    let progress = Progress::for_run(plan, None);
    let mut sink = ProgressSink { sink: LessonLog::new(plan), progress: &progress };
    let trace = Trace::with_deliveries(plan, &Options::default(), &mut sink);
    let log = sink.sink;
    let run = WatchedRun::of(&trace);
    drop(progress);

    if interactive_height().is_none() {
        print_key_frames(&run, &log, writer)?;
        return Ok(trace.summary.clone());
    }

    writer.out.flush()?;
    let animation = WatchedRun::with_moments(&trace, log.replies());
    let exit = play_in_lesson(&animation, log.question_time(), color)?;
    if exit == PlayerExit::Cancelled {
        return Err(CliError::ChildExited(SIGINT_EXIT_CODE));
    }

    writer.heading("What happens")?;
    let transcript = log.passages(&run, &[trace.ended_at], writer.width)?.concat();
    write!(writer.out, "{transcript}")?;
    Ok(trace.summary.clone())
}

/// Prints the key frames of a run, each after the part of the transcript that leads to it.
fn print_key_frames(
    run: &WatchedRun<'_>,
    log: &LessonLog<'_>,
    writer: &mut LessonWriter<'_>,
) -> io::Result<()> {
    writer.heading("What happens")?;
    let times = run.key_times(log.question_time());
    let passages = log.passages(run, &times, writer.width)?;

    let mut printer = FramePrinter::of(run);
    for (index, (&time, passage)) in times.iter().zip(&passages).enumerate() {
        if index > 0 {
            writeln!(writer.out)?;
        }
        if !passage.is_empty() {
            writeln!(writer.out, "{passage}")?;
        }
        printer.excerpt(time, writer.out)?;
        if index == 0 {
            printer.legend(writer.out)?;
        }
    }
    Ok(())
}
