//! Aggregates the results of many test cases.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::coverage::RuleHit;
use crate::harm::{CaseHarm, HarmCount, HarmKind};
pub use crate::hits::Hits;
use crate::kind::{FaultKind, Kinds};
use crate::signature::Signature;
use crate::triage::FailureIndex;
use crate::trial::TrialResult;
use sim_engine::invariants::{Exemption, Invariant, WritesDone};
use sim_store::rng::Seed;

/// The combined results of a set of test cases. Merging is associative and commutative, so the
/// result does not depend on how the seeds were split or ordered.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// The number of test cases run.
    pub plans: u64,
    /// The number of test cases that used each fault kind.
    pub kinds: BTreeMap<FaultKind, u64>,
    /// Counts of acknowledged and lost writes.
    #[serde(default)]
    pub writes: WritesDone,
    #[serde(default)]
    pub served_twice: ServedTwice,
    /// How many times each protocol decision was made.
    #[serde(default)]
    pub reached: BTreeMap<RuleHit, u64>,
    /// How many times each invariant was checked.
    pub examined: BTreeMap<Invariant, u64>,
    /// The number of test cases that exercised each of the four properties.
    #[serde(default)]
    pub tested: BTreeMap<Invariant, u64>,
    /// The number of test cases in which each exemption applied.
    #[serde(default)]
    pub exemptions: BTreeMap<Exemption, u64>,
    #[serde(default)]
    pub harm: BTreeMap<HarmKind, HarmCount>,
    /// The error for each seed whose run on a real server or in an exhaustive search had no result.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub incomplete: BTreeMap<u64, String>,
    pub broken: BTreeMap<Signature, Hits>,
    /// The test cases in `broken`, grouped by their likely cause.
    #[serde(default)]
    pub failures: FailureIndex,
    /// The violations that only occur with the profile's rule overrides. Only older campaigns
    /// contain any.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub altered: BTreeMap<Signature, Hits>,
}

/// Statistics on test cases in which two masters served the same slots at once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServedTwice {
    pub plans: u64,
    /// The longest overlap, in microseconds.
    pub longest_us: u64,
}

impl ServedTwice {
    fn add(&mut self, other: ServedTwice) {
        self.plans += other.plans;
        self.longest_us = self.longest_us.max(other.longest_us);
    }
}

impl Tally {
    /// Records the result of one test case.
    pub fn add(&mut self, seed: Seed, kinds: Kinds, verdict: &TrialResult) {
        self.plans += 1;
        for kind in kinds.iter() {
            *self.kinds.entry(kind).or_default() += 1;
        }
        self.writes.add(verdict.report.writes());
        let longest_us = verdict.report.served_twice().0;
        self.served_twice.add(ServedTwice { plans: u64::from(longest_us > 0), longest_us });
        for (&hit, count) in &verdict.reached.0 {
            *self.reached.entry(hit).or_default() += count;
        }
        for invariant in Invariant::ALL {
            *self.examined.entry(invariant).or_default() += verdict.report.count(invariant);
        }
        for property in Invariant::PROPERTIES {
            *self.tested.entry(property).or_default() += verdict.report.count(property).min(1);
        }
        for exemption in verdict.report.exemptions() {
            *self.exemptions.entry(exemption).or_default() += 1;
        }
        for (kind, max) in HarmKind::of(&verdict.report) {
            self.count_harm(kind, HarmCount { cases: 1, max, seed: seed.0 });
        }
        let case = CaseHarm { seed: seed.0, harm: verdict.report.harm() };
        for signature in &verdict.broken {
            let hits = self.broken.entry(signature.clone()).or_default();
            hits.count_plan(kinds, seed);
            hits.worst = CaseHarm::worse([hits.worst, Some(case)]);
        }
    }

    fn count_harm(&mut self, kind: HarmKind, count: HarmCount) {
        self.harm.entry(kind).and_modify(|total| total.merge(count)).or_insert(count);
    }

    /// Records a test case that neither passed nor failed.
    pub fn add_incomplete(&mut self, seed: Seed, error: String) {
        self.plans += 1;
        self.incomplete.insert(seed.0, error);
        // An empty map would mean that the campaign predates the properties.
        for property in Invariant::PROPERTIES {
            self.tested.entry(property).or_default();
        }
    }

    pub fn merge(&mut self, other: &Tally) {
        self.incomplete.extend(other.incomplete.clone());
        self.plans += other.plans;
        for (&kind, count) in &other.kinds {
            *self.kinds.entry(kind).or_default() += count;
        }
        self.writes.add(&other.writes);
        self.served_twice.add(other.served_twice);
        for (&hit, count) in &other.reached {
            *self.reached.entry(hit).or_default() += count;
        }
        for (&invariant, count) in &other.examined {
            *self.examined.entry(invariant).or_default() += count;
        }
        for (&property, count) in &other.tested {
            *self.tested.entry(property).or_default() += count;
        }
        for (&exemption, count) in &other.exemptions {
            *self.exemptions.entry(exemption).or_default() += count;
        }
        for (&kind, &count) in &other.harm {
            self.count_harm(kind, count);
        }
        for (signature, hits) in &other.broken {
            self.broken.entry(signature.clone()).or_default().merge(hits);
        }
        self.failures.merge(&other.failures);
        for (signature, hits) in &other.altered {
            self.altered.entry(signature.clone()).or_default().merge(hits);
        }
    }

    /// Returns the invariants that no test case exercised.
    pub fn untested(&self) -> impl Iterator<Item = Invariant> {
        let count = |invariant| self.examined.get(&invariant).copied().unwrap_or(0);
        Invariant::ALL.into_iter().filter(move |&invariant| count(invariant) == 0)
    }
}
