//! Later changes to packet headers, gossip and ping extensions (§4, §5.1, §5.9).

use crate::bus::bytes::COUNTS_BYTES;
use crate::bus::{Bus, BusCtx, Decision, Todo};
use crate::config::Config;
use crate::effect::{LinkEnd, LinkId};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{MessageType, Packet};
use crate::wire::section::GossipSection;
use sim_core::{Endpoint, Rule, Since};

const FAILING_NODES_KEEP_PONG_TIME: Since = Since::valkey(9, 0);

/// Earlier releases write a peer's NOFAILOVER flag to `nodes.conf` only along with another change.
const SAVES_NOFAILOVER_OF_PEERS: Since = Since::valkey(9, 1);

const PUBLISH_NEEDS_KNOWN_SENDER: Since = Since::redis(7, 0);

rule_predicates! {
    /// A heartbeat does not spend a gossip entry on its receiver.
    omits_receiver_from_gossip = Rule::GossipSkipsReceiver;
    /// Gossip entries are selected by [`sample_neighbours`].
    gossips_about_neighbours = Rule::ContiguousGossipSample;
    /// Heartbeats carry the blacklist.
    gossips_forgotten_nodes = Rule::GossipForgottenNodes;
    /// Heartbeats with ping extensions are accepted.
    parses_extensions = Since::redis(7, 0);
}

/// Samples consecutive entries of the node table from a random bucket onwards, like
/// `dictGetSomeKeys`.
pub(crate) fn sample_neighbours(
    bus: &mut Bus,
    skipped: Option<PeerIx>,
    section: &mut GossipSection,
) {
    let wanted = bus.gossip_sample_size();
    section.reserve(wanted);
    bus.table.prepare_section(section, wanted);

    let table = &bus.table;
    let start = table.random_bucket_rank(&mut bus.gossip_rng);
    let (before, after) = table.order().split_at(start);

    // Two spare candidates make up for the sender and the receiver.
    let mut missing = wanted;
    for &peer in after.iter().chain(before).take(wanted + 2) {
        if missing > 0 && table.is_eligible(peer) && Some(peer) != skipped {
            table.add_to_gossip(peer, section);
            missing -= 1;
        }
    }
}

/// Returns true if gossip does not advance a peer's pong time because the peer is failing. It is
/// then pinged sooner.
#[inline]
pub(crate) fn freezes_pong_time(bus: &Bus, peer: PeerIx) -> bool {
    bus.table.flags(peer).is_failing()
        && FAILING_NODES_KEEP_PONG_TIME.is_in(bus.rules.version.release())
}

/// Saves a peer's gossiped address, and points replication at it if the peer is this node's master.
pub(crate) fn follow_moved_peer(bus: &mut Bus, ctx: &mut BusCtx<'_>, peer: PeerIx, to: Endpoint) {
    if bus.rules.version.has(Rule::SaveGossipedAddress) {
        bus.todo.add(Todo::SAVE | Todo::UPDATE);
    }

    let is_my_master = !bus.is_master() && bus.my_master() == Some(peer);
    if is_my_master && bus.rules.version.has(Rule::FollowGossipedAddress) {
        ctx.push_decision(Decision::UpdateMasterAddress(to));
    }
}

/// Returns the peer of an outbound link as the sender of its packets (`getNodeFromLinkAndMsg`). The
/// ID in the packet is only checked after the header has been applied.
#[inline]
pub(crate) fn sender_by_link(bus: &Bus, end: &LinkEnd) -> Option<PeerIx> {
    if !bus.rules.version.has(Rule::IdentifySenderByLink) {
        return None;
    }
    end.peer.filter(|&peer| !bus.table.flags(peer).any(Flags::HANDSHAKE))
}

/// Returns true if a pub/sub message from an unknown node is dropped.
pub(crate) fn ignores_unknown_publishers(bus: &Bus) -> bool {
    PUBLISH_NEEDS_KNOWN_SENDER.is_in(bus.rules.version.release())
}

/// Saves `nodes.conf` because a peer's NOFAILOVER flag has changed.
pub(crate) fn save_nofailover_change(bus: &mut Bus, config: &Config) {
    if SAVES_NOFAILOVER_OF_PEERS.is_in(config.version.release()) {
        bus.todo.add(Todo::SAVE);
    }
}

/// Adds the MASTER_FAILED flag to a packet, if this node has it, and ACCEPTS_NACK where it matters.
#[inline]
pub(crate) fn extend_header(bus: &Bus, packet: &mut Packet) {
    if bus.siblings.my_master_failed {
        packet.flags.set(Flags::MASTER_FAILED);
    }
    if packet.kind == MessageType::AuthRequest && super::uses_nacks(bus) {
        packet.flags.set(Flags::ACCEPTS_NACK);
    }
}

/// Records the MASTER_FAILED flag of a received header.
#[inline]
pub(crate) fn note_master_failed_flag(bus: &mut Bus, sender: PeerIx, packet: &Packet) {
    bus.siblings.set_master_failed(sender, packet.flags.any(Flags::MASTER_FAILED));
}

/// Adds the capabilities of this node and of the gossiped nodes to a heartbeat.
#[inline]
pub(crate) fn announce_capabilities(bus: &Bus, packet: &mut Packet) {
    packet.gossip.sender_capabilities = bus.capabilities();
    packet.gossip.peer_capabilities = bus.peer_capabilities.clone();
}

/// Records the capabilities in the header of a heartbeat.
#[inline]
pub(crate) fn note_capabilities(bus: &mut Bus, sender: PeerIx, packet: &Packet) {
    if matches!(packet.kind, MessageType::Ping | MessageType::Pong | MessageType::Meet) {
        bus.learn_capabilities(sender, packet.gossip.sender_capabilities);
    }
}

/// Updates the hostname and the other names that this node announces.
#[inline]
pub(crate) fn sync_announced_names(bus: &mut Bus, config: &Config) {
    bus.sync_names(config);
}

/// Adds the extensions to a heartbeat, unless the receiver may be unable to parse them.
#[inline]
pub(crate) fn extend_heartbeat(
    bus: &Bus,
    ctx: &BusCtx<'_>,
    receiver: Option<PeerIx>,
    packet: &mut Packet,
) {
    if bus.sends_extensions(receiver) {
        append_extensions(bus, ctx, packet);
    }
}

/// Like [`extend_heartbeat`], for the reply to a PING or MEET from an unknown node.
pub(crate) fn extend_pong_to_unknown(
    bus: &Bus,
    ctx: &BusCtx<'_>,
    link: LinkId,
    ping: &Packet,
    pong: &mut Packet,
) {
    if bus.sends_extensions_to_unknown(link, ping) {
        append_extensions(bus, ctx, pong);
    }
}

/// Adds this node's shard ID, names and unexpired blacklist entries to a heartbeat, if it has them.
#[inline]
fn append_extensions(bus: &Bus, ctx: &BusCtx<'_>, packet: &mut Packet) {
    packet.gossip.extensions.shard = bus.shard(bus.myself);
    packet.gossip.extensions.names = bus.names_of(bus.myself).cloned();
    if bus.blacklist.is_empty() || !gossips_forgotten_nodes(bus) {
        return;
    }

    let now = ctx.now.secs();
    for (&node, &expiry) in &bus.blacklist {
        if expiry >= now {
            packet.gossip.extensions.forgotten.push((node, expiry - now));
        }
    }
}

/// Applies the forgotten nodes, shard ID and names in a heartbeat's extensions.
#[inline]
pub(crate) fn apply_extensions(
    bus: &mut Bus,
    ctx: &mut BusCtx<'_>,
    sender: PeerIx,
    packet: &Packet,
) {
    if gossips_forgotten_nodes(bus) {
        bus.apply_forgotten_nodes(ctx, packet);
    }
    bus.learn_shard(ctx, sender, packet);
    bus.learn_names(ctx, sender, packet);
}

#[inline]
pub(crate) fn count_sent_bytes(bus: &mut Bus, packet: &Packet) {
    if COUNTS_BYTES.is_in(bus.rules.version.release()) {
        bus.bytes.sent.add(packet);
    }
}

#[inline]
pub(crate) fn count_received_bytes(bus: &mut Bus, packet: &Packet) {
    if COUNTS_BYTES.is_in(bus.rules.version.release()) {
        bus.bytes.received.add(packet);
    }
}
