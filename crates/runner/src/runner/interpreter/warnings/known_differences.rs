//! Warns when a run on the model reaches a situation in which real servers behave differently.

use crate::runner::interpreter::ScriptState;
use crate::runner::interpreter::warnings::Doubt;
use sim_engine::world::Fault;
use sim_engine::world::points::DeathKind;
use sim_node::effect::KnownDifference;
use sim_scenario::plan::Plan;

impl ScriptState {
    /// Attributes the new entries of `reached` to the current step.
    pub(crate) fn review_differences(&mut self, plan: &Plan, reached: &[KnownDifference]) {
        let mut names = Vec::new();
        let mut descriptions = Vec::new();
        for &difference in reached.iter().skip(self.warnings.reviewed_differences) {
            if needs_warning(plan, difference) {
                names.push(format!("`{}`", difference.name()));
                descriptions.push(difference.description());
            }
        }
        self.warnings.reviewed_differences = reached.len();
        if names.is_empty() {
            return;
        }

        // A step has only one warning, and this one puts the rest of the run in doubt.
        self.warnings.found.retain(|warning| warning.span != self.span);
        self.warn(Some(Doubt {
            message: "the model can differ from a real server from this step on",
            label: descriptions.join("; "),
            hint: format!(
                "check the result with `--server`, or list {} in `test.unmodelled`",
                names.join(" and ")
            ),
        }));
    }
}

fn needs_warning(plan: &Plan, difference: KnownDifference) -> bool {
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
