//! Building and sending bus messages (§4). Gossip entries are selected in
//! [`gossip`](super::gossip).
//!
//! As in Redis, a message counts as sent once it is queued on a link, even if it never arrives
//! (§4.3).

use std::sync::Arc;

use crate::bus::{Bus, BusCtx, later, proposed};
use crate::effect::{Effect, LinkId};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{Body, MessageType, Packet};

/// The recipients of a PONG broadcast (§4.5).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BroadcastTarget {
    All,
    /// The replicas of this node or of its master.
    LocalReplicas,
}

impl Bus {
    /// Creates a message and fills in its header (`clusterBuildMessageHdr`, §4.2).
    pub(crate) fn message(&mut self, ctx: &mut BusCtx<'_>, kind: MessageType) -> Box<Packet> {
        let mut packet = ctx.out.packets.take(kind, self.table.node(self.myself));
        let flags = self.table.flags(self.myself);
        let shard_master = self.master_of(self.myself).unwrap_or(self.myself);
        packet.replica_of = self.my_master().map(|master| self.table.node(master));
        packet.flags = flags;
        packet.current_epoch = self.current_epoch;
        packet.state_ok = self.state_ok;

        // A replica advertises its master's config epoch and slots.
        let owner = self.table.peer(shard_master);
        packet.config_epoch = owner.config_epoch;
        // Packets are reused, so this one may already point to the bitmap.
        if !Arc::ptr_eq(&packet.slots, &owner.slots) {
            packet.slots = Arc::clone(&owner.slots);
        }
        proposed::omit_migrating_slots(self, &mut packet);

        let replication = ctx.replication();
        packet.offset =
            if flags.is_replica() { replication.rank_offset } else { replication.offset };

        // In a manual failover, the master sets PAUSED and the replica sets FORCEACK.
        let is_manual = self.manual_failover.in_progress();
        packet.paused = flags.is_master() && is_manual;
        packet.force_ack =
            kind == MessageType::AuthRequest && (is_manual || self.election.force_ack);

        later::extend_header(self, &mut packet);
        let config = ctx.config;
        packet.endpoint = self.header_endpoint(ctx.ids, config);
        packet
    }

    /// Queues a message on a link (§4.3).
    #[inline]
    pub(super) fn queue(&mut self, ctx: &mut BusCtx<'_>, link: LinkId, packet: Box<Packet>) {
        self.count_sent(&packet);
        ctx.out.effects.push(Effect::Send(link, packet));
    }

    #[inline]
    fn count_sent(&mut self, packet: &Packet) {
        self.messages_sent[packet.type_number()] += 1;
        later::count_sent_bytes(self, packet);
        self.messages_queued += 1;
    }

    /// Sends a PING, PONG or MEET with a gossip section (`clusterSendPing`, §4.4). `to` is the peer
    /// for an outbound link, and `None` for an inbound link.
    pub(super) fn send_heartbeat(
        &mut self,
        ctx: &mut BusCtx<'_>,
        link: LinkId,
        to: Option<PeerIx>,
        kind: MessageType,
    ) {
        // A PING on an outbound link starts the failure timer (§6.1).
        if let Some(peer) = to
            && kind == MessageType::Ping
        {
            self.table.set_ping_sent(peer, ctx.now.millis());
        }

        let mut packet = self.heartbeat(ctx, to, kind);
        later::extend_heartbeat(self, ctx, to, &mut packet);
        self.queue(ctx, link, packet);
    }

    /// Answers a PING or MEET. `sender` is `None` if it came from an unknown node.
    pub(super) fn send_pong(
        &mut self,
        ctx: &mut BusCtx<'_>,
        link: LinkId,
        sender: Option<PeerIx>,
        ping: &Packet,
    ) {
        let mut packet = self.heartbeat(ctx, sender, MessageType::Pong);
        match sender {
            Some(_) => later::extend_heartbeat(self, ctx, sender, &mut packet),
            None => later::extend_pong_to_unknown(self, ctx, link, ping, &mut packet),
        }
        self.queue(ctx, link, packet);
    }

    /// Builds a heartbeat without extensions.
    fn heartbeat(
        &mut self,
        ctx: &mut BusCtx<'_>,
        receiver: Option<PeerIx>,
        kind: MessageType,
    ) -> Box<Packet> {
        let mut packet = self.message(ctx, kind);
        self.select_gossip(&mut ctx.out.gossip_scratch, receiver, &mut packet.gossip);
        proposed::omit_pfail_after_isolation(self, ctx, &mut packet.gossip);
        later::announce_capabilities(self, &mut packet);
        packet
    }

    /// Broadcasts a PONG, with a separate gossip sample for each recipient (§4.5).
    pub(super) fn broadcast_pong(&mut self, ctx: &mut BusCtx<'_>, target: BroadcastTarget) {
        for index in 0..self.table.len() {
            let ix = self.table.at(index);
            let Some(link) = self.broadcast_link(ix) else { continue };
            if target == BroadcastTarget::LocalReplicas && !self.is_local_replica(ix) {
                continue;
            }
            self.send_heartbeat(ctx, link, Some(ix), MessageType::Pong);
        }
    }

    /// Returns true if `ix` is a replica of this node or of its master (§4.5).
    fn is_local_replica(&self, ix: PeerIx) -> bool {
        let master = self.table.peer(ix).replica_of();
        self.table.flags(ix).is_replica()
            && master.is_some()
            && (master == Some(self.myself) || master == self.my_master())
    }

    /// Returns the link to use when broadcasting to a node, or `None` if the node should be skipped
    /// (§4.5, §4.6).
    fn broadcast_link(&self, ix: PeerIx) -> Option<LinkId> {
        if self.table.flags(ix).any(Flags::MYSELF | Flags::HANDSHAKE) {
            return None;
        }
        self.table.link(ix)
    }

    /// Sends the same message to all nodes (§4.6).
    pub(super) fn broadcast(&mut self, ctx: &mut BusCtx<'_>, kind: MessageType, body: &Body) {
        self.multicast(ctx, kind, body, |_, _| true);
    }

    /// Broadcasts FAIL (§6.3). When a zone fails, many nodes do this at once for each of its nodes,
    /// so the receivers share one packet.
    pub(super) fn broadcast_fail(&mut self, ctx: &mut BusCtx<'_>, failed: PeerIx) {
        let links: Box<[LinkId]> =
            self.table.order().iter().filter_map(|&ix| self.broadcast_link(ix)).collect();
        if links.is_empty() {
            return;
        }

        let mut packet = self.message(ctx, MessageType::Fail);
        packet.body = Body::Fail(self.table.node(failed));
        for _ in &links {
            self.count_sent(&packet);
        }
        ctx.out.effects.push(Effect::Broadcast(links, Arc::new(Packet::clone(&packet))));
        ctx.out.packets.recycle(packet);
    }

    /// Sends the same message to every node that matches `is_receiver`.
    pub(super) fn multicast(
        &mut self,
        ctx: &mut BusCtx<'_>,
        kind: MessageType,
        body: &Body,
        is_receiver: impl Fn(&Bus, PeerIx) -> bool,
    ) {
        for index in 0..self.table.len() {
            let ix = self.table.at(index);
            if let Some(link) = self.broadcast_link(ix)
                && is_receiver(self, ix)
            {
                let mut packet = self.message(ctx, kind);
                packet.body = body.clone();
                self.queue(ctx, link, packet);
            }
        }
    }

    /// Broadcasts a pub/sub message to all nodes (§4.7).
    pub(crate) fn broadcast_publish(
        &mut self,
        ctx: &mut BusCtx<'_>,
        channel: &[u8],
        message: &[u8],
    ) {
        let body = Body::Publish { channel: channel.to_vec(), message: message.to_vec() };
        self.broadcast(ctx, MessageType::Publish, &body);
    }

    /// Sends a published message to the other nodes of this shard (since Redis 7.0).
    pub(crate) fn publish_in_shard(
        &mut self,
        ctx: &mut BusCtx<'_>,
        channel: &[u8],
        message: &[u8],
    ) {
        let body = Body::Publish { channel: channel.to_vec(), message: message.to_vec() };
        self.multicast(ctx, MessageType::Module, &body, |bus, peer| {
            bus.my_master() == Some(peer) || bus.is_local_replica(peer)
        });
    }

    /// Sends an UPDATE message with the slots and config epoch of `about` to the node `to`. Does
    /// nothing if there is no link to that node (§5.6.7).
    pub(super) fn send_update(&mut self, ctx: &mut BusCtx<'_>, to: PeerIx, about: PeerIx) {
        let Some(link) = self.table.link(to) else { return };

        let owner = self.table.peer(about);
        let config_epoch = owner.config_epoch;
        let mut slots = Arc::clone(&owner.slots);
        later::omit_unclaimed_slots(self, &mut slots);

        let mut packet = self.message(ctx, MessageType::Update);
        packet.body = Body::Update { node: self.table.node(about), config_epoch, slots };
        self.queue(ctx, link, packet);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::effect::Ctx;
    use crate::effect::{Effect, Input, LinkEnd, Outbox};
    use crate::lab::{Lab, endpoint, id, share};
    use crate::wire::packet::Epoch;

    #[test]
    fn replica_header_has_master_slots_and_epoch_4_2() {
        let mut lab = Lab::formed(2, 2, 15_000);
        lab.run(300);
        let ping = lab.message(3, MessageType::Ping);
        assert_eq!(*ping.slots, *share(1, 2));
        assert_eq!(ping.config_epoch, Epoch(2));
        assert_eq!(ping.replica_of, lab.ids.find(id(1)));
        assert_eq!(ping.flags, Flags::REPLICA | Flags::MYSELF);
        assert_eq!(ping.current_epoch, Epoch(2));
    }

    #[test]
    fn a_broadcast_counts_once_for_each_link_4_3() {
        let mut lab = Lab::formed(4, 0, 15_000);
        lab.run(300);
        let unlinked = lab.peer(0, 3);
        lab.act(0, |node, ctx| {
            node.bus.close_link(ctx, unlinked);
            let before = node.bus.messages_sent;
            node.with_bus(ctx, |bus, ctx| bus.broadcast_publish(ctx, b"channel", b"message"));
            node.with_bus(ctx, |bus, ctx| bus.broadcast_pong(ctx, BroadcastTarget::All));
            assert_eq!(node.bus.messages_sent[MessageType::Publish as usize] - before[4], 2);
            assert_eq!(node.bus.messages_sent[MessageType::Pong as usize] - before[1], 2);
        });
    }

    #[test]
    fn lost_message_counts_as_sent_4_3() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        lab.isolate(2);
        let peer = lab.peer(0, 2);
        let link = lab.node(0).bus.table.link(peer).unwrap();
        let before = lab.node(0).bus.messages_sent[0];
        lab.on_bus(0, |bus, ctx| bus.send_heartbeat(ctx, link, Some(peer), MessageType::Ping));
        assert_eq!(lab.node(0).bus.messages_sent[0], before + 1);
    }

    #[test]
    fn local_broadcast_reaches_shard_replicas_4_5() {
        let mut lab = Lab::formed(2, 4, 15_000);
        lab.run(500);
        for (from, to) in [(0, vec![2, 4]), (2, vec![4]), (1, vec![3, 5])] {
            lab.clear_records();
            lab.on_bus(from, |bus, ctx| bus.broadcast_pong(ctx, BroadcastTarget::LocalReplicas));
            let pongs = lab.sent.iter().filter(|sent| sent.from == from);
            let mut reached: Vec<usize> = pongs.map(|sent| sent.to).collect();
            reached.sort_unstable();
            assert_eq!(reached, to);
        }
    }

    #[test]
    fn only_ping_sets_ping_sent_4_4() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        lab.isolate(0);
        let peer = lab.peer(0, 1);
        let link = lab.node(0).bus.table.link(peer).unwrap();
        lab.on_bus(0, |bus, ctx| bus.send_heartbeat(ctx, link, Some(peer), MessageType::Pong));
        assert!(lab.node(0).bus.table.ping_sent(peer).is_never());
        lab.on_bus(0, |bus, ctx| bus.send_heartbeat(ctx, link, Some(peer), MessageType::Ping));
        assert_eq!(lab.node(0).bus.table.ping_sent(peer), lab.now.millis());
        lab.run(5);
        lab.on_bus(0, |bus, ctx| bus.send_heartbeat(ctx, link, Some(peer), MessageType::Ping));
        assert_eq!(
            lab.node(0).bus.table.ping_sent(peer),
            lab.now.millis(),
            "a new ping should overwrite the time"
        );
    }

    #[test]
    fn update_needs_a_link_3_5() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        let (to, about) = (lab.peer(0, 1), lab.peer(0, 2));
        lab.act(0, |node, ctx| {
            node.bus.close_link(ctx, to);
            node.with_bus(ctx, |bus, ctx| bus.send_update(ctx, to, about));
            assert_eq!(node.bus.messages_sent[MessageType::Update as usize], 0);
        });
    }

    #[test]
    fn messages_carry_flags_that_are_never_printed_2_2_3() {
        let mut lab = Lab::formed(3, 3, 15_000);
        lab.run(300);
        let ping = lab.message(0, MessageType::Ping);
        assert_eq!(ping.flags, Flags::MYSELF | Flags::MASTER | Flags::MIGRATE_TO);
        let peer = lab.peer(0, 1);
        lab.node(0).bus.table.set_flags(peer, Flags::MEET);
        let gossiped = lab.node(0).bus.table.gossip_entry(peer).flags;
        assert_eq!(
            gossiped,
            Flags::MASTER | Flags::MIGRATE_TO | Flags::MEET,
            "gossip should not have the MYSELF flag"
        );
    }

    #[test]
    fn only_replies_use_inbound_link_3_4() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(300);
        let (peer, me) = (lab.peer(0, 1), lab.peer(1, 0));
        let peer_end = lab.outbound(1, me, 0);
        let inbound = LinkEnd {
            id: peer_end.id.other(),
            peer: None,
            local_ip: peer_end.remote_ip,
            remote_ip: peer_end.local_ip,
            remote_port: 40_000,
        };
        let outbound = lab.outbound(0, peer, 1).id;
        let ping = lab.message(1, MessageType::Ping);
        let Lab { ids, out, nodes, now, .. } = &mut lab;
        let node = nodes[0].as_mut().unwrap();
        let mut ctx = Ctx { now: *now, ids, out };
        node.handle(Input::Packet(inbound, &ping), &mut ctx);
        assert_eq!(links(ctx.out, MessageType::Pong), [inbound.id]);
        node.with_bus(&mut ctx, |bus, ctx| bus.broadcast_pong(ctx, BroadcastTarget::All));
        node.with_bus(&mut ctx, |bus, ctx| bus.broadcast_publish(ctx, b"channel", b"message"));
        for kind in [MessageType::Pong, MessageType::Publish] {
            let all = links(ctx.out, kind);
            let own = all.iter().filter(|link| link.is_initiator()).count();
            assert!(all.contains(&outbound), "{kind:?}");
            assert_eq!(own, 2, "{kind:?} should go to both peers");
        }
        node.with_bus(&mut ctx, |bus, ctx| bus.send_update(ctx, peer, peer));
        assert_eq!(links(ctx.out, MessageType::Update), [outbound]);
    }

    /// Returns the links on which messages of type `kind` were sent.
    fn links(out: &Outbox, kind: MessageType) -> Vec<LinkId> {
        let sent = |effect: &Effect| match effect {
            Effect::Send(link, packet) if packet.kind == kind => Some(*link),
            _ => None,
        };
        out.effects.iter().filter_map(sent).collect()
    }

    #[test]
    fn broadcast_skips_unlinked_and_handshake_nodes_4_6() {
        let mut lab = Lab::formed(3, 2, 15_000);
        lab.run(300);
        let unlinked = lab.peer(0, 2);
        // Nothing answers at the handshake address, so the link stays in the connecting state.
        lab.cut.insert((0, 0));
        lab.act(0, |node, ctx| {
            node.bus.start_handshake(ctx, endpoint(9));
            node.with_bus(ctx, |bus, ctx| bus.connect_missing(ctx));
            node.bus.close_link(ctx, unlinked);
        });
        let pending = lab.handshakes(0)[0];
        assert!(lab.node(0).bus.table.link(pending).is_some());
        lab.clear_records();
        lab.act(0, |node, ctx| {
            let failed = Body::Fail(node.bus.table.node(unlinked));
            node.with_bus(ctx, |bus, ctx| bus.broadcast(ctx, MessageType::Fail, &failed));
            node.with_bus(ctx, |bus, ctx| {
                bus.broadcast(ctx, MessageType::AuthRequest, &Body::Empty)
            });
        });
        for kind in [MessageType::Fail, MessageType::AuthRequest] {
            let receivers: Vec<usize> = (1..5).filter(|&to| lab.count(0, to, kind) == 1).collect();
            assert_eq!(receivers, [1, 3, 4], "{kind:?} goes to masters and replicas alike");
            assert_eq!(lab.sent.iter().filter(|sent| sent.packet.kind == kind).count(), 3);
        }
    }
}
