//! Prints the warnings and notes of a scenario.

use std::io;

use crate::cli::error::{ExitStatus, print_error};
use crate::cli::input::print_once;
use crate::cli::terminal::width;
use sim_runner::warnings::{Denial, RunPurpose, ScenarioWarnings};
use sim_scenario::escape::Escaped;
use sim_scenario::plan::Plan;

#[derive(Debug, Clone, Copy, clap::Args)]
pub(super) struct WarningArgs {
    /// Exit with 1 if a scenario has any warning, as with `deny-warnings = true` in `[test]`.
    #[arg(long)]
    deny_warnings: bool,
}

impl WarningArgs {
    /// Returns the failure of a scenario, if it has warnings that are denied.
    pub(super) fn denial(
        self,
        plan: &Plan,
        warnings: &ScenarioWarnings,
        purpose: RunPurpose,
    ) -> Option<Denial> {
        warnings.denial(plan, purpose, self.deny_warnings.then_some("--deny-warnings"))
    }

    /// Prints the warnings, followed by an error if they are denied.
    pub(super) fn report(
        self,
        plan: &Plan,
        warnings: &ScenarioWarnings,
        err: &mut dyn io::Write,
    ) -> ExitStatus {
        print_warnings(plan, warnings);
        let Some(denial) = self.denial(plan, warnings, RunPurpose::Inspection) else {
            return ExitStatus::Success;
        };
        // If stderr is closed, the exit code still reports the failure.
        let _ = print_error(err, &denial.message, "");
        ExitStatus::Failure
    }
}

/// Prints the notes of a run on stderr.
pub(super) fn print_run_notes(notes: &[String]) {
    for note in notes {
        let mut text = String::new();
        for line in note.lines() {
            let prefix = if text.is_empty() { "note: " } else { "      " };
            text += &width().wrap_hanging(prefix, &Escaped(line).to_string());
        }
        print_once(text.trim_end());
    }
}

/// Prints the warnings that have not been printed yet, on stderr.
pub(super) fn print_warnings(plan: &Plan, warnings: &ScenarioWarnings) {
    for text in warnings.render(plan) {
        print_once(&text);
    }
}
