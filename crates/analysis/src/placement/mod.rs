//! Judges, without a run, whether a cluster still serves all slots once some of its nodes are gone.
//!
//! A diagnosis uses this, and so does the choice of the remedies to try. The reason that a report gives
//! for a simulated outage never comes from here. Replica migration is left out, so a master that is
//! short of replicas may get another one later.

mod moves;

pub use crate::placement::moves::Move;

use sim_core::majority;
use sim_engine::NodeNo;
use sim_scenario::plan::Plan;

/// The shards that have slots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layout(pub Vec<ShardLayout>);

/// A master, followed by its replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardLayout(pub Vec<Member>);

/// A node, with the settings that decide whether it can serve its shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Member {
    pub node: NodeNo,
    pub nofailover: bool,
    /// The replicas without which the node refuses writes as a master.
    pub required_replicas: usize,
}

/// The reason why the remaining nodes cannot serve all slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shortage {
    NoCopy,
    NoMajority,
    /// All remaining replicas of a lost master have `cluster-replica-no-failover`.
    NoEligibleReplica,
    /// A master lacks this many replicas for `min-replicas-to-write`.
    TooFewReplicas(usize),
}

impl ShardLayout {
    /// Returns the shard of `nodes`, with their settings in `plan`.
    pub fn of(nodes: impl IntoIterator<Item = NodeNo>, plan: &Plan) -> ShardLayout {
        let member = |node: NodeNo| {
            let config = &plan.nodes[node.index()].config;
            let required_replicas = config.required_replicas() as usize;
            Member { node, nofailover: config.replica_no_failover, required_replicas }
        };
        ShardLayout(nodes.into_iter().map(member).collect())
    }

    #[must_use]
    pub fn master(&self) -> NodeNo {
        self.0[0].node
    }

    /// Returns the reason why this shard is not served even if the masters keep their quorum.
    pub fn shortage(&self, is_lost: impl Fn(NodeNo) -> bool) -> Option<Shortage> {
        let mut survivors = self.0.iter().filter(|member| !is_lost(member.node));
        let Some(replicas) = survivors.clone().count().checked_sub(1) else {
            return Some(Shortage::NoCopy);
        };
        let Some(master) = survivors.find(|it| it.node == self.master() || !it.nofailover) else {
            return Some(Shortage::NoEligibleReplica);
        };
        let missing = master.required_replicas.saturating_sub(replicas);
        (missing > 0).then_some(Shortage::TooFewReplicas(missing))
    }
}

impl Layout {
    /// Returns the shards of `plan.masters`, including the nodes that are down at the start.
    #[must_use]
    pub fn of(plan: &Plan) -> Layout {
        let owners = plan.masters.iter().filter(|master| !master.slots.is_empty());
        Layout(owners.map(|master| ShardLayout::of(master.members(), plan)).collect())
    }

    /// Returns the number of masters by which the remaining ones fall short of a quorum.
    pub fn missing_votes(&self, is_lost: impl Fn(NodeNo) -> bool) -> usize {
        let remaining = self.0.iter().filter(|shard| !is_lost(shard.master())).count();
        majority(self.0.len()).saturating_sub(remaining)
    }

    /// Returns the most serious reason why the cluster does not serve all slots without `lost`.
    #[must_use]
    pub fn shortage(&self, lost: &[NodeNo]) -> Option<Shortage> {
        let is_lost = |node| lost.contains(&node);
        let mut of_shards = self.0.iter().filter_map(|shard| shard.shortage(is_lost));
        if of_shards.clone().any(|shortage| shortage == Shortage::NoCopy) {
            return Some(Shortage::NoCopy);
        }
        if self.missing_votes(is_lost) > 0 {
            return Some(Shortage::NoMajority);
        }
        of_shards.next()
    }
}
