//! Handles campaigns whose results come from an earlier version of the simulator or its checker.
//!
//! Such results cannot be compared with new ones, so they are never extended. They can still be
//! reported, and merged with each other. Resuming the campaign moves them aside and starts again.

use crate::campaign::Finding;
use crate::driver::state::CampaignState;
use crate::faults::kind::Kinds;
use sim_store::rng::Seed;

/// The note on a report of earlier results.
pub const NOTE: [&str; 2] = [
    "These are the stored results of an earlier version of sim.",
    "To check the test cases again, rerun the campaign's command.",
];

/// Rebuilds the findings from the cache if an earlier version of the invariant checker produced
/// them. Returns `None` if the results are current.
pub(super) fn findings(state: &CampaignState) -> Option<Vec<Finding>> {
    if !state.is_of_earlier_checker() {
        return None;
    }

    let cache = &state.shrink_cache;
    let mut stored = cache.found.clone();
    if stored.is_empty() {
        // The first release stored only the shrunk test cases.
        stored.extend(cache.shrunk.keys().map(|key| (key.clone(), Vec::new())));
    }

    let mut findings: Vec<Finding> = Vec::new();
    for (key, also) in stored {
        // Skip test cases for which shrinking was not attempted or has failed.
        let Some(shrunk) = cache.shrunk.get(&key).cloned().flatten() else { continue };
        let (signature, seed) = key;
        let cause = shrunk.cause.clone();

        // Merged shards can list a finding several times.
        if findings.iter().any(|finding| finding.covers(&signature) && finding.cause == cause) {
            continue;
        }
        let kinds = Kinds::of(&shrunk.file);
        findings.push(Finding { signature, also, kinds, seed: Seed(seed), shrunk, cause });
    }
    Some(findings)
}
