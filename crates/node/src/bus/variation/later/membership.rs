//! Later changes to handshakes, links and `nodes.conf` (§3, §12).

use super::is_valkey_before;
use crate::bus::{Bus, BusCtx};
use crate::table::PeerIx;
use sim_store::rules::{Rule, Since, Version};
use sim_store::time::Millis;

const RETRIES_PER_HALF_TIMEOUT: i64 = 10;
const RESENDS_MEET: Since = Since::valkey(8, 1);

questions! {
    /// MEET is repeated until it is answered, and resent to a peer that has no inbound link.
    repeats_meet = Rule::MeetingsAreRepeated;
    /// The gossip in a MEET from an unknown node can add nodes.
    trusts_gossip_in_meet = Rule::MeetingsIntroduceOthers;
    /// A peer's inbound link is closed when the peer reconnects or is removed.
    closes_old_inbound_links = Rule::OldConnectionsEnd;
    /// Attempts to reconnect are rate-limited.
    throttles_reconnections = Rule::ReconnectionsAreThrottled;
    /// The config epoch on a replica's line of `nodes.conf` is not loaded.
    ignores_saved_replica_epoch = Rule::ReplicasLoadNoEpoch;
    /// At startup, keys in slots that another node owns are deleted.
    deletes_foreign_keys = Rule::ForeignKeysAreDeleted;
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

/// Returns the number of connection attempts in one cron run that are exempt from throttling. At
/// the default node timeout, it is zero below 75 nodes.
pub(crate) fn connection_budget(bus: &Bus, node_timeout: Millis) -> i64 {
    const CRON_PERIOD: Millis = Millis(100);

    let peers_per_run = (bus.table.len() as i64 * CRON_PERIOD.0).checked_div(node_timeout.half().0);
    peers_per_run.unwrap_or(0) * RETRIES_PER_HALF_TIMEOUT
}

/// Returns true if it is too early to redial a peer, unless the budget allows it.
pub(crate) fn postpones_reconnection(bus: &Bus, ctx: &BusCtx<'_>, peer: PeerIx) -> bool {
    if !throttles_reconnections(bus) || bus.introductions.has_link(peer) {
        return false;
    }
    let interval = Millis(ctx.config.node_timeout.half().0 / RETRIES_PER_HALF_TIMEOUT);
    ctx.now.millis() - bus.table.peer(peer).link_ctime < interval
}

/// Returns true if `version` writes shard IDs to `nodes.conf`.
pub(crate) fn saves_shard_ids(version: Version) -> bool {
    version.has(Rule::NodesHaveShards)
}
