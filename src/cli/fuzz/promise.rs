//! Answers a broken promise with its first counterexample, and then with a remedy.

use std::time::Duration;

use crate::cli::error::CliResult;
use crate::cli::fuzz::printer::ResultPrinter;
use crate::cli::fuzz::search::{CampaignRun, Interruption};
use crate::cli::progress::{Progress, Stopwatch};
use sim_fuzz::Signature;
use sim_fuzz::campaign::{Finding, Hit};
use sim_fuzz::remedy::{RemedyObstacle, RemedyReport, RemedyVerdict};
use sim_fuzz::shrink::Shrunk;
use sim_store::rng::Seed;

/// The results about the user's promises that have been printed.
#[derive(Default)]
pub(super) struct PromiseAnswer {
    /// Whether the first failure has been shrunk, successfully or not.
    is_examined: bool,
    pub(super) counterexample: Option<Finding>,
    pub(super) remedy: Option<RemedyReport>,
}

impl CampaignRun {
    pub(super) fn awaits_counterexample(&self) -> bool {
        !self.answer.is_examined && self.campaign.ground.iter().any(|base| base.has_promises())
    }

    pub(super) fn has_unshown_counterexample(&self) -> bool {
        self.awaits_counterexample() && self.first_broken_promise().is_some()
    }

    /// Returns the broken promise with the lowest seed. Seeds run in ascending order, so the result
    /// is the same after any batch, and after a merge.
    pub(super) fn first_broken_promise(&self) -> Option<Hit> {
        let base = self.campaign.ground.as_ref()?;
        let broken = self.state.tally.broken.iter();
        broken
            .filter(|(signature, _)| base.promises(signature) && !signature.is_crash())
            .filter_map(|(signature, hits)| Some((signature.clone(), hits.first?)))
            .min_by_key(|&(_, seed)| seed)
    }

    /// Shrinks and prints the first test case that fails an `expect` step of the base scenario.
    /// Does nothing if there is none, or if it has already been examined.
    pub(super) fn show_counterexample(
        &mut self,
        limit: Option<Duration>,
        printer: &mut ResultPrinter<'_>,
    ) -> CliResult<()> {
        if !self.awaits_counterexample() || self.state.is_of_earlier_checker() {
            return Ok(());
        }
        let Some((signature, seed)) = self.first_broken_promise() else { return Ok(()) };
        // Set this first, so that a failed attempt to shrink is not repeated.
        self.answer.is_examined = true;
        let shrunk = self.shrink_one(&signature, Seed(seed), limit);
        self.check_host()?;
        let Some(shrunk) = shrunk else { return Ok(()) };

        let finding = Finding::new(&signature, Seed(seed), &shrunk);
        printer.counterexample(&finding, &self.replays)?;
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
    ) -> Option<Shrunk> {
        if let Some(stored) = self.state.shrink_cache.shrunk.get(&(target.clone(), seed.0)) {
            return stored.clone();
        }
        let is_cancelled = self.cancellation(limit);
        if is_cancelled() {
            return None;
        }

        let _progress = Progress::start_logged(|_| "shrinking the first counterexample".to_owned());
        if let Some(server) = &self.server {
            let file = self.campaign.plan(seed);
            let shrunk = self.jobs.install(|| server.shrink(&file, target, &is_cancelled));
            return if is_cancelled() { None } else { shrunk };
        }

        // On the model, shrinking cannot be cancelled, so it works on copies and may be abandoned.
        let campaign = self.campaign.clone();
        let target = target.clone();
        self.abandon_after(limit, move || campaign.shrink_and_name(seed, &target)).flatten()
    }

    /// If an `expect` step of the base scenario has failed, looks for a change that makes it hold
    /// and prints the result. Returns an interruption only if a signal cut the search short.
    pub(super) fn show_remedy(
        &mut self,
        lacks_shards: bool,
        limit: Option<Duration>,
        printer: &mut ResultPrinter<'_>,
    ) -> CliResult<Option<Interruption>> {
        if self.first_broken_promise().is_none() {
            return Ok(None);
        }
        let report = self.find_remedy(lacks_shards, limit);
        printer.remedy(&report)?;

        let is_cut_short = matches!(report.verdict, RemedyVerdict::CutShort(_));
        self.answer.remedy = Some(report);
        if is_cut_short && let Some(signal) = self.signals.caught() {
            let unfinished = "the search for a remedy is unfinished".to_owned();
            return Ok(Some(Interruption { signal, unfinished }));
        }
        Ok(None)
    }

    /// Searches for a change that prevents the counterexample, or reports why none was tried.
    fn find_remedy(&self, lacks_shards: bool, limit: Option<Duration>) -> RemedyReport {
        if self.state.is_of_earlier_checker() {
            return RemedyVerdict::NotTried(RemedyObstacle::EarlierResults).into();
        }
        if self.server.is_some() {
            return RemedyVerdict::NotTried(RemedyObstacle::RealServer).into();
        }
        if lacks_shards {
            return RemedyVerdict::NotTried(RemedyObstacle::MissingShards).into();
        }
        // After the time limit, abandoned work may still occupy the threads.
        let is_cancelled = self.cancellation(limit);
        if is_cancelled() {
            return RemedyVerdict::CutShort(None).into();
        }
        let Some(counterexample) = &self.answer.counterexample else {
            return RemedyVerdict::NotTried(RemedyObstacle::NoCounterexample).into();
        };

        let _progress = Progress::start_logged(|_| "testing remedies".to_owned());
        let first_unused_seed = self.state.first_unused_seed();
        self.jobs.install(|| {
            self.campaign.find_remedy(
                &self.state.tally,
                counterexample,
                first_unused_seed,
                &is_cancelled,
            )
        })
    }

    /// Returns a function that is true after a signal, or once `limit` has passed.
    pub(super) fn cancellation(&self, limit: Option<Duration>) -> impl Fn() -> bool + Sync + use<> {
        let signals = self.signals.clone();
        let watch = Stopwatch::start();
        move || signals.caught().is_some() || limit.is_some_and(|limit| watch.elapsed() >= limit)
    }
}
