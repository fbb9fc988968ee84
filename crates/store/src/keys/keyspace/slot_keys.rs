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
const FEW: usize = 256;

type SlotEntry = (HashedName, StoredValue);

/// The keys in one slot. Once a slot has switched to `Many`, it never switches back.
#[derive(Debug, Clone)]
pub(super) enum SlotKeys {
    /// So few keys that they can be sorted by bytes on demand.
    Few(Vec<SlotEntry>),
    Many(Box<ManyKeys>),
}

#[derive(Debug, Clone, Default)]
pub(super) struct ManyKeys {
    entries: ScanTable<StoredValue>,
    /// The keys in byte order.
    names: ChunkedVec<HashedName>,
}

impl ManyKeys {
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
        SlotKeys::Few(Vec::new())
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
            SlotKeys::Few(keys) => keys.len(),
            SlotKeys::Many(keys) => keys.entries.len(),
        }
    }

    #[inline]
    pub(super) fn get(&self, key: &[u8]) -> Option<&StoredValue> {
        match self {
            SlotKeys::Few(keys) => search(keys, key).map(|index| &keys[index].1),
            SlotKeys::Many(keys) => keys.entries.get(key),
        }
    }

    #[inline]
    pub(super) fn get_mut(&mut self, key: &[u8]) -> Option<&mut StoredValue> {
        match self {
            SlotKeys::Few(keys) => search(keys, key).map(|index| &mut keys[index].1),
            SlotKeys::Many(keys) => keys.entries.get_mut(key),
        }
    }

    /// Reads the entries that a search for `hash` visits first, without branching on their content.
    #[inline]
    pub(super) fn prefetch(&self, hash: u32) {
        let SlotKeys::Few(keys) = self else { return };
        let expected = expected_position(keys, hash);
        let last = keys.len().saturating_sub(1);
        for index in [expected.saturating_sub(1), expected, last.min(expected + 1)] {
            std::hint::black_box(keys.get(index).map(|(key, entry)| (key.hash(), entry.raw)));
        }
    }

    /// Returns the key at `index` of the scan order.
    pub(super) fn key_at(&self, index: usize) -> Option<&[u8]> {
        let entry = match self {
            SlotKeys::Few(keys) => keys.get(index),
            SlotKeys::Many(keys) => keys.entries.get_index(index),
        };
        entry.map(|(key, _)| &**key)
    }

    /// Inserts a key. The key must not already exist.
    pub(super) fn insert(&mut self, key: &[u8], entry: StoredValue) {
        let name = HashedName::new(key);
        match self {
            SlotKeys::Few(keys) if keys.len() < FEW => {
                reserve_one(keys);
                keys.insert(position(keys, name.hash(), key), (name, entry));
            }
            SlotKeys::Few(keys) => {
                let mut many = ManyKeys::default();
                for (name, entry) in keys.drain(..) {
                    many.insert(name, entry);
                }
                many.insert(name, entry);
                *self = SlotKeys::Many(Box::new(many));
            }
            SlotKeys::Many(keys) => keys.insert(name, entry),
        }
    }

    pub(super) fn remove(&mut self, key: &[u8]) -> Option<StoredValue> {
        match self {
            SlotKeys::Few(keys) => {
                let index = search(keys, key)?;
                let (_, entry) = keys.remove(index);
                Some(entry)
            }
            SlotKeys::Many(keys) => {
                let entry = keys.entries.remove(key)?;
                keys.names.remove(keys.rank(key));
                Some(entry)
            }
        }
    }

    /// Iterates over the keys in scan order.
    pub(super) fn unordered(&self) -> impl Iterator<Item = (&[u8], &StoredValue)> {
        let (few, many) = match self {
            SlotKeys::Few(keys) => (keys.as_slice(), None),
            SlotKeys::Many(keys) => (&[][..], Some(keys)),
        };
        let many = many.into_iter().flat_map(|keys| keys.entries.iter());
        few.iter().chain(many).map(|(key, entry)| (&**key, entry))
    }

    /// Iterates over the keys in byte order, starting at index `first`, which must be in bounds.
    pub(super) fn iter_from(&self, first: usize) -> impl Iterator<Item = (&[u8], &StoredValue)> {
        // One of the two sources is empty. Chaining them gives both variants one iterator type.
        let (mut few, many): (SmallVec<[_; 4]>, _) = match self {
            SlotKeys::Few(keys) => {
                (keys.iter().map(|(key, entry)| (&**key, entry)).collect(), None)
            }
            SlotKeys::Many(keys) => (SmallVec::new(), Some(keys)),
        };
        sort_by_name(&mut few);
        let many = many.into_iter().flat_map(move |keys| {
            let names = keys.names.range(first..keys.names.len());
            names.filter_map(|key| Some((&**key, keys.entries.get(key)?)))
        });
        few.into_iter().skip(first).chain(many)
    }

    /// Returns about `count` keys whose hashes are at least `cursor`.
    pub(super) fn page(&self, cursor: u32, count: usize) -> ScanPage<(&[u8], &StoredValue)> {
        match self {
            SlotKeys::Few(keys) => {
                ScanPage::take(keys[position(keys, cursor, b"")..].iter(), count)
            }
            SlotKeys::Many(keys) => keys.entries.page(cursor, count),
        }
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut StoredValue> {
        let (few, many) = match self {
            SlotKeys::Few(keys) => (Some(keys), None),
            SlotKeys::Many(keys) => (None, Some(keys)),
        };
        let few = few.into_iter().flatten().map(|(_, entry)| entry);
        few.chain(many.into_iter().flat_map(|keys| keys.entries.values_mut()))
    }

    pub(super) fn audit(&self) {
        assert!(self.len() > 0, "an empty slot was not freed");
        if let SlotKeys::Many(keys) = self {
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
        StoredValue { value: Value::String(vec![value]), expires: None, raw: false }
    }

    proptest! {
        #[test]
        fn few_and_many_keys_are_kept_in_byte_order(
            present in 0..2 * FEW,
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
