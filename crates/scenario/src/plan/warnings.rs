//! Warnings about a valid scenario that may not do what its author intended.
//!
//! Every warning has a hint that names the step or setting to write instead, and a scenario that
//! does the same thing on purpose can avoid the warning.

use crate::condition::{Condition, PeerStatus};
use crate::diagnostic::Diagnostic;
use crate::plan::{Plan, PlannedStep, newer_commands};
use crate::step::Step;
use crate::step::phrases;
use crate::warning::{Warning, WarningKind};
use sim_core::SharedSort;

#[warn(missing_docs)]
impl Plan {
    /// Returns the warnings that are known before the run, in source order. They apply to the model
    /// and to real servers.
    #[must_use]
    pub fn warnings(&self) -> Vec<Diagnostic> {
        diagnostics(self.script_warnings())
    }

    /// Returns [`Plan::warnings`] with their kinds.
    #[doc(hidden)]
    #[must_use]
    pub fn script_warnings(&self) -> Vec<Warning> {
        let unsupported = newer_commands::check_support(self).warnings;

        let mut warnings = self.parse_warnings.clone();
        warnings.extend(WarningKind::CannotSucceed.warnings(unsupported));
        warnings.extend(WarningKind::CannotSucceed.warnings(self.missing_password()));
        warnings.extend(WarningKind::WeakCheck.warnings(self.master_promotion_warning()));
        in_source_order(warnings)
    }

    /// Returns true if the scenario sets `deny-warnings = true` in `[test]`.
    #[must_use]
    pub fn denies_warnings(&self) -> bool {
        self.test.deny_warnings == Some(true)
    }

    /// Warns if the first check of a role expects the promotion of a node that starts as a master.
    fn master_promotion_warning(&self) -> Option<Diagnostic> {
        let is_role =
            |part: &Condition| matches!(part, Condition::PeerStatus(node, peer, _) if node == peer);
        let first = self.steps.iter().find(|planned| {
            planned.step.condition().is_some_and(|condition| condition.contains(&is_role))
        })?;
        let &Condition::PeerStatus(node, _, PeerStatus::Master) = first.step.condition()? else {
            return None;
        };
        let starts_as_master = self.masters.iter().any(|master| master.node == node);
        if first.has_runtime_placeholders
            || !starts_as_master
            || !phrases::implies_promotion(&first.text)
        {
            return None;
        }

        let name = self.name(node);
        let message = format!("this condition means `{name} is master`");
        let label = format!("{name} is a master from the start");
        let hint =
            format!("name its replica, or put `wait until {name} is replica` before this step");
        Some(Diagnostic::new(message, first.span.clone(), label).hint(hint))
    }
}

/// Sorts warnings, and removes the duplicates that a loop causes.
pub(super) fn in_source_order(mut warnings: Vec<Warning>) -> Vec<Warning> {
    warnings.shared_sort_by(|a, b| {
        let (a, b) = (&a.diagnostic, &b.diagnostic);
        (a.span.start, &a.message).cmp(&(b.span.start, &b.message))
    });
    warnings.dedup();
    warnings
}

pub(super) fn diagnostics(warnings: Vec<Warning>) -> Vec<Diagnostic> {
    warnings.into_iter().map(|warning| warning.diagnostic).collect()
}

/// Returns true if the steps that follow a command start with `expect output contains`. An error
/// reply is then either intended or fails the run.
#[must_use]
pub fn checks_output(following: &[PlannedStep]) -> bool {
    let next = following.iter().find(|planned| !matches!(planned.step, Step::Note(_)));
    next.is_some_and(|planned| matches!(planned.step, Step::Expect(Condition::Output(..))))
}
