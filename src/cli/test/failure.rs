//! Explains a failed test, for the terminal and for JUnit reports.

use sim_runner::warnings::Denial;
use std::path::Path;

use crate::cli::servers::{RealServers, replay_command};
use crate::cli::terminal::width;
use crate::cli::test::case::TestMode;
use crate::cli::test::diff;
use crate::cli::test::outcome::{CaseOutcome, TestCaseResult};
use crate::cli::test::seeds::FailedSeeds;
use sim_runner::report::shell;
use sim_runner::report::snapshot::have_same_stable_form;
use sim_scenario::escape::Escaped;

/// The maximum number of failed seeds to list.
const LISTED_MAX: usize = 10;

/// The explanation of a failed test.
pub(super) struct TestFailure {
    /// A one-line summary.
    pub(super) summary: String,
    /// The full explanation, with ANSI colours and a trailing newline.
    pub(super) details: String,
}

/// Describes why a test failed and what to do next, or returns `None` if it did not fail.
pub(super) fn failure(result: &TestCaseResult, mode: TestMode<'_>) -> Option<TestFailure> {
    let TestFailure { summary, mut details } = describe(&result.outcome, &result.snapshot)?;
    if let Some(note) = &result.revision_note
        && is_changed_result(&result.outcome)
    {
        details += &format!("{note}.\n");
    }

    let version = mode.version.map_or(String::new(), |version| format!(" --as {version}"));
    let update = format!("sim test {}{version} --update", Escaped(&shell::quote(&result.name)));
    match &result.outcome {
        CaseOutcome::Missing(_) | CaseOutcome::Mismatch { .. } if !mode.overrides.is_empty() => {
            details += "To store this output, move the settings of `--set` into the scenario.\n";
        }
        CaseOutcome::Missing(_) => {
            details += &format!("If this output is correct, create the snapshot: {update}\n");
        }
        CaseOutcome::Mismatch { stored, actual } => {
            if have_same_stable_form(stored, actual) {
                details += "Only details such as ping times and message counters differ. \
                    To omit them, set `stable = true` in `[test]`.\n";
            }
            details += &format!("If the change is intended, accept it: {update}\n");
        }
        CaseOutcome::SeedsFailed(failed) => {
            if let Some(seeds) = mode.seeds.filter(|seeds| seeds.count() > 1) {
                details += &list_seeds(failed, seeds.count());
            }
            for line in failed.explanation.iter().flat_map(|text| text.lines()) {
                details += &width().wrap_paragraph(line);
            }
            let servers = mode.real_servers.map_or("", RealServers::options);
            let replay =
                replay_command(Path::new(&result.name), servers, failed.seeds[0], mode.overrides);
            details += &format!("To replay the run: {replay}{version}\n");
        }
        _ => {}
    }
    if let Some(denial) = &result.denial {
        details += &format!("{}, so `--update` stores nothing yet.\n", Escaped(&denial.message));
        details += &list_warnings(denial);
    }
    Some(TestFailure { summary, details })
}

fn list_warnings(denial: &Denial) -> String {
    let mut text = String::new();
    for warning in &denial.warnings {
        text += &format!("  {}\n", Escaped(warning));
    }
    if let Some(hint) = denial.hint {
        text += &width().wrap_hanging("hint: ", hint);
    }
    text
}

/// Returns true for a failure that a correction of the model can cause.
fn is_changed_result(outcome: &CaseOutcome) -> bool {
    match outcome {
        CaseOutcome::Mismatch { .. } | CaseOutcome::WrongExitCode { .. } => true,
        CaseOutcome::SeedsFailed(failed) => is_changed_result(&failed.first),
        _ => false,
    }
}

fn describe(outcome: &CaseOutcome, snapshot: &str) -> Option<TestFailure> {
    let (summary, details) = match outcome {
        CaseOutcome::Passed
        | CaseOutcome::ExitCodePassed
        | CaseOutcome::Created
        | CaseOutcome::Updated
        | CaseOutcome::Ignored(_) => return None,
        CaseOutcome::Missing(actual) => {
            (format!("the snapshot {} does not exist", Escaped(snapshot)), diff::render("", actual))
        }
        CaseOutcome::Mismatch { stored, actual } => (
            format!("the output (+) differs from {} (-)", Escaped(snapshot)),
            diff::render(stored, actual),
        ),
        CaseOutcome::SeedMismatch { own_seed, expected, actual } => (
            format!(
                "the output (+) differs from that of seed {} (-), so it was not stored",
                own_seed.0
            ),
            diff::render(expected, actual),
        ),
        CaseOutcome::WrongExitCode { expected, actual, error } => (
            format!("the run ended with exit code {}, expected {expected}", *actual as u8),
            error.as_ref().map_or(String::new(), |error| format!("{error}\n")),
        ),
        CaseOutcome::WarningsDenied(denial) => {
            (Escaped(&denial.message).to_string(), list_warnings(denial))
        }
        CaseOutcome::Crashed(error) => ("a server crashed".to_owned(), error.clone()),
        CaseOutcome::SeedsFailed(failed) => {
            let TestFailure { summary, details } = describe(&failed.first, snapshot)?;
            let seed = failed.seeds[0].0;
            return Some(TestFailure {
                summary: format!("seed {seed}: {summary}"),
                details: format!("seed {seed}: {details}"),
            });
        }
        CaseOutcome::Invalid(error) => {
            let plain = anstream::adapter::strip_str(error).to_string();
            let summary = plain.lines().next().unwrap_or_default().to_owned();
            return Some(TestFailure { summary, details: error.clone() });
        }
    };
    Some(TestFailure { details: format!("{summary}\n{details}"), summary })
}

fn list_seeds(failed: &FailedSeeds, total: usize) -> String {
    let mut listed: Vec<String> =
        failed.seeds.iter().take(LISTED_MAX).map(|seed| seed.0.to_string()).collect();
    if failed.seeds.len() > LISTED_MAX {
        listed.push("…".to_owned());
    }
    format!("{} of {total} seeds failed: {}\n", failed.seeds.len(), listed.join(", "))
}
