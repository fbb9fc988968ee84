//! A small ordered map with interned node IDs as its keys.

use sim_core::NodeIx;

/// A sorted vector. The members of a formed cluster are interned first, so in a map of all members,
/// each ID is also its position.
#[derive(Debug, Clone)]
pub struct IdMap<T> {
    ids: Vec<NodeIx>,
    values: Vec<T>,
}

impl<T> Default for IdMap<T> {
    fn default() -> IdMap<T> {
        IdMap::new()
    }
}

impl<T> IdMap<T> {
    pub(super) const fn new() -> IdMap<T> {
        IdMap { ids: Vec::new(), values: Vec::new() }
    }

    #[inline]
    fn search(&self, id: NodeIx) -> Result<usize, usize> {
        let guess = id.0 as usize;
        if self.ids.get(guess) == Some(&id) { Ok(guess) } else { position(&self.ids, id) }
    }

    #[must_use]
    #[inline]
    pub fn get(&self, id: NodeIx) -> Option<&T> {
        self.values.get(self.search(id).ok()?)
    }

    /// Returns a value, after inserting the default if there is none.
    #[inline]
    pub fn entry(&mut self, id: NodeIx) -> &mut T
    where
        T: Default,
    {
        match self.search(id) {
            Ok(position) => &mut self.values[position],
            Err(position) => {
                self.ids.insert(position, id);
                self.values.insert(position, T::default());
                &mut self.values[position]
            }
        }
    }

    pub(super) fn remove(&mut self, id: NodeIx) {
        if let Ok(position) = self.search(id) {
            self.ids.remove(position);
            self.values.remove(position);
        }
    }

    pub(super) fn ids(&self) -> &[NodeIx] {
        &self.ids
    }
}

/// This is not generic, so that crates that are optimised for size use this crate's code.
fn position(ids: &[NodeIx], id: NodeIx) -> Result<usize, usize> {
    ids.binary_search(&id)
}
