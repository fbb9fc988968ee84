//! Packet processing, in the same order as `clusterProcessPacket` (§5).
//!
//! 1. **The header is applied first**, whatever the type of the packet. If the sender is known, the
//!    packet shows that it is alive, and may raise `currentEpoch` and the sender's config epoch
//!    (`note_header`, §5.1).
//! 2. **PING and MEET are answered with a PONG**, even if the sender is unknown. Only MEET makes the
//!    receiver add an unknown sender (`receive_ping`, §5.3).
//! 3. **On an outbound link, the sender's ID is checked.** That completes a handshake, or reveals
//!    that another node has taken the address. A PONG there answers the pending ping
//!    (`receive_heartbeat`, §5.5, §5.6.3).
//! 4. **A heartbeat from a known node updates the receiver's view**: first the sender's role, then
//!    its slots, and last its gossip (`merge_view`, §5.6).
//! 5. **Other types have their own modules**: FAIL in `failure`, UPDATE in `claims`, votes in `vote`
//!    and MFSTART in `manual_failover` (§5.10).
//!
//! This file follows Redis 6.2.3. In that release, every call into `later` (newer releases),
//! `defect` (injected bugs) or `proposed` (unreleased fixes) returns `false` or `None`, or has no
//! effect on the protocol.

use crate::bus::{Bus, BusCtx, BusLine, Todo, defect, later, proposed};
use crate::effect::LinkEnd;
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{Body, MessageType, Packet};

/// A pub/sub message from another node, to be delivered to local subscribers (§4.7).
pub(crate) enum Publication<'p> {
    Global { channel: &'p [u8], message: &'p [u8] },
    Sharded { channel: &'p [u8], message: &'p [u8] },
}

impl Bus {
    /// Processes a packet (§5.1). If the packet contains a pub/sub message, returns that message
    /// for delivery.
    pub(crate) fn receive<'p>(
        &mut self,
        ctx: &mut BusCtx<'_>,
        end: &LinkEnd,
        packet: &'p Packet,
    ) -> Option<Publication<'p>> {
        self.messages_received[packet.type_number()] += 1;
        later::count_received_bytes(self, packet);
        self.log(ctx, BusLine::Processing { packet });
        // Redis 6.2 discards a heartbeat with extensions, because its length is unexpected.
        if packet.gossip.has_extensions() && !later::parses_extensions(self) {
            return None;
        }

        let sender = later::sender_by_link(self, end).or_else(|| self.table.find(packet.sender));
        // Every packet from a known node updates that node's entry, whatever its type.
        if let Some(sender) = sender {
            if proposed::drops_stale_packets(self) {
                let is_stale = proposed::track_packet_order(self, sender, packet);
                if is_stale {
                    return None;
                }
            }
            if later::tracks_inbound_links(self) {
                self.note_inbound_link(ctx, end, sender);
            }
            self.note_header(ctx, sender, packet);
        }

        // UPDATE and the failover messages are only accepted from known senders.
        match (packet.kind, sender, &packet.body) {
            (MessageType::Ping | MessageType::Meet, ..) => {
                self.receive_ping(ctx, *end, sender, packet)
            }
            (MessageType::Pong, ..) => self.receive_heartbeat(ctx, end, sender, packet),
            (MessageType::Fail, ..) => self.receive_fail(ctx, sender, packet),
            (MessageType::Update, Some(_), _) => self.receive_update(ctx, packet),
            (MessageType::AuthRequest, Some(sender), _) => self.vote(ctx, sender, packet),
            (MessageType::AuthAck, Some(sender), _) => self.vote_received(ctx, sender, packet),
            (_, Some(sender), &Body::Nack { epoch, reason }) => {
                later::receive_nack(self, ctx, sender, epoch, reason);
            }
            (MessageType::MfStart, Some(sender), _) => self.receive_mfstart(ctx, end.id, sender),
            (_, None, Body::Publish { .. }) if later::ignores_unknown_publishers(self) => {}
            (MessageType::Publish, _, Body::Publish { channel, message }) => {
                return Some(Publication::Global { channel, message });
            }
            // This combination represents PUBLISHSHARD.
            (MessageType::Module, _, Body::Publish { channel, message }) => {
                return Some(Publication::Sharded { channel, message });
            }
            _ => {}
        }
        None
    }

    /// Processes the common header of a packet from a known sender (§5.1.4, §5.1.5).
    fn note_header(&mut self, ctx: &mut BusCtx<'_>, sender: PeerIx, packet: &Packet) {
        // Any packet shows that the sender is alive.
        self.table.set_data_received(sender, ctx.now.millis());
        later::note_capabilities(self, sender, packet);
        if self.table.flags(sender).any(Flags::HANDSHAKE) {
            return;
        }

        if packet.current_epoch > self.current_epoch && !defect::ignores_current_epoch(self) {
            self.set_current_epoch(ctx, packet.current_epoch);
        }
        if self.has_new_config_epoch(sender, packet) {
            self.set_config_epoch(ctx, sender, packet.config_epoch);
            self.todo.add(Todo::SAVE | Todo::FSYNC);
            later::abandon_stale_election(self, ctx, sender);
        }

        later::note_master_failed_flag(self, sender, packet);
        self.table.set_repl_offset(sender, packet.offset);
        self.note_paused_offset(ctx, sender, packet);
    }

    /// Returns true if the header raises the sender's config epoch (§5.1.5).
    #[inline]
    fn has_new_config_epoch(&self, sender: PeerIx, packet: &Packet) -> bool {
        let known = self.table.peer(sender).config_epoch;
        if packet.config_epoch > known {
            let is_from_master = packet.replica_of.is_none();
            return is_from_master || !later::ignores_replica_claims(self);
        }
        packet.config_epoch < known && defect::accepts_older_config_epoch(self)
    }

    /// Handles PING and MEET (§5.3). `sender` is `None` if the packet comes from an unknown node.
    fn receive_ping(
        &mut self,
        ctx: &mut BusCtx<'_>,
        end: LinkEnd,
        sender: Option<PeerIx>,
        packet: &Packet,
    ) {
        self.log(ctx, BusLine::PingBegins { by: end.peer });
        self.learn_my_address(ctx, &end, packet.kind);

        if let Some(sender) = sender {
            if packet.kind == MessageType::Meet && later::repeats_meet(self) {
                self.receive_repeated_meet(ctx, sender);
            }
        } else if self.starts_handshake(packet.kind) {
            let endpoint = Bus::sender_endpoint(ctx.ids, &end, packet);
            let newcomer = self.start_reverse_handshake(ctx, end.id, endpoint, packet);
            let trusted_sender =
                if later::trusts_gossip_in_meet(self) { Some(newcomer) } else { None };
            self.merge_gossip(ctx, trusted_sender, packet);
        }

        // The PONG is built before the sender's role, slots and gossip are applied (§5.2).
        self.after_decisions_with(ctx, packet, move |bus, ctx, packet| {
            bus.send_pong(ctx, end.id, sender, packet);
            bus.receive_heartbeat(ctx, &end, sender, packet);
        });
    }

    /// The common handler for PING, MEET and PONG (§5.5, §5.6).
    fn receive_heartbeat(
        &mut self,
        ctx: &mut BusCtx<'_>,
        end: &LinkEnd,
        sender: Option<PeerIx>,
        packet: &Packet,
    ) {
        let line = match packet.kind {
            MessageType::Ping => BusLine::PingReceived { by: end.peer },
            _ => BusLine::PongReceived { by: end.peer },
        };
        self.log(ctx, line);
        if let Some(sender) = sender {
            self.complete_meet(ctx, sender);
        }

        // On an outbound link, the packet must come from the node that was dialled (§5.5).
        if let Some(peer) = end.peer {
            let is_expected_node = self.handle_sender_id(ctx, end, peer, sender, packet);
            if !is_expected_node {
                return;
            }
        }

        // Update the sender's NOFAILOVER flag and address (§5.6.1, §5.6.2).
        if let Some(sender) = sender {
            let changed = self.set_nofailover(sender, packet.flags.any(Flags::NOFAILOVER));
            if changed {
                later::save_nofailover_change(self, ctx.config);
            }
            if packet.kind == MessageType::Ping && !self.table.flags(sender).any(Flags::HANDSHAKE) {
                self.update_address(ctx, sender, end, packet);
            }
        }

        // Only a PONG on the outbound link answers this node's ping (§5.6.3).
        if let Some(peer) = end.peer
            && packet.kind == MessageType::Pong
        {
            self.receive_pong(ctx, peer);
        }

        if let Some(sender) = sender
            && !proposed::ignores_own_heartbeat(self, sender)
        {
            self.after_decisions_with(ctx, packet, move |bus, ctx, packet| {
                bus.merge_view(ctx, sender, packet)
            });
        }
    }

    /// Applies a known sender's role, slots, gossip and extensions (§5.6).
    fn merge_view(&mut self, ctx: &mut BusCtx<'_>, sender: PeerIx, packet: &Packet) {
        let was_replica = self.table.flags(sender).is_replica();
        let is_accepted = self.change_role(ctx, sender, packet);
        if !is_accepted {
            return;
        }
        if let Some(top) = later::grandmaster_after_heartbeat(self) {
            self.follow_grandmaster(ctx, top);
        }

        // Each step may make a decision, which the node applies before the next step runs.
        self.after_decisions_with(ctx, packet, move |bus, ctx, packet| {
            bus.compare_claim(ctx, sender, was_replica, packet)
        });
        self.after_decisions_with(ctx, packet, move |bus, ctx, packet| {
            bus.merge_gossip(ctx, Some(sender), packet)
        });
        self.after_decisions_with(ctx, packet, move |bus, ctx, packet| {
            later::apply_extensions(bus, ctx, sender, packet)
        });
    }
}

#[cfg(test)]
mod tests {
    use crate::effect::Input;
    use crate::lab::{CLIENT, Lab, endpoint, id};
    use crate::wire::flags::Flags;
    use crate::wire::packet::{Body, Epoch, MessageType};
    use crate::wire::section::Gossip;
    use sim_core::{Defect, Endpoint, Millis, Rule, Version, args};

    #[test]
    fn higher_current_epoch_is_adopted_without_save_5_1_5() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        lab.clear_records();
        let mut ping = lab.message(1, MessageType::Ping);
        ping.current_epoch = Epoch(40);
        lab.deliver(0, 1, &ping);
        assert_eq!(lab.node(0).bus.current_epoch, Epoch(40));
        assert!(lab.saves.iter().all(|(node, _)| *node != 0));
        ping.current_epoch = Epoch(5);
        lab.deliver(0, 1, &ping);
        assert_eq!(lab.node(0).bus.current_epoch, Epoch(40), "the epoch should never decrease");
    }

    #[test]
    fn rule_drops_out_of_order_packets() {
        let fixed = Version::default().with(Rule::IgnoreStaleMessages);
        for (rules, epoch, pong, is_accepted) in [
            (Version::default(), 9, 9, true),
            (fixed, 9, 0, false),
            (fixed, 0, 9, false),
            (fixed, 0, 0, true),
        ] {
            let mut lab = Lab::formed(3, 0, 15_000);
            lab.set_version(rules);
            lab.run(300);
            let mut old = lab.message(1, MessageType::Ping);
            old.gossip.clear();
            old.gossip.push(Gossip { pong_received: 1, ..lab.gossip(3, Flags::MASTER) });
            let mut new = old.clone();
            new.gossip.clear();
            new.gossip.push(Gossip { pong_received: 1 + pong, ..lab.gossip(3, Flags::MASTER) });
            new.current_epoch = new.current_epoch.max(Epoch(epoch));
            new.config_epoch = new.config_epoch.max(Epoch(epoch));
            lab.deliver(0, 1, &new);
            lab.isolate(0);
            lab.run(50);
            lab.deliver(0, 1, &old);
            let sender = lab.peer(0, 1);
            let received_at = lab.node(0).bus.table.peer(sender).data_received;
            assert_eq!(received_at == lab.now.millis(), is_accepted, "{epoch} {pong}");
        }
    }

    #[test]
    fn defect_ignores_higher_current_epoch_5_1_5() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        lab.inject_defects([Defect::EpochsAreNotLearned]);
        let mut ping = lab.message(1, MessageType::Ping);
        ping.current_epoch = Epoch(40);
        lab.deliver(0, 1, &ping);
        assert_eq!(lab.node(0).bus.current_epoch, Epoch(3));
    }

    #[test]
    fn lower_config_epoch_is_ignored_5_1_5() {
        for (inject, epoch) in [(false, Epoch(2)), (true, Epoch(1))] {
            let mut lab = Lab::formed(3, 0, 15_000);
            lab.run(300);
            lab.inject_defects(inject.then_some(Defect::OldEpochsAreBelieved));
            let mut ping = lab.message(1, MessageType::Ping);
            ping.config_epoch = Epoch(1);
            lab.deliver(0, 1, &ping);
            let sender = lab.peer(0, 1);
            assert_eq!(lab.node(0).bus.table.peer(sender).config_epoch, epoch);
        }
    }

    #[test]
    fn a_greater_config_epoch_is_saved_at_once_5_1_5() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        lab.clear_records();
        let peer = lab.peer(0, 1);
        let mut ping = lab.message(1, MessageType::Ping);
        ping.config_epoch = Epoch(40);
        lab.deliver(0, 1, &ping);
        assert_eq!(lab.node(0).bus.table.peer(peer).config_epoch, Epoch(40));
        assert_eq!(lab.saves, [(0, true)]);
        ping.config_epoch = Epoch(3);
        lab.deliver(0, 1, &ping);
        assert_eq!(
            lab.node(0).bus.table.peer(peer).config_epoch,
            Epoch(40),
            "the epoch should never decrease"
        );
    }

    #[test]
    fn unknown_sender_gets_pong_but_changes_nothing_5_3_3() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        lab.clear_records();
        let before = lab.node(0).bus.messages_received;
        let mut ping = lab.message(1, MessageType::Ping);
        ping.sender = lab.ids.intern(id(77));
        ping.current_epoch = Epoch(40);
        lab.deliver(0, 1, &ping);
        assert_eq!(lab.node(0).bus.current_epoch, Epoch(3));
        assert_eq!(lab.count(0, 1, MessageType::Pong), 1);
        assert_eq!(
            lab.node(0).bus.messages_received[0],
            before[0] + 1,
            "the packet should be counted (§5.1.1)"
        );
    }

    #[test]
    fn publish_from_unknown_sender_is_dropped_since_redis_7() {
        for (version, sender, is_delivered) in
            [("6.2.14", 77, true), ("redis-7.0", 77, false), ("redis-7.0", 1, true)]
        {
            let mut lab = Lab::formed(2, 0, 15_000);
            lab.run(300);
            lab.set_version(Version::named(version).unwrap());
            lab.input(0, Input::Command(CLIENT, args(["SUBSCRIBE", "news"]).into()));
            let before = lab.replies.len();

            let mut packet = lab.message(1, MessageType::Publish);
            packet.sender = lab.ids.intern(id(sender));
            packet.body = Body::Publish { channel: b"news".to_vec(), message: Vec::new() };
            lab.deliver(0, 1, &packet);
            assert_eq!(lab.replies.len() > before, is_delivered, "{version}");
        }
    }

    #[test]
    fn any_packet_is_a_sign_of_life_5_1_4() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        lab.isolate(0);
        let peer = lab.peer(0, 2);
        for kind in [MessageType::Pong, MessageType::Publish, MessageType::Update] {
            lab.run(50);
            let packet = lab.message(2, kind);
            lab.deliver(0, 1, &packet);
            let now = lab.now.millis();
            assert_eq!(lab.node(0).bus.table.peer(peer).data_received, now);
        }
    }

    #[test]
    fn the_answer_is_built_before_the_packet_is_applied_5_2() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        lab.clear_records();
        let mut ping = lab.message(1, MessageType::Ping);
        ping.config_epoch = Epoch(9);
        ping.slots = crate::lab::share(0, 3);
        lab.deliver(0, 1, &ping);
        assert!(!lab.node(0).bus.is_master(), "the claim should have taken every slot");
        let pong = lab.sent.iter().find(|sent| sent.from == 0 && sent.to == 1).unwrap();
        assert_eq!(pong.packet.kind, MessageType::Pong);
        assert!(pong.packet.flags.is_master());
        assert_eq!(pong.packet.slots, crate::lab::share(0, 3));
        assert_eq!(
            pong.packet.current_epoch,
            Epoch(3),
            "epochs should be updated before the reply (§5.1.5)"
        );
    }

    #[test]
    fn only_pong_on_outbound_link_counts_15_4() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        lab.isolate(0);
        let peer = lab.peer(0, 1);
        let now = lab.now.millis();
        lab.node(0).bus.table.set_ping_sent(peer, now);
        lab.run(50);
        let pong = lab.message(1, MessageType::Pong);
        lab.deliver(0, 1, &pong);
        assert_eq!(lab.node(0).bus.table.ping_sent(peer), now);
        lab.deliver_as_reply(0, 1, &pong);
        assert!(lab.node(0).bus.table.ping_sent(peer).is_never());
        let now = lab.now.millis();
        assert_eq!(lab.node(0).bus.table.pong_received(peer), now);
    }

    #[test]
    fn meet_from_unknown_node_ignores_its_gossip_3_8_3() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        let mut meet = lab.message(1, MessageType::Meet);
        meet.sender = lab.ids.intern(id(77));
        let entry = lab.gossip(78, Flags::MASTER);
        meet.gossip.push(Gossip { pong_received: 1, ..entry });
        lab.deliver(0, 1, &meet);
        assert_eq!(lab.node(0).bus.table.len(), 4);
        let peer = lab.handshakes(0)[0];
        let node = lab.nodes[0].as_ref().unwrap();
        let line = node.bus.node_line(&lab.ids, peer);
        assert!(line.contains(" 10.0.0.2:7000@17000 handshake - 0 0 0 disconnected"), "{line}");
    }

    #[test]
    fn only_meet_starts_a_handshake_3_8_3() {
        let (meet, ping) = (MessageType::Meet, MessageType::Ping);
        let one_sided = Some(Defect::MeetingsAreOneSided);
        let easy = Some(Defect::PingsIntroduce);
        for (defect, kind, is_met) in
            [(None, meet, true), (one_sided, meet, false), (None, ping, false), (easy, ping, true)]
        {
            let mut lab = Lab::formed(3, 0, 15_000);
            lab.run(300);
            lab.inject_defects(defect);
            let mut packet = lab.message(1, kind);
            packet.sender = lab.ids.intern(id(77));
            lab.deliver(0, 1, &packet);
            assert_eq!(lab.handshakes(0).len(), usize::from(is_met), "{defect:?}");
        }
    }

    #[test]
    fn meet_gossip_updates_known_nodes_5_3_2() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        lab.isolate(0);
        let (healthy, failing) = (lab.peer(0, 1), lab.peer(0, 2));
        let second = lab.now.secs() as u32;
        let now = lab.now.millis();
        let table = &mut lab.node(0).bus.table;
        table.set_pong_received(healthy, Millis(now.0 - 9_000));
        table.set_ping_sent(healthy, Millis::NEVER);
        table.set_flags(failing, Flags::PFAIL);
        let mut meet = lab.message(1, MessageType::Meet);
        meet.sender = lab.ids.intern(id(77));
        let known = lab.gossip(1, Flags::MASTER);
        let mut moved = lab.gossip(2, Flags::MASTER);
        moved.endpoint = lab.ids.intern_endpoint(Endpoint { port: 7_777, ..endpoint(2) });
        meet.gossip.clear();
        meet.gossip.push(Gossip { pong_received: second, ..known });
        meet.gossip.push(moved);
        lab.deliver(0, 1, &meet);
        let pong = lab.node(0).bus.table.pong_received(healthy);
        assert_eq!(pong, Millis(i64::from(second) * 1_000));
        assert!(lab.line(0, 2).contains(" 10.0.0.3:7777@17000 "), "{}", lab.line(0, 2));
    }

    #[test]
    fn nofailover_flag_is_copied_5_6_1() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        let peer = lab.peer(0, 1);
        for flag in [true, false] {
            let mut ping = lab.message(1, MessageType::Ping);
            if flag {
                ping.flags |= Flags::NOFAILOVER;
            }
            lab.deliver(0, 1, &ping);
            assert_eq!(lab.node(0).bus.table.flags(peer).any(Flags::NOFAILOVER), flag);
        }
    }

    #[test]
    fn role_is_applied_before_gossip_5_6_9() {
        for (role, counts) in [(Flags::MASTER, true), (Flags::REPLICA, false)] {
            let mut lab = Lab::formed(3, 0, 15_000);
            lab.run(300);
            let about = lab.peer(0, 2);
            let mut ping = lab.message(1, MessageType::Ping);
            ping.flags = role;
            if role == Flags::REPLICA {
                ping.replica_of = Some(lab.ids.intern(id(0)));
            }
            let entry = lab.gossip(2, Flags::MASTER | Flags::PFAIL);
            ping.gossip.push(entry);
            lab.deliver(0, 1, &ping);
            assert_eq!(lab.node(0).bus.table.is_reported(about), counts, "{role}");
        }
    }

    #[test]
    fn packets_are_logged_at_debug_level_13_2() {
        let mut lab = Lab::formed(2, 0, 15_000);
        lab.record_debug_lines();
        lab.run(300);
        lab.clear_records();
        let ping = lab.message(1, MessageType::Ping);
        lab.deliver(0, 1, &ping);
        let logged: Vec<&str> =
            lab.lines.iter().filter(|l| l.node == 0).map(|l| l.text.as_str()).collect();
        assert_eq!(
            logged,
            [
                "--- Processing packet of type 0, 2256 bytes",
                "Ping packet received: (nil)",
                "ping packet received: (nil)",
            ]
        );
    }
}
