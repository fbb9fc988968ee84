//! The one-way and bridged cuts of `--survive`, each of which takes some links from one domain.
//!
//! Every domain loses the paths to the rest of the cluster, then those from it, and then all links
//! except those to one other domain. A domain with a master also loses its links to the most masters
//! that are still too few to mark it as FAIL.
//!
//! A failover depends only on how many masters time out on a node, and on the sides of its replicas.
//! Cuts that agree in these respects are equivalent, and only the first one is kept.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::topology::Topology;
use crate::exhaustive::survival::{SurvivalFault, SurvivalFaultKind};
use sim_analysis::domains::FailureDomain;
use sim_core::majority;
use sim_engine::NodeNo;

/// The properties of a node that can affect the result of a cut. Equal numbers mean equal settings,
/// or interchangeable shards.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NodeClass {
    pub(super) shard: usize,
    pub(super) settings: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum CutSide {
    Near,
    Bridge,
    Far,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct CutNode {
    is_master: bool,
    class: NodeClass,
    side: CutSide,
}

/// The properties that equivalent cuts share.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct CutClass {
    kind: SurvivalFaultKind,
    far_masters: usize,
    /// The shards that have a node in the domain.
    shards: Vec<Vec<CutNode>>,
}

/// Returns one cut of each class. `classes` is indexed by node number.
pub(super) fn distinct_cuts(
    domains: &[FailureDomain],
    topology: &Topology,
    classes: &[NodeClass],
) -> Vec<SurvivalFault> {
    let with_slots = topology.shards.iter().filter(|shard| !shard.slots.is_empty());
    let mut cuts = CutList {
        topology,
        classes,
        members: topology.nodes(),
        masters: with_slots.map(|shard| shard.nodes[0]).collect(),
        seen_classes: BTreeSet::new(),
        cuts: Vec::new(),
    };
    for peers in domains.chunk_by(|one, other| one.unit == other.unit) {
        for domain in peers {
            cuts.add_cuts_of(domain, peers);
        }
    }
    cuts.cuts
}

struct CutList<'a> {
    topology: &'a Topology,
    classes: &'a [NodeClass],
    members: Vec<NodeNo>,
    /// The masters that have slots.
    masters: BTreeSet<NodeNo>,
    seen_classes: BTreeSet<CutClass>,
    cuts: Vec<SurvivalFault>,
}

/// A domain, with the shards that have a node in it.
struct CutDomain<'a> {
    nodes: &'a [NodeNo],
    shards: Vec<&'a [NodeNo]>,
}

impl CutList<'_> {
    /// Adds the cuts between `domain` and its `peers`, which are all domains of its kind.
    fn add_cuts_of(&mut self, domain: &FailureDomain, peers: &[FailureDomain]) {
        let mut shards = Vec::from_iter(self.topology.shards.iter().map(|shard| &shard.nodes[..]));
        shards.retain(|shard| shard.iter().any(|node| domain.nodes.contains(node)));
        let near = CutDomain { nodes: &domain.nodes, shards };

        self.add(SurvivalFaultKind::Outbound, &near, &[]);
        self.add(SurvivalFaultKind::Inbound, &near, &[]);

        let others = Vec::from_iter(peers.iter().filter(|peer| peer.nodes != domain.nodes));
        for bridge in &others {
            // A bridge that neither votes nor shares a shard leaves the domain as good as isolated.
            let mut related = near.shards.iter().copied().flatten();
            let shares_shard = related.any(|node| bridge.nodes.contains(node));
            if shares_shard || self.masters_in(&bridge.nodes) > 0 {
                self.add(SurvivalFaultKind::Bridged, &near, &bridge.nodes);
            }
        }

        // If exactly half of the masters are cut off, a master has no majority, but is not replaced.
        if self.masters_in(near.nodes) > 0 {
            let far = self.largest_minority(&others);
            let mut bridge = self.members.clone();
            bridge.retain(|node| !far.contains(node) && !near.nodes.contains(node));
            if !bridge.is_empty() {
                self.add(SurvivalFaultKind::Bridged, &near, &bridge);
            }
        }
    }

    /// Returns the nodes of the domains that together have the most masters short of a quorum.
    fn largest_minority(&self, domains: &[&FailureDomain]) -> BTreeSet<NodeNo> {
        let limit = majority(self.masters.len()) - 1;

        // For each possible number of masters, the index of the last domain that was added to get it.
        let mut last_added: BTreeMap<usize, Option<usize>> = BTreeMap::from([(0, None)]);
        for (index, domain) in domains.iter().enumerate() {
            let masters = self.masters_in(&domain.nodes);
            if masters == 0 || last_added.contains_key(&limit) {
                continue;
            }
            let sums = Vec::from_iter(last_added.keys().map(|sum| sum + masters));
            for sum in sums.into_iter().filter(|&sum| sum <= limit) {
                last_added.entry(sum).or_insert(Some(index));
            }
        }

        let mut nodes = BTreeSet::new();
        let mut sum = last_added.keys().copied().max().unwrap_or(0);
        while let Some(index) = last_added[&sum] {
            nodes.extend(&domains[index].nodes);
            sum -= self.masters_in(&domains[index].nodes);
        }
        nodes
    }

    /// Adds the cut between `near` and all nodes outside `bridge`, which must be sorted.
    fn add(&mut self, kind: SurvivalFaultKind, near: &CutDomain<'_>, bridge: &[NodeNo]) {
        let side_of = |node: &NodeNo| {
            if near.nodes.binary_search(node).is_ok() {
                CutSide::Near
            } else if bridge.binary_search(node).is_ok() {
                CutSide::Bridge
            } else {
                CutSide::Far
            }
        };

        let mut shards = Vec::new();
        for shard in &near.shards {
            let mut placed = Vec::new();
            for (position, node) in shard.iter().enumerate() {
                let class = self.classes[node.index()];
                placed.push(CutNode { is_master: position == 0, class, side: side_of(node) });
            }
            placed.sort_unstable();
            shards.push(placed);
        }
        shards.sort_unstable();

        let other_masters = self.masters.len() - self.masters_in(near.nodes);
        let far_masters = other_masters.saturating_sub(self.masters_in(bridge));
        let class = CutClass { kind, far_masters, shards };
        if self.seen_classes.contains(&class) {
            return;
        }

        let far_side =
            self.members.iter().copied().filter(|node| side_of(node) == CutSide::Far).collect();
        let cut = SurvivalFault { kind, nodes: near.nodes.to_vec(), far_side };
        if cut.far_side.is_empty() {
            return;
        }
        self.seen_classes.insert(class);
        if !self.cuts.iter().any(|earlier| are_mirror_images(earlier, &cut)) {
            self.cuts.push(cut);
        }
    }

    fn masters_in(&self, nodes: &[NodeNo]) -> usize {
        nodes.iter().filter(|node| self.masters.contains(node)).count()
    }
}

/// Returns true if two cuts have the same paths, seen from opposite sides.
fn are_mirror_images(one: &SurvivalFault, other: &SurvivalFault) -> bool {
    use SurvivalFaultKind::{Bridged, Inbound, Outbound};

    let is_reverse = matches!(
        (one.kind, other.kind),
        (Outbound, Inbound) | (Inbound, Outbound) | (Bridged, Bridged)
    );
    is_reverse && one.nodes == other.far_side && one.far_side == other.nodes
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_analysis::domains::DomainKind;

    /// Returns the cuts of single nodes as `(kind, node, size of the far side)`.
    fn cuts(masters: u32, classes: &[NodeClass]) -> Vec<(SurvivalFaultKind, u32, usize)> {
        let topology = Topology::uniform(masters, 1);
        let domain =
            |node| FailureDomain { unit: DomainKind::Node, name: String::new(), nodes: vec![node] };
        let domains = Vec::from_iter(topology.nodes().into_iter().map(domain));
        let cuts = distinct_cuts(&domains, &topology, classes);
        cuts.iter().map(|cut| (cut.kind, cut.nodes[0].0, cut.far_side.len())).collect()
    }

    const ALIKE: NodeClass = NodeClass { shard: 0, settings: 0 };

    #[test]
    fn the_number_of_cuts_does_not_grow_with_equal_shards() {
        assert_eq!(cuts(4, &[ALIKE; 8]).len(), 9);
        assert_eq!(cuts(50, &[ALIKE; 100]).len(), 9);
    }

    #[test]
    fn a_master_loses_its_links_to_half_of_the_masters() {
        assert!(cuts(6, &[ALIKE; 12]).contains(&(SurvivalFaultKind::Bridged, 0, 3)));
    }

    #[test]
    fn a_shard_with_other_settings_gets_its_own_cuts() {
        let mut classes = [ALIKE; 8];
        assert!(!cuts(4, &classes).contains(&(SurvivalFaultKind::Outbound, 2, 7)));
        classes[6].settings = 1;
        assert!(cuts(4, &classes).contains(&(SurvivalFaultKind::Outbound, 2, 7)));
    }
}
