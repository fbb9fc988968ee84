//! The cluster state of a real node, parsed from CLUSTER INFO and CLUSTER NODES.

use sim_core::{Args, NodeId, Reply, Slot, args};
use sim_node::Flags;
use sim_runner::interpreter::info_field;
use sim_scenario::listing::NodeLine;

/// The cluster state of one node.
#[derive(Debug, Clone)]
pub struct NodeSnapshot {
    /// The text of CLUSTER INFO.
    pub info: String,
    /// The text of CLUSTER NODES.
    pub nodes: String,
    /// The parsed lines of CLUSTER NODES.
    pub lines: Vec<NodeLine>,
}

impl NodeSnapshot {
    /// Returns the commands whose replies [`NodeSnapshot::from_replies`] expects.
    #[must_use]
    pub(crate) fn commands() -> [Args; 2] {
        [args(["CLUSTER", "INFO"]), args(["CLUSTER", "NODES"])]
    }

    /// Returns `None` if a reply is an error, as it is from a node that is not in cluster mode.
    #[must_use]
    pub fn from_replies(info: &Reply, nodes: &Reply) -> Option<NodeSnapshot> {
        if info.error().is_some() || nodes.error().is_some() {
            return None;
        }

        Some(NodeSnapshot::parse(info.text()?, nodes.text()?))
    }

    pub(super) fn parse(info: &str, nodes: &str) -> NodeSnapshot {
        let lines = nodes.lines().filter_map(NodeLine::parse).collect();
        NodeSnapshot { info: info.to_owned(), nodes: nodes.to_owned(), lines }
    }

    #[must_use]
    pub(crate) fn state_ok(&self) -> bool {
        info_field(&self.info, "cluster_state") == Some("ok")
    }

    #[must_use]
    pub(crate) fn current_epoch(&self) -> Option<u64> {
        info_field(&self.info, "cluster_current_epoch")?.parse().ok()
    }

    /// Returns the slots that the node has in the IMPORTING state.
    pub(crate) fn importing(&self) -> impl Iterator<Item = Slot> {
        self.imports().map(|(slot, _)| slot)
    }

    /// Returns the slots that the node has in the IMPORTING state, each with its source.
    pub(crate) fn imports(&self) -> impl Iterator<Item = (Slot, NodeId)> {
        self.open_slots("-<-")
    }

    /// Returns the node to which a slot is MIGRATING.
    #[must_use]
    pub(crate) fn migration_target(&self, slot: Slot) -> Option<NodeId> {
        self.migrating().find(|&(open, _)| open == slot).map(|(_, target)| target)
    }

    /// Returns the slots that the node has in the MIGRATING state, each with its target.
    pub(crate) fn migrating(&self) -> impl Iterator<Item = (Slot, NodeId)> {
        self.open_slots("->-")
    }

    fn open_slots(&self, arrow: &'static str) -> impl Iterator<Item = (Slot, NodeId)> {
        self.nodes.split('[').skip(1).filter_map(move |entry| {
            let (slot, peer) = entry.split_once(']')?.0.split_once(arrow)?;
            Some((Slot::new(slot.parse().ok()?)?, peer.parse().ok()?))
        })
    }

    /// Returns the node's line for itself.
    #[must_use]
    pub(crate) fn myself(&self) -> Option<&NodeLine> {
        self.lines.iter().find(|line| line.flags.any(Flags::MYSELF))
    }
}
