//! Classifies whether a cluster recovers from a fault on its own.

use crate::whatif::Trial;
use sim_engine::network::NodeNo;
use sim_scenario::plan::Plan;
use sim_store::rules::majority;

/// The overall outcome of a fault across all runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FaultOutcome {
    /// Some slots were unavailable before the fault.
    DownAlready,
    /// Clients see no outage and lose no writes.
    Unnoticed,
    /// All slots become available again in every run.
    Recovers,
    /// The cluster only recovers in some runs. The value is the number of runs that recovered.
    Sometimes(usize),
    /// Some slots stay unavailable until an operator intervenes.
    Stuck(Reason),
}

/// Why no failover happens.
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
    /// The cause could not be determined.
    Unclear,
}

impl FaultOutcome {
    /// Classifies the results of a trial.
    #[must_use]
    pub fn of(plan: &Plan, trial: &Trial) -> FaultOutcome {
        match trial.recovered() {
            _ if !trial.started_healthy() => FaultOutcome::DownAlready,
            0 => FaultOutcome::Stuck(Reason::of(plan, trial.down())),
            all if all == trial.runs() && !trial.was_noticed() => FaultOutcome::Unnoticed,
            all if all == trial.runs() => FaultOutcome::Recovers,
            some => FaultOutcome::Sometimes(some),
        }
    }
}

impl Reason {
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
