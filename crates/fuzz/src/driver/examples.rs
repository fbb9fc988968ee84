//! Finds a shrunk example of each kind of harm that a search of the user's cluster has counted.

use std::sync::Arc;
use std::time::Duration;

use rayon::prelude::*;

use crate::campaign::impact::{ImpactExample, UnexplainedExample};
use crate::driver::observer::{CampaignActivity, CampaignObserver};
use crate::driver::search::{CampaignRun, UnfinishedWork};
use crate::report::{lingering_outage_cause, loss_cause, outage_cause};
use crate::trial::active_case::with_active_case;
use crate::trial::impact::{ENDLESS, ImpactKind};
use crate::trial::{self, PhaseProgress};
use sim_core::{Seed, Span};
use sim_runner::cancellation::CancellationToken;

impl CampaignRun {
    /// Adds the missing examples. Returns unfinished work only if the campaign was cancelled.
    pub(super) fn find_examples(
        &mut self,
        lacks_shards: bool,
        limit: Option<Duration>,
        observer: &mut dyn CampaignObserver,
    ) -> Option<UnfinishedWork> {
        // The counterexample to a promise takes their place on the screen.
        let is_replaced = self.first_broken_promise().is_some() && !self.is_detailed;
        if is_replaced || lacks_shards || self.state.has_outdated_results() {
            return None;
        }
        let missing = self.state.stats.impact.as_ref()?.missing_examples();

        let token = self.token.with_timeout(limit);
        let progress = Arc::new(PhaseProgress::default());
        progress.add_work(missing.len());
        let activity =
            observer.begin_activity(CampaignActivity::ShrinkingExamples(Arc::clone(&progress)));
        let find = |&(kind, seed): &(ImpactKind, Seed)| {
            let example =
                with_active_case(Some(seed), || self.explained_example(kind, seed, &token));
            progress.advance();
            // A cancelled run passes every check, so its example would depend on the time.
            Some((kind, example.filter(|_| !token.is_cancelled())?))
        };
        let examples: Vec<_> =
            token.apply_in(&self.thread_pool, || missing.par_iter().filter_map(find).collect());
        drop(activity);

        let is_interrupted = self.token.is_cancelled() && examples.len() < missing.len();
        let impact = self.state.stats.impact.as_mut()?;
        for (kind, example) in examples {
            impact.set_example(kind, example);
        }
        is_interrupted.then_some(UnfinishedWork::Examples)
    }

    fn explained_example(
        &self,
        kind: ImpactKind,
        seed: Seed,
        token: &CancellationToken,
    ) -> Option<ImpactExample> {
        let UnexplainedExample { mut example, finding, setup_end } =
            self.campaign.impact_example(kind, seed)?;
        let file = trial::parse(&example.scenario)?;
        example.reason = match kind {
            ImpactKind::LostWrites => {
                example.promise.as_ref().and_then(|promise| loss_cause(&file, promise))
            }
            ImpactKind::Outage => outage_cause(&file, setup_end),
            ImpactKind::LingeringOutage if example.size == ENDLESS => {
                outage_cause(&file, setup_end)
            }
            ImpactKind::LingeringOutage => {
                lingering_outage_cause(&file, setup_end, Span::millis(example.size))
            }
        };
        example.remedy = finding
            .and_then(|finding| self.campaign.remedy_for_example(&finding, token))
            .map(|remedy| remedy.to_string());
        Some(example)
    }
}
