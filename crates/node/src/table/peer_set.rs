//! A set of peers that can be cleared in constant time, for reuse on every packet.

use crate::table::PeerIx;

/// A set of peers, implemented with generation counters.
#[derive(Debug, Clone, Default)]
pub struct PeerSet {
    /// The generation in which each peer was last inserted.
    rounds: Vec<u16>,
    round: u16,
}

impl PeerSet {
    /// Clears the set and makes room for `peers` entries.
    #[inline]
    pub fn reset(&mut self, peers: usize) {
        self.round = self.round.wrapping_add(1);
        if self.round == 0 || self.rounds.len() < peers {
            self.start_over(peers);
        }
    }

    #[cold]
    fn start_over(&mut self, peers: usize) {
        self.rounds.clear();
        self.rounds.resize(peers, 0);
        self.round = 1;
    }

    /// Inserts a peer. Returns true if it was not already in the set.
    #[inline]
    pub fn insert(&mut self, ix: PeerIx) -> bool {
        std::mem::replace(&mut self.rounds[ix.index()], self.round) != self.round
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
            let mut marks = PeerSet { round: start, ..PeerSet::default() };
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
