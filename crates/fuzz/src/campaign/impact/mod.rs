//! Counts the test cases in which the user's cluster is down or loses writes, whether or not Redis
//! allows that.

pub(crate) mod by_fault;
mod example;
mod threshold;

pub(crate) use example::{ExampleVerdict, ImpactExample, RemedyEffect, UnexplainedExample};
pub(crate) use threshold::{Threshold, Thresholds};

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::campaign::Campaign;
use crate::campaign::impact::by_fault::HarmByFault;
use crate::trial::LoggedTrial;
use crate::trial::impact::{self, ENDLESS, ImpactKind};
use sim_core::{Seed, SharedSort, Time};
use sim_scenario::plan::Plan;

/// The most test cases with one kind of harm on which a remedy is measured.
const FIRST_SEEDS_MAX: usize = 300;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ImpactStats {
    pub(crate) counts: BTreeMap<ImpactKind, ImpactCount>,
    #[serde(default)]
    pub(crate) by_fault: HarmByFault,
    /// The shrunk test cases. One is outdated if its seed is no longer the simplest.
    examples: BTreeMap<ImpactKind, ImpactExample>,
    #[serde(default)]
    pub(crate) thresholds: Option<Thresholds>,
}

/// The test cases with one kind of harm.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ImpactCount {
    /// The number of test cases with each size.
    pub(crate) sizes: BTreeMap<u64, u64>,
    /// The lowest seed with each size.
    #[serde(default)]
    seeds_by_size: BTreeMap<u64, u64>,
    /// The lowest seeds of all.
    #[serde(default)]
    pub(crate) first_seeds: BTreeSet<u64>,
    simplest: Simplicity,
}

/// The size of the harm in one test case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Figure {
    pub(crate) size: u64,
    pub(crate) seed: Option<u64>,
}

/// Orders test cases by how well they serve as an example. The least is the best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Simplicity {
    has_lasting_fault: bool,
    /// Whether an outage is shorter than the node timeout, and so has no failover to show.
    is_brief: bool,
    faults: usize,
    seed: u64,
}

impl ImpactStats {
    pub(super) fn of_case(seed: Seed, plan: &Plan, trial: &LoggedTrial, timeout_ms: u64) -> Self {
        let faults = plan.steps.iter().filter(|planned| planned.after.is_some()).count();
        let impacts = impact::measure(plan, trial, trial.setup_end.unwrap_or(Time::ZERO));
        let by_fault = HarmByFault::of_case(plan, &impacts);

        let mut counts = BTreeMap::new();
        for (kind, size) in impacts {
            let simplest = Simplicity {
                has_lasting_fault: trial.has_lasting_fault,
                is_brief: kind == ImpactKind::Outage && size < timeout_ms,
                faults,
                seed: seed.0,
            };
            let count = ImpactCount {
                sizes: [(size, 1)].into(),
                seeds_by_size: [(size, seed.0)].into(),
                first_seeds: [seed.0].into(),
                simplest,
            };
            counts.insert(kind, count);
        }
        ImpactStats { counts, by_fault, ..ImpactStats::default() }
    }

    pub(super) fn merge(&mut self, other: &ImpactStats) {
        for (kind, count) in &other.counts {
            let total = self.counts.entry(kind.clone());
            total.and_modify(|total| total.merge(count)).or_insert_with(|| count.clone());
        }
        self.by_fault.merge(&other.by_fault);
        for (kind, example) in &other.examples {
            if Some(example.seed) == self.simplest_seed(kind) {
                self.examples.insert(kind.clone(), example.clone());
            }
        }
        self.thresholds = self.thresholds.take().or_else(|| other.thresholds.clone());
    }

    pub(crate) fn cases(&self, kind: &ImpactKind) -> u64 {
        self.counts.get(kind).map_or(0, ImpactCount::cases)
    }

    /// Returns the kinds of harm that have occurred, the worst first. Of the outages that never end, the
    /// more frequent come first.
    pub(crate) fn kinds(&self) -> Vec<&ImpactKind> {
        let mut kinds = Vec::from_iter(self.counts.keys());
        let endless = kinds.partition_point(|kind| matches!(kind, ImpactKind::Endless(_)));
        kinds[..endless].shared_sort_by_key(|kind| std::cmp::Reverse(self.cases(kind)));
        kinds
    }

    /// Returns the two worst kinds of harm, whose examples the default report shows. At most one of them
    /// is an endless outage.
    pub(crate) fn leading_kinds(&self) -> Vec<&ImpactKind> {
        let mut kinds = self.kinds();
        kinds.dedup_by_key(|kind| kind.name());
        kinds.retain(|&kind| *kind != ImpactKind::LingeringOutage);
        kinds.truncate(2);
        kinds
    }

    pub(crate) fn simplest_seed(&self, kind: &ImpactKind) -> Option<u64> {
        Some(self.counts.get(kind)?.simplest.seed)
    }

    pub(crate) fn example(&self, kind: &ImpactKind) -> Option<&ImpactExample> {
        self.examples.get(kind).filter(|example| Some(example.seed) == self.simplest_seed(kind))
    }

    /// Returns true if the example is missing, or if test cases have been added since its remedy was
    /// measured.
    pub(crate) fn needs_example(&self, kind: &ImpactKind) -> bool {
        let seeds = self.counts[kind].first_seeds.len() as u64;
        let is_outdated = |effect: RemedyEffect| effect.tried != seeds;
        self.example(kind).is_none_or(|example| example.remedy_effect.is_some_and(is_outdated))
    }

    pub(crate) fn set_example(&mut self, kind: ImpactKind, example: ImpactExample) {
        self.examples.insert(kind, example);
    }

    /// Returns the seeds of the figures that a report prints.
    pub(crate) fn named_seeds(&self) -> impl Iterator<Item = u64> {
        self.counts.values().flat_map(|count| {
            let figures = count.median_and_worst().into_iter().flatten();
            figures.filter_map(|figure| figure.seed).chain([count.simplest.seed])
        })
    }
}

impl ImpactCount {
    fn merge(&mut self, other: &ImpactCount) {
        self.simplest = self.simplest.min(other.simplest);
        for (&size, cases) in &other.sizes {
            *self.sizes.entry(size).or_default() += cases;
        }
        for (&size, &seed) in &other.seeds_by_size {
            let lowest = self.seeds_by_size.entry(size).or_insert(seed);
            *lowest = seed.min(*lowest);
        }
        self.first_seeds.extend(&other.first_seeds);
        while self.first_seeds.len() > FIRST_SEEDS_MAX {
            self.first_seeds.pop_last();
        }
    }

    pub(crate) fn cases(&self) -> u64 {
        self.sizes.values().sum()
    }

    pub(crate) fn endless_cases(&self) -> u64 {
        self.sizes.get(&ENDLESS).copied().unwrap_or(0)
    }

    /// Returns the lower median and the maximum of the sizes that are not endless.
    pub(crate) fn median_and_worst(&self) -> Option<[Figure; 2]> {
        let figure = |size| Figure { size, seed: self.seeds_by_size.get(&size).copied() };
        let finite = || self.sizes.range(..ENDLESS);
        let (&worst, _) = finite().next_back()?;
        let mut left = (self.cases() - self.endless_cases()).div_ceil(2);
        for (&size, &cases) in finite() {
            if cases >= left {
                return Some([figure(size), figure(worst)]);
            }
            left -= cases;
        }
        unreachable!("the sizes add up to the number of test cases")
    }
}

impl Campaign {
    /// Returns true for a random or exhaustive search of the user's own cluster.
    #[must_use]
    pub fn measures_impact(&self) -> bool {
        self.base.is_some() && !self.profile.is_survival()
    }
}

/// Returns the argument of `--show` for an example.
pub(crate) fn example_id(kind: &ImpactKind, seed: u64) -> String {
    format!("{seed}-{}", kind.name())
}

/// Parses an argument of `--show` that names an example, into the name of its harm and its seed.
#[must_use]
pub fn parse_example_id(id: &str) -> Option<(&str, Seed)> {
    let (seed, name) = id.split_once('-')?;
    let mut kinds = ImpactKind::FIXED.into_iter().chain([ImpactKind::Endless(String::new())]);
    kinds.any(|kind| kind.name() == name).then_some((name, Seed(seed.parse().ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the count of test cases whose seeds are the indices of `sizes`.
    fn count(sizes: &[u64]) -> ImpactCount {
        let mut counts = (0..).zip(sizes).map(|(seed, &size)| ImpactCount {
            sizes: [(size, 1)].into(),
            seeds_by_size: [(size, seed)].into(),
            first_seeds: [seed].into(),
            simplest: Simplicity { has_lasting_fault: false, is_brief: false, faults: 1, seed },
        });
        let mut total = counts.next().unwrap();
        counts.for_each(|count| total.merge(&count));
        total
    }

    #[test]
    fn the_median_leaves_out_endless_outages() {
        let figures = |sizes| {
            Some(count(sizes).median_and_worst()?.map(|figure| (figure.size, figure.seed.unwrap())))
        };
        assert_eq!(figures(&[9, 1, 5]), Some([(5, 2), (9, 0)]));
        assert_eq!(figures(&[ENDLESS, 1, 1, 9, 9, ENDLESS]), Some([(1, 1), (9, 3)]));
        assert_eq!(figures(&[ENDLESS]), None);
    }
}
