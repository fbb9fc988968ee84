//! Ranks the results of a campaign by harm.

use std::cmp::Reverse;

use crate::Signature;
use crate::campaign::Finding;
use crate::campaign::tally::Hits;
use crate::causes::known::Weakness;
use crate::report::command::finding_id;
use crate::report::harm::describe_harm;
use crate::report::{CampaignReport, is_new};
use sim_engine::invariants::Harm;
use sim_runner::story::narration::capitalize;
use sim_store::shared_sort::SharedSort;

/// The parts of a report, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ReportSection {
    ClientHarm,
    Anomalies,
    /// These are kept apart because their harm includes that of unrelated faults.
    NotShrunk,
}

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
    /// The harm of a finding's violation, or of a whole test case that was not shrunk. Older campaigns
    /// did not record the latter.
    pub(super) harm: Option<Harm>,
}

/// Returns the results by section. Broken promises come first, and then the most harmful.
pub(super) fn ranked<'a>(report: &CampaignReport<'a>) -> Vec<RankedResult<'a>> {
    let mut results: Vec<_> = report.findings.iter().map(RankedResult::of).collect();
    for (signature, hits) in &report.tally.broken {
        if !report.has_finding_for(signature) {
            results.extend(RankedResult::not_shrunk(signature, hits));
        }
    }

    for result in &mut results {
        if report.context.failed_promises.iter().any(|promise| result.covers(promise)) {
            result.class = ResultClass::FailedPromise;
        }
    }

    results.shared_sort_by_key(RankedResult::rank);
    results
}

/// Returns the heading of the section that starts at `index`, if one does.
pub(super) fn heading(results: &[RankedResult<'_>], index: usize) -> Option<&'static str> {
    let section = results[index].section();
    if index > 0 && results[index - 1].section() == section {
        return None;
    }
    Some(match section {
        ReportSection::ClientHarm => "Harm to clients",
        ReportSection::Anomalies => "Protocol anomalies, to which no harm is attributed",
        ReportSection::NotShrunk => "Other violations, with the harm of the whole test case",
    })
}

impl<'a> RankedResult<'a> {
    fn of(finding: &'a Finding) -> RankedResult<'a> {
        let class = match Weakness::of(finding) {
            Some(_) => ResultClass::Known,
            None if is_new(finding) => ResultClass::New,
            None => ResultClass::SideEffect,
        };
        let signature = &finding.signature;
        let harm = Some(finding.shrunk.harm);
        RankedResult { signature, finding: Some(finding), class, seed: finding.seed.0, harm }
    }

    fn not_shrunk(signature: &'a Signature, hits: &Hits) -> Option<RankedResult<'a>> {
        let seed = match hits.worst {
            Some(worst) => worst.seed,
            None => *hits.simplest.values().min()?,
        };
        let harm = hits.worst.map(|worst| worst.harm);
        Some(RankedResult { signature, finding: None, class: ResultClass::NotShrunk, seed, harm })
    }

    fn covers(&self, signature: &Signature) -> bool {
        match self.finding {
            Some(finding) => finding.covers(signature),
            None => self.signature == signature,
        }
    }

    fn resembles_known_weakness(&self, report: &CampaignReport<'_>) -> bool {
        self.finding.is_some_and(|finding| !report.replays.related(finding).is_empty())
    }

    /// Returns the argument of `--show`.
    pub(super) fn id(&self) -> String {
        self.finding
            .map_or(self.seed.to_string(), |finding| finding_id(finding.seed, &finding.signature))
    }

    pub(super) fn section(&self) -> ReportSection {
        match self.finding {
            _ if self.class == ResultClass::FailedPromise => ReportSection::ClientHarm,
            Some(finding) if finding.harms_clients() => ReportSection::ClientHarm,
            Some(_) => ReportSection::Anomalies,
            None => ReportSection::NotShrunk,
        }
    }

    pub(super) fn is_anomaly(&self) -> bool {
        self.section() == ReportSection::Anomalies
    }

    pub(super) fn is_counterexample(&self, report: &CampaignReport<'_>) -> bool {
        self.finding
            .zip(report.counterexample)
            .is_some_and(|(finding, first)| finding.hit() == first.hit())
    }

    pub(super) fn rank(&self) -> impl Ord + use<> {
        let harm = if self.is_anomaly() { None } else { self.harm };
        (self.section(), self.class != ResultClass::FailedPromise, Reverse(harm), self.class)
    }

    /// Describes the harm and the class, and names the known weaknesses or else the violation.
    pub(super) fn headline(&self, report: &CampaignReport<'_>) -> String {
        let signature = self.signature;
        let promise = signature.promise().map_or_else(|| signature.to_string(), str::to_owned);
        let weaknesses = self.finding.iter().flat_map(|finding| finding.cause.weaknesses());
        let known = weaknesses.map(|weakness| &*weakness.name).collect::<Vec<_>>().join("; or: ");

        let description = match self.class {
            ResultClass::FailedPromise if self.is_counterexample(report) => {
                format!("FAILED: {promise} (see above)")
            }
            ResultClass::FailedPromise if self.finding.is_none() => {
                format!("FAILED (not shrunk): {promise}")
            }
            ResultClass::FailedPromise if known.is_empty() => format!("FAILED: {promise}"),
            ResultClass::FailedPromise => format!("FAILED: {promise}. Known cause: {known}"),
            ResultClass::Known => format!("Known: {known}"),
            ResultClass::SideEffect => format!("Caused by a fix: {signature}"),
            ResultClass::New if self.resembles_known_weakness(report) => {
                format!("NEW: {signature} (may be a variant of a known weakness)")
            }
            ResultClass::New => format!("NEW: {signature}"),
            ResultClass::NotShrunk => format!("Not shrunk: {signature}"),
        };
        self.with_harm(description, report)
    }

    /// Adds the harm to a description of the result.
    pub(super) fn with_harm(&self, description: String, report: &CampaignReport<'_>) -> String {
        let Some(harm) = self.harm.filter(|harm| *harm != Harm::default()) else {
            return description;
        };
        let harm = describe_harm(harm, || match self.finding {
            Some(finding) => report.replays.aftermath(finding),
            None => report.aftermath_of_seed(self.seed),
        });
        if self.finding.is_some_and(|finding| !finding.harms_clients()) {
            format!("{description}. At the same time: {harm}")
        } else {
            format!("{}. {description}", capitalize(&harm))
        }
    }
}
