//! Warns when a run on the model reaches a situation in which real servers behave differently.

use crate::interpreter::ScriptState;
use crate::interpreter::warnings::PendingWarning;
use crate::interpreter::warnings::notes::RunNote;
use sim_engine::{DeathKind, Fault};
use sim_node::KnownDifference;
use sim_scenario::WarningKind;
use sim_scenario::plan::Plan;

impl ScriptState {
    /// Attributes the new entries of `reached` to the current step.
    pub(crate) fn review_differences(&mut self, plan: &Plan, reached: &[KnownDifference]) {
        let mut names = Vec::new();
        let mut descriptions = Vec::new();
        for &difference in reached.iter().skip(self.warnings.reviewed_differences) {
            if !is_relevant(plan, difference) {
                continue;
            }
            let name = format!("`{}`", difference.name());
            // The manual documents this as a note, so it must not fail a scenario under
            // `deny-warnings`.
            if difference == KnownDifference::RestrictedImport {
                let text = format!("{}.\nhint: {}", difference.description(), hint(&name));
                self.add_notes([RunNote { span: self.span.clone(), text }]);
                continue;
            }
            names.push(name);
            descriptions.push(difference.description());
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
            hint: hint(&names.join(" and ")),
        }));
    }
}

fn hint(names: &str) -> String {
    format!("check the result with `--server`, or list {names} in `test.unmodelled`")
}

fn is_relevant(plan: &Plan, difference: KnownDifference) -> bool {
    if plan.test.unmodelled.iter().any(|listed| listed.value == difference.name()) {
        return false;
    }
    // Only a power failure shows whether a file was synced.
    difference != KnownDifference::ReloadSyncsAof || cuts_power(plan)
}

fn cuts_power(plan: &Plan) -> bool {
    plan.steps.iter().flat_map(|planned| planned.step.faults()).any(|fault| match fault {
        Fault::Arm(_, armed) => armed.blow == DeathKind::PowerOff,
        other => matches!(other, Fault::PowerOff(_)),
    })
}
