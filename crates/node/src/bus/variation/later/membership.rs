//! Later changes to handshakes, links and `nodes.conf` (§3, §12).

use super::{is_valkey_before, tracks_shards};
use crate::bus::Bus;
use crate::config::Config;
use crate::effect::{Ctx, LinkId};
use crate::table::PeerIx;
use crate::wire::capabilities::Capabilities;
use crate::wire::packet::Packet;
use sim_core::{Millis, Rule, Since, Version};

const RETRIES_PER_HALF_TIMEOUT: i64 = 10;
const RESENDS_MEET: Since = Since::valkey(8, 1);
const SIZE_STARTS_AT_ZERO: Since = Since::redis(7, 2);
const SOFT_RESET_MOVES_REPLICA: Since = Since::valkey(9, 0);
const SOFT_RESET_MOVES_MASTER: Since = Since::valkey(9, 1);

rule_predicates! {
    /// MEET is repeated until it is answered, and resent to a peer that has no inbound link.
    repeats_meet = Rule::RetryMeet;
    /// The gossip in a MEET from an unknown node can add nodes.
    trusts_gossip_in_meet = Rule::TrustGossipInMeet;
    /// A peer's inbound link is closed when the peer reconnects or is removed.
    closes_old_inbound_links = Rule::ClosePreviousInboundLink;
    /// Attempts to reconnect are rate-limited.
    throttles_reconnections = Rule::ReconnectionsAreThrottled;
    /// The config epoch on a replica's line of `nodes.conf` is not loaded.
    ignores_saved_replica_epoch = Rule::ReplicaIgnoresSavedEpoch;
    /// At startup, keys in slots that another node owns are deleted.
    deletes_foreign_keys = Rule::DeleteUnownedKeysOnLoad;
    /// The first `nodes.conf` of a new node already lists its ports.
    saves_ports_at_first_start = Since::valkey(8, 0);
    /// A replica that is reset also overwrites its RDB file.
    flushes_file_on_reset = Since::valkey(9, 0);
}

/// Returns true if a new link starts with MEET until the peer has answered. Valkey did this before
/// it had the rest of `retry-meet`.
#[inline]
pub(crate) fn keeps_meet_flag(bus: &Bus) -> bool {
    repeats_meet(bus) || is_valkey_before(bus, RESENDS_MEET)
}

/// Returns true if inbound links are bound to the peers that opened them.
#[inline]
pub(crate) fn tracks_inbound_links(bus: &Bus) -> bool {
    closes_old_inbound_links(bus) || repeats_meet(bus) || throttles_reconnections(bus)
}

/// Limits the connection attempts of one cron run.
pub(crate) struct ReconnectThrottle {
    /// The number of attempts that are exempt from throttling. At the default node timeout, it
    /// starts at zero below 75 nodes.
    budget: i64,
    /// A peer that was dialled after this time has to wait. `None` if attempts are not limited.
    latest_attempt: Option<Millis>,
}

impl ReconnectThrottle {
    #[inline]
    pub(crate) fn of(bus: &Bus, config: &Config, now: Millis) -> ReconnectThrottle {
        const CRON_PERIOD: Millis = Millis(100);

        if !throttles_reconnections(bus) {
            return ReconnectThrottle { budget: 0, latest_attempt: None };
        }
        let half_timeout = config.node_timeout.half();
        let peers_per_run = (bus.table.len() as i64 * CRON_PERIOD.0).checked_div(half_timeout.0);
        let interval = Millis(half_timeout.0 / RETRIES_PER_HALF_TIMEOUT);
        ReconnectThrottle {
            budget: peers_per_run.unwrap_or(0) * RETRIES_PER_HALF_TIMEOUT,
            latest_attempt: Some(now - interval),
        }
    }

    /// Returns true if the next peer can be made to wait.
    #[inline]
    pub(crate) fn is_active(&self) -> bool {
        self.budget == 0 && self.latest_attempt.is_some()
    }

    /// Returns true if the next peer may be dialled, and counts that attempt.
    #[inline]
    pub(crate) fn admits(&mut self, last_attempt: Millis, has_inbound_link: bool) -> bool {
        let is_too_early = self.latest_attempt.is_some_and(|latest| last_attempt > latest);

        // As in Valkey, an overdrawn budget throttles none of the remaining peers.
        if self.budget == 0 && is_too_early && !has_inbound_link {
            return false;
        }
        self.budget -= 1;
        true
    }
}

/// Returns true if `version` writes shard IDs to `nodes.conf`.
pub(crate) fn saves_shard_ids(version: Version) -> bool {
    version.has(Rule::ShardIds)
}

/// Returns true if `cluster_size` is 0 rather than 1 until the first state update.
pub(crate) fn starts_with_size_zero(version: Version) -> bool {
    SIZE_STARTS_AT_ZERO.is_in(version.release())
}

/// Returns true if `CLUSTER RESET` gives this node a new shard ID.
pub(crate) fn leaves_shard_on_reset(bus: &Bus, hard: bool) -> bool {
    let soft_reset_moves =
        if bus.is_master() { SOFT_RESET_MOVES_MASTER } else { SOFT_RESET_MOVES_REPLICA };
    tracks_shards(bus) && (hard || soft_reset_moves.is_in(bus.rules.version.release()))
}

/// Returns the capabilities that a peer keeps when `pong` completes its handshake.
pub(crate) fn capabilities_after_handshake(bus: &Bus, peer: PeerIx, pong: &Packet) -> Capabilities {
    bus.capabilities_after_handshake(peer, pong)
}

/// Records the capabilities of a peer whose ID has just become known, and lists it in a shard.
pub(crate) fn note_new_peer(bus: &mut Bus, peer: PeerIx, capabilities: Capabilities) {
    bus.learn_capabilities(peer, capabilities);
    if tracks_shards(bus) {
        bus.add_to_shard_list(peer);
    }
}

/// Discards the shard, capabilities and inbound link of a peer that is being removed.
pub(crate) fn note_removed_peer(bus: &mut Bus, ctx: &mut Ctx<'_>, peer: PeerIx) {
    bus.shards.remove(peer);
    bus.peer_capabilities.set(bus.table.node(peer), Capabilities::empty());
    bus.siblings.forget(peer);
    bus.forget_inbound_link(ctx, peer);
}

/// Records when the peer of an inbound link lost that link.
#[inline]
pub(crate) fn note_lost_inbound_link(bus: &mut Bus, link: LinkId, now: Millis) {
    bus.inbound_links.record_loss(link, now);
}
