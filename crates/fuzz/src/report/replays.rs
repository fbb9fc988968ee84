//! Remembers the facts about findings that take further runs to establish.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use crate::Signature;
use crate::campaign::{Campaign, Finding, Hit};
use crate::causes::Evidence;
use crate::trial::aftermath::Aftermath;
use sim_store::rng::Seed;

/// A cache that all reports of one campaign share.
#[derive(Debug, Default)]
pub struct ReplayCache {
    aftermaths: Mutex<BTreeMap<Hit, Aftermath>>,
    seeds: Mutex<BTreeMap<u64, Aftermath>>,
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

fn cached<K: Ord, V: Clone>(cache: &Mutex<BTreeMap<K, V>>, key: K, run: impl FnOnce() -> V) -> V {
    cache.lock().unwrap_or_else(PoisonError::into_inner).entry(key).or_insert_with(run).clone()
}
