//! `sim challenge`: lists and describes the challenges, and judges solutions.

mod exercise;

use std::io::{self, IsTerminal as _};
use std::path::Path;

use crate::challenge::{
    AttemptResult, AttemptReview, Challenge, ChallengeError, ChallengeStart, format_step_count,
};
use crate::cli::args::ChallengeArgs;
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::load::{name, text};
use crate::cli::new::write_new;
use crate::cli::prompt::{ExercisePrompt, PromptExit};
use crate::cli::terminal::width;
use sim_analysis::report::LessonWriter;
use sim_analysis::trace::summary::format_duration;
use sim_core::Span;
use sim_runner::report::{Column, shell, table};
use sim_scenario::durations::{duration, human_readable};
use sim_scenario::escape::Escaped;

impl From<ChallengeError> for CliError {
    fn from(error: ChallengeError) -> CliError {
        CliError::Usage { message: error.to_string(), hint: error.hint() }
    }
}

/// Runs `sim challenge`, which lists, exports, plays or reviews depending on its arguments.
pub(super) fn run(args: &ChallengeArgs, out: &mut dyn io::Write) -> CliResult {
    let mut writer = LessonWriter { out, width: width() };
    let Some(requested) = &args.challenge else { return list(&mut writer) };
    let challenge = Challenge::named(requested)?;

    if let Some(file) = &args.export {
        return export(&challenge, file, writer.out);
    }
    if let Some(file) = &args.solution {
        let review =
            challenge.review(&name(file), &text(file)?).map_err(CliError::InvalidScenario)?;
        return report_review(&challenge, &review, &mut writer);
    }

    let is_interactive = io::stdin().is_terminal() && io::stdout().is_terminal();
    let reads_stdin = args.steps == ["-"];
    if reads_stdin || (args.steps.is_empty() && is_interactive) {
        return play(&challenge, &mut writer);
    }
    if args.steps.is_empty() {
        return describe_with_usage(&challenge, &mut writer);
    }

    let script = args.steps.join("\n");
    let review =
        challenge.review_steps("your steps", &script).map_err(CliError::InvalidScenario)?;
    report_review(&challenge, &review, &mut writer)
}

/// Prints the review of an attempt, and returns its exit status.
fn report_review(
    challenge: &Challenge,
    review: &AttemptReview,
    writer: &mut LessonWriter<'_>,
) -> CliResult {
    for (step, reason) in &review.ignored {
        writer.paragraph(&format!("Ignored `{step}` ({reason})."))?;
    }
    if review.delay > Span::ZERO {
        let setup = duration(challenge.starts_at);
        let delay = duration(review.delay);
        writer.paragraph(&format!("The setup takes {setup}, so your steps run {delay} later."))?;
    }
    print_verdict(challenge, review, writer)?;

    if matches!(review.result, AttemptResult::Solved(_)) {
        return Ok(ExitStatus::Success);
    }
    // A typo may be the reason for the failure, so it is reported as bad input.
    if let Some(step) = &review.first_invalid {
        let message = format!("invalid step `{}`", Escaped(step));
        let hint = format!("`sim challenge {}` lists the allowed steps", challenge.name);
        return Err(CliError::Usage { message, hint });
    }
    Ok(ExitStatus::Failure)
}

fn play(challenge: &Challenge, writer: &mut LessonWriter<'_>) -> CliResult {
    describe(challenge, writer)?;
    let prompt = ExercisePrompt::open(challenge).map_err(|rejection| CliError::Usage {
        message: rejection.to_string(),
        hint: String::new(),
    })?;
    Ok(match prompt.run(writer)? {
        PromptExit::Solved | PromptExit::NotAttempted => ExitStatus::Success,
        PromptExit::Unsolved => ExitStatus::Failure,
    })
}

fn print_verdict(
    challenge: &Challenge,
    review: &AttemptReview,
    writer: &mut LessonWriter<'_>,
) -> io::Result<()> {
    match &review.result {
        AttemptResult::Unsolved(reason) => {
            writer.paragraph(&format!("Not yet: {reason}"))?;
            writer.paragraph(&review.account)
        }
        AttemptResult::Solved(solution) => {
            writer.heading(&solution.describe(challenge.best_step_count()))?;
            for (at, text) in &solution.key_events {
                writer.list_item(&format!("{}: {text}", format_duration(*at)))?;
            }
            writer.paragraph(&review.account)?;

            writer.heading("The author's solution")?;
            for step in &challenge.solution {
                writer.list_item(step)?;
            }
            writer.paragraph(&challenge.explanation)
        }
    }
}

fn list(writer: &mut LessonWriter<'_>) -> CliResult {
    let mut rows = Vec::new();
    for challenge in Challenge::all()? {
        rows.push([
            challenge.number.to_string(),
            challenge.name.clone(),
            challenge.line().to_owned(),
        ]);
    }
    let columns = [Column::right(2), Column::left(15), Column::left(0).gap(1)];
    write!(writer.out, "{}", table(&columns, &rows))?;
    writeln!(writer.out, "\nRun `sim challenge 1` to see the first challenge.")?;
    Ok(ExitStatus::Success)
}

/// Prints the task and its rules, and returns the starting state that was simulated for them.
fn describe(challenge: &Challenge, writer: &mut LessonWriter<'_>) -> CliResult<ChallengeStart> {
    writer.heading(&challenge.title)?;
    writer.paragraph(&challenge.task)?;

    let start = ChallengeStart::of(challenge).map_err(CliError::InvalidScenario)?;
    if challenge.starts_at == Span::ZERO {
        writer.heading("Starting state")?;
    } else {
        writer.heading(&format!(
            "Starting state, after {} of setup",
            duration(challenge.starts_at)
        ))?;
    }
    for state in &start.states {
        writer.list_item(state)?;
    }

    writer.heading("Allowed steps")?;
    for pattern in &challenge.allowed_steps {
        writer.list_item(&pattern.to_string())?;
    }

    let limit = duration(challenge.time_limit);
    let best = format_step_count(challenge.best_step_count());
    writer.paragraph(&format!("Time limit: {limit}. Best known solution: {best}."))?;
    Ok(start)
}

fn describe_with_usage(challenge: &Challenge, writer: &mut LessonWriter<'_>) -> CliResult {
    let start = describe(challenge, writer)?;
    let example =
        challenge.allowed_steps.first().map(|pattern| pattern.example(&start)).unwrap_or_default();
    let at = human_readable(challenge.starts_at.max(Span::secs(5)));
    writeln!(writer.out, "\n  sim challenge {} \"after {at} {example}\"", challenge.name)?;
    writeln!(
        writer.out,
        "  sim challenge {} --export mine.toml   # the cluster as a scenario",
        challenge.name
    )?;
    Ok(ExitStatus::Success)
}

fn export(challenge: &Challenge, file: &Path, out: &mut dyn io::Write) -> CliResult {
    if let Some(name) = write_new(file, &challenge.base, out)? {
        writeln!(
            out,
            "Created {0}. Add your steps before its last `wait`, then run:\n  sim challenge \
                {1} --solution {2}",
            Escaped(&name),
            challenge.name,
            Escaped(&shell::quote(&name))
        )?;
    }
    Ok(ExitStatus::Success)
}
