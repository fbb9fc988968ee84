//! Runs the experiments on the findings that a report will show.

use std::sync::Arc;
use std::time::Duration;

use rayon::prelude::*;

use crate::campaign::Finding;
use crate::campaign::dedup::discard_if_cancelled;
use crate::causes::{EvidenceDepth, ExperimentResults};
use crate::driver::error::CampaignResult;
use crate::driver::observer::{CampaignActivity, CampaignObserver};
use crate::driver::search::{CampaignRun, UnfinishedWork};
use crate::report;
use crate::trial::PhaseProgress;
use crate::trial::active_case::with_active_case;
use sim_runner::cancellation;

impl CampaignRun {
    /// Gathers the evidence that `findings` lack, starting with those on the screen. Only the full
    /// depth includes the others.
    pub(super) fn run_experiments(
        &mut self,
        findings: &mut [Finding],
        depth: EvidenceDepth,
        limit: Option<Duration>,
        observer: &mut dyn CampaignObserver,
    ) -> CampaignResult<()> {
        let queue = self.findings_to_examine(findings, depth);
        let progress = Arc::new(PhaseProgress::default());
        progress.add_work(queue.len());
        let activity =
            observer.begin_activity(CampaignActivity::RerunningFindings(Arc::clone(&progress)));
        let gather = |finding: &&Finding| {
            if cancellation::is_cancelled() {
                return None;
            }
            let results = with_active_case(Some(finding.seed), || {
                ExperimentResults::gather(&finding.shrunk.file, &finding.signature, depth)
            });
            progress.advance();
            discard_if_cancelled((finding.failing_case(), results)).ok()
        };
        let token = self.token.with_timeout(limit);
        let gathered: Vec<_> = token
            .apply_in(&self.thread_pool, || queue.iter().par_bridge().filter_map(gather).collect());
        drop(activity);

        self.state.evidence.extend(gathered);
        self.state.attach_evidence(findings, &self.replays);
        self.save_progress()
    }

    /// Returns the experiments that a cancellation has left.
    pub(super) fn remaining_experiments(
        &self,
        findings: &[Finding],
        depth: EvidenceDepth,
    ) -> Option<UnfinishedWork> {
        if !self.token.is_cancelled() {
            return None;
        }
        let count = self.findings_to_examine(findings, depth).len();
        (count > 0).then_some(UnfinishedWork::Experiments(count))
    }

    fn findings_to_examine<'a>(
        &self,
        findings: &'a [Finding],
        depth: EvidenceDepth,
    ) -> Vec<&'a Finding> {
        let promise_violations =
            self.state.verdict(&self.campaign, self.fail_on).promise_violations;
        let mut queue = report::worst_findings(findings, &promise_violations);
        if depth == EvidenceDepth::Full {
            let others: Vec<_> =
                findings.iter().filter(|finding| !queue.contains(finding)).collect();
            queue.extend(others);
        }
        queue.retain(|finding| self.lacks_evidence(finding, depth));
        queue
    }

    pub(super) fn evidence_depth(&self) -> EvidenceDepth {
        if self.is_detailed { EvidenceDepth::Full } else { EvidenceDepth::Cause }
    }

    fn lacks_evidence(&self, finding: &Finding, depth: EvidenceDepth) -> bool {
        if self.state.has_outdated_results() || !finding.occurs_in_model() {
            return false;
        }
        // The screen of a search of failure domains counts its own seeds.
        if self.campaign.profile.is_survival() && !self.is_detailed {
            return false;
        }
        match self.state.evidence.get(&finding.failing_case()) {
            Some(Some(results)) => results.depth < depth,
            Some(None) => false,
            None => true,
        }
    }
}
