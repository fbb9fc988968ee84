//! Later changes to demotions and to switching masters (§5.6.4, §5.12).

use super::is_valkey_before;
use crate::bus::Bus;
use crate::effect::notice::SwitchCause;
use crate::table::PeerIx;
use sim_core::{Rule, Since};

/// Valkey 9.0.5 also has this, but the modelled 9.0.3 does not.
const CHECKS_EPOCH_OF_DEMOTED_MASTER: Since = Since::valkey(9, 1);
const BROADCASTS_EVERY_SWITCH: Since = Since::valkey(9, 0);
/// Redis looks for a chain of replicas in every heartbeat, and still after a claim.
const CHECKS_CHAIN_ON_HEARTBEAT: Since = Since::redis(8, 12);
/// Redis keeps its history after CLUSTER REPLICATE within a shard.
const DISCARDS_HISTORY_ONLY_ACROSS_SHARDS: Since = Since::redis(8, 12);

rule_predicates! {
    /// A packet that announces a demotion with a stale config epoch is dropped.
    drops_stale_demotions = Rule::IgnoreStaleDemotion;
    /// The same, but the config epoch of the successor is not considered.
    drops_outdated_demotions = Rule::DropOutdatedDemotion;
    /// A replica that joins another shard counts as disconnected since forever.
    resets_data_age_on_shard_change = Rule::ResetDataAgeOnShardChange;
    /// The slots of a master that is demoted within its shard move to its successor.
    transfers_slots_on_demotion = Rule::TransferSlotsOnDemotion;
    /// A slot transfer on demotion is logged only if there are slots to move.
    omits_empty_handovers_from_log = Since::VALKEY;
    /// A master that is demoted within its shard keeps its slots until its successor claims them.
    keeps_slots_on_demotion = Rule::KeepSlotsOnDemotion;
    /// A demotion only affects a successor that is still flagged as a replica.
    promotes_only_replicas = Since::valkey(8, 1);
    /// A peer's demotion is fsynced to `nodes.conf`.
    fsyncs_demotions = Since::valkey(9, 0);
    /// A replica that a peer's message turns into a master also stops replicating.
    stops_replicating_as_master = Since::valkey(9, 0);
    /// A node broadcasts a PONG after switching to a new master.
    broadcasts_role_changes = Rule::BroadcastRoleChange;
}

/// Returns true if a replica discards its replication history when it switches masters.
pub(crate) fn discards_history(bus: &Bus, changes_shard: bool, cause: SwitchCause) -> bool {
    let version = bus.rules.version;
    let is_reassigned = cause == SwitchCause::Reassigned
        && !DISCARDS_HISTORY_ONLY_ACROSS_SHARDS.is_in(version.release());
    version.has(Rule::ResetOffsetOnShardChange) && (changes_shard || is_reassigned)
}

/// Returns true if `replica` may not have `master` as its master, because `master` replicates it,
/// directly or through other nodes.
pub(crate) fn is_rejected_cycle(bus: &Bus, replica: PeerIx, master: PeerIx) -> bool {
    if !bus.rules.version.has(Rule::RejectReplicaCycles) {
        return false;
    }

    // The chain may lead into a cycle of other nodes.
    let chain = std::iter::successors(Some(master), |&peer| bus.table.peer(peer).replica_of());
    chain.take(bus.table.len()).any(|peer| peer == replica)
}

/// Returns true if only the successor's config epoch can make a demotion stale.
pub(crate) fn ignores_epoch_of_demoted_master(bus: &Bus) -> bool {
    drops_stale_demotions(bus) && is_valkey_before(bus, CHECKS_EPOCH_OF_DEMOTED_MASTER)
}

/// Returns true if a switch of master is broadcast. Valkey 8 does so only after a claim, and in
/// CLUSTER REPLICATE.
pub(crate) fn broadcasts_switch(bus: &Bus, cause: SwitchCause) -> bool {
    broadcasts_role_changes(bus)
        && (cause == SwitchCause::Claim || !is_valkey_before(bus, BROADCASTS_EVERY_SWITCH))
}

/// Returns true if nodes track shard IDs.
#[inline]
pub(crate) fn tracks_shards(bus: &Bus) -> bool {
    bus.rules.version.has_shards()
}

/// Returns true if shard IDs show that a master has become a replica within its own shard.
pub(crate) fn is_demoted_within_shard(bus: &Bus, demoted: PeerIx, successor: PeerIx) -> bool {
    bus.same_shard(successor, demoted)
}

/// Returns the master that a sub-replica switches to after a slot claim, which is when Redis checks
/// for a chain of replicas.
pub(crate) fn grandmaster_after_claim(bus: &Bus) -> Option<PeerIx> {
    let version = bus.rules.version;
    if !version.has(Rule::ReplicasFollowMasters) || checks_chain_on_role_change(bus) {
        return None;
    }
    grandmaster(bus)
}

/// Returns the master that a sub-replica switches to after a peer's role change, which is when
/// Valkey checks for a chain of replicas.
pub(crate) fn grandmaster_after_role_change(bus: &Bus) -> Option<PeerIx> {
    if !checks_chain_on_role_change(bus) {
        return None;
    }
    grandmaster(bus)
}

fn checks_chain_on_role_change(bus: &Bus) -> bool {
    let version = bus.rules.version;
    version.has(Rule::RepointOnMasterDemotion)
        && !CHECKS_CHAIN_ON_HEARTBEAT.is_in(version.release())
}

/// Returns the master that a sub-replica switches to after any heartbeat. A chain that does not end
/// at a master yet is left alone.
#[inline]
pub(crate) fn grandmaster_after_heartbeat(bus: &Bus) -> Option<PeerIx> {
    let version = bus.rules.version;
    if !version.has(Rule::RepointOnMasterDemotion) || checks_chain_on_role_change(bus) {
        return None;
    }
    grandmaster(bus).filter(|&top| bus.table.flags(top).is_master())
}

/// Returns the master of this node's master, unless that is this node itself.
fn grandmaster(bus: &Bus) -> Option<PeerIx> {
    let master = bus.my_master()?;
    bus.table.peer(master).replica_of().filter(|&grandmaster| grandmaster != bus.myself)
}
