//! An ordered map for the state of connections.

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// An ordered map that remembers the position of the last key found.
///
/// Each command looks up its connection many times, and the commands of a pipeline arrive together,
/// so most lookups need no search. The remembered position never affects a result.
pub struct ConnectionMap<K, V> {
    /// Sorted by key. Values are boxed, so that an insertion or a removal moves few bytes.
    entries: Vec<(K, Box<V>)>,
    /// Atomic only to keep the map `Sync`.
    last_index: AtomicUsize,
}

impl<K, V> Default for ConnectionMap<K, V> {
    fn default() -> ConnectionMap<K, V> {
        ConnectionMap { entries: Vec::new(), last_index: AtomicUsize::new(0) }
    }
}

impl<K: Clone, V: Clone> Clone for ConnectionMap<K, V> {
    fn clone(&self) -> ConnectionMap<K, V> {
        ConnectionMap { entries: self.entries.clone(), ..ConnectionMap::default() }
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for ConnectionMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.entries.iter().map(|(key, value)| (key, value))).finish()
    }
}

impl<K: Ord, V> ConnectionMap<K, V> {
    #[must_use]
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the index of `key`, or else the index at which it belongs.
    #[inline]
    fn find(&self, key: &K) -> Result<usize, usize> {
        let recent = self.last_index.load(Relaxed);
        match self.entries.get(recent) {
            Some((other, _)) if other == key => Ok(recent),
            _ => self.search(key),
        }
    }

    #[inline(never)]
    fn search(&self, key: &K) -> Result<usize, usize> {
        let index = self.entries.binary_search_by(|(other, _)| other.cmp(key))?;
        self.last_index.store(index, Relaxed);
        Ok(index)
    }

    #[inline]
    pub fn get(&self, key: &K) -> Option<&V> {
        self.find(key).ok().map(|index| &*self.entries[index].1)
    }

    #[inline]
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.find(key).ok().map(|index| &mut *self.entries[index].1)
    }

    pub fn contains_key(&self, key: &K) -> bool {
        self.find(key).is_ok()
    }

    /// Returns the value of `key`, and inserts the result of `create` first if there is none.
    #[inline]
    pub fn get_or_insert_with(&mut self, key: K, create: impl FnOnce() -> V) -> &mut V {
        let index = match self.find(&key) {
            Ok(index) => index,
            Err(index) => {
                self.entries.insert(index, (key, Box::new(create())));
                index
            }
        };
        &mut self.entries[index].1
    }

    /// Sets the value of `key`.
    pub fn insert(&mut self, key: K, value: V) {
        match self.find(&key) {
            Ok(index) => *self.entries[index].1 = value,
            Err(index) => self.entries.insert(index, (key, Box::new(value))),
        }
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        let index = self.find(key).ok()?;
        let (_, value) = self.entries.remove(index);
        Some(*value)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.entries.iter().map(|(key, value)| (key, &**value))
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.entries.iter_mut().map(|(key, value)| (&*key, &mut **value))
    }

    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.entries.iter().map(|(_, value)| &**value)
    }

    pub fn into_values(self) -> impl Iterator<Item = V> {
        self.entries.into_iter().map(|(_, value)| *value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        #[test]
        fn matches_a_btree_map(steps in prop::collection::vec((0..4_u8, 0..12_u8, any::<u8>()), 0..200)) {
            let (mut map, mut model) = (ConnectionMap::default(), BTreeMap::new());
            for (step, key, value) in steps {
                match step {
                    0 => {
                        map.insert(key, value);
                        model.insert(key, value);
                    }
                    1 => prop_assert_eq!(map.remove(&key), model.remove(&key)),
                    2 => prop_assert_eq!(map.get(&key), model.get(&key)),
                    _ => prop_assert_eq!(
                        map.get_or_insert_with(key, || value),
                        model.entry(key).or_insert(value)
                    ),
                }
            }
            prop_assert!(map.iter().eq(&model));
        }
    }
}
