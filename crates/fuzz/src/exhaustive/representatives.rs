//! Keeps one of the faults that affect equivalent nodes.
//!
//! Two faults are equivalent if each stays within one shard, and the shards and the affected nodes have
//! the same classes. A fault of several shards, such as the loss of a zone, is always kept.

use std::collections::BTreeMap;

use crate::exhaustive::survival::{SurvivalFault, SurvivalFaultKind};
use sim_analysis::equivalence::canonical_members;
use sim_engine::NodeNo;

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Representatives {
    /// The indices of the losses that stand for others, in ascending order.
    pub(super) losses: Vec<usize>,
    /// The nodes of each domain that is left out, with those that are tried in its place.
    pub(crate) of_domain: BTreeMap<Vec<NodeNo>, Vec<NodeNo>>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ShardMember {
    class: usize,
    is_affected: bool,
}

impl Representatives {
    /// Removes the `losses` that are equivalent to an earlier one. Each shard starts with its master, and
    /// `classes` is indexed by node number.
    pub(crate) fn select(
        losses: &mut Vec<SurvivalFault>,
        shards: &[Vec<NodeNo>],
        classes: &[usize],
    ) -> Representatives {
        let mut representatives = Representatives::default();
        let mut first_of_class = BTreeMap::new();
        for loss in std::mem::take(losses) {
            let first = match affected_shard(&loss, shards, classes) {
                Some(members) => {
                    *first_of_class.entry((loss.kind, members)).or_insert(losses.len())
                }
                None => losses.len(),
            };
            let Some(tried) = losses.get(first) else {
                losses.push(loss);
                continue;
            };
            representatives.losses.push(first);
            if loss.kind != SurvivalFaultKind::Partition {
                representatives.of_domain.insert(loss.nodes, tried.nodes.clone());
            }
        }
        representatives.losses.sort_unstable();
        representatives.losses.dedup();
        representatives
    }
}

/// Returns the members of the shard that has all nodes of `loss`, if there is one.
fn affected_shard(
    loss: &SurvivalFault,
    shards: &[Vec<NodeNo>],
    classes: &[usize],
) -> Option<Vec<ShardMember>> {
    let shard = shards.iter().find(|shard| loss.nodes.iter().all(|node| shard.contains(node)))?;

    let (_, members) = canonical_members(shard[0], &shard[1..], |node| ShardMember {
        class: classes[node.index()],
        is_affected: loss.nodes.contains(&node),
    });
    Some(members)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the victims that remain in a cluster of the masters 0 to 2 and their replicas 3 to 5.
    fn select(victims: &[&[u32]], classes: [usize; 6]) -> (Vec<Vec<u32>>, Representatives) {
        let kill = |nodes: &&[u32]| SurvivalFault {
            kind: SurvivalFaultKind::Kill,
            nodes: nodes.iter().copied().map(NodeNo).collect(),
            far_side: Vec::new(),
        };
        let mut losses = Vec::from_iter(victims.iter().map(kill));
        let shards = [0, 1, 2].map(|master| vec![NodeNo(master), NodeNo(master + 3)]);
        let representatives = Representatives::select(&mut losses, &shards, &classes);
        let numbers = |loss: &SurvivalFault| loss.nodes.iter().map(|node| node.0).collect();
        (losses.iter().map(numbers).collect(), representatives)
    }

    const EACH_NODE: [&[u32]; 6] = [&[0], &[1], &[2], &[3], &[4], &[5]];

    #[test]
    fn equal_shards_need_one_master_and_one_replica() {
        let (kept, representatives) = select(&EACH_NODE, [0; 6]);
        assert_eq!(kept, [[0], [3]]);
        assert_eq!(representatives.losses, [0, 1]);
        assert_eq!(representatives.of_domain[&vec![NodeNo(5)]], [NodeNo(3)]);
    }

    #[test]
    fn an_unusual_replica_also_sets_its_master_apart() {
        let (kept, _) = select(&EACH_NODE, [0, 0, 0, 0, 0, 1]);
        assert_eq!(kept, [[0], [2], [3], [5]]);
    }

    #[test]
    fn faults_of_several_shards_are_all_kept() {
        let (kept, representatives) = select(&[&[0, 4], &[1, 5], &[2, 3]], [0; 6]);
        assert_eq!(kept.len(), 3);
        assert_eq!(representatives, Representatives::default());
    }
}
