//! Finds mitigations for a fault. A mitigation is only suggested if it succeeded in every simulated
//! run.

mod actions;
mod immediate;
mod long_term;
mod preventive;
mod probes;
pub(crate) mod repair;
mod resyncs;

pub(crate) use crate::whatif::advice::repair::Repair;

use std::cell::RefCell;
use std::net::IpAddr;

use crate::remedy::Action;
use crate::whatif::question::Mitigation;
use crate::whatif::{
    FaultOutcome, Outcomes, Prediction, SortedSample, TrialRunner, WhatifQuestion, roles_at_end,
};
use sim_analysis::placement::{Layout, Shortage};
use sim_analysis::remedy::Remedy;
use sim_analysis::trace::OutageReason;
use sim_core::Span;
use sim_engine::{InitialMaster, NodeNo};
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::Plan;

/// The maximum number of runs per mitigation.
const RUNS: u32 = 10;

/// A recommendation or warning, with its simulated outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Advice {
    /// Run CLUSTER FAILOVER TAKEOVER on enough replicas to restore the quorum.
    TakeOver {
        replicas: Vec<NodeNo>,
        /// The time from the takeover until all slots are available.
        served_after: SortedSample<Span>,
        lost: SortedSample<u64>,
    },
    /// Run CLUSTER FAILOVER FORCE on replicas that have automatic failover disabled.
    ForceFailover {
        replicas: Vec<NodeNo>,
        /// The recovery time, measured from the CLUSTER FAILOVER FORCE command.
        served_after: SortedSample<Span>,
        lost: SortedSample<u64>,
    },
    /// Do not restart the failed masters first, because they would come back with stale data.
    AvoidRestart {
        /// The number of acknowledged writes lost if the masters are restarted first.
        lost: SortedSample<u64>,
        /// Whether enabling AOF prevents the loss.
        is_safe_with_aof: bool,
    },
    /// Restart the failed nodes.
    Start {
        /// The recovery time, measured from the restart.
        served_after: SortedSample<Span>,
        lost: SortedSample<u64>,
        /// Whether enabling AOF prevents the restart from losing writes.
        is_safe_with_aof: bool,
    },
    /// Set `cluster-require-full-coverage no`, so that the unaffected slots stay available.
    DisableFullCoverage {
        /// How long the unaffected slots take to come back after the setting is changed.
        served_after: SortedSample<Span>,
    },
    /// Restart the failed nodes soon, because these masters have no replica until then.
    RestartSoon(Vec<NodeNo>),
    /// Before planned maintenance, run CLUSTER FAILOVER on these replicas so that no master is
    /// stopped.
    FailOverFirst {
        replicas: Vec<NodeNo>,
        /// The remaining downtime with this mitigation applied.
        outage: SortedSample<Span>,
        lost: SortedSample<u64>,
    },
    /// Rebalance slots onto the empty masters so that they can vote. The value is the node to pass
    /// to `redis-cli --cluster rebalance`.
    SpreadSlots(NodeNo),
    /// Run CLUSTER FAILOVER on these replicas in advance, to spread the masters over more hosts.
    MoveMasters(Vec<NodeNo>),
    /// Move this replica to the given host in advance.
    MoveReplica(NodeNo, IpAddr),
    /// Add a replica for this master on the given host in advance.
    AddReplica(NodeNo, IpAddr),
    /// Change the settings or the clients.
    Reconfigure {
        remedy: Remedy,
        /// The number of acknowledged writes that are lost even with the change.
        lost: SortedSample<u64>,
    },
    /// Raise the replicas' output buffer limit, so that no resync loops.
    RaiseBufferLimit(Remedy),
    /// Change the probes or the flush, so that no probe stops a server.
    SatisfyProbes {
        remedy: Remedy,
        /// Whether every run then recovers, without a stall or a resync loop.
        recovers: bool,
    },
    /// Enlarge the replication backlog, so that resyncs are partial.
    EnlargeBacklog {
        remedy: Remedy,
        /// The full resyncs that remain, because no backlog prevents them.
        full_resyncs: SortedSample<u64>,
        duration: Option<SortedSample<Span>>,
    },
    /// Repair a cluster that neither a restart nor a failover alone brings back.
    Repair {
        repair: Repair,
        /// The time from the repair until all slots are available.
        served_after: SortedSample<Span>,
        lost: SortedSample<u64>,
    },
    /// The next piece of advice concerns an action that loses the keys of these shards, which
    /// would otherwise still exist.
    LosesKeys(Vec<usize>),
}

/// Simulates candidate mitigations for one fault.
struct Advisor<'a> {
    question: &'a WhatifQuestion<'a>,
    runner: &'a TrialRunner<'a>,
    prediction: &'a Prediction,
    /// The plan with the masters and replicas that the cluster has after the fault.
    plan_after_fault: Plan,
    untested: RefCell<Vec<Rejected>>,
}

/// Returns the advice in display order, and the errors from any mitigations that could not be
/// tested.
pub(super) fn find_mitigations(
    question: &WhatifQuestion<'_>,
    runner: &TrialRunner<'_>,
    prediction: &Prediction,
) -> (Vec<Advice>, Vec<Rejected>) {
    let Some(run) = prediction.trial.representative_run() else { return (Vec::new(), Vec::new()) };
    let plan_after_fault = roles_at_end(&prediction.plan, run);
    let advisor =
        Advisor { question, runner, prediction, plan_after_fault, untested: RefCell::default() };

    // The other mitigations assume that a server stays up once it has been started.
    if prediction.has_restart_loop() {
        return (Vec::from_iter(advisor.satisfy_probes()), advisor.untested.into_inner());
    }

    let mut advice = match prediction.verdict {
        FaultOutcome::Stuck | FaultOutcome::RecoversInSomeRuns => advisor.recovery_advice(),
        FaultOutcome::Recovers => {
            let immediate =
                advisor.fail_over_first().into_iter().chain(advisor.advise_restart_soon());
            immediate.chain(advisor.protect_data()).collect()
        }
        FaultOutcome::NoImpact => advisor.advise_restart_soon().into_iter().collect(),
        FaultOutcome::Undecided => Vec::new(),
        FaultOutcome::AlreadyDown => return (Vec::new(), Vec::new()),
    };
    advice.extend(advisor.satisfy_probes());
    advice.extend(advisor.resize_buffers());
    (advice, advisor.untested.into_inner())
}

impl Advisor<'_> {
    /// Returns the advice for a cluster that does not recover on its own.
    fn recovery_advice(&self) -> Vec<Advice> {
        let mut advice = self.restore_service();
        if advice.is_empty() {
            advice = self.repair();
        }
        advice.extend(self.limit_impact());
        advice
    }

    /// Tries the failovers and restarts that make up for the nodes that are down.
    fn restore_service(&self) -> Vec<Advice> {
        let layout = Layout::of(&self.plan_after_fault);
        let missing_votes = layout.missing_votes(|node| self.is_down(node));
        if missing_votes > 0 {
            let take_over = self.take_over(missing_votes);
            if take_over.is_empty() {
                return self.start();
            }
            return [take_over, self.warn_against_restart()].concat();
        }

        let mut unreplaced = Vec::new();
        let mut lacks_replicas = false;
        for shard in &layout.0 {
            match shard.shortage(|node| self.is_down(node)) {
                Some(Shortage::TooFewReplicas(_)) => lacks_replicas = true,
                Some(_) => unreplaced.push(shard.master()),
                None => {}
            }
        }
        if !unreplaced.is_empty() {
            return [self.force_failover(&unreplaced), self.start()].concat();
        }
        if lacks_replicas { self.start() } else { Vec::new() }
    }

    /// Tries the changes that make the same fault less harmful.
    fn limit_impact(&self) -> Vec<Advice> {
        let mut advice = Vec::new();
        let reasons = self.prediction.reasons();
        if reasons.iter().any(OutageReason::is_no_majority) || self.is_only_master_down() {
            // If some masters are empty, suggest rebalancing. A failover would only move the single
            // point of failure elsewhere.
            if let Some(spread) = self.spread_slots() {
                return vec![spread];
            }
        } else if reasons.iter().any(OutageReason::is_no_replica) {
            advice.extend(self.disable_full_coverage());
        }

        advice.extend(self.fail_over_first());
        match self.allow_failover() {
            Some(change) => advice.push(change),
            None => advice.extend(self.change_placement()),
        }
        advice
    }

    fn is_only_master_down(&self) -> bool {
        matches!(&Layout::of(&self.plan_after_fault).0[..], [shard] if self.is_down(shard.master()))
    }

    /// Returns the shards that lose keys in `trial`, but not from the fault alone.
    fn extra_losses(&self, trial: &Outcomes) -> Vec<usize> {
        let mut shards = trial.shards_losing_keys();
        shards.retain(|&shard| {
            let mitigated = trial.lost_share(&[shard]);
            let baseline = self.prediction.trial.lost_share(&[shard]);
            mitigated.worst() > baseline.worst() || mitigated.median() > baseline.median()
        });
        shards
    }

    /// Returns true if every run recovers without promoting a disconnected replica. An action can
    /// also do that indirectly, by restoring the quorum.
    fn recovers(&self, trial: &Outcomes) -> bool {
        trial.always_recovered() && !self.prediction.promotes_disconnected(trial)
    }

    /// Returns true if every run recovers, and loses no more keys than from the fault alone.
    fn is_safe(&self, trial: &Outcomes) -> bool {
        self.recovers(trial) && self.extra_losses(trial).is_empty()
    }

    /// Returns `advice`, preceded by a warning if it loses keys.
    fn with_warning(&self, trial: &Outcomes, advice: Advice) -> Vec<Advice> {
        let shards = self.extra_losses(trial);
        if shards.is_empty() { vec![advice] } else { vec![Advice::LosesKeys(shards), advice] }
    }

    fn plan(&self) -> &Plan {
        &self.prediction.plan
    }

    /// Returns the indices of all masters that own slots.
    fn shards(&self) -> Vec<usize> {
        self.prediction
            .affected_masters
            .iter()
            .chain(&self.prediction.unaffected_masters)
            .copied()
            .collect()
    }

    fn is_down(&self, node: NodeNo) -> bool {
        self.prediction.down.contains(&node)
    }

    /// Returns true if a replica is running, and is not known to lack its master's data.
    fn is_promotable(&self, node: NodeNo) -> bool {
        !self.is_down(node) && self.prediction.disconnection(node).is_none()
    }

    fn may_take_over(&self, node: NodeNo) -> bool {
        self.is_promotable(node) && !self.plan().nodes[node.index()].config.replica_no_failover
    }

    /// Returns the best running replica to promote. Replicas with automatic failover enabled are
    /// preferred.
    fn promotion_candidate(&self, master: &InitialMaster) -> Option<NodeNo> {
        let mut left =
            master.replicas.iter().copied().filter(|&replica| self.is_promotable(replica));
        left.clone().find(|&replica| self.may_take_over(replica)).or_else(|| left.next())
    }

    /// Simulates the fault with a mitigation. Returns `None` if a run fails or ends with two
    /// masters for a slot, or if the scenario is invalid. Validation errors are recorded in `untested`.
    fn simulate(&self, change: &Mitigation) -> Option<Outcomes> {
        self.simulate_on(self.question, change)
    }

    fn simulate_on(&self, question: &WhatifQuestion<'_>, change: &Mitigation) -> Option<Outcomes> {
        let plan = match question.plan_with(change) {
            Ok(plan) => plan,
            Err(rejected) => {
                self.untested.borrow_mut().push(*rejected);
                return None;
            }
        };

        let trial = self.runner.run(&plan, RUNS.min(self.question.runs));
        let is_split =
            trial.results().iter().flat_map(|run| &run.shards).any(|shard| shard.is_split);
        if trial.failure().is_some() || is_split {
            return None;
        }
        Some(trial)
    }

    /// Simulates the fault, then runs `after_fault` once the cluster has had time to recover on its own.
    fn simulate_after(&self, after_fault: Vec<Action>) -> Option<Outcomes> {
        self.simulate(&Mitigation { after_fault, ..Mitigation::default() })
    }

    /// Returns the actions that resume or restart the nodes taken down by the fault, if any.
    fn start_all(&self) -> Option<Vec<Action>> {
        let (paused, stopped) = self.prediction.paused_and_stopped();
        let address = |node| self.plan().roster.address(node);
        let mut actions = vec![
            Action::Resume(paused.into_iter().map(address).collect()),
            Action::Start(stopped.into_iter().map(address).collect()),
        ];
        actions.retain(|action| !action.nodes().is_empty());
        (!actions.is_empty()).then_some(actions)
    }
}
