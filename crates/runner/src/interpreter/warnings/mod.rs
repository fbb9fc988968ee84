//! Warnings about assertions that pass without showing what their author probably meant.

mod early_listings;
mod failed_commands;
mod fragments;
mod known_differences;
mod negations;
mod notes;
mod stale_roles;
mod undetected;

use crate::interpreter::{Backend, ClusterView, ScriptState};
use crate::record::Sink;
use early_listings::EarlyListings;
pub(super) use failed_commands::CommandOrigin;
use failed_commands::FailedCommandWarning;
pub(crate) use notes::RunNote;
use notes::RunNotes;
use sim_core::Time;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{RedisCli, Step, quote_word};
use sim_scenario::{Warning, WarningKind};
use stale_roles::StaleRole;
use undetected::{EarlyCheck, LastAction};

/// A warning that does not have its location yet.
#[derive(Debug, Clone)]
pub struct PendingWarning {
    pub(super) kind: WarningKind,
    pub(super) message: &'static str,
    pub(super) label: String,
    /// Names the step to write instead.
    pub(super) hint: String,
}

impl PendingWarning {
    /// Returns a warning if a search of a command's reply could hardly have had another result.
    pub(super) fn weak_search(
        command: &[String],
        reply: &str,
        expected: &str,
    ) -> Option<PendingWarning> {
        if reply.contains(expected) {
            let is_listing = command.join(" ").eq_ignore_ascii_case("cluster nodes");
            if !is_listing || !["master", "connected", "myself"].contains(&expected) {
                return None;
            }
            return Some(PendingWarning {
                kind: WarningKind::WeakCheck,
                message: "this check matches any line of CLUSTER NODES",
                label: format!("even a broken cluster lists `{expected}`"),
                hint: "write `expect NODE is master` or `expect NODE sees PEER connected`"
                    .to_owned(),
            });
        }

        let mut words = reply.split(|c: char| !c.is_alphanumeric());
        let word = words.find(|word| word.eq_ignore_ascii_case(expected))?;
        Some(PendingWarning {
            kind: WarningKind::WeakCheck,
            message: "this text is only absent because the search is case-sensitive",
            label: format!("the reply has `{word}`"),
            hint: format!("write `contains {word}`"),
        })
    }

    pub(super) fn fragment_match(reply: &str, expected: &str) -> Option<PendingWarning> {
        let word = fragments::enclosing_word(reply, expected)?;
        Some(PendingWarning {
            kind: WarningKind::WeakCheck,
            message: "this text only matches part of a longer word or number",
            label: format!("found in `{word}`"),
            hint: format!(
                "if you mean that, write `contains {}`; `expect COMMAND = VALUE` compares a whole reply",
                quote_word(word)
            ),
        })
    }

    /// `cli` is the invocation whose reply lacks the text.
    pub(super) fn wrong_node(cli: &RedisCli, expected: &str) -> PendingWarning {
        let command: Vec<_> = cli.command().iter().map(|word| quote_word(word)).collect();
        PendingWarning {
            kind: WarningKind::WeakCheck,
            message: "this check passes as soon as one of the nodes prints the text",
            label: format!("`{}` got no such reply", cli.line),
            hint: format!(
                "write `expect on all {} contains {}`, or list the nodes in place of `all`",
                command.join(" "),
                quote_word(expected)
            ),
        }
    }

    pub(super) fn error_reply(error: &str, better_check: &str) -> PendingWarning {
        PendingWarning {
            kind: WarningKind::WeakCheck,
            message: "this check passes on an error that it does not name",
            label: format!("the command failed: {error}"),
            hint: format!("if you expect this error, write `{better_check}`"),
        }
    }
}

#[derive(Default)]
pub(super) struct Warnings {
    is_enabled: bool,
    found: Vec<Warning>,
    /// The checks that have passed before a fault was detected. A later check can justify them.
    early_checks: Vec<EarlyCheck>,
    early_listings: EarlyListings,
    failed_commands: Vec<FailedCommandWarning>,
    stale_roles: Vec<StaleRole>,
    last_action: LastAction,
    reviewed_differences: usize,
    notes: RunNotes,
}

impl Warnings {
    fn add(&mut self, warning: Warning) {
        // A step in a loop runs many times.
        if self.is_enabled && !self.found.iter().any(|other| other.duplicates(&warning)) {
            self.found.push(warning);
        }
    }
}

impl ScriptState {
    /// Makes the run look for warnings, which takes time.
    pub fn enable_warnings(&mut self) {
        self.warnings.is_enabled = true;
        self.enable_outcomes();
    }

    /// Passes the run's warnings to a sink, if it collects them.
    pub fn report_warnings(&mut self, sink: &mut dyn Sink) {
        if let Some(warnings) = sink.hooks().warnings() {
            warnings.append(&mut self.warnings.found);
        }
    }

    /// Returns all warnings of the run, assuming that the script ends now.
    pub(crate) fn final_warnings(&self, plan: &Plan, view: &dyn ClusterView) -> Vec<Warning> {
        let mut warnings = self.warnings.found.clone();
        let stale_roles = self.warnings.stale_roles.iter().map(|check| check.warning.clone());
        for warning in self.undetected_faults(plan, view).into_iter().chain(stale_roles) {
            if !warnings.iter().any(|other| other.duplicates(&warning)) {
                warnings.push(warning);
            }
        }
        warnings
    }

    /// Adds a warning about the current step.
    pub(super) fn warn(&mut self, warning: Option<PendingWarning>) {
        if let Some(warning) = warning {
            self.warnings.add(self.locate(warning));
        }
    }

    fn locate(&self, PendingWarning { kind, message, label, hint }: PendingWarning) -> Warning {
        kind.warning(Diagnostic::new(message, self.span.clone(), label).hint(hint))
    }
}

impl dyn Backend<'_> + '_ {
    pub(super) fn review_end(&mut self) {
        if self.script().warnings.is_enabled {
            let warnings = self.script().final_warnings(self.plan(), &*self.view());
            self.script_mut().warnings.found = warnings;
        }
    }

    /// Looks for warnings about a step that began at `begin` and has succeeded.
    pub(super) fn review_step(&mut self, step: &PlannedStep, begin: Time) {
        if !self.script().warnings.is_enabled {
            return;
        }
        self.review_listings(step);
        if let Some(action) = LastAction::of(step, self.now()) {
            self.script_mut().warnings.last_action = action;
        }
        if step.after.is_none() {
            self.review_assertion(step, begin);
        }
    }

    fn review_assertion(&mut self, step: &PlannedStep, begin: Time) {
        match &step.step {
            Step::AskQuestion => {}
            _ if step.is_auto_wait() => self.script_mut().report_failed_operations(),
            assertion if assertion.is_assertion() => {
                self.script_mut().report_failed_commands(assertion);
                if let Step::Expect(condition) = assertion {
                    let warning = negations::review(self.plan(), &*self.view(), condition);
                    self.script_mut().warn(warning);
                }
                self.review_timing(step, begin);
                self.review_roles(step);
            }
            _ => {}
        }
        if !matches!(step.step, Step::Command(_)) {
            self.script_mut().end_command_batch();
        }
    }
}
