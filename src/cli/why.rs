//! `sim why`: explains why an event did or did not happen, or suggests questions.

use std::io;

use crate::cli::args::{WhyArgs, WhyFormat};
use crate::cli::error::{CliError, CliResult, ExitStatus, parse_time, print_failure};
use crate::cli::load::load_with_hidden_args;
use crate::cli::progress::Progress;
use crate::cli::terminal::width;
use crate::cli::timeline::timeline_time;
use sim_analysis::report::{SuggestionsReport, WhyReport, phases};
use sim_analysis::trace::format::DisplayNames;
use sim_analysis::trace::why::{
    self, Answer, Question, SuggestedQuestion, UnanswerableQuestion, suggested_questions,
    time_origin,
};
use sim_analysis::trace::{RecordingOptions, Trace, summary};
use sim_analysis::traffic::audited_trace;
use sim_runner::{Ending, Options};
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::Plan;

struct WhyResult<'p> {
    trace: Trace<'p>,
    question: Question,
    answer: Result<Answer, UnanswerableQuestion>,
}

pub(super) fn run(args: &WhyArgs, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
    let (plan, scenario) = load_with_hidden_args(&args.scenario)?;
    let Some(text) = &args.question else {
        return suggest_questions(args, &scenario.options(), &plan, out, err);
    };
    let question = Question::parse(text, &plan).map_err(|error| with_suggestions(error, &plan))?;
    // Validate the time before running the scenario.
    parse_time("--at", args.at.as_ref(), &plan)?;

    // If the run has no answer, another reading of the question may have one.
    let mut result = find(args, &plan, &question)?;
    if result.answer.is_err()
        && let Some(fallback) = question.fallback()
    {
        result = find(args, &plan, &fallback)?;
    }
    let WhyResult { trace, question, answer } = result;
    let status = report_failure(&trace, &plan, err);
    if args.format == WhyFormat::Text {
        write_caveats(&trace, out)?;
    }
    let answer = answer
        .map_err(|UnanswerableQuestion { message, hint }| CliError::Usage { message, hint })?;

    let report = WhyReport { question: text, answer: &answer };
    match args.format {
        WhyFormat::Text => {
            phases::write_for_answer(&trace, &question, &answer, width(), out)?;
            report.write_wrapped(width(), out)?;
        }
        WhyFormat::Json => report.json(out)?,
        WhyFormat::Dot => report.dot(out)?,
    }
    Ok(status)
}

/// Opens the output with the failed steps and the known differences, which the question may overlook.
fn write_caveats(trace: &Trace<'_>, out: &mut dyn io::Write) -> io::Result<()> {
    let sentences = summary::caveats(trace, &DisplayNames::with_prefix(&trace.plan.roster));
    if sentences.is_empty() {
        return Ok(());
    }
    writeln!(out, "{}", width().wrap_paragraph(&sentences))
}

/// Prints the error that has ended a run, because an answer only covers the time until then.
/// A failed assertion is a usual reason to ask, so only an aborted run fails the command.
fn report_failure(trace: &Trace<'_>, plan: &Plan, err: &mut dyn io::Write) -> ExitStatus {
    let Some(failure) = &trace.summary.failure else { return ExitStatus::Success };
    print_failure(err, plan, failure);

    let is_assertion = plan
        .steps
        .iter()
        .any(|planned| planned.span == failure.span && planned.step.is_assertion());
    if is_assertion && trace.summary.ending != Ending::Impossible {
        return ExitStatus::Success;
    }
    trace.summary.ending.into()
}

/// Runs the scenario and answers the question from its recorded events.
fn find<'p>(args: &WhyArgs, plan: &'p Plan, question: &Question) -> CliResult<WhyResult<'p>> {
    let options =
        Options { without_logs: true, judged: question.needs_checker(), ..Options::default() };
    let progress = Progress::for_run(plan, None);
    let trace = audited_trace(plan, &options, &question.recording_options(), &mut progress.sink());
    let at = timeline_time("--at", args.at.as_ref(), &trace, time_origin(&trace))?;
    let answer = why::answer(&trace, question, at);
    Ok(WhyResult { trace, question: question.clone(), answer })
}

/// Adds this run's questions to the error for a question that cannot be parsed.
fn with_suggestions(mut error: Box<Rejected>, plan: &Plan) -> CliError {
    const SUGGESTIONS_MAX: usize = 8;

    let (_, prompts) = find_suggestions(plan);
    if !prompts.is_empty()
        && let Some(last) = error.diagnostics.last_mut()
    {
        let mut lines = Vec::from_iter(last.hint.take());
        lines.push("about this run, you can ask:".to_owned());
        lines.extend(
            prompts.iter().take(SUGGESTIONS_MAX).map(|prompt| format!("  {}", prompt.question)),
        );
        last.hint = Some(lines.join("\n"));
    }
    CliError::InvalidScenario(error)
}

fn find_suggestions(plan: &Plan) -> (Trace<'_>, Vec<SuggestedQuestion>) {
    let options = Options { without_logs: true, judged: true, ..Options::default() };
    let recording = RecordingOptions { records_rejections: true, ..RecordingOptions::default() };
    let progress = Progress::for_run(plan, None);
    let trace = audited_trace(plan, &options, &recording, &mut progress.sink());
    let questions = suggested_questions(&trace);
    (trace, questions)
}

/// Prints questions that can be asked about this run.
fn suggest_questions(
    args: &WhyArgs,
    options: &[String],
    plan: &Plan,
    out: &mut dyn io::Write,
    err: &mut dyn io::Write,
) -> CliResult {
    const HINT: &str = "run `sim why FILE` without options to list possible questions";
    if args.at.is_some() {
        return Err(CliError::usage("`--at` needs a question", HINT));
    }
    if args.format == WhyFormat::Dot {
        return Err(CliError::usage("`--format dot` needs a question", HINT));
    }

    let (trace, prompts) = find_suggestions(plan);
    let scenario = args.scenario.file.display().to_string();
    let report = SuggestionsReport {
        scenario: &scenario,
        time_origin: time_origin(&trace),
        suggestions: &prompts,
    };
    match args.format {
        WhyFormat::Json => report.json(out)?,
        _ => {
            write_caveats(&trace, out)?;
            report.text_with_options(options, out)?;
        }
    }
    Ok(report_failure(&trace, plan, err))
}
