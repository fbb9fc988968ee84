//! A chunked copy-on-write list. Clones share unchanged chunks, so snapshots and the AOF journal do
//! not copy every element.

use std::collections::VecDeque;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

/// The chunk size, which bounds the number of elements copied on a write.
const CHUNK_LEN: usize = 128;

#[derive(Clone, Default)]
pub struct List {
    /// Chunks are never empty, and only the first and last can be partly filled. This makes
    /// indexing O(1).
    #[expect(clippy::box_collection, reason = "boxing keeps `Value` small")]
    chunks: Box<VecDeque<Arc<VecDeque<Vec<u8>>>>>,
}

impl List {
    #[must_use]
    pub fn new() -> List {
        List::default()
    }

    #[must_use]
    pub fn len(&self) -> usize {
        match (self.chunks.front(), self.chunks.back()) {
            (Some(first), Some(last)) if self.chunks.len() > 1 => {
                first.len() + (self.chunks.len() - 2) * CHUNK_LEN + last.len()
            }
            (first, _) => first.map_or(0, |first| first.len()),
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// Returns the chunk index and the offset within it for the element at `index`.
    fn locate(&self, index: usize) -> (usize, usize) {
        let first_len = self.chunks.front().map_or(0, |first| first.len());
        if index < first_len {
            return (0, index);
        }

        let after_first = index - first_len;
        (1 + after_first / CHUNK_LEN, after_first % CHUNK_LEN)
    }

    /// Returns the element at `index`, counting from the head.
    #[must_use]
    pub fn get(&self, index: usize) -> Option<&Vec<u8>> {
        let (chunk_index, offset) = self.locate(index);
        self.chunks.get(chunk_index)?.get(offset)
    }

    /// Replaces the element at `index`. Returns false if the index is out of range.
    pub fn set(&mut self, index: usize, element: Vec<u8>) -> bool {
        let (chunk_index, offset) = self.locate(index);
        let Some(chunk) = self.chunks.get_mut(chunk_index) else { return false };
        let Some(old) = Arc::make_mut(chunk).get_mut(offset) else { return false };
        *old = element;
        true
    }

    /// Iterates over a range of indices, which must be in bounds.
    pub(crate) fn range(
        &self,
        indices: Range<usize>,
    ) -> impl ExactSizeIterator<Item = &Vec<u8>> + DoubleEndedIterator {
        indices.map(|index| {
            let (chunk_index, offset) = self.locate(index);
            &self.chunks[chunk_index][offset]
        })
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Vec<u8>> + DoubleEndedIterator {
        self.range(0..self.len())
    }

    pub(crate) fn push_front(&mut self, element: Vec<u8>) {
        if self.chunks.front().is_none_or(|first| first.len() == CHUNK_LEN) {
            self.chunks.push_front(Arc::default());
        }
        if let Some(first) = self.chunks.front_mut() {
            Arc::make_mut(first).push_front(element);
        }
    }

    pub(crate) fn push_back(&mut self, element: Vec<u8>) {
        if self.chunks.back().is_none_or(|last| last.len() == CHUNK_LEN) {
            self.chunks.push_back(Arc::default());
        }
        if let Some(last) = self.chunks.back_mut() {
            Arc::make_mut(last).push_back(element);
        }
    }

    pub(crate) fn pop_front(&mut self) -> Option<Vec<u8>> {
        let first = Arc::make_mut(self.chunks.front_mut()?);
        let element = first.pop_front();
        if first.is_empty() {
            self.chunks.pop_front();
        }
        element
    }

    pub(crate) fn pop_back(&mut self) -> Option<Vec<u8>> {
        let last = Arc::make_mut(self.chunks.back_mut()?);
        let element = last.pop_back();
        if last.is_empty() {
            self.chunks.pop_back();
        }
        element
    }

    /// Inserts an element before `index`.
    pub(crate) fn insert(&mut self, index: usize, element: Vec<u8>) {
        self.edit_range(index..index, |moved, first| moved.insert(index - first, element));
    }

    /// Removes the elements at `indices`, which must be sorted and in bounds.
    pub(crate) fn remove_all(&mut self, indices: &[usize]) {
        let Some(&lowest) = indices.first() else { return };
        let highest = indices[indices.len() - 1];

        self.edit_range(lowest..highest + 1, |elements, mut index| {
            elements.retain(|_| {
                let is_removed = indices.binary_search(&index).is_ok();
                index += 1;
                !is_removed
            });
        });
    }

    /// Edits the middle of the list using only pushes and pops. Pops elements from the nearer end
    /// until they include `indices`, passes them to `edit` along with the list index of the first
    /// one, and pushes the result back.
    fn edit_range(&mut self, indices: Range<usize>, edit: impl FnOnce(&mut Vec<Vec<u8>>, usize)) {
        let count_from_head = indices.end;
        let count_from_tail = self.len().saturating_sub(indices.start);
        let mut elements = Vec::new();

        if count_from_head < count_from_tail {
            for _ in 0..count_from_head {
                elements.extend(self.pop_front());
            }
            edit(&mut elements, 0);
            for element in elements.into_iter().rev() {
                self.push_front(element);
            }
        } else {
            for _ in 0..count_from_tail {
                elements.extend(self.pop_back());
            }
            elements.reverse();
            edit(&mut elements, indices.start);
            for element in elements {
                self.push_back(element);
            }
        }
    }

    /// Removes all elements outside the range.
    pub(crate) fn trim(&mut self, indices: Range<usize>) {
        for _ in indices.end..self.len() {
            self.pop_back();
        }
        for _ in 0..indices.start {
            self.pop_front();
        }
    }
}

impl PartialEq for List {
    fn eq(&self, other: &List) -> bool {
        self.len() == other.len() && self.iter().eq(other.iter())
    }
}

impl Eq for List {}

impl fmt::Debug for List {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl FromIterator<Vec<u8>> for List {
    fn from_iter<T: IntoIterator<Item = Vec<u8>>>(elements: T) -> List {
        let mut list = List::new();
        for element in elements {
            list.push_back(element);
        }
        list
    }
}

impl From<Vec<Vec<u8>>> for List {
    fn from(elements: Vec<Vec<u8>>) -> List {
        elements.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn word(number: usize) -> Vec<u8> {
        number.to_string().into_bytes()
    }

    proptest! {
        #[test]
        fn list_matches_vecdeque_and_clones_are_independent(
            length in 0..500_usize,
            steps in prop::collection::vec((0..9_u8, any::<prop::sample::Index>()), 0..300),
        ) {
            let mut list: List = (0..length).map(word).collect();
            let mut model: VecDeque<Vec<u8>> = (0..length).map(word).collect();
            let (copy, before) = (list.clone(), model.clone());
            for (number, (kind, position)) in steps.into_iter().enumerate() {
                let at = position.index(model.len() + 1);
                match kind {
                    0 | 1 => {
                        list.push_front(word(number));
                        model.push_front(word(number));
                    }
                    2 | 3 => {
                        list.push_back(word(number));
                        model.push_back(word(number));
                    }
                    4 => prop_assert_eq!(list.pop_front(), model.pop_front()),
                    5 => prop_assert_eq!(list.pop_back(), model.pop_back()),
                    6 => {
                        list.insert(at, word(number));
                        model.insert(at, word(number));
                    }
                    7 => {
                        let indices: Vec<_> = (at..model.len()).step_by(7).take(3).collect();
                        list.remove_all(&indices);
                        indices.iter().rev().for_each(|&at| drop(model.remove(at)));
                    }
                    _ => {
                        let exists = model.get_mut(at).map(|old| *old = word(number)).is_some();
                        prop_assert_eq!(list.set(at, word(number)), exists);
                    }
                }
                prop_assert_eq!(list.len(), model.len());
                prop_assert_eq!(list.get(at), model.get(at));
            }
            prop_assert!(list.iter().eq(&model) && copy.iter().eq(&before));
            let (start, end) = (model.len() / 3, model.len() / 2);
            list.trim(start..end);
            prop_assert!(list.iter().eq(model.range(start..end)));
            prop_assert_eq!(&list, &model.range(start..end).cloned().collect::<List>());
        }
    }

    #[test]
    fn write_copies_only_one_chunk() {
        let mut list: List = (0..10 * CHUNK_LEN).map(word).collect();
        let copy = list.clone();
        list.push_back(word(1));
        list.set(5, word(2));
        let shared = list.chunks.iter().zip(copy.chunks.iter()).filter(|(a, b)| Arc::ptr_eq(a, b));
        assert_eq!(shared.count(), 9);
    }
}
