//! Completes the counts of a search of the user's cluster with thresholds, examples and remedies.

use std::sync::Arc;
use std::time::Duration;

use rayon::prelude::*;

use crate::campaign::impact::{ImpactExample, ImpactStats, Thresholds, UnexplainedExample};
use crate::driver::observer::{CampaignActivity, CampaignObserver};
use crate::driver::search::{CampaignRun, UnfinishedWork};
use crate::report::{lingering_outage_cause, loss_cause, outage_cause};
use crate::trial::PhaseProgress;
use crate::trial::active_case::with_active_case;
use crate::trial::impact::{ENDLESS, ImpactKind};
use sim_core::{Seed, Span};

impl CampaignRun {
    /// Adds the missing thresholds and examples. Returns unfinished work only if the campaign was cancelled.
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
        let impact = self.state.stats.impact.as_ref()?;
        let mut missing = if self.is_detailed { impact.kinds() } else { impact.leading_kinds() };
        missing.retain(|kind| impact.needs_example(kind));
        let threshold_seeds = Thresholds::seeds_for(self.state.stats.case_count)
            .filter(|&seeds| impact.thresholds.as_ref().is_none_or(|known| known.seeds != seeds));

        let token = self.token.with_timeout(limit);
        let progress = Arc::new(PhaseProgress::default());
        progress.add_work(missing.len());
        let activity =
            observer.begin_activity(CampaignActivity::ShrinkingExamples(Arc::clone(&progress)));

        // A cancelled run passes every check, so its result would depend on the time.
        let measure =
            || self.campaign.thresholds(threshold_seeds?).filter(|_| !token.is_cancelled());
        let find = |&kind: &&ImpactKind| {
            let seed = Seed(impact.simplest_seed(kind)?);
            let example =
                with_active_case(Some(seed), || self.explained_example(impact, kind, seed));
            progress.advance();
            Some((kind.clone(), example.filter(|_| !token.is_cancelled())?))
        };
        let (thresholds, examples): (_, Vec<_>) = token.apply_in(&self.thread_pool, || {
            rayon::join(measure, || missing.par_iter().filter_map(find).collect())
        });
        drop(activity);

        let is_complete =
            examples.len() == missing.len() && thresholds.is_some() == threshold_seeds.is_some();
        let impact = self.state.stats.impact.as_mut()?;
        impact.thresholds = thresholds.or(impact.thresholds.take());
        for (kind, example) in examples {
            impact.set_example(kind, example);
        }
        (self.token.is_cancelled() && !is_complete).then_some(UnfinishedWork::Examples)
    }

    fn explained_example(
        &self,
        impact: &ImpactStats,
        kind: &ImpactKind,
        seed: Seed,
    ) -> Option<ImpactExample> {
        let UnexplainedExample { mut example, file, setup_end } =
            self.campaign.impact_example(kind.name(), seed)?;
        example.reason = match kind {
            ImpactKind::Endless(_) | ImpactKind::ResyncLoop | ImpactKind::RestartLoop => {
                example.reason
            }
            ImpactKind::LostWrites => loss_cause(&file),
            ImpactKind::LingeringOutage if example.size != ENDLESS => {
                lingering_outage_cause(&file, setup_end, Span::millis(example.size))
            }
            ImpactKind::Outage | ImpactKind::LingeringOutage => outage_cause(&file, setup_end),
        };

        let remedy = self.campaign.measured_remedy(kind, &impact.counts[kind], (&file, setup_end));
        (example.remedy, example.remedy_effect) =
            remedy.map(|(remedy, effect)| (remedy.to_string(), effect)).unzip();
        Some(example)
    }
}
