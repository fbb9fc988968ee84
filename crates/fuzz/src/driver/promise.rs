//! Answers a broken promise with its first counterexample, and then with a remedy.

use std::time::Duration;

use crate::Signature;
use crate::campaign::{Finding, Hit};
use crate::driver::error::{CampaignError, CampaignResult};
use crate::driver::observer::{CampaignActivity, CampaignObserver};
use crate::driver::search::{CampaignRun, UnfinishedWork};
use crate::remedy::{RemedyObstacle, RemedyReport, RemedyVerdict};
use crate::shrink::Shrunk;
use sim_store::rng::Seed;

/// The results about the user's promises that have been reported.
#[derive(Debug, Default)]
pub struct PromiseAnswer {
    /// Whether the first failure has been shrunk, successfully or not.
    is_examined: bool,
    pub counterexample: Option<Finding>,
    pub remedy: Option<RemedyReport>,
}

impl CampaignRun {
    pub(super) fn awaits_counterexample(&self) -> bool {
        self.answers_promises
            && !self.answer.is_examined
            && self.campaign.ground.iter().any(|base| base.has_promises())
    }

    pub(super) fn has_unshown_counterexample(&self) -> bool {
        self.awaits_counterexample() && self.first_broken_promise().is_some()
    }

    /// Returns the broken promise with the lowest seed. Seeds run in ascending order, so the result
    /// is the same after any batch, and after a merge.
    pub(super) fn first_broken_promise(&self) -> Option<Hit> {
        if !self.answers_promises {
            return None;
        }
        let base = self.campaign.ground.as_ref()?;
        let broken = self.state.tally.broken.iter();
        broken
            .filter(|(signature, _)| base.promises(signature) && !signature.is_crash())
            .filter_map(|(signature, hits)| Some((signature.clone(), hits.first?)))
            .min_by_key(|&(_, seed)| seed)
    }

    /// Shrinks and reports the first test case that fails an `expect` step of the base scenario.
    /// Does nothing if there is none, or if it has already been examined.
    pub fn show_counterexample(
        &mut self,
        limit: Option<Duration>,
        observer: &mut dyn CampaignObserver,
    ) -> CampaignResult<()> {
        if !self.awaits_counterexample() || self.state.is_of_earlier_checker() {
            return Ok(());
        }
        let Some((signature, seed)) = self.first_broken_promise() else { return Ok(()) };
        // Set this first, so that a failed attempt to shrink is not repeated.
        self.answer.is_examined = true;
        let shrunk = self.shrink_one(&signature, Seed(seed), limit, observer);
        self.check_host()?;
        let Some(shrunk) = shrunk else { return Ok(()) };

        let finding = Finding::new(&signature, Seed(seed), &shrunk);
        observer.counterexample(&finding, &self.replays).map_err(CampaignError::Output)?;
        self.answer.counterexample = Some(finding);

        // Shrinking on the model has skipped the analysis that a detailed report needs.
        let is_reusable = self.server.is_some() || !self.is_detailed;
        if is_reusable {
            self.state.shrink_cache.shrunk.insert((signature, seed), Some(shrunk));
        }
        Ok(())
    }

    /// Shrinks the test case of `seed`. Returns `None` if that fails or is cut short.
    fn shrink_one(
        &self,
        target: &Signature,
        seed: Seed,
        limit: Option<Duration>,
        observer: &mut dyn CampaignObserver,
    ) -> Option<Shrunk> {
        if let Some(stored) = self.state.shrink_cache.shrunk.get(&(target.clone(), seed.0)) {
            return stored.clone();
        }
        let token = self.token.with_timeout(limit);
        if token.is_cancelled() {
            return None;
        }

        let _activity = observer.begin(CampaignActivity::ShrinkingCounterexample);
        let shrunk = token.apply_in(&self.jobs, || match &self.server {
            Some(server) => server.shrink_case(&self.campaign.plan(seed), target),
            None => self.campaign.shrink_and_name(seed, target),
        });
        if token.is_cancelled() { None } else { shrunk }
    }

    /// If an `expect` step of the base scenario has failed, looks for a change that makes it hold
    /// and reports the result. Returns unfinished work only if the campaign was cancelled.
    pub(super) fn show_remedy(
        &mut self,
        lacks_shards: bool,
        limit: Option<Duration>,
        observer: &mut dyn CampaignObserver,
    ) -> CampaignResult<Option<UnfinishedWork>> {
        if self.first_broken_promise().is_none() {
            return Ok(None);
        }
        let report = self.find_remedy(lacks_shards, limit, observer);
        observer.remedy(&report).map_err(CampaignError::Output)?;

        let is_cut_short = matches!(report.verdict, RemedyVerdict::CutShort(_));
        self.answer.remedy = Some(report);
        if is_cut_short && self.token.is_cancelled() {
            return Ok(Some(UnfinishedWork::Remedy));
        }
        Ok(None)
    }

    /// Searches for a change that prevents the counterexample, or reports why none was tried.
    fn find_remedy(
        &self,
        lacks_shards: bool,
        limit: Option<Duration>,
        observer: &mut dyn CampaignObserver,
    ) -> RemedyReport {
        if self.state.is_of_earlier_checker() {
            return RemedyVerdict::NotTried(RemedyObstacle::EarlierResults).into();
        }
        if self.server.is_some() {
            return RemedyVerdict::NotTried(RemedyObstacle::RealServer).into();
        }
        if lacks_shards {
            return RemedyVerdict::NotTried(RemedyObstacle::MissingShards).into();
        }
        let token = self.token.with_timeout(limit);
        if token.is_cancelled() {
            return RemedyVerdict::CutShort(None).into();
        }
        let Some(counterexample) = &self.answer.counterexample else {
            return RemedyVerdict::NotTried(RemedyObstacle::NoCounterexample).into();
        };

        let _activity = observer.begin(CampaignActivity::TestingRemedies);
        let first_unused_seed = self.state.first_unused_seed();
        self.jobs.install(|| {
            self.campaign.search_remedy(
                &self.state.tally,
                counterexample,
                first_unused_seed,
                &token,
            )
        })
    }
}
