//! Ends a run early once its outcome can no longer change.

use crate::interpreter::ClusterView;
use crate::options::Options;
use crate::simulator::Runner;
use crate::simulator::view::{WorldView, is_loading_or_syncing};
use sim_core::{Span, Time};
use sim_engine::{InvariantChecker, NodeNo, ProcessStatus, WorkloadDriver};
use sim_node::clients::command::pauses_writes;
use sim_scenario::condition::Condition;
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::Step;

/// How long clients take to refresh their slot maps.
const CLIENT_REFRESH_DELAY: Span = Span::secs(8);

/// The least time for which a cluster must be stable before its clients may stop early. A replica
/// migrates 5 s after a master has been orphaned (§8.7).
const STABLE_TIME_MIN: Span = Span::secs(6);

/// The state of the early-exit check.
#[derive(Debug, Default)]
pub(crate) struct EarlyExitState {
    /// The result of [`first_passive_step`] for the script.
    pub(crate) first_passive_step: usize,
    /// True if the remaining steps give the same result regardless of when they run.
    is_allowed: bool,
    /// True if the shards have a size. A load or a resync then takes minutes without any event.
    has_slow_data: bool,
    /// True during a wait that may be cut short, because its only purpose is to run the workloads.
    may_stop_clients: bool,
    /// The number of failed attempts of all workloads at the last poll.
    failed_attempts: u64,
    /// When the cluster was first seen to be quiescent.
    quiescent_since: Option<Time>,
    /// True once the rest of the run can be skipped.
    is_finished: bool,
}

/// Returns the index from which all remaining steps only wait, or check a condition that cannot
/// change once the cluster is quiescent.
pub(crate) fn first_passive_step(steps: &[PlannedStep], options: &Options) -> usize {
    for planned in steps {
        if matches!(&planned.step, Step::ExpectAlways(condition) if !is_stable(condition)) {
            return steps.len();
        }
    }
    steps.iter().rposition(|step| !ignores_timing(step, options)).map_or(0, |last| last + 1)
}

fn ignores_timing(step: &PlannedStep, options: &Options) -> bool {
    if step.after.is_some() || step.duration.is_some() {
        return false;
    }
    match &step.step {
        Step::Wait(_)
        | Step::Note(_)
        | Step::AskQuestion
        | Step::Log(_)
        | Step::ExpectInvariants(_) => true,
        Step::Expect(condition) => is_stable(condition),
        // The counters are final once the clients have stopped and the checker has compared the replicas.
        Step::ExpectWorkload(..) => options.judged && !options.ends_despite_clients,
        _ => false,
    }
}

fn is_stable(condition: &Condition) -> bool {
    match condition {
        Condition::Not(inner) => is_stable(inner),
        Condition::EachRunning(each) | Condition::Each(each) => {
            each.iter().all(|(_, inner)| is_stable(inner))
        }
        Condition::All(parts) => parts.iter().all(is_stable),
        Condition::Cluster(_)
        | Condition::RangeOwner(..)
        | Condition::Healthy
        | Condition::Served
        | Condition::NodesAgree
        | Condition::SlotOwner(..)
        | Condition::Running(..)
        | Condition::State(..) => true,
        _ => false,
    }
}

impl Runner<'_> {
    pub(super) fn nothing_is_pending(&self) -> bool {
        self.script.timers.is_empty() && self.has_only_restart_loops()
    }

    /// Returns true if nothing is pending, apart from the restarts of pods that their probes keep
    /// stopping.
    pub(super) fn has_only_restart_loops(&self) -> bool {
        self.script.timers.has_only_restart_loops()
            && self.terminals.detached.is_empty()
            && !self.awaits_probe()
    }

    fn awaits_probe(&self) -> bool {
        let probers = &self.script.timers.supervision.probers;
        probers.awaited(|node| self.simulation.world.status(node)).is_some()
    }

    /// Decides whether the step at `index` may end early.
    pub(super) fn allow_early_exit(&mut self, index: usize) {
        let ends_early = self.options.ends_at_rest || self.options.ends_despite_clients;
        let quiet_from = self.early_exit.first_passive_step;
        self.early_exit.is_allowed = ends_early && index >= quiet_from;
        self.early_exit.has_slow_data =
            self.early_exit.is_allowed && self.plan.restart_time() > Span::ZERO;

        let is_stop = |planned: &PlannedStep| matches!(planned.step, Step::StopWorkload(_));
        let precedes_last_stops = match self.plan.steps.get(index..quiet_from) {
            Some([wait, stops @ ..]) if !stops.is_empty() => {
                matches!(wait.step, Step::Wait(_)) && stops.iter().all(is_stop)
            }
            _ => false,
        };
        self.early_exit.may_stop_clients = self.options.ends_at_rest
            && precedes_last_stops
            && self.plan.workloads.iter().all(|workload| workload.may_stop_early);
    }

    /// Returns true if the current wait can end, because the cluster has been quiescent and every
    /// command has succeeded for a node timeout. The clients would only add more such commands.
    pub(super) fn poll_stable_clients(&mut self) -> bool {
        if !self.early_exit.may_stop_clients {
            return false;
        }
        let failed_attempts =
            self.simulation.workloads.workloads().map(WorkloadDriver::failed_attempts).sum();
        let has_new_failure = failed_attempts != self.early_exit.failed_attempts;
        self.early_exit.failed_attempts = failed_attempts;

        if has_new_failure
            || self.simulation.workloads.workloads().any(WorkloadDriver::has_open_outage)
        {
            self.early_exit.quiescent_since = None;
            return false;
        }
        let quiescent_for = self.poll_quiescence_with_clients();
        quiescent_for >= self.simulation.node_timeout().max(STABLE_TIME_MIN)
    }

    /// Returns true if the rest of the run can be skipped.
    pub(crate) fn poll_early_exit(&mut self) -> bool {
        if self.early_exit.is_allowed && !self.early_exit.is_finished {
            if self.early_exit.has_slow_data && self.is_moving_data() {
                self.early_exit.quiescent_since = None;
                return false;
            }
            self.early_exit.is_finished = if self.options.ends_despite_clients {
                self.poll_quiescence_with_clients() >= CLIENT_REFRESH_DELAY
            } else {
                self.poll_quiescence()
            };
        }
        self.early_exit.is_finished
    }

    /// Tracks how long the cluster has been quiescent. Returns true once the outcome is final.
    fn poll_quiescence(&mut self) -> bool {
        let is_idle = self.nothing_is_pending() && self.simulation.is_idle();
        if !is_idle {
            self.early_exit.quiescent_since = None;
            // A run that still has work to do can only end early if it has stalled for good.
            if self.script.timers.is_empty()
                && !self.awaits_probe()
                && let Some(checker) = &self.checker
            {
                return self.finish_if_stalled(&mut checker.borrow_mut());
            }
            return false;
        }

        let now = self.simulation.now();
        if let Some(checker) = &self.checker
            && checker.borrow_mut().has_recovered(now)
        {
            // All liveness deadlines have passed, so later events cannot change the verdict.
            return true;
        }

        if !self.simulation.is_quiescent() {
            self.early_exit.quiescent_since = None;
        } else if self.early_exit.quiescent_since.is_none() {
            self.early_exit.quiescent_since = Some(now);
        }
        let quiescent_for = self.early_exit.quiescent_since.map(|since| now.elapsed_since(since));

        let Some(checker) = &self.checker else {
            return quiescent_for.is_some_and(|span| span >= self.simulation.settling_time());
        };
        let has_verdict = self.try_finish_checks(&mut checker.borrow_mut(), quiescent_for);

        // A cluster with paused writes looks quiescent, but its downtime lasts until the pause
        // ends.
        has_verdict && !self.any_node_pauses_writes()
    }

    /// Lets the checker reach its final verdict ahead of time. Returns true if it has done so.
    fn try_finish_checks(
        &self,
        checker: &mut InvariantChecker,
        quiescent_for: Option<Span>,
    ) -> bool {
        if let Some(quiescent_for) = quiescent_for {
            // Every node pings every other node within one node timeout (§7.4.3), so wait that long
            // for changes to propagate.
            if quiescent_for < self.simulation.node_timeout() {
                return false;
            }
            let has_settled = checker.try_settle_early(&self.simulation.world);
            if has_settled {
                return true;
            }
        }

        let has_stalled = self.finish_if_stalled(checker);
        if has_stalled {
            return true;
        }
        self.try_settle_despite_cuts(checker)
    }

    /// Notes that the current state stands for the rest of a wait.
    pub(super) fn skip_until(&self, end: Time) {
        if let Some(judge) = &self.checker {
            let now = self.simulation.now();
            judge.borrow_mut().skip(end.max(now).since(now));
        }
    }

    /// Returns true if a node is blocked, as by a save, or is loading or syncing. A sync that is bound to
    /// fail only counts until the checker has seen that.
    fn is_moving_data(&self) -> bool {
        let world = &self.simulation.world;
        let mut has_futile_sync = false;
        for node in self.plan.roster.all() {
            let is_busy = world.node(node).is_some_and(is_loading_or_syncing);
            if is_busy && self.repeats_failed_sync(node) {
                has_futile_sync = true;
            } else if is_busy || world.status(node) == ProcessStatus::Blocked {
                return true;
            }
        }

        let awaits_check = has_futile_sync && !self.plan.ignores_replica_checks;
        let checker = self.checker.as_ref().filter(|_| awaits_check);
        checker.is_some_and(|checker| !checker.borrow_mut().has_judged_replicas(world))
    }

    /// Returns true if a replica has failed to load its master's RDB, and the next one has the same format.
    fn repeats_failed_sync(&self, node: NodeNo) -> bool {
        let world = &self.simulation.world;
        let view = WorldView(world);
        let Some(replica) = world.node(node).filter(|it| it.replication.sync_failure.is_some())
        else {
            return false;
        };

        let Some(id) = view.myself(node).and_then(|myself| myself.master) else { return false };
        let master = self.plan.roster.all().find(|&other| view.id(other) == Some(id));
        let master = master.and_then(|master| world.node(master));
        master.is_some_and(|master| !replica.config.accepts_rdb_of(&master.config))
    }

    fn any_node_pauses_writes(&self) -> bool {
        self.plan
            .roster
            .all()
            .filter_map(|node| self.simulation.world.node(node))
            .any(pauses_writes)
    }

    /// Returns true if the cluster has stopped changing, whether or not it is healthy. The
    /// invariant checker can then determine the final result early.
    fn finish_if_stalled(&self, checker: &mut InvariantChecker) -> bool {
        let longest_pause = self.simulation.max_idle_interval() + checker.clock_rollback();
        let idle_time = self.simulation.now().elapsed_since(checker.last_event_at());
        if idle_time < longest_pause || !self.simulation.may_be_stable() {
            return false;
        }
        checker.skip_to_deadlines();
        true
    }

    /// Returns true if a cluster with permanent cuts has recovered and stopped changing.
    fn try_settle_despite_cuts(&self, checker: &mut InvariantChecker) -> bool {
        let now = self.simulation.now();
        let longest_pause = self.simulation.max_idle_interval() + checker.clock_rollback();
        let idle_time = now.since(checker.last_activity().min(now));
        if idle_time < longest_pause || !self.simulation.may_be_stable_despite_cuts() {
            return false;
        }
        checker.try_settle_early(&self.simulation.world)
    }

    /// Returns the time for which the cluster has been quiescent, apart from its workloads.
    fn poll_quiescence_with_clients(&mut self) -> Span {
        if !self.nothing_is_pending() || !self.simulation.is_quiescent_ignoring_workloads() {
            self.early_exit.quiescent_since = None;
            return Span::ZERO;
        }
        let now = self.simulation.now();
        let since = *self.early_exit.quiescent_since.get_or_insert(now);
        now.elapsed_since(since)
    }
}
