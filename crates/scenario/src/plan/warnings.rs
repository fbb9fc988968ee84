//! Warnings about a valid scenario that may not do what its author intended.
//!
//! Every warning has a hint that names the step or setting to write instead, and a scenario that
//! does the same thing on purpose can avoid the warning.

use crate::condition::Condition;
use crate::diagnostic::Diagnostic;
use crate::plan::{Plan, PlannedStep, newer_commands};
use crate::step::Step;

#[warn(missing_docs)]
impl Plan {
    /// Returns the warnings that are known before the run, in source order. They apply to the model
    /// and to real servers.
    #[must_use]
    pub fn warnings(&self) -> Vec<Diagnostic> {
        let mut warnings = self.source.warnings.clone();
        warnings.extend(newer_commands::check_support(self).warnings);
        warnings.extend(self.missing_password());
        in_source_order(warnings)
    }

    /// Returns true if the scenario sets `deny-warnings` in `[test]`.
    #[must_use]
    pub fn denies_warnings(&self) -> bool {
        self.test.denies_warnings
    }
}

/// Sorts warnings, and removes the duplicates that a loop causes.
pub(super) fn in_source_order(mut warnings: Vec<Diagnostic>) -> Vec<Diagnostic> {
    warnings.sort_by(|a, b| (a.span.start, &a.message).cmp(&(b.span.start, &b.message)));
    warnings.dedup();
    warnings
}

/// Returns true if the steps that follow a command start with `expect output contains`. An error
/// reply is then either intended or fails the run.
pub(super) fn checks_output(following: &[PlannedStep]) -> bool {
    let next = following.iter().find(|planned| !matches!(planned.step, Step::Note(_)));
    next.is_some_and(|planned| matches!(planned.step, Step::Expect(Condition::Output(..))))
}
