//! Shows the run of a lesson. A terminal gets an animation and then the script's commands. Other
//! outputs get still frames between the commands.

use std::io::{self, Write};

use crate::cli::args::Color;
use crate::cli::error::{CliError, CliResult};
use crate::cli::lesson::transcript::LessonLog;
use crate::cli::watch::{PlayerExit, StillPrinter, WatchedRun, interactive_height, play_in_lesson};
use sim_runner::report::lesson::LessonWriter;
use sim_runner::runner::Options;
use sim_runner::runner::record::Summary;
use sim_runner::story::Story;
use sim_scenario::plan::Plan;

/// The exit code of a process that is ended by Ctrl-C.
const INTERRUPTED: u8 = 130;

/// Runs the lesson's scenario and shows it.
pub(super) fn demonstrate(
    plan: &Plan,
    color: Color,
    sheet: &mut LessonWriter<'_>,
) -> CliResult<Summary> {
    let mut log = LessonLog::new(plan);
    let story = Story::with_deliveries(plan, &Options::default(), &mut log);
    let run = WatchedRun::of(&story);
    if interactive_height().is_some() {
        sheet.out.flush()?;
        let animated = WatchedRun::with_moments(&story, log.replies());
        if play_in_lesson(&animated, log.asked_at(), color)? == PlayerExit::Cancelled {
            return Err(CliError::ChildExited(INTERRUPTED));
        }
        sheet.heading("What happens")?;
        write!(sheet.out, "{}", log.passages(&run, &[story.ended], sheet.width)?.concat())?;
        return Ok(story.summary.clone());
    }

    let times = run.key_times(log.asked_at());
    sheet.heading("What happens")?;
    let mut printer = StillPrinter::of(&run);
    let mut passages = log.passages(&run, &times, sheet.width)?.into_iter();
    let mut is_first = true;
    let mut separate = |out: &mut dyn Write| -> io::Result<()> {
        if std::mem::take(&mut is_first) { Ok(()) } else { writeln!(out) }
    };
    for (number, &at) in times.iter().enumerate() {
        if let Some(passage) = passages.next().filter(|passage| !passage.is_empty()) {
            separate(sheet.out)?;
            write!(sheet.out, "{passage}")?;
        }
        separate(sheet.out)?;
        printer.excerpt(at, sheet.out)?;
        if number == 0 {
            printer.legend(sheet.out)?;
        }
    }
    Ok(story.summary.clone())
}
