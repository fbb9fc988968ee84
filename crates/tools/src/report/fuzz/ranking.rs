//! Ranks the results of a campaign by harm.

use std::cmp::Reverse;

use crate::fuzz::Signature;
use crate::fuzz::campaign::Finding;
use crate::fuzz::known::Weakness;
use crate::fuzz::tally::{Hits, Tally};
use crate::report::fuzz::command::finding_id;
use crate::report::fuzz::{ReportContext, is_new};
use sim_engine::invariants::Harm;
use sim_scenario::units::{human, plural};
use sim_store::time::Span;

/// The classes of results, in the order in which they get a place on the screen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ResultClass {
    FailedPromise,
    New,
    Known,
    SideEffect,
    NotShrunk,
}

/// A finding, or a kind of violation that no finding covers.
#[derive(Debug, Clone, Copy)]
pub(super) struct RankedResult<'a> {
    pub(super) signature: &'a Signature,
    pub(super) finding: Option<&'a Finding>,
    pub(super) class: ResultClass,
    pub(super) seed: u64,
    /// The harm of the run that the replay command shows. Older campaigns did not record it for
    /// test cases that were not shrunk.
    pub(super) harm: Option<Harm>,
}

/// Returns the findings, and then the other violations, each with the most harmful first. The two
/// are kept apart because a test case that was not shrunk includes the harm of unrelated faults.
pub(super) fn ranked<'a>(
    tally: &'a Tally,
    findings: &'a [Finding],
    context: &ReportContext,
) -> Vec<RankedResult<'a>> {
    let is_open = |(signature, _): &(&Signature, &Hits)| {
        !findings.iter().any(|finding| finding.covers(signature))
    };
    let open = tally.broken.iter().filter(is_open).filter_map(RankedResult::not_shrunk);
    let mut all: Vec<RankedResult<'_>> =
        findings.iter().map(RankedResult::of).chain(open).collect();
    for result in &mut all {
        let covers =
            |promise| result.finding.map_or(result.signature == promise, |it| it.covers(promise));
        if context.failed_promises.iter().any(covers) {
            result.class = ResultClass::FailedPromise;
        }
    }
    all.sort_by_key(|it| (it.finding.is_none(), Reverse(it.harm), it.class));
    all
}

impl<'a> RankedResult<'a> {
    fn of(finding: &'a Finding) -> RankedResult<'a> {
        let class = match Weakness::of(finding) {
            Some(_) => ResultClass::Known,
            None if is_new(finding) => ResultClass::New,
            None => ResultClass::SideEffect,
        };
        let (signature, harm) = (&finding.signature, Some(finding.shrunk.harm));
        RankedResult { signature, finding: Some(finding), class, seed: finding.seed.0, harm }
    }

    fn not_shrunk((signature, hits): (&'a Signature, &Hits)) -> Option<RankedResult<'a>> {
        let seed = hits.worst.map(|it| it.seed).or(hits.simplest.values().copied().min())?;
        let (class, harm) = (ResultClass::NotShrunk, hits.worst.map(|it| it.harm));
        Some(RankedResult { signature, finding: None, class, seed, harm })
    }

    /// Returns the argument of `--show`.
    pub(super) fn id(&self) -> String {
        self.finding.map_or(self.seed.to_string(), |it| finding_id(it.seed, &it.signature))
    }

    /// Describes the harm and the class, and names the known weakness or else the violation.
    pub(super) fn headline(&self) -> String {
        let signature = self.signature;
        let promise = signature.promise().map_or_else(|| signature.to_string(), str::to_owned);
        let what = match (self.class, self.finding.map(Weakness::of)) {
            (ResultClass::FailedPromise, None) => format!("FAILED (not shrunk): {promise}"),
            (ResultClass::FailedPromise, Some(Some(weakness))) => {
                format!("FAILED: {promise}. Known cause: {}", weakness.name)
            }
            (ResultClass::FailedPromise, _) => format!("FAILED: {promise}"),
            (_, Some(Some(weakness))) => format!("Known: {}", weakness.name),
            (ResultClass::SideEffect, _) => format!("Caused by a fix: {signature}"),
            (_, Some(None)) => format!("NEW: {signature}"),
            (_, None) => format!("Not shrunk: {signature}"),
        };
        self.harm.map_or(what.clone(), |harm| format!("{}. {what}", describe_harm(harm)))
    }
}

/// Describes harm as in `3 keys lost writes, down for 12.5s`.
pub(super) fn describe_harm(harm: Harm) -> String {
    let Harm { lost_writes, lost_keys, downtime, is_down, served_twice } = harm;
    let mut parts = vec![match lost_keys {
        0 => format!("{} lost", plural(lost_writes as usize, "write")),
        _ => format!("{} lost writes", plural(lost_keys as usize, "key")),
    }];
    parts.push(match downtime {
        _ if is_down => format!("still down after {}", rounded(downtime)),
        Span(0) => "no downtime".to_owned(),
        _ => format!("down for {}", rounded(downtime)),
    });
    if served_twice.0 > 0 {
        parts.push(format!("two masters for {}", rounded(served_twice)));
    }
    parts.join(", ")
}

/// Formats a duration, with at most one decimal if it is in seconds.
pub(super) fn rounded(span: Span) -> String {
    const TENTH: u64 = 100_000;
    human(if span < Span::secs(1) { span } else { Span(span.0 - span.0 % TENTH) })
}
