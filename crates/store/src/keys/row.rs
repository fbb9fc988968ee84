//! A sorted row of things, each of which is found by its place or by what it is compared with.
//!
//! A copy shares the parts of a row that neither has changed since, as with [lists](super::list).

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

/// A part that has grown to this length is cut in half.
const PART: usize = 512;

/// Things in their order.
#[derive(Clone)]
pub struct Row<T> {
    /// None is empty.
    parts: Vec<RowPart<T>>,
    len: usize,
}

/// A few neighbours.
#[derive(Clone)]
struct RowPart<T> {
    /// Their number: to add these up is quicker than to look into all parts.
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
    /// How many things there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The part that a place is in, and where it is there. The place behind the last thing is in the last part.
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

    /// How many things are in front. `is_in_front` must be true for these and false for all others.
    pub fn count_in_front(&self, is_in_front: impl Fn(&T) -> bool) -> usize {
        let is_whole = |part: &RowPart<T>| part.things.last().is_some_and(&is_in_front);
        let whole = self.parts.partition_point(is_whole);
        let before: usize = self.parts[..whole].iter().map(|part| part.len).sum();
        before + self.parts.get(whole).map_or(0, |part| part.things.partition_point(is_in_front))
    }

    /// The thing at a place.
    #[must_use]
    pub fn get(&self, at: usize) -> Option<&T> {
        let (part, at) = self.find(at);
        self.parts.get(part)?.things.get(at)
    }

    /// The thing at a place, to be changed so that it still belongs there.
    pub fn get_mut(&mut self, at: usize) -> Option<&mut T> {
        let (part, at) = self.find(at);
        Arc::make_mut(&mut self.parts.get_mut(part)?.things).get_mut(at)
    }

    /// Puts a thing in the place where it belongs.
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

    /// Takes the thing at a place out.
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

    /// The things at these places, which the row must have.
    pub fn range(&self, places: Range<usize>) -> impl DoubleEndedIterator<Item = &T> {
        let ((first, start), (last, end)) = (self.find(places.start), self.find(places.end));
        let parts = self.parts.get(first..=last).unwrap_or_default();
        parts.iter().enumerate().flat_map(move |(number, part)| {
            let start = if number == 0 { start } else { 0 };
            let end = if first + number == last { end } else { part.len };
            part.things[start..end.max(start)].iter()
        })
    }

    /// All things.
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
