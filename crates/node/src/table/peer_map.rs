//! A map for values that only some peers have. The others cost two bytes each.

use crate::table::PeerIx;

const VACANT: u16 = u16::MAX;

/// Entries are never removed, so each keeps its position.
#[derive(Debug, Clone)]
pub(super) struct PeerMap<T> {
    positions: Vec<u16>,
    values: Vec<T>,
}

impl<T> Default for PeerMap<T> {
    fn default() -> PeerMap<T> {
        PeerMap { positions: Vec::new(), values: Vec::new() }
    }
}

impl<T> PeerMap<T> {
    /// Returns the values by position.
    #[inline]
    pub(super) fn values(&self) -> &[T] {
        &self.values
    }

    #[inline]
    pub(super) fn position(&self, ix: PeerIx) -> Option<usize> {
        let position = *self.positions.get(ix.index())?;
        (position != VACANT).then_some(position.into())
    }

    #[inline]
    pub(super) fn get(&self, ix: PeerIx) -> Option<&T> {
        self.values.get(self.position(ix)?)
    }

    #[inline]
    pub(super) fn get_mut(&mut self, ix: PeerIx) -> Option<&mut T> {
        let position = self.position(ix)?;
        self.values.get_mut(position)
    }

    /// Returns a peer's position and value, after inserting `initial()` if it has none.
    #[inline]
    pub(super) fn entry(&mut self, ix: PeerIx, initial: impl FnOnce() -> T) -> (usize, &mut T) {
        let position = match self.position(ix) {
            Some(position) => position,
            None => self.push(ix, initial()),
        };
        (position, &mut self.values[position])
    }

    #[cold]
    fn push(&mut self, ix: PeerIx, value: T) -> usize {
        if self.positions.len() <= ix.index() {
            self.positions.resize(ix.index() + 1, VACANT);
        }
        self.positions[ix.index()] = self.values.len() as u16;
        self.values.push(value);
        self.values.len() - 1
    }
}
