//! Prints the warnings and notes of a scenario.

use std::io;

use crate::cli::error::{ExitStatus, print_error};
use crate::cli::input::print_once;
use crate::cli::terminal::width;
use sim_runner::warnings::ScenarioWarnings;
use sim_scenario::escape::Escaped;
use sim_scenario::plan::Plan;

#[derive(Debug, Clone, Copy, clap::Args)]
pub(super) struct WarningArgs {
    /// Exit with 1 if a scenario has warnings, as with `deny-warnings = true` in `[test]`.
    #[arg(long)]
    deny_warnings: bool,
}

impl WarningArgs {
    /// Returns the message with which a scenario fails, if it has warnings and they are denied.
    pub(super) fn denial_message(self, plan: &Plan, warnings: &ScenarioWarnings) -> Option<String> {
        warnings.failure_message(plan, self.deny_warnings.then_some("--deny-warnings"))
    }

    /// Prints the warnings, followed by an error if they are denied.
    pub(super) fn report(
        self,
        plan: &Plan,
        warnings: &ScenarioWarnings,
        err: &mut dyn io::Write,
    ) -> ExitStatus {
        print_warnings(plan, warnings);
        let Some(message) = self.denial_message(plan, warnings) else { return ExitStatus::Success };
        // If stderr is closed, the exit code still reports the failure.
        let _ = print_error(err, &message, "");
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
