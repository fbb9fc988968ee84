//! Lists the keys of a keyspace: in full, by index and by scan cursor.

use crate::keys::keyspace::{Key, Keyspace, StoredValue};
use sim_core::Slot;

/// A position in a scan of the keyspace. Keys are scanned by slot, and then by hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct KeyCursor {
    pub(crate) slot: Slot,
    /// The lowest hash in `slot` that has not been scanned yet.
    pub(crate) hash: u32,
}

impl Keyspace {
    /// Iterates over all keys by slot, and then in byte order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &StoredValue)> {
        self.iter_from(0)
    }

    /// Like [`Keyspace::iter`], but skips the first `skipped` keys without visiting them.
    pub(crate) fn iter_from(&self, skipped: usize) -> impl Iterator<Item = (&[u8], &StoredValue)> {
        let (first_slot, offset) = match self.table.locate(skipped) {
            Some((slot, offset)) => (slot.index(), offset),
            // No keys are left, so start after the last slot.
            None => (usize::MAX, 0),
        };
        self.table.occupied_from(first_slot).flat_map(move |(slot, keys)| {
            let start = if slot.index() == first_slot { offset } else { 0 };
            keys.iter_from(start)
        })
    }

    /// Iterates over all keys without sorting them. The order only depends on the set of keys.
    pub fn iter_unordered(&self) -> impl Iterator<Item = (&[u8], &StoredValue)> {
        self.table.occupied_from(0).flat_map(|(_, keys)| keys.iter_unordered())
    }

    /// Visits the keys of all databases, each with the number of its database. No slot is computed.
    pub fn for_each_entry(&self, visit: &mut dyn FnMut(u32, Key<'_>, &StoredValue)) {
        for (database, keys) in self.databases() {
            for (slot, keys) in keys.table.occupied_from(0) {
                for (bytes, entry) in keys.iter_unordered() {
                    visit(database, Key { bytes, slot }, entry);
                }
            }
        }
    }

    /// Iterates over the non-empty slots in ascending order.
    pub fn slots(&self) -> impl Iterator<Item = Slot> {
        self.table.occupied_from(0).map(|(slot, _)| slot)
    }

    /// Iterates over the keys of a slot in byte order (§9.14).
    pub fn keys_in_slot(&self, slot: Slot) -> impl Iterator<Item = &[u8]> {
        self.table.slot(slot).into_iter().flat_map(|keys| keys.iter_from(0)).map(|(key, _)| key)
    }

    /// Returns the key at `index` of [`Keyspace::iter_unordered`].
    pub(crate) fn key_at(&self, index: usize) -> Option<&[u8]> {
        let (slot, index) = self.table.locate(index)?;
        self.key_in_slot(slot, index)
    }

    pub(crate) fn key_in_slot(&self, slot: Slot, index: usize) -> Option<&[u8]> {
        self.table.slot(slot)?.key_at(index)
    }

    /// Visits about `count` keys from `cursor` on, up to the end of `last_slot`. Returns the cursor
    /// for the next call, or `None` if no keys are left.
    pub(crate) fn scan(
        &self,
        cursor: KeyCursor,
        last_slot: Slot,
        count: usize,
        is_hidden: &dyn Fn(Slot) -> bool,
        visit: &mut dyn FnMut(Key<'_>, &StoredValue),
    ) -> Option<KeyCursor> {
        let mut remaining = count;
        for (slot, keys) in self.table.occupied_from(cursor.slot.index()) {
            if slot > last_slot {
                break;
            }
            if is_hidden(slot) {
                continue;
            }

            let first_hash = if slot == cursor.slot { cursor.hash } else { 0 };
            let page = keys.scan_page(first_hash, remaining);
            remaining = remaining.saturating_sub(page.items.len());
            for (bytes, entry) in page.items {
                visit(Key { bytes, slot }, entry);
            }

            // Once `remaining` is 0, the next page is empty and only supplies the cursor.
            if let Some(hash) = page.next {
                return Some(KeyCursor { slot, hash });
            }
        }
        None
    }
}
