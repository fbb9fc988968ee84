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
}

#[derive(Clone)]
struct VecChunk<T> {
    /// The number of elements in this chunk and in all earlier ones.
    end: usize,
    items: Arc<Vec<T>>,
}

/// Makes room for one more element. Allocators have four size classes per power of two, and growing
/// to the next class wastes less memory than doubling. An insertion has to move elements anyway.
pub(super) fn reserve_one<T>(items: &mut Vec<T>) {
    if items.len() == items.capacity() {
        let size = size_of::<T>().max(1);
        let bytes = (items.len() + items.len().clamp(1, 4)) * size;
        let class = bytes.next_multiple_of(bytes.next_power_of_two().div_ceil(8));
        items.reserve_exact(class / size - items.len());
    }
}

impl<T> Default for ChunkedVec<T> {
    fn default() -> ChunkedVec<T> {
        ChunkedVec { chunks: Vec::new() }
    }
}

impl<T: Clone> ChunkedVec<T> {
    #[must_use]
    pub fn len(&self) -> usize {
        self.start_of(self.chunks.len())
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// Returns the number of elements before a chunk.
    fn start_of(&self, chunk: usize) -> usize {
        self.chunks[..chunk].last().map_or(0, |part| part.end)
    }

    /// Returns the index of the chunk that contains position `at`, and the offset within that
    /// chunk. The position just past the end belongs to the last chunk.
    fn find(&self, at: usize) -> (usize, usize) {
        let number = self.chunks.partition_point(|part| part.end <= at);
        let number = number.min(self.chunks.len().saturating_sub(1));
        (number, at - self.start_of(number))
    }

    /// Returns the number of leading elements that satisfy the predicate, like
    /// `slice::partition_point`.
    pub fn partition_point(&self, pred: impl Fn(&T) -> bool) -> usize {
        let is_whole = |part: &VecChunk<T>| part.items.last().is_some_and(&pred);
        let whole = self.chunks.partition_point(is_whole);
        let before = self.start_of(whole);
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
        let Some(part) = self.chunks.get_mut(number) else {
            return self.chunks.push(VecChunk { end: 1, items: Arc::new(vec![item]) });
        };
        let items = Arc::make_mut(&mut part.items);
        reserve_one(items);
        items.insert(at, item);
        if items.len() >= CHUNK_LEN {
            let behind = items.split_off(CHUNK_LEN / 2);
            items.shrink_to_fit();
            let end = part.end;
            part.end -= behind.len();
            self.chunks.insert(number + 1, VecChunk { end, items: Arc::new(behind) });
        }
        self.shift_ends(number, 1);
    }

    /// Removes and returns the element at index `at`.
    pub fn remove(&mut self, at: usize) -> Option<T> {
        let (number, at) = self.find(at);
        let part = self.chunks.get_mut(number).filter(|part| at < part.items.len())?;
        let item = Arc::make_mut(&mut part.items).remove(at);
        if part.items.is_empty() {
            self.chunks.remove(number);
        }
        self.shift_ends(number, -1);
        Some(item)
    }

    fn shift_ends(&mut self, first: usize, by: isize) {
        self.chunks[first..]
            .iter_mut()
            .for_each(|part| part.end = part.end.wrapping_add_signed(by));
        if let Some(part) = self.chunks.get(first) {
            debug_assert_eq!(part.end, self.start_of(first) + part.items.len(), "wrong chunk end");
        }
    }

    /// Iterates over a range of indices, which must be in bounds.
    pub fn range(&self, indices: Range<usize>) -> impl DoubleEndedIterator<Item = &T> {
        let ((first, start), (last, end)) = (self.find(indices.start), self.find(indices.end));
        let parts = self.chunks.get(first..=last).unwrap_or_default();
        parts.iter().enumerate().flat_map(move |(number, part)| {
            let start = if number == 0 { start } else { 0 };
            let end = if first + number == last { end } else { part.items.len() };
            part.items[start..end.max(start)].iter()
        })
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.chunks.iter().flat_map(|part| part.items.iter())
    }

    /// Iterates mutably over the elements. The caller must not change their sort order.
    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.chunks.iter_mut().flat_map(|part| Arc::make_mut(&mut part.items).iter_mut())
    }
}

impl<T: Clone + PartialEq> PartialEq for ChunkedVec<T> {
    fn eq(&self, other: &ChunkedVec<T>) -> bool {
        self.len() == other.len() && self.iter().eq(other.iter())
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
