//! Aggregates the results of many test cases.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::campaign::comparison::Comparison;
use crate::campaign::comparison::weakness::Weakness;
use crate::campaign::existing_keys::ExistingKeyResults;
use crate::campaign::exposure::ExposureResults;
use crate::campaign::failed_step::UncheckedFailure;
use crate::campaign::fault_free_harm::{FaultFreeLoss, LongOutage};
use crate::campaign::impact::ImpactStats;
use crate::campaign::procedure::FaultFreeRuns;
use crate::campaign::unknowns::UnknownFacts;
pub use crate::causes::failing_cases::FailingCases;
use crate::causes::triage::FailureIndex;
use crate::faults::kind::{FaultKind, FaultKindSet};
use crate::trial::coverage::{BlindSpots, CoveragePoint};
use crate::trial::differences::DifferenceNames;
use crate::trial::harm::{CaseHarm, HarmCount, HarmKind};
use crate::trial::replicas::UnsyncedReplica;
use crate::trial::signature::Signature;
use crate::trial::{ClientImpact, TrialResult};
use sim_core::Seed;
use sim_engine::{Exemption, Invariant, WriteTotals};
use sim_node::KnownDifference;

/// The combined results of a set of test cases. Merging is associative and commutative, so the
/// result does not depend on how the seeds were split or ordered.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CampaignStats {
    /// The number of test cases run.
    #[serde(rename = "plans")]
    pub case_count: u64,
    /// The number of test cases that violated an invariant or broke a promise. Older campaigns lack it.
    #[serde(default)]
    #[serde(rename = "failing")]
    pub failed_cases: u64,
    /// The number of test cases that broke a promise.
    #[serde(default)]
    #[serde(rename = "breaking_promises")]
    pub failed_expectations: u64,
    /// The results for each `expect` step of the base scenario.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub promises: BTreeMap<String, PromiseCount>,
    /// The number of test cases that used each fault kind.
    #[serde(rename = "kinds")]
    pub fault_kinds: BTreeMap<FaultKind, u64>,
    /// Counts of acknowledged and lost writes.
    #[serde(default)]
    pub writes: WriteTotals,
    #[serde(default)]
    #[serde(rename = "served_twice")]
    pub dual_masters: DualMasterStats,
    /// How many times each protocol decision was made.
    #[serde(default)]
    #[serde(rename = "reached")]
    pub coverage: BTreeMap<CoveragePoint, u64>,
    /// `None` until a test case has run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "unobserved")]
    pub recorded_blind_spots: Option<BlindSpots>,
    /// How many times each invariant was checked.
    #[serde(rename = "examined")]
    pub invariant_checks: BTreeMap<Invariant, u64>,
    /// The number of test cases that exercised each of the four properties.
    #[serde(default)]
    #[serde(rename = "tested")]
    pub property_cases: BTreeMap<Invariant, u64>,
    /// The number of test cases in which each exemption applied.
    #[serde(default)]
    pub exemptions: BTreeMap<Exemption, u64>,
    #[serde(default)]
    pub harm: BTreeMap<HarmKind, HarmCount>,
    /// The harm to clients. Only a random or exhaustive search of the user's cluster has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) impact: Option<ImpactStats>,
    /// The error for each seed whose run was aborted.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(rename = "incomplete")]
    pub incomplete_cases: BTreeMap<u64, String>,
    #[serde(rename = "broken")]
    pub violations: BTreeMap<Signature, FailingCases>,
    /// The test cases in `broken`, grouped by their triggers.
    #[serde(default)]
    pub failures: FailureIndex,
    /// The test cases in `broken` that seem to need a defect or a rule override.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(rename = "altered")]
    pub needing_overrides: BTreeMap<Signature, FailingCases>,
    /// The duration of the longest temporary fault, in microseconds. Older campaigns lack it.
    #[serde(default)]
    pub longest_fault_us: u64,
    /// The result of each seed. Only a search of failure domains keeps these.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(rename = "cases")]
    pub case_results: BTreeMap<u64, SurvivalCaseResult>,
    /// The results of the faults during the script, which follow all other test cases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exposure: Option<ExposureResults>,
    /// The results of a procedure as written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "written")]
    pub fault_free_runs: Option<FaultFreeRuns>,
    /// The differences between the clusters before and after a procedure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) comparison: Option<Comparison>,
    /// The first step of the script that fails without a check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_step: Option<UncheckedFailure>,
    /// The results of the script on a cluster that already has keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) existing_keys: Option<ExistingKeyResults>,
    #[serde(default, skip_serializing_if = "UnknownFacts::is_empty")]
    pub(crate) unknowns: UnknownFacts,
    /// Whether `auto-wait` has added waits to the script.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_automatic_waits: bool,
    /// The known differences that the test cases, or the script as written, have reached.
    #[serde(default, skip_serializing_if = "DifferenceNames::is_empty")]
    pub(crate) differences: DifferenceNames,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SurvivalCaseResult {
    pub(crate) promises: BTreeMap<String, PromiseCount>,
    /// `None` if no workload was audited.
    pub(crate) clients: Option<ClientImpact>,
    /// Whether some slot is not served at the end, or WAIT confirms no write to it.
    pub(crate) is_down: bool,
    /// A sentence on the reason, if only the latter is true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) wait_reason: Option<String>,
    /// Whether the cluster may still have recovered from that by itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_undecided: bool,
    /// The slots that are down at the end, or else for most of the longest outage. Older campaigns lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) slots_down: Option<u16>,
    /// Whether the majority side has an outage at the moment when a partial cut heals.
    #[serde(default)]
    #[serde(rename = "awaits_heal")]
    pub(crate) is_down_at_heal: bool,
    /// Whether the wait for a redis-cli in the background has timed out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "redis_cli_hangs")]
    pub(crate) has_cli_hang: bool,
    /// The longest outage on the majority side. Older campaigns lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) longest_downtime_ms: Option<u64>,
    /// Whether the figures leave out an outage or a loss from before the fault.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "has_earlier_harm")]
    pub(crate) has_harm_before_fault: bool,
    /// Whether an outage was already in progress when the fault began.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "starts_down")]
    pub(crate) was_down_before_fault: bool,
    /// A replica that has not synced by the end. Only a restart without a procedure has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) unsynced_replica: Option<UnsyncedReplica>,
    /// Only a test case after a procedure has these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) weaknesses: Vec<Weakness>,
}

impl SurvivalCaseResult {
    pub(crate) fn is_unserved(&self) -> bool {
        self.is_down && self.wait_reason.is_none()
    }

    pub(crate) fn is_stuck(&self) -> bool {
        self.is_down && !self.is_undecided
    }
}

/// The numbers of test cases in which a promise held and failed. The others did not test it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PromiseCount {
    #[serde(rename = "held")]
    pub passed: u64,
    pub(crate) failed: u64,
}

/// Statistics on test cases in which two masters served the same slots at once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DualMasterStats {
    #[serde(rename = "plans")]
    pub(crate) cases: u64,
    /// The longest overlap, in microseconds.
    pub(crate) longest_us: u64,
}

impl DualMasterStats {
    fn add(&mut self, other: DualMasterStats) {
        self.cases += other.cases;
        self.longest_us = self.longest_us.max(other.longest_us);
    }
}

fn add_counts<K: Copy + Ord>(totals: &mut BTreeMap<K, u64>, counts: &BTreeMap<K, u64>) {
    for (&key, count) in counts {
        *totals.entry(key).or_default() += count;
    }
}

impl CampaignStats {
    /// Returns the data that the script loses as written, without any generated fault.
    pub(crate) fn script_loss(&self) -> Option<&FaultFreeLoss> {
        let existing = self.existing_keys.as_ref().and_then(|results| results.loss.as_ref());
        existing.or_else(|| self.fault_free_runs.as_ref()?.harm.as_ref()?.loss.as_ref())
    }

    /// Returns the first step that fails without a check, with or without existing keys.
    pub(crate) fn unchecked_failure(&self) -> Option<&UncheckedFailure> {
        self.failure_with_keys().map(|(failure, _)| failure).or(self.failed_step.as_ref())
    }

    /// Returns that step and the seed of its run, if it needs the existing keys.
    pub(crate) fn failure_with_keys(&self) -> Option<&(UncheckedFailure, u64)> {
        let with_keys = self.existing_keys.as_ref()?.failed_step.as_ref()?;
        let is_first = self.failed_step.as_ref().is_none_or(|other| with_keys.0.line < other.line);
        is_first.then_some(with_keys)
    }

    /// Returns the longest outage of the script as written, if it outlasts the node timeout.
    pub(crate) fn long_outage(&self) -> Option<&LongOutage> {
        self.fault_free_runs.as_ref()?.harm.as_ref()?.long_outage.as_ref()
    }

    pub(crate) fn has_endless_outage(&self) -> bool {
        self.long_outage().is_some_and(|outage| outage.last_line.is_none())
    }

    /// Returns true if the script is down for longer than the node timeout, and no promise allows that.
    pub(crate) fn has_unplanned_outage(&self) -> bool {
        self.long_outage().is_some_and(|outage| outage.is_unplanned)
    }

    /// Returns the first test case in which a replica does not sync after a restart.
    pub(crate) fn first_unsynced_replica(&self) -> Option<(u64, &UnsyncedReplica)> {
        let mut cases = self.case_results.iter();
        cases.find_map(|(&seed, case)| Some((seed, case.unsynced_replica.as_ref()?)))
    }

    pub(crate) fn has_failed_restart(&self) -> bool {
        self.first_unsynced_replica().is_some()
            || self.fault_free_runs.iter().any(|runs| runs.unsaved_settings.is_some())
    }

    /// Returns the known differences from real servers that any phase has reached.
    pub(crate) fn known_differences(&self) -> Vec<KnownDifference> {
        let mut phases = vec![&self.differences];
        phases.extend(self.existing_keys.as_ref().map(|results| &results.differences));
        phases.extend(self.exposure.as_ref().map(|results| &results.differences));
        DifferenceNames::union(phases).known()
    }

    /// Records the result of one test case.
    pub(crate) fn add(&mut self, seed: Seed, kinds: FaultKindSet, verdict: &TrialResult) {
        let report = &verdict.report;
        self.recorded_blind_spots = Some(self.blind_spots().union(BlindSpots::of(report)));
        self.case_count += 1;
        self.failed_cases += u64::from(!verdict.violations.is_empty());
        self.differences.merge(&verdict.differences);

        // Coverage of faults, protocol decisions and checks.
        for kind in kinds.iter() {
            *self.fault_kinds.entry(kind).or_default() += 1;
        }
        add_counts(&mut self.coverage, &verdict.coverage.0);
        for invariant in Invariant::ALL {
            *self.invariant_checks.entry(invariant).or_default() += report.count(invariant);
        }
        for property in Invariant::PROPERTIES {
            let was_tested = report.count(property) > 0;
            *self.property_cases.entry(property).or_default() += u64::from(was_tested);
        }
        for exemption in report.exemptions() {
            *self.exemptions.entry(exemption).or_default() += 1;
        }

        // Harm counts whether or not it violates an invariant.
        self.writes.add(report.writes());
        let longest_us = report.dual_master_time().0;
        if longest_us > 0 {
            self.dual_masters.add(DualMasterStats { cases: 1, longest_us });
        }
        for (kind, size) in HarmKind::of(report) {
            self.count_harm(kind, HarmCount { cases: 1, max: size, worst_seed: seed.0 });
        }

        let case = CaseHarm { seed: seed.0, harm: report.harm() };
        for signature in &verdict.violations {
            let failing_cases = self.violations.entry(signature.clone()).or_default();
            failing_cases.record_case(kinds, seed);
            failing_cases.worst = CaseHarm::worse([failing_cases.worst, Some(case)]);
        }
    }

    fn count_harm(&mut self, kind: HarmKind, count: HarmCount) {
        self.harm.entry(kind).and_modify(|total| total.merge(count)).or_insert(count);
    }

    /// Records a test case that neither passed nor failed.
    pub(crate) fn add_incomplete(&mut self, seed: Seed, error: String) {
        self.case_count += 1;
        self.incomplete_cases.insert(seed.0, error);
        // An empty map would mean that the campaign predates the properties.
        for property in Invariant::PROPERTIES {
            self.property_cases.entry(property).or_default();
        }
    }

    pub fn merge(&mut self, other: &CampaignStats) {
        if self.recorded_blind_spots.is_some() || other.recorded_blind_spots.is_some() {
            self.recorded_blind_spots = Some(self.blind_spots().union(other.blind_spots()));
        }
        self.case_count += other.case_count;
        self.longest_fault_us = self.longest_fault_us.max(other.longest_fault_us);
        self.case_results.extend(other.case_results.clone());
        self.exposure = self.exposure.take().or_else(|| other.exposure.clone());
        self.fault_free_runs =
            self.fault_free_runs.take().or_else(|| other.fault_free_runs.clone());
        self.comparison = self.comparison.take().or_else(|| other.comparison.clone());
        self.failed_step = self.failed_step.take().or_else(|| other.failed_step.clone());
        self.existing_keys = self.existing_keys.take().or_else(|| other.existing_keys.clone());
        if self.unknowns.is_empty() {
            self.unknowns = other.unknowns.clone();
        }
        self.has_automatic_waits |= other.has_automatic_waits;
        self.differences.merge(&other.differences);
        self.incomplete_cases.extend(other.incomplete_cases.clone());
        self.failed_cases += other.failed_cases;
        self.failed_expectations += other.failed_expectations;
        for (promise, count) in &other.promises {
            let total = self.promises.entry(promise.clone()).or_default();
            total.passed += count.passed;
            total.failed += count.failed;
        }

        add_counts(&mut self.fault_kinds, &other.fault_kinds);
        add_counts(&mut self.coverage, &other.coverage);
        add_counts(&mut self.invariant_checks, &other.invariant_checks);
        add_counts(&mut self.property_cases, &other.property_cases);
        add_counts(&mut self.exemptions, &other.exemptions);

        self.writes.add(&other.writes);
        self.dual_masters.add(other.dual_masters);
        for (&kind, &count) in &other.harm {
            self.count_harm(kind, count);
        }

        if let Some(impact) = &other.impact {
            self.impact.get_or_insert_default().merge(impact);
        }

        self.failures.merge(&other.failures);
        for (signature, failing_cases) in &other.violations {
            self.violations.entry(signature.clone()).or_default().merge(failing_cases);
        }
        for (signature, failing_cases) in &other.needing_overrides {
            self.needing_overrides.entry(signature.clone()).or_default().merge(failing_cases);
        }
    }

    /// Returns the parts of the protocol for which a count of zero proves nothing.
    #[must_use]
    pub(crate) fn blind_spots(&self) -> BlindSpots {
        self.recorded_blind_spots.clone().unwrap_or_default()
    }

    /// Returns the invariants that no test case exercised.
    pub fn untested_invariants(&self) -> impl Iterator<Item = Invariant> {
        let count = |invariant| self.invariant_checks.get(&invariant).copied().unwrap_or(0);
        Invariant::ALL.into_iter().filter(move |&invariant| count(invariant) == 0)
    }
}
