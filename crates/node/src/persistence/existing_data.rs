//! Gives a running server the data and the load that it is assumed to have had all along, and keeps
//! that data with its slots. None of this takes time.

use std::sync::Arc;

use crate::Node;
use crate::effect::Ctx;
use crate::persistence::write_load::WriteLoad;
use crate::wire::replication::StreamCommand;
use sim_core::{Slot, SlotSet};
use sim_store::keys::{Ballast, Dump, Keyspace};

impl Node {
    /// Replaces the keys of a server that has just started.
    pub fn init_keys(&mut self, keys: Keyspace) {
        self.keys = keys;
    }

    /// Writes the RDB file that a save point would have written. Does nothing without save points.
    pub fn init_snapshot(&mut self, ctx: &Ctx<'_>) {
        if self.config.save.is_empty() || self.is_loading() {
            return;
        }
        let dump = Arc::new(self.dump(ctx));
        let storage = &mut self.server.storage;
        storage.rdb_file = Some(dump);
        storage.dirty = 0;
        storage.last_save = ctx.now.secs();
    }

    /// Sets the write rate, and the size of the dataset in memory and in the files. A master without
    /// slots has no dataset.
    pub fn set_data(&mut self, ballast: Ballast, writes: WriteLoad) {
        self.set_background_writes(writes);
        let is_spare =
            self.cluster().is_some_and(|bus| bus.is_master() && !bus.owns_slots(bus.myself));
        if is_spare {
            return;
        }

        let slots = self.shard_slots();
        self.keys.spread_ballast(ballast, &slots);
        let storage = &mut self.server.storage;
        if let Some(file) = &mut storage.rdb_file {
            let mut keys = file.keys.clone();
            keys.spread_ballast(ballast, &slots);
            *file = Arc::new(Dump::new(keys));
        }
        if let Some(file) = &mut storage.closed_aof {
            file.keys.spread_ballast(ballast, &slots);
        }
    }

    /// Returns the slots of this node or of its master.
    pub(crate) fn shard_slots(&self) -> SlotSet {
        let bus = &self.bus;
        let master = bus.master_of(bus.myself).unwrap_or(bus.myself);
        SlotSet::clone(&bus.table.peer(master).slots)
    }

    /// Returns true if a slot's share of the ballast is listed as a key. It is while the slot has to
    /// be emptied: during a migration, or if another master owns the slot.
    pub(crate) fn lists_share(&self, slot: Slot) -> bool {
        let bus = &self.bus;
        if !self.keys.has_share(slot) || self.keys.selected() != 0 || !bus.is_master() {
            return false;
        }
        bus.slots.owner(slot) != Some(bus.myself) || bus.slots.migrating.contains_key(&slot)
    }

    /// Deletes a slot's share of the ballast, here and on the replicas.
    pub(crate) fn remove_share(&mut self, ctx: &mut Ctx<'_>, slot: Slot) {
        if !self.keys.remove_share(slot) {
            return;
        }
        self.server.storage.dirty += 1;
        if self.replication.has_stream() {
            self.feed(ctx, StreamCommand::RemoveShare(slot));
        }
    }
}
