//! The base latency between each pair of sites.

use sim_store::rng::{Purpose, Seed, Wander, Wanders};

/// The size of the cache, which is enough for every site pair in a small cluster.
const RECENT: usize = 256;

/// The key of an empty cache entry.
const NO_WAY: u64 = u64::MAX;

/// A direct-mapped cache of latencies. They are derived from the seed, which is too slow to repeat
/// for every segment.
#[derive(Debug, Clone)]
pub(crate) struct Latencies {
    all: Wanders,
    recent: Box<[(u64, Wander); RECENT]>,
}

impl Latencies {
    pub(crate) fn new(seed: Seed) -> Latencies {
        let all = seed.wanders(Purpose::Latency);
        Latencies { all, recent: Box::new([(NO_WAY, all.about(NO_WAY)); RECENT]) }
    }

    /// Returns the latency from one site number to another.
    #[inline]
    pub(crate) fn between(&mut self, from: u64, to: u64) -> Wander {
        let way = from << 32 | to;
        let known = &mut self.recent[(from << 4 ^ to) as usize % RECENT];
        if known.0 != way {
            *known = (way, self.all.about(way));
        }
        known.1
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_store::time::{Span, Time};

    #[test]
    fn ways_that_share_a_place_in_the_memory_keep_their_own_latencies() {
        let mut latencies = Latencies::new(Seed(1));
        let at = |wander: Wander| wander.at(Time(5), Span::ZERO, Span::secs(1));
        for (from, to) in [(2, 3), (18, 3), (2, 3), (3, 2), (2, 259)] {
            let expected = Seed(1).wander(Purpose::Latency, from << 32 | to);
            assert_eq!(at(latencies.between(from, to)), at(expected));
        }
    }
}
