//! Chooses the failing test cases to shrink.
//!
//! The choice does not depend on what other test cases shrink to, so all of them can be shrunk in
//! parallel. Only a test case that is dismissed, because it does not replay or belongs to another
//! version, gives its place to the next one.

use std::cmp::Reverse;

use crate::campaign::stats::{CampaignStats, FailingCases};
use crate::campaign::{FailingCase, ShrinkCache};
use crate::trial::signature::Signature;
use crate::trigger::Triggers;
use sim_core::SharedSort;

/// The most test cases per violation that are chosen because they may need a planted bug.
const DEFECT_CASES_MAX: usize = 4;
/// The most test cases per violation that are chosen because no known trigger occurs in them.
const UNEXPLAINED_CASES_MAX: usize = 2;
/// The most test cases per violation that are chosen for their triggers.
const EXPLAINED_CASES_MAX: usize = 4;

/// The reasons to shrink a test case, the most urgent first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ShrinkReason {
    MayNeedDefect,
    HasNoTrigger,
    /// The lowest seed stays the same as a campaign grows, so it can be reported early.
    LowestSeed,
    MostHarmful,
    HasOtherTriggers,
}

/// Returns a varied sample of the failures. Broken promises come first, and then the failures that
/// may be new.
pub(crate) fn sample(stats: &CampaignStats, cache: &ShrinkCache) -> Vec<FailingCase> {
    let mut ranked = Vec::new();
    for (signature, cases) in &stats.violations {
        let is_promise = signature.promise().is_some();
        let mut chosen = Vec::new();
        let is_usable = |seed: &u64| !cache.is_dismissed(&(signature.clone(), *seed));
        for (reason, seed) in candidates(stats, signature, cases, &is_usable) {
            if chosen.contains(&seed) {
                continue;
            }
            let harm = (signature.concerns_clients(), cases.worst.map(|worst| worst.harm));
            let rank = (Reverse(is_promise), reason, chosen.len(), Reverse(harm));
            ranked.push((rank, (signature.clone(), seed)));
            chosen.push(seed);
        }
    }

    ranked.shared_sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, hit)| hit).collect()
}

/// Returns the start of the [`sample`], as far as its violations may need a planted bug.
pub(crate) fn likely_defect_cases(stats: &CampaignStats) -> Vec<FailingCase> {
    let cases = sample(stats, &ShrinkCache::new()).into_iter();
    cases
        .take_while(|(signature, _)| stats.needing_overrides.contains_key(signature))
        .take(DEFECT_CASES_MAX)
        .collect()
}

/// Returns the seeds to shrink for one violation, in the order of their reasons.
fn candidates(
    stats: &CampaignStats,
    signature: &Signature,
    cases: &FailingCases,
    is_usable: &dyn Fn(&u64) -> bool,
) -> Vec<(ShrinkReason, u64)> {
    let simplest = |cases: &FailingCases| seeds_of(cases).into_iter().filter(is_usable);
    let mut groups: Vec<(&Triggers, &FailingCases)> = Vec::new();
    for ((other, class), group) in &stats.failures.0 {
        if other == signature {
            groups.push((&class.triggers, group));
        }
    }
    groups.shared_sort_by_key(|(triggers, group)| (triggers.len(), Reverse(group.count)));

    // Real servers and `CampaignStats::add` do not record triggers.
    let unexplained = match groups.first() {
        Some(&(triggers, group)) => triggers.is_empty().then_some(group),
        None => Some(cases),
    };
    let mut candidates = Vec::new();
    for seed in
        stats.needing_overrides.get(signature).into_iter().flat_map(simplest).take(DEFECT_CASES_MAX)
    {
        candidates.push((ShrinkReason::MayNeedDefect, seed));
    }
    for seed in unexplained.into_iter().flat_map(simplest).take(UNEXPLAINED_CASES_MAX) {
        candidates.push((ShrinkReason::HasNoTrigger, seed));
    }
    let first = cases
        .first_seed
        .and_then(|first| [first].into_iter().chain(seeds_of(cases)).find(is_usable));
    candidates.extend(first.map(|seed| (ShrinkReason::LowestSeed, seed)));
    if signature.promise().is_some() {
        let worst = cases.worst.map(|worst| worst.seed).filter(is_usable);
        candidates.extend(worst.map(|seed| (ShrinkReason::MostHarmful, seed)));
    }

    // Add the groups whose cause must differ from that of every group so far.
    let first_group = groups.iter().find(|(_, group)| group.first_seed == first);
    let mut covered = first_group.map(|(triggers, _)| (*triggers).clone()).unwrap_or_default();
    let limit = candidates.len() + EXPLAINED_CASES_MAX;
    for (triggers, group) in groups {
        if candidates.len() < limit && !triggers.is_empty() && triggers.is_disjoint(&covered) {
            let Some(seed) = simplest(group).next() else { continue };
            covered.extend(triggers);
            candidates.push((ShrinkReason::HasOtherTriggers, seed));
        }
    }
    candidates
}

/// Returns the seeds that `cases` has kept, the simplest first.
fn seeds_of(cases: &FailingCases) -> Vec<u64> {
    cases.simplest_cases().into_iter().map(|(_, seed)| seed.0).collect()
}
