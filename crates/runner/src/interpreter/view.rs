//! A backend-independent view of node state, used by conditions and selectors.

use std::net::SocketAddr;

use crate::interpreter::ListingReplies;
use sim_core::{NodeId, NodeIx, Slot, Span, Time};
use sim_engine::{NodeNo, Paths, ProcessStatus};
use sim_node::{Admission, Flags, PauseReason};

/// An entry in a node's table, corresponding to one line of CLUSTER NODES.
#[derive(Debug, Clone, Copy)]
pub struct PeerEntry {
    pub id: NodeId,
    /// The peer's client address, as written in the scenario.
    pub address: Option<SocketAddr>,
    pub flags: Flags,
    pub master: Option<NodeId>,
    pub config_epoch: u64,
    /// Whether the outbound bus link to the peer exists.
    pub is_connected: bool,
    pub slot_count: u16,
}

/// The value of a key on one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyValue {
    Missing,
    String(Vec<u8>),
    /// The key holds a non-string value.
    Other,
    /// A real server refused the read with this error.
    Unreadable(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PingReply {
    Pong,
    Loading,
}

impl PingReply {
    #[must_use]
    pub fn of(is_loading: bool) -> PingReply {
        if is_loading { PingReply::Loading } else { PingReply::Pong }
    }
}

/// Read-only access to all nodes at one point in time.
///
/// Methods that read a node's cluster state return `None` if the node has no process, is not in
/// cluster mode, or [does not respond](ClusterView::is_unresponsive).
pub trait ClusterView {
    /// Returns the state of a node's process.
    fn status(&self, node: NodeNo) -> ProcessStatus;
    /// Returns the reason why a node is down, if its server has exited with an error.
    fn exit_reason(&self, node: NodeNo) -> Option<String>;
    /// Returns a node's current address in the scenario.
    fn address(&self, node: NodeNo) -> SocketAddr;
    /// Returns a node's ID. If the node is down, the ID is read from its nodes.conf.
    fn id(&self, node: NodeNo) -> Option<NodeId>;
    /// Returns a node's `cluster-node-timeout`, if it has a process.
    fn node_timeout(&self, node: NodeNo) -> Option<Span>;
    /// Returns the current value of a directive, if the node has it and can answer.
    fn setting(&self, _node: NodeNo, _name: &str) -> Option<String> {
        None
    }
    /// Like [`ClusterView::setting`], for a number.
    fn numeric_setting(&self, node: NodeNo, name: &str) -> Option<i64> {
        self.setting(node, name)?.parse().ok()
    }
    /// Returns the value of a key on a node, or `None` if the node has no process.
    fn key(&self, node: NodeNo, key: &str) -> Option<KeyValue>;
    /// Returns the state of the network.
    fn paths(&self) -> &Paths;

    /// Returns true if the node's `cluster_state` is `ok`.
    fn state_ok(&self, node: NodeNo) -> Option<bool>;
    /// Returns the text of a node's CLUSTER INFO.
    fn info(&self, node: NodeNo) -> Option<String>;
    /// Returns a node's replies to CLUSTER INFO and CLUSTER NODES, for a transcript.
    fn listing(&self, _node: NodeNo) -> Option<ListingReplies> {
        None
    }
    /// Returns a node's `currentEpoch`.
    fn current_epoch(&self, node: NodeNo) -> Option<u64> {
        info_field(&self.info(node)?, "cluster_current_epoch")?.parse().ok()
    }
    /// Returns a number that changes whenever a node's table or slot map does, or `None` if the
    /// backend does not count changes.
    fn revision(&self, _node: NodeNo) -> Option<u64> {
        None
    }
    /// Returns the number of entries in a node's table.
    fn known_nodes(&self, node: NodeNo) -> Option<usize>;
    /// Returns the entry at `index` in a node's table.
    fn entry(&self, node: NodeNo, index: usize) -> Option<PeerEntry>;
    /// Returns the entry with the given ID in a node's table.
    fn find(&self, node: NodeNo, id: NodeId) -> Option<PeerEntry> {
        peers(self, node).find(|peer| peer.id == id)
    }
    /// Returns a node's entry for itself.
    fn myself(&self, node: NodeNo) -> Option<PeerEntry> {
        peers(self, node).find(|peer| peer.flags.any(Flags::MYSELF))
    }
    /// Returns the owner of a slot in a node's table.
    fn owner(&self, node: NodeNo, slot: Slot) -> Option<NodeId>;
    /// Returns the contiguous slot ranges and their owners, in ascending order. Adjacent ranges
    /// with the same owner are merged.
    fn slot_ranges(&self, node: NodeNo) -> Vec<(Slot, Slot, NodeId)>;
    /// Returns the slot ranges that a node lists as its own.
    fn own_slots(&self, node: NodeNo) -> Vec<(Slot, Slot)> {
        let id = self.myself(node).map(|myself| myself.id);
        let ranges = self.slot_ranges(node).into_iter().filter(|&(.., owner)| Some(owner) == id);
        ranges.map(|(first, last, _)| (first, last)).collect()
    }

    /// Returns true if the node's process is loading a dataset.
    fn is_loading(&self, node: NodeNo) -> bool;
    /// Returns true if the node is a replica whose link to its master is up.
    fn has_master_link(&self, node: NodeNo) -> bool;
    /// Returns true if the node is a replica that is waiting for, or receiving, its master's RDB.
    fn is_syncing(&self, _node: NodeNo) -> bool {
        false
    }
    /// Returns true while the node takes part in an atomic slot migration.
    fn migrates_atomically(&self, _node: NodeNo) -> bool {
        false
    }

    /// Returns the ID by which ASK redirects refer to a node, and the node's treatment of clients.
    /// A node without an admission serves no slots.
    fn admission(&self, _node: NodeNo) -> Option<(NodeIx, Admission)> {
        None
    }
    /// Returns the reason why a node's clients are paused, and the length of the pause as far as it
    /// is known.
    fn client_pause(&self, _node: NodeNo) -> Option<(PauseReason, Span)> {
        None
    }
    /// Returns true if the node is known to keep a client's command waiting because of a pause.
    fn holds_client_command(&self, _node: NodeNo) -> bool {
        false
    }

    /// Returns true if the node has a slot in the migrating state.
    fn is_migrating(&self, _node: NodeNo) -> bool {
        false
    }
    /// Returns true if the node's event loop is blocked. The source of a migration is exempt,
    /// because every MIGRATE blocks it for a round trip.
    fn is_stalled(&self, node: NodeNo) -> bool {
        self.status(node) == ProcessStatus::Blocked && !self.is_migrating(node)
    }
    /// Returns the reply that a PING sent at the given time would have received by now. The default
    /// only knows the present, so callers poll.
    fn ping_reply(&self, node: NodeNo, _sent_at: Time) -> Option<PingReply> {
        (self.status(node) == ProcessStatus::Running).then(|| PingReply::of(self.is_loading(node)))
    }
    /// Returns true if the node is not responding, so its state is unknown.
    fn is_unresponsive(&self, _node: NodeNo) -> bool {
        false
    }
    /// Returns true if a node's process is running and participating in the cluster.
    fn is_up(&self, node: NodeNo) -> bool {
        matches!(self.status(node), ProcessStatus::Running | ProcessStatus::Blocked)
    }
}

/// Returns all entries of a node's table.
pub(crate) fn peers<V: ClusterView + ?Sized>(
    view: &V,
    node: NodeNo,
) -> impl Iterator<Item = PeerEntry> {
    (0..).map_while(move |index| view.entry(node, index))
}

/// Returns the value of the named field in INFO-style text, such as `ok` for the line
/// `cluster_state:ok`.
#[must_use]
pub fn info_field<'t>(info: &'t str, name: &str) -> Option<&'t str> {
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}
