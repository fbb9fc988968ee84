//! Keeps the shrinker from breaking a promise in a trivial way.
//!
//! An invariant checks its own preconditions, but an `expect` step does not. `expect cluster ok`
//! fails if it runs during a fault, and `expect on 7000 dbsize = 100` fails if no step writes keys.

use crate::shrink::ending::ScriptClock;
use crate::trial::promise::{broken_promises, is_fault, is_promise};
use crate::trial::signature::Signature;
use sim_engine::invariants::settling_bound;
use sim_engine::workload::Figure;
use sim_runner::runner::interpreter::ClusterView;
use sim_runner::runner::record::Silence;
use sim_runner::runner::{self, Options, WorldView};
use sim_scenario::condition::Comparison;
use sim_scenario::plan::Plan;
use sim_scenario::step::{Step, WorkloadAssertion, WorkloadOperand};
use sim_store::time::Span;

/// The circumstances of the original failure, which every candidate must preserve.
pub(super) struct PromiseGuard<'a> {
    target: &'a Signature,
    /// The minimum time between the end of the last fault and the promise.
    recovery: Span,
    /// `None` if the promise cannot fail trivially.
    original: Option<PromiseFailure>,
    /// Whether the promise holds once the faults are removed.
    needs_faults: bool,
}

struct PromiseFailure {
    /// The value that the failed step observed.
    observed: String,
    /// The number of nodes that are down and paths that are impaired at that time.
    open_faults: usize,
}

impl<'a> PromiseGuard<'a> {
    /// Returns `None` unless `target` is a promise. `plan` must break it.
    pub(super) fn of(plan: &Plan, target: &'a Signature) -> Option<PromiseGuard<'a>> {
        target.promise()?;
        let timeout = plan.nodes.iter().map(|node| node.config.node_timeout.span()).max()?;
        let recovery = recovery_time(plan, target).min(settling_bound(timeout));
        if forbids_lost_writes(plan, target) {
            return Some(PromiseGuard { target, recovery, original: None, needs_faults: false });
        }

        let original = Some(failure(plan, target)?);
        let needs_faults = failure(&without_faults(plan), target).is_none();
        Some(PromiseGuard { target, recovery, original, needs_faults })
    }

    /// Returns false if `plan` could only break the promise for another kind of reason than the
    /// original.
    pub(super) fn accepts(&self, plan: &Plan) -> bool {
        if recovery_time(plan, self.target) < self.recovery {
            return false;
        }
        let Some(original) = &self.original else { return true };
        let Some(found) = failure(plan, self.target) else { return false };
        if found.open_faults > original.open_faults {
            return false;
        }

        if self.needs_faults {
            failure(&without_faults(plan), self.target).is_none()
        } else {
            found.observed == original.observed
        }
    }
}

/// Returns true for `lost = 0` if every fault ends by itself. Removing steps can then
/// neither fake a loss nor leave a copy out of reach.
fn forbids_lost_writes(plan: &Plan, target: &Signature) -> bool {
    let lossless = WorkloadAssertion {
        figure: Figure::Lost,
        comparison: Comparison::Equal,
        operand: WorkloadOperand::Number(0),
    };
    let is_lossless = plan.steps.iter().any(|planned| {
        target.promise() == Some(&planned.text)
            && matches!(planned.step, Step::ExpectWorkload(_, assertion) if assertion == lossless)
    });
    is_lossless
        && plan
            .steps
            .iter()
            .filter(|planned| is_fault(planned))
            .all(|planned| planned.lasts.is_some())
}

/// Runs `plan`, and describes the moment at which it first breaks the promise `target`.
fn failure(plan: &Plan, target: &Signature) -> Option<PromiseFailure> {
    let options = Options { without_logs: true, ..Options::default() };
    let mut first_failure = None;
    let broken = broken_promises(plan, |plan| {
        let finished = runner::run(plan, &options, &mut Silence);
        if first_failure.is_none() {
            first_failure = failure_in_run(plan, &finished, target);
        }
        finished.summary
    });

    if broken.contains(target) { first_failure } else { None }
}

/// Returns `None` unless the run stopped at the promise `target`.
fn failure_in_run(
    plan: &Plan,
    finished: &runner::Finished,
    target: &Signature,
) -> Option<PromiseFailure> {
    let failure = finished.summary.failure.as_ref()?;
    let promise = target.promise()?;
    if !plan.steps.iter().any(|step| step.span == failure.span && step.text == promise) {
        return None;
    }

    let view = WorldView(&finished.world);
    let nodes_down = plan.roster.all().filter(|&node| !view.is_up(node)).count();
    let open_faults = nodes_down + view.paths().impaired().count();
    Some(PromiseFailure { observed: failure.label.clone(), open_faults })
}

/// Removes the faults, and the later waits for a condition that they may have brought about.
fn without_faults(plan: &Plan) -> Plan {
    let mut plan = Plan { strict: false, ..plan.clone() };
    let mut has_fault = false;
    plan.steps.retain(|planned| {
        has_fault |= is_fault(planned);
        let awaits_fault = has_fault && planned.step.is_assertion() && !is_promise(&planned.step);
        !is_fault(planned) && !awaits_fault
    });
    plan
}

/// Returns the time from the end of the last fault to the promise, counting only fixed waits.
fn recovery_time(plan: &Plan, target: &Signature) -> Span {
    let last = plan.steps.iter().rposition(|step| target.promise() == Some(&step.text));
    let ScriptClock { now, faults_end } = ScriptClock::after(&plan.steps[..last.unwrap_or(0)]);
    Span(now.0.saturating_sub(faults_end.0))
}
