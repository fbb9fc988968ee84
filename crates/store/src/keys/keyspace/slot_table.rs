//! A sparse two-level table from slots to their keys.

use std::sync::Arc;

use crate::keys::keyspace::StoredValue;
use crate::keys::keyspace::slot_keys::SlotKeys;
use sim_core::Slot;

/// The number of slots per page.
const PAGE_SLOTS: usize = 64;

/// A page of consecutive slots. Each slot's keys are copy-on-write, so clones of a keyspace share
/// unchanged slots.
type SlotPage = [Option<Arc<SlotKeys>>; PAGE_SLOTS];

/// The keys of every slot. Pages are allocated on first use.
#[derive(Debug, Clone, Default)]
pub(super) struct SlotKeyTable(Vec<CountedPage>);

#[derive(Debug, Clone, Default)]
struct CountedPage {
    /// The number of keys in the page, which lets a search by index skip whole pages.
    len: usize,
    /// A bit for each slot that has keys.
    occupied: u64,
    slots: Option<Box<SlotPage>>,
}

impl SlotKeyTable {
    #[inline]
    pub(super) fn slot(&self, slot: Slot) -> Option<&SlotKeys> {
        let page = self.0.get(slot.index() / PAGE_SLOTS)?.slots.as_ref()?;
        page[slot.index() % PAGE_SLOTS].as_deref()
    }

    /// Returns a slot's keys for modifying their values. The caller must not add or remove keys.
    #[inline]
    pub(super) fn slot_mut(&mut self, slot: Slot) -> Option<&mut Arc<SlotKeys>> {
        let page = self.0.get_mut(slot.index() / PAGE_SLOTS)?.slots.as_mut()?;
        page[slot.index() % PAGE_SLOTS].as_mut()
    }

    /// Inserts a key. The key must not already exist.
    pub(super) fn insert(&mut self, slot: Slot, key: &[u8], entry: StoredValue) {
        let page_index = slot.index() / PAGE_SLOTS;
        let offset = slot.index() % PAGE_SLOTS;
        if page_index >= self.0.len() {
            self.0.resize_with(page_index + 1, CountedPage::default);
        }

        let page = &mut self.0[page_index];
        page.len += 1;
        page.occupied |= 1 << offset;

        let slots = page.slots.get_or_insert_with(|| Box::new([const { None }; PAGE_SLOTS]));
        let keys = slots[offset].get_or_insert_default();
        Arc::make_mut(keys).insert(key, entry);
    }

    pub(super) fn remove(&mut self, slot: Slot, key: &[u8]) -> Option<StoredValue> {
        // Check that the key exists first, to avoid cloning a shared slot unnecessarily.
        self.slot(slot)?.get(key)?;
        let keys = Arc::make_mut(self.slot_mut(slot)?);
        let entry = keys.remove(key)?;
        if keys.len() == 0 {
            self.take_slot(slot);
        }
        self.0[slot.index() / PAGE_SLOTS].len -= 1;
        Some(entry)
    }

    /// Removes and returns all keys of a slot.
    pub(super) fn take_slot(&mut self, slot: Slot) -> Option<Arc<SlotKeys>> {
        let page = self.0.get_mut(slot.index() / PAGE_SLOTS)?;
        let keys = page.slots.as_mut()?[slot.index() % PAGE_SLOTS].take()?;
        page.len -= keys.len();
        page.occupied &= !(1 << (slot.index() % PAGE_SLOTS));
        Some(keys)
    }

    /// Returns the slot of the key at `index` of the whole table, and its index in that slot.
    pub(super) fn locate(&self, mut index: usize) -> Option<(Slot, usize)> {
        // Skip whole pages first, and then whole slots.
        let mut page = 0;
        while index >= self.0.get(page)?.len {
            index -= self.0[page].len;
            page += 1;
        }

        for (slot, keys) in self.occupied_from(page * PAGE_SLOTS) {
            if index < keys.len() {
                return Some((slot, index));
            }
            index -= keys.len();
        }
        None
    }

    /// Iterates over the non-empty slots from number `first` on, in ascending order.
    pub(super) fn occupied_from(&self, first: usize) -> impl Iterator<Item = (Slot, &SlotKeys)> {
        let mut page = first / PAGE_SLOTS;
        // A bit for each occupied slot of the current page that has not been returned yet.
        let mut remaining = self.0.get(page).map_or(0, |page| page.occupied);
        remaining &= u64::MAX << (first % PAGE_SLOTS);
        std::iter::from_fn(move || {
            while remaining == 0 {
                page += 1;
                remaining = self.0.get(page)?.occupied;
            }

            // Take the lowest set bit.
            let offset = remaining.trailing_zeros() as usize;
            remaining &= remaining - 1;
            let slot = Slot::new((page * PAGE_SLOTS + offset) as u16)?;
            Some((slot, self.slot(slot)?))
        })
    }

    /// Iterates mutably over the keys of each non-empty slot.
    pub(super) fn occupied_mut(&mut self) -> impl Iterator<Item = &mut Arc<SlotKeys>> {
        self.0.iter_mut().filter_map(|page| page.slots.as_deref_mut()).flatten().flatten()
    }

    /// Asserts that each page's count matches its slots, and calls `visit` for each occupied slot.
    pub(super) fn audit(&self, mut visit: impl FnMut(usize, &SlotKeys)) {
        for (number, page) in self.0.iter().enumerate() {
            let Some(slots) = &page.slots else { continue };
            let mut len = 0;
            let mut occupied = 0;
            for (offset, keys) in slots.iter().enumerate() {
                if let Some(keys) = keys {
                    keys.audit();
                    len += keys.len();
                    occupied |= 1 << offset;
                    visit(number * PAGE_SLOTS + offset, keys);
                }
            }
            assert_eq!(page.len, len, "wrong key count of a page");
            assert_eq!(page.occupied, occupied, "wrong occupied slots of a page");
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    #[should_panic(expected = "wrong key count of a page")]
    fn audit_detects_a_wrong_page_count() {
        let mut keys = crate::keys::keyspace::Keyspace::default();
        keys.insert_string(b"key", b"value");
        keys.table.0.last_mut().unwrap().len += 1;
        keys.audit();
    }
}
