//! Later changes to demotions and to switching masters (§5.6.4, §5.12).

use super::is_valkey_before;
use crate::bus::Bus;
use crate::effect::notice::SwitchCause;
use crate::table::PeerIx;
use sim_core::{Rule, Since};

/// Valkey 9.0.5 also has this, but the modelled 9.0.3 does not.
const CHECKS_EPOCH_OF_DEMOTED_MASTER: Since = Since::valkey(9, 1);
const BROADCASTS_EVERY_SWITCH: Since = Since::valkey(9, 0);

rule_predicates! {
    /// A packet that announces a demotion with a stale config epoch is dropped.
    drops_stale_demotions = Rule::IgnoreStaleDemotion;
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
    /// A replica discards its replication history when it switches to an unrelated master.
    discards_unrelated_history = Rule::ResetOffsetOnShardChange;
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
    if !version.has(Rule::ReplicasFollowMasters) || version.has(Rule::RepointOnMasterDemotion) {
        return None;
    }
    grandmaster(bus)
}

/// Returns the master that a sub-replica switches to after a peer's role change, which is when
/// Valkey checks for a chain of replicas.
pub(crate) fn grandmaster_after_role_change(bus: &Bus) -> Option<PeerIx> {
    if !bus.rules.version.has(Rule::RepointOnMasterDemotion) {
        return None;
    }
    grandmaster(bus)
}

/// Returns the master of this node's master, unless that is this node itself.
fn grandmaster(bus: &Bus) -> Option<PeerIx> {
    let master = bus.my_master()?;
    bus.table.peer(master).replica_of().filter(|&grandmaster| grandmaster != bus.myself)
}
