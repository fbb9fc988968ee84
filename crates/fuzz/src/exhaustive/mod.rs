//! Exhaustive search: every schedule of up to k partitions within given bounds.
//!
//! A schedule combines a sequence of partitions (`splits`) with a choice of durations and gaps
//! (`timing`). Sequences that differ only by a symmetry of the cluster (`layout`, `symmetry`) are
//! run once. The test cases are numbered, shortest and then likeliest schedules first (`block`,
//! `risk`), and a test case's number is also its seed. A campaign can therefore split, resume and
//! merge them like random test cases.

mod block;
mod bounds;
mod identity;
mod layout;
mod risk;
#[cfg(test)]
mod soundness_tests;
mod splits;
mod symmetry;
#[cfg(test)]
mod tests;
mod timing;

pub use bounds::{
    DurationGrid, InvalidBound, NodeTimeouts, PARTITIONS_MAX, PartitionDuration, PartitionGap,
    PartitionShape, PartitionUnit, SearchBounds,
};
pub use identity::KEY_SKEW_PERCENT;

use std::sync::Arc;

use crate::campaign::Campaign;
use crate::exhaustive::block::ScheduleBlock;
use crate::exhaustive::layout::ClusterLayout;
use crate::exhaustive::risk::RiskModel;
use crate::exhaustive::splits::{SplitSequences, UnitSplit};
use crate::exhaustive::timing::Timings;
use crate::generate::{self, BaseScenario, InvalidBaseScenario, TIMEOUT, TestCase};
use crate::profile::Profile;
use sim_engine::network::NodeNo;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::file::{ClusterTable, Directive, Directives, ScenarioFile};
use sim_scenario::located::Located;
use sim_store::rng::Seed;
use sim_store::time::Span;

/// The maximum number of test cases. They would keep a hundred cores busy for days.
const CASES_MAX: u64 = 1_000_000_000;

/// Why an exhaustive search cannot start.
#[derive(Debug, thiserror::Error)]
pub enum InvalidSearch {
    #[error("a schedule must have 1 to {PARTITIONS_MAX} partitions")]
    Length,
    #[error("the bounds allow no schedule of {0} partitions")]
    NoTiming(usize),
    #[error("the cluster has too few {0} for partitions of these shapes")]
    NoPartition(PartitionUnit),
    #[error("some nodes are not assigned to any of the cluster's {0}")]
    Unassigned(PartitionUnit),
    #[error("there are too many ways to partition {units} {unit} up to {length} times")]
    TooManyPartitions { units: usize, unit: PartitionUnit, length: usize },
    #[error("the search has more than a billion test cases")]
    TooManyCases,
    #[error(transparent)]
    Base(#[from] InvalidBaseScenario),
    #[error("the test cases are invalid")]
    Rejected(Box<Rejected>),
}

/// The mapping from the number of a test case to its schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Numbering {
    /// The numbering of campaigns stored in formats 1 to 5. It ignores shard sizes and node IDs, so
    /// it is only fit for replaying their test cases.
    Original,
    Current,
}

/// The nodes that a search treats as interchangeable, given equal settings and placement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Equivalence {
    Nothing,
    /// The replicas of one master.
    Replicas,
    /// Also shards whose key counts are within [`KEY_SKEW_PERCENT`] of each other.
    SimilarShards,
    /// Also shards of any size, as in [`Numbering::Original`].
    ShardsOfAnySize,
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
}

impl Campaign {
    /// Turns the campaign into an exhaustive search. Without a base scenario, the search uses the
    /// profile's smallest cluster.
    ///
    /// # Errors
    /// Fails if the bounds allow no schedules or too many.
    pub fn exhaustive(self, bounds: SearchBounds) -> Result<Campaign, InvalidSearch> {
        self.exhaustive_with(bounds, Numbering::Current)
    }

    /// Like [`Campaign::exhaustive`], but with the numbering of a stored campaign.
    ///
    /// # Errors
    /// Fails if the bounds allow no schedules or too many.
    pub fn exhaustive_with(
        mut self,
        bounds: SearchBounds,
        numbering: Numbering,
    ) -> Result<Campaign, InvalidSearch> {
        let base = self.ground.clone().map_or_else(|| smallest_cluster(&self.profile), Ok)?;
        let space = ScheduleSpace::new(base, &self.profile, bounds, numbering)?;
        self.profile.exhaustive = Some(Arc::new(space));
        Ok(self)
    }
}

impl ScheduleSpace {
    fn new(
        base: BaseScenario,
        profile: &Profile,
        bounds: SearchBounds,
        numbering: Numbering,
    ) -> Result<ScheduleSpace, InvalidSearch> {
        let (length, unit) = (bounds.grids.len(), bounds.unit);
        if !(1..=usize::from(PARTITIONS_MAX)).contains(&length) {
            return Err(InvalidSearch::Length);
        }
        let mut timings = Vec::new();
        for (length, grid) in (1..).zip(&bounds.grids) {
            let of_length = Timings::new(length, &grid.durations, &bounds.gaps, base.timeout());
            if of_length.count() == 0 || grid.runs == 0 {
                return Err(InvalidSearch::NoTiming(length));
            }
            timings.push(of_length);
        }
        // The profile can change versions and add workloads, so the symmetries are read from a test
        // case.
        let faultless = base.test_case(profile, Seed(0), Vec::new(), Span::ZERO);
        let plan = faultless.plan().map_err(InvalidSearch::Rejected)?;
        let mut members = base.topology().nodes();
        members.sort_unstable();
        let layout = ClusterLayout::of(&plan, &members, unit, numbering)
            .ok_or(InvalidSearch::Unassigned(unit))?;
        let units = layout.units.len();
        if UnitSplit::count(&bounds.shapes, units) == 0 {
            return Err(InvalidSearch::NoPartition(unit));
        }
        let sequences = SplitSequences::of(&layout, &bounds.shapes, length)
            .ok_or(InvalidSearch::TooManyPartitions { units, unit, length })?;

        let risks = RiskModel::new(&plan.masters, &layout.units);
        let mut blocks = Vec::new();
        for (timings, grid) in timings.into_iter().zip(&bounds.grids) {
            let mut block = ScheduleBlock::new(timings, &sequences, grid.runs);
            let mut overlapping = None;
            if numbering == Numbering::Current {
                block.sort_likeliest_first(&sequences, &risks);
                overlapping = block.split_off_overlapping(&sequences);
            }
            blocks.push(block);
            blocks.extend(overlapping);
        }

        let equivalence = layout.equivalence(numbering);
        let space =
            ScheduleSpace { bounds, base, units: layout.units, sequences, blocks, equivalence };
        if space.cases() > CASES_MAX { Err(InvalidSearch::TooManyCases) } else { Ok(space) }
    }

    #[must_use]
    pub fn bounds(&self) -> &SearchBounds {
        &self.bounds
    }

    /// Returns the cluster that is searched.
    #[must_use]
    pub fn base(&self) -> &BaseScenario {
        &self.base
    }

    /// Returns the number of nodes, hosts or zones that the partitions separate.
    #[must_use]
    pub fn units(&self) -> usize {
        self.units.len()
    }

    #[must_use]
    pub fn equivalence(&self) -> Equivalence {
        self.equivalence
    }

    /// Returns the number of schedules, counting equivalent ones once.
    #[must_use]
    pub fn schedules(&self) -> u64 {
        self.blocks.iter().map(ScheduleBlock::schedules).sum()
    }

    /// Returns the number of test cases, which is one for each schedule and seed.
    #[must_use]
    pub fn cases(&self) -> u64 {
        self.blocks.iter().map(ScheduleBlock::cases).fold(0, u64::saturating_add)
    }

    /// Returns the test case with the number `seed`. Numbers past the last test case repeat the
    /// schedules with further seeds.
    pub(crate) fn case(&self, seed: Seed, profile: &Profile) -> TestCase {
        let mut index = seed.0 % self.cases();
        let mut position = 0;
        while index >= self.blocks[position].cases() {
            index -= self.blocks[position].cases();
            position += 1;
        }

        let block = &self.blocks[position];
        let schedule = index % block.schedules();
        let sequences = block.sequences.len() as u64;
        let sequence = block.sequences[(schedule % sequences) as usize];
        let splits = self.sequences.get(block.timings.length(), sequence);
        let faults = splits.into_iter().map(|split| split.fault(&self.units)).collect();
        let (steps, end) = block.timings.steps(schedule / sequences, faults);
        self.base.test_case(profile, seed, steps, end)
    }
}

/// Returns the smallest cluster of the profile, with its median node timeout and the settings that
/// the profile does not vary.
fn smallest_cluster(profile: &Profile) -> Result<BaseScenario, InvalidBaseScenario> {
    let mut timeouts = profile.node_timeouts.clone();
    timeouts.sort_unstable();
    let timeout = timeouts.get(timeouts.len() / 2);
    let timeout = timeout.map(|timeout| Directive::new(TIMEOUT, timeout.as_millis().to_string()));
    let mut fixed = profile.settings.clone();
    fixed.retain(|setting| setting.values.len() == 1);
    let settings = generate::settings::generate(Seed(0), &fixed, profile.version);
    BaseScenario::of(ScenarioFile {
        config: Directives(timeout.into_iter().chain(settings).collect()),
        cluster: Some(Located::new(ClusterTable {
            masters: Located::new(profile.masters.0),
            replicas_per_master: Some(Located::new(profile.replicas.0)),
            formed: Some(Located::new(true)),
            version: profile.version.map(|version| Located::new(version.to_owned())),
            ..ClusterTable::default()
        })),
        ..ScenarioFile::default()
    })
}
