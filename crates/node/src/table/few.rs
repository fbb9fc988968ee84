//! Gossip sampling for small clusters, using one bit per peer (§4.4).
//!
//! Whether a pick is accepted, eligible or a duplicate is random, so branching on it would cause
//! frequent mispredictions. The only branch in the loop tests whether more peers are needed.

use crate::table::PeerIx;
use crate::table::lottery::{Quota, pick};
use crate::table::traits::FIT;
use crate::table::vital::Vitals;
use crate::wire::flags::Flags;
use sim_store::rng::SmallStream;

/// The largest table capacity that this sampler supports.
pub(super) const PLACES: usize = u64::BITS as usize;

/// An upper bound on the number of gossip entries for a small table.
const ROOM: usize = (PLACES / 10).next_power_of_two();

/// The peers sampled for one gossip section, in the order in which they were drawn.
#[derive(Debug)]
pub(crate) struct Few {
    drawn: [PeerIx; ROOM],
    count: usize,
}

impl Few {
    /// Samples peers until the quota is met or no candidates are left.
    #[inline]
    pub(super) fn draw(
        vitals: &Vitals,
        mut burst: SmallStream,
        quota: Quota,
        mut hoped_for: usize,
    ) -> Few {
        let (traits, _) = vitals.lots();
        let flags = &vitals.all_flags()[..traits.len()];
        let mut few = Few { drawn: [PeerIx(0); ROOM], count: 0 };
        let (mut draws, mut told) = (quota.draws, 0);
        let mut open = quota.wanted.min(hoped_for) > 0;
        while open {
            let word = burst.bits();
            for half in [word as u32, (word >> 32) as u32] {
                let (at, lucky) = pick(traits, half);
                let (is_drawn, is_fit) = (lucky & open, traits[at].has(FIT));
                let is_hopeless = !is_fit & !flags[at].any(Flags::PASSED_OVER);
                let news = u64::from(is_drawn & is_fit) << (at % PLACES) & !told;
                few.drawn[few.count % ROOM] = PeerIx(at as u16);
                // These operations cannot wrap, because `open` is false once any limit is reached.
                few.count = few.count.wrapping_add(usize::from(news != 0));
                told |= news;
                hoped_for = hoped_for.wrapping_sub(usize::from(is_drawn & is_hopeless));
                draws = draws.wrapping_sub(usize::from(is_drawn));
                open = (few.count < quota.wanted.min(hoped_for)) & (draws > 0);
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
    use crate::table::Lottery;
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

    fn vitals(kinds: &[Kind]) -> Vitals {
        let mut vitals = Vitals::default();
        for (at, &(bucket_len, fit, flags)) in (0..).zip(kinds) {
            vitals.reset(PeerIx(at));
            vitals.set_flags(PeerIx(at), flags, true);
            vitals.set_bucket_len(PeerIx(at), bucket_len);
            vitals.set_fit(PeerIx(at), fit);
        }
        vitals
    }

    proptest! {
        #[test]
        fn all_at_once_are_those_who_are_drawn_one_by_one_4_4(
            mut kinds in prop::collection::vec(kind(), 1..=PLACES - 1),
            seed: u64,
        ) {
            kinds.push((1, false, Flags::MASTER | Flags::MYSELF));
            let vitals = vitals(&kinds);
            let burst = Seed(seed).small_stream(Purpose::Gossip, 0, 0);
            let mut hoped_for = kinds.len().saturating_sub(2);
            let wanted = (kinds.len() / 10).max(3).min(hoped_for);
            let quota = Quota { draws: 3 * wanted, wanted };
            let few = Few::draw(&vitals, burst.clone(), quota, hoped_for);
            let (mut lottery, mut all) = (Lottery::new(&vitals, burst), Vec::new());
            for _ in 0..quota.draws {
                if all.len() >= wanted.min(hoped_for) {
                    break;
                }
                let ix = lottery.draw();
                let (_, fit, flags) = kinds[ix.index()];
                if fit && !all.contains(&ix) {
                    all.push(ix);
                } else if !fit && !flags.any(Flags::PASSED_OVER) {
                    hoped_for -= 1;
                }
            }
            prop_assert_eq!(few.drawn(), all);
        }
    }
}
