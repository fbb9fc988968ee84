//! Shrinks a sample of the failing test cases, and merges the results into findings.

use rayon::prelude::*;

use crate::campaign::stats::CampaignStats;
use crate::campaign::{FailingCase, Finding, ShrinkCache, selection};
use crate::shrink::ShrunkCase;
use crate::trial::PhaseProgress;
use crate::trial::active_case::with_active_case;
use crate::trial::signature::Signature;
use sim_core::Seed;
use sim_runner::cancellation;

/// The number of test cases per additional thread that are shrunk together. Larger batches keep
/// the threads busier, but delay the next call of `should_continue`.
const BATCH_PER_THREAD: usize = 15;

/// An attempt to shrink that has no result. It is not cached, so a later pass repeats it.
pub(crate) struct Postponed;

/// The shrunk test case, or `None` if the violation could not be reproduced.
pub(crate) type ShrinkAttempt = Result<Option<ShrunkCase>, Postponed>;

/// Discards a result that may be based on cancelled runs.
pub(crate) fn discard_if_cancelled<T>(result: T) -> Result<T, Postponed> {
    if cancellation::is_cancelled() { Err(Postponed) } else { Ok(result) }
}

/// Shrinks the wanted failures of `stats`. `should_continue` is called for each one whose result is
/// not in `cache`.
pub(crate) fn findings(
    stats: &CampaignStats,
    cache: &mut ShrinkCache,
    is_wanted: &dyn Fn(&FailingCase) -> bool,
    shrink: &(dyn Fn(Seed, &Signature) -> ShrinkAttempt + Sync),
    should_continue: &dyn Fn() -> bool,
    progress: &PhaseProgress,
) -> Vec<Finding> {
    // Each dismissed test case brings another one into the sample.
    let queue = loop {
        let mut queue = selection::sample(stats, cache);
        queue.retain(is_wanted);
        let is_complete = shrink_missing(&queue, cache, shrink, should_continue, progress);
        if !is_complete || !queue.iter().any(|case| cache.is_dismissed(case)) {
            break queue;
        }
    };

    // The findings of an earlier pass stay, even if the sample has changed.
    let earlier = cache.findings.iter().map(|(case, _)| case);
    let mut findings = Vec::new();
    for case @ (signature, seed) in earlier.chain(&queue) {
        if let Some(Some(shrunk)) = cache.shrunk.get(case) {
            merge(&mut findings, Finding::new(signature, Seed(*seed), shrunk));
        }
    }
    cache.findings = findings.iter().map(|finding| (finding.failing_case(), Vec::new())).collect();
    findings
}

/// Like [`findings`], for every failure and without progress.
pub(crate) fn all_findings(
    stats: &CampaignStats,
    cache: &mut ShrinkCache,
    shrink: &(dyn Fn(Seed, &Signature) -> ShrinkAttempt + Sync),
    should_continue: &dyn Fn() -> bool,
) -> Vec<Finding> {
    findings(stats, cache, &|_| true, shrink, should_continue, &PhaseProgress::default())
}

/// Returns the findings that are already in `cache`, and whether they are all.
pub(crate) fn cached_findings(
    stats: &CampaignStats,
    cache: &mut ShrinkCache,
) -> (Vec<Finding>, bool) {
    let is_complete =
        selection::sample(stats, cache).iter().all(|case| cache.shrunk.contains_key(case));
    (all_findings(stats, cache, &|_, _| Err(Postponed), &|| false), is_complete)
}

/// Returns false if some test case is left to shrink.
fn shrink_missing(
    queue: &[FailingCase],
    cache: &mut ShrinkCache,
    shrink: &(dyn Fn(Seed, &Signature) -> ShrinkAttempt + Sync),
    should_continue: &dyn Fn() -> bool,
    progress: &PhaseProgress,
) -> bool {
    let missing: Vec<&FailingCase> =
        queue.iter().filter(|case| !cache.shrunk.contains_key(case)).collect();
    progress.set(queue.len() - missing.len(), queue.len());

    for batch in missing.chunks(1 + BATCH_PER_THREAD * (rayon::current_num_threads() - 1)) {
        let admitted = batch.iter().take_while(|_| should_continue()).count();
        // Unlike `par_iter`, this starts the test cases in order.
        let attempts: Vec<_> = batch[..admitted]
            .iter()
            .par_bridge()
            .map(|&case| {
                let (signature, seed) = (&case.0, Seed(case.1));
                let attempt = with_active_case(Some(seed), || shrink(seed, signature));
                if attempt.is_ok() {
                    progress.advance();
                }
                (case, attempt)
            })
            .collect();

        let mut is_complete = admitted == batch.len();
        for (case, attempt) in attempts {
            let Ok(shrunk) = attempt else {
                // The caller learns of the pending work by being asked again.
                should_continue();
                is_complete = false;
                continue;
            };
            cache.shrunk.insert(case.clone(), shrunk);
        }
        if !is_complete {
            return false;
        }
    }
    true
}

/// Adds a finding, unless a better one has the same violation and the same kinds of faults.
fn merge(findings: &mut Vec<Finding>, new: Finding) {
    let Some(old) = findings.iter_mut().find(|old| is_duplicate(old, &new)) else {
        findings.push(new);
        return;
    };

    // The first counterexample to a promise may have been reported already.
    let is_better = match new.signature.promise() {
        Some(_) => new.seed.0 < old.seed.0,
        None => new.harm() > old.harm(),
    };
    if is_better {
        *old = new;
    }
}

fn is_duplicate(one: &Finding, other: &Finding) -> bool {
    // Neither a new finding nor a planted bug may disappear behind something more ordinary.
    let rank = |finding: &Finding| (finding.cause.is_new(), finding.cause.is_injected());
    one.signature == other.signature
        && one.fault_kinds.includes_similar(other.fault_kinds)
        && other.fault_kinds.includes_similar(one.fault_kinds)
        && (rank(one) == rank(other) || one.signature.promise().is_some())
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[test]
    fn progress_counts_each_finished_failure_of_a_batch() {
        let queue = Vec::from_iter((0..6).map(|seed| (Signature::of_promise("expect"), seed)));
        let progress = PhaseProgress::default();
        let most_done = AtomicUsize::new(0);
        let shrink = |_, _: &Signature| {
            most_done.fetch_max(progress.done(), Ordering::Relaxed);
            Ok(None)
        };

        let pool = rayon::ThreadPoolBuilder::new().num_threads(2).build().unwrap();
        pool.install(|| {
            shrink_missing(&queue, &mut ShrinkCache::default(), &shrink, &|| true, &progress)
        });
        // When the last failure begins, the other thread can be busy with only one.
        assert!(most_done.into_inner() >= 4);
        assert_eq!((progress.done(), progress.total()), (6, 6));
    }
}
