//! Compares the snapshots of several seeds, up to some step and with added waits.

use rayon::iter::{IntoParallelRefIterator as _, ParallelIterator as _};

use crate::record::{Sink, Summary};
use crate::simulator::timing::replay::Replay;
use sim_core::Seed;
use sim_scenario::plan::Plan;

/// Returns the snapshot of the run that a function performs. Snapshots are in a higher module.
pub(crate) type SnapshotFn = fn(&Plan, &mut dyn FnMut(&mut dyn Sink) -> Summary) -> String;

#[derive(Clone, Copy)]
pub(super) struct SeedRuns<'a> {
    pub(super) plan: &'a Plan,
    pub(super) seeds: &'a [Seed],
    pub(super) snapshot: SnapshotFn,
}

#[derive(PartialEq, Eq)]
pub(super) enum SeedComparison {
    Equal,
    /// The seeds agree, but only on a failure.
    Failed,
    Differs(Seed),
}

#[derive(Default)]
pub(super) struct PartialOutput {
    pub(super) text: String,
    pub(super) has_reached_step: bool,
    has_failed: bool,
}

impl SeedRuns<'_> {
    pub(super) fn compare_whole(self, waits: &[usize]) -> SeedComparison {
        self.compare(waits, self.plan.steps.len() - 1)
    }

    pub(super) fn compare(self, waits: &[usize], step: usize) -> SeedComparison {
        let expected = self.output(waits, self.seeds[0], step);
        let differs = |seed: &&Seed| self.output(waits, **seed, step).text != expected.text;
        match self.seeds[1..].par_iter().find_first(differs) {
            Some(&other) => SeedComparison::Differs(other),
            None if expected.has_failed && self.plan.test.exit_code == 0 => SeedComparison::Failed,
            None => SeedComparison::Equal,
        }
    }

    /// Returns the first step after which any seed differs from the first one, as `other` does.
    pub(super) fn first_difference(self, waits: &[usize], mut other: Seed) -> usize {
        let mut steps = Vec::from_iter(0..self.plan.steps.len() - 1);
        loop {
            let text = |seed, step| self.output(waits, seed, step).text;
            let first =
                steps.partition_point(|&step| text(self.seeds[0], step) == text(other, step));
            let earlier = first.checked_sub(1).map(|previous| self.compare(waits, previous));
            let Some(SeedComparison::Differs(seed)) = earlier else { return first };
            other = seed;
            steps.truncate(first - 1);
        }
    }

    pub(super) fn output(self, waits: &[usize], seed: Seed, step: usize) -> PartialOutput {
        let mut output = PartialOutput::default();
        let text = (self.snapshot)(self.plan, &mut |sink| {
            let (finished, results) = Replay::new(self.plan, seed, step, waits).run(sink);
            output.has_reached_step = results.contains_key(&step);
            output.has_failed = finished.summary.failure.is_some();
            finished.summary
        });
        PartialOutput { text, ..output }
    }
}
