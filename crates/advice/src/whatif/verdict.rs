//! Classifies whether a cluster recovers from a fault on its own.

use crate::trial::{Run, Trial};
use sim_engine::network::NodeNo;
use sim_scenario::plan::Plan;
use sim_store::rules::majority;
use sim_store::time::Span;

/// The overall outcome of a fault across all runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FaultOutcome {
    /// Some slots were unavailable before the fault.
    DownAlready,
    /// There is no outage, and no data is lost.
    Unnoticed,
    /// All slots become available again in every run.
    Recovers,
    /// The cluster only recovers in some runs. The value is the number of runs that recovered.
    Sometimes(usize),
    /// Some slots stay unavailable until an operator intervenes.
    Stuck(Reason),
}

/// Why slots stay unavailable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reason {
    /// Too few masters are left to form a quorum.
    NoMajority {
        /// The number of slot-owning masters that are still running.
        left: usize,
        /// The total number of slot-owning masters.
        of: usize,
    },
    /// These masters are down and have no replica that is eligible for failover.
    NoHeir(Vec<NodeNo>),
    /// These masters came back with a new node ID and without their slots.
    Strangers(Vec<NodeNo>),
    /// These nodes came back at new addresses at the same time, and cannot find each other.
    Moved(Vec<NodeNo>),
    /// These masters refuse writes because of `min-replicas-to-write`.
    TooFewReplicas(Vec<NodeNo>),
    /// These masters are down, and their running replicas do not win an election.
    NotPromoted(Vec<NodeNo>),
    /// The cause could not be determined.
    Unclear,
}

impl FaultOutcome {
    /// Classifies the results of a trial.
    #[must_use]
    pub fn of(plan: &Plan, trial: &Trial) -> FaultOutcome {
        if !trial.started_healthy() {
            return FaultOutcome::DownAlready;
        }

        let recovered = trial.recovered();
        if recovered == 0 {
            FaultOutcome::Stuck(Reason::of_trial(plan, trial))
        } else if recovered < trial.runs() {
            FaultOutcome::Sometimes(recovered)
        } else if trial.was_noticed() {
            FaultOutcome::Recovers
        } else {
            FaultOutcome::Unnoticed
        }
    }
}

impl Reason {
    /// Determines why slots are unavailable at the end of the first run that does not recover.
    #[must_use]
    pub fn of_trial(plan: &Plan, trial: &Trial) -> Reason {
        trial.witness().map_or(Reason::Unclear, |run| Reason::of_run(plan, run))
    }

    /// Returns the first reason that explains why slots are still unavailable at the end of `run`.
    fn of_run(plan: &Plan, run: &Run) -> Reason {
        let plan = &roles_at_end(plan, run);
        let obstacle = Reason::of(plan, &run.down);
        if obstacle != Reason::Unclear {
            return obstacle;
        }

        let with_new_id = unserved_masters(plan, run, |node| run.nodes[node.index()].is_stranger);
        if !with_new_id.is_empty() {
            return Reason::Strangers(with_new_id);
        }

        let running = plan.roster.members().filter(|node| !run.down.contains(node));
        let moved: Vec<NodeNo> = running
            .filter(|&node| run.nodes[node.index()].address != plan.roster.address(node))
            .collect();
        // A single node that moves can still reach its peers at their old addresses.
        if moved.len() > 1 {
            return Reason::Moved(moved);
        }

        let down = unserved_masters(plan, run, |node| run.down.contains(&node));
        if !down.is_empty() {
            return Reason::NotPromoted(down);
        }

        let refusing = unserved_masters(plan, run, |node| run.nodes[node.index()].lacks_replicas);
        if !refusing.is_empty() {
            return Reason::TooFewReplicas(refusing);
        }
        Reason::Unclear
    }

    /// Determines what prevents a failover while the nodes in `down` are down.
    #[must_use]
    pub fn of(plan: &Plan, down: &[NodeNo]) -> Reason {
        let voters = plan.masters.iter().filter(|master| !master.slots.is_empty());
        let total = voters.clone().count();
        let running = voters.filter(|master| !down.contains(&master.node)).count();
        if running < majority(total) {
            return Reason::NoMajority { left: running, of: total };
        }

        let without_replica = without_eligible_replica(plan, down);
        if !without_replica.is_empty() {
            return Reason::NoHeir(without_replica);
        }
        Reason::Unclear
    }
}

/// Returns the masters that match `predicate` and whose slots are unavailable at the end of `run`.
fn unserved_masters(plan: &Plan, run: &Run, predicate: impl Fn(NodeNo) -> bool) -> Vec<NodeNo> {
    plan.masters
        .iter()
        .zip(&run.shards)
        .filter(|(master, shard)| !shard.served && predicate(master.node))
        .map(|(master, _)| master.node)
        .collect()
}

/// Returns `plan` with the masters and replicas that `run` ends with.
pub(crate) fn roles_at_end(plan: &Plan, run: &Run) -> Plan {
    roles_at(plan, run, None)
}

/// Returns `plan` with the masters and replicas that a run has at `time` after the fault, or at its
/// end. Earlier failovers decide what a later fault hits.
#[must_use]
pub fn roles_at(plan: &Plan, run: &Run, time: Option<Span>) -> Plan {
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
pub fn without_eligible_replica(plan: &Plan, down: &[NodeNo]) -> Vec<NodeNo> {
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
