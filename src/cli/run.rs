//! `sim run`: runs a scenario and prints its transcript.

use std::io::{self, Write as _};

use crate::cli::args::{RunArgs, RunFormat};
use crate::cli::cause;
use crate::cli::error::{CliError, CliResult, ExitStatus, print_failure, time};
use crate::cli::input::note;
use crate::cli::load::load_to_run;
use crate::cli::nodes::named;
use crate::cli::progress::{Progress, ProgressSink, Stopwatch};
use crate::cli::servers::{RealServers, run_error};
use crate::cli::terminal::width;
use sim_engine::invariants::Report;
use sim_runner::report::invariants::ViolationReport;
use sim_runner::report::json::JsonLines;
use sim_runner::report::stats::{RealStatsTable, StatsTable};
use sim_runner::report::transcript::Transcript;
use sim_runner::runner::record::{Ending, Silence, Sink};
use sim_runner::runner::{self, Finished, LiveLogs, Options};
use sim_scenario::plan::Plan;
use sim_scenario::units::human;
use sim_servers::real_runner::{DebuggerStop, RealFinished, Repetition, run_with_stop};
use sim_store::time::Span;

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
        let _ = write!(err, "{}", cause::describe(&plan, plan.header.seed, failure));
    }
    out.flush()?;
    let outcome = check(&plan, summary.ending, report.filter(|_| args.check), err);
    if args.stats {
        out.flush()?;
        // A write error here must not replace the run's exit code.
        let _ = write!(err, "{}", StatsTable { summary: &summary, wall_time });
    }
    Ok(outcome)
}

/// Prints the report of `--check`, if there is one, and returns the exit status of the run.
fn check(
    plan: &Plan,
    ending: Ending,
    report: Option<Report>,
    err: &mut dyn io::Write,
) -> ExitStatus {
    let outcome = ending.into();
    let Some(report) = report else { return outcome };
    let _ = write!(err, "{}", ViolationReport { report: &report, plan });
    // A failure of the run itself takes precedence over invariant violations.
    report.worst().filter(|_| outcome == ExitStatus::Success).map_or(outcome, ExitStatus::from)
}

fn run_real(
    args: &RunArgs,
    real: &RealServers,
    out: &mut dyn io::Write,
    err: &mut dyn io::Write,
) -> CliResult {
    let plan = real.load(&args.scenario)?;
    let options = options(args, &plan)?;
    let stop = args.gdb.as_ref().map(|value| debugger_stop(value, &plan)).transpose()?;
    let stopwatch = Stopwatch::start();
    let run = |sink: &mut dyn Sink| run_with_stop(&plan, real.servers(), &options, stop, sink);
    let RealFinished { summary, crashed, recording, report, .. } =
        execute(args, &plan, &options, out, run)?.map_err(|error| run_error(&plan, error))?;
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
    let outcome = check(&plan, summary.ending, report.filter(|_| args.check), err);
    if args.stats {
        let _ = write!(err, "{}", RealStatsTable(StatsTable { summary: &summary, wall_time }));
    }
    if recording.missed_stop() {
        note("`--gdb` had no effect, because the node did not run at or after that time");
    }
    // A failure is only useful if its seed replays it. A debugger may have changed the run.
    let has_failed = matches!(summary.ending, Ending::Unexpected | Ending::InVain);
    if args.twice && summary.ending != Ending::Unheard || has_failed && stop.is_none() {
        let repetition = recording.repeat(&plan, real.servers(), &options);
        match repetition.map_err(|error| run_error(&plan, error))? {
            Repetition::Identical if args.twice => note("a second run was identical"),
            Repetition::Identical => {}
            Repetition::Differs(node, at) => {
                let (name, at) = (plan.name(node), human(Span(at.0)));
                let message = format!(
                    "the server is not deterministic: in a second run with the same seed, node \
                     {name} first behaves differently at +{at}"
                );
                if args.twice {
                    let hint = "it may read the CPU's time stamp counter, make system calls \
                        without libc or use uninitialised memory; see `sim help lockstep`";
                    return Err(CliError::usage(message, hint));
                }
                note(&message);
            }
        }
    }
    Ok(outcome)
}

/// Parses the value of `--gdb`.
fn debugger_stop(value: &str, plan: &Plan) -> CliResult<DebuggerStop> {
    let Some((node, at)) = value.rsplit_once('@') else {
        let hint = "give a node and a virtual time, as in `--gdb 7001@+12.5s`";
        return Err(CliError::usage(format!("`--gdb {value}`: expected NODE@TIME"), hint));
    };
    let announce = |pid| {
        // Without the message, the user can still interrupt the run.
        let _ = writeln!(io::stderr(), "Waiting for a debugger. In another terminal: gdb -p {pid}");
    };
    let node = named("--gdb", &[node.to_owned()], plan)?[0];
    let at = time("--gdb", Some(&at.to_owned()), plan)?.unwrap_or_default();
    Ok(DebuggerStop { node, at, announce })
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
