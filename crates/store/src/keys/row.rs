//! A chunked sorted vector that supports both indexing and binary search.
//!
//! Chunks are copy-on-write, as in [lists](super::list), so clones share unchanged data.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

/// A chunk is split in half when it reaches this length.
const PART: usize = 512;

/// A sequence whose order is maintained by the caller.
#[derive(Clone)]
pub struct Row<T> {
    /// No chunk is empty.
    parts: Vec<RowPart<T>>,
    len: usize,
}

#[derive(Clone)]
struct RowPart<T> {
    /// Cached so that summing lengths does not dereference every chunk.
    len: usize,
    things: Arc<Vec<T>>,
}

impl<T> RowPart<T> {
    fn new(things: Vec<T>) -> RowPart<T> {
        RowPart { len: things.len(), things: Arc::new(things) }
    }
}

impl<T> Default for Row<T> {
    fn default() -> Row<T> {
        Row { parts: Vec::new(), len: 0 }
    }
}

impl<T: Clone> Row<T> {
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the chunk index and offset for position `at`. The end position maps to the last
    /// chunk.
    fn find(&self, at: usize) -> (usize, usize) {
        let mut rest = at;
        for (number, part) in self.parts.iter().enumerate() {
            if rest < part.len || number + 1 == self.parts.len() {
                return (number, rest);
            }
            rest -= part.len;
        }
        (0, 0)
    }

    /// Returns the number of leading elements that satisfy the predicate, like
    /// `slice::partition_point`.
    pub fn count_in_front(&self, is_in_front: impl Fn(&T) -> bool) -> usize {
        let is_whole = |part: &RowPart<T>| part.things.last().is_some_and(&is_in_front);
        let whole = self.parts.partition_point(is_whole);
        let before: usize = self.parts[..whole].iter().map(|part| part.len).sum();
        before + self.parts.get(whole).map_or(0, |part| part.things.partition_point(is_in_front))
    }

    #[must_use]
    pub fn get(&self, at: usize) -> Option<&T> {
        let (part, at) = self.find(at);
        self.parts.get(part)?.things.get(at)
    }

    /// Returns an element for modification. The caller must not change its sort order.
    pub fn get_mut(&mut self, at: usize) -> Option<&mut T> {
        let (part, at) = self.find(at);
        Arc::make_mut(&mut self.parts.get_mut(part)?.things).get_mut(at)
    }

    /// Inserts an element at index `at`.
    pub fn insert(&mut self, at: usize, thing: T) {
        let (number, at) = self.find(at);
        self.len += 1;
        let Some(part) = self.parts.get_mut(number) else {
            return self.parts.push(RowPart::new(vec![thing]));
        };
        let things = Arc::make_mut(&mut part.things);
        things.insert(at, thing);
        part.len = things.len();
        if part.len >= PART {
            let behind = RowPart::new(things.split_off(PART / 2));
            part.len = things.len();
            self.parts.insert(number + 1, behind);
        }
    }

    /// Removes and returns the element at index `at`.
    pub fn remove(&mut self, at: usize) -> Option<T> {
        let (number, at) = self.find(at);
        let part = self.parts.get_mut(number).filter(|part| at < part.len)?;
        let thing = Arc::make_mut(&mut part.things).remove(at);
        part.len -= 1;
        self.len -= 1;
        if part.len == 0 {
            self.parts.remove(number);
        }
        Some(thing)
    }

    /// Iterates over a range of indices, which must be in bounds.
    pub fn range(&self, places: Range<usize>) -> impl DoubleEndedIterator<Item = &T> {
        let ((first, start), (last, end)) = (self.find(places.start), self.find(places.end));
        let parts = self.parts.get(first..=last).unwrap_or_default();
        parts.iter().enumerate().flat_map(move |(number, part)| {
            let start = if number == 0 { start } else { 0 };
            let end = if first + number == last { end } else { part.len };
            part.things[start..end.max(start)].iter()
        })
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.parts.iter().flat_map(|part| part.things.iter())
    }
}

impl<T: Clone + PartialEq> PartialEq for Row<T> {
    fn eq(&self, other: &Row<T>) -> bool {
        self.len == other.len && self.iter().eq(other.iter())
    }
}

impl<T: Clone + Eq> Eq for Row<T> {}

impl<T: Clone + fmt::Debug> fmt::Debug for Row<T> {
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
        fn a_row_is_like_a_sorted_vector_and_its_copies_stay_as_they_are(
            first in 0..3_000_u32,
            steps in prop::collection::vec((any::<bool>(), 0..3_000_u32), 0..400),
        ) {
            let mut row = Row::default();
            (0..first).for_each(|number| row.insert(number as usize, number));
            let mut model: Vec<u32> = (0..first).collect();
            let (copy, before) = (row.clone(), model.clone());
            for (is_new, number) in steps {
                let at = row.count_in_front(|other| *other < number);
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
