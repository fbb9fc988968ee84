//! Keeps migrating and importing slots (§9.9) open across failovers and full resyncs, as Valkey
//! does.

use std::collections::BTreeMap;

use crate::bus::{Bus, BusCtx, BusLine, Todo};
use crate::table::PeerIx;
use crate::wire::packet::Epoch;
use sim_store::id::NodeIx;
use sim_store::keys::dump::OpenSlots;
use sim_store::rules::Rule;
use sim_store::slot::{Slot, SlotSet};

impl Bus {
    /// Returns the open slots to send to a replica during a full resync.
    pub(crate) fn open_slots_to_send(&self) -> OpenSlots {
        if !self.rules.version.has(Rule::ReplicasKnowOpenSlots) {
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
    pub(crate) fn open_slots_of_master(&mut self, open: &OpenSlots) {
        if !self.rules.version.has(Rule::ReplicasKnowOpenSlots) {
            return;
        }
        let Bus { slots, table, .. } = self;
        let known = |&(slot, other): &(Slot, NodeIx)| Some((slot, table.find(other)?));
        slots.migrating.extend(open.migrating.iter().filter_map(known));
        slots.importing.extend(open.importing.iter().filter_map(known));
    }

    /// Points the open slots that refer to a demoted master at its successor.
    pub(super) fn redirect_open_slots(&mut self, from: PeerIx, to: PeerIx) {
        if self.rules.version.has(Rule::ImportsFollowFailovers) {
            let open = self.slots.importing.values_mut().chain(self.slots.migrating.values_mut());
            open.filter(|other| **other == from).for_each(|other| *other = to);
        }
    }

    /// Adjusts the open slots to a claim by `claimer`, which has just won the slots in `taken`
    /// (§5.8.6).
    pub(super) fn update_open_slots(
        &mut self,
        ctx: &mut BusCtx<'_>,
        claimer: PeerIx,
        epoch: Epoch,
        claimed: &SlotSet,
        taken: &SlotSet,
    ) {
        let version = self.rules.version;
        let entries = |open: &BTreeMap<Slot, PeerIx>| Vec::from_iter(open.clone());
        if version.has(Rule::ImportsFollowFailovers) {
            for (slot, target) in entries(&self.slots.migrating) {
                if taken.contains(slot) && !self.same_shard(claimer, self.myself) {
                    self.slots.migrating.remove(&slot);
                    let (to, shard) = self.id_and_shard(ctx.ids, target);
                    self.log(ctx, BusLine::MigrationEnds { slot, to, shard });
                } else if !claimed.contains(slot) && self.has_replaced(claimer, epoch, target) {
                    self.slots.migrating.insert(slot, claimer);
                    self.todo.add(Todo::SAVE | Todo::UPDATE | Todo::FSYNC);
                }
            }
            for (slot, source) in entries(&self.slots.importing) {
                if !taken.contains(slot) || source == claimer {
                    continue;
                }
                if self.same_shard(claimer, source) {
                    self.slots.importing.insert(slot, claimer);
                } else {
                    self.slots.importing.remove(&slot);
                    let (from, shard) = self.id_and_shard(ctx.ids, source);
                    self.log(ctx, BusLine::ImportEnds { slot, from, shard });
                }
            }
        }
        if version.has(Rule::ImportersTakeReleasedSlots) && self.is_master() {
            for (slot, source) in entries(&self.slots.importing) {
                if source == claimer && !claimed.contains(slot) {
                    self.take_released_slot(ctx, slot, source);
                }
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
