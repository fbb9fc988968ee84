//! Exhaustive search: every schedule of up to k partitions within given bounds.
//!
//! A schedule combines a sequence of partitions (`splits`) with a choice of durations and gaps
//! (`timing`). Sequences that differ only by a symmetry of the cluster (`layout`, `symmetry`) are
//! run once. The test cases are numbered, shortest schedules first, and a test case's number is
//! also its seed. A campaign can therefore split, resume and merge them like random test cases.

mod bounds;
mod layout;
mod splits;
mod symmetry;
#[cfg(test)]
mod tests;
mod timing;

pub use bounds::{
    DurationGrid, InvalidBound, NodeTimeouts, PARTITIONS_MAX, PartitionDuration, PartitionGap,
    PartitionShape, PartitionUnit, SearchBounds,
};

use std::sync::Arc;

use crate::fuzz::campaign::Campaign;
use crate::fuzz::exhaustive::layout::ClusterLayout;
use crate::fuzz::exhaustive::splits::{SplitSequences, UnitSplit};
use crate::fuzz::exhaustive::timing::Timings;
use crate::fuzz::generate::{self, BaseScenario, InvalidBaseScenario, TIMEOUT, TestCase};
use crate::fuzz::profile::Profile;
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

/// The numbered test cases of an exhaustive search.
#[derive(Debug, PartialEq, Eq)]
pub struct ScheduleSpace {
    bounds: SearchBounds,
    base: BaseScenario,
    units: Vec<Vec<NodeNo>>,
    sequences: SplitSequences,
    /// The timings for each length of schedule.
    timings: Vec<Timings>,
}

impl Campaign {
    /// Turns the campaign into an exhaustive search. Without a base scenario, the search uses the
    /// profile's smallest cluster.
    ///
    /// # Errors
    /// Fails if the bounds allow no schedules or too many.
    pub fn exhaustive(mut self, bounds: SearchBounds) -> Result<Campaign, InvalidSearch> {
        let base = self.ground.clone().map_or_else(|| smallest_cluster(&self.profile), Ok)?;
        let space = ScheduleSpace::new(base, &self.profile, bounds)?;
        self.profile.exhaustive = Some(Arc::new(space));
        Ok(self)
    }
}

impl ScheduleSpace {
    fn new(
        base: BaseScenario,
        profile: &Profile,
        bounds: SearchBounds,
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
        let layout =
            ClusterLayout::of(&plan, &members, unit).ok_or(InvalidSearch::Unassigned(unit))?;
        let units = layout.units.len();
        if UnitSplit::count(&bounds.shapes, units) == 0 {
            return Err(InvalidSearch::NoPartition(unit));
        }
        let sequences = SplitSequences::of(&layout, &bounds.shapes, length)
            .ok_or(InvalidSearch::TooManyPartitions { units, unit, length })?;
        let space = ScheduleSpace { bounds, base, units: layout.units, sequences, timings };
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

    /// Returns the number of schedules, counting symmetric ones once.
    #[must_use]
    pub fn schedules(&self) -> u64 {
        (1..=self.timings.len()).map(|length| self.schedules_of(length)).sum()
    }

    /// Returns the number of test cases, which is one for each schedule and seed.
    #[must_use]
    pub fn cases(&self) -> u64 {
        (1..=self.timings.len()).map(|length| self.cases_of(length)).fold(0, u64::saturating_add)
    }

    fn schedules_of(&self, length: usize) -> u64 {
        self.sequences.count(length).saturating_mul(self.timings[length - 1].count())
    }

    fn cases_of(&self, length: usize) -> u64 {
        self.schedules_of(length).saturating_mul(self.bounds.grids[length - 1].runs.into())
    }

    /// Returns the test case with the number `seed`. Numbers past the last test case repeat the
    /// schedules with further seeds.
    pub(super) fn case(&self, seed: Seed, profile: &Profile) -> TestCase {
        let (mut index, mut length) = (seed.0 % self.cases(), 1);
        while index >= self.cases_of(length) {
            index -= self.cases_of(length);
            length += 1;
        }
        let (schedule, sequences) =
            (index % self.schedules_of(length), self.sequences.count(length));
        let splits = self.sequences.get(length, schedule % sequences);
        let faults = splits.into_iter().map(|split| split.fault(&self.units)).collect();
        let (steps, end) = self.timings[length - 1].steps(schedule / sequences, faults);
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
