//! A map that is sorted by the hashes of its names, so that an integer identifies a position in it.
//!
//! A scan cursor is a hash. Since the hash of a name never changes, no insertion or deletion can
//! move an element from one side of a cursor to the other.

use crate::keys::chunked_vec::ChunkedVec;
use crate::keys::hashed_name::{HashedName, hash_of};

/// A map from names to values with lookup by name, by index and by cursor. Clones share unchanged
/// chunks.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ScanTable<V: Clone>(ChunkedVec<(HashedName, V)>);

/// The result of one step of a scan.
#[derive(Debug)]
pub(crate) struct ScanPage<T> {
    pub(crate) items: Vec<T>,
    /// The hash at which the scan continues, or `None` at the end. This is only 0 for an empty page.
    pub(crate) next: Option<u32>,
}

impl<'a, V> ScanPage<(&'a [u8], &'a V)> {
    /// Takes `count` entries, and any further ones with the same hash as the last, because a cursor
    /// cannot point between those. Returns them in byte order.
    pub(crate) fn take(entries: impl Iterator<Item = &'a (HashedName, V)>, count: usize) -> Self {
        let mut page = ScanPage { items: Vec::new(), next: None };
        let mut last = None;
        for (name, value) in entries {
            if page.items.len() >= count && last != Some(name.hash()) {
                page.next = Some(name.hash());
                break;
            }
            last = Some(name.hash());
            page.items.push((&**name, value));
        }
        sort_by_name(&mut page.items);
        page
    }
}

/// Sorts entries with distinct names in byte order.
pub(crate) fn sort_by_name<V>(entries: &mut [(&[u8], &V)]) {
    entries.sort_unstable_by_key(|(name, _)| *name);
}

impl<T> ScanPage<T> {
    pub(crate) fn map<U>(self, convert: impl FnMut(T) -> U) -> ScanPage<U> {
        ScanPage { items: self.items.into_iter().map(convert).collect(), next: self.next }
    }
}

impl<V: Clone> Default for ScanTable<V> {
    fn default() -> ScanTable<V> {
        ScanTable(ChunkedVec::default())
    }
}

impl<V: Clone> ScanTable<V> {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the index at which `name` is stored or would be inserted.
    fn position(&self, hash: u32, name: &[u8]) -> usize {
        self.0.partition_point(|(other, _)| other.precedes(hash, name))
    }

    fn find(&self, name: &[u8]) -> Option<(usize, &V)> {
        let index = self.position(hash_of(name), name);
        self.0.get(index).filter(|(found, _)| **found == *name).map(|(_, value)| (index, value))
    }

    pub(crate) fn get(&self, name: &[u8]) -> Option<&V> {
        self.find(name).map(|(_, value)| value)
    }

    pub(crate) fn get_mut(&mut self, name: &[u8]) -> Option<&mut V> {
        let (index, _) = self.find(name)?;
        self.0.get_mut(index).map(|(_, value)| value)
    }

    /// Returns the entry at `index` of the scan order.
    pub(crate) fn get_index(&self, index: usize) -> Option<&(HashedName, V)> {
        self.0.get(index)
    }

    /// Inserts an entry. The name must not already exist.
    pub(crate) fn insert(&mut self, name: HashedName, value: V) {
        self.0.insert(self.position(name.hash(), &name), (name, value));
    }

    pub(crate) fn remove(&mut self, name: &[u8]) -> Option<V> {
        let (index, _) = self.find(name)?;
        self.0.remove(index).map(|(_, value)| value)
    }

    /// Iterates over the entries in scan order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &(HashedName, V)> {
        self.0.iter()
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.0.iter_mut().map(|(_, value)| value)
    }

    /// Returns about `count` entries whose hashes are at least `cursor`.
    pub(crate) fn scan_page(&self, cursor: u32, count: usize) -> ScanPage<(&[u8], &V)> {
        ScanPage::take(self.0.range(self.position(cursor, b"")..self.len()), count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    #[ignore = "slow"]
    fn a_page_does_not_end_between_names_with_the_same_hash() {
        let mut seen = BTreeMap::new();
        let mut names = (0_u32..).map(|number| format!("name:{number}").into_bytes());
        let collision = |name: Vec<u8>| Some([seen.insert(hash_of(&name), name.clone())?, name]);
        let names = names.find_map(collision).unwrap();
        let mut table = ScanTable::default();
        names.iter().zip(0..).for_each(|(name, value)| table.insert(HashedName::new(name), value));
        let page = table.scan_page(0, 1);
        assert_eq!((page.items.len(), page.next), (2, None));
        assert_eq!(table.remove(&names[1]), Some(1));
        assert_eq!((table.get(&names[0]), table.get(&names[1])), (Some(&0), None));
    }
}
