//! Remembers the facts about findings that take further runs to establish.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use crate::Signature;
use crate::base::promises::concerns_availability;
use crate::campaign::{Campaign, FailingCase, Finding};
use crate::causes::known::KnownIssue;
use crate::causes::{ExperimentResults, ViolationCause, shortage};
use crate::trial;
use crate::trial::replay_result::ReplayResult;
use sim_core::Seed;
use sim_scenario::plan::{Plan, PlannedStep};

const STALE_CLIENTS: &str = "For most of the downtime another master served the slots, but the clients \
                             stayed with the old one (refresh-on-clusterdown).";

/// A cache that all reports of one campaign share.
#[derive(Debug, Default)]
pub struct ReplayCache {
    results_by_case: Mutex<BTreeMap<FailingCase, ReplayResult>>,
    results_by_seed: Mutex<BTreeMap<u64, ReplayResult>>,
    shortages: Mutex<BTreeMap<FailingCase, Option<String>>>,
    evidence: Mutex<BTreeMap<FailingCase, ExperimentResults>>,
}

impl ReplayCache {
    pub(super) fn replay_result(&self, finding: &Finding) -> ReplayResult {
        let in_model = cached(&self.results_by_case, finding.failing_case(), || {
            ReplayResult::of(&finding.shrunk.file)
        });
        if finding.shrunk.server_evidence.is_some() {
            // Only the network is certain to end in the same state on a real server.
            return ReplayResult {
                is_partitioned: in_model.is_partitioned,
                ..ReplayResult::default()
            };
        }
        in_model
    }

    pub(super) fn replay_result_for_seed(&self, campaign: &Campaign, seed: Seed) -> ReplayResult {
        cached(&self.results_by_seed, seed.0, || ReplayResult::of(&campaign.generate_case(seed)))
    }

    /// Returns the reason for a broken promise of service, if it lies in the cluster or its clients, so that
    /// the finding needs no bug.
    pub(super) fn outage_reason(&self, finding: &Finding) -> Option<String> {
        let shortage = cached(&self.shortages, finding.failing_case(), || {
            shortage::describe(&outage_plan(finding)?, finding.signature.promise()?)
        });
        shortage.or_else(|| self.has_stale_clients(finding).then(|| STALE_CLIENTS.to_owned()))
    }

    /// Returns true if a promise of service is broken because clients stay with a replaced master.
    fn has_stale_clients(&self, finding: &Finding) -> bool {
        let Some(plan) = outage_plan(finding) else { return false };
        let stays =
            plan.workloads.iter().any(|workload| !workload.settings.refreshes_on_clusterdown);
        let is_counter = |planned: &PlannedStep| {
            finding.signature.promise() == Some(&planned.text) && planned.step.is_about_workload()
        };
        stays
            && plan.steps.iter().any(is_counter)
            && self.replay_result(finding).is_served_elsewhere
    }

    /// Returns the known weaknesses that the report may name for a finding. It must not name an
    /// unconfirmed one if the failure needs no bug.
    pub(super) fn known_issues<'a>(&self, finding: &'a Finding) -> &'a [&'static KnownIssue] {
        let issues = finding.cause.known_issues();
        if issues.is_empty() || self.evidence(finding).is_some_and(|results| results.is_confirmed) {
            return issues;
        }
        if self.outage_reason(finding).is_some() { &[] } else { issues }
    }

    /// Returns true if a finding needs a bug, but matches no known weakness.
    pub(super) fn is_new(&self, finding: &Finding) -> bool {
        finding.cause.is_injected()
            || (finding.cause.is_new() && self.outage_reason(finding).is_none())
    }

    /// Caches a finding's experiment results, and updates its cause from them.
    pub(crate) fn attach_evidence(&self, finding: &mut Finding, mut results: ExperimentResults) {
        if results.is_refuted() {
            results.cause = ViolationCause::Unknown;
        }

        // A finding on a real server was named by comparing it with the model.
        if finding.shrunk.server_evidence.is_none() {
            finding.cause = results.cause.clone();
            finding.shrunk.cause = results.cause.clone();
            finding.shrunk.versions = results.affected_versions();
        }
        self.evidence
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(finding.failing_case(), results);
    }

    pub(super) fn evidence(&self, finding: &Finding) -> Option<ExperimentResults> {
        self.evidence
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(&finding.failing_case())
            .cloned()
    }

    /// Returns the other violations in the replay of a finding.
    pub(super) fn other_violations(&self, finding: &Finding) -> Vec<Signature> {
        let violations = self.replay_result(finding).violations.into_keys();
        violations.filter(|violation| *violation != finding.signature).collect()
    }
}

/// Returns the plan of a finding that breaks a promise of service on the model.
fn outage_plan(finding: &Finding) -> Option<Plan> {
    let promise = finding.signature.promise()?;
    if finding.shrunk.server_evidence.is_some() {
        return None;
    }
    let plan = trial::load(&finding.shrunk.file).ok()?;
    let planned = plan.steps.iter().find(|planned| planned.text == promise)?;
    if concerns_availability(&planned.step) { Some(plan) } else { None }
}

fn cached<K: Ord, V: Clone>(cache: &Mutex<BTreeMap<K, V>>, key: K, run: impl FnOnce() -> V) -> V {
    cache.lock().unwrap_or_else(PoisonError::into_inner).entry(key).or_insert_with(run).clone()
}
