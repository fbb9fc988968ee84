//! Later changes to demotions and to switching masters (§5.6.4, §5.12).

use crate::bus::Bus;
use crate::effect::notice::SwitchCause;
use crate::table::PeerIx;
use sim_store::rules::{Rule, Since};

questions! {
    /// A packet that announces a demotion with a stale config epoch is dropped.
    drops_stale_demotions = Rule::OldRolesAreDropped;
    /// The slots of a master that is demoted within its shard move to its successor.
    transfers_slots_on_demotion = Rule::SlotsAreHandedOver;
    /// A master that is demoted within its shard keeps its slots until its successor claims them.
    keeps_slots_on_demotion = Rule::SlotsWaitForTheirOwner;
    /// A demotion only affects a successor that is still flagged as a replica.
    promotes_only_replicas = Since::valkey(8, 1);
    /// A peer's demotion is fsynced to `nodes.conf`.
    fsyncs_demotions = Since::valkey(9, 0);
    /// A replica that a peer's message turns into a master also stops replicating.
    stops_replicating_as_master = Since::valkey(9, 0);
    /// A node broadcasts a PONG after switching to a new master.
    broadcasts_role_changes = Rule::FollowersTellAll;
    /// A replica discards its replication history when it switches to an unrelated master.
    discards_unrelated_history = Rule::OtherShardsStartEmpty;
}

/// Returns true if only the successor's config epoch can make a demotion stale, as in Valkey 8.
pub(crate) fn ignores_epoch_of_demoted_master(bus: &Bus) -> bool {
    drops_stale_demotions(bus) && is_valkey_8(bus)
}

/// Returns true if a switch of master is broadcast. Valkey 8 does so only after a claim, and in
/// CLUSTER REPLICATE.
pub(crate) fn broadcasts_switch(bus: &Bus, cause: SwitchCause) -> bool {
    broadcasts_role_changes(bus) && (cause == SwitchCause::Claim || !is_valkey_8(bus))
}

fn is_valkey_8(bus: &Bus) -> bool {
    let release = bus.rules.version.release();
    Since::VALKEY.is_in(release) && !Since::valkey(9, 0).is_in(release)
}

/// Returns true if nodes track shard IDs.
#[inline]
pub(crate) fn tracks_shards(bus: &Bus) -> bool {
    bus.rules.version.has_shards()
}

/// Returns the master that a sub-replica switches to after a slot claim, which is when Redis checks
/// for a chain of replicas.
pub(crate) fn grandmaster_after_claim(bus: &Bus) -> Option<PeerIx> {
    let version = bus.rules.version;
    if !version.has(Rule::ReplicasFollowMasters) || version.has(Rule::ReplicasFollowAtOnce) {
        return None;
    }
    grandmaster(bus)
}

/// Returns the master that a sub-replica switches to after a peer's role change, which is when
/// Valkey checks for a chain of replicas.
pub(crate) fn grandmaster_after_role_change(bus: &Bus) -> Option<PeerIx> {
    if !bus.rules.version.has(Rule::ReplicasFollowAtOnce) {
        return None;
    }
    grandmaster(bus)
}

/// Returns the master of this node's master, unless that is this node itself.
fn grandmaster(bus: &Bus) -> Option<PeerIx> {
    let master = bus.my_master()?;
    bus.table.peer(master).replica_of().filter(|&grandmaster| grandmaster != bus.myself)
}
