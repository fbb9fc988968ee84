//! Generates concurrent elections in two shards.

use crate::generate::nodes::CaseNodes;
use crate::generate::{GeneratorStream, chance, choose};
use sim_core::{Seed, SmallRngStream};

/// Picks the replica for a concurrent election. It uses a separate random stream so that enabling
/// this feature does not change the rest of the test case.
pub(super) struct ConcurrentReplicaPicker {
    rng: SmallRngStream,
    percent: u32,
}

impl ConcurrentReplicaPicker {
    pub(super) fn new(seed: Seed, percent: u32) -> ConcurrentReplicaPicker {
        ConcurrentReplicaPicker { rng: GeneratorStream::ConcurrentFailovers.rng(seed), percent }
    }

    /// Picks one of the original replicas outside `shard`, with the configured probability.
    pub(super) fn pick(&mut self, nodes: &CaseNodes, shard: u32) -> Option<u32> {
        let mut replicas = nodes.members();
        replicas.retain(|&node| {
            (nodes.masters..nodes.count()).contains(&node) && nodes.shard_of(node) != shard
        });

        let has_rival = chance(&mut self.rng, self.percent);
        if !has_rival || replicas.is_empty() {
            return None;
        }
        Some(choose(&mut self.rng, &replicas))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Topology;

    #[test]
    fn rival_is_a_replica_of_another_shard() {
        let drawn = |masters, percent| {
            let mut rivals = ConcurrentReplicaPicker::new(Seed(1), percent);
            let nodes = CaseNodes::of(&Topology::uniform(masters, 1).into());
            let all = (0..50).filter_map(|_| rivals.pick(&nodes, 0));
            Vec::from_iter(all.collect::<std::collections::BTreeSet<u32>>())
        };
        assert_eq!(drawn(3, 100), [4, 5]);
        assert!(drawn(3, 0).is_empty());
        assert!(drawn(1, 100).is_empty());
    }
}
