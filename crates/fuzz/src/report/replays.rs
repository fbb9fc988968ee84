//! Remembers the facts about findings that take further runs to establish.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use crate::campaign::{Campaign, Finding, Hit};
use crate::causes::known::Weakness;
use crate::causes::related::related_weaknesses;
use crate::causes::{FixEffect, RuleChange, fix_effect};
use crate::report::is_new;
use crate::trial::aftermath::Aftermath;
use sim_store::rng::Seed;

/// A cache that all reports of one campaign share.
#[derive(Debug, Default)]
pub struct ReplayCache {
    aftermaths: Mutex<BTreeMap<Hit, Aftermath>>,
    seeds: Mutex<BTreeMap<u64, Aftermath>>,
    fixes: Mutex<BTreeMap<Hit, FixEffect>>,
    related: Mutex<BTreeMap<Hit, Vec<&'static Weakness>>>,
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

    /// Returns the known weaknesses of which a new finding may be a variant.
    pub(super) fn related(&self, finding: &Finding) -> Vec<&'static Weakness> {
        if !is_new(finding) || finding.shrunk.on_server.is_some() {
            return Vec::new();
        }
        cached(&self.related, finding.hit(), || {
            related_weaknesses(&finding.shrunk.file, &finding.signature)
        })
    }

    /// Returns the catalogue's rule changes for a known finding, and their effect on it.
    pub(super) fn known_fix(&self, finding: &Finding) -> Option<(Vec<RuleChange>, FixEffect)> {
        let changes: Vec<_> =
            finding.cause.weaknesses().iter().filter_map(|weakness| weakness.ends).collect();
        if changes.is_empty() {
            return None;
        }
        let measure = || fix_effect(&finding.shrunk.file, &finding.signature, &changes);
        let effect = cached(&self.fixes, finding.hit(), measure);
        Some((changes, effect))
    }
}

fn cached<K: Ord, V: Clone>(cache: &Mutex<BTreeMap<K, V>>, key: K, run: impl FnOnce() -> V) -> V {
    cache.lock().unwrap_or_else(PoisonError::into_inner).entry(key).or_insert_with(run).clone()
}
