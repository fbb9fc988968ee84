//! Aggregates the results of many test cases.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::campaign::exposure::Exposure;
use crate::campaign::failed_step::UncheckedFailure;
use crate::campaign::own_harm::OwnLoss;
use crate::campaign::procedure::WrittenRuns;
pub use crate::causes::hits::Hits;
use crate::causes::triage::FailureIndex;
use crate::faults::kind::{FaultKind, Kinds};
use crate::trial::coverage::{BlindSpots, RuleHit};
use crate::trial::harm::{CaseHarm, HarmCount, HarmKind};
use crate::trial::signature::Signature;
use crate::trial::{ClientFigures, TrialResult};
use sim_engine::invariants::{Exemption, Invariant, WriteTotals};
use sim_store::rng::Seed;

/// The combined results of a set of test cases. Merging is associative and commutative, so the
/// result does not depend on how the seeds were split or ordered.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// The number of test cases run.
    pub plans: u64,
    /// The number of test cases that violated an invariant or broke a promise. Older campaigns lack it.
    #[serde(default)]
    pub failing: u64,
    /// The number of test cases that broke a promise.
    #[serde(default)]
    pub breaking_promises: u64,
    /// The results for each `expect` step of the base scenario.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub promises: BTreeMap<String, PromiseCount>,
    /// The number of test cases that used each fault kind.
    pub kinds: BTreeMap<FaultKind, u64>,
    /// Counts of acknowledged and lost writes.
    #[serde(default)]
    pub writes: WriteTotals,
    #[serde(default)]
    pub served_twice: ServedTwice,
    /// How many times each protocol decision was made.
    #[serde(default)]
    pub reached: BTreeMap<RuleHit, u64>,
    /// `None` in older campaigns. See [`Tally::blind_spots`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unobserved: Option<BlindSpots>,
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
    /// The error for each seed whose run was aborted.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub incomplete: BTreeMap<u64, String>,
    pub broken: BTreeMap<Signature, Hits>,
    /// The test cases in `broken`, grouped by their triggers.
    #[serde(default)]
    pub failures: FailureIndex,
    /// The test cases in `broken` that seem to need a defect or a rule override.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub altered: BTreeMap<Signature, Hits>,
    /// The duration of the longest temporary fault, in microseconds. Older campaigns lack it.
    #[serde(default)]
    pub longest_fault_us: u64,
    /// The result of each seed. Only a search of failure domains keeps these.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub cases: BTreeMap<u64, CaseOutcome>,
    /// The results of the faults during the script, which follow all other test cases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exposure: Option<Exposure>,
    /// The results of a procedure as written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written: Option<WrittenRuns>,
    /// The first step of the script that fails without a check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_step: Option<UncheckedFailure>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CaseOutcome {
    pub promises: BTreeMap<String, PromiseCount>,
    /// `None` if no workload was audited.
    pub clients: Option<ClientFigures>,
    /// Whether some slot is not served at the end.
    pub is_down: bool,
    /// Whether no master serves some slot at the moment when a partial cut heals.
    #[serde(default)]
    pub awaits_heal: bool,
    /// Whether the wait for a redis-cli in the background has timed out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub redis_cli_hangs: bool,
    /// The longest time for which no master served some slot. Older campaigns lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub longest_downtime_ms: Option<u64>,
    /// Whether the figures leave out an outage or a loss from before the fault.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_earlier_harm: bool,
    /// Whether an outage was already in progress when the fault began.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub starts_down: bool,
}

/// The numbers of test cases in which a promise held and failed. The others did not test it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PromiseCount {
    pub held: u64,
    pub failed: u64,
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

fn add_counts<K: Copy + Ord>(totals: &mut BTreeMap<K, u64>, counts: &BTreeMap<K, u64>) {
    for (&key, count) in counts {
        *totals.entry(key).or_default() += count;
    }
}

impl Tally {
    /// Returns the data that a procedure loses without any fault.
    pub(crate) fn own_loss(&self) -> Option<&OwnLoss> {
        self.written.as_ref()?.harm.as_ref()?.loss.as_ref()
    }

    /// Records the result of one test case.
    pub fn add(&mut self, seed: Seed, kinds: Kinds, verdict: &TrialResult) {
        let report = &verdict.report;
        self.unobserved = Some(self.blind_spots().union(BlindSpots::of(report)));
        self.plans += 1;
        self.failing += u64::from(!verdict.broken.is_empty());

        // Coverage of faults, protocol decisions and checks.
        for kind in kinds.iter() {
            *self.kinds.entry(kind).or_default() += 1;
        }
        add_counts(&mut self.reached, &verdict.reached.0);
        for invariant in Invariant::ALL {
            *self.examined.entry(invariant).or_default() += report.count(invariant);
        }
        for property in Invariant::PROPERTIES {
            let was_tested = report.count(property) > 0;
            *self.tested.entry(property).or_default() += u64::from(was_tested);
        }
        for exemption in report.exemptions() {
            *self.exemptions.entry(exemption).or_default() += 1;
        }

        // Harm counts whether or not it violates an invariant.
        self.writes.add(report.writes());
        let longest_us = report.dual_master_time().0;
        if longest_us > 0 {
            self.served_twice.add(ServedTwice { plans: 1, longest_us });
        }
        for (kind, size) in HarmKind::of(report) {
            self.count_harm(kind, HarmCount { cases: 1, max: size, seed: seed.0 });
        }

        let case = CaseHarm { seed: seed.0, harm: report.harm() };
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
        if self.unobserved.is_some() || other.unobserved.is_some() {
            self.unobserved = Some(self.blind_spots().union(other.blind_spots()));
        }
        self.plans += other.plans;
        self.longest_fault_us = self.longest_fault_us.max(other.longest_fault_us);
        self.cases.extend(other.cases.clone());
        self.exposure = self.exposure.take().or_else(|| other.exposure.clone());
        self.written = self.written.take().or_else(|| other.written.clone());
        self.failed_step = self.failed_step.take().or_else(|| other.failed_step.clone());
        self.incomplete.extend(other.incomplete.clone());
        self.failing += other.failing;
        self.breaking_promises += other.breaking_promises;
        for (promise, count) in &other.promises {
            let total = self.promises.entry(promise.clone()).or_default();
            total.held += count.held;
            total.failed += count.failed;
        }

        add_counts(&mut self.kinds, &other.kinds);
        add_counts(&mut self.reached, &other.reached);
        add_counts(&mut self.examined, &other.examined);
        add_counts(&mut self.tested, &other.tested);
        add_counts(&mut self.exemptions, &other.exemptions);

        self.writes.add(&other.writes);
        self.served_twice.add(other.served_twice);
        for (&kind, &count) in &other.harm {
            self.count_harm(kind, count);
        }

        self.failures.merge(&other.failures);
        for (signature, hits) in &other.broken {
            self.broken.entry(signature.clone()).or_default().merge(hits);
        }
        for (signature, hits) in &other.altered {
            self.altered.entry(signature.clone()).or_default().merge(hits);
        }
    }

    /// Returns the parts of the protocol for which a count of zero proves nothing.
    #[must_use]
    pub fn blind_spots(&self) -> BlindSpots {
        if let Some(spots) = &self.unobserved {
            return spots.clone();
        }
        // Older campaigns on real servers have results, but no decisions.
        if self.reached.is_empty() && !self.examined.is_empty() {
            return BlindSpots::whole_protocol();
        }
        BlindSpots::default()
    }

    /// Returns the invariants that no test case exercised.
    pub fn untested(&self) -> impl Iterator<Item = Invariant> {
        let count = |invariant| self.examined.get(&invariant).copied().unwrap_or(0);
        Invariant::ALL.into_iter().filter(move |&invariant| count(invariant) == 0)
    }
}
