//! A flapping partition, which is repeatedly cut and healed.

use crate::network::{NodeNo, Site};
use crate::world::Fault;
use crate::world::schedule::{NetworkBaseline, Schedule, ZeroIntervalError};
use sim_core::{Span, Time};

/// Repeatedly partitions and reconnects the groups, switching at intervals of `every`. The
/// partition heals for good after `duration`.
///
/// # Errors
/// Returns an error if `every` is zero.
pub fn flap(
    baseline: &NetworkBaseline,
    groups: &[Vec<NodeNo>],
    every: Span,
    duration: Span,
) -> Result<Schedule, ZeroIntervalError> {
    Flap::new(baseline, groups, every, duration).map(Iterator::collect)
}

/// A lazy iterator over the faults of [`flap()`].
#[derive(Debug, Clone)]
pub struct Flap {
    paths: Vec<(Site, Site)>,
    interval: Span,
    end: Time,
    /// The time at which the partition next starts or heals.
    at: Time,
    is_cut: bool,
}

impl Flap {
    /// Creates the iterator from the same arguments as [`flap()`].
    ///
    /// # Errors
    /// Returns an error if `every` is zero.
    pub fn new(
        baseline: &NetworkBaseline,
        groups: &[Vec<NodeNo>],
        every: Span,
        duration: Span,
    ) -> Result<Flap, ZeroIntervalError> {
        let paths =
            baseline.paths_between(groups).into_iter().map(|(from, to)| (from.into(), to.into()));
        Flap::of_paths(baseline.start, paths.collect(), every, duration)
    }

    /// Creates an iterator that cuts and restores the given one-way paths, starting at `begin`.
    ///
    /// # Errors
    /// Returns an error if `interval` is zero.
    pub fn of_paths(
        begin: Time,
        paths: Vec<(Site, Site)>,
        interval: Span,
        duration: Span,
    ) -> Result<Flap, ZeroIntervalError> {
        if interval == Span::ZERO {
            return Err(ZeroIntervalError);
        }
        Ok(Flap { paths, interval, end: begin + duration, at: begin, is_cut: false })
    }
}

impl Iterator for Flap {
    type Item = (Time, Fault);

    fn next(&mut self) -> Option<(Time, Fault)> {
        let is_finished = self.at >= self.end && !self.is_cut;
        if self.paths.is_empty() || is_finished {
            return None;
        }

        let now = self.at;
        self.at = self.end.min(now + self.interval);
        self.is_cut = !self.is_cut;

        let paths = self.paths.clone();
        let fault = if self.is_cut { Fault::Cut(paths) } else { Fault::Mend(paths) };
        Some((now, fault))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn final_heal_happens_at_end_of_duration() {
        let baseline =
            NetworkBaseline { start: Time(10), nodes: 3, cut: [(NodeNo(0), NodeNo(1))].into() };
        let schedule =
            flap(&baseline, &[vec![NodeNo(0)], vec![NodeNo(1)]], Span(4), Span(10)).unwrap();
        let changes = schedule.iter().map(|(at, fault)| (at.0, matches!(fault, Fault::Cut(_))));
        assert_eq!(changes.collect::<Vec<_>>(), [(10, true), (14, false), (18, true), (20, false)]);
        for (_, fault) in schedule {
            let (Fault::Cut(paths) | Fault::Mend(paths)) = fault else { panic!("{fault:?}") };
            assert_eq!(paths.len(), 5, "the path that was already cut should be excluded");
        }
    }

    #[test]
    fn faults_are_generated_lazily() {
        let baseline = NetworkBaseline { start: Time(0), nodes: 2, cut: Default::default() };
        let duration = Span(u64::MAX);
        let flap = Flap::new(&baseline, &[vec![NodeNo(0)]], Span(1), duration).unwrap();
        assert_eq!(flap.skip(1_000).map(|(at, _)| at).next(), Some(Time(1_000)));
    }

    #[test]
    fn zero_interval_is_an_error() {
        let baseline = NetworkBaseline { start: Time(0), nodes: 2, cut: Default::default() };
        assert_eq!(
            flap(&baseline, &[vec![NodeNo(0)]], Span::ZERO, Span(1)),
            Err(ZeroIntervalError)
        );
        let beyond = [vec![NodeNo(7)]];
        assert_eq!(
            flap(&baseline, &beyond, Span(1), Span(1)),
            Ok(Schedule::new()),
            "an unknown node should produce no faults"
        );
    }
}
