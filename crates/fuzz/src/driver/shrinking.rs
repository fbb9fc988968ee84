//! Analyses a campaign's failures in passes, and saves the findings after each one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::Signature;
use crate::campaign::dedup::{self, discard_if_cancelled};
use crate::campaign::{FailingCase, Finding};
use crate::trial::PhaseProgress;

use crate::driver::directory::FindingsUpdate;
use crate::driver::error::{CampaignError, CampaignResult};
use crate::driver::observer::{CampaignActivity, CampaignObserver};
use crate::driver::search::{
    CampaignOutcome, CampaignRun, SAVE_INTERVAL, UnfinishedWork, time_left,
};
use crate::driver::state::CampaignState;
use crate::report;
use sim_runner::Stopwatch;
use sim_runner::cancellation::CancellationToken;

/// The failures that a pass shrinks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FailureScope {
    /// The first test case with each violation, which later test cases cannot replace.
    First,
    Promises,
    All,
}

impl CampaignRun {
    /// Looks for a remedy and shrinks the failing test cases, until `limit` or a cancellation.
    ///
    /// # Errors
    /// Fails if the output or the campaign directory cannot be written.
    pub fn analyse(
        &mut self,
        lacks_shards: bool,
        limit: Option<Duration>,
        observer: &mut dyn CampaignObserver,
    ) -> CampaignResult<CampaignOutcome> {
        let watch = Stopwatch::start();

        let unfinished_comparison = self.compare_with_cluster_before(observer)?;
        let unfinished_variants = self.run_variants(lacks_shards);
        let unfinished_script = self.search_script(lacks_shards, limit, observer)?;

        // Leave at least a quarter of the time for shrinking.
        let remedy_limit = time_left(limit, watch).map(|left| left / 4 * 3);
        let unfinished_remedy = self.show_remedy(lacks_shards, remedy_limit, observer)?;
        let examples_limit = time_left(limit, watch).map(|left| left / 2);
        let unfinished_examples = self.find_examples(lacks_shards, examples_limit, observer);
        let left = time_left(limit, watch);
        let CampaignOutcome { mut findings, unfinished: unfinished_shrinking } =
            self.shrink_within(FailureScope::All, left.map(shrinking_share), left, observer)?;
        let depth = self.evidence_depth();
        self.run_experiments(&mut findings, depth, time_left(limit, watch), observer)?;

        let mut unfinished = Vec::from_iter(self.remaining_script_run());
        unfinished.extend(unfinished_comparison);
        unfinished.extend(unfinished_variants);
        unfinished.extend(unfinished_script);
        unfinished.extend(unfinished_remedy);
        unfinished.extend(unfinished_examples);
        unfinished.extend(unfinished_shrinking);
        unfinished.extend(self.remaining_experiments(&findings, depth));

        let outcome = CampaignOutcome { findings, unfinished };
        self.save_outcome(&outcome)?;
        self.write_findings(&outcome.findings, FindingsUpdate::ReplaceAll)?;
        Ok(outcome)
    }

    /// Tries the ends of the unknown facts, once all test cases have run. Returns unfinished work only
    /// if the campaign was cancelled.
    fn run_variants(&mut self, lacks_shards: bool) -> Option<UnfinishedWork> {
        let state = &self.state;
        let has_all_cases = !lacks_shards && state.gaps().is_empty();
        let is_due = has_all_cases || self.campaign.has_failing_procedure();
        if state.stats.unknowns.is_empty() || !is_due || state.has_outdated_results() {
            return None;
        }

        let run = || self.campaign.run_variants(&state.stats, self.fail_on, &state.script_lines);
        let unknowns = self.token.apply_in(&self.thread_pool, run);
        if self.token.is_cancelled() {
            return Some(UnfinishedWork::Variants);
        }
        self.state.stats.unknowns = unknowns;
        None
    }

    /// Reports the findings that break a promise, or fail the search as new. Without a scenario, it also
    /// reports those that are worse than all so far.
    pub(super) fn report_early(
        &mut self,
        findings: &[Finding],
        observer: &mut dyn CampaignObserver,
    ) -> CampaignResult<()> {
        let promise_violations =
            self.state.verdict(&self.campaign, self.fail_on).promise_violations;
        for finding in report::sort_by_urgency(findings, &promise_violations) {
            let breaks_promise = promise_violations.contains(&finding.signature);
            let is_repeat =
                self.reported_findings.iter().any(|earlier| earlier.signature == finding.signature);
            let is_worst = self.campaign.base.is_none()
                && finding.harms_clients()
                && self.reported_findings.iter().all(|earlier| earlier.harm() < finding.harm());
            let is_new = finding.cause.is_new() && self.fail_on.counts_invariants();
            if !is_repeat && (breaks_promise || is_new || is_worst) {
                observer
                    .on_finding(finding, breaks_promise, &self.replays)
                    .map_err(CampaignError::Output)?;
                self.reported_findings.push(finding.clone());
            }
        }
        Ok(())
    }

    /// Shrinks failing test cases. No new one is started after `soft_limit`, and the current one is
    /// cancelled after `hard_limit`.
    pub(super) fn shrink_within(
        &mut self,
        scope: FailureScope,
        soft_limit: Option<Duration>,
        hard_limit: Option<Duration>,
        observer: &mut dyn CampaignObserver,
    ) -> CampaignResult<CampaignOutcome> {
        let hard_token = self.token.with_timeout(hard_limit);
        let soft_token = hard_token.with_timeout(soft_limit);
        let progress = Arc::new(PhaseProgress::default());
        let activity = observer.begin_activity(CampaignActivity::Shrinking(Arc::clone(&progress)));
        let pass_length = if self.dir.is_some() { Some(SAVE_INTERVAL) } else { None };

        // Work in passes, so that the results can be saved in between. The gate ends a pass by
        // refusing the next test case.
        let (findings, is_complete) = loop {
            let limiter = ShrinkPassLimiter::new(&soft_token, pass_length);
            let mut findings = self.shrink_pass(scope, &hard_token, &limiter, &progress);
            if let Some(first) =
                self.state.script_finding().or_else(|| self.promise_report.counterexample.clone())
            {
                findings.retain(|finding| finding.failing_case() != first.failing_case());
                findings.insert(0, first);
            }
            self.state.attach_evidence(&mut findings, &self.replays);
            self.check_host()?;

            self.save_progress()?;
            // Write new findings immediately. They are rewritten at the end with the final counts.
            self.write_findings(&findings, FindingsUpdate::AddNew)?;

            let is_complete = limiter.has_admitted_all();
            if is_complete || soft_token.is_cancelled() {
                break (findings, is_complete);
            }
        };
        drop(activity);

        let mut unfinished = Vec::new();
        if !is_complete && self.token.is_cancelled() {
            unfinished.push(self.remaining_shrinking(&findings));
        }
        Ok(CampaignOutcome { findings, unfinished })
    }

    fn remaining_shrinking(&self, findings: &[Finding]) -> UnfinishedWork {
        let violations = &self.state.stats.violations;
        let uncovered = violations
            .keys()
            .filter(|violation| !findings.iter().any(|finding| finding.covers(violation)))
            .count();
        UnfinishedWork::Shrinking { uncovered, violations: violations.len() }
    }

    /// Makes one pass over the failing test cases, and returns the findings so far.
    fn shrink_pass(
        &mut self,
        scope: FailureScope,
        token: &CancellationToken,
        limiter: &ShrinkPassLimiter<'_>,
        progress: &PhaseProgress,
    ) -> Vec<Finding> {
        // Results of an earlier version of the checker are reported as they were stored.
        if self.state.has_outdated_results() {
            return self.state.findings_as_stored();
        }
        self.state.begin_shrinking();

        let only_promises = scope == FailureScope::Promises || !self.analyses_all_failures();
        let campaign = &self.campaign;
        let CampaignState { stats, shrink_cache, .. } = &mut self.state;
        let is_wanted = |case @ (signature, seed): &FailingCase| {
            let is_first = stats.violations[signature].first_seed == Some(*seed);
            (is_first || scope != FailureScope::First)
                && (campaign.is_promise_violation(signature) || !only_promises)
                && !campaign.is_excused(stats, case)
        };
        let shrink = |seed, target: &Signature| match &self.server {
            // A test case may have waited in its batch until after the soft limit.
            _ if limiter.token.is_cancelled() => Err(dedup::Postponed),
            Some(server) => server.try_shrink(&campaign.generate_case(seed), target),
            None => discard_if_cancelled(campaign.shrink_and_classify(seed, target)),
        };
        token.apply_in(&self.thread_pool, || {
            dedup::findings(stats, shrink_cache, &is_wanted, &shrink, &|| limiter.admit(), progress)
        })
    }

    fn write_findings(&self, findings: &[Finding], update: FindingsUpdate) -> CampaignResult<()> {
        let Some(dir) = &self.dir else { return Ok(()) };
        dir.write_findings(&self.campaign, &self.state, findings, &self.replays, update)
    }
}

/// Returns the part of the time left in which shrinking may start. The rest is for experiments.
pub(super) fn shrinking_share(left: Duration) -> Duration {
    left / 4 * 3
}

/// Decides whether a shrinking pass may start on another failure.
struct ShrinkPassLimiter<'a> {
    token: &'a CancellationToken,
    stopwatch: Stopwatch,
    time_limit: Option<Duration>,
    has_started: AtomicBool,
    has_refused: AtomicBool,
}

impl<'a> ShrinkPassLimiter<'a> {
    fn new(token: &'a CancellationToken, time_limit: Option<Duration>) -> ShrinkPassLimiter<'a> {
        ShrinkPassLimiter {
            token,
            stopwatch: Stopwatch::start(),
            time_limit,
            has_started: AtomicBool::new(false),
            has_refused: AtomicBool::new(false),
        }
    }

    /// Returns true if the next failure may be shrunk.
    fn admit(&self) -> bool {
        // The first failure is exempt from the pass's length, so that every pass makes progress.
        let had_begun = self.has_started.swap(true, Ordering::Relaxed);
        let is_overdue = self.time_limit.is_some_and(|length| self.stopwatch.elapsed() > length);
        if self.token.is_cancelled() || (had_begun && is_overdue) {
            self.has_refused.store(true, Ordering::Relaxed);
            return false;
        }
        true
    }

    fn has_admitted_all(&self) -> bool {
        !self.has_refused.load(Ordering::Relaxed)
    }
}
