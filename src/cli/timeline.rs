//! `sim timeline`: prints the events of a run in order.

use std::io;

use crate::cli::args::{TimelineArgs, TimelineFormat};
use crate::cli::error::{CliError, CliResult, parse_time, print_failure};
use crate::cli::load::load_to_run;
use crate::cli::output::{OutputFile, OutputKind};
use crate::cli::progress::Progress;
use crate::cli::servers::RealServers;
use crate::cli::terminal::width;
use sim_analysis::report::{SVG_NODES_MAX, TimelineReport};
use sim_analysis::trace::{ObservedTrace, RecordingOptions, ScriptLog, Timeline, Trace};
use sim_analysis::traffic::audited_trace;
use sim_core::{Span, Time};
use sim_runner::{Options, Sink};
use sim_scenario::durations::offset;
use sim_scenario::plan::Plan;
use sim_servers::virtual_time::ServerRun;

/// `--output` may overwrite an earlier timeline, in any format.
const TIMELINE_FILES: OutputKind = OutputKind {
    name: "a timeline",
    matches: |text| {
        text.starts_with(r#"{"type":"timeline""#)
            || text.starts_with("<svg ")
            || text.contains("\nSeconds since ")
    },
};

pub(super) fn run(
    args: &TimelineArgs,
    out: &mut dyn io::Write,
    err: &mut dyn io::Write,
) -> CliResult {
    let real = args.servers.probe()?;
    let plan = match &real {
        Some(real) => real.load(&args.scenario)?,
        None => load_to_run(&args.scenario)?,
    };

    // Validate the options before running the scenario.
    parse_time("--since", args.since.as_ref(), &plan)?;
    parse_time("--until", args.until.as_ref(), &plan)?;
    if args.format() == TimelineFormat::Svg && plan.nodes.len() > SVG_NODES_MAX {
        let message = format!("`--format svg` draws at most {SVG_NODES_MAX} nodes");
        return Err(CliError::usage(message, "`sim page` shows larger clusters"));
    }
    let output =
        args.output.as_ref().map(|path| OutputFile::at(path, TIMELINE_FILES)).transpose()?;

    let options = Options { without_logs: true, ..Options::default() };
    let progress = Progress::for_run(&plan, None);
    let trace = if let Some(real) = &real {
        record_real(real, &plan, &options, &mut progress.sink())?
    } else if args.format() == TimelineFormat::Svg {
        Trace::with_deliveries(&plan, &options, &mut progress.sink())
    } else {
        audited_trace(&plan, &options, &RecordingOptions::default(), &mut progress.sink())
    };
    let mut text = Vec::new();
    print_timeline(args, &trace, &mut text)?;
    drop(progress);

    match output {
        Some(output) => output
            .write(|file| file.write_all(&anstream::adapter::strip_bytes(&text).into_vec()))?,
        None => out.write_all(&text)?,
    }
    if let Some(failure) = &trace.summary.failure {
        out.flush()?;
        print_failure(err, &plan, failure);
    }
    Ok(trace.summary.ending.into())
}

fn print_timeline(
    args: &TimelineArgs,
    trace: &Trace<'_>,
    out: &mut dyn io::Write,
) -> CliResult<()> {
    let mut timeline = Timeline::of(trace);
    let shows_every_row = args.full
        || args.since.is_some()
        || args.until.is_some()
        || args.format() != TimelineFormat::Text;
    let is_summarised = if shows_every_row { false } else { timeline.summarise() };
    let report = TimelineReport {
        from: timeline_time("--since", args.since.as_ref(), trace, timeline.time_origin)?,
        to: timeline_time("--until", args.until.as_ref(), trace, timeline.time_origin)?,
        trace,
        timeline: &timeline,
    };
    match args.format() {
        TimelineFormat::Text if args.full => report.write_full_wrapped(width(), out)?,
        TimelineFormat::Text => report.write_wrapped(width(), out)?,
        TimelineFormat::Json => report.json(out)?,
        TimelineFormat::Svg => report.svg(out)?,
    }
    if is_summarised {
        write!(
            out,
            "{}",
            width().wrap_paragraph("Like rows are merged; `--full` shows each of them.")
        )?;
    }
    Ok(())
}

/// Runs a plan on real servers and derives its events from the trace.
pub(super) fn record_real<'a>(
    real: &RealServers,
    plan: &'a Plan,
    options: &Options,
    sink: &mut dyn Sink,
) -> CliResult<Trace<'a>> {
    let mut script = ScriptLog::new(sink);
    let ServerRun { summary, started_at, ended, trace, .. } =
        real.run(plan, options, &mut script)?;
    let failed_steps = std::mem::take(&mut script.failed_steps);

    let mut observed = ObservedTrace::with_script(plan, script.into_script());
    trace.add_to(plan, &mut observed);
    let mut story = observed.finish(real.servers().builds(plan), summary, started_at, ended);
    story.failed_steps = failed_steps;
    Ok(story)
}

/// Parses a time option. An offset is relative to `zero`, the origin of the printed timeline.
pub(super) fn timeline_time(
    option: &str,
    text: Option<&String>,
    trace: &Trace<'_>,
    zero: Time,
) -> CliResult<Option<Time>> {
    let Some(at) = parse_time(option, text, trace.plan)? else { return Ok(None) };
    let is_offset = text.is_some_and(|text| text.trim_start().starts_with('+'));
    let at = if is_offset { zero + Span(at.0) } else { at };
    if at <= trace.ended_at {
        return Ok(Some(at));
    }
    let text = text.map_or("", String::as_str);
    let end = offset(trace.ended_at, zero);
    let message = format!("`{option} {text}` is after the end of the run");
    Err(CliError::Usage { message, hint: format!("the run ends at +{end}s") })
}
