//! A chunked sorted vector that supports both indexing and binary search.
//!
//! Chunks are copy-on-write, as in [lists](super::list), so clones share unchanged data.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

/// A chunk is split in half when it reaches this length.
const CHUNK_LEN: usize = 512;

/// A sorted sequence. The caller is responsible for keeping it in order.
#[derive(Clone)]
pub struct ChunkedVec<T> {
    /// No chunk is empty.
    chunks: Vec<VecChunk<T>>,
    len: usize,
}

#[derive(Clone)]
struct VecChunk<T> {
    /// The length of `items`, cached so that the lengths can be summed without dereferencing every
    /// chunk.
    len: usize,
    items: Arc<Vec<T>>,
}

impl<T> VecChunk<T> {
    fn new(items: Vec<T>) -> VecChunk<T> {
        VecChunk { len: items.len(), items: Arc::new(items) }
    }
}

impl<T> Default for ChunkedVec<T> {
    fn default() -> ChunkedVec<T> {
        ChunkedVec { chunks: Vec::new(), len: 0 }
    }
}

impl<T: Clone> ChunkedVec<T> {
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the index of the chunk that contains position `at`, and the offset within that
    /// chunk. The position just past the end belongs to the last chunk.
    fn find(&self, at: usize) -> (usize, usize) {
        let mut rest = at;
        for (number, part) in self.chunks.iter().enumerate() {
            if rest < part.len || number + 1 == self.chunks.len() {
                return (number, rest);
            }
            rest -= part.len;
        }
        (0, 0)
    }

    /// Returns the number of leading elements that satisfy the predicate, like
    /// `slice::partition_point`.
    pub fn partition_point(&self, pred: impl Fn(&T) -> bool) -> usize {
        let is_whole = |part: &VecChunk<T>| part.items.last().is_some_and(&pred);
        let whole = self.chunks.partition_point(is_whole);
        let before: usize = self.chunks[..whole].iter().map(|part| part.len).sum();
        before + self.chunks.get(whole).map_or(0, |part| part.items.partition_point(pred))
    }

    #[must_use]
    pub fn get(&self, at: usize) -> Option<&T> {
        let (part, at) = self.find(at);
        self.chunks.get(part)?.items.get(at)
    }

    /// Returns a mutable reference to an element. The caller must not modify the element in a way
    /// that changes its sort order.
    pub fn get_mut(&mut self, at: usize) -> Option<&mut T> {
        let (part, at) = self.find(at);
        Arc::make_mut(&mut self.chunks.get_mut(part)?.items).get_mut(at)
    }

    /// Inserts an element at index `at`.
    pub fn insert(&mut self, at: usize, item: T) {
        let (number, at) = self.find(at);
        self.len += 1;
        let Some(part) = self.chunks.get_mut(number) else {
            return self.chunks.push(VecChunk::new(vec![item]));
        };
        let items = Arc::make_mut(&mut part.items);
        items.insert(at, item);
        part.len = items.len();
        if part.len >= CHUNK_LEN {
            let behind = VecChunk::new(items.split_off(CHUNK_LEN / 2));
            part.len = items.len();
            self.chunks.insert(number + 1, behind);
        }
    }

    /// Removes and returns the element at index `at`.
    pub fn remove(&mut self, at: usize) -> Option<T> {
        let (number, at) = self.find(at);
        let part = self.chunks.get_mut(number).filter(|part| at < part.len)?;
        let item = Arc::make_mut(&mut part.items).remove(at);
        part.len -= 1;
        self.len -= 1;
        if part.len == 0 {
            self.chunks.remove(number);
        }
        Some(item)
    }

    /// Iterates over a range of indices, which must be in bounds.
    pub fn range(&self, indices: Range<usize>) -> impl DoubleEndedIterator<Item = &T> {
        let ((first, start), (last, end)) = (self.find(indices.start), self.find(indices.end));
        let parts = self.chunks.get(first..=last).unwrap_or_default();
        parts.iter().enumerate().flat_map(move |(number, part)| {
            let start = if number == 0 { start } else { 0 };
            let end = if first + number == last { end } else { part.len };
            part.items[start..end.max(start)].iter()
        })
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.chunks.iter().flat_map(|part| part.items.iter())
    }
}

impl<T: Clone + PartialEq> PartialEq for ChunkedVec<T> {
    fn eq(&self, other: &ChunkedVec<T>) -> bool {
        self.len == other.len && self.iter().eq(other.iter())
    }
}

impl<T: Clone + Eq> Eq for ChunkedVec<T> {}

impl<T: Clone + fmt::Debug> fmt::Debug for ChunkedVec<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn matches_vec_and_clones_are_independent(
            first in 0..3_000_u32,
            steps in prop::collection::vec((any::<bool>(), 0..3_000_u32), 0..400),
        ) {
            let mut row = ChunkedVec::default();
            (0..first).for_each(|number| row.insert(number as usize, number));
            let mut model: Vec<u32> = (0..first).collect();
            let (copy, before) = (row.clone(), model.clone());
            for (is_new, number) in steps {
                let at = row.partition_point(|other| *other < number);
                prop_assert_eq!(at, model.partition_point(|other| *other < number));
                prop_assert_eq!(row.get(at), model.get(at));
                if is_new {
                    row.insert(at, number);
                    model.insert(at, number);
                } else {
                    let removed = (at < model.len()).then(|| model.remove(at));
                    prop_assert_eq!(row.remove(at), removed);
                }
            }
            prop_assert_eq!(row.len(), model.len());
            prop_assert!(row.iter().eq(&model) && copy.iter().eq(&before));
            let (start, end) = (model.len() / 5, model.len() / 2);
            prop_assert!(row.range(start..end).eq(&model[start..end]));
            prop_assert!(row.range(start..model.len()).rev().eq(model[start..].iter().rev()));
            prop_assert_eq!(row.range(end..end).count(), 0);
        }
    }
}
