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
        match trial.recovered() {
            _ if !trial.started_healthy() => FaultOutcome::DownAlready,
            0 => FaultOutcome::Stuck(Reason::of_trial(plan, trial)),
            all if all == trial.runs() && !trial.was_noticed() => FaultOutcome::Unnoticed,
            all if all == trial.runs() => FaultOutcome::Recovers,
            some => FaultOutcome::Sometimes(some),
        }
    }
}

impl Reason {
    /// Determines why slots are unavailable at the end of the first run that does not recover.
    #[must_use]
    pub fn of_trial(plan: &Plan, trial: &Trial) -> Reason {
        trial.witness().map_or(Reason::Unclear, |run| Reason::of_run(plan, run))
    }

    fn of_run(plan: &Plan, run: &Run) -> Reason {
        let plan = &roles_at(plan, run, None);
        let unserved = plan.masters.iter().zip(&run.shards).filter(|(_, shard)| !shard.served);
        let unserved: Vec<NodeNo> = unserved.map(|(master, _)| master.node).collect();
        let select = |test: &dyn Fn(NodeNo) -> bool| {
            let nodes: Vec<NodeNo> = unserved.iter().copied().filter(|&node| test(node)).collect();
            (!nodes.is_empty()).then_some(nodes)
        };
        let is_down = |node: NodeNo| run.down.contains(&node);
        let state = |node: NodeNo| run.nodes[node.index()];
        let has_moved = |&node: &NodeNo| state(node).address != plan.roster.address(node);
        let moved = plan.roster.members().filter(has_moved).filter(|&node| !is_down(node));
        let moved: Vec<NodeNo> = moved.collect();
        match Reason::of(plan, &run.down) {
            Reason::Unclear => select(&|node| state(node).is_stranger)
                .map(Reason::Strangers)
                .or_else(|| (moved.len() > 1).then_some(Reason::Moved(moved)))
                .or_else(|| select(&is_down).map(Reason::NotPromoted))
                .or_else(|| select(&|node| state(node).lacks_replicas).map(Reason::TooFewReplicas))
                .unwrap_or(Reason::Unclear),
            reason => reason,
        }
    }

    /// Determines what prevents a failover while the nodes in `down` are down.
    #[must_use]
    pub fn of(plan: &Plan, down: &[NodeNo]) -> Reason {
        let masters = || plan.masters.iter().filter(|master| !master.slots.is_empty());
        let left = masters().filter(|it| !down.contains(&it.node)).count();
        let (of, without_heir) = (masters().count(), without_eligible_replica(plan, down));
        if left < majority(of) {
            Reason::NoMajority { left, of }
        } else if without_heir.is_empty() {
            Reason::Unclear
        } else {
            Reason::NoHeir(without_heir)
        }
    }
}

/// Returns `plan` with the masters and replicas that a run has at `time` after the fault, or at its
/// end. Earlier failovers decide what a later fault hits.
#[must_use]
pub fn roles_at(plan: &Plan, run: &Run, time: Option<Span>) -> Plan {
    let mut plan = plan.clone();
    for (master, shard) in plan.masters.iter_mut().zip(&run.shards) {
        let latest = shard.successors.iter().rfind(|it| time.is_none_or(|time| it.0 <= time));
        let successor = master.replicas.iter_mut().find(|it| Some(**it) == latest.map(|it| it.1));
        if let Some(successor) = successor {
            std::mem::swap(successor, &mut master.node);
        }
    }
    plan
}

/// Returns the slot-owning masters that are down and have no replica eligible for failover.
#[must_use]
pub fn without_eligible_replica(plan: &Plan, down: &[NodeNo]) -> Vec<NodeNo> {
    let may_take_over = |replica: &NodeNo| {
        !down.contains(replica) && !plan.nodes[replica.index()].config.replica_no_failover
    };
    let masters = plan.masters.iter().filter(|master| !master.slots.is_empty());
    let lost =
        masters.filter(|it| down.contains(&it.node) && !it.replicas.iter().any(may_take_over));
    lost.map(|master| master.node).collect()
}
