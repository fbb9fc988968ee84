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
pub(crate) struct ChunkedVec<T> {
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
    pub(crate) fn len(&self) -> usize {
        self.start_of(self.chunks.len())
    }

    #[must_use]
    pub(crate) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// Returns the number of elements before a chunk.
    fn start_of(&self, chunk_index: usize) -> usize {
        self.chunks[..chunk_index].last().map_or(0, |previous| previous.end)
    }

    /// Returns the index of the chunk that contains element `index`, and the offset within that
    /// chunk. The position just past the end belongs to the last chunk.
    fn find(&self, index: usize) -> (usize, usize) {
        let last_chunk = self.chunks.len().saturating_sub(1);
        let chunk_index = self.chunks.partition_point(|chunk| chunk.end <= index).min(last_chunk);
        (chunk_index, index - self.start_of(chunk_index))
    }

    /// Returns the number of leading elements that satisfy the predicate, like
    /// `slice::partition_point`.
    pub(crate) fn partition_point(&self, pred: impl Fn(&T) -> bool) -> usize {
        // If the last element of a chunk satisfies the predicate, the whole chunk does.
        let chunk_index =
            self.chunks.partition_point(|chunk| chunk.items.last().is_some_and(&pred));
        let start = self.start_of(chunk_index);
        match self.chunks.get(chunk_index) {
            Some(chunk) => start + chunk.items.partition_point(pred),
            None => start,
        }
    }

    #[must_use]
    pub(crate) fn get(&self, index: usize) -> Option<&T> {
        let (chunk_index, offset) = self.find(index);
        self.chunks.get(chunk_index)?.items.get(offset)
    }

    /// Returns a mutable reference to an element. The caller must not modify the element in a way
    /// that changes its sort order.
    pub(crate) fn get_mut(&mut self, index: usize) -> Option<&mut T> {
        let (chunk_index, offset) = self.find(index);
        let chunk = self.chunks.get_mut(chunk_index)?;
        Arc::make_mut(&mut chunk.items).get_mut(offset)
    }

    /// Inserts an element at `index`.
    pub(crate) fn insert(&mut self, index: usize, item: T) {
        let (chunk_index, offset) = self.find(index);
        let Some(chunk) = self.chunks.get_mut(chunk_index) else {
            // The vector is empty.
            self.chunks.push(VecChunk { end: 1, items: Arc::new(vec![item]) });
            return;
        };

        let items = Arc::make_mut(&mut chunk.items);
        reserve_one(items);
        items.insert(offset, item);

        // Split a full chunk in two.
        if items.len() >= CHUNK_LEN {
            let upper_half = items.split_off(CHUNK_LEN / 2);
            items.shrink_to_fit();
            let end = chunk.end;
            chunk.end -= upper_half.len();
            self.chunks.insert(chunk_index + 1, VecChunk { end, items: Arc::new(upper_half) });
        }

        // No chunk's `end` counts the new element yet.
        self.shift_ends(chunk_index, 1);
    }

    /// Removes and returns the element at `index`.
    pub(crate) fn remove(&mut self, index: usize) -> Option<T> {
        let (chunk_index, offset) = self.find(index);
        let chunk = self.chunks.get_mut(chunk_index)?;
        if offset >= chunk.items.len() {
            return None;
        }

        let item = Arc::make_mut(&mut chunk.items).remove(offset);
        if chunk.items.is_empty() {
            self.chunks.remove(chunk_index);
        }
        self.shift_ends(chunk_index, -1);
        Some(item)
    }

    /// Adds `delta` to the `end` of every chunk from `first` on.
    fn shift_ends(&mut self, first: usize, delta: isize) {
        for chunk in &mut self.chunks[first..] {
            chunk.end = chunk.end.wrapping_add_signed(delta);
        }
        if let Some(chunk) = self.chunks.get(first) {
            debug_assert_eq!(
                chunk.end,
                self.start_of(first) + chunk.items.len(),
                "wrong chunk end"
            );
        }
    }

    /// Iterates over a range of indices, which must be in bounds.
    pub(crate) fn range(&self, indices: Range<usize>) -> impl DoubleEndedIterator<Item = &T> {
        let (first_chunk, start_offset) = self.find(indices.start);
        let (last_chunk, end_offset) = self.find(indices.end);
        let chunks = self.chunks.get(first_chunk..=last_chunk).unwrap_or_default();

        chunks.iter().enumerate().flat_map(move |(nth, chunk)| {
            let start = if nth == 0 { start_offset } else { 0 };
            let end = if first_chunk + nth == last_chunk { end_offset } else { chunk.items.len() };
            chunk.items[start..end.max(start)].iter()
        })
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.chunks.iter().flat_map(|chunk| chunk.items.iter())
    }

    /// Iterates mutably over the elements. The caller must not change their sort order.
    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.chunks.iter_mut().flat_map(|chunk| Arc::make_mut(&mut chunk.items).iter_mut())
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
