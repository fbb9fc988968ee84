//! Gossip sampling for small clusters, using one bit per peer (§4.4).
//!
//! The checks for accepted, eligible and duplicate picks have random outcomes, so branches would
//! often be mispredicted. The loop only branches on whether more peers are needed.

use crate::table::PeerIx;
use crate::table::hot_state::HotState;
use crate::table::peer_bits::ELIGIBLE;
use crate::table::sampler::{SampleBudget, pick};
use crate::wire::flags::Flags;
use sim_core::SmallRngStream;

/// The largest table capacity that this sampler supports.
pub(super) const MAX_CAPACITY: usize = u64::BITS as usize;

/// An upper bound on the number of gossip entries for a small table.
const MAX_ENTRIES: usize = (MAX_CAPACITY / 10).next_power_of_two();

/// The peers sampled for one gossip section, in the order in which they were drawn.
#[derive(Debug)]
pub(crate) struct SmallSample {
    peers: [PeerIx; MAX_ENTRIES],
    count: usize,
}

impl SmallSample {
    /// Samples peers until the quota is met or no candidates are left. `skipped` is never chosen.
    /// This uses rejection sampling to reproduce the distribution of Redis's `dictGetRandomKey`.
    #[inline]
    pub(super) fn draw(
        hot_state: &HotState,
        mut rng: SmallRngStream,
        budget: SampleBudget,
        mut candidates: usize,
        skipped: Option<PeerIx>,
    ) -> SmallSample {
        let (peer_bits, _) = hot_state.sampling_arrays();
        let flags = &hot_state.all_flags()[..peer_bits.len()];
        let mut sample = SmallSample { peers: [PeerIx(0); MAX_ENTRIES], count: 0 };
        let mut draws_left = budget.attempts_left;
        // One bit for each peer that must not be added again.
        let mut seen_mask = skipped.map_or(0, |ix| 1 << ix.index());

        // The outcomes are random, so the loop uses arithmetic instead of unpredictable branches.
        loop {
            // Each random word supplies two attempts.
            let word = rng.next_u64();
            for random in [word as u32, (word >> 32) as u32] {
                if sample.count >= budget.nodes_needed
                    || sample.count >= candidates
                    || draws_left == 0
                {
                    return sample;
                }

                let (index, is_drawn) = pick(peer_bits, random);
                let is_eligible = peer_bits[index].has(ELIGIBLE);
                let reduces_candidates = !is_eligible & !flags[index].any(Flags::GOSSIP_EXCLUDED);

                // Always store the peer, but advance the count only if it is eligible and new.
                let peer_bit = u64::from(is_drawn & is_eligible) << (index % MAX_CAPACITY);
                let new_bit = peer_bit & !seen_mask;
                sample.peers[sample.count % MAX_ENTRIES] = PeerIx(index as u16);
                sample.count = sample.count.wrapping_add(usize::from(new_bit != 0));
                seen_mask |= new_bit;

                // No counter can wrap, because the loop ends once any limit is reached.
                candidates = candidates.wrapping_sub(usize::from(is_drawn & reduces_candidates));
                draws_left = draws_left.wrapping_sub(usize::from(is_drawn));
            }
        }
    }

    #[inline]
    pub(crate) fn peers(&self) -> &[PeerIx] {
        &self.peers[..self.count]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::PeerSampler;
    use proptest::prelude::*;
    use sim_core::{RngPurpose, Seed};

    /// A peer's bucket length, eligibility and flags.
    type Kind = (usize, bool, Flags);

    fn kind() -> impl Strategy<Value = Kind> {
        prop_oneof![
            4 => Just((1, true, Flags::MASTER)),
            2 => Just((2, true, Flags::REPLICA)),
            1 => Just((1, true, Flags::MASTER | Flags::FAIL)),
            1 => Just((2, false, Flags::MASTER | Flags::PFAIL)),
            1 => Just((1, false, Flags::MASTER)),
            1 => Just((0, false, Flags::MASTER)),
        ]
    }

    fn hot_state(kinds: &[Kind]) -> HotState {
        let mut hot_state = HotState::default();
        for (at, &(bucket_len, fit, flags)) in (0..).zip(kinds) {
            hot_state.reset(PeerIx(at));
            hot_state.set_flags(PeerIx(at), flags, true);
            hot_state.set_bucket_len(PeerIx(at), bucket_len);
            hot_state.set_eligible(PeerIx(at), fit);
        }
        hot_state
    }

    proptest! {
        #[test]
        fn small_sample_matches_one_by_one_sampling_4_4(
            mut kinds in prop::collection::vec(kind(), 1..=MAX_CAPACITY - 1),
            seed: u64,
        ) {
            kinds.push((1, false, Flags::MASTER | Flags::MYSELF));
            let hot_state = hot_state(&kinds);
            let burst = Seed(seed).small_stream(RngPurpose::Gossip, 0, 0);
            let mut fresh_nodes = kinds.len().saturating_sub(2);
            let wanted = (kinds.len() / 10).max(3).min(fresh_nodes);
            let quota = SampleBudget { attempts_left: 3 * wanted, nodes_needed: wanted };
            let few = SmallSample::draw(&hot_state, burst.clone(), quota, fresh_nodes, None);
            let (mut lottery, mut all) = (PeerSampler::new(&hot_state, burst), Vec::new());
            for _ in 0..quota.attempts_left {
                if all.len() >= wanted.min(fresh_nodes) {
                    break;
                }
                let ix = lottery.draw();
                let (_, fit, flags) = kinds[ix.index()];
                if fit && !all.contains(&ix) {
                    all.push(ix);
                } else if !fit && !flags.any(Flags::GOSSIP_EXCLUDED) {
                    fresh_nodes -= 1;
                }
            }
            prop_assert_eq!(few.peers(), all);
        }
    }
}
