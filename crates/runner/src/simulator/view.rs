//! Reads the state of simulated nodes directly, without any effect on the run.

use std::net::SocketAddr;

use crate::interpreter::{ClusterView, KeyValue, ListingReplies, PeerEntry, PingReply};
use sim_core::{NodeId, NodeIx, Slot, Span, Time};
use sim_engine::{NodeNo, Paths, ProcessStatus, World};
use sim_node::clients::command::{
    AdmissionCache, has_postponed_command, migrates_atomically, pauses_writes,
};
use sim_node::{Admission, Bus, MasterLinkState, Node, PauseReason, PeerIx};
use sim_store::keys::Value;

/// The [`ClusterView`] of a simulated world.
pub struct WorldView<'w>(pub &'w World);

impl WorldView<'_> {
    fn bus(&self, node: NodeNo) -> Option<&Bus> {
        self.0.node(node)?.cluster()
    }

    /// Returns a process in cluster mode, whether or not it has read its nodes.conf yet.
    fn cluster_node(&self, node: NodeNo) -> Option<&Node> {
        self.0.node(node).filter(|server| server.in_cluster_mode())
    }

    /// Builds the entry for a peer. It is inlined so that a condition computes only the fields that
    /// it reads.
    #[inline(always)]
    fn peer(&self, bus: &Bus, ix: PeerIx) -> PeerEntry {
        let ids = self.0.ids();
        let peer = bus.table.peer(ix);
        let endpoint = ids.endpoint(bus.table.endpoint(ix));
        PeerEntry {
            id: bus.id_of(ids, ix),
            address: endpoint.ip.map(|ip| SocketAddr::new(ip, endpoint.port)),
            flags: bus.table.flags(ix),
            master: peer.replica_of().map(|master| bus.id_of(ids, master)),
            config_epoch: peer.config_epoch.0,
            is_connected: bus.table.link(ix).is_some() || ix == bus.myself,
            slot_count: peer.slot_count,
        }
    }
}

impl ClusterView for WorldView<'_> {
    fn exit_reason(&self, node: NodeNo) -> Option<String> {
        self.0.exit_reason(node).map(ToString::to_string)
    }

    fn status(&self, node: NodeNo) -> ProcessStatus {
        self.0.status(node)
    }

    fn address(&self, node: NodeNo) -> SocketAddr {
        self.0.address(node)
    }

    fn id(&self, node: NodeNo) -> Option<NodeId> {
        if self.0.node(node).is_some() {
            return self.bus(node).map(|bus| bus.id_of(self.0.ids(), bus.myself));
        }
        let saved = self.0.disk(node)?.nodes_conf.as_deref().and_then(|text| {
            let myself = text.lines().find(|line| line.contains("myself"))?;
            myself.split(' ').next()?.parse().ok()
        });
        saved.or_else(|| self.0.first_id(node))
    }

    fn node_timeout(&self, node: NodeNo) -> Option<Span> {
        u64::try_from(self.0.node(node)?.config.node_timeout.0).ok().map(Span::millis)
    }

    fn setting(&self, node: NodeNo, name: &str) -> Option<String> {
        self.0.node(node)?.config.get(name)
    }

    fn key(&self, node: NodeNo, key: &str) -> Option<KeyValue> {
        Some(match self.0.node(node)?.keys.get(key.as_bytes()).map(|entry| &entry.value) {
            None => KeyValue::Missing,
            Some(Value::String(value)) => KeyValue::String(value.clone()),
            Some(_) => KeyValue::Other,
        })
    }

    fn paths(&self) -> &Paths {
        self.0.graph()
    }

    fn is_loading(&self, node: NodeNo) -> bool {
        self.0.node(node).is_some_and(|server| server.is_loading())
    }

    fn has_master_link(&self, node: NodeNo) -> bool {
        self.0.node(node).is_some_and(|server| server.replication.upstream.is_connected())
    }

    fn is_syncing(&self, node: NodeNo) -> bool {
        let upstream = self.0.node(node).map(|server| &server.replication.upstream);
        matches!(upstream, Some(MasterLinkState::Transfer { .. }))
    }

    fn migrates_atomically(&self, node: NodeNo) -> bool {
        self.0.node(node).is_some_and(migrates_atomically)
    }

    fn admission(&self, node: NodeNo) -> Option<(NodeIx, Admission)> {
        let bus = self.bus(node)?;
        let admission =
            self.0.node(node)?.current_admission(self.0.ids(), &mut AdmissionCache::default())?;
        Some((bus.table.node(bus.myself), admission))
    }

    fn client_pause(&self, node: NodeNo) -> Option<(PauseReason, Span)> {
        let server = self.0.node(node).filter(|server| pauses_writes(server))?;
        server.client_pause(self.0.clock(node).millis())
    }

    fn holds_client_command(&self, node: NodeNo) -> bool {
        self.0.node(node).is_some_and(has_postponed_command)
    }

    fn is_stalled(&self, node: NodeNo) -> bool {
        self.0.is_stalled(node)
    }

    fn ping_reply(&self, node: NodeNo, sent_at: Time) -> Option<PingReply> {
        let has_replied = match self.0.status(node) {
            ProcessStatus::Running => true,
            // A server replies between two steps of a load, but not between those of a flush, which
            // are stalls.
            ProcessStatus::Blocked => {
                !self.0.is_stalled(node) && self.0.busy_since(node) > Some(sent_at)
            }
            _ => false,
        };
        has_replied.then(|| PingReply::of(self.is_loading(node)))
    }

    fn is_migrating(&self, node: NodeNo) -> bool {
        self.bus(node).is_some_and(|bus| !bus.slots.migrating.is_empty())
    }

    fn state_ok(&self, node: NodeNo) -> Option<bool> {
        Some(self.cluster_node(node)?.cluster().is_some_and(|bus| bus.state_ok))
    }

    fn info(&self, node: NodeNo) -> Option<String> {
        Some(self.bus(node)?.info_text())
    }

    fn listing(&self, node: NodeNo) -> Option<ListingReplies> {
        let nodes = self.bus(node)?.nodes_text(self.0.ids());
        Some(ListingReplies { info: self.0.node(node)?.cluster_info_text(), nodes })
    }

    fn current_epoch(&self, node: NodeNo) -> Option<u64> {
        Some(self.bus(node)?.current_epoch.0)
    }

    fn revision(&self, node: NodeNo) -> Option<u64> {
        Some(self.bus(node).map_or(0, |bus| bus.table.revision() + bus.slots.revision()))
    }

    fn known_nodes(&self, node: NodeNo) -> Option<usize> {
        Some(self.cluster_node(node)?.cluster().map_or(0, |bus| bus.table.len()))
    }

    #[inline]
    fn entry(&self, node: NodeNo, index: usize) -> Option<PeerEntry> {
        let bus = self.bus(node)?;
        Some(self.peer(bus, *bus.table.order().get(index)?))
    }

    #[inline(always)]
    fn find(&self, node: NodeNo, id: NodeId) -> Option<PeerEntry> {
        let bus = self.bus(node)?;
        Some(self.peer(bus, bus.table.find_id(self.0.ids(), id)?))
    }

    fn myself(&self, node: NodeNo) -> Option<PeerEntry> {
        let bus = self.bus(node)?;
        Some(self.peer(bus, bus.myself))
    }

    fn owner(&self, node: NodeNo, slot: Slot) -> Option<NodeId> {
        let bus = self.bus(node)?;
        Some(bus.id_of(self.0.ids(), bus.slots.owner(slot)?))
    }

    fn own_slots(&self, node: NodeNo) -> Vec<(Slot, Slot)> {
        let myself = self.bus(node).map(|bus| bus.table.peer(bus.myself));
        let owner = myself.filter(|myself| myself.slot_count > 0);
        owner.map_or(Vec::new(), |myself| myself.slots.runs().collect())
    }

    fn slot_ranges(&self, node: NodeNo) -> Vec<(Slot, Slot, NodeId)> {
        let Some(bus) = self.bus(node) else { return Vec::new() };
        let with_id = |(first, last, owner)| (first, last, bus.id_of(self.0.ids(), owner));
        bus.slots.ranges().map(with_id).collect()
    }
}

/// Returns true if a server is loading its data, or is waiting for or receiving its master's RDB.
#[doc(hidden)]
#[must_use]
pub fn is_loading_or_syncing(server: &Node) -> bool {
    use sim_node::HandshakeStep::{Psync, RdbChannel};

    // A master replies to PSYNC only once it can fork.
    server.is_loading()
        || matches!(
            server.replication.upstream,
            MasterLinkState::Transfer { .. }
                | MasterLinkState::Handshake { step: Psync | RdbChannel, .. }
        )
}
