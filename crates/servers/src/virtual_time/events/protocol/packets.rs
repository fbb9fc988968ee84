//! Compares the bus packets of a node with its last known table.

use crate::virtual_time::events::protocol::{ProtocolMonitor, TrackingState};
use sim_core::NodeIx;
use sim_engine::NodeNo;
use sim_engine::codec::bus::decode_known_parts;
use sim_node::{Body, Flags, MessageType, NodeRole, Packet};
use sim_runner::interpreter::info_field;

impl ProtocolMonitor {
    pub(crate) fn on_packet_sent(&mut self, node: NodeNo, bytes: &[u8]) {
        let Some(packet) = self.decode(node, bytes) else { return };
        if packet.kind == MessageType::AuthRequest {
            self.on_votes_requested(node, &packet);
        }
        if self.implies_state_change(node, &packet) {
            self.processes[node.index()].revision += 1;
        }
    }

    pub(crate) fn on_packet_read(&mut self, node: NodeNo, bytes: &[u8]) {
        let Some(packet) = self.decode(node, bytes) else { return };
        let extensions = bytes.get(packet.wire_bytes() as usize..).unwrap_or_default();
        let claim = self.peer_to_forget(node, extensions).or(self.affected_node(node, &packet));
        let clears_pfail =
            packet.kind == MessageType::Pong && self.view(node).suspects(packet.sender);

        let process = &mut self.processes[node.index()];
        process.claims.extend(claim);
        if claim.is_some() || clears_pfail {
            process.revision += 1;
        }

        self.note_unknown_in_gossip(node, &packet);
        self.note_failure_reports(node, &packet);
        if packet.kind == MessageType::AuthAck {
            self.on_vote_received(node, &packet);
        }
    }

    fn decode(&mut self, node: NodeNo, bytes: &[u8]) -> Option<Packet> {
        if self.processes[node.index()].tracking == TrackingState::Off {
            return None;
        }
        let Ok(packet) = decode_known_parts(bytes, &mut self.ids) else {
            self.stop_checking();
            return None;
        };
        self.has_seen_packets |= packet.is_some();
        packet
    }

    /// Stops the checks if a node receives packets, but the driver has not recognised any.
    pub(super) fn check_bus_is_visible(&mut self, node: NodeNo, cluster_info: &str) {
        if self.has_seen_packets {
            return;
        }

        // CLUSTER INFO omits a counter that is zero.
        let counter = info_field(cluster_info, "cluster_stats_messages_ping_received");
        let pings = counter.and_then(|text| text.parse().ok()).unwrap_or(0);
        let initial_pings = *self.processes[node.index()].initial_pings.get_or_insert(pings);
        if pings > initial_pings {
            self.stop_checking();
        }
    }

    /// Returns true if a node's own packet shows that its last table is out of date.
    fn implies_state_change(&self, node: NodeNo, packet: &Packet) -> bool {
        let view = self.view(node);
        if packet.state_ok != view.state_ok() || !self.table_matches_header(node, packet) {
            return true;
        }
        packet.gossip.iter().any(|entry| {
            let is_flagged = view.suspects(entry.node) || view.marks_failed(entry.node);
            let is_new = !view.knows(entry.node) && !entry.flags.any(Flags::HANDSHAKE);
            is_new || entry.flags.is_failing() != is_flagged
        })
    }

    /// Returns the node whose entry a packet may change in the receiver's table.
    fn affected_node(&self, receiver: NodeNo, packet: &Packet) -> Option<NodeIx> {
        if let Body::Update { node, .. } = packet.body {
            return Some(node);
        }

        let process = &self.processes[receiver.index()];
        let may_change_table = if !process.claims.is_empty() {
            // The last table no longer shows whether the packet is a repetition.
            true
        } else if self.view(receiver).knows(packet.sender) {
            !self.table_matches_header(receiver, packet)
        } else {
            // An unknown sender is ignored outside of a handshake (§5.5).
            matches!(packet.kind, MessageType::Meet | MessageType::Pong)
                || process.newly_gossiped_unknown.contains(&packet.sender)
        };
        may_change_table.then_some(packet.sender)
    }

    /// Returns a peer that an extension tells the receiver to forget. That causes no sync.
    fn peer_to_forget(&self, receiver: NodeNo, extensions: &[u8]) -> Option<NodeIx> {
        let mut listed =
            self.forgotten.iter().copied().filter(|&peer| self.view(receiver).knows(peer));
        listed.find(|&peer| {
            String::from_utf8_lossy(extensions).contains(&self.ids.id(peer).to_string())
        })
    }

    /// Returns true if the table of `node` agrees with the header of a packet about its sender.
    fn table_matches_header(&self, node: NodeNo, packet: &Packet) -> bool {
        let view = self.view(node);
        let role = view.role_of(packet.sender);
        if packet.replica_of.is_some() {
            return role == NodeRole::Replica(packet.replica_of);
        }
        role == NodeRole::Master
            && packet.config_epoch == view.config_epoch_of(packet.sender)
            && self.processes[node.index()].listed_slots.get(&packet.sender) == Some(&*packet.slots)
    }

    /// Notes the unlisted nodes in a gossip section, which the receiver may add.
    fn note_unknown_in_gossip(&mut self, node: NodeNo, packet: &Packet) {
        let process = &mut self.processes[node.index()];
        let is_trusted =
            process.listed_slots.contains_key(&packet.sender) || !process.claims.is_empty();
        if !is_trusted {
            return;
        }

        for entry in packet.gossip.iter() {
            if process.listed_slots.contains_key(&entry.node) {
                continue;
            }
            process.newly_gossiped_unknown.insert(entry.node);
            // Gossip about a blacklisted node continues for a minute, and does not merit polls.
            let is_first_mention = process.gossiped_unknown.insert(entry.node);
            if is_first_mention {
                process.revision += 1;
            }
        }
    }
}
