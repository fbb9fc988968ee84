//! A calendar queue with one bucket for each microsecond of the near future.
//!
//! Items are nearly always pushed in the order of their IDs, and then go to the end of their bucket.

use crate::world::queue::EventKey;
use sim_core::Span;

const WORDS: usize = 64;
const BUCKETS: usize = WORDS * 64;

/// The times of all items must be less than this far apart.
pub(super) const HORIZON: Span = Span::micros(BUCKETS as u64);

#[derive(Debug, Clone)]
pub(super) struct Calendar<T> {
    entries: Vec<CalendarEntry<T>>,
    free: Vec<u16>,
    /// The last entry of each occupied bucket. Allocated on first use.
    tails: Vec<u16>,
    /// A bitmap of the occupied buckets.
    occupied: [u64; WORDS],
    /// A bitmap of the non-zero words of `occupied`.
    occupied_words: u64,
    earliest: EventKey,
}

#[derive(Debug, Clone)]
struct CalendarEntry<T> {
    key: EventKey,
    item: T,
    /// The next entry of the bucket. The last one points to the first.
    next: u16,
}

impl<T> Default for Calendar<T> {
    fn default() -> Calendar<T> {
        Calendar {
            entries: Vec::new(),
            free: Vec::new(),
            tails: Vec::new(),
            occupied: [0; WORDS],
            occupied_words: 0,
            earliest: EventKey::NEVER,
        }
    }
}

#[inline]
fn bucket_of(key: EventKey) -> usize {
    (key.at.0 % BUCKETS as u64) as usize
}

impl<T> Calendar<T> {
    /// Returns the earliest key, or [`EventKey::NEVER`] if the calendar is empty.
    #[inline]
    pub(super) fn peek(&self) -> EventKey {
        self.earliest
    }

    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.occupied_words == 0
    }

    #[inline]
    pub(super) fn is_full(&self) -> bool {
        self.free.is_empty() && self.entries.len() > usize::from(u16::MAX)
    }

    /// Returns the position of the earliest item. The calendar must not be empty.
    #[inline]
    pub(super) fn first(&self) -> usize {
        self.head_of(bucket_of(self.earliest))
    }

    #[inline]
    pub(super) fn get(&self, position: usize) -> (EventKey, &T) {
        let entry = &self.entries[position];
        (entry.key, &entry.item)
    }

    /// Inserts an item, and returns the position that it keeps until it is removed.
    #[inline(always)]
    pub(super) fn push(&mut self, key: EventKey, item: T) -> usize {
        let position = match self.free.pop() {
            Some(position) => {
                self.entries[usize::from(position)] = CalendarEntry { key, item, next: position };
                position
            }
            None => {
                let position = u16::try_from(self.entries.len()).expect("the calendar has room");
                self.entries.push(CalendarEntry { key, item, next: position });
                self.tails.resize(BUCKETS, 0);
                position
            }
        };

        let bucket = bucket_of(key);
        let bit = 1 << (bucket % 64);
        if self.occupied[bucket / 64] & bit != 0 {
            self.add_to_bucket(bucket, position);
        } else {
            self.tails[bucket] = position;
        }
        self.occupied[bucket / 64] |= bit;
        self.occupied_words |= 1 << (bucket / 64);

        if key < self.earliest {
            self.earliest = key;
        }
        position.into()
    }

    /// Links an entry into an occupied bucket, in the order of the IDs.
    #[inline(always)]
    fn add_to_bucket(&mut self, bucket: usize, position: u16) {
        let key = self.entries[usize::from(position)].key;
        let mut previous = usize::from(self.tails[bucket]);
        debug_assert!(self.entries[previous].key.at == key.at, "an item is beyond the horizon");
        if self.entries[previous].key.id < key.id {
            self.tails[bucket] = position;
        } else {
            while self.entries[usize::from(self.entries[previous].next)].key.id < key.id {
                previous = self.entries[previous].next.into();
            }
        }
        self.entries[usize::from(position)].next =
            std::mem::replace(&mut self.entries[previous].next, position);
    }

    /// Removes the earliest item. The calendar must not be empty.
    #[inline(always)]
    pub(super) fn remove_first(&mut self) {
        let bucket = bucket_of(self.earliest);
        let tail = usize::from(self.tails[bucket]);
        let head = self.head_of(bucket);
        self.entries[tail].next = self.entries[head].next;
        self.free.push(head as u16);

        // These conditions are unpredictable, so they are applied without branches.
        let word = bucket / 64;
        self.occupied[word] &= !(u64::from(head == tail) << (bucket % 64));
        self.occupied_words &= !(u64::from(self.occupied[word] == 0) << word);

        self.earliest = match self.next_occupied(bucket) {
            Some(next) => self.entries[self.head_of(next)].key,
            None => EventKey::NEVER,
        };
    }

    #[inline]
    fn head_of(&self, bucket: usize) -> usize {
        self.entries[usize::from(self.tails[bucket])].next.into()
    }

    /// Returns the first occupied bucket at or after `bucket`, wrapping around.
    #[inline]
    fn next_occupied(&self, bucket: usize) -> Option<usize> {
        let rest_of_word = self.occupied[bucket / 64] >> (bucket % 64);
        if rest_of_word != 0 {
            return Some(bucket + rest_of_word.trailing_zeros() as usize);
        }
        if self.is_empty() {
            return None;
        }

        let next_word = bucket / 64 + 1;
        let skipped = self.occupied_words.rotate_right(next_word as u32).trailing_zeros();
        let word = (next_word + skipped as usize) % WORDS;
        Some(word * 64 + self.occupied[word].trailing_zeros() as usize)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use proptest::prelude::*;
    use sim_core::{EventId, Time};

    proptest! {
        #[test]
        fn calendar_matches_a_sorted_map(
            steps in prop::collection::vec(
                prop::option::of(prop_oneof![0..3_u64, 0..HORIZON.0, HORIZON.0 - 3..HORIZON.0]),
                1..300,
            )
        ) {
            let mut calendar = Calendar::default();
            let mut expected = BTreeMap::new();
            let mut now = Time::ZERO;
            for (number, step) in (0..).zip(steps) {
                if let Some(delay) = step {
                    // Some items have lower IDs than earlier ones.
                    let id = number ^ 5;
                    let key = EventKey { at: now + Span(delay), id: EventId(id) };
                    calendar.push(key, id);
                    expected.insert(key, id);
                } else if let Some((key, item)) = expected.pop_first() {
                    prop_assert_eq!(calendar.get(calendar.first()), (key, &item));
                    calendar.remove_first();
                    now = key.at;
                }
                let first = expected.keys().next().copied();
                prop_assert_eq!(calendar.peek(), first.unwrap_or(EventKey::NEVER));
            }
        }
    }
}
