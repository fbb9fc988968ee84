//! Arranges the schedules of one length into consecutively numbered blocks.

use std::cmp::Reverse;

use crate::exhaustive::risk::RiskModel;
use crate::exhaustive::splits::SplitSequences;
use crate::exhaustive::timing::Timings;
use sim_store::shared_sort::SharedSort;

/// Every combination of some sequences of partitions with some timings.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ScheduleBlock {
    pub(super) timings: Timings,
    /// Indices into [`SplitSequences`], in the order in which they run.
    pub(super) sequences: Vec<u64>,
    runs: u32,
}

impl ScheduleBlock {
    /// Returns all schedules with these timings, in the order of their enumeration.
    pub(super) fn new(timings: Timings, all: &SplitSequences, runs: u32) -> ScheduleBlock {
        let sequences = (0..all.count(timings.length())).collect();
        ScheduleBlock { timings, sequences, runs }
    }

    pub(super) fn sort_likeliest_first(&mut self, all: &SplitSequences, risks: &RiskModel) {
        self.timings.sort_likeliest_first();
        let length = self.timings.length();
        self.sequences.shared_sort_by_cached_key(|&index| {
            let splits = all.get(length, index).into_iter();
            Reverse(splits.map(|split| risks.of(split) as u8).sum::<u8>())
        });
    }

    /// Moves the schedules whose last two partitions overlap to a new block. Of those that cut the
    /// same paths at the same times, only one is kept.
    pub(super) fn split_off_overlapping(&mut self, all: &SplitSequences) -> Option<ScheduleBlock> {
        let timings = self.timings.split_off_overlapping()?;
        let mut sequences = self.sequences.clone();
        sequences.retain(|&index| !all.repeats_overlap(timings.length(), index));
        Some(ScheduleBlock { timings, sequences, runs: self.runs })
    }

    pub(super) fn schedules(&self) -> u64 {
        self.timings.count().saturating_mul(self.sequences.len() as u64)
    }

    pub(super) fn cases(&self) -> u64 {
        self.schedules().saturating_mul(self.runs.into())
    }
}
