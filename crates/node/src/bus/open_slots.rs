//! Keeps migrating and importing slots (§9.9) open across failovers and full resyncs, as Valkey
//! does.

use std::collections::BTreeMap;

use crate::bus::claims::Claim;
use crate::bus::{Bus, BusCtx, BusLine, Todo, later};
use crate::table::PeerIx;
use crate::wire::packet::Epoch;
use sim_core::{NodeIx, Slot, SlotSet};
use sim_store::keys::OpenSlots;

impl Bus {
    /// Returns the open slots to send to a replica during a full resync.
    pub(crate) fn open_slots_to_send(&self) -> OpenSlots {
        if !later::replicates_open_slots(self) {
            return OpenSlots::default();
        }
        let named = |open: &BTreeMap<Slot, PeerIx>| {
            open.iter().map(|(&slot, &other)| (slot, self.table.node(other))).collect()
        };
        OpenSlots {
            migrating: named(&self.slots.migrating),
            importing: named(&self.slots.importing),
        }
    }

    /// Applies the open slots received in a full resync, skipping those that refer to unknown
    /// nodes.
    pub(crate) fn adopt_master_open_slots(&mut self, open: &OpenSlots) {
        if !later::replicates_open_slots(self) {
            return;
        }
        let Bus { slots, table, .. } = self;
        let known = |&(slot, other): &(Slot, NodeIx)| Some((slot, table.find(other)?));
        slots.migrating.extend(open.migrating.iter().filter_map(known));
        slots.importing.extend(open.importing.iter().filter_map(known));
    }

    /// Points the open slots that refer to a demoted master at its successor.
    pub(super) fn redirect_open_slots(&mut self, demoted: PeerIx, successor: PeerIx) {
        if !later::reassigns_open_slots(self) {
            return;
        }
        for peer in self.slots.importing.values_mut().chain(self.slots.migrating.values_mut()) {
            if *peer == demoted {
                *peer = successor;
            }
        }
    }

    /// Records the slots that this node has granted to the targets of its atomic migrations.
    pub(crate) fn set_granted_slots(&mut self, by_target: Vec<(NodeIx, SlotSet)>) {
        if later::releases_granted_slots(self) {
            self.granted_slots = by_target;
        }
    }

    /// Ends the migration of slots that another shard has taken, and redirects migrations whose
    /// target the claimer has replaced.
    pub(super) fn update_migrating_slots(
        &mut self,
        ctx: &mut BusCtx<'_>,
        claim: Claim<'_>,
        taken: &SlotSet,
    ) {
        let Claim { claimer, epoch, slots: claimed } = claim;
        for (slot, target) in self.slots.migrating.clone() {
            if taken.contains(slot) && !self.same_shard(claimer, self.myself) {
                self.slots.migrating.remove(&slot);
                let (to, shard) = self.id_and_shard(ctx.ids, target);
                self.log(ctx, BusLine::MigrationEnds { slot, to, shard });
            } else if !claimed.contains(slot) && self.has_replaced(claimer, epoch, target) {
                self.slots.migrating.insert(slot, claimer);
                self.todo.add(Todo::SAVE | Todo::UPDATE | Todo::FSYNC);
            }
        }
    }

    /// Redirects or ends the import of slots that `claimer` has taken from their source.
    pub(super) fn update_importing_slots(
        &mut self,
        ctx: &mut BusCtx<'_>,
        claimer: PeerIx,
        taken: &SlotSet,
    ) {
        for (slot, source) in self.slots.importing.clone() {
            if !taken.contains(slot) || source == claimer {
                continue;
            }

            if self.same_shard(claimer, source) {
                // The source has failed over, so the import continues from its successor.
                self.slots.importing.insert(slot, claimer);
            } else {
                self.slots.importing.remove(&slot);
                let (from, shard) = self.id_and_shard(ctx.ids, source);
                self.log(ctx, BusLine::ImportEnds { slot, from, shard });
            }
        }
    }

    /// Takes the slots that are being imported from the claimer and are missing from its claim.
    pub(super) fn take_released_slots(&mut self, ctx: &mut BusCtx<'_>, claim: Claim<'_>) {
        for (slot, source) in self.slots.importing.clone() {
            if source == claim.claimer && !claim.slots.contains(slot) {
                self.take_released_slot(ctx, slot, source);
            }
        }
    }

    /// Returns true if a master with this config epoch has taken the place of `old` in its shard.
    fn has_replaced(&self, master: PeerIx, epoch: Epoch, old: PeerIx) -> bool {
        old != master
            && self.same_shard(old, master)
            && (self.table.peer(old).config_epoch < epoch || self.table.flags(old).is_replica())
    }

    /// Completes an import whose source no longer claims the slot. The source has received
    /// SETSLOT NODE, so the slot would otherwise have no owner.
    fn take_released_slot(&mut self, ctx: &mut BusCtx<'_>, slot: Slot, source: PeerIx) {
        let (from, shard) = self.id_and_shard(ctx.ids, source);
        self.log(ctx, BusLine::ImportReleased { slot, from, shard });
        self.slots.importing.remove(&slot);
        if self.slots.owner(slot) != Some(self.myself) {
            self.del_slot(slot);
            self.add_slot(slot, self.myself);
            self.bump_epoch_without_consensus(ctx);
            self.todo.add(Todo::SAVE | Todo::UPDATE | Todo::FSYNC);
        }
    }
}
