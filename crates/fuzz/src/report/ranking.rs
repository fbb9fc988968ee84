//! Ranks the results of a campaign by harm.

use std::cmp::Reverse;

use crate::Signature;
use crate::campaign::Finding;
use crate::campaign::stats::FailingCases;
use crate::report::CampaignReport;
use crate::report::command::finding_id;
use crate::trial::harm::HarmMetric;
use sim_core::SharedSort;
use sim_engine::Harm;

/// The most findings on the screen.
const SHOWN_FINDINGS_MAX: usize = 3;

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
    NotShrunk,
}

/// A finding, or a kind of violation that no finding covers.
#[derive(Debug, Clone, Copy)]
pub(super) struct RankedResult<'a> {
    pub(super) signature: &'a Signature,
    pub(super) finding: Option<&'a Finding>,
    pub(super) class: ResultClass,
    pub(super) seed: u64,
    /// The harm of the whole run. Older campaigns lack it for a test case that was not shrunk.
    pub(super) harm: Option<Harm>,
    /// Whether there is no finding because the search does not look at such violations.
    is_skipped: bool,
}

/// Returns the results by section. Broken promises come first, and then the most harmful.
pub(super) fn ranked_results<'a>(report: &CampaignReport<'a>) -> Vec<RankedResult<'a>> {
    let promise_violations = &report.verdict.promise_violations;
    let mut results: Vec<_> = report
        .findings
        .iter()
        .map(|finding| RankedResult::of(finding, promise_violations))
        .collect();
    for (signature, cases) in &report.stats.violations {
        if !report.is_analysed(signature) {
            let is_skipped = report.verdict.skips_other_failures;
            let result = RankedResult::not_shrunk(signature, cases, promise_violations);
            results.extend(result.map(|result| RankedResult { is_skipped, ..result }));
        }
    }
    results.shared_sort_by_key(|result| {
        (result.section(), result.class != ResultClass::FailedPromise, Reverse(result.severity()))
    });
    results
}

/// Sorts findings by their effect on the exit code, and then by harm. `promise_violations` lists the failures
/// that break a promise.
pub(crate) fn sort_by_urgency<'a>(
    findings: &'a [Finding],
    promise_violations: &[Signature],
) -> Vec<&'a Finding> {
    let mut findings = Vec::from_iter(findings);
    findings.shared_sort_by_key(|finding| {
        let result = RankedResult::of(finding, promise_violations);
        (result.class, result.section(), Reverse(result.severity()))
    });
    findings
}

/// Returns the findings for the screen. Only the most urgent class has a place there.
pub(crate) fn worst_findings<'a>(
    findings: &'a [Finding],
    promise_violations: &[Signature],
) -> Vec<&'a Finding> {
    let class = |finding| RankedResult::of(finding, promise_violations).class;
    let mut worst: Vec<&Finding> = Vec::new();
    for finding in sort_by_urgency(findings, promise_violations) {
        // One test case can show the same problem through several invariants.
        let is_repeat = finding.signature.promise().is_none()
            && worst.iter().any(|earlier| {
                earlier.seed == finding.seed && earlier.fault_kinds == finding.fault_kinds
            });
        if !is_repeat && worst.iter().all(|earlier| class(earlier) == class(finding)) {
            worst.push(finding);
        }
    }
    worst.truncate(SHOWN_FINDINGS_MAX);
    worst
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
    pub(super) fn of(finding: &'a Finding, promise_violations: &[Signature]) -> RankedResult<'a> {
        let class = if promise_violations.iter().any(|promise| finding.covers(promise)) {
            ResultClass::FailedPromise
        } else if finding.cause.is_new() {
            ResultClass::New
        } else {
            ResultClass::Known
        };
        let signature = &finding.signature;
        let harm = Some(finding.shrunk.harm);
        RankedResult {
            signature,
            finding: Some(finding),
            class,
            seed: finding.seed.0,
            harm,
            is_skipped: false,
        }
    }

    fn not_shrunk(
        signature: &'a Signature,
        cases: &FailingCases,
        promise_violations: &[Signature],
    ) -> Option<RankedResult<'a>> {
        let seed = match cases.worst {
            Some(worst) => worst.seed,
            None => *cases.seeds_by_fault_kinds.values().min()?,
        };
        let harm = cases.worst.map(|worst| worst.harm);
        let class = if promise_violations.contains(signature) {
            ResultClass::FailedPromise
        } else {
            ResultClass::NotShrunk
        };
        Some(RankedResult { signature, finding: None, class, seed, harm, is_skipped: false })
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

    pub(super) fn harm_metric(&self) -> Option<HarmMetric> {
        HarmMetric::of(self.harm?, self.signature)
    }

    /// Counterexamples keep their order, so that the first one stays first.
    fn severity(&self) -> Option<HarmMetric> {
        if self.class == ResultClass::FailedPromise { None } else { self.harm_metric() }
    }

    /// Names the class and the violation.
    pub(super) fn headline(&self) -> String {
        let label = match (self.class, self.finding) {
            (_, Some(finding)) if finding.is_from_script() => "The script fails: ",
            (ResultClass::FailedPromise, Some(_)) => "Counterexample: ",
            (ResultClass::NotShrunk, None) if self.is_skipped => "Skipped: ",
            (_, None) => "Not shrunk: ",
            (ResultClass::New, _) => "NEW: ",
            _ => "",
        };
        let violation =
            self.signature.promise().map_or_else(|| self.signature.to_string(), str::to_owned);
        format!("{label}{violation}")
    }
}
