//! `sim why`: explains why an event did or did not happen, or suggests questions.

use std::io;

use crate::cli::args::{WhyArgs, WhyFormat};
use crate::cli::error::{CliError, CliResult, ExitStatus, time};
use crate::cli::load::load_to_run;
use crate::cli::terminal::width;
use crate::cli::timeline::{Losses, record, timeline_time};
use sim_runner::report::why::{PromptsReport, WhyReport};
use sim_runner::runner::Options;
use sim_runner::story::RecordingOptions;
use sim_runner::story::why::{Answer, NoAnswer, Question, answer, prompts, zero};
use sim_scenario::plan::Plan;

pub(super) fn run(args: &WhyArgs, out: &mut dyn io::Write) -> CliResult {
    let plan = load_to_run(&args.scenario)?;
    let Some(text) = &args.question else { return suggest_questions(args, &plan, out) };
    let question = Question::parse(text, &plan).map_err(CliError::Rejected)?;
    // Validate the time before running the scenario.
    time("--at", args.at.as_ref(), &plan)?;

    // `find` only fails on invalid input. Its inner error means that the run has no answer, in
    // which case another reading of the question may have one.
    let mut answer = find(args, &plan, &question)?;
    if answer.is_err()
        && let Some(fallback) = question.fallback()
    {
        answer = find(args, &plan, &fallback)?;
    }
    let answer = answer.map_err(|NoAnswer { message, hint }| CliError::Usage { message, hint })?;

    let report = WhyReport { question: text, answer: &answer };
    match args.format {
        WhyFormat::Text => report.text_within(width(), out)?,
        WhyFormat::Json => report.json(out)?,
        WhyFormat::Dot => report.dot(out)?,
    }
    Ok(ExitStatus::Success)
}

/// Runs the scenario and answers the question from its recorded events.
fn find(args: &WhyArgs, plan: &Plan, question: &Question) -> CliResult<Result<Answer, NoAnswer>> {
    let judged = matches!(question, Question::Broken(_));
    let options = Options { without_logs: true, judged, ..Options::default() };
    let losses = match question {
        Question::Lost(_) => Losses::Needed,
        _ => Losses::NotNeeded,
    };
    let story = record(plan, &options, &question.recording_options(), losses);
    let at = timeline_time("--at", args.at.as_ref(), &story, zero(&story))?;
    Ok(answer(&story, question, at))
}

/// Prints questions that can be asked about this run.
fn suggest_questions(args: &WhyArgs, plan: &Plan, out: &mut dyn io::Write) -> CliResult {
    const HINT: &str = "run `sim why FILE` without options to list possible questions";
    if args.at.is_some() {
        return Err(CliError::usage("`--at` needs a question", HINT));
    }
    if args.format == WhyFormat::Dot {
        return Err(CliError::usage("`--format dot` needs a question", HINT));
    }

    let options = Options { without_logs: true, judged: true, ..Options::default() };
    let recording = RecordingOptions { refusals: true, ..RecordingOptions::default() };
    let story = record(plan, &options, &recording, Losses::NotNeeded);

    let scenario = args.scenario.file.display().to_string();
    let prompts = prompts(&story);
    let report = PromptsReport { scenario: &scenario, zero: zero(&story), prompts: &prompts };
    match args.format {
        WhyFormat::Json => report.json(out)?,
        _ => report.text_with_options(&args.scenario.options(), out)?,
    }
    Ok(ExitStatus::Success)
}
