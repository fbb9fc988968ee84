//! `sim run`: runs a scenario and prints its transcript.

use std::io::{self, Write as _};

use crate::cli::args::{RunArgs, RunFormat};
use crate::cli::error::{CliError, CliResult, ExitStatus, parse_time, print_failure};
use crate::cli::input::note;
use crate::cli::load::{load, text};
use crate::cli::nodes::named;
use crate::cli::progress::{Progress, ProgressSink};
use crate::cli::servers::{RealServers, reject_as_option, run_error};
use crate::cli::terminal::width;
use crate::cli::warnings::print_run_notes;
use sim_analysis::report::{ReportedLosses, ViolationReport, cause};
use sim_core::Span;
use sim_engine::Report;
use sim_runner::report::Transcript;
use sim_runner::report::json::JsonLines;
use sim_runner::report::stats::{RealStatsTable, StatsTable};
use sim_runner::warnings::{self, CollectOptions, ScenarioWarnings};
use sim_runner::{EndedRun, Ending, LiveLogs, Options, Sink, Stopwatch};
use sim_scenario::Warning;
use sim_scenario::durations::human_readable;
use sim_scenario::plan::Plan;
use sim_servers::virtual_time::{
    DebuggerStop, DeterminismCheck, ServerRun, run_with_debugger_stop,
};

pub(super) fn run(args: &RunArgs, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
    if let Some(real) = args.servers.probe()? {
        return run_real(args, &real, out, err);
    }
    let plan = load(&args.scenario.file, &args.scenario.overrides())?;
    let options = options(args, &plan)?;

    let stopwatch = Stopwatch::start();
    let mut notes = Vec::new();
    let mut reported = ReportedLosses::default();
    let (mut run, run_warnings) = execute(args, &plan, &options, out, &mut notes, |sink| {
        // Without a transcript, the user sees no report of a workload.
        if args.quiet {
            return EndedRun::of(&plan, &options, sink);
        }
        EndedRun::of(&plan, &options, &mut reported.watch(sink))
    })?;
    let wall_time = stopwatch.elapsed();
    out.flush()?;
    print_run_notes(&notes);

    let mut warnings = ScenarioWarnings::for_model(&plan);
    warnings.add_run(plan.header.seed, run_warnings);
    let warning_status = args.warnings.report(&plan, &warnings, err);

    // Finding the cause of a failure continues the run.
    let summary = run.summary.clone();
    let report = run.report.take();
    let loss_note = reported.note(&plan, run.world());

    // A write error on stderr must not replace the run's exit code.
    if let Some(failure) = &summary.failure {
        print_failure(err, &plan, failure);
        let cause = cause::describe_ended_run(
            &plan,
            run,
            width(),
            &mut Progress::for_cause(stopwatch).sink(),
        );
        let _ = write!(err, "{cause}");
    }
    let status = report_violations(args, &plan, summary.ending, report, err);
    if args.stats {
        let _ = write!(err, "{}", StatsTable { summary: &summary, wall_time });
    }

    // The report of `--check` lists the losses itself.
    if !args.check
        && let Some(text) = loss_note
    {
        let _ = writeln!(err, "note: {text}");
    }
    Ok(status.max(warning_status))
}

/// Prints the report of `--check`, if there is one, and returns the exit status of the run.
fn report_violations(
    args: &RunArgs,
    plan: &Plan,
    outcome: Ending,
    report: Option<Report>,
    err: &mut dyn io::Write,
) -> ExitStatus {
    let status = ExitStatus::from(outcome);
    if !args.check {
        return status;
    }
    let Some(report) = report else { return status };
    let _ = write!(err, "{}", ViolationReport { report: &report, plan });

    // A failure of the run itself takes precedence over invariant violations.
    if status != ExitStatus::Success {
        return status;
    }
    report.worst().map_or(ExitStatus::Success, ExitStatus::from)
}

/// Runs the scenario on the programs of `--server`.
fn run_real(
    args: &RunArgs,
    real: &RealServers,
    out: &mut dyn io::Write,
    err: &mut dyn io::Write,
) -> CliResult {
    let scenario = &args.scenario;
    reject_as_option(scenario)?;
    let plan = real.load_text(&scenario.file, &text(&scenario.file)?, &scenario.overrides())?;
    let options = options(args, &plan)?;
    let breakpoint = args.gdb.as_ref().map(|value| debugger_stop(value, &plan)).transpose()?;

    let stopwatch = Stopwatch::start();
    let mut notes = Vec::new();
    let (result, run_warnings) = execute(args, &plan, &options, out, &mut notes, |sink| {
        run_with_debugger_stop(&plan, real.servers(), &options, breakpoint, sink)
    })?;
    let ServerRun { summary, crashed, recording, report, .. } =
        result.map_err(|error| run_error(&plan, error))?;
    let wall_time = stopwatch.elapsed();
    out.flush()?;
    print_run_notes(&notes);

    let mut warnings = ScenarioWarnings::for_real_servers(&plan);
    warnings.add_run(plan.header.seed, run_warnings);
    let warning_status = args.warnings.report(&plan, &warnings, err);

    // A write error on stderr must not replace the run's exit code.
    if let Some(failure) = &summary.failure {
        print_failure(err, &plan, failure);
    }
    if !crashed.is_empty() {
        let command = real.replay(&args.scenario, plan.header.seed);
        let _ = writeln!(err, "To replay the crash: {command}");
    }
    let status = report_violations(args, &plan, summary.ending, report, err);
    if args.stats {
        let _ = write!(err, "{}", RealStatsTable(StatsTable { summary: &summary, wall_time }));
    }
    if recording.missed_stop() {
        note("`--gdb` had no effect, because the node did not run at or after that time");
    }

    // Repeat the run to check that the server is deterministic.
    if needs_second_run(args, summary.ending) {
        let determinism = recording
            .repeat(&plan, real.servers(), &options)
            .map_err(|error| run_error(&plan, error))?;
        report_determinism(args, &plan, real, determinism)?;
    }
    Ok(status.max(warning_status))
}

fn needs_second_run(args: &RunArgs, outcome: Ending) -> bool {
    if args.twice {
        return outcome != Ending::Unheard;
    }
    // A failure is only useful if its seed replays it. A debugger may have changed the run.
    let has_failed = matches!(outcome, Ending::Unexpected | Ending::InVain);
    has_failed && args.gdb.is_none()
}

/// Reports whether a second run differed from the first. That is only an error with `--twice`.
fn report_determinism(
    args: &RunArgs,
    plan: &Plan,
    real: &RealServers,
    determinism: DeterminismCheck,
) -> CliResult<()> {
    let DeterminismCheck::Differs(node, time) = determinism else {
        if args.twice {
            note("a second run was identical");
        }
        return Ok(());
    };

    let name = plan.name(node);
    let offset = human_readable(Span(time.0));
    let (cause, hint) = if real.servers().has_random_addresses() {
        (
            "this machine does not allow address randomisation to be disabled",
            "allow the `personality` system call in the container's seccomp profile",
        )
    } else {
        (
            "the server is not deterministic",
            "it may read the CPU's time stamp counter, make system calls without libc or use \
             uninitialised memory; see `sim help servers`",
        )
    };
    let message = format!(
        "{cause}: in a second run with the same seed, node {name} first behaves differently at \
         +{offset}"
    );
    if args.twice {
        return Err(CliError::usage(message, hint));
    }
    note(&message);
    Ok(())
}

/// Parses the value of `--gdb`.
fn debugger_stop(value: &str, plan: &Plan) -> CliResult<DebuggerStop> {
    let Some((node, at)) = value.rsplit_once('@') else {
        let hint = "give a node and a virtual time, as in `--gdb 7001@+12.5s`";
        return Err(CliError::usage(format!("`--gdb {value}`: expected NODE@TIME"), hint));
    };
    let on_stop = |pid| {
        // Without the message, the user can still interrupt the run.
        let _ = writeln!(io::stderr(), "Waiting for a debugger. In another terminal: gdb -p {pid}");
    };
    let node = named("--gdb", &[node.to_owned()], plan)?[0];
    let at = parse_time("--gdb", Some(&at.to_owned()), plan)?.unwrap_or_default();
    Ok(DebuggerStop { node, at, on_stop })
}

fn options(args: &RunArgs, plan: &Plan) -> CliResult<Options> {
    Ok(Options {
        until: parse_time("--until", args.until.as_ref(), plan)?,
        live_logs: live_logs(&args.log, plan)?,
        judged: args.check,
        ..Options::default()
    })
}

/// Calls `run` with the sink for the requested output format. Also returns the run's warnings.
fn execute<T>(
    args: &RunArgs,
    plan: &Plan,
    options: &Options,
    out: &mut dyn io::Write,
    notes: &mut Vec<String>,
    run: impl FnOnce(&mut dyn Sink) -> T,
) -> io::Result<(T, Vec<Warning>)> {
    let progress = &Progress::for_run(plan, options.until);
    let out = progress.writer(out);
    if args.quiet {
        // The other notes need replays, and are about the transcript.
        let wanted = CollectOptions { failed_steps: true, notes: false };
        let (result, found) = warnings::collect(&mut progress.sink(), wanted, run);
        let failures = found.failed_steps.iter().filter(|failure| !failure.has_warning);
        notes.extend(failures.map(|failure| failure.note(plan, "")));
        return Ok((result, found.warnings));
    }

    let wanted = CollectOptions { notes: true, failed_steps: false };
    let (result, found) = match args.format {
        RunFormat::Text => {
            let mut progress_sink =
                ProgressSink { sink: Transcript::new(out).with_width(width()), progress };
            let finished = warnings::collect(&mut progress_sink, wanted, run);
            progress_sink.sink.finish()?;
            finished
        }
        RunFormat::Json => {
            let sink = JsonLines::new(out, plan);
            let sink = if args.servers.is_given() { sink.without_bus_counters() } else { sink };
            let mut progress_sink = ProgressSink { sink, progress };
            let finished = warnings::collect(&mut progress_sink, wanted, run);
            progress_sink.sink.finish()?;
            finished
        }
    };
    notes.extend(found.notes);
    Ok((result, found.warnings))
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
