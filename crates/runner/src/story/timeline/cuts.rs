//! Tracks which network paths are cut.

use std::collections::BTreeSet;

use sim_engine::network::{NodeNo, Site};
use sim_engine::world::Fault;

/// The set of directed paths that are currently cut.
#[derive(Debug, Default)]
pub(in crate::story) struct Cuts(BTreeSet<(Site, Site)>);

impl Cuts {
    /// Applies a fault. Returns true if it healed the last remaining cut.
    pub(in crate::story) fn apply(
        &mut self,
        fault: &Fault,
        nodes: impl Iterator<Item = NodeNo>,
    ) -> bool {
        let was_cut = !self.0.is_empty();
        match fault {
            Fault::Partition(groups) => self.partition(groups, nodes),
            Fault::Cut(paths) => self.0.extend(paths),
            Fault::Mend(paths) => self.0.retain(|path| !paths.contains(path)),
            Fault::Heal => self.0.clear(),
            _ => return false,
        }
        was_cut && self.0.is_empty()
    }

    /// Cuts all paths between the groups. Unlisted nodes form one more group.
    fn partition(&mut self, groups: &[Vec<NodeNo>], nodes: impl Iterator<Item = NodeNo>) {
        let sides: Vec<_> = nodes
            .map(|node| (node, groups.iter().position(|group| group.contains(&node))))
            .collect();
        for &(from, from_side) in &sides {
            for &(to, to_side) in &sides {
                if from_side != to_side {
                    self.0.insert((Site::Node(from), Site::Node(to)));
                }
            }
        }
    }

    pub(super) fn paths(&self) -> &BTreeSet<(Site, Site)> {
        &self.0
    }

    /// Returns true if any path between the node and another node is cut.
    pub(in crate::story) fn is_cut_off_from_a_peer(&self, node: NodeNo) -> bool {
        self.0.iter().any(|path| match *path {
            (Site::Node(from), Site::Node(to)) => from == node || to == node,
            _ => false,
        })
    }

    /// Returns true if any path to or from the node is cut.
    pub(in crate::story) fn is_cut_off(&self, node: NodeNo) -> bool {
        let node = Site::Node(node);
        self.0.iter().any(|&(from, to)| from == node || to == node)
    }
}
