//! A set of peers that can be cleared in constant time, for reuse on every packet.

use crate::table::PeerIx;

/// A set of peers, implemented with generation counters.
#[derive(Debug, Clone, Default)]
pub(crate) struct PeerSet {
    /// The generation in which each peer was last inserted.
    generations: Vec<u16>,
    generation: u16,
}

impl PeerSet {
    /// Clears the set and makes room for `peers` entries.
    #[inline]
    pub(crate) fn reset(&mut self, peers: usize) {
        self.generation = self.generation.wrapping_add(1);
        if self.generation == 0 || self.generations.len() < peers {
            self.reset_generations(peers);
        }
    }

    #[cold]
    fn reset_generations(&mut self, peers: usize) {
        self.generations.clear();
        self.generations.resize(peers, 0);
        self.generation = 1;
    }

    /// Inserts a peer. Returns true if it was not already in the set.
    #[inline]
    pub(crate) fn insert(&mut self, ix: PeerIx) -> bool {
        std::mem::replace(&mut self.generations[ix.index()], self.generation) != self.generation
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    proptest! {
        #[test]
        fn marks_behave_like_a_set(
            rounds in prop::collection::vec(prop::collection::vec(0..40_u16, 0..60), 1..9),
            start: u16,
        ) {
            let mut marks = PeerSet { generation: start, ..PeerSet::default() };
            for round in rounds {
                marks.reset(40);
                let mut model = BTreeSet::new();
                for number in round {
                    prop_assert_eq!(marks.insert(PeerIx(number)), model.insert(number));
                }
            }
        }
    }

    #[test]
    fn generation_wraparound_clears_the_set() {
        let mut marks = PeerSet::default();
        marks.reset(1);
        assert!(marks.insert(PeerIx(0)));
        for _ in 0..=u16::MAX {
            marks.reset(1);
        }
        assert!(marks.insert(PeerIx(0)));
    }
}
