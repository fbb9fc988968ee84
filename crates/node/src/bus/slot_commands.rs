//! Applies already validated slot changes from `CLUSTER` commands and atomic migrations
//! (§9.7-§9.9).

use crate::bus::{BroadcastTarget, Bus, BusCtx, BusLine, Todo, defect, later, proposed};
use crate::table::PeerIx;
use sim_core::{Slot, SlotSet};

/// The actions of CLUSTER SETSLOT.
#[derive(Clone, Copy)]
pub(crate) enum SlotAction {
    MigrateTo(PeerIx),
    ImportFrom(PeerIx),
    Stable,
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
            SlotAction::Stable => {
                self.log(ctx, BusLine::SlotStable { slot });
                self.slots.importing.remove(&slot);
                self.slots.migrating.remove(&slot);
            }
            SlotAction::AssignTo(to) => self.assign_slot(ctx, slot, to, has_keys),
        }
        self.todo.add(Todo::UPDATE | Todo::SAVE);
    }

    /// Applies `CLUSTER SETSLOT NODE`. In Valkey, replicas execute the command too.
    fn assign_slot(&mut self, ctx: &mut BusCtx<'_>, slot: Slot, owner: PeerIx, has_keys: bool) {
        let shard_master = self.top_master(self.myself);
        let was_in_my_shard = self.slots.owner(slot) == Some(shard_master);
        let (to, shard) = self.id_and_shard(ctx.ids, owner);
        self.log(ctx, BusLine::SlotAssigned { slot, to, shard });

        self.reassign_slot(slot, owner);
        if proposed::fsyncs_slot_assignment(self) {
            self.todo.add(Todo::FSYNC);
        }

        // The migration is over for a source without keys, and for the replicas of the target.
        if !has_keys {
            self.slots.migrating.remove(&slot);
        }
        if !self.is_master() && self.my_master() == Some(owner) {
            self.slots.importing.remove(&slot);
        }

        if owner == self.myself {
            if self.slots.importing.contains_key(&slot) {
                self.close_import(ctx, slot);
            }
        } else if was_in_my_shard && self.table.peer(shard_master).slot_count == 0 {
            self.handle_last_slot_lost(ctx, owner);
        }
    }

    /// Updates this node's role after SETSLOT has given the last slot of its shard to `owner`.
    fn handle_last_slot_lost(&mut self, ctx: &mut BusCtx<'_>, owner: PeerIx) {
        let (id, shard) = self.id_and_shard(ctx.ids, owner);
        let may_follow = ctx.config.allow_replica_migration;
        if may_follow && later::demotes_on_last_setslot(self) {
            self.log(ctx, BusLine::LastSlotGiven { of: id, shard });
            self.set_my_master(ctx, owner);
            self.todo.add(Todo::FSYNC);
        } else if !may_follow && self.is_master() {
            self.log(ctx, BusLine::NowEmptyMaster { to: id, shard });
        }
    }

    /// Takes a new epoch, so that the other nodes accept this node as the owner of an imported slot.
    fn close_import(&mut self, ctx: &mut BusCtx<'_>, slot: Slot) {
        if !defect::skips_epoch_bump_after_import(self) {
            let bumped = self.bump_epoch_without_consensus(ctx);
            if bumped {
                self.log(ctx, BusLine::EpochAfterImport { slot });
            }
        }
        self.slots.importing.remove(&slot);

        if later::saves_before_announcing_import(self) {
            self.todo.add(Todo::TELL_ALL);
        } else {
            self.broadcast_pong(ctx, BroadcastTarget::All);
        }
    }

    /// Logs the deletion of a slot's keys after another node has taken the slot.
    pub(crate) fn log_dirty_slot(&self, ctx: &mut BusCtx<'_>, slot: Slot) {
        let (me, shard) = self.id_and_shard(ctx.ids, self.myself);
        self.log(ctx, BusLine::DirtySlot { slot, me, shard });
    }
}
