//! Loads the keys of a pipeline into the CPU cache.
//!
//! A lookup in a large keyspace waits for three cache misses in a row. Doing each of its steps for
//! several keys at once lets the CPU overlap those waits. Redis 8 and Valkey 8 do the same.

use std::hint::black_box;

use smallvec::SmallVec;

use crate::keys::hashed_name::hash_of;
use crate::keys::keyspace::{Keyspace, StoredValue, Value};
use sim_core::{Args, Slot};

/// A smaller keyspace stays in the cache anyway.
const KEYS_MIN: usize = 4_096;
/// The number of lookups that overlap.
const BATCH: usize = 16;

impl Keyspace {
    /// Prepares for commands whose first argument is probably a key. This only affects speed.
    pub fn prefetch(&self, commands: &[Args]) {
        if self.len < KEYS_MIN || commands.len() < 2 {
            return;
        }

        // Each loop does one step of the lookup for a whole batch, so that cache misses overlap.
        for batch in commands.chunks(BATCH) {
            let mut lookups: SmallVec<[_; BATCH]> = SmallVec::new();
            for command in batch {
                if let Some(key) = command.get(1)
                    && let Some(slot) = self.table.slot(Slot::of_key(key))
                {
                    lookups.push((slot, hash_of(key), key));
                }
            }

            for (slot, hash, _) in &lookups {
                slot.prefetch(*hash);
            }

            for (slot, _, key) in &lookups {
                if let Some(StoredValue { value: Value::String(bytes), .. }) = slot.get(key) {
                    // Reading a byte loads the start of the value into the cache.
                    black_box(bytes.first().copied());
                }
            }
        }
    }
}
