//! Keeps the shrinker from breaking a promise in a trivial way.
//!
//! An invariant checks its own preconditions, but an `expect` step does not. `expect cluster ok`
//! fails if it runs during a fault, and `expect on 7000 dbsize = 100` fails if no step writes keys.

use std::sync::{Mutex, PoisonError};

use crate::shrink::ending::ScriptClock;
use crate::trial::promise::{self, is_fault, is_promise};
use crate::trial::signature::Signature;
use sim_core::Span;
use sim_engine::{Counter, NodeNo, settling_bound};
use sim_runner::interpreter::ClusterView;
use sim_runner::{Options, WorldView};
use sim_scenario::ScenarioFile;
use sim_scenario::condition::Comparison;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{ProcessAction, Step, WorkloadAssertion, WorkloadOperand};

/// The circumstances of the original failure, which every candidate must preserve.
pub(super) struct PromiseGuard<'a> {
    target: &'a Signature,
    /// The minimum time between the end of the last fault and the promise.
    recovery_time: Span,
    /// `None` if the promise cannot fail trivially.
    original_failure: Option<PromiseFailure>,
    /// Whether the promise holds once the faults are removed.
    needs_faults: bool,
    /// Caches the last fault-free script that passed, because most candidates differ only in faults.
    passing_script: Mutex<Option<FaultFreeScript>>,
}

#[derive(PartialEq)]
struct FaultFreeScript {
    settings: ScenarioFile,
    lines: Vec<String>,
}

struct PromiseFailure {
    /// The value that the failed step observed.
    observed: String,
    /// The number of nodes that are down and paths that are impaired at that time.
    active_faults: usize,
    /// The number of running nodes that know no other node, and so are not part of the cluster.
    standalone_nodes: usize,
}

impl<'a> PromiseGuard<'a> {
    /// Returns `None` unless `plan` breaks the promise `target`.
    pub(super) fn of(
        plan: &Plan,
        target: &'a Signature,
        options: &Options,
    ) -> Option<PromiseGuard<'a>> {
        let original = failure(plan, target, options)?;
        let timeout = plan.longest_node_timeout();
        let recovery = recovery_time(plan, target)
            .min(settling_bound(timeout) + crate::base::data_recovery_time(plan.restart_time()));
        if forbids_lost_writes(plan, target) {
            return Some(PromiseGuard {
                target,
                recovery_time: recovery,
                original_failure: None,
                needs_faults: false,
                passing_script: Mutex::default(),
            });
        }

        let needs_faults = failure(&without_faults(plan), target, options).is_none();
        Some(PromiseGuard {
            target,
            recovery_time: recovery,
            original_failure: Some(original),
            needs_faults,
            passing_script: Mutex::default(),
        })
    }

    /// Returns true if `plan` breaks the promise, and not for a trivial reason.
    pub(super) fn accepts(&self, settings: &ScenarioFile, plan: &Plan, options: &Options) -> bool {
        let lacks_faults = self.needs_faults && !plan.steps.iter().any(is_fault);
        if lacks_faults || recovery_time(plan, self.target) < self.recovery_time {
            return false;
        }
        let Some(found) = failure(plan, self.target, options) else { return false };
        let Some(original) = &self.original_failure else { return true };
        if found.active_faults > original.active_faults
            || found.standalone_nodes > original.standalone_nodes
        {
            return false;
        }

        if self.needs_faults {
            self.holds_without_faults(settings, plan, options)
        } else {
            found.observed == original.observed
        }
    }

    fn holds_without_faults(
        &self,
        settings: &ScenarioFile,
        plan: &Plan,
        options: &Options,
    ) -> bool {
        let plan = without_faults(plan);
        let lines = plan.steps.iter().flat_map(PlannedStep::lines).collect();
        let script = Some(FaultFreeScript { settings: settings.clone(), lines });
        let passing_script = || self.passing_script.lock().unwrap_or_else(PoisonError::into_inner);
        if *passing_script() == script {
            return true;
        }

        let holds = failure(&plan, self.target, options).is_none();
        if holds {
            *passing_script() = script;
        }
        holds
    }
}

/// Returns true for `lost = 0` if every fault ends by itself. Removing steps can then
/// neither fake a loss nor leave a copy out of reach.
fn forbids_lost_writes(plan: &Plan, target: &Signature) -> bool {
    let lossless = WorkloadAssertion {
        counter: Counter::Lost,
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
            .all(|planned| planned.duration.is_some())
}

/// Runs `plan`, and describes the moment at which it first breaks the promise `target`.
fn failure(plan: &Plan, target: &Signature, options: &Options) -> Option<PromiseFailure> {
    let finished = promise::find_failing_run(plan, target, options)?;
    let view = WorldView(&finished.world);

    let is_down = |&node: &_| !view.is_up(node) && is_ever_started(plan, node);
    let is_alone = |&node: &_| view.is_up(node) && view.known_nodes(node) == Some(1);
    Some(PromiseFailure {
        observed: finished.summary.failure.as_ref()?.label.clone(),
        active_faults: plan.roster.all().filter(is_down).count() + view.paths().impaired().count(),
        standalone_nodes: plan.roster.members().filter(is_alone).count(),
    })
}

/// Returns false for a spare node that no step starts.
fn is_ever_started(plan: &Plan, node: NodeNo) -> bool {
    let is_spare =
        plan.initial_cluster.is_some_and(|formation| u64::from(node.0) >= formation.nodes());
    let starts_node = |step: &Step| matches!(step, Step::Process(ProcessAction::Start, nodes) if nodes.contains(&node));
    !is_spare || plan.steps.iter().any(|planned| starts_node(&planned.step))
}

/// Removes the faults, and the later waits for a condition that they may have brought about.
fn without_faults(plan: &Plan) -> Plan {
    let mut plan = plan.clone();
    plan.strict = false;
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
    let mut last = plan.steps.iter().rposition(|step| target.promise() == Some(&step.text));

    // An outage only looks endless if the clients stop before its fault has ended.
    if plan.workloads.iter().any(|workload| workload.permanent_outage_after.is_some()) {
        last = plan
            .steps
            .iter()
            .position(|planned| matches!(planned.step, Step::StopWorkload(_)))
            .or(last);
    }
    let ScriptClock { now, faults_end } = ScriptClock::after(&plan.steps[..last.unwrap_or(0)]);
    Span(now.0.saturating_sub(faults_end.0))
}
