//! The keys of one slot.
//!
//! Keys are stored in [scan order](crate::keys::scan_table), and listed in byte order.

use smallvec::SmallVec;

use crate::keys::chunked_vec::{ChunkedVec, reserve_one};
use crate::keys::hashed_name::{HashedName, hash_of};
use crate::keys::keyspace::StoredValue;
use crate::keys::scan_table::{ScanPage, ScanTable, sort_by_name};

/// The maximum number of keys kept in a plain `Vec`. Unless keys share a hash tag, this is enough
/// for three million of them.
const SMALL_SLOT_MAX: usize = 256;

type SlotEntry = (HashedName, StoredValue);

/// The keys in one slot. Once a slot has switched to `Large`, it never switches back.
#[derive(Debug, Clone)]
pub(super) enum SlotKeys {
    /// So few keys that they can be sorted by bytes on demand.
    Small(Vec<SlotEntry>),
    Large(Box<LargeSlotKeys>),
}

#[derive(Debug, Clone, Default)]
pub(super) struct LargeSlotKeys {
    entries: ScanTable<StoredValue>,
    /// The keys in byte order.
    names: ChunkedVec<HashedName>,
}

impl LargeSlotKeys {
    fn rank(&self, key: &[u8]) -> usize {
        self.names.partition_point(|other| **other < *key)
    }

    fn insert(&mut self, name: HashedName, entry: StoredValue) {
        self.names.insert(self.rank(&name), name.clone());
        self.entries.insert(name, entry);
    }
}

impl Default for SlotKeys {
    fn default() -> SlotKeys {
        SlotKeys::Small(Vec::new())
    }
}

#[inline]
fn expected_position(keys: &[SlotEntry], hash: u32) -> usize {
    ((u64::from(hash) * keys.len() as u64) >> 32) as usize
}

/// Returns the index at which `key` is stored or would be inserted. Hashes are uniform, so the
/// search starts at the expected index, which causes fewer cache misses than a binary search.
#[inline]
fn position(keys: &[SlotEntry], hash: u32, key: &[u8]) -> usize {
    let mut index = expected_position(keys, hash);
    while keys.get(index).is_some_and(|(other, _)| other.precedes(hash, key)) {
        index += 1;
    }
    while index > 0 && !keys[index - 1].0.precedes(hash, key) {
        index -= 1;
    }
    index
}

/// Returns the index of `key`. Most slots of a simulation hold one key, which needs no hash.
#[inline]
fn search(keys: &[SlotEntry], key: &[u8]) -> Option<usize> {
    let index = if keys.len() == 1 { 0 } else { position(keys, hash_of(key), key) };
    let (found, _) = keys.get(index)?;
    (**found == *key).then_some(index)
}

impl SlotKeys {
    pub(super) fn len(&self) -> usize {
        match self {
            SlotKeys::Small(keys) => keys.len(),
            SlotKeys::Large(keys) => keys.entries.len(),
        }
    }

    #[inline]
    pub(super) fn get(&self, key: &[u8]) -> Option<&StoredValue> {
        match self {
            SlotKeys::Small(keys) => search(keys, key).map(|index| &keys[index].1),
            SlotKeys::Large(keys) => keys.entries.get(key),
        }
    }

    #[inline]
    pub(super) fn get_mut(&mut self, key: &[u8]) -> Option<&mut StoredValue> {
        match self {
            SlotKeys::Small(keys) => search(keys, key).map(|index| &mut keys[index].1),
            SlotKeys::Large(keys) => keys.entries.get_mut(key),
        }
    }

    /// Reads the entries that a search for `hash` visits first, without branching on their content.
    #[inline]
    pub(super) fn prefetch(&self, hash: u32) {
        let SlotKeys::Small(keys) = self else { return };
        let expected = expected_position(keys, hash);
        let last = keys.len().saturating_sub(1);
        for index in [expected.saturating_sub(1), expected, last.min(expected + 1)] {
            std::hint::black_box(keys.get(index).map(|(key, entry)| (key.hash(), entry.is_raw)));
        }
    }

    /// Returns the key at `index` of the scan order.
    pub(super) fn key_at(&self, index: usize) -> Option<&[u8]> {
        let entry = match self {
            SlotKeys::Small(keys) => keys.get(index),
            SlotKeys::Large(keys) => keys.entries.get_index(index),
        };
        entry.map(|(key, _)| &**key)
    }

    /// Inserts a key. The key must not already exist.
    pub(super) fn insert(&mut self, key: &[u8], entry: StoredValue) {
        let name = HashedName::new(key);
        match self {
            SlotKeys::Small(keys) if keys.len() < SMALL_SLOT_MAX => {
                reserve_one(keys);
                keys.insert(position(keys, name.hash(), key), (name, entry));
            }
            SlotKeys::Small(keys) => {
                let mut large = LargeSlotKeys::default();
                for (name, entry) in keys.drain(..) {
                    large.insert(name, entry);
                }
                large.insert(name, entry);
                *self = SlotKeys::Large(Box::new(large));
            }
            SlotKeys::Large(keys) => keys.insert(name, entry),
        }
    }

    pub(super) fn remove(&mut self, key: &[u8]) -> Option<StoredValue> {
        match self {
            SlotKeys::Small(keys) => {
                let index = search(keys, key)?;
                let (_, entry) = keys.remove(index);
                Some(entry)
            }
            SlotKeys::Large(keys) => {
                let entry = keys.entries.remove(key)?;
                keys.names.remove(keys.rank(key));
                Some(entry)
            }
        }
    }

    /// Iterates over the keys in scan order.
    pub(super) fn iter_unordered(&self) -> impl Iterator<Item = (&[u8], &StoredValue)> {
        let (small, large) = match self {
            SlotKeys::Small(keys) => (keys.as_slice(), None),
            SlotKeys::Large(keys) => (&[][..], Some(keys)),
        };
        let large = large.into_iter().flat_map(|keys| keys.entries.iter());
        small.iter().chain(large).map(|(key, entry)| (&**key, entry))
    }

    /// Iterates over the keys in byte order, starting at index `first`, which must be in bounds.
    pub(super) fn iter_from(&self, first: usize) -> impl Iterator<Item = (&[u8], &StoredValue)> {
        // One of the two sources is empty. Chaining them gives both variants one iterator type.
        let (mut small, large): (SmallVec<[_; 4]>, _) = match self {
            SlotKeys::Small(keys) => {
                (keys.iter().map(|(key, entry)| (&**key, entry)).collect(), None)
            }
            SlotKeys::Large(keys) => (SmallVec::new(), Some(keys)),
        };
        sort_by_name(&mut small);
        let large = large.into_iter().flat_map(move |keys| {
            let names = keys.names.range(first..keys.names.len());
            names.filter_map(|key| Some((&**key, keys.entries.get(key)?)))
        });
        small.into_iter().skip(first).chain(large)
    }

    /// Returns about `count` keys whose hashes are at least `cursor`.
    pub(super) fn scan_page(&self, cursor: u32, count: usize) -> ScanPage<(&[u8], &StoredValue)> {
        match self {
            SlotKeys::Small(keys) => {
                ScanPage::take(keys[position(keys, cursor, b"")..].iter(), count)
            }
            SlotKeys::Large(keys) => keys.entries.scan_page(cursor, count),
        }
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut StoredValue> {
        let (small, large) = match self {
            SlotKeys::Small(keys) => (Some(keys), None),
            SlotKeys::Large(keys) => (None, Some(keys)),
        };
        let small = small.into_iter().flatten().map(|(_, entry)| entry);
        small.chain(large.into_iter().flat_map(|keys| keys.entries.values_mut()))
    }

    pub(super) fn audit(&self) {
        assert!(self.len() > 0, "an empty slot was not freed");
        if let SlotKeys::Large(keys) = self {
            assert_eq!(keys.names.len(), keys.entries.len(), "the key indexes of a slot differ");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::keyspace::Value;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    fn entry(value: u8) -> StoredValue {
        StoredValue { value: Value::String(vec![value]), expires_at: None, is_raw: false }
    }

    proptest! {
        #[test]
        fn few_and_many_keys_are_kept_in_byte_order(
            present in 0..2 * SMALL_SLOT_MAX,
            steps in prop::collection::vec((any::<bool>(), prop::collection::vec(0..6_u8, 0..4), any::<u8>()), 0..300)
        ) {
            let mut keys = SlotKeys::default();
            let mut model = BTreeMap::new();
            for key in (0..present).map(|number| format!("{number:0width$}", width = number % 30)) {
                keys.insert(key.as_bytes(), entry(0));
                model.insert(key.into_bytes(), entry(0));
            }
            for (puts, key, value) in steps {
                if !puts {
                    prop_assert_eq!(keys.remove(&key), model.remove(&key));
                } else if let Some(existing) = keys.get_mut(&key) {
                    *existing = entry(value);
                    model.insert(key, entry(value));
                } else {
                    keys.insert(&key, entry(value));
                    prop_assert_eq!(model.insert(key, entry(value)), None);
                }
            }
            prop_assert_eq!(keys.len(), model.len());
            prop_assert!(model.iter().all(|(key, entry)| keys.get(key) == Some(entry)));
            for first in [0, model.len() / 2] {
                let expected = model.iter().skip(first).map(|(key, entry)| (key.as_slice(), entry));
                prop_assert!(keys.iter_from(first).eq(expected));
            }
            prop_assert_eq!(keys.values_mut().count(), model.len());
        }
    }
}
