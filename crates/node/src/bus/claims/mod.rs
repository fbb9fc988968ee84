//! Resolves slot ownership claims, where the higher config epoch wins (§5.6.5-§5.6.8, §5.8, §5.10,
//! §5.11).
//!
//! Every PING, PONG and MEET carries the sender's slots and config epoch. The receiver adopts a
//! newer claim and answers a stale one with an UPDATE message.
//!
//! `update_slots` corresponds to `clusterUpdateSlotsConfigWith` and has two steps:
//!
//! 1. `slots_won` finds the claimed slots that are unassigned or whose owner has a lower config
//!    epoch, except those that this node is importing. They are assigned to the claimer.
//! 2. `outcome` decides whether this node follows the claimer or deletes the keys that it lost.
//!
//! This file follows Redis 6.2.3. In that release, every call into `later` (newer releases),
//! `defect` (injected bugs) or `proposed` (unreleased fixes) returns `false` or `None`, or has no
//! effect on the protocol.

use std::sync::Arc;

use crate::bus::{Bus, BusCtx, BusLine, Decision, Todo, defect, later, proposed};
use crate::effect::end::CrashCause;
use crate::effect::notice::SwitchCause;
use crate::table::PeerIx;
use crate::wire::packet::{Body, Epoch, Packet};
use sim_core::{Slot, SlotSet};

/// The offset of `numslots` in `clusterNode`. A crash report shows this value as the faulting
/// address when the field is read through a null pointer.
const OFFSET_OF_NUMSLOTS: u64 = 0x848;

/// A master's claim to a set of slots, from a heartbeat or an UPDATE.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Claim<'a> {
    pub(super) claimer: PeerIx,
    /// The claimer's config epoch.
    pub(super) epoch: Epoch,
    pub(super) slots: &'a SlotSet,
}

/// The slots that change owner as the result of a claim.
#[derive(Debug, Default)]
struct ClaimedSlots {
    /// The number of slots taken from this node's shard. If this node is a replica whose master is
    /// unknown, previously unassigned slots are counted instead, as in Redis.
    lost_by_my_shard: u16,
    /// The slots that this node lost, if any.
    lost_by_myself: Option<Box<SlotSet>>,
    /// All slots that were assigned to the claimer.
    reassigned: SlotSet,
    /// The slot ranges that moved between shards, each with its previous owner. They are collected
    /// only if the simulated release logs them.
    moved_ranges: Vec<later::MovedRange>,
}

/// The effect of a slot claim on this node's role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ClaimOutcome {
    /// The role is unchanged.
    KeepRole,
    /// This master has lost its last slot to another shard, and remains a master.
    RemainEmptyMaster,
    /// This node becomes a replica of the claimer.
    FollowClaimer,
    /// This node is a sub-replica, and switches to the given top-level master.
    FollowGrandmaster(PeerIx),
    /// This replica does not know its master, and the server dereferences that null pointer.
    Crash,
}

impl Bus {
    /// Compares the sender's slots with the local view: adopts newer claims and corrects stale ones
    /// (§5.6.5-§5.6.8). `was_replica` is the sender's role before this packet.
    pub(super) fn compare_claim(
        &mut self,
        ctx: &mut BusCtx<'_>,
        sender: PeerIx,
        was_replica: bool,
        packet: &Packet,
    ) {
        let sender_is_master = self.table.flags(sender).is_master();
        if !sender_is_master && later::ignores_replica_claims(self) {
            return;
        }
        let epoch = packet.config_epoch;

        let slots_differ = self.claim_differs(sender, &packet.slots);
        let is_promoted = was_replica && sender_is_master;
        if slots_differ || (is_promoted && later::treats_promotion_as_claim(self)) {
            let (by, shard) = self.id_and_shard(ctx.ids, sender);
            self.log(ctx, BusLine::OtherSlots { by, shard });

            // Only a master can win slots, but any sender is corrected if its view is stale.
            if sender_is_master || defect::accepts_claims_from_replicas(self) {
                self.update_slots(ctx, Claim { claimer: sender, epoch, slots: &packet.slots });
            }
            self.after_decisions_with(ctx, packet, move |bus, ctx, packet| {
                bus.send_update_if_stale(ctx, sender, packet);
            });
        }

        self.after_decisions(ctx, move |bus, ctx| {
            if sender_is_master && bus.has_epoch_collision(sender, epoch) {
                bus.resolve_epoch_collision(ctx, sender);
            }
        });
    }

    /// Returns true if the claimed slots differ from the slots recorded for the sender or its
    /// master (§5.6.5).
    #[inline]
    fn claim_differs(&mut self, sender: PeerIx, claimed: &Arc<SlotSet>) -> bool {
        let Some(master) = self.master_of(sender) else { return false };
        let recorded = &self.table.peer(master).slots;
        if Arc::ptr_eq(recorded, claimed) {
            return false;
        }
        if **recorded != **claimed {
            return true;
        }

        // Share the equal sets, so that the next check only has to compare pointers.
        self.table.peer_mut(master).slots = Arc::clone(claimed);
        false
    }

    /// Returns true if this node is a master with the epoch that `sender` announced (§5.6.8).
    #[inline]
    fn has_epoch_collision(&self, sender: PeerIx, announced: Epoch) -> bool {
        // If the packet was delayed, the sender's epoch may have changed since.
        self.table.peer(self.myself).config_epoch == announced
            && self.table.peer(sender).config_epoch == announced
            && self.is_master()
    }

    /// Sends an UPDATE if the sender claims a slot whose owner has a higher config epoch (§5.6.7).
    fn send_update_if_stale(&mut self, ctx: &mut BusCtx<'_>, sender: PeerIx, packet: &Packet) {
        // Usually the whole claim has been accepted.
        if self.table.flags(sender).is_master() {
            let is_disputed = self.claim_differs(sender, &packet.slots);
            if !is_disputed {
                return;
            }
        }

        let disputed = packet.slots.without(&self.table.peer(sender).slots);
        let owner = match self.newer_owner(&disputed, packet.config_epoch) {
            Some((_, owner)) => Some(owner),
            None => proposed::tied_failed_owner(self, sender, packet.config_epoch, &disputed),
        };
        let Some(owner) = owner else { return };

        let by = self.id_of(ctx.ids, sender);
        self.log(ctx, BusLine::OldClaim { by, owner: self.id_of(ctx.ids, owner) });
        self.send_update(ctx, sender, owner);
    }

    /// Returns the first slot in `slots` whose owner has a config epoch above `epoch`, along with
    /// that owner (§5.6.7, §8.4.6).
    pub(super) fn newer_owner(&self, slots: &SlotSet, epoch: Epoch) -> Option<(Slot, PeerIx)> {
        for run in slots.runs() {
            for ((first, last), owner) in self.slots.split_by_owner(run) {
                let Some(owner) = owner else { continue };
                if self.table.peer(owner).config_epoch <= epoch {
                    continue;
                }
                if let Some(slot) = first.up_to(last).find(|&slot| !later::is_unclaimed(self, slot))
                {
                    return Some((slot, owner));
                }
            }
        }
        None
    }

    /// Applies a slot claim and its consequences for this node's role and keys
    /// (`clusterUpdateSlotsConfigWith`, §5.8).
    fn update_slots(&mut self, ctx: &mut BusCtx<'_>, claim: Claim<'_>) {
        let claimer = claim.claimer;
        if claimer == self.myself {
            self.log(ctx, BusLine::UpdateAboutMe);
            return;
        }

        let transfer = self.slots_won(claim);
        if !transfer.reassigned.is_empty() {
            self.take_slots(&transfer.reassigned, claimer);
            self.todo.add(Todo::SAVE | Todo::UPDATE | Todo::FSYNC);
        }
        later::note_unclaimed_slots(self, claim);
        later::update_open_slots(self, ctx, claim, &transfer.reassigned);
        later::log_moved_slots(self, ctx, claimer, &transfer.moved_ranges);

        let outcome = self.claim_outcome(ctx, claim, transfer.lost_by_my_shard);
        if outcome == ClaimOutcome::RemainEmptyMaster {
            let (to, shard) = self.id_and_shard(ctx.ids, claimer);
            self.log(ctx, BusLine::NowEmptyMaster { to, shard });
        }

        // A node that keeps its role deletes the keys of its lost slots (§5.8.6). A node that
        // becomes a replica keeps them until it resyncs.
        if let Some(slots) = transfer.lost_by_myself {
            let keeps_role =
                matches!(outcome, ClaimOutcome::KeepRole | ClaimOutcome::RemainEmptyMaster);
            ctx.push_decision(Decision::ReleaseSlots { slots, keeps_keys: !keeps_role });
        }

        self.after_decisions(ctx, move |bus, ctx| match outcome {
            ClaimOutcome::KeepRole | ClaimOutcome::RemainEmptyMaster => {}
            ClaimOutcome::FollowClaimer => bus.follow_claimer(ctx, claimer),
            ClaimOutcome::FollowGrandmaster(master) => bus.follow_grandmaster(ctx, master),
            ClaimOutcome::Crash => {
                ctx.push_decision(Decision::Crash(CrashCause::Segfault(OFFSET_OF_NUMSLOTS)))
            }
        });
    }

    /// Returns the claimed slots that are unassigned or whose owner has a lower config epoch
    /// (§5.8.3).
    fn slots_won(&self, claim: Claim<'_>) -> ClaimedSlots {
        let mut slots = ClaimedSlots::default();
        let newly_claimed = claim.slots.without(&self.table.peer(claim.claimer).slots);

        // Visit the slots in ranges that each have a single owner.
        for ((first, last), owner) in
            newly_claimed.runs().flat_map(|run| self.slots.split_by_owner(run))
        {
            // A slot that its owner has released goes to any claimer, whatever the epochs.
            let beats_owner = owner.is_none_or(|owner| self.claim_supersedes(claim, owner));
            if !beats_owner && !later::has_released_slots(self) {
                continue;
            }
            slots.moved_ranges.extend(later::moved_range(self, claim, first, last));

            // Usually the whole range changes owner.
            if beats_owner && self.slots.importing.is_empty() {
                self.add_won_range(&mut slots, first, last, owner);
                continue;
            }

            for slot in first.up_to(last) {
                let is_won = beats_owner || later::is_released(self, slot, claim.claimer);
                if is_won && !self.is_reserved_for_import(slot) {
                    self.add_won_slot(&mut slots, slot, owner);
                }
            }
        }
        slots
    }

    /// Returns true if a claim has a strictly higher config epoch than `owner` (§5.8.3).
    pub(super) fn claim_supersedes(&self, claim: Claim<'_>, owner: PeerIx) -> bool {
        claim.epoch > self.table.peer(owner).config_epoch || defect::accepts_stale_claims(self)
    }

    /// Returns true if claims to `slot` are ignored because this node is importing it.
    fn is_reserved_for_import(&self, slot: Slot) -> bool {
        !later::reassigns_open_slots(self) && self.slots.importing.contains_key(&slot)
    }

    /// Records that a range of slots is taken from `owner`.
    fn add_won_range(
        &self,
        slots: &mut ClaimedSlots,
        first: Slot,
        last: Slot,
        owner: Option<PeerIx>,
    ) {
        slots.reassigned.insert_run(first, last);
        if owner == self.master_of(self.myself) {
            slots.lost_by_my_shard += first.up_to(last).len() as u16;
        }
        if owner == Some(self.myself) {
            slots.lost_by_myself.get_or_insert_default().insert_run(first, last);
        }
    }

    /// Records that a single slot is taken from `owner`.
    #[inline]
    fn add_won_slot(&self, slots: &mut ClaimedSlots, slot: Slot, owner: Option<PeerIx>) {
        slots.reassigned.insert(slot);
        if owner == self.master_of(self.myself) {
            slots.lost_by_my_shard += 1;
        }
        if owner == Some(self.myself) {
            slots.lost_by_myself.get_or_insert_default().insert(slot);
        }
    }

    /// Decides this node's role after a claim has taken `lost_by_my_shard` slots from its shard
    /// (§5.8.5).
    fn claim_outcome(
        &self,
        ctx: &BusCtx<'_>,
        claim: Claim<'_>,
        lost_by_my_shard: u16,
    ) -> ClaimOutcome {
        if lost_by_my_shard > 0 || later::is_empty_shard_failover(self, claim) {
            // The real server dereferences a null pointer if a replica does not know its master.
            let master = self.master_of(self.myself);
            if master.is_none() && !later::follows_claim_without_master(self) {
                return ClaimOutcome::Crash;
            }

            // A shard that has lost its last slot follows the new owner.
            if master.is_none_or(|master| self.table.peer(master).slot_count == 0) {
                let may_follow =
                    ctx.config.allow_replica_migration || self.is_failover(claim, lost_by_my_shard);
                if may_follow && !defect::refuses_demotion(self) {
                    return ClaimOutcome::FollowClaimer;
                }
                if later::reports_empty_master(self) {
                    return ClaimOutcome::RemainEmptyMaster;
                }
            }
        }

        // A replica of a replica may switch to the master at the top of the chain.
        match later::grandmaster_after_claim(self) {
            Some(master) => ClaimOutcome::FollowGrandmaster(master),
            None => ClaimOutcome::KeepRole,
        }
    }

    /// Returns true if a claim that emptied this node's shard is a failover and not a resharding.
    /// Redis infers that from a claim that consists of exactly the slots that the shard lost.
    fn is_failover(&self, claim: Claim<'_>, lost_by_my_shard: u16) -> bool {
        later::is_failover_by_shard_id(self, claim.claimer)
            .unwrap_or_else(|| claim.slots.len() == lost_by_my_shard)
    }

    /// Replicates the node that has taken the last slot of this node's shard (§5.8.5).
    fn follow_claimer(&mut self, ctx: &mut BusCtx<'_>, claimer: PeerIx) {
        let (of, shard) = self.id_and_shard(ctx.ids, claimer);
        self.log(ctx, BusLine::NowReplica { of, shard });

        let was_master = self.is_master();
        self.switch_master(ctx, claimer, SwitchCause::Claim);
        self.todo.add(Todo::SAVE | Todo::UPDATE | Todo::FSYNC);
        if was_master {
            ctx.push_decision(Decision::MarkDataSynced);
        }
    }

    /// Handles an UPDATE message, which carries the slots and config epoch of a third node (§5.10).
    pub(super) fn receive_update(&mut self, ctx: &mut BusCtx<'_>, packet: &Packet) {
        let Body::Update { node, config_epoch: epoch, ref slots } = packet.body else { return };
        let Some(owner) = self.table.find(node) else { return };

        // Ignore the message unless it is newer than the local view, or shows that `owner` has the
        // same config epoch as this master.
        let known_epoch = self.table.peer(owner).config_epoch;
        let reveals_collision = proposed::update_reveals_collision(self, owner, epoch);
        if epoch <= known_epoch && !reveals_collision {
            return;
        }
        later::log_update(self, ctx, packet, owner, epoch);

        // Apply the claim as if the owner had announced it.
        if self.table.flags(owner).is_replica() {
            self.make_master(ctx, owner);
        }
        self.set_config_epoch(ctx, owner, known_epoch.max(epoch));
        self.todo.add(Todo::SAVE | Todo::FSYNC);
        self.update_slots(ctx, Claim { claimer: owner, epoch, slots });
        self.after_decisions(ctx, Bus::stop_replicating_if_master);

        self.after_decisions(ctx, move |bus, ctx| {
            if reveals_collision && bus.is_master() {
                bus.bump_colliding_epoch(ctx, owner);
            }
        });
    }
}

#[cfg(test)]
mod tests;
