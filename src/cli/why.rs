//! `sim why`: explains why an event did or did not happen, or suggests questions.

use std::io;

use crate::cli::args::{WhyArgs, WhyFormat};
use crate::cli::error::{CliError, CliResult, ExitStatus, print_failure, time};
use crate::cli::load::load_to_run;
use crate::cli::terminal::width;
use crate::cli::timeline::{record, timeline_time};
use sim_runner::report::phases;
use sim_runner::report::why::{PromptsReport, WhyReport};
use sim_runner::runner::Options;
use sim_runner::runner::record::Ending;
use sim_runner::story::narration::Names;
use sim_runner::story::why::{self, Answer, NoAnswer, Question, prompts, zero};
use sim_runner::story::{RecordingOptions, Story, account};
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::Plan;

struct Explained<'p> {
    story: Story<'p>,
    question: Question,
    answer: Result<Answer, NoAnswer>,
}

pub(super) fn run(args: &WhyArgs, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
    let plan = load_to_run(&args.scenario)?;
    let Some(text) = &args.question else { return suggest_questions(args, &plan, out, err) };
    let question = Question::parse(text, &plan).map_err(|error| with_suggestions(error, &plan))?;
    // Validate the time before running the scenario.
    time("--at", args.at.as_ref(), &plan)?;

    // If the run has no answer, another reading of the question may have one.
    let mut explained = find(args, &plan, &question)?;
    if explained.answer.is_err()
        && let Some(fallback) = question.fallback()
    {
        explained = find(args, &plan, &fallback)?;
    }
    let Explained { story, question, answer } = explained;
    let status = report_failure(&story, &plan, err);
    if args.format == WhyFormat::Text {
        write_failed_steps(&story, out)?;
    }
    let answer = answer.map_err(|NoAnswer { message, hint }| CliError::Usage { message, hint })?;

    let report = WhyReport { question: text, answer: &answer };
    match args.format {
        WhyFormat::Text => {
            phases::write_for_answer(&story, &question, &answer, width(), out)?;
            report.text_within(width(), out)?;
        }
        WhyFormat::Json => report.json(out)?,
        WhyFormat::Dot => report.dot(out)?,
    }
    Ok(status)
}

/// Opens the output with the steps that have failed, which the question may take for granted.
fn write_failed_steps(story: &Story<'_>, out: &mut dyn io::Write) -> io::Result<()> {
    if story.failed_steps.is_empty() {
        return Ok(());
    }
    let sentences = account::failed_steps(story, &Names::in_full(&story.plan.roster));
    writeln!(out, "{}", width().paragraph(&sentences))
}

/// Prints the error that has ended a run, because an answer only covers the time until then.
/// A failed assertion is a usual reason to ask, so only an aborted run fails the command.
fn report_failure(story: &Story<'_>, plan: &Plan, err: &mut dyn io::Write) -> ExitStatus {
    let Some(failure) = &story.summary.failure else { return ExitStatus::Success };
    print_failure(err, plan, failure);

    let is_assertion = plan
        .steps
        .iter()
        .any(|planned| planned.span == failure.span && planned.step.is_assertion());
    if is_assertion && story.summary.ending != Ending::Impossible {
        return ExitStatus::Success;
    }
    story.summary.ending.into()
}

/// Runs the scenario and answers the question from its recorded events.
fn find<'p>(args: &WhyArgs, plan: &'p Plan, question: &Question) -> CliResult<Explained<'p>> {
    let options =
        Options { without_logs: true, judged: question.needs_checker(), ..Options::default() };
    let story = record(plan, &options, &question.recording_options());
    let at = timeline_time("--at", args.at.as_ref(), &story, zero(&story))?;
    let answer = why::answer(&story, question, at);
    Ok(Explained { story, question: question.clone(), answer })
}

/// Adds this run's questions to the error for a question that cannot be parsed.
fn with_suggestions(mut error: Box<Rejected>, plan: &Plan) -> CliError {
    const SUGGESTIONS_MAX: usize = 8;

    let prompts = prompts(&record_for_prompts(plan));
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
    CliError::Rejected(error)
}

fn record_for_prompts(plan: &Plan) -> Story<'_> {
    let options = Options { without_logs: true, judged: true, ..Options::default() };
    let recording = RecordingOptions { refusals: true, ..RecordingOptions::default() };
    record(plan, &options, &recording)
}

/// Prints questions that can be asked about this run.
fn suggest_questions(
    args: &WhyArgs,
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

    let story = record_for_prompts(plan);
    let scenario = args.scenario.file.display().to_string();
    let prompts = prompts(&story);
    let report = PromptsReport { scenario: &scenario, zero: zero(&story), prompts: &prompts };
    match args.format {
        WhyFormat::Json => report.json(out)?,
        _ => {
            write_failed_steps(&story, out)?;
            report.text_with_options(&args.scenario.options(), out)?;
        }
    }
    Ok(report_failure(&story, plan, err))
}
