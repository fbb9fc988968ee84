//! Summarises the test cases that fail in the same way.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::faults::kind::FaultKindSet;
use crate::trial::harm::CaseHarm;
use sim_core::{Seed, SharedSort};

/// The test cases that triggered a given signature.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailingCases {
    pub count: u64,
    /// The lowest seed for each minimal set of fault kinds. Supersets are discarded, on the
    /// assumption that their extra fault kinds are irrelevant.
    #[serde(rename = "simplest")]
    pub seeds_by_fault_kinds: BTreeMap<FaultKindSet, u64>,
    /// The lowest failing seed. Missing in campaigns written by older builds.
    #[serde(default)]
    #[serde(rename = "first")]
    pub first_seed: Option<u64>,
    /// The most harmful test case. Missing in campaigns written by older builds.
    #[serde(default)]
    pub worst: Option<CaseHarm>,
}

impl FailingCases {
    pub(crate) fn record_case(&mut self, kinds: FaultKindSet, seed: Seed) {
        self.count += 1;
        self.update_first_seed(Some(seed.0));
        self.add(kinds, seed.0);
    }

    pub(crate) fn merge(&mut self, other: &FailingCases) {
        self.count += other.count;
        self.update_first_seed(other.first_seed);
        self.worst = CaseHarm::worse([self.worst, other.worst]);
        for (&kinds, &seed) in &other.seeds_by_fault_kinds {
            self.add(kinds, seed);
        }
    }

    fn update_first_seed(&mut self, seed: Option<u64>) {
        self.first_seed = [self.first_seed, seed].into_iter().flatten().min();
    }

    fn add(&mut self, kinds: FaultKindSet, seed: u64) {
        let lowest_seed = self.seeds_by_fault_kinds.entry(kinds).or_insert(seed);
        *lowest_seed = seed.min(*lowest_seed);

        // Discard each set that is a proper superset of another.
        let sets: Vec<FaultKindSet> = self.seeds_by_fault_kinds.keys().copied().collect();
        self.seeds_by_fault_kinds
            .retain(|&set, _| !sets.iter().any(|&other| other != set && set.is_superset(other)));
    }

    /// Returns the simplest test cases, sorted by the number of fault kinds and then by seed.
    #[must_use]
    pub(crate) fn simplest_cases(&self) -> Vec<(FaultKindSet, Seed)> {
        let mut all: Vec<(FaultKindSet, Seed)> =
            self.seeds_by_fault_kinds.iter().map(|(&kinds, &seed)| (kinds, Seed(seed))).collect();
        all.shared_sort_by_key(|(kinds, seed)| (kinds.len(), seed.0));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::kind::FaultKind;

    const KILL: [FaultKind; 1] = [FaultKind::Kill];
    const TWO: [FaultKind; 2] = [FaultKind::Kill, FaultKind::Reshard];
    const OTHER: [FaultKind; 2] = [FaultKind::Pause, FaultKind::Reshard];

    fn hits(all: &[(&[FaultKind], u64)]) -> FailingCases {
        let mut cases = FailingCases::default();
        for (kinds, seed) in all {
            cases.add(kinds.iter().copied().collect(), *seed);
        }
        cases
    }

    #[test]
    fn simplest_cases_do_not_depend_on_order() {
        let all: [(&[FaultKind], u64); 4] = [(&TWO, 1), (&KILL, 9), (&OTHER, 5), (&KILL, 7)];
        let expected =
            [(KILL.into_iter().collect(), Seed(7)), (OTHER.into_iter().collect(), Seed(5))];
        assert_eq!(hits(&all).simplest_cases(), expected);
        let mut reversed = all;
        reversed.reverse();
        assert_eq!(hits(&reversed), hits(&all));
    }
}
