//! Arranges the schedules of one length into consecutively numbered blocks.

use std::cmp::Reverse;

use crate::exhaustive::risk::RiskModel;
use crate::exhaustive::splits::SplitSequences;
use crate::exhaustive::timing::Timings;
use sim_core::SharedSort;

/// Every combination of some sequences of partitions with some timings.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ScheduleBlock {
    pub(super) timings: Timings,
    /// Indices into [`SplitSequences`], in the order in which they run.
    pub(super) sequences: Vec<u64>,
    runs_per_schedule: u32,
}

impl ScheduleBlock {
    /// Returns all schedules with these timings, in the order of their enumeration.
    pub(super) fn new(
        timings: Timings,
        all: &SplitSequences,
        runs_per_schedule: u32,
    ) -> ScheduleBlock {
        let sequences = (0..all.count(timings.partition_count())).collect();
        ScheduleBlock { timings, sequences, runs_per_schedule }
    }

    pub(super) fn sort_likeliest_first(&mut self, all: &SplitSequences, risks: &RiskModel) {
        self.timings.sort_likeliest_first();
        let length = self.timings.partition_count();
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
        sequences.retain(|&index| !all.is_duplicate_overlap(timings.partition_count(), index));
        Some(ScheduleBlock { timings, sequences, runs_per_schedule: self.runs_per_schedule })
    }

    pub(super) fn schedule_count(&self) -> u64 {
        self.timings.count().saturating_mul(self.sequences.len() as u64)
    }

    pub(super) fn case_count(&self) -> u64 {
        self.schedule_count().saturating_mul(self.runs_per_schedule.into())
    }
}
