//! What an operator asks first: does it recover by itself?

use crate::whatif::Trial;
use sim_engine::network::NodeNo;
use sim_scenario::plan::Plan;
use sim_store::rules::majority;

/// What comes of a fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FaultOutcome {
    /// Not all slots were served before anything happened.
    DownAlready,
    /// Clients notice nothing.
    Unnoticed,
    /// After some time all slots are served again.
    Recovers,
    /// That hangs on chance: in so many runs they are.
    Sometimes(usize),
    /// Some slots are not served until the operator acts.
    Stuck(Reason),
}

/// Why no replica takes over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reason {
    /// So many masters are left of so many, and cannot elect a replica.
    NoMajority {
        /// Those that run.
        left: usize,
        /// All that had slots.
        of: usize,
    },
    /// These masters are down, and so are all replicas that could take over for them.
    NoHeir(Vec<NodeNo>),
    /// Neither.
    Unclear,
}

impl FaultOutcome {
    /// What many runs of a plan say.
    #[must_use]
    pub fn of(plan: &Plan, trial: &Trial) -> FaultOutcome {
        match trial.recovered() {
            _ if !trial.began_well() => FaultOutcome::DownAlready,
            0 => FaultOutcome::Stuck(Reason::of(plan, trial.down())),
            all if all == trial.runs() && !trial.was_noticed() => FaultOutcome::Unnoticed,
            all if all == trial.runs() => FaultOutcome::Recovers,
            some => FaultOutcome::Sometimes(some),
        }
    }
}

impl Reason {
    /// Why no replica takes over while these nodes are down.
    #[must_use]
    pub fn of(plan: &Plan, down: &[NodeNo]) -> Reason {
        let masters = || plan.masters.iter().filter(|master| !master.slots.is_empty());
        let left = masters().filter(|it| !down.contains(&it.node)).count();
        let (of, without_heir) = (masters().count(), without_heir(plan, down));
        if left < majority(of) {
            Reason::NoMajority { left, of }
        } else if without_heir.is_empty() {
            Reason::Unclear
        } else {
            Reason::NoHeir(without_heir)
        }
    }
}

/// The masters with slots that are down together with all replicas that could take over for them.
#[must_use]
pub fn without_heir(plan: &Plan, down: &[NodeNo]) -> Vec<NodeNo> {
    let may_take_over = |replica: &NodeNo| {
        !down.contains(replica) && !plan.nodes[replica.index()].config.replica_no_failover
    };
    let masters = plan.masters.iter().filter(|master| !master.slots.is_empty());
    let lost =
        masters.filter(|it| down.contains(&it.node) && !it.replicas.iter().any(may_take_over));
    lost.map(|master| master.node).collect()
}
