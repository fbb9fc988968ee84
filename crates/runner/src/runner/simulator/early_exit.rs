//! Ends a run early once its outcome can no longer change.

use crate::runner::simulator::Runner;
use sim_engine::invariants::InvariantChecker;
use sim_node::clients::command::pauses_writes;
use sim_scenario::condition::Condition;
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::Step;
use sim_store::time::{Span, Time};

/// How long clients take to refresh their slot maps.
const UNTIL_CLIENTS_NOTICE: Span = Span::secs(8);

/// The state of the early-exit check.
#[derive(Debug, Default)]
pub(crate) struct EarlyEnd {
    /// The result of [`quiet_from`] for the script.
    pub(crate) quiet_from: usize,
    /// True if the remaining steps give the same result regardless of when they run.
    pub(crate) is_allowed: bool,
    /// When the cluster was first seen to be quiescent.
    since: Option<Time>,
    /// True once the rest of the run can be skipped.
    is_over: bool,
}

/// Returns the index from which all remaining steps are passive. A passive step only waits, or
/// checks a condition that cannot change once the cluster is quiescent.
pub(crate) fn quiet_from(steps: &[PlannedStep]) -> usize {
    let is_quiet = |step: &PlannedStep| {
        step.after.is_none()
            && step.lasts.is_none()
            && match &step.step {
                Step::Wait(_)
                | Step::Note(_)
                | Step::Ask
                | Step::Log(_)
                | Step::ExpectInvariants(_) => true,
                Step::Expect(condition) => is_stable(condition),
                _ => false,
            }
    };
    steps.iter().rposition(|step| !is_quiet(step)).map_or(0, |last| last + 1)
}

fn is_stable(condition: &Condition) -> bool {
    match condition {
        Condition::Not(inner) => is_stable(inner),
        Condition::Every(each) | Condition::Each(each) => {
            each.iter().all(|(_, inner)| is_stable(inner))
        }
        Condition::All(parts) => parts.iter().all(is_stable),
        Condition::Cluster(_)
        | Condition::RangeOwner(..)
        | Condition::NodesAgree
        | Condition::SlotOwner(..)
        | Condition::Running(..)
        | Condition::State(..) => true,
        _ => false,
    }
}

impl Runner<'_> {
    pub(super) fn nothing_is_pending(&self) -> bool {
        self.script.timers.is_empty() && self.terminals.detached.is_empty()
    }

    /// Returns true if the rest of the run can be skipped.
    pub(crate) fn can_end_early(&mut self) -> bool {
        if !self.early_end.is_allowed || self.early_end.is_over {
            return self.early_end.is_over;
        }
        if self.options.ends_despite_clients {
            return self.is_quiescent_with_clients();
        }
        if !self.nothing_is_pending() || !self.stage.is_idle() {
            self.early_end.since = None;
            self.early_end.is_over = self.script.timers.is_empty()
                && self.judge.as_ref().is_some_and(|it| self.is_stalled(&mut it.borrow_mut()));
            return self.early_end.is_over;
        }
        let now = self.stage.now();
        if self.judge.as_ref().is_some_and(|judge| judge.borrow_mut().has_recovered(now)) {
            // All liveness deadlines have passed, so later events cannot change the verdict.
            self.early_end.is_over = true;
            return true;
        }
        let is_at_rest = self.stage.is_quiescent();
        self.early_end.since = if is_at_rest { self.early_end.since.or(Some(now)) } else { None };
        let quiescent_for = self.early_end.since.map(|since| now.elapsed_since(since));
        self.early_end.is_over = match &self.judge {
            None => quiescent_for.is_some_and(|span| span >= self.stage.settling_time()),
            // Every node pings every other node within one node timeout (§7.4.3), so wait that long
            // for changes to propagate.
            Some(_) if quiescent_for.is_some_and(|span| span < self.stage.node_timeout()) => false,
            Some(judge) => {
                is_at_rest && judge.borrow_mut().try_settle_early(&self.stage.world)
                    || self.is_stalled(&mut judge.borrow_mut())
                    || self.has_settled_despite_cuts(&mut judge.borrow_mut())
            }
        };
        // The end of a pause is not preceded by any activity, but it decides the downtime.
        if self.early_end.is_over && self.judge.is_some() && self.any_node_pauses_writes() {
            self.early_end.is_over = false;
        }
        self.early_end.is_over
    }

    /// Notes that the current state stands for the rest of a wait.
    pub(super) fn skip_until(&self, end: Time) {
        if let Some(judge) = &self.judge {
            let now = self.stage.now();
            judge.borrow_mut().skip(end.max(now).since(now));
        }
    }

    fn any_node_pauses_writes(&self) -> bool {
        self.plan.roster.all().filter_map(|node| self.stage.world.node(node)).any(pauses_writes)
    }

    /// Returns true if the cluster has stopped changing, whether or not it is healthy. The
    /// invariant checker can then determine the final result early.
    fn is_stalled(&self, judge: &mut InvariantChecker) -> bool {
        let longest_pause = self.stage.max_idle_interval() + judge.clock_rollback();
        let is_stalled = self.stage.now().elapsed_since(judge.last_event_at()) >= longest_pause
            && self.stage.may_be_stable();
        if is_stalled {
            judge.skip_to_deadlines();
        }
        is_stalled
    }

    /// Returns true if a cluster with permanent cuts has recovered and stopped changing.
    fn has_settled_despite_cuts(&self, judge: &mut InvariantChecker) -> bool {
        let longest_pause = self.stage.max_idle_interval() + judge.clock_rollback();
        self.stage.now().since(judge.last_activity().min(self.stage.now())) >= longest_pause
            && self.stage.may_be_stable_despite_cuts()
            && judge.try_settle_early(&self.stage.world)
    }

    fn is_quiescent_with_clients(&mut self) -> bool {
        if !self.nothing_is_pending() || !self.stage.is_quiescent_ignoring_workloads() {
            self.early_end.since = None;
            return false;
        }
        let now = self.stage.now();
        let since = *self.early_end.since.get_or_insert(now);
        self.early_end.is_over = now.elapsed_since(since) >= UNTIL_CLIENTS_NOTICE;
        self.early_end.is_over
    }
}
