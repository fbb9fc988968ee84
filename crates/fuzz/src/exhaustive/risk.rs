//! Estimates how likely a partition is to harm clients, so that the likeliest ones run first.

use crate::exhaustive::splits::UnitSplit;
use sim_core::majority;
use sim_engine::{InitialMaster, NodeNo};

/// The expected effect of a long partition on a shard, from the least to the most dangerous.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Risk {
    Unaffected,
    /// The master keeps its quorum, but a replica falls behind.
    StaleReplica,
    /// Neither the master nor a replica reaches a quorum.
    Outage,
    /// A replica is elected while the old master is running.
    Failover,
    /// The old master also keeps a replica, so even its replicated writes can be lost.
    DivergingReplicas,
}

/// The units of a shard's running nodes.
struct ShardUnits {
    master: Option<usize>,
    replicas: Vec<usize>,
}

pub(super) struct RiskModel {
    shards: Vec<ShardUnits>,
}

impl RiskModel {
    pub(super) fn new(masters: &[InitialMaster], units: &[Vec<NodeNo>]) -> RiskModel {
        let unit_of = |node: &NodeNo| units.iter().position(|unit| unit.contains(node));
        let mut shards = Vec::new();
        for shard in masters.iter().filter(|shard| !shard.slots.is_empty()) {
            let replicas = shard.replicas.iter().filter_map(unit_of).collect();
            shards.push(ShardUnits { master: unit_of(&shard.node), replicas });
        }
        RiskModel { shards }
    }

    /// Returns the highest risk to any shard, given the initial roles.
    pub(super) fn of(&self, split: UnitSplit) -> Risk {
        let risks = self.shards.iter().map(|shard| self.of_shard(shard, split));
        risks.max().unwrap_or(Risk::Unaffected)
    }

    fn of_shard(&self, shard: &ShardUnits, split: UnitSplit) -> Risk {
        let Some(master) = shard.master else { return Risk::Unaffected };
        let linked =
            shard.replicas.iter().filter(|&&replica| are_connected(split, master, replica)).count();

        if self.reaches_quorum(master, split) {
            if linked < shard.replicas.len() { Risk::StaleReplica } else { Risk::Unaffected }
        } else if !shard.replicas.iter().any(|&replica| self.reaches_quorum(replica, split)) {
            Risk::Outage
        } else if linked > 0 && linked < shard.replicas.len() {
            Risk::DivergingReplicas
        } else {
            Risk::Failover
        }
    }

    fn reaches_quorum(&self, unit: usize, split: UnitSplit) -> bool {
        let masters = self.shards.iter().filter_map(|shard| shard.master);
        masters.filter(|&master| are_connected(split, unit, master)).count()
            >= majority(self.shards.len())
    }
}

fn are_connected(split: UnitSplit, one: usize, other: usize) -> bool {
    !split.cuts_path(one, other) && !split.cuts_path(other, one)
}
