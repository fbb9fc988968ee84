//! Exhaustive search: every schedule of up to k partitions within given bounds.
//!
//! A schedule combines a sequence of partitions (`splits`) with a choice of durations and gaps
//! (`timing`). Sequences that differ only by a symmetry of the cluster (`layout`, `symmetry`) are
//! run once. The test cases are numbered, shortest and then likeliest schedules first (`block`,
//! `risk`), and a test case's number is also its seed. A campaign can therefore split, resume and
//! merge them like random test cases.
//!
//! `--survive` numbers its test cases in the same way, but takes its faults from `survival`.

mod block;
pub(crate) mod bounds;
pub(crate) mod domains;
pub(crate) mod equivalence;
mod layout;
mod partial_cuts;
pub(crate) mod representatives;
mod risk;
#[cfg(test)]
mod soundness_tests;
mod splits;
pub(crate) mod survival;
mod symmetry;
#[cfg(test)]
mod tests;
mod timing;

use std::ops::RangeInclusive;
use std::sync::Arc;

pub use bounds::{PARTITIONS_MAX, PartitionDuration, PartitionGap, PartitionShape, SearchBounds};
pub(crate) use equivalence::KEY_SKEW_PERCENT;
pub use survival::SurvivalOptions;

use crate::base::parsed_setup::ParsedSetup;
use crate::base::{BaseScenario, InvalidBaseScenario};
use crate::exhaustive::block::ScheduleBlock;
use crate::exhaustive::layout::ClusterLayout;
use crate::exhaustive::risk::RiskModel;
use crate::exhaustive::splits::{SplitSequences, UnitSplit};
use crate::exhaustive::survival::SurvivalSearch;
use crate::exhaustive::timing::Timings;
use sim_analysis::domains::DomainKind;
use sim_core::Span;
use sim_engine::NodeNo;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::Plan;
use sim_scenario::step::TimedStep;

/// The maximum number of test cases. They would keep a hundred cores busy for days.
const CASES_MAX: u64 = 1_000_000_000;

/// Why an exhaustive search cannot start.
#[derive(Debug, thiserror::Error)]
pub enum InvalidSearch {
    #[error("a schedule must have 1 to {PARTITIONS_MAX} partitions")]
    InvalidLength,
    #[error("the bounds allow no schedule of {0} partitions")]
    NoValidTiming(usize),
    #[error("the cluster has too few {0} for partitions of these shapes")]
    NoPartition(DomainKind),
    #[error("some nodes are not assigned to any of the cluster's {0}")]
    UnassignedNodes(DomainKind),
    #[error("there are too many ways to partition {units} {unit} up to {length} times")]
    TooManyPartitions { units: usize, unit: DomainKind, length: usize },
    #[error("the cluster is not spread over several {0}")]
    NoDomain(DomainKind),
    #[error("the search has more than a billion test cases")]
    TooManyCases,
    #[error(transparent)]
    InvalidBase(#[from] InvalidBaseScenario),
    #[error("the test cases are invalid")]
    Rejected(Box<Rejected>),
}

/// The nodes that a search treats as interchangeable, given equal settings and placement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Equivalence {
    None,
    /// The replicas of one master.
    Replicas,
    /// Also shards whose key counts are within [`KEY_SKEW_PERCENT`] of each other.
    SimilarShards,
}

/// The numbered test cases of an exhaustive search.
#[derive(Debug, PartialEq, Eq)]
pub struct ScheduleSpace {
    bounds: SearchBounds,
    base: BaseScenario,
    units: Vec<Vec<NodeNo>>,
    sequences: SplitSequences,
    blocks: Vec<ScheduleBlock>,
    equivalence: Equivalence,
    /// The faults that replace the blocks in a search of failure domains.
    pub(crate) survival: Option<SurvivalSearch>,
    pub(crate) parsed_setup: Option<Arc<ParsedSetup>>,
}

impl SearchBounds {
    /// Checks that there is a schedule of each length, given the cluster's node timeout.
    pub(crate) fn validate(&self, timeout: Span) -> Result<(), InvalidSearch> {
        if !(1..=usize::from(PARTITIONS_MAX)).contains(&self.grids.len()) {
            return Err(InvalidSearch::InvalidLength);
        }

        for (length, grid) in (1..).zip(&self.grids) {
            let timings = Timings::new(length, &grid.durations, &self.gaps, timeout);
            if timings.count() == 0 || grid.runs_per_schedule == 0 {
                return Err(InvalidSearch::NoValidTiming(length));
            }
        }
        Ok(())
    }
}

impl ScheduleSpace {
    /// Enumerates the schedules within `bounds`, which must be valid. `plan` is a test case of
    /// `base` without faults.
    pub(crate) fn enumerate(
        base: BaseScenario,
        plan: &Plan,
        bounds: SearchBounds,
    ) -> Result<ScheduleSpace, InvalidSearch> {
        let unit = bounds.unit;
        let layout = ClusterLayout::of(plan, &base.topology().nodes(), unit)
            .ok_or(InvalidSearch::UnassignedNodes(unit))?;
        let units = layout.units.len();
        if UnitSplit::count(&bounds.shapes, units) == 0 {
            return Err(InvalidSearch::NoPartition(unit));
        }

        let length = bounds.grids.len();
        let sequences = SplitSequences::of(&layout, &bounds.shapes, length)
            .ok_or(InvalidSearch::TooManyPartitions { units, unit, length })?;

        // Combine the sequences of each length with their timings.
        let risks = RiskModel::new(&plan.masters, &layout.units);
        let mut blocks = Vec::new();
        for (length, grid) in (1..).zip(&bounds.grids) {
            let timings = Timings::new(length, &grid.durations, &bounds.gaps, base.timeout());
            let mut block = ScheduleBlock::new(timings, &sequences, grid.runs_per_schedule);
            block.sort_likeliest_first(&sequences, &risks);
            let overlapping = block.split_off_overlapping(&sequences);
            blocks.push(block);
            blocks.extend(overlapping);
        }

        let equivalence = layout.equivalence();
        let space = ScheduleSpace {
            bounds,
            base,
            units: layout.units,
            sequences,
            blocks,
            equivalence,
            survival: None,
            parsed_setup: None,
        };
        if space.case_count() > CASES_MAX {
            return Err(InvalidSearch::TooManyCases);
        }
        Ok(space)
    }

    #[must_use]
    pub(crate) fn bounds(&self) -> &SearchBounds {
        &self.bounds
    }

    /// Returns the cluster that is searched.
    #[must_use]
    pub(crate) fn base(&self) -> &BaseScenario {
        &self.base
    }

    /// Returns the number of nodes, hosts or zones that the partitions separate.
    #[must_use]
    pub(crate) fn units(&self) -> usize {
        self.units.len()
    }

    #[must_use]
    pub(crate) fn equivalence(&self) -> Equivalence {
        self.equivalence
    }

    /// Returns the number of schedules, counting equivalent ones once.
    #[must_use]
    pub fn schedule_count(&self) -> u64 {
        if let Some(survival) = &self.survival {
            return (survival.losses.len() + survival.late_restarts.len()) as u64;
        }
        self.blocks.iter().map(ScheduleBlock::schedule_count).sum()
    }

    /// Returns the numbers of the test cases.
    #[must_use]
    pub fn case_numbers(&self) -> RangeInclusive<u64> {
        let first = self.survival.as_ref().map_or(0, |survival| survival.first_case);
        first..=first + self.case_count() - 1
    }

    /// Returns the number of test cases, which is one for each schedule and seed.
    #[must_use]
    pub fn case_count(&self) -> u64 {
        if let Some(survival) = &self.survival {
            return survival.case_count();
        }
        self.blocks.iter().map(ScheduleBlock::case_count).fold(0, u64::saturating_add)
    }

    /// Returns the faults of the test case with this number, and the end of its schedule. Numbers
    /// past the last test case repeat the schedules.
    pub(crate) fn schedule(&self, number: u64) -> (Vec<TimedStep>, Span) {
        // Find the block, and the offset of the test case within it.
        let mut offset = number % self.case_count();
        let mut block_index = 0;
        while offset >= self.blocks[block_index].case_count() {
            offset -= self.blocks[block_index].case_count();
            block_index += 1;
        }
        let block = &self.blocks[block_index];

        // Within a block, the sequence varies fastest, then the timing, and then the run.
        let schedule = offset % block.schedule_count();
        let sequence_count = block.sequences.len() as u64;
        let sequence = block.sequences[(schedule % sequence_count) as usize];
        let timing = schedule / sequence_count;

        let splits = self.sequences.get(block.timings.partition_count(), sequence);
        let faults = splits.into_iter().map(|split| split.fault(&self.units)).collect();
        block.timings.steps(timing, faults)
    }
}
