//! The node handshake and the sender ID check on outbound links (§3.8, §5.5).

use crate::bus::{Bus, BusCtx, BusLine, Todo, defect, later};
use crate::config::Config;
use crate::effect::{Ctx, LinkEnd, LinkId, Notice};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{MessageType, Packet};
use sim_core::{Endpoint, Ids, Millis, NodeId};

/// The minimum handshake timeout, which applies if the node timeout is shorter (§1.1).
const MIN_HANDSHAKE_TIMEOUT: Millis = Millis(1_000);

pub(super) fn handshake_timeout(config: &Config) -> Millis {
    config.node_timeout.max(MIN_HANDSHAKE_TIMEOUT)
}

impl Bus {
    /// Starts a handshake with the node at `to`. Returns false if one is already in progress for
    /// the same IP, port and bus port (§3.8.1).
    pub(crate) fn start_handshake(&mut self, ctx: &mut Ctx<'_>, to: Endpoint) -> bool {
        if self.is_handshake_in_progress(ctx.ids, to) {
            return false;
        }
        let peer = self.add_handshake_node(ctx, Flags::HANDSHAKE | Flags::MEET, to);
        self.meet_targets.push(peer);
        true
    }

    fn is_handshake_in_progress(&self, ids: &Ids, to: Endpoint) -> bool {
        if self.table.counts().handshakes == 0 {
            return false;
        }
        self.table.order().iter().any(|&peer| {
            let known = ids.endpoint(self.table.endpoint(peer));
            self.table.flags(peer).any(Flags::HANDSHAKE)
                && (known.ip, known.port, known.cport) == (to.ip, to.port, to.cport)
        })
    }

    /// Returns true if a message of this type from an unknown sender starts a handshake (§5.3.2).
    pub(super) fn starts_handshake(&self, by: MessageType) -> bool {
        match by {
            MessageType::Meet => !defect::ignores_meet(self),
            _ => defect::treats_ping_as_meet(self),
        }
    }

    /// Starts the reverse handshake after a MEET from an unknown node (§5.3.2). Valkey binds the
    /// inbound link to the new entry, so another MEET on that link starts no second handshake.
    pub(super) fn start_reverse_handshake(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        at: Endpoint,
        meet: &Packet,
    ) -> PeerIx {
        let binds_link = later::repeats_meet(self) && !link.is_initiator();
        if binds_link && let Some(peer) = self.inbound_links.peer_of(link) {
            return peer;
        }
        self.todo.add(Todo::SAVE);
        let peer = self.add_handshake_node(ctx, Flags::HANDSHAKE, at);
        if binds_link {
            self.inbound_links.bind(peer, link);
            self.learn_capabilities(peer, meet.gossip.sender_capabilities);
        }
        peer
    }

    /// Adds a node under a random temporary ID, which is replaced when the handshake completes.
    fn add_handshake_node(&mut self, ctx: &mut Ctx<'_>, flags: Flags, at: Endpoint) -> PeerIx {
        let temporary = NodeId::random(&mut self.id_rng);
        let node = ctx.ids.intern(temporary);
        let endpoint = ctx.ids.intern_endpoint(at);
        let ix = self.table.insert(ctx.ids, node, flags, endpoint, ctx.now.millis());
        self.announce(ctx, ix);
        ix
    }

    /// Returns the number of `CLUSTER MEET` targets that have not replied yet.
    #[inline]
    pub(crate) fn pending_meets(&self) -> usize {
        self.meet_targets.len()
    }

    /// Logs the pending `CLUSTER MEET` at `index` and the client that sent it.
    pub(crate) fn log_meet(&self, ctx: &mut BusCtx<'_>, index: usize, client: &str) {
        let at = ctx.ids.endpoint(self.table.endpoint(self.meet_targets[index]));
        self.log(ctx, BusLine::MeetingBegins { at, client });
    }

    /// Completes a pending `CLUSTER MEET` once its target sends a packet under its real ID.
    pub(super) fn complete_meet(&mut self, ctx: &mut BusCtx<'_>, sender: PeerIx) {
        self.meet_targets.retain(|&met| met != sender);
        if later::keeps_meet_flag(self) && self.table.flags(sender).any(Flags::MEET) {
            self.table.clear_flags(sender, Flags::MEET);
            let node = self.id_of(ctx.ids, sender);
            self.log(ctx, BusLine::MeetingEnds { node });
        }
    }

    /// Deletes nodes whose handshake has timed out (§3.8.7).
    pub(super) fn expire_handshakes(&mut self, ctx: &mut BusCtx<'_>) {
        if self.table.counts().handshakes == 0 {
            return;
        }
        let timeout = handshake_timeout(ctx.config);
        let now = ctx.now.millis();

        let mut expired = Vec::new();
        for &peer in self.table.order() {
            let flags = self.table.flags(peer);
            let can_expire =
                flags.any(Flags::HANDSHAKE) && !flags.any(Flags::MYSELF | Flags::NOADDR);
            if can_expire && now - self.table.history(peer).ctime > timeout {
                expired.push(peer);
            }
        }

        for peer in expired {
            self.remove_node(ctx, peer);
        }
    }

    /// Handles the sender ID of a packet on the outbound link to `peer`: completes a handshake, or
    /// drops the address if another node answered. `sender` is the known node with that ID, if any.
    /// Returns true if processing should continue (§5.5).
    pub(super) fn handle_sender_id(
        &mut self,
        ctx: &mut BusCtx<'_>,
        end: &LinkEnd,
        peer: PeerIx,
        sender: Option<PeerIx>,
        packet: &Packet,
    ) -> bool {
        // After the handshake, the ID must be that of the node that was dialled (§5.5.3).
        if !self.table.flags(peer).any(Flags::HANDSHAKE) {
            let expected = self.table.node(peer);
            if packet.sender == expected {
                return true;
            }
            ctx.out.notice(Notice::AddressLost { peer: expected, responder: packet.sender });
            self.mark_noaddr(ctx, peer);
            return false;
        }

        // If the handshake reached a known node, the temporary entry is a duplicate (§3.8.6).
        if let Some(known) = sender {
            self.log(ctx, BusLine::KnownAlready { node: ctx.ids.id(packet.sender) });
            self.update_address(ctx, known, end, packet);
            self.after_decisions(ctx, move |bus, ctx| bus.remove_node(ctx, peer));
            return false;
        }

        self.complete_handshake(ctx, peer, packet);
        true
    }

    /// Replaces the temporary ID with the real one and clears the HANDSHAKE flag (§3.8.4).
    fn complete_handshake(&mut self, ctx: &mut BusCtx<'_>, peer: PeerIx, packet: &Packet) {
        let node = ctx.ids.id(packet.sender);
        self.log(ctx, BusLine::Renamed { from: self.id_of(ctx.ids, peer), to: node });
        ctx.out.notice(Notice::Forgotten(self.table.node(peer)));
        let capabilities = later::capabilities_after_handshake(self, peer, packet);
        self.table.rename(ctx.ids, peer, packet.sender);
        later::note_new_peer(self, peer, capabilities);
        self.log(ctx, BusLine::HandshakeCompleted { node });
        let role = packet.flags.intersection(Flags::MASTER | Flags::REPLICA);
        self.table.clear_flags(peer, Flags::HANDSHAKE);
        self.table.set_flags(peer, role);
        self.announce(ctx, peer);
        self.todo.add(Todo::SAVE);
    }

    /// Flags a node as NOADDR because a different node replied at its address (§5.5.4).
    fn mark_noaddr(&mut self, ctx: &mut BusCtx<'_>, peer: PeerIx) {
        let node = self.id_of(ctx.ids, peer);
        let age = ctx.now.millis() - self.table.history(peer).ctime;
        let flags = self.table.flags(peer).0;
        self.log(ctx, BusLine::SenderIdMismatch { node, age, flags });

        self.table.set_flags(peer, Flags::NOADDR);
        self.set_peer_endpoint(peer, Ids::EMPTY_ENDPOINT);
        self.close_link(ctx, peer);
        self.todo.add(Todo::SAVE);
        later::mark_displaced_node_failing(self, ctx, peer);
    }
}

#[cfg(test)]
mod tests {
    use crate::effect::{Input, LinkLoss};
    use crate::lab::{Lab, endpoint, id};
    use crate::wire::flags::Flags;
    use crate::wire::packet::{Epoch, MessageType};
    use sim_core::Endpoint;

    fn meet(lab: &mut Lab, from: usize, to: usize) {
        lab.act(from, |node, ctx| node.bus.start_handshake(ctx, endpoint(to)));
    }

    #[test]
    fn two_nodes_meet_and_know_each_other_3_8() {
        let mut lab = Lab::alone(2);
        lab.record_debug_lines();
        meet(&mut lab, 0, 1);
        assert_eq!(lab.find(0, 1), None, "the ID should not be known yet");
        lab.run(250);
        for (node, other) in [(0, 1), (1, 0)] {
            let peer = lab.peer(node, other);
            let table = &lab.node(node).bus.table;
            assert_eq!(table.flags(peer), Flags::MASTER);
            assert_eq!(table.len(), 2);
        }
        assert!(lab.logged(0, &format!("Handshake with node {} completed.", id(1))));
        assert!(lab.logged(1, "IP address for this node updated to 10.0.0.2"));
        assert_eq!(lab.count(0, 1, MessageType::Meet), 1);
        assert_eq!(lab.count(1, 0, MessageType::Meet), 0, "only the initiator should send MEET");
        let saved = lab.saved[0].clone().unwrap();
        assert!(saved.contains(&id(1).to_string()));
    }

    #[test]
    fn duplicate_meet_starts_one_handshake_3_8_1() {
        let mut lab = Lab::alone(2);
        assert!(lab.act(0, |node, ctx| node.bus.start_handshake(ctx, endpoint(1))));
        assert!(!lab.act(0, |node, ctx| node.bus.start_handshake(ctx, endpoint(1))));
        assert_eq!(lab.node(0).bus.table.len(), 2);
    }

    #[test]
    fn a_known_node_that_is_met_again_is_not_added_twice_3_8_6() {
        let mut lab = Lab::alone(2);
        meet(&mut lab, 0, 1);
        lab.run(250);
        meet(&mut lab, 0, 1);
        lab.run(250);
        assert_eq!(lab.node(0).bus.table.len(), 2);
        assert_eq!(lab.node(0).bus.table.counts().handshakes, 0);
        let text =
            format!("Handshake: we already know node {}, updating the address if needed.", id(1));
        assert!(lab.logged(0, &text));
    }

    #[test]
    fn meeting_myself_is_a_no_op_9_2_4() {
        let mut lab = Lab::alone(1);
        meet(&mut lab, 0, 0);
        lab.run(250);
        assert_eq!(lab.node(0).bus.table.len(), 1);
        assert_eq!(
            lab.node(0).bus.current_epoch,
            Epoch(0),
            "a node should not collide with itself"
        );
    }

    #[test]
    fn unanswered_handshake_expires_silently_3_8_7() {
        let mut lab = Lab::alone(1);
        let nowhere = Endpoint { cport: 9, ..endpoint(7) };
        lab.act(0, |node, ctx| node.bus.start_handshake(ctx, nowhere));
        lab.node(0).config.node_timeout = sim_core::Millis(300);
        lab.run(1_000);
        assert_eq!(lab.node(0).bus.table.len(), 2, "the timeout should be at least one second");
        lab.run(200);
        assert_eq!(lab.node(0).bus.table.len(), 1);
    }

    #[test]
    fn myself_never_expires_as_handshake_3_8_7() {
        let mut lab = Lab::alone(1);
        let me = lab.peer(0, 0);
        lab.node(0).bus.table.set_flags(me, Flags::HANDSHAKE);
        lab.run(17_000);
        assert_eq!(lab.node(0).bus.table.order(), [me]);
    }

    #[test]
    fn the_rest_of_the_pong_that_ends_a_handshake_is_ignored_3_8_4() {
        let mut lab = Lab::alone(2);
        lab.node(1).bus.current_epoch = Epoch(9);
        meet(&mut lab, 0, 1);
        lab.run_until(200, |lab| lab.find(0, 1).is_some());
        assert_eq!(lab.node(0).bus.current_epoch, Epoch(0));
        let peer = lab.peer(0, 1);
        assert_ne!(lab.node(0).bus.table.pong_received(peer).0, 0);
        assert_eq!(lab.node(0).bus.table.ping_sent(peer).0, 0);
    }

    #[test]
    fn a_lost_meet_is_not_sent_again_3_8_9() {
        assert_eq!(first_messages("6.2.3"), [MessageType::Meet, MessageType::Ping]);
    }

    #[test]
    fn valkey_repeats_a_lost_meet() {
        assert_eq!(first_messages("valkey-8.1"), [MessageType::Meet, MessageType::Meet]);
    }

    /// Returns the first message on each of two successive links to a node that never answers.
    fn first_messages(version: &str) -> Vec<MessageType> {
        let mut lab = Lab::alone(2);
        lab.set_version(sim_core::Version::named(version).unwrap());
        lab.isolate(0);
        meet(&mut lab, 0, 1);
        let mut kinds = Vec::new();
        for _ in 0..2 {
            lab.run(100);
            let peer = lab.handshakes(0)[0];
            let end = lab.outbound(0, peer, 1);
            lab.sent.clear();
            lab.input(0, Input::LinkUp(end));
            kinds.extend(lab.sent.iter().map(|sent| sent.packet.kind));
            lab.input(0, Input::LinkLost(end, LinkLoss::Closed));
        }
        kinds
    }

    #[test]
    fn mismatched_sender_id_sets_noaddr_5_5_4() {
        let mut lab = Lab::formed(3, 0, 3_000);
        lab.run(2_000);
        let peer = lab.peer(0, 1);
        lab.on_bus(1, |bus, ctx| bus.reset_cluster(ctx, true, ""));
        lab.run(4_000);
        let node = lab.nodes[0].as_ref().unwrap();
        let line = node.bus.node_line(&lab.ids, peer);
        assert!(line.starts_with(&format!("{} :0@0 master,noaddr - ", id(1))), "{line}");
        assert!(line.contains(" disconnected"), "{line}");
    }

    #[test]
    fn ping_restores_address_of_noaddr_node_5_6_2() {
        let mut lab = Lab::formed(3, 0, 3_000);
        lab.run(2_000);
        let peer = lab.peer(0, 1);
        lab.on_bus(0, |bus, ctx| bus.mark_noaddr(ctx, peer));
        lab.run(3_000);
        let node = lab.nodes[0].as_ref().unwrap();
        assert!(node.bus.node_line(&lab.ids, peer).contains(" 10.0.0.2:7000@17000 master - "));
        assert!(lab.logged(0, &format!("Address updated for node {}, now 10.0.0.2:7000", id(1))));
    }

    #[test]
    fn new_node_has_only_flags_and_address_2_1() {
        let mut lab = Lab::alone(1);
        let now = lab.now.millis();
        lab.act(0, |node, ctx| node.bus.start_handshake(ctx, endpoint(1)));
        let ix = lab.handshakes(0)[0];
        let table = &lab.node(0).bus.table;
        assert_eq!(table.flags(ix), Flags::HANDSHAKE | Flags::MEET);
        let peer = table.peer(ix);
        assert_eq!((peer.config_epoch, peer.repl_offset), (Epoch(0), 0));
        assert_eq!((peer.slot_count, peer.replica_of()), (0, None));
        assert!(table.ping_sent(ix).is_never() && peer.data_received.is_never());
        assert!(table.pong_received(ix).is_never());
        assert_eq!(table.link(ix), None);
        let history = table.history(ix);
        assert_eq!(history.ctime, now);
        for time in [history.fail_time, history.voted_time, history.orphaned_time] {
            assert!(time.is_never());
        }
        assert!(table.replicas(ix).is_empty() && table.fail_reports(ix).is_empty());
    }

    #[test]
    fn next_cron_connects_and_sends_meet_3_8_2() {
        let mut lab = Lab::alone(2);
        lab.run(50);
        lab.clear_records();
        meet(&mut lab, 0, 1);
        assert_eq!(
            lab.count(0, 1, MessageType::Meet),
            0,
            "MEET should not be sent before the cron runs"
        );
        lab.run(101);
        let first = lab.sent.iter().find(|sent| (sent.from, sent.to) == (0, 1)).unwrap();
        assert_eq!(first.packet.kind, MessageType::Meet);
    }

    #[test]
    fn meet_receiver_connects_back_and_learns_id_3_8_5() {
        let mut lab = Lab::alone(2);
        lab.record_debug_lines();
        meet(&mut lab, 0, 1);
        lab.run_until(200, |lab| lab.count(0, 1, MessageType::Meet) == 1);
        assert_eq!(lab.find(1, 0), None, "the node should still have a temporary ID");
        assert_eq!(lab.handshakes(1).len(), 1);
        lab.run_until(101, |lab| lab.find(1, 0).is_some());
        let packets = lab.sent.iter().filter(|sent| (sent.from, sent.to) == (1, 0));
        let kinds: Vec<MessageType> = packets.map(|sent| sent.packet.kind).collect();
        assert_eq!(kinds[..2], [MessageType::Pong, MessageType::Ping]);
        assert!(lab.logged(1, &format!("Handshake with node {} completed.", id(0))));
    }

    #[test]
    fn gossiped_node_skips_handshake_3_8_8() {
        let mut lab = Lab::alone(3);
        lab.record_debug_lines();
        meet(&mut lab, 0, 1);
        meet(&mut lab, 1, 2);
        lab.run_until(5_000, |lab| lab.find(0, 2).is_some() && lab.find(2, 0).is_some());
        lab.run(200);
        for (one, other) in [(0, 2), (2, 0)] {
            let packets = lab.sent.iter().filter(|sent| (sent.from, sent.to) == (one, other));
            let kinds: Vec<MessageType> = packets.map(|sent| sent.packet.kind).collect();
            assert!(kinds.contains(&MessageType::Ping) && !kinds.contains(&MessageType::Meet));
            let completed = format!("Handshake with node {} completed.", id(other));
            assert!(!lab.logged(one, &completed));
        }
    }
}
