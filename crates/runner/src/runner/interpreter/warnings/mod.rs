//! Warnings about assertions that pass without showing what their author probably meant.

mod undetected;

use crate::runner::interpreter::error_match::name_of_error;
use crate::runner::interpreter::{Backend, ScriptState};
use crate::runner::record::Sink;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::Step;
use sim_store::time::Time;
use undetected::EarlyCheck;

/// A warning that does not have its location yet.
#[derive(Debug, Clone)]
pub struct Doubt {
    pub(super) message: &'static str,
    pub(super) label: String,
    /// Names the step to write instead.
    pub(super) hint: String,
}

impl Doubt {
    pub(super) fn about_error(error: &str, better_check: &str) -> Doubt {
        Doubt {
            message: "this check passes on an error that it does not name",
            label: format!("the command failed: {error}"),
            hint: format!("if you expect this error, write `{better_check}`"),
        }
    }
}

#[derive(Default)]
pub(super) struct Warnings {
    is_enabled: bool,
    found: Vec<Diagnostic>,
    /// The checks that have passed before a fault was detected. A later check can justify them.
    early_checks: Vec<EarlyCheck>,
    /// The commands that a server has rejected. They become warnings once an assertion relies on
    /// them.
    rejected_commands: Vec<Diagnostic>,
    /// True if the last command is the last entry of `rejected_commands`.
    is_last_command_rejected: bool,
    /// The time at which the last fault step completed.
    last_fault_at: Option<Time>,
}

impl Warnings {
    fn add(&mut self, warning: Diagnostic) {
        // A step in a loop runs many times.
        if self.is_enabled && self.found.iter().all(|other| other.span != warning.span) {
            self.found.push(warning);
        }
    }
}

impl ScriptState {
    /// Makes the run look for warnings, which takes time.
    pub fn enable_warnings(&mut self) {
        self.warnings.is_enabled = true;
    }

    /// Passes the run's warnings to a sink, if it collects them.
    pub fn report_warnings(&mut self, sink: &mut dyn Sink) {
        if let Some(warnings) = sink.warnings() {
            warnings.append(&mut self.warnings.found);
        }
    }

    /// Adds a warning about the current step.
    pub(super) fn warn(&mut self, doubt: Option<Doubt>) {
        if let Some(doubt) = doubt {
            self.warnings.add(self.locate(doubt));
        }
    }

    fn locate(&self, Doubt { message, label, hint }: Doubt) -> Diagnostic {
        Diagnostic::new(message, self.span.clone(), label).hint(hint)
    }

    /// Remembers the last command if a server has rejected it. Errors that result from the state of
    /// the cluster, such as CLUSTERDOWN, are left out, because showing them is often the point.
    fn review_command(&mut self) {
        self.warnings.is_last_command_rejected = false;
        let output = self.checked_output();
        let Some(error) = output.unexpected_error() else { return };
        let code = name_of_error(error);
        let is_write = output.cli().is_some_and(|cli| {
            let command = sim_store::resp::args(cli.command().iter().cloned());
            !command.is_empty() && !sim_node::clients::command::is_query(&command)
        });
        if !is_write || !matches!(code.as_str(), "ERR" | "MOVED" | "CROSSSLOT" | "WRONGTYPE") {
            return;
        }

        let warning = self.locate(Doubt {
            message: "the server rejected this command, so later checks do not test its effect",
            label: error.to_owned(),
            hint: format!("if that is intended, add `expect output contains {code}` after it"),
        });
        self.warnings.rejected_commands.push(warning);
        self.warnings.is_last_command_rejected = true;
    }

    /// Reports the rejected commands before an assertion, unless it checks the rejection itself.
    fn report_rejected_commands(&mut self) {
        if self.warnings.is_last_command_rejected && self.checked_output().expects_error() {
            self.warnings.rejected_commands.pop();
        }
        self.warnings.is_last_command_rejected = false;
        for warning in std::mem::take(&mut self.warnings.rejected_commands) {
            self.warnings.add(warning);
        }
    }
}

impl dyn Backend<'_> + '_ {
    /// Looks for warnings about a step that began at `begin` and has succeeded.
    pub(super) fn review_step(&mut self, step: &PlannedStep, begin: Time) {
        if !self.script().warnings.is_enabled || step.after.is_some() {
            return;
        }
        match &step.step {
            Step::Command(_) => self.script_mut().review_command(),
            Step::Process(..) | Step::Disturb(_) => {
                self.script_mut().warnings.last_fault_at = Some(self.now());
            }
            Step::Ask => {}
            assertion if assertion.is_assertion() => {
                self.script_mut().report_rejected_commands();
                self.review_timing(step, begin);
            }
            _ => {}
        }
    }
}
