//! Chooses the failing test cases to shrink, and merges the results into findings.
//!
//! Broken promises go first, and then the failures without a known trigger, because they are the
//! candidates for new bugs. Within each group, the most harmful go first. For a known weakness, only
//! the most harmful class of failures is shrunk.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use rayon::prelude::*;

use crate::campaign::tally::Tally;
use crate::campaign::{Campaign, Finding, Hit, ShrinkCache, ShrinkProgress};
use crate::causes::known::Weakness;
use crate::causes::triage::{self, FailureClass, HarmClass};
use crate::causes::{RuleChange, ViolationCause};
use crate::faults::kind::Kinds;
use crate::shrink::Shrunk;
use crate::trial;
use crate::trial::signature::{Signature, property};
use sim_runner::runner::cancellation::{self, CancellationToken};
use sim_store::rng::Seed;
use sim_store::shared_sort::SharedSort;

/// The number of test cases that are triaged in parallel.
const BATCH_SIZE: usize = 16;
/// The most test cases to shrink for one known weakness and class of harm. More than one is needed
/// only if shrinking reveals a different cause.
const TRIES_IF_KNOWN: u32 = 2;
/// The most unexplained test cases to shrink for one signature and class of harm.
const TRIES_IF_UNEXPLAINED: u32 = 3;

/// The system on which the test cases ran.
#[derive(Clone, Copy)]
pub(crate) enum FailureSource<'a> {
    /// The failures are classified by their triggers, and are cheap to rerun.
    Model(&'a Campaign),
    Server,
}

/// An attempt to shrink that has no result. It is not cached, so a later pass repeats it.
pub(crate) struct Postponed;

/// The shrunk test case, or `None` if the violation could not be reproduced.
pub(crate) type ShrinkAttempt = Result<Option<Shrunk>, Postponed>;

/// Discards a result that may be based on cancelled runs.
pub(super) fn unless_cancelled<T>(result: T) -> Result<T, Postponed> {
    if cancellation::is_cancelled() { Err(Postponed) } else { Ok(result) }
}

/// Triages and shrinks the failures in `tally`. `should_continue` is called before each step whose
/// result is not in `cache`.
pub(crate) fn findings(
    source: FailureSource<'_>,
    tally: &Tally,
    cache: &mut ShrinkCache,
    mut shrink: impl FnMut(Seed, &Signature) -> ShrinkAttempt,
    should_continue: &dyn Fn(ShrinkProgress) -> bool,
) -> Vec<Finding> {
    let mut found = FindingSet::restore(cache);
    let queue = match source {
        FailureSource::Model(_) => queue(tally, &found),
        FailureSource::Server => unclassified_queue(tally),
    };
    for (index, case) in queue.iter().enumerate() {
        let progress = ShrinkProgress { number: index + 1, of: queue.len() };
        let cache_key = case.hit();

        // Triage: find the known weakness that probably caused the failure.
        let mut likely_cause = None;
        if let FailureSource::Model(campaign) = source {
            if !case.class.triggers.is_empty() && !cache.likely.contains_key(&cache_key) {
                if !should_continue(progress) {
                    break;
                }
                if triage_batch(campaign, &queue[index..], cache).is_err() {
                    // The caller learns of the pending work from this call.
                    should_continue(progress);
                    break;
                }
            }
            let likely_fix = cache.likely.get(&cache_key).copied().flatten();
            let Ok(plan) = campaign.case(case.seed).plan() else { continue };
            let suspects = Weakness::suspects(&plan, case.signature, &case.class.triggers);
            likely_cause = suspects.into_iter().find(|weakness| weakness.ends == likely_fix);
        }

        // Shrinking is expensive, so skip the failures that are unlikely to add a finding.
        if let Some(finding) = found.explanation_of(case, likely_cause) {
            add_signature(finding, case.signature);
            continue;
        }
        let attempts = found.count_attempt(case, likely_cause);
        let limit = if likely_cause.is_some() { TRIES_IF_KNOWN } else { TRIES_IF_UNEXPLAINED };
        if attempts > limit {
            continue;
        }

        if !cache.shrunk.contains_key(&cache_key) {
            if !should_continue(progress) {
                break;
            }
            let Ok(shrunk) = shrink(case.seed, case.signature) else {
                // The work is still pending, which the caller learns by being asked again.
                if !should_continue(progress) {
                    break;
                }
                continue;
            };
            cache.shrunk.insert(cache_key.clone(), shrunk);
        }
        if let Some(shrunk) = &cache.shrunk[&cache_key] {
            found.add(Finding::new(case.signature, case.seed, shrunk));
        }
    }

    let findings: Vec<Finding> = found.findings.into_iter().map(|ranked| ranked.finding).collect();
    cache.found = findings.iter().map(|finding| (finding.hit(), finding.also.clone())).collect();
    findings
}

/// A violation in one test case.
struct QueuedFailure<'a> {
    signature: &'a Signature,
    class: FailureClass,
    /// The position among the test cases with the same signature and class, simplest first.
    rank: usize,
    kinds: Kinds,
    seed: Seed,
}

impl QueuedFailure<'_> {
    fn hit(&self) -> Hit {
        (self.signature.clone(), self.seed.0)
    }

    /// Orders failures by urgency, then by harm, and then by simplicity.
    fn sort_key(&self) -> impl Ord + use<> {
        let triggers = &self.class.triggers;
        let urgency = (self.signature.promise().is_some(), triggers.is_empty());
        let harm = (self.class.harm, self.signature.concerns_clients());
        let complexity = (self.rank, triggers.len(), self.kinds.len());
        (Reverse(urgency), Reverse(harm), complexity, self.seed.0)
    }

    fn likely_fix(&self, campaign: &Campaign) -> Option<RuleChange> {
        let plan = campaign.case(self.seed).plan().ok()?;
        let suspects = Weakness::suspects(&plan, self.signature, &self.class.triggers);
        triage::likely_fix(&plan, self.signature, &suspects)
    }

    fn is_explained_by(&self, finding: &Finding, likely_cause: Option<&Weakness>) -> bool {
        match (likely_cause, &finding.cause) {
            (Some(likely), ViolationCause::Known(weakness)) => {
                likely.id == weakness.id && may_merge(&finding.signature, self.signature)
            }
            (None, ViolationCause::Rule(_) | ViolationCause::Unknown) => {
                let is_similar =
                    finding.signature == *self.signature && self.kinds.resemble(finding.kinds);
                is_similar || (finding.seed == self.seed && also_violates(finding, self.signature))
            }
            _ => false,
        }
    }
}

/// Returns the failures to examine, in order: the simplest test cases for each combination of
/// signature and failure class.
fn queue<'a>(tally: &'a Tally, found: &FindingSet) -> Vec<QueuedFailure<'a>> {
    let classified = &tally.failures.0;
    let mut groups = Vec::new();
    for ((signature, class), hits) in classified {
        groups.push((signature, class.clone(), hits));
    }

    // Older campaigns and `Tally::add` do not classify their failures.
    for (signature, hits) in &tally.broken {
        let is_classified = classified.keys().any(|(other, _)| other == signature);
        if !is_classified && !found.covers(signature) {
            groups.push((signature, FailureClass::default(), hits));
        }
    }

    let mut queue = Vec::new();
    for (signature, class, hits) in groups {
        let mut cases = hits.in_order();
        // One test case suffices if a known weakness was triggered, since a new bug is unlikely.
        if !class.triggers.is_empty() {
            cases.truncate(1);
        }
        for (rank, (kinds, seed)) in cases.into_iter().enumerate() {
            queue.push(QueuedFailure { signature, class: class.clone(), rank, kinds, seed });
        }
    }
    queue.shared_sort_by_cached_key(QueuedFailure::sort_key);
    queue
}

/// Returns the most harmful test case of each signature, and then the simplest ones. If time runs
/// out, each signature should have a finding.
fn unclassified_queue(tally: &Tally) -> Vec<QueuedFailure<'_>> {
    let mut queue = Vec::new();
    for (signature, hits) in &tally.broken {
        let mut cases = hits.in_order();
        if let Some(worst) = hits.worst {
            cases.retain(|(_, seed)| seed.0 != worst.seed);
            cases.insert(0, (Kinds::default(), Seed(worst.seed)));
        }
        for (rank, (kinds, seed)) in cases.into_iter().enumerate() {
            queue.push(QueuedFailure {
                signature,
                class: FailureClass::default(),
                rank,
                kinds,
                seed,
            });
        }
    }

    queue.shared_sort_by_key(|case| {
        let harm = tally.broken[case.signature].worst.map(|worst| worst.harm);
        (case.rank, case.signature.promise().is_none(), Reverse(harm))
    });
    queue
}

/// Finds the likely fixes for the next few failures in parallel.
fn triage_batch(
    campaign: &Campaign,
    queue: &[QueuedFailure<'_>],
    cache: &mut ShrinkCache,
) -> Result<(), Postponed> {
    let pending = queue.iter().filter(|case| !cache.likely.contains_key(&case.hit()));
    let batch: Vec<_> = pending.take(BATCH_SIZE).collect();
    let fixes: Vec<_> =
        batch.into_par_iter().map(|case| (case.hit(), case.likely_fix(campaign))).collect();
    cache.likely.extend(unless_cancelled(fixes)?);
    Ok(())
}

struct RankedFinding {
    finding: Finding,
    harm: HarmClass,
}

impl RankedFinding {
    fn new(finding: Finding) -> RankedFinding {
        let plan = trial::load(&finding.shrunk.file).ok();
        let property = plan.and_then(|plan| property(&plan, &finding.signature));
        RankedFinding { harm: HarmClass::of(finding.shrunk.harm, property), finding }
    }

    fn severity(&self) -> impl Ord + use<> {
        (self.harm, self.finding.harms_clients(), self.finding.shrunk.harm)
    }
}

/// The failures that share a budget of shrinking attempts.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct AttemptGroup {
    likely_weakness: Option<&'static str>,
    /// Set only for broken promises and unexplained failures.
    signature: Option<Signature>,
    harm: HarmClass,
}

/// The state of one pass over the failing test cases.
struct FindingSet {
    findings: Vec<RankedFinding>,
    attempts: BTreeMap<AttemptGroup, u32>,
}

impl FindingSet {
    /// Restores the findings of an earlier pass.
    fn restore(cache: &ShrinkCache) -> FindingSet {
        let mut findings = Vec::new();
        for (hit, also) in &cache.found {
            let Some(Some(shrunk)) = cache.shrunk.get(hit) else { continue };
            let (signature, seed) = hit;
            let mut finding = Finding::new(signature, Seed(*seed), shrunk);
            finding.also.clone_from(also);
            findings.push(RankedFinding::new(finding));
        }
        FindingSet { findings, attempts: BTreeMap::new() }
    }

    fn covers(&self, signature: &Signature) -> bool {
        self.findings.iter().any(|ranked| ranked.finding.covers(signature))
    }

    /// Returns the first finding that explains `case` and is at least as harmful.
    fn explanation_of(
        &mut self,
        case: &QueuedFailure<'_>,
        likely_cause: Option<&Weakness>,
    ) -> Option<&mut Finding> {
        self.findings
            .iter_mut()
            .filter(|ranked| ranked.harm >= case.class.harm)
            .map(|ranked| &mut ranked.finding)
            .find(|finding| case.is_explained_by(finding, likely_cause))
    }

    /// Counts an attempt to shrink `case`, and returns the total for its group.
    fn count_attempt(
        &mut self,
        case: &QueuedFailure<'_>,
        likely_cause: Option<&'static Weakness>,
    ) -> u32 {
        let groups_by_signature = likely_cause.is_none() || case.signature.promise().is_some();
        let group = AttemptGroup {
            likely_weakness: likely_cause.map(|weakness| weakness.id.as_str()),
            signature: groups_by_signature.then(|| case.signature.clone()),
            harm: case.class.harm,
        };

        let attempts = self.attempts.entry(group).or_default();
        *attempts += 1;
        *attempts
    }

    /// Adds a finding. If one with the same cause exists, keeps the more harmful of the two.
    fn add(&mut self, finding: Finding) {
        let new = RankedFinding::new(finding);
        let existing =
            self.findings.iter_mut().find(|old| is_duplicate(&new.finding, &old.finding));
        let Some(kept) = existing else {
            self.findings.push(new);
            return;
        };

        let mut discarded = new;
        if discarded.severity() > kept.severity() {
            std::mem::swap(kept, &mut discarded);
        }

        add_signature(&mut kept.finding, &discarded.finding.signature);
        for signature in &discarded.finding.also {
            add_signature(&mut kept.finding, signature);
        }
    }
}

/// Returns false if a broken promise would disappear in a finding about something else.
fn may_merge(one: &Signature, other: &Signature) -> bool {
    one.promise() == other.promise()
}

/// Returns true if the shrunk scenario of `finding` also has the violation `other`.
fn also_violates(finding: &Finding, other: &Signature) -> bool {
    // The model is no evidence for a finding on a real server.
    if finding.shrunk.on_server.is_some() || !may_merge(&finding.signature, other) {
        return false;
    }
    let Ok(plan) = trial::load(&finding.shrunk.file) else { return false };

    // A cancelled pass must still merge its cached findings, so this run gets its own token.
    CancellationToken::default().apply(|| trial::violates(&plan, other))
}

fn add_signature(finding: &mut Finding, signature: &Signature) {
    if !finding.covers(signature) {
        finding.also.push(signature.clone());
    }
}

fn is_duplicate(new: &Finding, old: &Finding) -> bool {
    use ViolationCause::{Known, Rule, Unknown};

    if !may_merge(&old.signature, &new.signature) {
        return false;
    }
    match (&new.cause, &old.cause) {
        (Known(new_weakness), Known(old_weakness)) => new_weakness.id == old_weakness.id,
        (Rule(_) | Unknown, Rule(_) | Unknown) => {
            old.signature == new.signature && new.kinds.resemble(old.kinds)
        }
        _ => new.cause == old.cause,
    }
}
