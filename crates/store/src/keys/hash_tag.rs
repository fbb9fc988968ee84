//! Finds a hash tag for each slot.

use std::sync::{LazyLock, Mutex, PoisonError};

use sim_core::{SLOTS, Slot};

/// Returns the lowest positive number whose decimal form hashes to `slot`.
#[must_use]
pub fn hash_tag(slot: Slot) -> u32 {
    static TAGS: LazyLock<Mutex<SlotTags>> =
        LazyLock::new(|| Mutex::new(SlotTags { lowest: vec![None; SLOTS.into()], tried: 0 }));
    TAGS.lock().unwrap_or_else(PoisonError::into_inner).find(slot)
}

/// The lowest positive number that hashes to each slot, searched only as far as needed.
struct SlotTags {
    lowest: Vec<Option<u32>>,
    tried: u32,
}

impl SlotTags {
    fn find(&mut self, slot: Slot) -> u32 {
        loop {
            if let Some(tag) = self.lowest[slot.index()] {
                return tag;
            }
            self.tried += 1;
            let hit = Slot::of_key(self.tried.to_string().as_bytes());
            self.lowest[hit.index()].get_or_insert(self.tried);
        }
    }
}
