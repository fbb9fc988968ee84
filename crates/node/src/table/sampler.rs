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
use sim_core::{SimdRng, SmallRngStream};

/// The maximum number of samples generated per batch.
const MAX_BATCH_SIZE: usize = 64;

/// The batch size when samples are requested one at a time.
const SMALL_BATCH_SIZE: usize = 5;

/// The acceptance probability by bucket length, scaled to 2^32. A peer with bucket length 0 is
/// never accepted.
const ACCEPTANCE_THRESHOLDS: [u64; 1 + BUCKET_MAX as usize] = {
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
pub(crate) struct PeerSampler<'a> {
    hot_state: &'a HotState,
    peer_bits: &'a [PeerBits],
    pong_offsets: &'a [u8],
    rng: SmallRngStream,
    /// The current batch of samples.
    batch: [PeerIx; MAX_BATCH_SIZE],
    /// The range of the batch that has not been consumed yet.
    remaining: Range<usize>,
}

/// The remaining budget for sampling a gossip section (§4.4).
#[derive(Debug, Clone, Copy)]
pub(crate) struct SampleBudget {
    /// The number of attempts left.
    pub(crate) attempts_left: usize,
    /// The number of distinct nodes still needed.
    pub(crate) nodes_needed: usize,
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
    (picked, fraction < ACCEPTANCE_THRESHOLDS[usize::from(peer_bits[picked].bucket_len())])
}

impl<'a> PeerSampler<'a> {
    #[inline]
    pub(super) fn new(hot_state: &'a HotState, rng: SmallRngStream) -> PeerSampler<'a> {
        let (peer_bits, pong_offsets) = hot_state.sampling_arrays();
        PeerSampler {
            hot_state,
            peer_bits,
            pong_offsets,
            rng,
            batch: [PeerIx(0); MAX_BATCH_SIZE],
            remaining: 0..0,
        }
    }

    /// Fills most of the quota in one pass over all peers (see `table::probabilities`). Fast-path
    /// peers are added to `compact` and the others to `slow`. If the pass would exceed the quota,
    /// nothing is selected.
    #[inline]
    pub(crate) fn sample_bulk(
        &mut self,
        compact: &mut CompactGossip,
        budget: &mut SampleBudget,
        slow: &mut Vec<PeerIx>,
    ) {
        let mut rng = SimdRng::new(&mut self.rng);
        let (fast_path_count, newest_offset) = select_independently(
            &mut rng,
            self.hot_state.probabilities(),
            self.pong_offsets,
            &mut compact.pong_offsets,
        );

        // That pass never selects slow-path peers, so each of them gets a separate draw.
        self.sample_slow_path(slow);

        if fast_path_count + slow.len() > budget.nodes_needed {
            compact.clear();
            slow.clear();
            return;
        }

        compact.count = fast_path_count;
        compact.max_pong_offset = newest_offset;

        // Slow-path peers only count as entries once the caller has found them usable.
        budget.attempts_left -= fast_path_count + slow.len();
        budget.nodes_needed -= fast_path_count;
    }

    #[inline(never)]
    fn sample_slow_path(&mut self, selected: &mut Vec<PeerIx>) {
        // Local copies stay in registers.
        let PeerSampler { hot_state, peer_bits, .. } = *self;
        let mut burst = self.rng.clone();
        select(hot_state.slow_peers(), selected, |ix| {
            (burst.next_u64() as Probability) < hot_state.slow_probability(peer_bits[ix.index()])
        });
        self.rng = burst;
    }

    /// Generates a batch of roughly `wanted` samples. The attempts are branch-free and independent,
    /// so the CPU can overlap them.
    #[inline(never)]
    fn refill_batch(&mut self, wanted: usize) {
        // A word makes two attempts, and about a third of them fail. Spare samples cost less than a
        // second batch, and the batch size does not affect the sequence.
        let words = (wanted * 3 / 4 + 2).min(MAX_BATCH_SIZE / 2);
        let mut drawn = 0;
        for _ in 0..words {
            let word = self.rng.next_u64();
            for half in [word as u32, (word >> 32) as u32] {
                let (picked, accepted) = pick(self.peer_bits, half);
                self.batch[drawn % MAX_BATCH_SIZE] = PeerIx(picked as u16);
                drawn += usize::from(accepted);
            }
        }
        self.remaining = 0..drawn;
    }

    /// Samples one peer.
    ///
    /// # Panics
    /// Panics if the table has never contained a peer.
    #[inline]
    pub(crate) fn draw(&mut self) -> PeerIx {
        self.draw_batched(SMALL_BATCH_SIZE)
    }

    /// Returns the next sample, refilling the batch with about `block` samples if it is empty.
    #[inline(always)]
    fn draw_batched(&mut self, block: usize) -> PeerIx {
        loop {
            match self.remaining.next() {
                None => self.refill_batch(block),
                Some(at) => return self.batch[at],
            }
        }
    }

    /// Samples one peer, or returns `None` if the quota is exhausted.
    ///
    /// # Panics
    /// Panics if the table has never contained a peer.
    #[inline]
    pub(crate) fn draw_within_budget(&mut self, budget: &mut SampleBudget) -> Option<PeerIx> {
        if budget.nodes_needed == 0 || budget.attempts_left == 0 {
            return None;
        }
        budget.attempts_left -= 1;
        Some(self.draw_batched(budget.nodes_needed))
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
        budget: &mut SampleBudget,
    ) -> Option<PeerIx> {
        while budget.nodes_needed > 0 && budget.attempts_left > 0 {
            budget.attempts_left -= 1;
            let ix = self.draw_batched(budget.nodes_needed);
            if !self.peer_bits[ix.index()].is_fast_path() {
                return Some(ix);
            }

            // A peer that is drawn again overwrites its own entry and adds nothing to the count.
            let offset = self.pong_offsets[ix.index()].max(NEVER_SEEN);
            let previous = std::mem::replace(&mut compact.pong_offsets[ix.index()], offset);
            let added = usize::from(previous == ABSENT);
            compact.max_pong_offset = compact.max_pong_offset.max(offset);
            compact.count += added;
            budget.nodes_needed -= added;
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
            let selected_mask = select_lanes(rng.next_batch(), chances);
            let selected = masked_offsets(offsets, selected_mask);
            // A winning lane is -1, so this adds one for each selected peer.
            lane_counts -= selected_mask;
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
    let selected_mask: i16x16 =
        bytemuck::must_cast([low.simd_gt(random[0]), high.simd_gt(random[1])]);
    bytemuck::must_cast(i8x16::from_i16x16_saturate(selected_mask))
}

/// Returns the pong offsets of the selected peers, and [`ABSENT`] for the others.
#[inline]
fn masked_offsets(pong_offsets: &[u8; 16], selected_mask: u8x16) -> u8x16 {
    u8x16::from_array(*pong_offsets).max(u8x16::splat(NEVER_SEEN)) & selected_mask
}

/// The number of 16-peer groups that can be counted before a byte counter overflows.
const GROUPS_PER_RUN: usize = 255;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::flags::Flags;
    use crate::wire::names::PeerNameTable;
    use sim_core::{EndpointIx, NodeIx};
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

    fn names(peers: usize) -> Arc<PeerNameTable> {
        PeerNameTable::for_members(
            (0..peers as u32).map(|at| (NodeIx(at), EndpointIx(at), Flags::MASTER)),
        )
    }

    fn burst(seed: u64) -> SmallRngStream {
        sim_core::Seed(seed).small_stream(sim_core::RngPurpose::Gossip, 0, 0)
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
        nodes_needed: usize,
        method: Method,
    ) -> (Vec<PeerIx>, usize) {
        let mut briefs = CompactGossip::default();
        hot_state.prepare_probabilities(nodes_needed);
        briefs.reset(&names(hot_state.probabilities().len()), hot_state.base());
        let mut budget = SampleBudget { attempts_left: 3 * nodes_needed, nodes_needed };
        let mut lottery = PeerSampler::new(hot_state, burst(seed));
        let mut all: Vec<PeerIx> = Vec::new();
        if method == Method::Early {
            lottery.sample_bulk(&mut briefs, &mut budget, &mut all);
            budget.nodes_needed -= all.len();
        }
        while let Some(ix) = match method {
            Method::OneByOne => lottery.draw_within_budget(&mut budget),
            _ => lottery.sample_fast_path(&mut briefs, &mut budget),
        } {
            if !all.contains(&ix) {
                all.push(ix);
                budget.nodes_needed -= 1;
            }
        }
        let plain = (0..briefs.pong_offsets.len()).filter(|&at| briefs.pong_offsets[at] != ABSENT);
        let plain: Vec<PeerIx> = plain.map(|at| PeerIx(at as u16)).collect();
        assert_eq!(plain.len(), briefs.count);
        all.extend(plain);
        all.sort_unstable();
        (all, budget.attempts_left)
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
            let (mut briefs, mut budget) =
                (CompactGossip::default(), SampleBudget { attempts_left: 90, nodes_needed: 30 });
            briefs.reset(&names(301), hot_state.base());
            let mut lottery = PeerSampler::new(&hot_state, burst(seed));
            lottery.sample_bulk(&mut briefs, &mut budget, &mut Vec::new());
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
                assert!(
                    all.array_windows().all(|[one, next]| one < next),
                    "samples should be distinct"
                );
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
        let (all, rng) = sample(&mut hot_state(2), 1, 30, Method::Plain);
        assert_eq!((all.len(), rng), (2, 0));
    }

    #[test]
    fn removed_peer_is_never_sampled_0_6_4() {
        let mut hot_state = hot_state(5);
        hot_state.set_bucket_len(PeerIx(3), 0);
        let mut lottery = PeerSampler::new(&hot_state, burst(1));
        assert!((0..500).all(|_| lottery.draw() != PeerIx(3)));
    }
}
