//! Decides whether a campaign has passed.

use crate::base::promises::{Promise, PromiseCoverage};
use crate::campaign::exposure::ExposureResults;
use crate::campaign::script::ScriptResult;
use crate::campaign::stats::{CampaignStats, PromiseCount};
use crate::campaign::{Campaign, Finding};
use crate::faults::kind::FaultKind;
use crate::trial;
use crate::trial::signature::Signature;
use sim_core::{Defects, Span};
use sim_engine::InvariantKind;

/// The results that make a campaign fail. Each level includes the one before it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum FailOn {
    Promises,
    /// In a search of failure domains, also the script's own harm, whatever a procedure makes worse,
    /// and a replica that does not sync after a restart.
    Harm,
    #[default]
    New,
    Any,
}

impl FailOn {
    /// Returns true if the violation of an invariant can fail a campaign without breaking a promise.
    #[must_use]
    pub fn counts_invariants(self) -> bool {
        matches!(self, FailOn::New | FailOn::Any)
    }
}

impl Campaign {
    /// Returns the level for a user who has chosen none. A weakness of Redis is no fault of the user's
    /// cluster, but finding one is the purpose of a search on a real server or with a defect.
    #[must_use]
    pub fn default_fail_on(&self, is_on_server: bool) -> FailOn {
        let Some(base) = &self.base else { return FailOn::New };
        let has_defect = || {
            let mut nodes = trial::load_nodes(base.file()).into_iter().flat_map(|plan| plan.nodes);
            !self.profile.defects.is_empty()
                || nodes.any(|node| node.config.defects != Defects::default())
        };
        if !self.profile.is_survival() && (is_on_server || has_defect()) {
            return FailOn::New;
        }
        FailOn::Harm
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CampaignStatus {
    /// The search fails at only some ends of a fact that the capture does not show.
    Undecided,
    BrokenPromise,
    /// The script loses data or causes a long outage as written, or a step fails without a check.
    HarmfulScript,
    /// A procedure leaves a cluster with a weakness that it did not have before.
    Regression,
    /// Without a procedure, a restart leaves a replica that does not sync.
    FailedRestart,
    /// A fault during the script breaks a promise. The search was asked to fail for that.
    FatalFaultDuringScript,
    /// The search was asked to judge the faults during the script, but could not judge them all.
    UntestedScript,
    /// The value is the most severe kind among the new findings.
    NewFinding(InvariantKind),
    /// The value is the most severe kind among all violations.
    Violation(InvariantKind),
    /// Nothing has failed, but test cases are missing.
    Incomplete,
    /// No test case has tested one of the promises.
    UntestedPromise,
    /// No test case has injected one of the faults that the profile lists.
    UntestedFault(FaultKind),
    /// A violation that was not shrunk may be new.
    UnshrunkViolation,
    Passed,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PromiseResult {
    pub(crate) promise: Promise,
    pub count: PromiseCount,
    pub(crate) fails_in_script: bool,
    /// Whether the search has added the promise, and it fails no more than before the script.
    pub(crate) is_excused: bool,
}

impl PromiseResult {
    #[must_use]
    pub fn step(&self) -> &str {
        &self.promise.text
    }

    #[must_use]
    pub fn is_broken(&self) -> bool {
        (self.count.failed > 0 && !self.is_excused) || self.fails_in_script
    }

    /// Returns false if the step only applies to the script as written.
    #[must_use]
    pub(crate) fn is_fuzzed(&self) -> bool {
        self.promise.coverage != PromiseCoverage::ScriptOnly
    }

    #[must_use]
    pub(crate) fn is_untested(&self) -> bool {
        self.is_fuzzed() && !self.fails_in_script && self.count == PromiseCount::default()
    }
}

/// The facts besides the tally and the findings on which a campaign's status depends.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CampaignVerdict {
    pub(crate) fail_on: FailOn,
    /// Whether some of the planned test cases have no result.
    pub has_missing_cases: bool,
    /// Whether the command succeeds nonetheless, as a shard or a random search with a time limit does.
    pub accepts_missing_cases: bool,
    /// Whether the search has left out the failures that break no promise.
    pub skips_other_failures: bool,
    /// The violations that are excused, or all of whose samples belong to another version or do not
    /// reproduce.
    pub(crate) dismissed_violations: Vec<Signature>,
    /// `None` if the scenario's script was not run as written.
    pub(crate) script: Option<ScriptResult>,
    pub promises: Vec<PromiseResult>,
    /// The failures that break a promise.
    pub(crate) promise_violations: Vec<Signature>,
    /// The shortest time between the end of the faults and the final checks.
    pub(crate) recovery_period: Span,
    /// A kind of fault that the profile lists, but that no test case has.
    pub(crate) missing_fault: Option<FaultKind>,
    pub fails_on_exposure: bool,
    /// Whether this is a search of failure domains.
    pub(crate) is_survival: bool,
    /// The format of the campaign, if an earlier version of `sim` has stored its results.
    pub(crate) earlier_format: Option<u32>,
    /// Whether the numbers of those results stand for test cases that cannot be generated.
    pub(crate) has_retired_cases: bool,
    /// Whether that version called a procedure EXPOSED even for a few milliseconds.
    pub(crate) reports_any_exposure: bool,
}

impl CampaignVerdict {
    pub(crate) fn of(
        campaign: &Campaign,
        stats: &CampaignStats,
        script: Option<ScriptResult>,
    ) -> CampaignVerdict {
        let mut verdict = CampaignVerdict { script: script.clone(), ..CampaignVerdict::default() };
        let has_new_outage = stats.comparison.iter().any(|it| it.new_outages().next().is_some());
        let is_excused =
            |signature: &Signature| campaign.is_added_promise(signature) && !has_new_outage;
        for signature in stats.violations.keys() {
            if is_excused(signature) {
                verdict.dismissed_violations.push(signature.clone());
            } else if campaign.is_promise_violation(signature) {
                verdict.promise_violations.push(signature.clone());
            }
        }
        if let Some(ScriptResult::Failed(failure)) = &script
            && !verdict.promise_violations.contains(failure)
        {
            verdict.promise_violations.push(failure.clone());
        }

        verdict.is_survival = campaign.profile.is_survival();
        verdict.fails_on_exposure =
            campaign.profile.exhaustive.iter().any(|space| space.bounds().fails_on_exposure);
        if campaign.profile.exhaustive.is_none() {
            let mut listed = campaign.profile.listed_faults();
            verdict.missing_fault =
                listed.find(|kind| !stats.fault_kinds.contains_key(&kind.as_classified()));
        }

        let Some(base) = &campaign.base else { return verdict };
        verdict.recovery_period = base.recovery_period(&campaign.profile);
        for promise in base.promise_list() {
            verdict.promises.push(PromiseResult {
                count: stats.promises.get(&promise.text).copied().unwrap_or_default(),
                fails_in_script: matches!(&script, Some(ScriptResult::Failed(failure)) if promise.is_violated_by(failure)),
                is_excused: is_excused(&Signature::of_promise(&promise.text)),
                promise,
            });
        }
        verdict
    }

    /// Limits the promises to those that a campaign of an earlier `format` has counted. Its version
    /// may have read the script differently.
    pub(crate) fn use_stored_promises(&mut self, stats: &CampaignStats, format: u32) {
        self.earlier_format = Some(format);
        self.promises.retain(|result| stats.promises.contains_key(result.step()));
        for (text, &count) in &stats.promises {
            if self.promises.iter().any(|result| result.step() == text) {
                continue;
            }
            let promise = Promise {
                text: text.clone(),
                coverage: PromiseCoverage::AfterRecovery,
                concerns_data: false,
            };
            self.promises.push(PromiseResult {
                promise,
                count,
                fails_in_script: false,
                is_excused: false,
            });
        }
    }

    /// Returns true if the script's own harm, a regression and a failed restart fail the search.
    #[must_use]
    pub fn fails_on_harm(&self) -> bool {
        self.is_survival && self.fail_on != FailOn::Promises
    }

    #[must_use]
    pub fn status(&self, stats: &CampaignStats, findings: &[Finding]) -> CampaignStatus {
        if stats.unknowns.is_undecided() && self.invariant_failure(stats, findings).is_none() {
            return CampaignStatus::Undecided;
        }
        if !self.promise_violations.is_empty() {
            return CampaignStatus::BrokenPromise;
        }
        let loses_data = stats.script_loss().is_some();
        let is_harmful =
            loses_data || stats.unchecked_failure().is_some() || stats.has_unplanned_outage();
        if (self.fails_on_harm() && is_harmful) || (self.fails_on_exposure && loses_data) {
            return CampaignStatus::HarmfulScript;
        }
        if self.fails_on_harm() && !stats.regressions().is_empty() {
            return CampaignStatus::Regression;
        }
        if self.fails_on_harm() && stats.has_failed_restart() {
            return CampaignStatus::FailedRestart;
        }
        if self.fails_on_exposure
            && stats.exposure.as_ref().is_some_and(ExposureResults::is_exposed)
        {
            return CampaignStatus::FatalFaultDuringScript;
        }
        if let Some(failure) = self.invariant_failure(stats, findings) {
            return failure;
        }

        if self.has_missing_cases {
            return CampaignStatus::Incomplete;
        }
        if self.fails_on_exposure
            && !stats.exposure.as_ref().is_some_and(ExposureResults::is_complete)
        {
            return CampaignStatus::UntestedScript;
        }
        if let Some(kind) = self.missing_fault {
            return CampaignStatus::UntestedFault(kind);
        }
        let needs_promise = self.fail_on == FailOn::Promises || self.fails_on_harm();
        let has_no_promise = needs_promise && !self.promises.iter().any(PromiseResult::is_fuzzed);
        if has_no_promise || self.promises.iter().any(PromiseResult::is_untested) {
            return CampaignStatus::UntestedPromise;
        }
        if stats.case_count == 0 {
            return CampaignStatus::Incomplete;
        }

        let is_examined = |signature| {
            self.dismissed_violations.contains(signature)
                || findings.iter().any(|finding| finding.covers(signature))
        };
        if self.fail_on == FailOn::New && !stats.violations.keys().all(is_examined) {
            return CampaignStatus::UnshrunkViolation;
        }
        CampaignStatus::Passed
    }

    fn invariant_failure(
        &self,
        stats: &CampaignStats,
        findings: &[Finding],
    ) -> Option<CampaignStatus> {
        match self.fail_on {
            FailOn::Promises | FailOn::Harm => None,
            FailOn::New => {
                let new = findings.iter().filter(|finding| finding.cause.is_new());
                new.map(|finding| finding.signature.invariant.kind())
                    .min()
                    .map(CampaignStatus::NewFinding)
            }
            FailOn::Any => stats
                .violations
                .keys()
                .map(|signature| signature.invariant.kind())
                .min()
                .map(CampaignStatus::Violation),
        }
    }
}
