//! Per-peer probabilities for sampling most of a gossip section in one pass.
//!
//! Sampling one peer at a time takes hundreds of draws per packet in a large table (§4.4). Weighted
//! sampling without replacement is equivalent to giving each peer an exponentially distributed
//! arrival time and taking the earliest arrivals. One pass can therefore select every peer that
//! arrives before a cutoff, chosen so that the quota is rarely exceeded. Because the distribution
//! is memoryless, the remaining peers can then be sampled one at a time without bias.

use crate::table::PeerIx;
use crate::table::peer_bits::{BUCKET_MAX, PeerBits};

/// A probability in units of 2^-16, offset by -2^15 so that it works with signed SIMD comparisons.
pub(super) type Probability = i16;

/// A probability of zero.
const NONE: Probability = Probability::MIN;

/// The probability of each peer being selected in the bulk pass.
#[derive(Debug, Clone, Default)]
pub(super) struct Probabilities {
    all: Vec<Probability>,
    /// The probability for each bucket length.
    by_bucket_len: [Probability; 1 + BUCKET_MAX as usize],
    /// The sample size that the probabilities were computed for, or 0 if they are stale.
    sample_size: usize,
}

/// The least common multiple of all possible bucket lengths.
const BUCKET_LEN_LCM: u64 = 360_360;

/// The value 1 in 32.32 fixed point.
const ONE: u64 = 1 << 32;

impl Probabilities {
    /// Adds an entry for a new peer.
    pub(super) fn push(&mut self) {
        self.all.push(NONE);
    }

    /// Sets a peer's probability based on its bucket length. If `bucket_len` is `None`, the peer is
    /// not on the fast path and its probability is zero.
    #[inline]
    pub(super) fn set(&mut self, ix: PeerIx, bucket_len: Option<u8>) {
        self.all[ix.index()] =
            bucket_len.map_or(NONE, |bucket_len| self.for_bucket_len(bucket_len));
    }

    /// Returns the probability for a peer with the given bucket length.
    #[inline]
    pub(super) fn for_bucket_len(&self, bucket_len: u8) -> Probability {
        self.by_bucket_len[usize::from(bucket_len)]
    }

    /// Returns the probabilities of all peers. The probability is zero for slow-path peers.
    #[inline]
    pub(super) fn all(&self) -> &[Probability] {
        &self.all
    }

    /// Returns true if the probabilities are up to date for a sample of `wanted` peers.
    #[inline]
    pub(super) fn is_valid_for(&self, wanted: usize) -> bool {
        self.sample_size == wanted
    }

    /// Marks the probabilities as stale.
    pub(super) fn invalidate(&mut self) {
        self.sample_size = 0;
    }

    /// Computes probabilities that select slightly fewer than `wanted` peers on average.
    #[cold]
    pub(super) fn recompute(&mut self, wanted: usize, peer_bits: &[PeerBits]) {
        // The peers in a bucket share its arrival rate equally.
        let cutoff = arrival_cutoff(wanted, peer_bits);
        self.by_bucket_len[0] = NONE;
        for bucket_len in 1..=BUCKET_MAX {
            self.by_bucket_len[usize::from(bucket_len)] =
                to_probability(exponential_cdf(cutoff / u64::from(bucket_len)));
        }

        for (index, bits) in peer_bits.iter().enumerate() {
            let bucket_len = bits.is_fast_path().then_some(bits.bucket_len());
            self.set(PeerIx(index as u16), bucket_len);
        }
        self.sample_size = wanted;
    }

    /// Asserts that a peer's probability matches its bits, unless it is marked as stale.
    pub(super) fn audit(&self, ix: PeerIx, bits: PeerBits) {
        if self.sample_size == 0 {
            return;
        }
        let expected =
            if bits.is_fast_path() { self.for_bucket_len(bits.bucket_len()) } else { NONE };
        assert_eq!(self.all[ix.index()], expected, "stale gossip probability");
    }
}

/// Returns the time, in 32.32 fixed point, by which slightly fewer than `wanted` peers are expected
/// to arrive. Each non-empty bucket has an arrival rate of 1.
fn arrival_cutoff(wanted: usize, peer_bits: &[PeerBits]) -> u64 {
    // Each peer adds its share of a bucket, scaled by `BUCKET_LEN_LCM` to keep the shares exact.
    let present = peer_bits.iter().filter(|bits| bits.bucket_len() > 0);
    let scaled_buckets: u64 =
        present.map(|bits| BUCKET_LEN_LCM / u64::from(bits.bucket_len())).sum();

    // Aim about 1.5 standard deviations below the quota, so that it is rarely exceeded.
    let arrivals = (wanted as u64).saturating_sub(wanted.isqrt() as u64 * 3 / 2);
    let cutoff =
        u128::from(arrivals * BUCKET_LEN_LCM) * u128::from(ONE) / u128::from(scaled_buckets.max(1));
    cutoff.min(u128::from(ONE)) as u64
}

/// Computes `1 - exp(-x)` from its Taylor series. It uses 32.32 fixed point instead of floats, so
/// that the result is identical on every platform.
fn exponential_cdf(x: u64) -> u64 {
    let mut sum = 0_i64;
    let mut term = x;
    let mut divisor = 1;
    while term > 0 {
        sum += if divisor % 2 == 1 { term as i64 } else { -(term as i64) };
        divisor += 1;
        term = (u128::from(term) * u128::from(x) / u128::from(ONE)) as u64 / divisor;
    }
    sum.unsigned_abs()
}

fn to_probability(fixed_point: u64) -> Probability {
    let rounded = ((fixed_point + (1 << 15)) >> 16).min(u64::from(u16::MAX)) as i32;
    (rounded + i32::from(Probability::MIN)) as Probability
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exponential_cdf_matches_reference_values() {
        for (times, wanted) in
            [(0.0, 0.0), (0.01, 0.009_950_17), (0.5, 0.393_469_3), (1.0, 0.632_120_6)]
        {
            let found = exponential_cdf((times * ONE as f64) as u64) as f64 / ONE as f64;
            assert!((found - wanted).abs() < 1e-6, "{times}: {found}");
        }
    }

    #[test]
    fn probabilities_are_scaled_to_16_bits() {
        assert_eq!(to_probability(0), NONE);
        assert_eq!(to_probability(ONE / 2), 0);
        assert_eq!(to_probability(ONE), Probability::MAX);
    }
}
