//! `sim challenge`: lists and describes the challenges, and judges solutions.

mod exercise;

use std::io::{self, IsTerminal as _};
use std::path::Path;

use crate::challenge::{
    AttemptResult, AttemptReview, Challenge, ChallengeError, ChallengeStart, steps,
};
use crate::cli::args::ChallengeArgs;
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::load::{name, text};
use crate::cli::new::write_new;
use crate::cli::prompt::{Prompt, PromptExit};
use crate::cli::terminal::width;
use sim_runner::report::lesson::LessonWriter;
use sim_runner::report::shell;
use sim_runner::report::table::{Column, table};
use sim_runner::story::narration::duration;
use sim_scenario::durations::rounded_seconds;
use sim_scenario::units::human_readable;
use sim_scenario::visible::Escaped;
use sim_store::time::Span;

impl From<ChallengeError> for CliError {
    fn from(error: ChallengeError) -> CliError {
        CliError::Usage { message: error.to_string(), hint: error.hint() }
    }
}

/// Runs `sim challenge`, which lists, exports, plays or reviews depending on its arguments.
pub(super) fn run(args: &ChallengeArgs, out: &mut dyn io::Write) -> CliResult {
    let mut sheet = LessonWriter { out, width: width() };
    let Some(requested) = &args.challenge else { return list(&mut sheet) };
    let challenge = Challenge::named(requested)?;

    if let Some(file) = &args.export {
        return export(&challenge, file, sheet.out);
    }
    if let Some(file) = &args.solution {
        let review = challenge.review(&name(file), &text(file)?).map_err(CliError::Rejected)?;
        return report_review(&challenge, &review, &mut sheet);
    }

    let is_interactive = io::stdin().is_terminal() && io::stdout().is_terminal();
    let reads_stdin = args.steps == ["-"];
    if reads_stdin || (args.steps.is_empty() && is_interactive) {
        return play(&challenge, &mut sheet);
    }
    if args.steps.is_empty() {
        return describe_with_usage(&challenge, &mut sheet);
    }

    let script = args.steps.join("\n");
    let review = challenge.review_steps("your steps", &script).map_err(CliError::Rejected)?;
    report_review(&challenge, &review, &mut sheet)
}

/// Prints the review of an attempt, and returns its exit status.
fn report_review(
    challenge: &Challenge,
    review: &AttemptReview,
    sheet: &mut LessonWriter<'_>,
) -> CliResult {
    for (step, reason) in &review.ignored {
        sheet.paragraph(&format!("Ignored `{step}` ({reason})."))?;
    }
    if review.delay > Span::ZERO {
        let setup = duration(challenge.begins);
        let delay = duration(review.delay);
        sheet.paragraph(&format!("The setup takes {setup}, so your steps run {delay} later."))?;
    }
    print_verdict(challenge, &review.result, sheet)?;

    if matches!(review.result, AttemptResult::Done(_)) {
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

fn play(challenge: &Challenge, sheet: &mut LessonWriter<'_>) -> CliResult {
    describe(challenge, sheet)?;
    let prompt = Prompt::open(challenge)
        .map_err(|refusal| CliError::Usage { message: refusal.to_string(), hint: String::new() })?;
    Ok(match prompt.run(sheet)? {
        PromptExit::Solved | PromptExit::NotAttempted => ExitStatus::Success,
        PromptExit::Unsolved => ExitStatus::Failure,
    })
}

fn print_verdict(
    challenge: &Challenge,
    result: &AttemptResult,
    sheet: &mut LessonWriter<'_>,
) -> io::Result<()> {
    match result {
        AttemptResult::NotYet(why) => sheet.paragraph(&format!("Not yet: {why}.")),
        AttemptResult::Done(feat) => {
            sheet.heading(&feat.sentence(challenge.best()))?;
            for (at, text) in &feat.moments {
                sheet.list_item(&format!("{} s: {text}", rounded_seconds(*at, 1)))?;
            }
            sheet.heading("Why")?;
            sheet.paragraph(&challenge.why)
        }
    }
}

fn list(sheet: &mut LessonWriter<'_>) -> CliResult {
    let mut rows = Vec::new();
    for challenge in Challenge::all()? {
        rows.push([
            challenge.number.to_string(),
            challenge.name.clone(),
            challenge.line().to_owned(),
        ]);
    }
    let columns = [Column::right(2), Column::left(15), Column::left(0).gap(1)];
    write!(sheet.out, "{}", table(&columns, &rows))?;
    writeln!(sheet.out, "\nRun `sim challenge 1` to see the first challenge.")?;
    Ok(ExitStatus::Success)
}

/// Prints the task and its rules, and returns the starting state that was simulated for them.
fn describe(challenge: &Challenge, sheet: &mut LessonWriter<'_>) -> CliResult<ChallengeStart> {
    sheet.heading(&challenge.title)?;
    sheet.paragraph(&challenge.task)?;

    let start = ChallengeStart::of(challenge).map_err(CliError::Rejected)?;
    if challenge.begins == Span::ZERO {
        sheet.heading("Starting state")?;
    } else {
        sheet.heading(&format!("Starting state, after {} of setup", duration(challenge.begins)))?;
    }
    for state in &start.states {
        sheet.list_item(state)?;
    }

    sheet.heading("Allowed steps")?;
    for tool in &challenge.tools {
        sheet.list_item(&tool.to_string())?;
    }

    let limit = duration(challenge.lasts);
    let best = steps(challenge.best());
    sheet.paragraph(&format!("Time limit: {limit}. Best known solution: {best}."))?;
    Ok(start)
}

fn describe_with_usage(challenge: &Challenge, sheet: &mut LessonWriter<'_>) -> CliResult {
    let start = describe(challenge, sheet)?;
    let example = challenge.tools.first().map(|tool| tool.example(&start)).unwrap_or_default();
    let at = human_readable(challenge.begins.max(Span::secs(5)));
    writeln!(sheet.out, "\n  sim challenge {} \"after {at} {example}\"", challenge.name)?;
    writeln!(
        sheet.out,
        "  sim challenge {} --export mine.toml   # the cluster as a scenario",
        challenge.name
    )?;
    Ok(ExitStatus::Success)
}

fn export(challenge: &Challenge, file: &Path, out: &mut dyn io::Write) -> CliResult {
    if let Some(name) = write_new(file, &challenge.ground, out)? {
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
