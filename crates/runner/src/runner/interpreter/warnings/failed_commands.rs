//! Finds commands that were meant to change the cluster, but failed without the script noticing.
//!
//! A scenario may run such a command just to show its error, so it only becomes a warning once an
//! assertion could rely on its effect.

use crate::runner::interpreter::ScriptState;
use crate::runner::interpreter::error_match::name_of_error;
use crate::runner::interpreter::warnings::Doubt;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::inquiry::{ClientQuery, QueryTarget, ReplyCheck};
use sim_scenario::step::{CliRunMode, Step};

/// The errors that show a mistake in the command, rather than the state of the cluster.
const MISTAKES: [&str; 4] = ["ERR", "MOVED", "CROSSSLOT", "WRONGTYPE"];

pub(super) struct FailedCommand {
    warning: Diagnostic,
    /// Set if the cluster refused a valid write. Only a check of that key can rely on it.
    refused_key: Option<String>,
    /// True until another command has run.
    is_latest: bool,
}

impl ScriptState {
    /// Remembers the last command if it has failed.
    pub(super) fn review_command(&mut self) {
        let output = self.checked_output();
        // A command in the background may have succeeded many times before its error.
        let foreground = output.cli().filter(|cli| cli.manner != CliRunMode::Background);
        let words = foreground.map(|cli| cli.command().to_vec()).unwrap_or_default();
        let query = ClientQuery::new(QueryTarget::AnyNode, words);
        let is_write = !query.command.is_empty() && !query.is_read_only();
        let key = if is_write { query.key() } else { None };

        let failure = match output.unexpected_error() {
            Some(error) if is_write && MISTAKES.contains(&name_of_error(error).as_str()) => {
                Some(self.failed_command(error, None))
            }
            Some(error) if key.is_some() => Some(self.failed_command(error, key.clone())),
            _ => output.failed_operation().map(|error| self.failed_command(error, None)),
        };

        // Another write to the key supersedes a refused one.
        let commands = &mut self.warnings.failed_commands;
        commands.retain(|command| key.is_none() || command.refused_key != key);
        if let Some(previous) = commands.last_mut() {
            previous.is_latest = false;
        }
        if let Some(failure) = failure {
            commands.retain(|command| command.warning.span != failure.warning.span);
            commands.push(failure);
        }
    }

    fn failed_command(&self, error: &str, refused_key: Option<String>) -> FailedCommand {
        let name = name_of_error(error);
        let warning = self.locate(Doubt {
            message: "this command failed, and no step checks for that",
            label: error.to_owned(),
            hint: format!("if it is meant to fail, add `expect output contains {name}` after it"),
        });
        FailedCommand { warning, refused_key, is_latest: true }
    }

    /// Reports the failed commands on which an assertion may rely.
    pub(super) fn report_failed_commands(&mut self, assertion: &Step) {
        let checks_output = assertion.condition().is_some_and(|condition| condition.reads_output());
        // An exact value shows whether the write took effect, whereas a looser test may not.
        let loosely_checked_key = match assertion {
            Step::ExpectReply(query) | Step::WaitReply(query, _) => {
                let is_exact = !query.negated && matches!(query.test, ReplyCheck::Equal(_));
                let asks_for_text = matches!(query.test, ReplyCheck::Contains(_)) && !query.negated;
                if is_exact || asks_for_text { None } else { query.key() }
            }
            _ => None,
        };

        for command in std::mem::take(&mut self.warnings.failed_commands) {
            if command.is_latest && checks_output {
                continue;
            }
            if command.refused_key.is_none() || command.refused_key == loosely_checked_key {
                self.warnings.add(command.warning);
            } else {
                self.warnings.failed_commands.push(command);
            }
        }
    }
}
