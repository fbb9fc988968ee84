//! The known differences from real servers that a run has reached. `sim run` and `sim test` warn at
//! the step. The other commands state them next to their failed steps.

use sim_engine::{DeathKind, Fault, World};
use sim_node::KnownDifference;
use sim_scenario::plan::Plan;

/// Returns the differences that can have changed the result of a run of `plan`, oldest first.
#[must_use]
pub fn reached(plan: &Plan, world: &World) -> Vec<KnownDifference> {
    let mut reached = world.known_differences().to_vec();
    reached.retain(|&difference| is_relevant(plan, difference, || cuts_power(plan)));
    reached
}

/// Returns a sentence on a difference. `extent` follows "server", as in " with 3 of 10 seeds".
#[must_use]
pub fn sentence(difference: KnownDifference, extent: &str) -> String {
    format!(
        "The model can differ from a real server{extent}: {} (`{}`).",
        difference.description(),
        difference.name()
    )
}

/// Returns false if the scenario accepts a difference, or if the difference cannot show.
pub(crate) fn is_relevant(
    plan: &Plan,
    difference: KnownDifference,
    has_power_failure: impl FnOnce() -> bool,
) -> bool {
    if plan.test.unmodelled.iter().any(|listed| listed.value == difference.name()) {
        return false;
    }
    // Only a power failure shows whether a file was synced.
    difference != KnownDifference::ReloadSyncsAof || has_power_failure()
}

pub(crate) fn cuts_power(plan: &Plan) -> bool {
    plan.steps.iter().flat_map(|planned| planned.step.faults()).any(|fault| match fault {
        Fault::Arm(_, armed) => armed.blow == DeathKind::PowerOff,
        other => matches!(other, Fault::PowerOff(_)),
    })
}
