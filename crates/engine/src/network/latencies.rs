//! The base latency between each pair of sites.

use sim_core::{NoiseFamily, RngPurpose, Seed, SmoothNoise};

/// The size of the cache, which is enough for every site pair in a small cluster.
const CACHE_SIZE: usize = 256;

/// The key of an empty cache entry.
const EMPTY_KEY: u64 = u64::MAX;

/// A direct-mapped cache of latencies. Deriving the latency from the seed for every segment would
/// be too slow.
#[derive(Debug, Clone)]
pub(crate) struct Latencies {
    noise: NoiseFamily,
    cache: Box<[(u64, SmoothNoise); CACHE_SIZE]>,
}

impl Latencies {
    pub(crate) fn new(seed: Seed) -> Latencies {
        let noise = seed.noise_family(RngPurpose::Latency);
        Latencies {
            noise,
            cache: Box::new([(EMPTY_KEY, noise.for_subject(EMPTY_KEY)); CACHE_SIZE]),
        }
    }

    /// Like `between`, for pairs that are unlikely to be cached.
    #[inline(always)]
    pub(crate) fn compute(&self, from: u64, to: u64) -> SmoothNoise {
        self.noise.for_subject((from << 32) | to)
    }

    /// Returns the latency between two sites, which are identified by their numbers.
    #[inline]
    pub(crate) fn between(&mut self, from: u64, to: u64) -> SmoothNoise {
        let key = (from << 32) | to;
        let index = ((from << 4) ^ to) as usize % CACHE_SIZE;

        let (cached_key, latency) = &mut self.cache[index];
        if *cached_key != key {
            *cached_key = key;
            *latency = self.noise.for_subject(key);
        }
        *latency
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::{Span, Time};

    #[test]
    fn cache_collisions_return_correct_latency() {
        let mut latencies = Latencies::new(Seed(1));
        let at = |wander: SmoothNoise| wander.at(Time(5), Span::ZERO, Span::secs(1));
        for (from, to) in [(2, 3), (18, 3), (2, 3), (3, 2), (2, 259)] {
            let expected = Seed(1).noise(RngPurpose::Latency, from << 32 | to);
            assert_eq!(at(latencies.between(from, to)), at(expected));
        }
    }
}
