//! Hash slots and slot sets.

pub(crate) mod owners;

use std::fmt;
use std::ops::RangeInclusive;

/// The number of hash slots in a cluster (§1.1).
pub const SLOTS: u16 = 16_384;

/// A hash slot in the range `0..16384`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Slot(u16);

impl Slot {
    /// The lowest slot.
    pub const FIRST: Slot = Slot(0);
    /// The highest slot.
    pub const LAST: Slot = Slot(SLOTS - 1);

    /// Returns the slot with this number, or `None` if it is out of range.
    #[must_use]
    pub const fn new(number: u16) -> Option<Slot> {
        if number < SLOTS { Some(Slot(number)) } else { None }
    }

    /// Returns a key's slot: the CRC16 (XMODEM) of its hash tag, or of the whole key if it has no
    /// tag (§9.12).
    #[must_use]
    pub fn of_key(key: &[u8]) -> Slot {
        Slot(crc16::State::<crc16::XMODEM>::calculate(hash_tag(key)) % SLOTS)
    }

    #[must_use]
    pub const fn number(self) -> u16 {
        self.0
    }

    #[must_use]
    pub const fn index(self) -> usize {
        self.0 as usize
    }

    /// Iterates over the slots in `self..=last`.
    pub fn up_to(self, last: Slot) -> impl ExactSizeIterator<Item = Slot> {
        (self.0..=last.0).map(Slot)
    }

    /// Iterates over all slots in ascending order.
    pub fn all() -> impl DoubleEndedIterator<Item = Slot> + ExactSizeIterator {
        (0..SLOTS).map(Slot)
    }
}

/// Splits the slots into one range per master, using the same 32-bit float arithmetic as
/// `redis-cli --cluster create` (cli §5.3). With more masters than slots, the ranges extend past
/// the last slot.
pub fn split_evenly(masters: usize) -> impl Iterator<Item = RangeInclusive<i32>> {
    let step = f32::from(SLOTS) / masters as f32;
    let mut cursor = 0.0_f32;
    let mut first = 0;
    (1..=masters).map(move |nth| {
        let rounded = f64::from(cursor + step - 1.0).round() as i32;
        let last = if nth == masters { i32::from(SLOTS) - 1 } else { rounded }.max(first);
        let range = first..=last;
        first = last + 1;
        cursor += step;
        range
    })
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Returns the part of a key that is hashed: the text between the first `{` and the next `}` if it
/// is not empty, or else the whole key (§9.12).
fn hash_tag(key: &[u8]) -> &[u8] {
    let Some(open) = key.iter().position(|&b| b == b'{') else { return key };
    let rest = &key[open + 1..];
    match rest.iter().position(|&b| b == b'}') {
        None | Some(0) => key,
        Some(close) => &rest[..close],
    }
}

/// A set of slots, laid out as in the bus header: slot `s` is bit `s & 7` of byte `s / 8` (§4.2).
#[derive(Clone, PartialEq, Eq)]
pub struct SlotSet {
    words: [u64; SLOTS as usize / 64],
}

impl Default for SlotSet {
    fn default() -> SlotSet {
        SlotSet { words: [0; SLOTS as usize / 64] }
    }
}

impl SlotSet {
    /// Returns the set of all slots.
    #[must_use]
    pub fn full() -> SlotSet {
        SlotSet { words: [u64::MAX; SLOTS as usize / 64] }
    }

    pub fn insert(&mut self, slot: Slot) {
        self.words[slot.index() / 64] |= 1 << (slot.index() % 64);
    }

    /// Adds the slots in `first..=last`.
    pub fn insert_run(&mut self, first: Slot, last: Slot) {
        let first_word = first.index() / 64;
        let last_word = last.index() / 64;
        for (index, word) in self.words[..=last_word].iter_mut().enumerate().skip(first_word) {
            let low_bit = if index == first_word { first.index() % 64 } else { 0 };
            let high_bit = if index == last_word { last.index() % 64 } else { 63 };
            *word |= (u64::MAX >> (63 - high_bit)) & (u64::MAX << low_bit);
        }
    }

    pub fn remove(&mut self, slot: Slot) {
        self.words[slot.index() / 64] &= !(1 << (slot.index() % 64));
    }

    #[must_use]
    pub fn contains(&self, slot: Slot) -> bool {
        self.words[slot.index() / 64] >> (slot.index() % 64) & 1 == 1
    }

    #[must_use]
    pub fn len(&self) -> u16 {
        self.runs().map(|(first, last)| first.up_to(last).len() as u16).sum()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.first_from(0).is_none()
    }

    /// Iterates over the slots in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = Slot> + '_ {
        self.words.iter().enumerate().flat_map(|(index, &word)| {
            let mut rest = word;
            std::iter::from_fn(move || {
                let bit = rest.trailing_zeros();
                // Clear the lowest set bit, or stop if there is none.
                rest = rest.checked_sub(1)? & rest;
                Some(Slot((index as u16) * 64 + bit as u16))
            })
        })
    }

    /// Iterates over the maximal contiguous ranges as `(first, last)`, in ascending order.
    pub fn runs(&self) -> impl Iterator<Item = (Slot, Slot)> + '_ {
        let mut from = 0;
        std::iter::from_fn(move || {
            let first = self.next_boundary(from, 0)?;
            from = self.next_boundary(first, u64::MAX).unwrap_or(SLOTS);
            Some((Slot(first), Slot(from - 1)))
        })
    }

    /// Returns the first slot in the set at or after `from`.
    #[must_use]
    pub fn first_from(&self, from: usize) -> Option<Slot> {
        self.next_boundary(from as u16, 0).map(Slot)
    }

    /// Returns true if the set contains any slot in `first..=last`.
    pub fn overlaps_range(&self, first: Slot, last: Slot) -> bool {
        self.first_from(first.index()).is_some_and(|slot| slot <= last)
    }

    /// Returns the first slot at or after `from` whose bit differs from `pattern`. A pattern of
    /// zeros finds the next slot in the set, and a pattern of ones finds the next gap.
    fn next_boundary(&self, from: u16, pattern: u64) -> Option<u16> {
        // In the first word, ignore the bits before `from`.
        let (first_word, mut unread) = self.words.get(usize::from(from) / 64..)?.split_first()?;
        let mut differing = (first_word ^ pattern) & (u64::MAX << (from % 64));

        if differing == 0 {
            // Most ranges are long, so skip 16 words at a time.
            while let Some((block, rest)) = unread.split_first_chunk::<16>()
                && all_equal(block, pattern)
            {
                unread = rest;
            }

            let mut words = unread.iter();
            let word = words.find(|&&word| word != pattern)?;
            differing = word ^ pattern;
            unread = words.as_slice();
        }

        // `differing` belongs to the word just before the unread ones.
        let word_index = self.words.len() - unread.len() - 1;
        Some((word_index * 64) as u16 + differing.trailing_zeros() as u16)
    }

    /// Adds all slots in `other`.
    pub fn union_with(&mut self, other: &SlotSet) {
        for (word, other_word) in self.words.iter_mut().zip(&other.words) {
            *word |= other_word;
        }
    }

    /// Removes all slots in `other`.
    pub fn subtract(&mut self, other: &SlotSet) {
        for (word, other_word) in self.words.iter_mut().zip(&other.words) {
            *word &= !other_word;
        }
    }

    /// Returns the slots that are in `self` but not in `other`.
    #[must_use]
    pub fn without(&self, other: &SlotSet) -> SlotSet {
        SlotSet { words: std::array::from_fn(|index| self.words[index] & !other.words[index]) }
    }

    /// Returns the slots that are in both sets.
    #[must_use]
    pub fn intersection(&self, other: &SlotSet) -> SlotSet {
        SlotSet { words: std::array::from_fn(|index| self.words[index] & other.words[index]) }
    }

    /// Returns the 2048-byte slot bitmap used in bus headers (§4.2).
    pub fn bytes(&self) -> impl Iterator<Item = u8> + '_ {
        self.words.iter().flat_map(|word| word.to_le_bytes())
    }

    /// Decodes the slot bitmap of a bus header (§4.2).
    #[must_use]
    pub fn from_bytes(bytes: &[u8; SLOTS as usize / 8]) -> SlotSet {
        let mut set = SlotSet::default();
        for (word, chunk) in set.words.iter_mut().zip(bytes.as_chunks().0) {
            *word = u64::from_le_bytes(*chunk);
        }
        set
    }
}

/// Returns true if every word equals `pattern`. An array comparison would call `memcmp`, which is
/// slower at this size.
#[inline]
fn all_equal(words: &[u64; 16], pattern: u64) -> bool {
    words.iter().fold(0, |differing, word| differing | (word ^ pattern)) == 0
}

impl FromIterator<Slot> for SlotSet {
    fn from_iter<I: IntoIterator<Item = Slot>>(slots: I) -> SlotSet {
        let mut set = SlotSet::default();
        for slot in slots {
            set.insert(slot);
        }
        set
    }
}

impl fmt::Debug for SlotSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.runs().map(|(a, b)| (a.0, b.0))).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    #[test]
    fn keys_hash_as_redis_hashes_them_9_12() {
        assert_eq!(Slot::of_key(b"foo").number(), 12_182);
        assert_eq!(Slot::of_key(b"key").number(), 12_539);
        assert_eq!(Slot::of_key(b"{06S}").number(), 0);
        assert_eq!(Slot::of_key(b"123456789").number(), 0x31C3);
    }

    #[test]
    fn slot_split_matches_redis_cli_cli_5_3() {
        let ranges = |masters| split_evenly(masters).collect::<Vec<_>>();
        assert_eq!(ranges(3), [0..=5_460, 5_461..=10_922, 10_923..=16_383]);
        assert_eq!(ranges(1), [0..=16_383]);
        let seven = [0, 2_341, 4_681, 7_022, 9_362, 11_703, 14_043, 16_384];
        assert!(ranges(7).into_iter().eq(seven.array_windows().map(|&[one, next]| one..=next - 1)));
        assert_eq!(ranges(16_385).pop(), Some(16_384..=16_384), "the last range is out of bounds");
        assert_eq!(ranges(0), []);
    }

    #[test]
    fn hash_tag_must_be_closed_and_non_empty_9_12() {
        assert_eq!(hash_tag(b"{user}.name"), b"user");
        assert_eq!(hash_tag(b"a{b}{c}"), b"b");
        assert_eq!(hash_tag(b"{}x"), b"{}x");
        assert_eq!(hash_tag(b"{x"), b"{x");
        assert_eq!(hash_tag(b"a{{b}"), b"{b");
    }

    #[test]
    fn runs_span_word_boundaries() {
        let runs = |numbers: &[std::ops::RangeInclusive<u16>]| {
            let set: SlotSet = numbers.iter().cloned().flatten().filter_map(Slot::new).collect();
            set.runs().map(|(first, last)| first.0..=last.0).collect::<Vec<_>>()
        };
        for expected in
            [vec![], vec![0..=SLOTS - 1], vec![0..=0, 63..=64, 128..=300, SLOTS - 1..=SLOTS - 1]]
        {
            assert_eq!(runs(&expected), expected);
        }
    }

    proptest! {
        #[test]
        fn a_run_is_added_whole(first in 0..SLOTS, more in 0..300_u16) {
            let last = (first + more).min(SLOTS - 1);
            let mut set = SlotSet::default();
            set.insert_run(Slot(first), Slot(last));
            prop_assert!(set.runs().eq([(Slot(first), Slot(last))]));
        }
    }

    proptest! {
        #[test]
        fn union_and_difference_match_btreeset(
            one in prop::collection::btree_set(0..SLOTS, 0..200),
            other in prop::collection::btree_set(0..SLOTS, 0..200),
        ) {
            let set = |numbers: &BTreeSet<u16>| numbers.iter().filter_map(|&n| Slot::new(n)).collect::<SlotSet>();
            let (mut both, mut rest) = (set(&one), set(&one));
            both.union_with(&set(&other));
            rest.subtract(&set(&other));
            prop_assert!(both == set(&(&one | &other)));
            prop_assert!(rest == set(&(&one - &other)));
            prop_assert!(set(&one).without(&set(&other)) == rest);
        }

        #[test]
        fn a_slot_set_behaves_like_a_set(numbers in prop::collection::btree_set(0..SLOTS, 0..200)) {
            let slots: BTreeSet<Slot> = numbers.iter().filter_map(|&n| Slot::new(n)).collect();
            let set: SlotSet = slots.iter().copied().collect();
            prop_assert!(set.iter().eq(slots.iter().copied()));
            prop_assert_eq!(usize::from(set.len()), slots.len());
            let runs = set.runs().flat_map(|(first, last)| first.0..=last.0);
            prop_assert!(runs.eq(numbers.iter().copied()));
            prop_assert!(set.runs().zip(set.runs().skip(1)).all(|(one, next)| one.1.0 + 1 < next.0.0));
            prop_assert_eq!(set.is_empty(), slots.is_empty());
            let unrolled: Vec<u16> = set.runs().flat_map(|(a, b)| a.0..=b.0).collect();
            prop_assert!(unrolled.iter().copied().eq(numbers.iter().copied()));
            let runs: Vec<(Slot, Slot)> = set.runs().collect();
            prop_assert!(runs.array_windows().all(|[one, next]| one.1.0 + 1 < next.0.0), "runs are maximal");
            let bytes: Vec<u8> = set.bytes().collect();
            let back = SlotSet::from_bytes(bytes.as_slice().try_into().unwrap());
            prop_assert_eq!(back, set);
        }
    }
}
