//! A flapping partition, which is repeatedly cut and healed.

use crate::network::{NodeNo, Site};
use crate::world::Fault;
use crate::world::schedule::{Endless, Ground, Schedule};
use sim_store::time::{Span, Time};

/// Alternately partitions and heals the groups at intervals of `every`. The network is healed when
/// `lasts` has elapsed.
///
/// # Errors
/// Returns an error if `every` is zero.
pub fn flap(
    ground: &Ground,
    groups: &[Vec<NodeNo>],
    every: Span,
    lasts: Span,
) -> Result<Schedule, Endless> {
    Flap::new(ground, groups, every, lasts).map(Iterator::collect)
}

/// A lazy iterator over the faults of [`flap()`].
#[derive(Debug, Clone)]
pub struct Flap {
    ways: Vec<(Site, Site)>,
    every: Span,
    end: Time,
    /// The time of the next cut or heal.
    at: Time,
    is_cut: bool,
}

impl Flap {
    /// Creates the iterator from the same arguments as [`flap()`].
    ///
    /// # Errors
    /// Returns an error if `every` is zero.
    pub fn new(
        ground: &Ground,
        groups: &[Vec<NodeNo>],
        every: Span,
        lasts: Span,
    ) -> Result<Flap, Endless> {
        if every == Span::ZERO {
            return Err(Endless);
        }
        let ways = ground.between(groups).into_iter().map(|(from, to)| (from.into(), to.into()));
        let (at, end) = (ground.begin, ground.begin + lasts);
        Ok(Flap { ways: ways.collect(), every, end, at, is_cut: false })
    }
}

impl Iterator for Flap {
    type Item = (Time, Fault);

    fn next(&mut self) -> Option<(Time, Fault)> {
        if self.ways.is_empty() || (self.at >= self.end && !self.is_cut) {
            return None;
        }
        let (at, ways) = (self.at, self.ways.clone());
        self.is_cut = !self.is_cut;
        self.at = self.end.min(at + self.every);
        Some((at, if self.is_cut { Fault::Cut(ways) } else { Fault::Mend(ways) }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_mended_at_the_end_also_if_a_turn_is_cut_short() {
        let ground = Ground { begin: Time(10), nodes: 3, cut: [(NodeNo(0), NodeNo(1))].into() };
        let schedule =
            flap(&ground, &[vec![NodeNo(0)], vec![NodeNo(1)]], Span(4), Span(10)).unwrap();
        let turns = schedule.iter().map(|(at, fault)| (at.0, matches!(fault, Fault::Cut(_))));
        assert_eq!(turns.collect::<Vec<_>>(), [(10, true), (14, false), (18, true), (20, false)]);
        for (_, fault) in schedule {
            let (Fault::Cut(ways) | Fault::Mend(ways)) = fault else { panic!("{fault:?}") };
            assert_eq!(ways.len(), 5, "the path that was already cut should be excluded");
        }
    }

    #[test]
    fn turns_are_made_one_after_another() {
        let ground = Ground { begin: Time(0), nodes: 2, cut: Default::default() };
        let lasts = Span(u64::MAX);
        let flap = Flap::new(&ground, &[vec![NodeNo(0)]], Span(1), lasts).unwrap();
        assert_eq!(flap.skip(1_000).map(|(at, _)| at).next(), Some(Time(1_000)));
    }

    #[test]
    fn what_would_never_get_on_is_an_error() {
        let ground = Ground { begin: Time(0), nodes: 2, cut: Default::default() };
        assert_eq!(flap(&ground, &[vec![NodeNo(0)]], Span::ZERO, Span(1)), Err(Endless));
        let beyond = [vec![NodeNo(7)]];
        assert_eq!(
            flap(&ground, &beyond, Span(1), Span(1)),
            Ok(Schedule::new()),
            "an unknown node should produce no faults"
        );
    }
}
