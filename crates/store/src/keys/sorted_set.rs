//! Sorted sets: members with scores, in the order of scores, and of bytes where these are equal.

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

use crate::keys::row::Row;

/// A sorted set of at most this many members is a ziplist (`zset-max-ziplist-entries`), …
const ZIPLIST_MEMBERS: usize = 128;
/// … if none of them is longer than this (`zset-max-ziplist-value`).
const ZIPLIST_MEMBER_BYTES: usize = 64;

/// A member and its score.
#[derive(Debug, Clone)]
pub struct ScoredMember {
    /// The score, which is never `NaN`.
    pub score: f64,
    /// The member.
    pub member: Arc<[u8]>,
}

impl ScoredMember {
    fn place(&self) -> (f64, &[u8]) {
        (self.score, &self.member)
    }
}

impl PartialEq for ScoredMember {
    fn eq(&self, other: &ScoredMember) -> bool {
        self.place() == other.place()
    }
}

// No score is `NaN`.
impl Eq for ScoredMember {}

/// A sorted set; once it is too large for a ziplist it stays a skip list.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SortedSet {
    /// In the order of scores.
    by_score: Row<ScoredMember>,
    /// In the order of bytes, to look scores up.
    by_member: Row<ScoredMember>,
    /// Whether it has outgrown the ziplist.
    pub is_large: bool,
}

/// An end of an interval of scores or members.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum IntervalEnd<T> {
    /// In front of everything.
    Front,
    /// Behind everything.
    Back,
    /// This, which belongs to the interval.
    With(T),
    /// This, which does not belong to it.
    Without(T),
}

impl<T: PartialOrd + Copy> IntervalEnd<T> {
    /// Whether something is in front of an interval that begins here.
    fn begins_behind(self, it: T) -> bool {
        match self {
            IntervalEnd::Front => false,
            IntervalEnd::Back => true,
            IntervalEnd::With(start) => it < start,
            IntervalEnd::Without(start) => it <= start,
        }
    }

    /// Whether something is not yet behind an interval that ends here.
    fn reaches(self, it: T) -> bool {
        match self {
            IntervalEnd::Front => false,
            IntervalEnd::Back => true,
            IntervalEnd::With(end) => it <= end,
            IntervalEnd::Without(end) => it < end,
        }
    }
}

impl SortedSet {
    /// How many members it has.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_score.len()
    }

    /// Whether it has no members.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_score.is_empty()
    }

    /// Where a member stands in the order of bytes, or would stand, and the member if it is there.
    fn look_up(&self, member: &[u8]) -> (usize, Option<&ScoredMember>) {
        let at = self.by_member.count_in_front(|other| *other.member < *member);
        (at, self.by_member.get(at).filter(|found| *found.member == *member))
    }

    fn count_in_front(&self, it: &ScoredMember) -> usize {
        let order = |other: &ScoredMember| other.place().partial_cmp(&it.place());
        self.by_score.count_in_front(|other| order(other) == Some(Ordering::Less))
    }

    /// The score of a member.
    #[must_use]
    pub fn score(&self, member: &[u8]) -> Option<f64> {
        self.look_up(member).1.map(|found| found.score)
    }

    /// How many members are in front of this one.
    #[must_use]
    pub fn rank(&self, member: &[u8]) -> Option<usize> {
        self.look_up(member).1.map(|found| self.count_in_front(found))
    }

    /// Gives a member a score, which is not `NaN`; returns the one that it had.
    pub fn insert(&mut self, member: &[u8], score: f64) -> Option<f64> {
        let (at, found) = self.look_up(member);
        let before = found.cloned();
        let it = match &before {
            Some(before) if before.score == score => return Some(score),
            Some(before) => {
                self.by_score.remove(self.count_in_front(before));
                ScoredMember { score, member: Arc::clone(&before.member) }
            }
            None => ScoredMember { score, member: member.into() },
        };
        match self.by_member.get_mut(at).filter(|_| before.is_some()) {
            Some(found) => found.score = score,
            None => self.by_member.insert(at, it.clone()),
        }
        self.by_score.insert(self.count_in_front(&it), it);
        self.is_large |= self.len() > ZIPLIST_MEMBERS || member.len() > ZIPLIST_MEMBER_BYTES;
        before.map(|before| before.score)
    }

    /// Removes a member; returns the score that it had.
    pub fn remove(&mut self, member: &[u8]) -> Option<f64> {
        let (at, found) = self.look_up(member);
        found?;
        let removed = self.by_member.remove(at)?;
        self.by_score.remove(self.count_in_front(&removed));
        Some(removed.score)
    }

    /// Removes the member at a place.
    pub fn remove_at(&mut self, at: usize) -> Option<ScoredMember> {
        let removed = self.by_score.remove(at)?;
        self.by_member.remove(self.look_up(&removed.member).0);
        Some(removed)
    }

    /// The member at a place.
    #[must_use]
    pub fn get(&self, at: usize) -> Option<&ScoredMember> {
        self.by_score.get(at)
    }

    /// All members.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &ScoredMember> {
        self.by_score.iter()
    }

    /// The members at these places, which the set must have.
    pub fn range(&self, places: Range<usize>) -> impl DoubleEndedIterator<Item = &ScoredMember> {
        self.by_score.range(places)
    }

    /// The places of members with these scores.
    #[must_use]
    pub fn with_scores(&self, [from, to]: [IntervalEnd<f64>; 2]) -> Range<usize> {
        let start = self.by_score.count_in_front(|it| from.begins_behind(it.score));
        let end = self.by_score.count_in_front(|it| to.reaches(it.score));
        start..end.max(start)
    }

    /// The places of members between two others. All scores must be equal, so that the order is that of bytes.
    #[must_use]
    pub fn between(&self, [from, to]: [IntervalEnd<&[u8]>; 2]) -> Range<usize> {
        let start = self.by_score.count_in_front(|it| from.begins_behind(&it.member));
        let end = self.by_score.count_in_front(|it| to.reaches(&it.member));
        start..end.max(start)
    }
}

impl FromIterator<ScoredMember> for SortedSet {
    fn from_iter<I: IntoIterator<Item = ScoredMember>>(members: I) -> SortedSet {
        let mut set = SortedSet::default();
        for ScoredMember { score, member } in members {
            set.insert(&member, score);
        }
        set
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        #[test]
        fn members_stand_in_the_order_of_scores_and_are_found(
            steps in prop::collection::vec((0..60_u8, prop::option::weighted(0.8, -5..5_i8)), 0..300),
        ) {
            let mut set = SortedSet::default();
            let mut model: BTreeMap<Vec<u8>, f64> = BTreeMap::new();
            for (member, score) in steps {
                let member = vec![b'm', member];
                match score.map(f64::from) {
                    Some(score) => prop_assert_eq!(set.insert(&member, score), model.insert(member, score)),
                    None => prop_assert_eq!(set.remove(&member), model.remove(&member)),
                }
            }
            let mut sorted: Vec<(f64, &[u8])> = model.iter().map(|(member, score)| (*score, &**member)).collect();
            sorted.sort_by(|one, other| one.partial_cmp(other).unwrap());
            prop_assert!(set.iter().map(ScoredMember::place).eq(sorted.iter().copied()));
            for (rank, (score, member)) in sorted.iter().enumerate() {
                prop_assert_eq!(set.rank(member), Some(rank));
                prop_assert_eq!(set.score(member), Some(*score));
            }
            let found = set.with_scores([IntervalEnd::Without(-2.0), IntervalEnd::With(3.0)]);
            let expected = sorted.iter().filter(|(score, _)| *score > -2.0 && *score <= 3.0);
            prop_assert!(set.range(found).map(ScoredMember::place).eq(expected.copied()));
            while let Some(removed) = set.remove_at(set.len() / 2) {
                prop_assert_eq!(model.remove(&*removed.member), Some(removed.score));
            }
            prop_assert!(model.is_empty() && set.by_member.is_empty());
        }
    }

    #[test]
    fn a_large_set_stays_large() {
        let mut set = SortedSet::default();
        for number in 0..=ZIPLIST_MEMBERS {
            set.insert(&number.to_be_bytes(), 0.0);
        }
        assert!(set.is_large);
        set.remove_at(0);
        assert!(set.is_large);
        let mut set = SortedSet::default();
        set.insert(&[b'm'; ZIPLIST_MEMBER_BYTES], 1.0);
        assert!(!set.is_large);
        set.insert(&[b'm'; ZIPLIST_MEMBER_BYTES + 1], 1.0);
        assert!(set.is_large);
    }
}
