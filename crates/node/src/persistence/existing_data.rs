//! Gives a running server the data and the load that it is assumed to have had all along. None of this
//! takes time.

use std::sync::Arc;

use crate::Node;
use crate::effect::Ctx;
use sim_store::keys::{Ballast, Dump, Keyspace};

/// The rate at which a master replicates writes that are not simulated.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct WriteRate {
    pub bytes_per_second: u64,
    /// True if the rate is a guess. It then overflows no output buffer, because whether it does
    /// depends on its exact value.
    pub is_assumed: bool,
}

impl WriteRate {
    /// The rate for a dataset whose size alone is known.
    pub const ASSUMED: WriteRate = WriteRate { bytes_per_second: 100 << 10, is_assumed: true };
}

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
    pub fn set_data(&mut self, ballast: Ballast, writes: WriteRate) {
        self.process.host.writes = writes;
        let is_spare =
            self.cluster().is_some_and(|bus| bus.is_master() && !bus.owns_slots(bus.myself));
        if is_spare {
            return;
        }

        self.keys.ballast = ballast;
        let storage = &mut self.server.storage;
        if let Some(file) = &mut storage.rdb_file {
            let mut keys = file.keys.clone();
            keys.ballast = ballast;
            *file = Arc::new(Dump::new(keys));
        }
        if let Some(file) = &mut storage.closed_aof {
            file.keys.ballast = ballast;
        }
    }
}
