//! Warns when a run on the model reaches a situation in which real servers behave differently.

use crate::differences::{cuts_power, is_relevant};
use crate::interpreter::ScriptState;
use crate::interpreter::warnings::PendingWarning;
use sim_node::KnownDifference;
use sim_scenario::WarningKind;
use sim_scenario::plan::Plan;

impl ScriptState {
    /// Attributes the new entries of `reached` to the current step.
    pub(crate) fn review_differences(&mut self, plan: &Plan, reached: &[KnownDifference]) {
        let mut names = Vec::new();
        let mut descriptions = Vec::new();
        for &difference in reached.iter().skip(self.warnings.reviewed_differences) {
            if is_relevant(plan, difference, || cuts_power(plan)) {
                names.push(format!("`{}`", difference.name()));
                descriptions.push(difference.description());
            }
        }
        self.warnings.reviewed_differences = reached.len();
        if names.is_empty() {
            return;
        }

        // A step in a loop keeps the differences of its last round.
        self.warnings.found.retain(|warning| {
            warning.kind != WarningKind::KnownDifference || warning.diagnostic.span != self.span
        });
        self.warn(Some(PendingWarning {
            kind: WarningKind::KnownDifference,
            message: "the model can differ from a real server from this step on",
            label: descriptions.join("; "),
            hint: format!(
                "check the result with `--server`, or list {} in `test.unmodelled`",
                names.join(" and ")
            ),
        }));
    }
}
