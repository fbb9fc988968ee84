//! Chooses the failing test cases to shrink, and merges the results into findings.
//!
//! Broken promises go first, and then the failures without a known trigger, because they are the
//! candidates for new bugs. Within each group, the most harmful go first. For a known weakness, only
//! the most harmful class of failures is shrunk.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use rayon::prelude::*;

use crate::campaign::{Campaign, Finding, Hit, ShrinkCache, ShrinkProgress};
use crate::cause::ViolationCause;
use crate::kind::Kinds;
use crate::known::Weakness;
use crate::signature::{Signature, property};
use crate::tally::Tally;
use crate::triage::{self, FailureClass, HarmClass};
use crate::trial;
use sim_store::rng::Seed;

/// The number of test cases that are triaged in parallel.
const BATCH_SIZE: usize = 16;
/// The most test cases to shrink for one known weakness and class of harm. More than one is needed
/// only if shrinking reveals a different cause.
const TRIES_IF_KNOWN: u32 = 2;
/// The most unexplained test cases to shrink for one signature and class of harm.
const TRIES_IF_UNEXPLAINED: u32 = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Analysis {
    NameOnly,
    /// Also finds the affected versions, and the rule that ends a new finding.
    Complete,
}

pub(super) fn findings(
    campaign: &Campaign,
    tally: &Tally,
    cache: &mut ShrinkCache,
    analysis: Analysis,
    should_continue: &dyn Fn(ShrinkProgress) -> bool,
) -> Vec<Finding> {
    let mut found = FindingSet::of(cache);
    let queue = queue(tally, &found);
    for (done, case) in queue.iter().enumerate() {
        let may_continue = || should_continue(ShrinkProgress { number: done + 1, of: queue.len() });
        let hit = case.hit();
        if !case.class.triggers.is_empty() && !cache.likely.contains_key(&hit) {
            if !may_continue() {
                break;
            }
            triage_batch(campaign, &queue[done..], cache);
        }
        let fix = cache.likely.get(&hit).copied().flatten();
        let Ok(plan) = campaign.case(case.seed).plan() else { continue };
        let suspects = Weakness::suspects(&plan, case.signature, &case.class.triggers);
        if !found.needs(case, suspects.into_iter().find(|weakness| weakness.ends == fix)) {
            continue;
        }
        if !cache.shrunk.contains_key(&hit) {
            if !may_continue() {
                break;
            }
            let shrunk = match analysis {
                Analysis::NameOnly => campaign.shrink_and_name(case.seed, case.signature),
                Analysis::Complete => campaign.shrink(case.seed, case.signature),
            };
            cache.shrunk.insert(hit.clone(), shrunk);
        }
        if let Some(Some(shrunk)) = cache.shrunk.get(&hit) {
            found.add(Finding::new(case.signature, case.seed, shrunk));
        }
    }
    let findings: Vec<Finding> = found.findings.into_iter().map(|(finding, _)| finding).collect();
    cache.found = findings.iter().map(|it| (it.hit(), it.also.clone())).collect();
    findings
}

/// A violation in one test case.
struct QueuedFailure<'a> {
    signature: &'a Signature,
    class: FailureClass,
    kinds: Kinds,
    seed: Seed,
}

impl QueuedFailure<'_> {
    fn hit(&self) -> Hit {
        (self.signature.clone(), self.seed.0)
    }
}

/// Returns the simplest test cases of each group, in the order in which they are examined.
fn queue<'a>(tally: &'a Tally, found: &FindingSet) -> Vec<QueuedFailure<'a>> {
    let groups = &tally.failures.0;
    let classified =
        groups.iter().map(|((signature, class), hits)| (signature, class.clone(), hits));
    // Older campaigns and `Tally::add` do not classify their failures.
    let is_missing = |signature: &Signature| {
        !groups.keys().any(|(other, _)| other == signature)
            && !found.findings.iter().any(|(finding, _)| finding.covers(signature))
    };
    let others = tally.broken.iter().filter(|(signature, _)| is_missing(signature));
    let others = others.map(|(signature, hits)| (signature, FailureClass::default(), hits));
    let mut queue = Vec::new();
    for (signature, class, hits) in classified.chain(others) {
        let count = if class.triggers.is_empty() { usize::MAX } else { 1 };
        for (rank, (kinds, seed)) in hits.in_order().into_iter().take(count).enumerate() {
            let suspects = class.triggers.len();
            let urgency = Reverse((signature.promise().is_some(), suspects == 0));
            let harm = Reverse((class.harm, signature.concerns_clients()));
            let order = (urgency, harm, rank, suspects, kinds.len(), seed.0);
            queue.push((order, QueuedFailure { signature, class: class.clone(), kinds, seed }));
        }
    }
    queue.sort_by_key(|&(order, _)| order);
    queue.into_iter().map(|(_, failure)| failure).collect()
}

/// Finds the likely fixes for the next few failures in parallel.
fn triage_batch(campaign: &Campaign, queue: &[QueuedFailure<'_>], cache: &mut ShrinkCache) {
    let open = queue.iter().filter(|case| !cache.likely.contains_key(&case.hit()));
    let batch: Vec<_> = open.take(BATCH_SIZE).collect();
    let likely_fix = |case: &QueuedFailure<'_>| {
        let plan = campaign.case(case.seed).plan().ok()?;
        let suspects = Weakness::suspects(&plan, case.signature, &case.class.triggers);
        triage::likely_fix(&plan, case.signature, &suspects)
    };
    let fixes: Vec<_> = batch.into_par_iter().map(|case| (case.hit(), likely_fix(case))).collect();
    cache.likely.extend(fixes);
}

/// The state of one pass over the failing test cases.
#[derive(Default)]
struct FindingSet {
    /// The findings, each with its class of harm.
    findings: Vec<(Finding, HarmClass)>,
    /// The number of test cases shrunk so far, by likely weakness or else by signature.
    tries: BTreeMap<(Option<&'static str>, Option<Signature>, HarmClass), u32>,
}

impl FindingSet {
    /// Restores the findings of an earlier pass.
    fn of(cache: &ShrinkCache) -> FindingSet {
        let finding = |(hit, also): &(Hit, Vec<Signature>)| {
            let shrunk = cache.shrunk.get(hit)?.as_ref()?;
            let finding =
                Finding { also: also.clone(), ..Finding::new(&hit.0, Seed(hit.1), shrunk) };
            let harm = harm_class(&finding);
            Some((finding, harm))
        };
        FindingSet {
            findings: cache.found.iter().filter_map(finding).collect(),
            tries: BTreeMap::new(),
        }
    }

    /// Returns true if `case` must be shrunk. `likely` is the weakness that seems to have caused it.
    fn needs(&mut self, case: &QueuedFailure<'_>, likely: Option<&'static Weakness>) -> bool {
        let QueuedFailure { signature, class, kinds, .. } = case;
        let explains = |old: &Finding| match (likely, &old.cause) {
            (Some(likely), ViolationCause::Known(weakness)) => {
                likely.id == weakness.id && may_merge(&old.signature, signature)
            }
            (None, ViolationCause::Rule(_) | ViolationCause::Unknown) => {
                (old.signature == **signature && kinds.resemble(old.kinds))
                    || (old.seed == case.seed && also_violates(old, signature))
            }
            _ => false,
        };
        let mut findings = self.findings.iter_mut();
        if let Some((old, _)) = findings.find(|(old, harm)| *harm >= class.harm && explains(old)) {
            add_signature(old, signature);
            return false;
        }
        let is_separate = likely.is_none() || signature.promise().is_some();
        let key = (likely.map(|it| &*it.id), is_separate.then(|| (*signature).clone()), class.harm);
        let tries = self.tries.entry(key).or_default();
        *tries += 1;
        *tries <= if likely.is_some() { TRIES_IF_KNOWN } else { TRIES_IF_UNEXPLAINED }
    }

    /// Adds a finding. If one with the same cause exists, keeps the more harmful of the two.
    fn add(&mut self, mut new: Finding) {
        let is_same = |old: &Finding| match (&new.cause, &old.cause) {
            _ if !may_merge(&old.signature, &new.signature) => false,
            (ViolationCause::Known(one), ViolationCause::Known(other)) => one.id == other.id,
            (
                ViolationCause::Rule(_) | ViolationCause::Unknown,
                ViolationCause::Rule(_) | ViolationCause::Unknown,
            ) => old.signature == new.signature && new.kinds.resemble(old.kinds),
            (one, other) => one == other,
        };
        let harm = harm_class(&new);
        let Some((old, worst)) = self.findings.iter_mut().find(|(old, _)| is_same(old)) else {
            return self.findings.push((new, harm));
        };
        if (harm, new.harms_clients(), new.shrunk.harm)
            > (*worst, old.harms_clients(), old.shrunk.harm)
        {
            std::mem::swap(old, &mut new);
            *worst = harm;
        }
        for signature in std::iter::once(&new.signature).chain(&new.also) {
            add_signature(old, signature);
        }
    }
}

/// Returns false if a broken promise would disappear in a finding about something else.
fn may_merge(one: &Signature, other: &Signature) -> bool {
    one.promise() == other.promise()
}

/// Returns true if the shrunk scenario of `finding` also has the violation `other`.
fn also_violates(finding: &Finding, other: &Signature) -> bool {
    may_merge(&finding.signature, other)
        && trial::load(&finding.shrunk.file)
            .is_ok_and(|plan| !trial::triggered(&plan, &[other]).is_empty())
}

fn add_signature(finding: &mut Finding, signature: &Signature) {
    if !finding.covers(signature) {
        finding.also.push(signature.clone());
    }
}

fn harm_class(finding: &Finding) -> HarmClass {
    let plan = trial::load(&finding.shrunk.file).ok();
    HarmClass::of(finding.shrunk.harm, plan.and_then(|it| property(&it, &finding.signature)))
}
