//! Promises: the `expect` steps of a scenario, which the fuzzer searches for like invariants.

use std::collections::BTreeSet;

use crate::trial::signature::Signature;
use sim_runner::runner::record::{Ending, Silence, Summary};
use sim_runner::runner::{self, Options};
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{ProcessAction, Step};

/// Returns true for every `expect` step except `expect invariants`.
pub(crate) fn is_promise(step: &Step) -> bool {
    matches!(
        step,
        Step::Expect(_) | Step::ExpectReply(_) | Step::ExpectHeard(_) | Step::ExpectWorkload(..)
    )
}

/// Returns true if the step is a fault. All steps of a generated schedule are delayed with `after`,
/// including its administrative commands.
pub(crate) fn is_fault(planned: &PlannedStep) -> bool {
    if planned.after.is_some() {
        return true;
    }
    match planned.step {
        Step::Process(action, _) => action != ProcessAction::Start,
        Step::Pods(_)
        | Step::RestartAt(..)
        | Step::Disturb(_)
        | Step::Pattern(_)
        | Step::Upgrade(..) => true,
        _ => false,
    }
}

/// Returns the promises that `plan` breaks. `run` must run a plan without ending it early.
///
/// A run stops at the first failed expectation. If other promises follow, the plan is therefore run
/// again without the failed one. Expectations do not affect a run's random choices.
pub fn broken_promises(plan: &Plan, mut run: impl FnMut(&Plan) -> Summary) -> BTreeSet<Signature> {
    let mut plan = without_invariant_steps(plan);
    let mut broken = BTreeSet::new();
    loop {
        let Summary { ending: Ending::Unexpected, failure: Some(failure), .. } = run(&plan) else {
            return broken;
        };

        let has_failed = |step: &PlannedStep| step.span == failure.span && is_promise(&step.step);
        let Some(index) = plan.steps.iter().position(has_failed) else { return broken };
        broken.insert(Signature::of_promise(&plan.steps[index].text));

        // A line in a `repeat` block yields several steps, which all have to go.
        plan.steps.retain(|step| !has_failed(step));
        let was_last_step = index == plan.steps.len();
        if was_last_step {
            return broken;
        }
    }
}

/// Returns the promises that `plan` breaks in the simulator.
pub(crate) fn broken_in_model(plan: &Plan) -> BTreeSet<Signature> {
    let options = Options { without_logs: true, ..Options::default() };
    broken_promises(plan, |plan| runner::run(plan, &options, &mut Silence).summary)
}

/// Returns a copy of `plan` that does not stop at a violated invariant.
pub(crate) fn without_invariant_steps(plan: &Plan) -> Plan {
    let mut plan = plan.clone();
    plan.steps.retain(|planned| !matches!(planned.step, Step::ExpectInvariants(_)));
    plan
}
