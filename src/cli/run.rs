//! `sim run`: runs a scenario and prints its transcript.

use std::io;

use crate::cli::args::{RunArgs, RunFormat};
use crate::cli::error::{CliResult, ExitStatus, print_failure, time};
use crate::cli::load::load_to_run;
use crate::cli::nodes::named;
use crate::cli::progress::{Progress, ProgressSink, Stopwatch};
use crate::cli::terminal::width;
use sim_runner::report::invariants::ViolationReport;
use sim_runner::report::json::JsonLines;
use sim_runner::report::stats::StatsTable;
use sim_runner::report::transcript::Transcript;
use sim_runner::runner::record::Silence;
use sim_runner::runner::{self, Finished, LiveLogs, Options};
use sim_scenario::plan::Plan;

pub(super) fn run(args: &RunArgs, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
    let plan = load_to_run(&args.scenario)?;
    let options = Options {
        until: time("--until", args.until.as_ref(), &plan)?,
        live_logs: live_logs(&args.log, &plan)?,
        judged: args.check,
        ..Options::default()
    };
    let stopwatch = Stopwatch::start();
    let Finished { summary, report, .. } = execute(args, &plan, &options, out)?;
    let wall_time = stopwatch.elapsed();
    if let Some(failure) = &summary.failure {
        out.flush()?;
        print_failure(err, &plan, failure);
    }
    let mut outcome = summary.ending.into();
    if let Some(report) = report.filter(|_| args.check) {
        out.flush()?;
        let _ = write!(err, "{}", ViolationReport { report: &report, plan: &plan });
        // A failure of the run itself takes precedence over invariant violations.
        if let Some(kind) = report.worst().filter(|_| outcome == ExitStatus::Success) {
            outcome = kind.into();
        }
    }
    if args.stats {
        out.flush()?;
        // A write error here must not replace the run's exit code.
        let _ = write!(err, "{}", StatsTable { summary: &summary, wall_time });
    }
    Ok(outcome)
}

fn execute(
    args: &RunArgs,
    plan: &Plan,
    options: &Options,
    out: &mut dyn io::Write,
) -> io::Result<Finished> {
    let progress = &Progress::of_run(plan, options.until);
    let out = progress.above(out);
    if args.quiet {
        return Ok(runner::run(plan, options, &mut ProgressSink { sink: Silence, progress }));
    }
    match args.format {
        RunFormat::Text => {
            let mut watched = ProgressSink { sink: Transcript::new(out).within(width()), progress };
            let finished = runner::run(plan, options, &mut watched);
            watched.sink.finish()?;
            Ok(finished)
        }
        RunFormat::Json => {
            let mut watched = ProgressSink { sink: JsonLines::new(out, plan), progress };
            let finished = runner::run(plan, options, &mut watched);
            watched.sink.finish()?;
            Ok(finished)
        }
    }
}

fn live_logs(names: &[String], plan: &Plan) -> CliResult<LiveLogs> {
    if names.is_empty() {
        return Ok(LiveLogs::None);
    }
    if names.iter().any(|name| name == "all") {
        return Ok(LiveLogs::All);
    }
    named("--log", names, plan).map(LiveLogs::Of)
}
