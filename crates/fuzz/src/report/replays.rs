//! Remembers the facts about findings that take further runs to establish.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use crate::Signature;
use crate::base::promises::concerns_service;
use crate::campaign::{Campaign, Finding, Hit};
use crate::causes::Evidence;
use crate::causes::known::Weakness;
use crate::causes::layout::LayoutFault;
use crate::trial;
use crate::trial::aftermath::Aftermath;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_store::rng::Seed;

/// A cache that all reports of one campaign share.
#[derive(Debug, Default)]
pub struct ReplayCache {
    aftermaths: Mutex<BTreeMap<Hit, Aftermath>>,
    seeds: Mutex<BTreeMap<u64, Aftermath>>,
    layout_faults: Mutex<BTreeMap<Hit, Option<LayoutFault>>>,
    evidence: Mutex<BTreeMap<Hit, Evidence>>,
}

impl ReplayCache {
    pub(super) fn aftermath(&self, finding: &Finding) -> Aftermath {
        let in_model =
            cached(&self.aftermaths, finding.hit(), || Aftermath::of(&finding.shrunk.file));
        if finding.shrunk.on_server.is_some() {
            // Only the network is certain to end in the same state on a real server.
            return Aftermath { is_partitioned: in_model.is_partitioned, ..Aftermath::default() };
        }
        in_model
    }

    pub(super) fn aftermath_of_seed(&self, campaign: &Campaign, seed: Seed) -> Aftermath {
        cached(&self.seeds, seed.0, || Aftermath::of(&campaign.plan(seed)))
    }

    /// Returns the placement of nodes that explains a broken promise of service, if any does.
    pub(super) fn layout_fault(&self, finding: &Finding) -> Option<LayoutFault> {
        cached(&self.layout_faults, finding.hit(), || {
            LayoutFault::of(&outage_plan(finding)?, finding.signature.promise()?)
        })
    }

    /// Returns true if a promise of service is broken because clients stay with a replaced master.
    pub(super) fn strands_clients(&self, finding: &Finding) -> bool {
        let Some(plan) = outage_plan(finding) else { return false };
        let stays =
            plan.workloads.iter().any(|workload| !workload.settings.refreshes_on_clusterdown);
        let is_counter = |planned: &PlannedStep| {
            finding.signature.promise() == Some(&planned.text) && planned.step.is_about_workload()
        };
        stays && plan.steps.iter().any(is_counter) && self.aftermath(finding).is_served_elsewhere
    }

    /// Returns true if the layout or the clients account for a finding, so that it needs no bug.
    fn is_explained(&self, finding: &Finding) -> bool {
        self.layout_fault(finding).is_some() || self.strands_clients(finding)
    }

    /// Returns the known weaknesses that the report may name for a finding. It must not name one that
    /// an experiment has refuted, or an unconfirmed one if the failure needs no bug.
    pub(super) fn weaknesses<'a>(&self, finding: &'a Finding) -> &'a [&'static Weakness] {
        let weaknesses = finding.cause.weaknesses();
        let evidence = self.evidence(finding);
        if weaknesses.is_empty() || evidence.as_ref().is_some_and(|evidence| evidence.is_confirmed)
        {
            return weaknesses;
        }
        let is_refuted = evidence.is_some_and(|evidence| evidence.is_refuted());
        if is_refuted || self.is_explained(finding) { &[] } else { weaknesses }
    }

    /// Returns true if a finding needs a bug, but matches no known weakness.
    pub(super) fn is_new(&self, finding: &Finding) -> bool {
        finding.cause.is_planted() || (finding.cause.is_new() && !self.is_explained(finding))
    }

    /// Caches a finding's experiment results, and updates its cause from them.
    pub(crate) fn attach(&self, finding: &mut Finding, evidence: Evidence) {
        // A finding on a real server was named by comparing it with the model.
        if finding.shrunk.on_server.is_none() {
            finding.cause = evidence.cause.clone();
            finding.shrunk.cause = evidence.cause.clone();
            finding.shrunk.versions = evidence.affected_versions();
        }
        self.evidence
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(finding.hit(), evidence);
    }

    pub(super) fn evidence(&self, finding: &Finding) -> Option<Evidence> {
        self.evidence.lock().unwrap_or_else(PoisonError::into_inner).get(&finding.hit()).cloned()
    }

    /// Returns the other violations in the replay of a finding.
    pub(super) fn other_violations(&self, finding: &Finding) -> Vec<Signature> {
        let violations = self.aftermath(finding).violations.into_keys();
        violations.filter(|violation| *violation != finding.signature).collect()
    }
}

/// Returns the plan of a finding that breaks a promise of service on the model.
fn outage_plan(finding: &Finding) -> Option<Plan> {
    let promise = finding.signature.promise()?;
    if finding.shrunk.on_server.is_some() {
        return None;
    }
    let plan = trial::load(&finding.shrunk.file).ok()?;
    let planned = plan.steps.iter().find(|planned| planned.text == promise)?;
    if concerns_service(&planned.step) { Some(plan) } else { None }
}

fn cached<K: Ord, V: Clone>(cache: &Mutex<BTreeMap<K, V>>, key: K, run: impl FnOnce() -> V) -> V {
    cache.lock().unwrap_or_else(PoisonError::into_inner).entry(key).or_insert_with(run).clone()
}
