//! Analyses a campaign's failures in passes, and saves the findings after each one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use crate::campaign::{Finding, ShrinkProgress};
use crate::driver::directory::FindingsUpdate;
use crate::driver::earlier;
use crate::driver::error::CampaignResult;
use crate::driver::observer::{CampaignActivity, CampaignObserver};
use crate::driver::search::{
    CampaignOutcome, CampaignRun, SAVE_INTERVAL, UnfinishedWork, time_left,
};
use crate::driver::state::CampaignState;
use sim_runner::runner::cancellation::CancellationToken;
use sim_runner::runner::stopwatch::Stopwatch;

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

        // Leave at least a quarter of the time for shrinking.
        let remedy_limit = limit.map(|limit| limit / 4 * 3);
        let unfinished_remedy = self.show_remedy(lacks_shards, remedy_limit, observer)?;
        let soft_limit = None;
        let CampaignOutcome { mut findings, mut unfinished } =
            self.shrink_within(soft_limit, time_left(limit, watch), observer)?;
        if let Some(remedy) = unfinished_remedy {
            unfinished = vec![remedy];
        }

        // The time may have run out before shrinking reached the counterexample already shown.
        if let Some(counterexample) = &self.answer.counterexample
            && !findings.iter().any(|finding| finding.covers(&counterexample.signature))
        {
            findings.push(counterexample.clone());
        }
        self.write_findings(&findings, FindingsUpdate::ReplaceAll)?;
        Ok(CampaignOutcome { findings, unfinished })
    }

    /// Shrinks failing test cases. No new one is started after `soft_limit`, and the current one is
    /// cancelled after `hard_limit`.
    pub(super) fn shrink_within(
        &mut self,
        soft_limit: Option<Duration>,
        hard_limit: Option<Duration>,
        observer: &mut dyn CampaignObserver,
    ) -> CampaignResult<CampaignOutcome> {
        let hard_token = self.token.with_timeout(hard_limit);
        let phase = Arc::new(ShrinkPhase::new(hard_token.with_timeout(soft_limit)));
        let activity = observer.begin(CampaignActivity::Shrinking(Arc::clone(&phase)));
        let pass_length = if self.dir.is_some() { Some(SAVE_INTERVAL) } else { None };

        // Work in passes, so that the results can be saved in between. The gate ends a pass by
        // refusing the next test case.
        let (findings, is_complete) = loop {
            let gate = PassGate::new(Arc::clone(&phase), pass_length);
            let findings = self.shrink_pass(&hard_token, &gate);
            self.check_host()?;

            self.save()?;
            // Write new findings immediately. They are rewritten at the end with the final counts.
            self.write_findings(&findings, FindingsUpdate::AddNew)?;

            let is_complete = gate.has_admitted_all();
            if is_complete || phase.token.is_cancelled() {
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
        let violations = &self.state.tally.broken;
        let uncovered = violations
            .keys()
            .filter(|violation| !findings.iter().any(|finding| finding.covers(violation)))
            .count();
        UnfinishedWork::Shrinking { uncovered, violations: violations.len() }
    }

    /// Makes one pass over the failing test cases, and returns the findings so far.
    fn shrink_pass(&mut self, token: &CancellationToken, gate: &PassGate) -> Vec<Finding> {
        // Results of an earlier version of the checker are reported as they were stored.
        if let Some(stored) = earlier::findings(&self.state) {
            return stored;
        }
        self.state.begin_shrinking();

        let campaign = &self.campaign;
        let CampaignState { tally, shrink_cache, .. } = &mut self.state;
        let admit = |next| gate.admit(next);
        token.apply_in(&self.jobs, || match &self.server {
            Some(server) => server.shrink_failures(campaign, tally, shrink_cache, admit),
            None if self.is_detailed => campaign.findings_with_progress(tally, shrink_cache, admit),
            None => campaign.named_findings(tally, shrink_cache, admit),
        })
    }

    fn write_findings(&self, findings: &[Finding], update: FindingsUpdate) -> CampaignResult<()> {
        let Some(dir) = &self.dir else { return Ok(()) };
        dir.write_findings(&self.campaign, &self.state, findings, &self.replays, update)
    }
}

/// A period of shrinking, which its passes share with the observer.
pub struct ShrinkPhase {
    token: CancellationToken,
    current_failure: AtomicUsize,
    total_failures: AtomicUsize,
}

impl ShrinkPhase {
    fn new(token: CancellationToken) -> ShrinkPhase {
        ShrinkPhase {
            token,
            current_failure: AtomicUsize::new(0),
            total_failures: AtomicUsize::new(0),
        }
    }

    #[must_use]
    pub fn progress(&self) -> ShrinkProgress {
        ShrinkProgress {
            number: self.current_failure.load(Ordering::Relaxed),
            of: self.total_failures.load(Ordering::Relaxed),
        }
    }
}

/// Decides whether a shrinking pass may start on another failure.
struct PassGate {
    phase: Arc<ShrinkPhase>,
    watch: Stopwatch,
    length: Option<Duration>,
    has_begun: AtomicBool,
    has_refused: AtomicBool,
}

impl PassGate {
    fn new(phase: Arc<ShrinkPhase>, length: Option<Duration>) -> PassGate {
        PassGate {
            phase,
            watch: Stopwatch::start(),
            length,
            has_begun: AtomicBool::new(false),
            has_refused: AtomicBool::new(false),
        }
    }

    /// Updates the progress, and returns true if the `next` failure may be shrunk.
    fn admit(&self, next: ShrinkProgress) -> bool {
        self.phase.current_failure.store(next.number, Ordering::Relaxed);
        self.phase.total_failures.store(next.of, Ordering::Relaxed);

        // The first failure is exempt from the pass's length, so that every pass makes progress.
        let had_begun = self.has_begun.swap(true, Ordering::Relaxed);
        let is_overdue = self.length.is_some_and(|length| self.watch.elapsed() > length);
        if self.phase.token.is_cancelled() || (had_begun && is_overdue) {
            self.has_refused.store(true, Ordering::Relaxed);
            return false;
        }
        true
    }

    fn has_admitted_all(&self) -> bool {
        !self.has_refused.load(Ordering::Relaxed)
    }
}
