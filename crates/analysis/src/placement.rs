//! Judges, without a run, whether a cluster still serves all slots once some of its nodes are gone.
//!
//! Replica migration is left out, so a master that is short of replicas may get another one later.

use sim_core::{SlotSet, majority};

/// A shard with slots, some of whose nodes are lost.
#[derive(Debug, Clone)]
pub struct DamagedShard<'a> {
    pub slots: &'a SlotSet,
    pub has_lost_master: bool,
    /// The remaining nodes, starting with the master if it is among them.
    pub survivors: Vec<Survivor>,
}

/// The settings of a node that decide whether it can serve its shard.
#[derive(Debug, Clone, Copy)]
pub struct Survivor {
    pub nofailover: bool,
    /// The replicas without which the node refuses writes as a master.
    pub required_replicas: usize,
}

/// The reason why the remaining nodes cannot serve all slots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OutageReason {
    NoCopy(SlotSet),
    NoMajority {
        lost: usize,
        masters: usize,
    },
    /// All remaining replicas of the slots have `cluster-replica-no-failover`.
    NoEligibleReplica(SlotSet),
    TooFewReplicas {
        slots: SlotSet,
        remaining: usize,
        needed: usize,
    },
}

impl DamagedShard<'_> {
    /// Returns the reason why this shard is not served even if the masters keep their quorum.
    #[must_use]
    pub fn outage_reason(&self) -> Option<OutageReason> {
        let slots = || self.slots.clone();
        let Some((master, replicas)) = self.survivors.split_first() else {
            return Some(OutageReason::NoCopy(slots()));
        };
        if self.has_lost_master && self.survivors.iter().all(|node| node.nofailover) {
            return Some(OutageReason::NoEligibleReplica(slots()));
        }

        let (remaining, needed) = (replicas.len(), master.required_replicas);
        (remaining < needed).then(|| OutageReason::TooFewReplicas {
            slots: slots(),
            remaining,
            needed,
        })
    }
}

/// Returns the most serious reason why the cluster of these `shards` does not serve all slots.
#[must_use]
pub fn outage_reason(shards: &[DamagedShard<'_>]) -> Option<OutageReason> {
    if let Some(shard) = shards.iter().find(|shard| shard.survivors.is_empty()) {
        return shard.outage_reason();
    }

    let masters = shards.len();
    let lost = shards.iter().filter(|shard| shard.has_lost_master).count();
    if masters - lost < majority(masters) {
        return Some(OutageReason::NoMajority { lost, masters });
    }
    shards.iter().find_map(DamagedShard::outage_reason)
}
