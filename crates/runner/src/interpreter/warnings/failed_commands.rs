//! Chooses the failed commands that get a warning rather than a note.
//!
//! A scenario may run a command just to show its error, so a failure only becomes a warning once an
//! assertion could rely on the command's effect.

use crate::failed_step::StepFailureCause;
use crate::interpreter::ScriptState;
use crate::interpreter::error_match::name_of_error;
use crate::interpreter::outcomes::{CliCommandError, CliCommandOutcome, suggested_check};
use sim_scenario::WarningKind;
use sim_scenario::condition::Condition;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::query::ReplyCheck;
use sim_scenario::step::Step;

const UNCHECKED_FAILURE: &str = "this command failed, and no step checks for that";

/// The errors that show a mistake in the command, rather than the state of the cluster.
const USAGE_ERRORS: [&str; 4] = ["ERR", "MOVED", "CROSSSLOT", "WRONGTYPE"];

pub(super) struct FailedCommandWarning {
    warning: Diagnostic,
    /// Set if the cluster refused a valid write. Only a check of that key can rely on it.
    refused_key: Option<String>,
    origin: CommandOrigin,
    is_operation: bool,
    /// True as long as only commands have followed.
    is_in_batch: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::interpreter) enum CommandOrigin {
    /// The command that `expect output` refers to.
    Latest,
    Earlier,
    /// A step with `after`, whose output no step can check.
    Timer,
}

impl FailedCommandWarning {
    /// Returns `None` unless the failure of a command can become a warning.
    fn of(outcome: CliCommandOutcome, origin: CommandOrigin) -> Option<FailedCommandWarning> {
        let CliCommandError { cause, text, fix } = outcome.error?;
        let is_manager = cause == StepFailureCause::ClusterManagerFailed;
        let is_mistake = is_manager || USAGE_ERRORS.contains(&name_of_error(&text).as_str());
        // A command in the background may have succeeded many times before its error.
        if outcome.is_read || (!is_manager && (outcome.is_in_background || !outcome.has_own_error))
        {
            return None;
        }
        let refused_key = if is_mistake { None } else { Some(outcome.key?) };

        let check = suggested_check(&text);
        let hint = match fix.filter(|_| is_mistake) {
            Some(fix) => fix,
            None if origin == CommandOrigin::Timer => {
                format!("if it is meant to fail, run it without `after`, and add {check}")
            }
            None => format!("if it is meant to fail, add {check} after it"),
        };
        Some(FailedCommandWarning {
            warning: Diagnostic::new(UNCHECKED_FAILURE, outcome.span, text).hint(hint),
            refused_key,
            origin,
            is_operation: is_manager || outcome.kind.changes_cluster(),
            is_in_batch: origin == CommandOrigin::Latest,
        })
    }
}

impl ScriptState {
    /// Remembers the failures of a redis-cli on which an assertion might come to rely.
    pub(in crate::interpreter) fn review_commands(
        &mut self,
        outcomes: Vec<CliCommandOutcome>,
        origin: CommandOrigin,
    ) {
        if !self.warnings.is_enabled {
            return;
        }
        let commands = &mut self.warnings.failed_commands;
        for command in commands.iter_mut() {
            if origin == CommandOrigin::Latest && command.origin == CommandOrigin::Latest {
                command.origin = CommandOrigin::Earlier;
            }
        }

        for outcome in outcomes {
            // Another write to the key supersedes a refused one.
            if outcome.key.is_some() && !outcome.is_in_background {
                commands.retain(|command| command.refused_key != outcome.key);
            }
            if let Some(failure) = FailedCommandWarning::of(outcome, origin) {
                commands.retain(|command| command.warning.span != failure.warning.span);
                commands.push(failure);
            }
        }
    }

    fn warn_about(&mut self, command: FailedCommandWarning) {
        self.outcomes.mark_as_warned(&command.warning.span);
        self.warnings.add(WarningKind::UncheckedFailure.warning(command.warning));
    }

    /// Returns true if a failed command has been reported, which may explain later failures.
    pub(in crate::interpreter) fn has_reported_failure(&self) -> bool {
        self.warnings.found.iter().any(|warning| warning.kind == WarningKind::UncheckedFailure)
    }

    pub(super) fn end_command_batch(&mut self) {
        for command in &mut self.warnings.failed_commands {
            command.is_in_batch = false;
        }
    }

    /// Reports the failed operations, whose effect an automatic wait was meant to await. A client's
    /// failed command, such as one that shows a redirect, stays for a written assertion to judge.
    pub(super) fn report_failed_operations(&mut self) {
        for command in std::mem::take(&mut self.warnings.failed_commands) {
            if command.is_operation {
                self.warn_about(command);
            } else {
                self.warnings.failed_commands.push(command);
            }
        }
    }

    /// Reports the failed commands on which an assertion may rely.
    pub(super) fn report_failed_commands(&mut self, assertion: &Step) {
        let checks_output = assertion.condition().is_some_and(|condition| condition.reads_output());
        // An exact value shows whether the write took effect, whereas a looser test may not.
        let loosely_checked_key = match assertion {
            Step::ExpectReply(query) | Step::WaitReply(query, _) => {
                let is_exact = !query.negated && matches!(query.check, ReplyCheck::Equal(_));
                let asks_for_text =
                    matches!(query.check, ReplyCheck::Contains(_)) && !query.negated;
                if is_exact || asks_for_text { None } else { query.key() }
            }
            _ => None,
        };

        // After several writes in a row, this check seems to cover them all.
        let checks_for_ok =
            matches!(assertion.condition(), Some(Condition::Output(text)) if text == "OK");

        for command in std::mem::take(&mut self.warnings.failed_commands) {
            if command.origin == CommandOrigin::Latest && checks_output {
                continue;
            }
            // Commands race with the faults of a schedule, and invariants hold whichever wins.
            let is_exempt = command.origin == CommandOrigin::Timer
                && matches!(assertion, Step::ExpectInvariants(_));
            let may_matter = command.refused_key.is_none()
                || command.refused_key == loosely_checked_key
                || (command.is_in_batch && checks_for_ok);
            if may_matter && !is_exempt {
                self.warn_about(command);
            } else {
                self.warnings.failed_commands.push(command);
            }
        }
    }
}
