//! Later changes to epochs, slot claims and open slots (§2.8, §5.8, §9.9).

use sim_core::{Rule, Since, Slot, SlotSet};
use std::sync::Arc;

use crate::bus::claims::Claim;
use crate::bus::{Bus, BusCtx, BusLine, Todo};
use crate::table::PeerIx;
use crate::wire::packet::{Epoch, Packet};

rule_predicates! {
    /// The slots and config epoch that a replica advertises for its master are ignored.
    ignores_replica_claims = Rule::IgnoreReplicaSlotClaims;
    /// Every promotion counts as a claim, because the bitmap of an empty shard does not change.
    treats_promotion_as_claim = Rule::EmptyShardFollowsFailover;
    /// A claim also applies to importing slots, so a migration survives a failover.
    reassigns_open_slots = Rule::ImportsFollowFailovers;
    /// A master takes a slot that it is importing once the source stops claiming it.
    completes_released_imports = Rule::ImportersTakeReleasedSlots;
    /// Replicas track the migrating and importing slots of their master.
    replicates_open_slots = Rule::ReplicateSetslot;
    /// Any claim wins the slots that this node has granted in an atomic migration.
    releases_granted_slots = Rule::GrantedSlotsIgnoreEpochs;
    /// A replica that does not know its master counts as a member of a shard without slots.
    follows_claim_without_master = Rule::FollowClaimWithoutMaster;
    /// A master that gives away its last slot with SETSLOT replicates the new owner.
    demotes_on_last_setslot = Rule::DemoteOnLastSetslot;
    /// An imported slot is broadcast only once `nodes.conf` is saved. A paused command runs after
    /// the regular save, so Valkey saves the file again.
    saves_before_announcing_import = Since::valkey(8, 1);
    /// Slots that move between shards are logged.
    logs_moved_slots = Since::valkey(8, 0);
    /// Moved slots are logged as ranges instead of one by one.
    logs_slot_ranges = Since::valkey(9, 0);
}

/// Broadcasts this node's new config epoch once it is saved.
pub(crate) fn broadcast_new_epoch(bus: &mut Bus) {
    if bus.rules.version.has(Rule::BroadcastEpochBump) {
        bus.todo.add(Todo::TELL_ALL);
    }
}

/// Raises `currentEpoch` to the highest config epoch of any peer, so that one bump overtakes it.
/// Returns true if this node's config epoch is not above that one.
pub(crate) fn catch_up_with_peer_epochs(bus: &mut Bus, ctx: &mut BusCtx<'_>) -> bool {
    if !bus.rules.version.has(Rule::BumpEpochOnTie) {
        return false;
    }

    let peers = bus.table.order().iter().filter(|&&peer| peer != bus.myself);
    let highest = peers.map(|&peer| bus.table.peer(peer).config_epoch).max().unwrap_or_default();
    if highest > bus.current_epoch {
        bus.set_current_epoch(ctx, highest);
    }
    bus.table.peer(bus.myself).config_epoch <= highest
}

/// Records the slots that a node owns but no longer claims.
pub(crate) fn note_unclaimed_slots(bus: &mut Bus, claim: Claim<'_>) {
    if bus.rules.version.has(Rule::ReassignUnclaimedSlots) {
        let owned = Arc::clone(&bus.table.peer(claim.claimer).slots);
        remove_from_unclaimed(bus, |unclaimed| unclaimed.subtract(&owned));
        let released = owned.without(claim.slots);
        if !released.is_empty() {
            bus.unclaimed_slots.get_or_insert_default().union_with(&released);
        }
    }
}

/// Applies `remove` to the set of unclaimed slots, and drops the set if it becomes empty.
pub(crate) fn remove_from_unclaimed(bus: &mut Bus, remove: impl FnOnce(&mut SlotSet)) {
    let Some(unclaimed) = &mut bus.unclaimed_slots else { return };
    remove(unclaimed);
    if unclaimed.is_empty() {
        bus.unclaimed_slots = None;
    }
}

/// Returns true if the owner of `slot` no longer claims it.
#[inline]
pub(crate) fn is_unclaimed(bus: &Bus, slot: Slot) -> bool {
    bus.unclaimed_slots.as_ref().is_some_and(|unclaimed| unclaimed.contains(slot))
}

/// Removes the slots that their owner no longer claims from an outgoing UPDATE.
pub(crate) fn omit_unclaimed_slots(bus: &Bus, slots: &mut Arc<SlotSet>) {
    if let Some(unclaimed) = &bus.unclaimed_slots {
        Arc::make_mut(slots).subtract(unclaimed);
    }
}

/// Returns true if the claim of `claimer` to `slot` wins, regardless of config epochs.
#[inline]
pub(crate) fn is_released(bus: &Bus, slot: Slot, claimer: PeerIx) -> bool {
    let accepts_any_claimer = !bus.rules.version.has(Rule::GrantSlotsOnlyToTarget);
    is_unclaimed(bus, slot)
        || bus.granted_slots.iter().any(|(target, granted)| {
            granted.contains(slot) && (accepts_any_claimer || *target == bus.table.node(claimer))
        })
}

/// Returns true if [`is_released`] holds for any slot.
#[inline]
pub(crate) fn has_released_slots(bus: &Bus) -> bool {
    bus.unclaimed_slots.is_some() || !bus.granted_slots.is_empty()
}

/// Returns true if the claimer has been promoted in this node's shard, which has no slots.
pub(crate) fn is_empty_shard_failover(bus: &Bus, claim: Claim<'_>) -> bool {
    bus.rules.version.has(Rule::EmptyShardFollowsFailover)
        && bus.same_shard(claim.claimer, bus.myself)
        && claim.slots.is_empty()
        && bus.my_master() != Some(claim.claimer)
        && bus.table.peer(bus.myself).slot_count == 0
        && bus.shard_epoch(bus.myself) < claim.epoch
}

/// Uses shard IDs to decide whether a claim that emptied this node's shard is a failover.
pub(crate) fn is_failover_by_shard_id(bus: &Bus, claimer: PeerIx) -> Option<bool> {
    if !bus.rules.version.has(Rule::FollowOnlyWithinShard) {
        return None;
    }
    Some(bus.same_shard(claimer, bus.myself))
}

/// Returns true if this node logs that it remains a master after losing its last slot.
pub(crate) fn reports_empty_master(bus: &Bus) -> bool {
    bus.rules.version.has(Rule::FollowOnlyWithinShard) && bus.is_master()
}

/// A slot range that a claim moves from one shard to another.
#[derive(Debug)]
pub(crate) struct MovedRange {
    first: Slot,
    last: Slot,
    old_owner: PeerIx,
}

/// Returns the move to log if `claim` takes a range of slots from an owner in another shard.
#[inline]
pub(crate) fn moved_range(
    bus: &Bus,
    claim: Claim<'_>,
    first: Slot,
    last: Slot,
) -> Option<MovedRange> {
    if !logs_moved_slots(bus) {
        return None;
    }
    let old_owner = bus.slots.owner(first)?;

    let changes_owner =
        bus.claim_supersedes(claim, old_owner) || is_released(bus, first, claim.claimer);
    if !changes_owner || bus.same_shard(old_owner, claim.claimer) || is_unclaimed(bus, first) {
        return None;
    }
    Some(MovedRange { first, last, old_owner })
}

/// Logs the slots that `claimer` has taken from other shards.
pub(crate) fn log_moved_slots(
    bus: &Bus,
    ctx: &mut BusCtx<'_>,
    claimer: PeerIx,
    moved: &[MovedRange],
) {
    let (to, shard) = bus.id_and_shard(ctx.ids, claimer);
    for &MovedRange { first, last, old_owner } in moved {
        let (from, from_shard) = bus.id_and_shard(ctx.ids, old_owner);
        if logs_slot_ranges(bus) {
            bus.log(ctx, BusLine::SlotsMoved { first, last, from, from_shard, to, shard });
            continue;
        }

        for slot in first.up_to(last) {
            let line = BusLine::SlotsMoved { first: slot, last: slot, from, from_shard, to, shard };
            bus.log(ctx, line);
        }
    }
}

/// Adjusts the migrating and importing slots to a claim that has just won the slots in `taken`.
pub(crate) fn update_open_slots(
    bus: &mut Bus,
    ctx: &mut BusCtx<'_>,
    claim: Claim<'_>,
    taken: &SlotSet,
) {
    if reassigns_open_slots(bus) {
        bus.update_migrating_slots(ctx, claim, taken);
        bus.update_importing_slots(ctx, claim.claimer, taken);
    }
    if completes_released_imports(bus) && bus.is_master() {
        bus.take_released_slots(ctx, claim);
    }
}

/// Logs an UPDATE that is about to give `owner` the config epoch `new`.
pub(crate) fn log_update(
    bus: &Bus,
    ctx: &mut BusCtx<'_>,
    packet: &Packet,
    owner: PeerIx,
    new: Epoch,
) {
    let Some(sender) = bus.table.find(packet.sender) else { return };
    let (by, by_shard) = bus.id_and_shard(ctx.ids, sender);
    let (about, shard) = bus.id_and_shard(ctx.ids, owner);
    let old = bus.table.peer(owner).config_epoch;
    bus.log(ctx, BusLine::UpdateReceived { by, by_shard, about, shard, old, new });
}
