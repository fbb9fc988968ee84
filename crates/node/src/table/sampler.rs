//! Random sampling of the table with the same distribution as `dictGetRandomKey` (§0.6.4), used for
//! random pings and gossip.

use std::ops::Range;

use wide::{i8x16, i16x8, i16x16, u8x16};

use crate::table::PeerIx;
use crate::table::due_peers::select;
use crate::table::hot_state::HotState;
use crate::table::peer_bits::{BUCKET_MAX, PeerBits};
use crate::table::probabilities::Probability;
use crate::wire::section::{ABSENT, CompactGossip, NEVER_SEEN};
use sim_store::rng::{SimdRng, SmallRngStream};

/// The maximum number of samples generated per batch.
const BLOCK: usize = 64;

/// The batch size when samples are requested one at a time.
const FEW: usize = 5;

/// The acceptance probability by bucket length, scaled to 2^32. A peer with bucket length 0 is
/// never accepted.
const SHARES: [u64; 1 + BUCKET_MAX as usize] = {
    let mut shares = [0; 1 + BUCKET_MAX as usize];
    let mut bucket_len = 1;
    while bucket_len < shares.len() {
        shares[bucket_len] = u32::MAX as u64 / bucket_len as u64 + 1;
        bucket_len += 1;
    }
    shares
};

/// A random sampler over a table's nodes (§0.6.4).
#[derive(Debug)]
pub struct Sampler<'a> {
    hot_state: &'a HotState,
    peer_bits: &'a [PeerBits],
    pong_offsets: &'a [u8],
    burst: SmallRngStream,
    /// The current batch of samples.
    drawn: [PeerIx; BLOCK],
    /// The range of the batch that has not been consumed yet.
    left: Range<usize>,
}

/// The remaining budget for sampling a gossip section (§4.4).
#[derive(Debug, Clone, Copy)]
pub struct Quota {
    /// The number of attempts left.
    pub draws: usize,
    /// The number of distinct nodes still needed.
    pub wanted: usize,
}

/// Makes one rejection sampling attempt, and returns the picked index and whether it was accepted.
///
/// `dictGetRandomKey` picks a non-empty bucket and then an entry of its chain (§0.6.4). Picking a
/// node uniformly and accepting it with probability `1 / bucket_len` gives the same distribution.
#[inline]
pub(super) fn pick(peer_bits: &[PeerBits], chance: u32) -> (usize, bool) {
    // The integer part of the product picks the node, and the fractional part determines whether
    // the pick is accepted.
    let product = u64::from(chance).wrapping_mul(peer_bits.len() as u64);
    let picked = (product >> 32) as usize;
    let fraction = product & u64::from(u32::MAX);
    (picked, fraction < SHARES[usize::from(peer_bits[picked].bucket_len())])
}

impl<'a> Sampler<'a> {
    #[inline]
    pub(super) fn new(hot_state: &'a HotState, burst: SmallRngStream) -> Sampler<'a> {
        let (peer_bits, pong_offsets) = hot_state.sampling_arrays();
        Sampler { hot_state, peer_bits, pong_offsets, burst, drawn: [PeerIx(0); BLOCK], left: 0..0 }
    }

    /// Fills most of the quota in one pass over all peers (see `table::probabilities`). Fast-path
    /// peers are added to `compact` and the others to `slow`. If the pass would exceed the quota,
    /// nothing is selected.
    #[inline]
    pub(crate) fn sample_bulk(
        &mut self,
        compact: &mut CompactGossip,
        quota: &mut Quota,
        slow: &mut Vec<PeerIx>,
    ) {
        let mut rng = SimdRng::new(&mut self.burst);
        let (fast_path_count, newest_offset) = select_independently(
            &mut rng,
            self.hot_state.chances(),
            self.pong_offsets,
            &mut compact.pong_offsets,
        );

        // That pass never selects slow-path peers, so each of them gets a separate draw.
        self.sample_slow_path(slow);

        if fast_path_count + slow.len() > quota.wanted {
            compact.clear();
            slow.clear();
            return;
        }

        compact.count = fast_path_count;
        compact.newest = newest_offset;

        // Slow-path peers only count as entries once the caller has found them usable.
        quota.draws -= fast_path_count + slow.len();
        quota.wanted -= fast_path_count;
    }

    #[inline(never)]
    fn sample_slow_path(&mut self, selected: &mut Vec<PeerIx>) {
        // Local copies stay in registers.
        let Sampler { hot_state, peer_bits, .. } = *self;
        let mut burst = self.burst.clone();
        select(hot_state.slow(), selected, |ix| {
            (burst.next_u64() as Probability) < hot_state.slow_probability(peer_bits[ix.index()])
        });
        self.burst = burst;
    }

    /// Generates a batch of roughly `wanted` samples. The attempts are branch-free and independent,
    /// so the CPU can overlap them.
    #[inline(never)]
    fn draw_block(&mut self, wanted: usize) {
        // A word makes two attempts, and about a third of them fail. Spare samples cost less than a
        // second batch, and the batch size does not affect the sequence.
        let words = (wanted * 3 / 4 + 2).min(BLOCK / 2);
        let mut drawn = 0;
        for _ in 0..words {
            let word = self.burst.next_u64();
            for half in [word as u32, (word >> 32) as u32] {
                let (picked, accepted) = pick(self.peer_bits, half);
                self.drawn[drawn % BLOCK] = PeerIx(picked as u16);
                drawn += usize::from(accepted);
            }
        }
        self.left = 0..drawn;
    }

    /// Samples one peer.
    ///
    /// # Panics
    /// Panics if the table has never contained a peer.
    #[inline]
    pub fn draw(&mut self) -> PeerIx {
        self.draw_of(FEW)
    }

    /// Returns the next sample, refilling the batch with about `block` samples if it is empty.
    #[inline(always)]
    fn draw_of(&mut self, block: usize) -> PeerIx {
        loop {
            match self.left.next() {
                None => self.draw_block(block),
                Some(at) => return self.drawn[at],
            }
        }
    }

    /// Samples one peer, or returns `None` if the quota is exhausted.
    ///
    /// # Panics
    /// Panics if the table has never contained a peer.
    #[inline]
    pub(crate) fn draw_any(&mut self, quota: &mut Quota) -> Option<PeerIx> {
        if quota.wanted == 0 || quota.draws == 0 {
            return None;
        }
        quota.draws -= 1;
        Some(self.draw_of(quota.wanted))
    }

    /// Adds random fast-path peers to `compact` until the quota is used up. Returns early with the
    /// peer if a slow-path peer is drawn. Duplicate handling is branch-free, to avoid
    /// mispredictions in large tables.
    ///
    /// # Panics
    /// Panics if the table has never contained a peer.
    #[inline]
    pub(crate) fn sample_fast_path(
        &mut self,
        compact: &mut CompactGossip,
        quota: &mut Quota,
    ) -> Option<PeerIx> {
        while quota.wanted > 0 && quota.draws > 0 {
            quota.draws -= 1;
            let ix = self.draw_of(quota.wanted);
            if !self.peer_bits[ix.index()].is_fast_path() {
                return Some(ix);
            }

            // A peer that is drawn again overwrites its own entry and adds nothing to the count.
            let offset = self.pong_offsets[ix.index()].max(NEVER_SEEN);
            let previous = std::mem::replace(&mut compact.pong_offsets[ix.index()], offset);
            let added = usize::from(previous == ABSENT);
            compact.newest = compact.newest.max(offset);
            compact.count += added;
            quota.wanted -= added;
        }
        None
    }
}

/// Selects each peer independently with its own probability, and writes the pong offsets of the
/// selected peers to `out`. Returns the number of selected peers and their highest offset.
#[inline]
fn select_independently(
    rng: &mut SimdRng,
    chances: &[Probability],
    offsets: &[u8],
    out: &mut [u8],
) -> (usize, u8) {
    // Split the arrays into groups of 16 peers, one peer per SIMD lane.
    let (chances, tail_chances) = chances.as_chunks();
    let (offsets, tail_offsets) = offsets.as_chunks();
    let (out, tail_out) = out.as_chunks_mut();
    let mut count = 0;
    let mut newest = u8x16::ZERO;

    // Each lane counts in a byte, so the lanes are added up after each run, before they overflow.
    let runs = chances
        .chunks(GROUPS_PER_RUN)
        .zip(offsets.chunks(GROUPS_PER_RUN))
        .zip(out.chunks_mut(GROUPS_PER_RUN));
    for ((chances, offsets), out) in runs {
        let mut lane_counts = u8x16::ZERO;
        for ((chances, offsets), out) in chances.iter().zip(offsets).zip(out) {
            let wins = select_lanes(rng.next_batch(), chances);
            let selected = masked_offsets(offsets, wins);
            // A winning lane is -1, so this adds one for each selected peer.
            lane_counts -= wins;
            newest = newest.max(selected);
            *out = selected.to_array();
        }
        count += lane_counts.to_array().iter().map(|&count| usize::from(count)).sum::<usize>();
    }

    // Pad the remaining peers to a full group, with lanes that are never selected.
    let mut padded_chances = [Probability::MIN; 16];
    let mut padded_offsets = [0; 16];
    padded_chances[..tail_chances.len()].copy_from_slice(tail_chances);
    padded_offsets[..tail_offsets.len()].copy_from_slice(tail_offsets);
    let selected = masked_offsets(&padded_offsets, select_lanes(rng.next_batch(), &padded_chances));
    tail_out.copy_from_slice(&selected.to_array()[..tail_out.len()]);
    count += tail_out.iter().filter(|&&offset| offset != ABSENT).count();
    newest = newest.max(selected);

    (count, newest.to_array().into_iter().fold(0, u8::max))
}

/// Returns a mask of the selected peers among 16. A peer is selected if its random value is below
/// its probability.
#[inline]
fn select_lanes(random: [i16x8; 2], chances: &[Probability; 16]) -> u8x16 {
    let [low, high]: [i16x8; 2] = bytemuck::must_cast(*chances);
    let wins: i16x16 = bytemuck::must_cast([low.simd_gt(random[0]), high.simd_gt(random[1])]);
    bytemuck::must_cast(i8x16::from_i16x16_saturate(wins))
}

/// Returns the pong offsets of the selected peers, and [`ABSENT`] for the others.
#[inline]
fn masked_offsets(pong_offsets: &[u8; 16], wins: u8x16) -> u8x16 {
    u8x16::new(*pong_offsets).max(u8x16::splat(NEVER_SEEN)) & wins
}

/// The number of 16-peer groups that can be counted before a byte counter overflows.
const GROUPS_PER_RUN: usize = 255;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::flags::Flags;
    use crate::wire::names::Names;
    use sim_store::id::{EndpointIx, NodeIx};
    use std::sync::Arc;

    /// Builds a set of test peers. Every third peer has a bucket length of 2, and every seventh
    /// peer is on the slow path.
    fn hot_state(peers: u16) -> HotState {
        let mut hot_state = HotState::default();
        for at in 0..peers {
            let ix = PeerIx(at);
            hot_state.reset(ix);
            hot_state.set_flags(ix, Flags::MASTER, true);
            hot_state.set_bucket_len(ix, if at % 3 == 0 { 2 } else { 1 });
            hot_state.set_eligible(ix, true);
            hot_state.set_healthy(ix, at % 7 != 0);
            hot_state.set_pong(ix, 100);
        }
        hot_state
    }

    fn names(peers: usize) -> Arc<Names> {
        Names::of((0..peers as u32).map(|at| (NodeIx(at), EndpointIx(at), Flags::MASTER)))
    }

    fn burst(seed: u64) -> SmallRngStream {
        sim_store::rng::Seed(seed).small_stream(sim_store::rng::RngPurpose::Gossip, 0, 0)
    }

    /// The sampling method under test.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    enum Method {
        OneByOne,
        Plain,
        Early,
    }

    /// Samples a gossip section and returns the selected peers and the number of attempts left.
    fn sample(
        hot_state: &mut HotState,
        seed: u64,
        wanted: usize,
        method: Method,
    ) -> (Vec<PeerIx>, usize) {
        let mut briefs = CompactGossip::default();
        hot_state.prepare_probabilities(wanted);
        briefs.open(&names(hot_state.chances().len()), hot_state.base());
        let mut quota = Quota { draws: 3 * wanted, wanted };
        let mut lottery = Sampler::new(hot_state, burst(seed));
        let mut all: Vec<PeerIx> = Vec::new();
        if method == Method::Early {
            lottery.sample_bulk(&mut briefs, &mut quota, &mut all);
            quota.wanted -= all.len();
        }
        while let Some(ix) = match method {
            Method::OneByOne => lottery.draw_any(&mut quota),
            _ => lottery.sample_fast_path(&mut briefs, &mut quota),
        } {
            if !all.contains(&ix) {
                all.push(ix);
                quota.wanted -= 1;
            }
        }
        let plain = (0..briefs.pong_offsets.len()).filter(|&at| briefs.pong_offsets[at] != ABSENT);
        let plain: Vec<PeerIx> = plain.map(|at| PeerIx(at as u16)).collect();
        assert_eq!(plain.len(), briefs.count);
        all.extend(plain);
        all.sort_unstable();
        (all, quota.draws)
    }

    #[test]
    fn compact_entries_do_not_change_the_sample_4_4() {
        for seed in 0..200 {
            for wanted in [1, 3, 12, 39] {
                let mut hot_state = hot_state(40);
                let plain = sample(&mut hot_state, seed, wanted, Method::Plain);
                assert_eq!(plain, sample(&mut hot_state, seed, wanted, Method::OneByOne));
            }
        }
    }

    #[test]
    fn bulk_pass_rarely_exceeds_quota() {
        let mut hot_state = hot_state(301);
        hot_state.prepare_probabilities(30);
        let early = (0..1_000).filter(|&seed| {
            let (mut briefs, mut quota) =
                (CompactGossip::default(), Quota { draws: 90, wanted: 30 });
            briefs.open(&names(301), hot_state.base());
            let mut lottery = Sampler::new(&hot_state, burst(seed));
            lottery.sample_bulk(&mut briefs, &mut quota, &mut Vec::new());
            briefs.count >= 8
        });
        assert!(early.count() > 900);
    }

    #[test]
    #[ignore = "slow"]
    fn bulk_pass_has_the_same_distribution_4_4() {
        const PACKETS: u64 = 3_000;
        let mut hot_state = hot_state(301);
        let mut shares = |method| {
            let mut kinds = [0; 4];
            for seed in 0..PACKETS {
                let (all, _) = sample(&mut hot_state, seed, 30, method);
                assert_eq!(all.len(), 30);
                assert!(all.windows(2).all(|pair| pair[0] < pair[1]), "samples should be distinct");
                for ix in all {
                    kinds[usize::from(ix.0 % 3 == 0) + 2 * usize::from(ix.0 % 7 == 0)] += 1;
                }
            }
            kinds
        };
        let (early, one_by_one) = (shares(Method::Early), shares(Method::OneByOne));
        // The tolerance is four standard deviations for the rarest kind of peer. For the most
        // common kind, it is under 1%.
        for (early, one_by_one) in early.into_iter().zip(one_by_one) {
            assert!(u32::abs_diff(early, one_by_one) < 260, "{early} and {one_by_one}");
        }
    }

    #[test]
    fn sampling_stops_when_attempts_run_out_4_4() {
        let (all, draws) = sample(&mut hot_state(2), 1, 30, Method::Plain);
        assert_eq!((all.len(), draws), (2, 0));
    }

    #[test]
    fn removed_peer_is_never_sampled_0_6_4() {
        let mut hot_state = hot_state(5);
        hot_state.set_bucket_len(PeerIx(3), 0);
        let mut lottery = Sampler::new(&hot_state, burst(1));
        assert!((0..500).all(|_| lottery.draw() != PeerIx(3)));
    }
}
