//! Later changes to handshakes, links and `nodes.conf` (§3, §12).

use crate::bus::Bus;
use sim_store::rules::{Rule, Version};

questions! {
    /// MEET is repeated until it is answered, and resent to a peer that has no inbound link.
    repeats_meet = Rule::MeetingsAreRepeated;
    /// The gossip in a MEET from an unknown node can add nodes.
    trusts_gossip_in_meet = Rule::MeetingsIntroduceOthers;
    /// A peer's inbound link is closed when the peer reconnects or is removed.
    closes_old_inbound_links = Rule::OldConnectionsEnd;
    /// The config epoch on a replica's line of `nodes.conf` is not loaded.
    ignores_saved_replica_epoch = Rule::ReplicasLoadNoEpoch;
    /// At startup, keys in slots that another node owns are deleted.
    deletes_foreign_keys = Rule::ForeignKeysAreDeleted;
}

/// Returns true if inbound links are bound to the peers that opened them.
#[inline]
pub(crate) fn tracks_inbound_links(bus: &Bus) -> bool {
    closes_old_inbound_links(bus) || repeats_meet(bus)
}

/// Returns true if `version` writes shard IDs to `nodes.conf`.
pub(crate) fn saves_shard_ids(version: Version) -> bool {
    version.has(Rule::NodesHaveShards)
}
