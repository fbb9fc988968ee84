//! Packet processing, in the same order as `clusterProcessPacket` (§5).

use crate::bus::bytes::COUNTS_BYTES;
use crate::bus::{Bus, BusCtx, BusLine, Todo};
use crate::effect::LinkEnd;
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{Body, MessageType, Packet};
use sim_store::rules::{Defect, Rule};

/// A pub/sub message from another node, to be delivered to local subscribers (§4.7).
pub(crate) enum Publication<'p> {
    Global { channel: &'p [u8], message: &'p [u8] },
    Sharded { channel: &'p [u8], message: &'p [u8] },
}

impl Bus {
    /// Returns true if the packet predates one that was already processed
    /// (`old-messages-are-dropped`).
    ///
    /// A packet is stale if its `currentEpoch` is below the sender's known config epoch, or if it
    /// gossips an older pong time than the same sender did before.
    fn is_outdated(&mut self, sender: PeerIx, packet: &Packet) -> bool {
        if !self.rules.version.has(Rule::OldMessagesAreDropped) {
            return false;
        }
        if let Some(master) = packet.replica_of {
            let told = self.told_epochs.entry(master).or_default();
            *told = packet.config_epoch.max(*told);
        }
        let told = self.told_epochs.get(&packet.sender).copied().unwrap_or_default();
        let mut is_old = packet.current_epoch < self.table.peer(sender).config_epoch.max(told);
        for said in packet.gossip.iter().filter(|said| said.pong_received > 0) {
            let newest = self.newest_pongs.entry((packet.sender, said.node)).or_default();
            is_old |= said.pong_received < *newest;
            *newest = said.pong_received.max(*newest);
        }
        is_old
    }

    /// Processes a packet (§5.1). Returns the pub/sub message to deliver, if it carries one.
    pub(crate) fn receive<'p>(
        &mut self,
        ctx: &mut BusCtx<'_>,
        end: &LinkEnd,
        packet: &'p Packet,
    ) -> Option<Publication<'p>> {
        self.received[packet.number()] += 1;
        if COUNTS_BYTES.is_in(ctx.config.version.release()) {
            self.bytes.received.add(packet);
        }
        self.log(ctx, BusLine::Processing { packet });
        let sender = self.table.find(packet.sender);
        if let Some(sender) = sender {
            if self.is_outdated(sender, packet) {
                return None;
            }
            self.note_header(ctx, sender, packet);
        }
        match (packet.kind, sender, &packet.body) {
            (MessageType::Ping | MessageType::Meet, ..) => {
                self.receive_ping(ctx, *end, sender, packet)
            }
            (MessageType::Pong, ..) => self.receive_heartbeat(ctx, end, sender, packet),
            (MessageType::Fail, ..) => self.receive_fail(ctx, sender, packet),
            (MessageType::Update, Some(_), _) => self.receive_update(ctx, packet),
            (MessageType::AuthRequest, Some(sender), _) => self.vote(ctx, sender, packet),
            (MessageType::AuthAck, Some(sender), _) => self.vote_received(ctx, sender, packet),
            (MessageType::MfStart, Some(sender), _) => {
                self.manual_failover_asked(ctx, end.id, sender)
            }
            (MessageType::Publish, _, Body::Publish { channel, message }) => {
                return Some(Publication::Global { channel, message });
            }
            (MessageType::Module, _, Body::Publish { channel, message }) => {
                return Some(Publication::Sharded { channel, message });
            }
            _ => {}
        }
        None
    }

    /// Applies the header fields that every packet from a known sender carries (§5.1.4, §5.1.5).
    fn note_header(&mut self, ctx: &mut BusCtx<'_>, sender: PeerIx, packet: &Packet) {
        let peer = self.table.peer_mut(sender);
        peer.data_received = ctx.now.millis();
        if self.table.flags(sender).any(Flags::HANDSHAKE) {
            return;
        }
        if packet.current_epoch > self.current_epoch
            && !self.rules.defects.has(Defect::EpochsAreNotLearned)
        {
            self.set_current_epoch(ctx, packet.current_epoch);
        }
        let known = self.table.peer(sender).config_epoch;
        let is_its_own =
            packet.replica_of.is_none() || !self.rules.version.has(Rule::ReplicasClaimNothing);
        if packet.config_epoch > known && is_its_own
            || packet.config_epoch < known && self.rules.defects.has(Defect::OldEpochsAreBelieved)
        {
            self.set_config_epoch(ctx, sender, packet.config_epoch);
            self.todo.add(Todo::SAVE | Todo::FSYNC);
            self.note_rival(ctx, sender, packet.config_epoch);
        }
        self.note_sibling(sender, packet);
        self.table.peer_mut(sender).repl_offset = packet.offset;
        self.note_paused_offset(ctx, sender, packet);
    }

    /// Handles PING and MEET. The PONG is built before the sender's role, slots and gossip are applied (§5.2, §5.3).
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
            self.note_ping(ctx, &end, sender, packet.kind);
        } else if self.is_introduced(packet.kind) {
            let at = Bus::sender_endpoint(ctx.ids, &end, packet);
            let stranger = self.meet_back(ctx, at);
            let is_trusted = self.rules.version.has(Rule::MeetingsIntroduceOthers);
            self.merge_gossip(ctx, is_trusted.then_some(stranger), packet);
        }
        self.then_with(ctx, packet, move |bus, ctx, packet| {
            bus.send_heartbeat(ctx, end.id, end.peer, MessageType::Pong);
            bus.receive_heartbeat(ctx, &end, sender, packet);
        });
    }

    /// Runs the processing that PING, MEET and PONG share (§5.5, §5.6).
    fn receive_heartbeat(
        &mut self,
        ctx: &mut BusCtx<'_>,
        end: &LinkEnd,
        sender: Option<PeerIx>,
        packet: &Packet,
    ) {
        let by = end.peer;
        let line = match packet.kind {
            MessageType::Ping => BusLine::PingReceived { by },
            _ => BusLine::PongReceived { by },
        };
        self.log(ctx, line);
        if let Some(sender) = sender {
            self.end_meeting(ctx, sender);
        }
        if let Some(peer) = end.peer
            && !self.identify(ctx, end, peer, sender, packet)
        {
            return;
        }
        if let Some(sender) = sender {
            // Update the sender's NOFAILOVER flag and address (§5.6.1, §5.6.2).
            self.set_nofailover(sender, packet.flags.any(Flags::NOFAILOVER));
            if packet.kind == MessageType::Ping && !self.table.flags(sender).any(Flags::HANDSHAKE) {
                self.update_address(ctx, sender, end, packet);
            }
        }
        if let (Some(peer), MessageType::Pong) = (end.peer, packet.kind) {
            self.receive_pong(ctx, peer);
        }
        let is_mine = sender == Some(self.myself);
        if let Some(sender) = sender
            && !(is_mine && self.rules.version.has(Rule::OwnMessagesAreDropped))
        {
            self.then_with(ctx, packet, move |bus, ctx, packet| {
                bus.merge_view(ctx, sender, packet)
            });
        }
    }

    /// Applies a known sender's role, slots, gossip and extensions (§5.6).
    fn merge_view(&mut self, ctx: &mut BusCtx<'_>, sender: PeerIx, packet: &Packet) {
        if !self.change_role(ctx, sender, packet) {
            return;
        }
        self.then_with(ctx, packet, move |bus, ctx, packet| bus.compare_claim(ctx, sender, packet));
        self.then_with(ctx, packet, move |bus, ctx, packet| {
            bus.merge_gossip(ctx, Some(sender), packet)
        });
        self.then_with(ctx, packet, move |bus, ctx, packet| {
            if bus.rules.version.has(Rule::ForgetTravels) {
                bus.forget_as_told(ctx, packet);
            }
            bus.learn_shard(sender, packet);
            bus.learn_names(sender, packet);
        });
    }
}

#[cfg(test)]
mod tests {
    use crate::lab::{Lab, endpoint, id};
    use crate::wire::flags::Flags;
    use crate::wire::packet::{Epoch, MessageType};
    use crate::wire::section::Gossip;
    use sim_store::id::Endpoint;
    use sim_store::rules::{Defect, Rule, Version};
    use sim_store::time::Millis;

    #[test]
    fn a_known_sender_raises_my_epoch_without_a_save_5_1_5() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        lab.forget_records();
        let mut ping = lab.message(1, MessageType::Ping);
        ping.current_epoch = Epoch(40);
        lab.hear(0, 1, &ping);
        assert_eq!(lab.node(0).bus.current_epoch, Epoch(40));
        assert!(lab.saves.iter().all(|(node, _)| *node != 0));
        ping.current_epoch = Epoch(5);
        lab.hear(0, 1, &ping);
        assert_eq!(lab.node(0).bus.current_epoch, Epoch(40), "the epoch should never decrease");
    }

    #[test]
    fn a_message_from_before_the_last_one_of_its_sender_is_dropped_if_the_rule_says_so() {
        let mended = Version::default().with(Rule::OldMessagesAreDropped);
        for (rules, epoch, pong, is_heard) in [
            (Version::default(), 9, 9, true),
            (mended, 9, 0, false),
            (mended, 0, 9, false),
            (mended, 0, 0, true),
        ] {
            let mut lab = Lab::formed(3, 0, 15_000);
            lab.follow_version(rules);
            lab.run(300);
            let mut old = lab.message(1, MessageType::Ping);
            old.gossip.clear();
            old.gossip.push(Gossip { pong_received: 1, ..lab.gossip(3, Flags::MASTER) });
            let mut new = old.clone();
            new.gossip.clear();
            new.gossip.push(Gossip { pong_received: 1 + pong, ..lab.gossip(3, Flags::MASTER) });
            new.current_epoch = new.current_epoch.max(Epoch(epoch));
            new.config_epoch = new.config_epoch.max(Epoch(epoch));
            lab.hear(0, 1, &new);
            lab.isolate(0);
            lab.run(50);
            lab.hear(0, 1, &old);
            let sender = lab.peer(0, 1);
            let heard = lab.node(0).bus.table.peer(sender).data_received;
            assert_eq!(heard == lab.now.millis(), is_heard, "{epoch} {pong}");
        }
    }

    #[test]
    fn who_does_not_learn_epochs_keeps_its_own_5_1_5() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        lab.mislead([Defect::EpochsAreNotLearned]);
        let mut ping = lab.message(1, MessageType::Ping);
        ping.current_epoch = Epoch(40);
        lab.hear(0, 1, &ping);
        assert_eq!(lab.node(0).bus.current_epoch, Epoch(3));
    }

    #[test]
    fn an_older_epoch_of_a_sender_is_no_news_5_1_5() {
        for (wrong, epoch) in [(false, Epoch(2)), (true, Epoch(1))] {
            let mut lab = Lab::formed(3, 0, 15_000);
            lab.run(300);
            lab.mislead(wrong.then_some(Defect::OldEpochsAreBelieved));
            let mut ping = lab.message(1, MessageType::Ping);
            ping.config_epoch = Epoch(1);
            lab.hear(0, 1, &ping);
            let sender = lab.peer(0, 1);
            assert_eq!(lab.node(0).bus.table.peer(sender).config_epoch, epoch);
        }
    }

    #[test]
    fn a_greater_config_epoch_is_saved_at_once_5_1_5() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        lab.forget_records();
        let peer = lab.peer(0, 1);
        let mut ping = lab.message(1, MessageType::Ping);
        ping.config_epoch = Epoch(40);
        lab.hear(0, 1, &ping);
        assert_eq!(lab.node(0).bus.table.peer(peer).config_epoch, Epoch(40));
        assert_eq!(lab.saves, [(0, true)]);
        ping.config_epoch = Epoch(3);
        lab.hear(0, 1, &ping);
        assert_eq!(lab.node(0).bus.table.peer(peer).config_epoch, Epoch(40), "the epoch should never decrease");
    }

    #[test]
    fn a_stranger_raises_nothing_but_gets_its_answer_5_3_3() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        lab.forget_records();
        let before = lab.node(0).bus.received;
        let mut ping = lab.message(1, MessageType::Ping);
        ping.sender = lab.ids.intern(id(77));
        ping.current_epoch = Epoch(40);
        lab.hear(0, 1, &ping);
        assert_eq!(lab.node(0).bus.current_epoch, Epoch(3));
        assert_eq!(lab.count(0, 1, MessageType::Pong), 1);
        assert_eq!(lab.node(0).bus.received[0], before[0] + 1, "the packet should be counted (§5.1.1)");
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
            lab.hear(0, 1, &packet);
            let now = lab.now.millis();
            assert_eq!(lab.node(0).bus.table.peer(peer).data_received, now);
        }
    }

    #[test]
    fn the_answer_is_built_before_the_packet_is_applied_5_2() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        lab.forget_records();
        let mut ping = lab.message(1, MessageType::Ping);
        ping.config_epoch = Epoch(9);
        ping.slots = crate::lab::share(0, 3);
        lab.hear(0, 1, &ping);
        assert!(!lab.node(0).bus.is_master(), "the claim should have taken every slot");
        let pong = lab.sent.iter().find(|sent| sent.from == 0 && sent.to == 1).unwrap();
        assert_eq!(pong.packet.kind, MessageType::Pong);
        assert!(pong.packet.flags.is_master());
        assert_eq!(pong.packet.slots, crate::lab::share(0, 3));
        assert_eq!(pong.packet.current_epoch, Epoch(3), "epochs should be updated before the reply (§5.1.5)");
    }

    #[test]
    fn only_an_answer_on_my_own_link_counts_as_pong_15_4() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        lab.isolate(0);
        let peer = lab.peer(0, 1);
        let now = lab.now.millis();
        lab.node(0).bus.table.set_ping_sent(peer, now);
        lab.run(50);
        let pong = lab.message(1, MessageType::Pong);
        lab.hear(0, 1, &pong);
        assert_eq!(lab.node(0).bus.table.ping_sent(peer), now);
        lab.hear_on_own_link(0, 1, &pong);
        assert!(lab.node(0).bus.table.ping_sent(peer).is_never());
        let now = lab.now.millis();
        assert_eq!(lab.node(0).bus.table.pong_received(peer), now);
    }

    #[test]
    fn an_unknown_sender_of_meet_is_met_in_turn_but_its_gossip_adds_nobody_3_8_3() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        let mut meet = lab.message(1, MessageType::Meet);
        meet.sender = lab.ids.intern(id(77));
        let entry = lab.gossip(78, Flags::MASTER);
        meet.gossip.push(Gossip { pong_received: 1, ..entry });
        lab.hear(0, 1, &meet);
        assert_eq!(lab.node(0).bus.table.len(), 4);
        let stranger = lab.handshakes(0)[0];
        let node = lab.nodes[0].as_ref().unwrap();
        let line = node.bus.node_line(&lab.ids, stranger);
        assert!(line.contains(" 10.0.0.2:7000@17000 handshake - 0 0 0 disconnected"), "{line}");
    }

    #[test]
    fn a_meet_introduces_a_stranger_and_a_ping_does_not_3_8_3() {
        let (meet, ping) = (MessageType::Meet, MessageType::Ping);
        let one_sided = Some(Defect::MeetingsAreOneSided);
        let easy = Some(Defect::PingsIntroduce);
        for (defect, kind, is_met) in
            [(None, meet, true), (one_sided, meet, false), (None, ping, false), (easy, ping, true)]
        {
            let mut lab = Lab::formed(3, 0, 15_000);
            lab.run(300);
            lab.mislead(defect);
            let mut packet = lab.message(1, kind);
            packet.sender = lab.ids.intern(id(77));
            lab.hear(0, 1, &packet);
            assert_eq!(lab.handshakes(0).len(), usize::from(is_met), "{defect:?}");
        }
    }

    #[test]
    fn a_stranger_that_meets_me_is_believed_about_whom_i_know_5_3_2() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        lab.isolate(0);
        let (calm, failing) = (lab.peer(0, 1), lab.peer(0, 2));
        let second = lab.now.secs() as u32;
        let now = lab.now.millis();
        let table = &mut lab.node(0).bus.table;
        table.set_pong_received(calm, Millis(now.0 - 9_000));
        table.set_ping_sent(calm, Millis::NEVER);
        table.set_flags(failing, Flags::PFAIL);
        let mut meet = lab.message(1, MessageType::Meet);
        meet.sender = lab.ids.intern(id(77));
        let known = lab.gossip(1, Flags::MASTER);
        let mut moved = lab.gossip(2, Flags::MASTER);
        moved.endpoint = lab.ids.intern_endpoint(Endpoint { port: 7_777, ..endpoint(2) });
        meet.gossip.clear();
        meet.gossip.push(Gossip { pong_received: second, ..known });
        meet.gossip.push(moved);
        lab.hear(0, 1, &meet);
        let pong = lab.node(0).bus.table.pong_received(calm);
        assert_eq!(pong, Millis(i64::from(second) * 1_000));
        assert!(lab.line(0, 2).contains(" 10.0.0.3:7777@17000 "), "{}", lab.line(0, 2));
    }

    #[test]
    fn the_flag_against_failovers_is_copied_either_way_5_6_1() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        let peer = lab.peer(0, 1);
        for flag in [true, false] {
            let mut ping = lab.message(1, MessageType::Ping);
            if flag {
                ping.flags |= Flags::NOFAILOVER;
            }
            lab.hear(0, 1, &ping);
            assert_eq!(lab.node(0).bus.table.flags(peer).any(Flags::NOFAILOVER), flag);
        }
    }

    #[test]
    fn gossip_is_heard_after_the_senders_role_5_6_9() {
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
            lab.hear(0, 1, &ping);
            assert_eq!(lab.node(0).bus.table.is_reported(about), counts, "{role}");
        }
    }

    #[test]
    fn packets_are_told_in_debug_lines_13_2() {
        let mut lab = Lab::formed(2, 0, 15_000);
        lab.run(300);
        lab.forget_records();
        let ping = lab.message(1, MessageType::Ping);
        lab.hear(0, 1, &ping);
        let told: Vec<&str> =
            lab.lines.iter().filter(|l| l.node == 0).map(|l| l.text.as_str()).collect();
        assert_eq!(
            told,
            [
                "--- Processing packet of type 0, 2256 bytes",
                "Ping packet received: (nil)",
                "ping packet received: (nil)",
            ]
        );
    }
}
