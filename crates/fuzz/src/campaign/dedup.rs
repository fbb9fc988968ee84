//! Shrinks a sample of the failing test cases, and merges the results into findings.

use rayon::prelude::*;

use crate::campaign::tally::Tally;
use crate::campaign::{Finding, Hit, ShrinkCache, ShrinkProgress, selection};
use crate::shrink::Shrunk;
use crate::trial::signature::Signature;
use sim_runner::runner::cancellation;
use sim_store::rng::Seed;

/// The number of test cases per additional thread that are shrunk together. Larger batches keep
/// the threads busier, but delay the next call of `should_continue`.
const BATCH_PER_THREAD: usize = 15;

/// An attempt to shrink that has no result. It is not cached, so a later pass repeats it.
pub(crate) struct Postponed;

/// The shrunk test case, or `None` if the violation could not be reproduced.
pub(crate) type ShrinkAttempt = Result<Option<Shrunk>, Postponed>;

/// Discards a result that may be based on cancelled runs.
pub(crate) fn unless_cancelled<T>(result: T) -> Result<T, Postponed> {
    if cancellation::is_cancelled() { Err(Postponed) } else { Ok(result) }
}

/// Shrinks the wanted failures of `tally`. `should_continue` is called for each one whose result is
/// not in `cache`.
pub(crate) fn findings(
    tally: &Tally,
    cache: &mut ShrinkCache,
    is_wanted: &dyn Fn(&Hit) -> bool,
    shrink: &(dyn Fn(Seed, &Signature) -> ShrinkAttempt + Sync),
    should_continue: &dyn Fn(ShrinkProgress) -> bool,
) -> Vec<Finding> {
    // Each dismissed test case brings another one into the sample.
    let queue = loop {
        let mut queue = selection::sample(tally, cache);
        queue.retain(is_wanted);
        let is_complete = shrink_missing(&queue, cache, shrink, should_continue);
        if !is_complete || !queue.iter().any(|hit| cache.is_dismissed(hit)) {
            break queue;
        }
    };

    // The findings of an earlier pass stay, even if the sample has changed.
    let earlier = cache.found.iter().map(|(hit, _)| hit);
    let mut findings = Vec::new();
    for hit @ (signature, seed) in earlier.chain(&queue) {
        if let Some(Some(shrunk)) = cache.shrunk.get(hit) {
            merge(&mut findings, Finding::new(signature, Seed(*seed), shrunk));
        }
    }
    cache.found = findings.iter().map(|finding| (finding.hit(), Vec::new())).collect();
    findings
}

/// Returns the findings that are already in `cache`, and whether they are all.
pub(crate) fn cached_findings(tally: &Tally, cache: &mut ShrinkCache) -> (Vec<Finding>, bool) {
    let is_complete =
        selection::sample(tally, cache).iter().all(|hit| cache.shrunk.contains_key(hit));
    (findings(tally, cache, &|_| true, &|_, _| Err(Postponed), &|_| false), is_complete)
}

/// Returns false if some test case is left to shrink.
fn shrink_missing(
    queue: &[Hit],
    cache: &mut ShrinkCache,
    shrink: &(dyn Fn(Seed, &Signature) -> ShrinkAttempt + Sync),
    should_continue: &dyn Fn(ShrinkProgress) -> bool,
) -> bool {
    let missing: Vec<&Hit> = queue.iter().filter(|hit| !cache.shrunk.contains_key(hit)).collect();
    let mut progress = ShrinkProgress { number: queue.len() - missing.len() + 1, of: queue.len() };

    for batch in missing.chunks(1 + BATCH_PER_THREAD * (rayon::current_num_threads() - 1)) {
        let admitted = batch.iter().take_while(|_| should_continue(progress)).count();
        // Unlike `par_iter`, this starts the test cases in order.
        let attempts: Vec<_> = batch[..admitted]
            .iter()
            .par_bridge()
            .map(|&hit| (hit, shrink(Seed(hit.1), &hit.0)))
            .collect();

        let mut is_complete = admitted == batch.len();
        for (hit, attempt) in attempts {
            let Ok(shrunk) = attempt else {
                // The caller learns of the pending work by being asked again.
                should_continue(progress);
                is_complete = false;
                continue;
            };
            cache.shrunk.insert(hit.clone(), shrunk);
        }
        if !is_complete {
            return false;
        }
        progress.number += admitted;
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
    let standing = |finding: &Finding| (finding.cause.is_new(), finding.cause.is_planted());
    one.signature == other.signature
        && one.kinds.resemble(other.kinds)
        && other.kinds.resemble(one.kinds)
        && (standing(one) == standing(other) || one.signature.promise().is_some())
}
