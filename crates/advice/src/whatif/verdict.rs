//! Classifies whether a cluster recovers from a fault on its own.

use crate::trial::{Trial, TrialRun};
use sim_core::{Span, majority};
use sim_engine::NodeNo;
use sim_scenario::plan::Plan;

/// The overall outcome of a fault across all runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FaultOutcome {
    /// Some slots were unavailable before the fault.
    AlreadyDown,
    /// There is no outage, and no data is lost.
    NoImpact,
    /// All slots become available again in every run.
    Recovers,
    /// The cluster only recovers in some runs. The value is the number of runs that recovered.
    RecoversInSomeRuns(usize),
    /// Some slots stay unavailable until an operator intervenes.
    Stuck(NoRecoveryReason),
}

/// Why slots stay unavailable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoRecoveryReason {
    /// Too few masters are left to form a quorum.
    NoMajority {
        /// The number of slot-owning masters that are still running.
        running: usize,
        /// The total number of slot-owning masters.
        total: usize,
    },
    /// These masters are down and have no replica that is eligible for failover.
    NoEligibleReplica(Vec<NodeNo>),
    /// These masters came back with a new node ID and without their slots.
    NewNodeIds(Vec<NodeNo>),
    /// These nodes came back at new addresses at the same time, and cannot find each other.
    AddressesChanged(Vec<NodeNo>),
    /// These masters refuse writes because of `min-replicas-to-write`.
    TooFewReplicas(Vec<NodeNo>),
    /// These masters are down, and their running replicas do not win an election.
    NotPromoted(Vec<NodeNo>),
    /// The cause could not be determined.
    Unknown,
}

impl FaultOutcome {
    /// Classifies the results of a trial.
    #[must_use]
    pub(crate) fn of(plan: &Plan, trial: &Trial) -> FaultOutcome {
        if !trial.started_healthy() {
            return FaultOutcome::AlreadyDown;
        }

        let recovered = trial.recovered_runs();
        if recovered == 0 {
            FaultOutcome::Stuck(NoRecoveryReason::of_trial(plan, trial))
        } else if recovered < trial.runs() {
            FaultOutcome::RecoversInSomeRuns(recovered)
        } else if trial.had_impact() {
            FaultOutcome::Recovers
        } else {
            FaultOutcome::NoImpact
        }
    }
}

impl NoRecoveryReason {
    /// Determines why slots are unavailable at the end of the first run that does not recover.
    #[must_use]
    pub(crate) fn of_trial(plan: &Plan, trial: &Trial) -> NoRecoveryReason {
        trial
            .representative_run()
            .map_or(NoRecoveryReason::Unknown, |run| NoRecoveryReason::of_run(plan, run))
    }

    /// Returns the first reason that explains why slots are still unavailable at the end of `run`.
    fn of_run(plan: &Plan, run: &TrialRun) -> NoRecoveryReason {
        let plan = &roles_at_end(plan, run);
        let obstacle = NoRecoveryReason::of(plan, &run.down);
        if obstacle != NoRecoveryReason::Unknown {
            return obstacle;
        }

        let with_new_id = unserved_masters(plan, run, |node| run.nodes[node.index()].has_new_id);
        if !with_new_id.is_empty() {
            return NoRecoveryReason::NewNodeIds(with_new_id);
        }

        let running = plan.roster.members().filter(|node| !run.down.contains(node));
        let moved: Vec<NodeNo> = running
            .filter(|&node| run.nodes[node.index()].address != plan.roster.address(node))
            .collect();
        // A single node that moves can still reach its peers at their old addresses.
        if moved.len() > 1 {
            return NoRecoveryReason::AddressesChanged(moved);
        }

        let down = unserved_masters(plan, run, |node| run.down.contains(&node));
        if !down.is_empty() {
            return NoRecoveryReason::NotPromoted(down);
        }

        let refusing = unserved_masters(plan, run, |node| run.nodes[node.index()].lacks_replicas);
        if !refusing.is_empty() {
            return NoRecoveryReason::TooFewReplicas(refusing);
        }
        NoRecoveryReason::Unknown
    }

    /// Determines what prevents a failover while the nodes in `down` are down.
    #[must_use]
    pub(crate) fn of(plan: &Plan, down: &[NodeNo]) -> NoRecoveryReason {
        let voters = plan.masters.iter().filter(|master| !master.slots.is_empty());
        let total = voters.clone().count();
        let running = voters.filter(|master| !down.contains(&master.node)).count();
        if running < majority(total) {
            return NoRecoveryReason::NoMajority { running, total };
        }

        let without_replica = without_eligible_replica(plan, down);
        if !without_replica.is_empty() {
            return NoRecoveryReason::NoEligibleReplica(without_replica);
        }
        NoRecoveryReason::Unknown
    }
}

/// Returns the masters that match `predicate` and whose slots are unavailable at the end of `run`.
fn unserved_masters(
    plan: &Plan,
    run: &TrialRun,
    predicate: impl Fn(NodeNo) -> bool,
) -> Vec<NodeNo> {
    plan.masters
        .iter()
        .zip(&run.shards)
        .filter(|(master, shard)| !shard.served && predicate(master.node))
        .map(|(master, _)| master.node)
        .collect()
}

/// Returns `plan` with the masters and replicas that `run` ends with.
pub(crate) fn roles_at_end(plan: &Plan, run: &TrialRun) -> Plan {
    roles_at(plan, run, None)
}

/// Returns `plan` with the masters and replicas that a run has at `time` after the fault, or at its
/// end. Earlier failovers decide what a later fault hits.
#[must_use]
pub(crate) fn roles_at(plan: &Plan, run: &TrialRun, time: Option<Span>) -> Plan {
    let mut plan = plan.clone();
    for (master, shard) in plan.masters.iter_mut().zip(&run.shards) {
        let latest =
            shard.successors.iter().rfind(|(since, _)| time.is_none_or(|time| *since <= time));
        let Some(&(_, successor)) = latest else { continue };
        if let Some(replica) = master.replicas.iter_mut().find(|replica| **replica == successor) {
            std::mem::swap(replica, &mut master.node);
        }
    }
    plan
}

/// Returns the slot-owning masters that are down and have no replica eligible for failover.
#[must_use]
pub(crate) fn without_eligible_replica(plan: &Plan, down: &[NodeNo]) -> Vec<NodeNo> {
    let mut masters = Vec::new();
    for master in &plan.masters {
        if master.slots.is_empty() || !down.contains(&master.node) {
            continue;
        }
        let has_eligible_replica = master.replicas.iter().any(|replica| {
            !down.contains(replica) && !plan.nodes[replica.index()].config.replica_no_failover
        });
        if !has_eligible_replica {
            masters.push(master.node);
        }
    }
    masters
}
