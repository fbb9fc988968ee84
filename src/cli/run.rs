//! `sim run`: runs a scenario and prints its transcript.

use std::io;

use crate::cli::args::{RunArgs, RunFormat};
use crate::cli::error::{CliResult, ExitStatus, print_failure, time};
use crate::cli::load::load_to_run;
use crate::cli::nodes::named;
use crate::cli::progress::{Progress, ProgressSink, Stopwatch};
use crate::cli::servers::RealServers;
use crate::cli::terminal::width;
use sim_runner::report::invariants::ViolationReport;
use sim_runner::report::json::JsonLines;
use sim_runner::report::stats::{RealStatsTable, StatsTable};
use sim_runner::report::transcript::Transcript;
use sim_runner::runner::record::{Silence, Sink};
use sim_runner::runner::{self, Finished, LiveLogs, Options};
use sim_scenario::plan::Plan;
use sim_tools::real_runner::RealFinished;

pub(super) fn run(args: &RunArgs, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
    if let Some(real) = args.servers.probe()? {
        return run_real(args, &real, out, err);
    }
    let plan = load_to_run(&args.scenario)?;
    let options = options(args, &plan)?;
    let stopwatch = Stopwatch::start();
    let Finished { summary, report, .. } =
        execute(args, &plan, &options, out, |sink| runner::run(&plan, &options, sink))?;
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

fn run_real(
    args: &RunArgs,
    real: &RealServers,
    out: &mut dyn io::Write,
    err: &mut dyn io::Write,
) -> CliResult {
    let plan = real.load(&args.scenario)?;
    let options = options(args, &plan)?;
    let stopwatch = Stopwatch::start();
    let RealFinished { summary, crashed, .. } =
        execute(args, &plan, &options, out, |sink| real.run(&plan, &options, sink))??;
    let wall_time = stopwatch.elapsed();
    out.flush()?;
    if let Some(failure) = &summary.failure {
        print_failure(err, &plan, failure);
    }
    // A write error here must not replace the run's exit code.
    if !crashed.is_empty() {
        let _ =
            writeln!(err, "To replay the crash: {}", real.replay(&args.scenario, plan.header.seed));
    }
    if args.stats {
        let _ = write!(err, "{}", RealStatsTable(StatsTable { summary: &summary, wall_time }));
    }
    Ok(summary.ending.into())
}

fn options(args: &RunArgs, plan: &Plan) -> CliResult<Options> {
    Ok(Options {
        until: time("--until", args.until.as_ref(), plan)?,
        live_logs: live_logs(&args.log, plan)?,
        judged: args.check,
        ..Options::default()
    })
}

/// Calls `run` with the sink for the requested output format.
fn execute<T>(
    args: &RunArgs,
    plan: &Plan,
    options: &Options,
    out: &mut dyn io::Write,
    run: impl FnOnce(&mut dyn Sink) -> T,
) -> io::Result<T> {
    let progress = &Progress::of_run(plan, options.until);
    let out = progress.above(out);
    if args.quiet {
        return Ok(run(&mut ProgressSink { sink: Silence, progress }));
    }
    match args.format {
        RunFormat::Text => {
            let mut watched = ProgressSink { sink: Transcript::new(out).within(width()), progress };
            let finished = run(&mut watched);
            watched.sink.finish()?;
            Ok(finished)
        }
        RunFormat::Json => {
            let sink = JsonLines::new(out, plan);
            let sink = if args.servers.is_given() { sink.without_bus_counters() } else { sink };
            let mut watched = ProgressSink { sink, progress };
            let finished = run(&mut watched);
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
