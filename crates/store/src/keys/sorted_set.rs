//! Sorted sets, ordered by score and then by member bytes.

use std::ops::Range;
use std::sync::Arc;

use crate::keys::chunked_vec::ChunkedVec;
use crate::keys::hashed_name::HashedName;
use crate::keys::scan_table::{ScanPage, ScanTable};
use sim_core::text::float;
use sim_core::{Release, Since};

const PRINTS_SHORTEST_SCORES: Since = Since::redis(7, 2);

/// The maximum number of members in the ziplist encoding (`zset-max-ziplist-entries`).
const ZIPLIST_MEMBERS: usize = 128;
/// The maximum member length in the ziplist encoding (`zset-max-ziplist-value`).
const ZIPLIST_MEMBER_BYTES: usize = 64;

/// Formats a score as the given release would.
pub(crate) fn format_score(number: f64, release: Release) -> String {
    if PRINTS_SHORTEST_SCORES.is_in(release) {
        float::format_shortest(number)
    } else {
        float::format_g17(number)
    }
}

#[derive(Debug, Clone)]
pub struct ScoredMember {
    /// The score, which is never `NaN`.
    pub score: f64,
    pub member: Arc<[u8]>,
}

impl ScoredMember {
    fn sort_key(&self) -> (f64, &[u8]) {
        (self.score, &self.member)
    }
}

impl PartialEq for ScoredMember {
    fn eq(&self, other: &ScoredMember) -> bool {
        self.sort_key() == other.sort_key()
    }
}

// Scores are never `NaN`, so equality is reflexive.
impl Eq for ScoredMember {}

/// A sorted set. Once it has been converted to a skiplist, it is never converted back.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SortedSet {
    index: Box<ScoreIndex>,
    /// True if the set has outgrown the ziplist encoding.
    pub(crate) is_skiplist: bool,
}

#[derive(Debug, Clone, Default, PartialEq)]
struct ScoreIndex {
    by_score: ChunkedVec<ScoredMember>,
    by_member: ScanTable<f64>,
}

// Scores are never `NaN`, so equality is reflexive.
impl Eq for ScoreIndex {}

/// A bound of a score range or a lexicographic range.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum RangeBound<T> {
    /// Less than every value (`-`).
    NegativeInfinity,
    /// Greater than every value (`+`).
    PositiveInfinity,
    Inclusive(T),
    Exclusive(T),
}

impl<T: PartialOrd + Copy> RangeBound<T> {
    /// Returns true if the value is below this lower bound.
    fn excludes_as_min(self, value: T) -> bool {
        match self {
            RangeBound::NegativeInfinity => false,
            RangeBound::PositiveInfinity => true,
            RangeBound::Inclusive(start) => value < start,
            RangeBound::Exclusive(start) => value <= start,
        }
    }

    /// Returns true if the value satisfies this upper bound.
    fn includes_as_max(self, value: T) -> bool {
        match self {
            RangeBound::NegativeInfinity => false,
            RangeBound::PositiveInfinity => true,
            RangeBound::Inclusive(end) => value <= end,
            RangeBound::Exclusive(end) => value < end,
        }
    }
}

impl SortedSet {
    #[must_use]
    pub fn len(&self) -> usize {
        self.index.by_score.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.index.by_score.is_empty()
    }

    fn rank_of(&self, score: f64, member: &[u8]) -> usize {
        self.index.by_score.partition_point(|other| other.sort_key() < (score, member))
    }

    #[must_use]
    pub(crate) fn score(&self, member: &[u8]) -> Option<f64> {
        self.index.by_member.get(member).copied()
    }

    /// Returns the member's zero-based rank in score order.
    #[must_use]
    pub(crate) fn rank(&self, member: &[u8]) -> Option<usize> {
        self.score(member).map(|score| self.rank_of(score, member))
    }

    /// Sets a member's score, which must not be `NaN`. Returns the previous score.
    pub(crate) fn insert(&mut self, member: &[u8], score: f64) -> Option<f64> {
        let old_score = self.score(member);
        if old_score == Some(score) {
            return Some(score);
        }

        // Update the index by member. An existing member also leaves its old rank.
        let shared_member = if let Some(old_score) = old_score {
            *self.index.by_member.get_mut(member)? = score;
            let old_rank = self.rank_of(old_score, member);
            self.index.by_score.remove(old_rank)?.member
        } else {
            let name = HashedName::new(member);
            let shared_member = name.to_shared();
            self.index.by_member.insert(name, score);
            shared_member
        };

        let rank = self.rank_of(score, member);
        self.index.by_score.insert(rank, ScoredMember { score, member: shared_member });

        // A set that outgrows the compact encoding does not return to it when it shrinks.
        if self.len() > ZIPLIST_MEMBERS || member.len() > ZIPLIST_MEMBER_BYTES {
            self.is_skiplist = true;
        }
        old_score
    }

    /// Removes a member and returns its score.
    pub(crate) fn remove(&mut self, member: &[u8]) -> Option<f64> {
        let score = self.index.by_member.remove(member)?;
        let rank = self.rank_of(score, member);
        self.index.by_score.remove(rank);
        Some(score)
    }

    /// Removes the member at `rank`.
    pub(crate) fn remove_at(&mut self, rank: usize) -> Option<ScoredMember> {
        let removed = self.index.by_score.remove(rank)?;
        self.index.by_member.remove(&removed.member);
        Some(removed)
    }

    pub(crate) fn scan_page(&self, cursor: u32, count: usize) -> ScanPage<(&[u8], f64)> {
        self.index.by_member.scan_page(cursor, count).map(|(member, score)| (member, *score))
    }

    /// Returns the member at `rank`.
    #[must_use]
    pub(crate) fn get(&self, rank: usize) -> Option<&ScoredMember> {
        self.index.by_score.get(rank)
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &ScoredMember> {
        self.index.by_score.iter()
    }

    /// Iterates over a range of ranks, which must be in bounds.
    pub(crate) fn range(
        &self,
        ranks: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = &ScoredMember> {
        self.index.by_score.range(ranks)
    }

    /// Returns the ranks of the members within a score range.
    #[must_use]
    pub(crate) fn ranks_in_score_range(&self, [from, to]: [RangeBound<f64>; 2]) -> Range<usize> {
        let start = self.index.by_score.partition_point(|entry| from.excludes_as_min(entry.score));
        let end = self.index.by_score.partition_point(|entry| to.includes_as_max(entry.score));
        start..end.max(start)
    }

    /// Returns the ranks of the members within a lexicographic range. The result is only meaningful
    /// if all scores are equal.
    #[must_use]
    pub(crate) fn ranks_in_lex_range(&self, [from, to]: [RangeBound<&[u8]>; 2]) -> Range<usize> {
        let start =
            self.index.by_score.partition_point(|entry| from.excludes_as_min(&entry.member));
        let end = self.index.by_score.partition_point(|entry| to.includes_as_max(&entry.member));
        start..end.max(start)
    }

    pub(super) fn audit(&self) {
        let ScoreIndex { by_score, by_member } = &*self.index;
        assert_eq!(by_score.len(), by_member.len(), "the indexes of a sorted set differ");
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
        fn sorted_set_matches_model(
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
            prop_assert!(set.iter().map(ScoredMember::sort_key).eq(sorted.iter().copied()));
            for (rank, (score, member)) in sorted.iter().enumerate() {
                prop_assert_eq!(set.rank(member), Some(rank));
                prop_assert_eq!(set.score(member), Some(*score));
            }
            let found = set.ranks_in_score_range([RangeBound::Exclusive(-2.0), RangeBound::Inclusive(3.0)]);
            let expected = sorted.iter().filter(|(score, _)| *score > -2.0 && *score <= 3.0);
            prop_assert!(set.range(found).map(ScoredMember::sort_key).eq(expected.copied()));
            while let Some(removed) = set.remove_at(set.len() / 2) {
                prop_assert_eq!(model.remove(&*removed.member), Some(removed.score));
            }
            prop_assert!(model.is_empty() && set.index.by_member.len() == 0);
        }
    }

    #[test]
    fn a_large_set_stays_large() {
        let mut set = SortedSet::default();
        for number in 0..=ZIPLIST_MEMBERS {
            set.insert(&number.to_be_bytes(), 0.0);
        }
        assert!(set.is_skiplist);
        set.remove_at(0);
        assert!(set.is_skiplist);
        let mut set = SortedSet::default();
        set.insert(&[b'm'; ZIPLIST_MEMBER_BYTES], 1.0);
        assert!(!set.is_skiplist);
        set.insert(&[b'm'; ZIPLIST_MEMBER_BYTES + 1], 1.0);
        assert!(set.is_skiplist);
    }

    #[test]
    #[should_panic(expected = "indexes of a sorted set differ")]
    fn audit_detects_a_member_in_one_index() {
        let mut set = SortedSet::default();
        set.index.by_score.insert(0, ScoredMember { score: 1.0, member: Arc::from(&b"a"[..]) });
        set.audit();
    }
}
