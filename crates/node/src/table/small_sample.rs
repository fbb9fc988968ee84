//! Gossip sampling for small clusters, using one bit per peer (§4.4).
//!
//! The checks for accepted, eligible and duplicate picks have random outcomes, so branches would
//! often be mispredicted. The loop only branches on whether more peers are needed.

use crate::table::PeerIx;
use crate::table::hot_state::HotState;
use crate::table::peer_bits::ELIGIBLE;
use crate::table::sampler::{Quota, pick};
use crate::wire::flags::Flags;
use sim_store::rng::SmallStream;

/// The largest table capacity that this sampler supports.
pub(super) const MAX_CAPACITY: usize = u64::BITS as usize;

/// An upper bound on the number of gossip entries for a small table.
const MAX_ENTRIES: usize = (MAX_CAPACITY / 10).next_power_of_two();

/// The peers sampled for one gossip section, in the order in which they were drawn.
#[derive(Debug)]
pub(crate) struct SmallSample {
    drawn: [PeerIx; MAX_ENTRIES],
    count: usize,
}

impl SmallSample {
    /// Samples peers until the quota is met or no candidates are left. `skipped` is never chosen.
    #[inline]
    pub(super) fn draw(
        vitals: &HotState,
        mut burst: SmallStream,
        quota: Quota,
        mut fresh_nodes: usize,
        skipped: Option<PeerIx>,
    ) -> SmallSample {
        let (traits, _) = vitals.sampling_arrays();
        let flags = &vitals.all_flags()[..traits.len()];
        let mut few = SmallSample { drawn: [PeerIx(0); MAX_ENTRIES], count: 0 };
        let (mut draws, mut selected) = (quota.draws, skipped.map_or(0, |ix| 1 << ix.index()));
        let mut open = quota.wanted.min(fresh_nodes) > 0;
        while open {
            let word = burst.bits();
            for half in [word as u32, (word >> 32) as u32] {
                let (at, accepted) = pick(traits, half);
                let (is_drawn, is_fit) = (accepted & open, traits[at].has(ELIGIBLE));
                let is_ineligible = !is_fit & !flags[at].any(Flags::PASSED_OVER);
                let new_bit = u64::from(is_drawn & is_fit) << (at % MAX_CAPACITY) & !selected;
                few.drawn[few.count % MAX_ENTRIES] = PeerIx(at as u16);
                // These operations cannot wrap, because `open` is false once any limit is reached.
                few.count = few.count.wrapping_add(usize::from(new_bit != 0));
                selected |= new_bit;
                fresh_nodes = fresh_nodes.wrapping_sub(usize::from(is_drawn & is_ineligible));
                draws = draws.wrapping_sub(usize::from(is_drawn));
                open = (few.count < quota.wanted.min(fresh_nodes)) & (draws > 0);
            }
        }
        few
    }

    #[inline]
    pub(crate) fn drawn(&self) -> &[PeerIx] {
        &self.drawn[..self.count]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::Sampler;
    use proptest::prelude::*;
    use sim_store::rng::{Purpose, Seed};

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

    fn vitals(kinds: &[Kind]) -> HotState {
        let mut vitals = HotState::default();
        for (at, &(bucket_len, fit, flags)) in (0..).zip(kinds) {
            vitals.reset(PeerIx(at));
            vitals.set_flags(PeerIx(at), flags, true);
            vitals.set_bucket_len(PeerIx(at), bucket_len);
            vitals.set_eligible(PeerIx(at), fit);
        }
        vitals
    }

    proptest! {
        #[test]
        fn small_sample_matches_one_by_one_sampling_4_4(
            mut kinds in prop::collection::vec(kind(), 1..=MAX_CAPACITY - 1),
            seed: u64,
        ) {
            kinds.push((1, false, Flags::MASTER | Flags::MYSELF));
            let vitals = vitals(&kinds);
            let burst = Seed(seed).small_stream(Purpose::Gossip, 0, 0);
            let mut fresh_nodes = kinds.len().saturating_sub(2);
            let wanted = (kinds.len() / 10).max(3).min(fresh_nodes);
            let quota = Quota { draws: 3 * wanted, wanted };
            let few = SmallSample::draw(&vitals, burst.clone(), quota, fresh_nodes, None);
            let (mut lottery, mut all) = (Sampler::new(&vitals, burst), Vec::new());
            for _ in 0..quota.draws {
                if all.len() >= wanted.min(fresh_nodes) {
                    break;
                }
                let ix = lottery.draw();
                let (_, fit, flags) = kinds[ix.index()];
                if fit && !all.contains(&ix) {
                    all.push(ix);
                } else if !fit && !flags.any(Flags::PASSED_OVER) {
                    fresh_nodes -= 1;
                }
            }
            prop_assert_eq!(few.drawn(), all);
        }
    }
}
