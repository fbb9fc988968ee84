//! Chooses the failing test cases to shrink.
//!
//! The choice does not depend on what other test cases shrink to, so all of them can be shrunk in
//! parallel. Only a test case that is dismissed, because it does not replay or belongs to another
//! version, gives its place to the next one.

use std::cmp::Reverse;

use crate::campaign::tally::{Hits, Tally};
use crate::campaign::{Hit, ShrinkCache};
use crate::trial::signature::Signature;
use crate::trigger::Triggers;
use sim_store::shared_sort::SharedSort;

/// The most test cases per violation that are chosen because they may need a planted bug.
const PLANTED_MAX: usize = 4;
/// The most test cases per violation that are chosen because no known trigger occurs in them.
const UNEXPLAINED_MAX: usize = 2;
/// The most test cases per violation that are chosen for their triggers.
const EXPLAINED_MAX: usize = 4;

/// The reasons to shrink a test case, the most urgent first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    MayNeedPlantedBug,
    HasNoTrigger,
    /// The lowest seed stays the same as a campaign grows, so it can be reported early.
    IsFirst,
    IsWorst,
    HasOtherTriggers,
}

/// Returns a varied sample of the failures. Broken promises come first, and then the failures that
/// may be new.
pub(crate) fn sample(tally: &Tally, cache: &ShrinkCache) -> Vec<Hit> {
    let mut ranked = Vec::new();
    for (signature, hits) in &tally.broken {
        let is_promise = signature.promise().is_some();
        let mut chosen = Vec::new();
        let is_usable = |seed: &u64| !cache.is_dismissed(&(signature.clone(), *seed));
        for (reason, seed) in candidates(tally, signature, hits, &is_usable) {
            if chosen.contains(&seed) {
                continue;
            }
            let harm = (signature.concerns_clients(), hits.worst.map(|worst| worst.harm));
            let rank = (Reverse(is_promise), reason, chosen.len(), Reverse(harm));
            ranked.push((rank, (signature.clone(), seed)));
            chosen.push(seed);
        }
    }

    ranked.shared_sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, hit)| hit).collect()
}

/// Returns the start of the [`sample`], as far as its violations may need a planted bug.
pub(crate) fn likely_planted(tally: &Tally) -> Vec<Hit> {
    let hits = sample(tally, &ShrinkCache::new()).into_iter();
    hits.take_while(|(signature, _)| tally.altered.contains_key(signature))
        .take(PLANTED_MAX)
        .collect()
}

/// Returns the seeds to shrink for one violation, in the order of their reasons.
fn candidates(
    tally: &Tally,
    signature: &Signature,
    hits: &Hits,
    is_usable: &dyn Fn(&u64) -> bool,
) -> Vec<(Reason, u64)> {
    let simplest = |hits: &Hits| seeds_of(hits).into_iter().filter(is_usable);
    let mut groups: Vec<(&Triggers, &Hits)> = Vec::new();
    for ((other, class), group) in &tally.failures.0 {
        if other == signature {
            groups.push((&class.triggers, group));
        }
    }
    groups.shared_sort_by_key(|(triggers, group)| (triggers.len(), Reverse(group.count)));

    // Real servers and `Tally::add` do not record triggers.
    let unexplained = match groups.first() {
        Some(&(triggers, group)) => triggers.is_empty().then_some(group),
        None => Some(hits),
    };
    let mut candidates = Vec::new();
    for seed in tally.altered.get(signature).into_iter().flat_map(simplest).take(PLANTED_MAX) {
        candidates.push((Reason::MayNeedPlantedBug, seed));
    }
    for seed in unexplained.into_iter().flat_map(simplest).take(UNEXPLAINED_MAX) {
        candidates.push((Reason::HasNoTrigger, seed));
    }
    let first =
        hits.first.and_then(|first| [first].into_iter().chain(seeds_of(hits)).find(is_usable));
    candidates.extend(first.map(|seed| (Reason::IsFirst, seed)));
    if signature.promise().is_some() {
        let worst = hits.worst.map(|worst| worst.seed).filter(is_usable);
        candidates.extend(worst.map(|seed| (Reason::IsWorst, seed)));
    }

    // Add the groups whose cause must differ from that of every group so far.
    let of_first = groups.iter().find(|(_, group)| group.first == first);
    let mut covered = of_first.map(|(triggers, _)| (*triggers).clone()).unwrap_or_default();
    let limit = candidates.len() + EXPLAINED_MAX;
    for (triggers, group) in groups {
        if candidates.len() < limit && !triggers.is_empty() && triggers.is_disjoint(&covered) {
            let Some(seed) = simplest(group).next() else { continue };
            covered.extend(triggers);
            candidates.push((Reason::HasOtherTriggers, seed));
        }
    }
    candidates
}

/// Returns the seeds that `hits` has kept, the simplest first.
fn seeds_of(hits: &Hits) -> Vec<u64> {
    hits.in_order().into_iter().map(|(_, seed)| seed.0).collect()
}
