//! Counts the test cases in which the user's cluster is down or loses writes, whether or not Redis
//! allows that.

mod example;

pub(crate) use example::{ExampleVerdict, ImpactExample, UnexplainedExample};

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::campaign::Campaign;
use crate::trial::LoggedTrial;
use crate::trial::impact::{self, ENDLESS, ImpactKind};
use sim_core::{Seed, Time};
use sim_scenario::plan::Plan;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ImpactStats {
    pub(crate) counts: BTreeMap<ImpactKind, ImpactCount>,
    /// The shrunk test cases. One is outdated if its seed is no longer the simplest.
    examples: BTreeMap<ImpactKind, ImpactExample>,
}

/// The test cases with one kind of harm.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ImpactCount {
    /// The number of test cases with each size.
    pub(crate) sizes: BTreeMap<u64, u64>,
    simplest: Simplicity,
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
        let mut stats = ImpactStats::default();
        for (kind, size) in impact::measure(plan, trial, trial.setup_end.unwrap_or(Time::ZERO)) {
            let simplest = Simplicity {
                has_lasting_fault: trial.has_lasting_fault,
                is_brief: kind == ImpactKind::Outage && size < timeout_ms,
                faults,
                seed: seed.0,
            };
            stats.counts.insert(kind, ImpactCount { sizes: [(size, 1)].into(), simplest });
        }
        stats
    }

    pub(super) fn merge(&mut self, other: &ImpactStats) {
        for (&kind, count) in &other.counts {
            let empty = || ImpactCount { sizes: BTreeMap::new(), simplest: count.simplest };
            let total = self.counts.entry(kind).or_insert_with(empty);
            total.simplest = total.simplest.min(count.simplest);
            for (&size, cases) in &count.sizes {
                *total.sizes.entry(size).or_default() += cases;
            }
        }
        for kind in ImpactKind::ALL {
            let is_current =
                |example: &&ImpactExample| Some(example.seed) == self.simplest_seed(kind);
            if let Some(example) = other.examples.get(&kind).filter(is_current) {
                self.examples.insert(kind, example.clone());
            }
        }
    }

    fn simplest_seed(&self, kind: ImpactKind) -> Option<u64> {
        Some(self.counts.get(&kind)?.simplest.seed)
    }

    pub(crate) fn example(&self, kind: ImpactKind) -> Option<&ImpactExample> {
        self.examples.get(&kind).filter(|example| Some(example.seed) == self.simplest_seed(kind))
    }

    /// Returns the kinds of harm that lack an example, each with the seed to shrink.
    pub(crate) fn missing_examples(&self) -> Vec<(ImpactKind, Seed)> {
        let missing = ImpactKind::ALL.into_iter().filter(|&kind| self.example(kind).is_none());
        missing.filter_map(|kind| Some((kind, Seed(self.simplest_seed(kind)?)))).collect()
    }

    pub(crate) fn set_example(&mut self, kind: ImpactKind, example: ImpactExample) {
        self.examples.insert(kind, example);
    }
}

impl ImpactCount {
    pub(crate) fn cases(&self) -> u64 {
        self.sizes.values().sum()
    }

    pub(crate) fn endless_cases(&self) -> u64 {
        self.sizes.get(&ENDLESS).copied().unwrap_or(0)
    }

    /// Returns the lower median and the maximum of the sizes that are not endless.
    pub(crate) fn median_and_worst(&self) -> Option<(u64, u64)> {
        let finite = || self.sizes.range(..ENDLESS);
        let (&worst, _) = finite().next_back()?;
        let mut left = (self.cases() - self.endless_cases()).div_ceil(2);
        for (&size, &cases) in finite() {
            if cases >= left {
                return Some((size, worst));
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
pub(crate) fn example_id(kind: ImpactKind, seed: u64) -> String {
    format!("{seed}-{}", kind.name())
}

/// Parses an argument of `--show` that names the example of a kind of harm.
#[must_use]
pub fn parse_example_id(id: &str) -> Option<(ImpactKind, Seed)> {
    let (seed, name) = id.split_once('-')?;
    let kind = ImpactKind::ALL.into_iter().find(|kind| kind.name() == name)?;
    Some((kind, Seed(seed.parse().ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(sizes: &[(u64, u64)]) -> ImpactCount {
        let simplest = Simplicity { has_lasting_fault: false, is_brief: false, faults: 1, seed: 0 };
        ImpactCount { sizes: sizes.iter().copied().collect(), simplest }
    }

    #[test]
    fn the_median_leaves_out_endless_outages() {
        assert_eq!(count(&[(1, 1), (5, 1), (9, 1)]).median_and_worst(), Some((5, 9)));
        assert_eq!(count(&[(1, 2), (9, 2), (ENDLESS, 7)]).median_and_worst(), Some((1, 9)));
        assert_eq!(count(&[(ENDLESS, 7)]).median_and_worst(), None);
    }
}
