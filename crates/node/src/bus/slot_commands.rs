//! Applies already validated slot changes from `CLUSTER` commands and atomic migrations
//! (§9.7-§9.9).

use crate::bus::{Bus, BusCtx, BusLine, PongTo, Todo};
use crate::table::PeerIx;
use sim_store::rules::{Defect, Rule, Since};
use sim_store::slot::{Slot, SlotSet};

/// The releases that save `nodes.conf` before announcing an imported slot.
///
/// A paused command runs after the regular save, so Valkey saves the file again before
/// broadcasting.
const SAVES_BEFORE_ANNOUNCING_IMPORT: Since = Since::VALKEY;

/// The actions of CLUSTER SETSLOT.
#[derive(Clone, Copy)]
pub(crate) enum SlotAction {
    MigrateTo(PeerIx),
    ImportFrom(PeerIx),
    Close,
    AssignTo(PeerIx),
}

impl Bus {
    /// Applies `CLUSTER FLUSHSLOTS` (§9.7).
    pub(crate) fn flush_slots(&mut self) {
        self.del_node_slots(self.myself);
        self.todo.add(Todo::UPDATE | Todo::SAVE);
    }

    /// Applies `CLUSTER ADDSLOTS`, or `CLUSTER DELSLOTS` if `owner` is `None` (§9.8).
    pub(crate) fn set_owner(&mut self, slots: &SlotSet, owner: Option<PeerIx>) {
        self.slots.importing.retain(|&slot, _| !slots.contains(slot));
        match owner {
            Some(owner) => self.take_free_slots(slots, owner),
            None => {
                for slot in slots.iter() {
                    self.del_slot(slot);
                }
            }
        }
        self.todo.add(Todo::UPDATE | Todo::SAVE);
    }

    /// Applies `CLUSTER SETSLOT` (§9.9). `has_keys` is true if this node has keys in the slot.
    pub(crate) fn set_slot(
        &mut self,
        ctx: &mut BusCtx<'_>,
        slot: Slot,
        action: SlotAction,
        has_keys: bool,
    ) {
        match action {
            SlotAction::MigrateTo(to) => {
                self.log(ctx, BusLine::SlotMigrating { slot, to: self.id_of(ctx.ids, to) });
                self.slots.migrating.insert(slot, to);
            }
            SlotAction::ImportFrom(from) => {
                self.log(ctx, BusLine::SlotImporting { slot, from: self.id_of(ctx.ids, from) });
                self.slots.importing.insert(slot, from);
            }
            SlotAction::Close => {
                self.log(ctx, BusLine::SlotStable { slot });
                self.slots.importing.remove(&slot);
                self.slots.migrating.remove(&slot);
            }
            SlotAction::AssignTo(to) => self.assign_slot(ctx, slot, to, has_keys),
        }
        self.todo.add(Todo::UPDATE | Todo::SAVE);
    }

    fn assign_slot(&mut self, ctx: &mut BusCtx<'_>, slot: Slot, to: PeerIx, has_keys: bool) {
        let (me, version) = (self.myself, self.rules.version);
        // A Valkey replica executes the command too, and then follows the last slot of its shard.
        let master = self.top_master(me);
        let was_mine = self.slots.owner(slot) == Some(master);
        let (id, shard) = self.id_and_shard(ctx.ids, to);
        self.log(ctx, BusLine::SlotAssigned { slot, to: id, shard });
        if !has_keys {
            self.slots.migrating.remove(&slot);
        }
        self.del_slot(slot);
        self.add_slot(slot, to);
        if version.has(Rule::MovedSlotsAreSynced) {
            self.todo.add(Todo::FSYNC);
        }
        if !self.is_master() && self.my_master() == Some(to) {
            self.slots.importing.remove(&slot);
        }
        if to != me {
            let was_last = was_mine && self.table.peer(master).slot_count == 0;
            let may_follow = ctx.config.allow_replica_migration;
            if was_last && may_follow && version.has(Rule::LastSlotMakesAReplica) {
                self.log(ctx, BusLine::LastSlotGiven { of: id, shard });
                self.set_my_master(ctx, to);
                self.todo.add(Todo::FSYNC);
            } else if was_last && !may_follow && self.is_master() {
                self.log(ctx, BusLine::NowEmptyMaster { to: id, shard });
            }
        } else if self.slots.importing.contains_key(&slot) {
            self.close_import(ctx, slot);
        }
    }

    /// Takes a new epoch, so that the other nodes accept this node as the owner of an imported slot.
    fn close_import(&mut self, ctx: &mut BusCtx<'_>, slot: Slot) {
        let keeps_epoch = self.rules.defects.has(Defect::ImportsKeepTheEpoch);
        if !keeps_epoch && self.bump_epoch_without_consensus(ctx) {
            self.log(ctx, BusLine::EpochAfterImport { slot });
        }
        self.slots.importing.remove(&slot);
        match SAVES_BEFORE_ANNOUNCING_IMPORT.is_in(ctx.config.version.release()) {
            true => self.todo.add(Todo::TELL_ALL),
            false => self.broadcast_pong(ctx, PongTo::All),
        }
    }

    /// Logs the deletion of a slot's keys after another node has taken the slot.
    pub(crate) fn log_dirty_slot(&self, ctx: &mut BusCtx<'_>, slot: Slot) {
        let (me, shard) = self.id_and_shard(ctx.ids, self.myself);
        self.log(ctx, BusLine::DirtySlot { slot, me, shard });
    }
}
