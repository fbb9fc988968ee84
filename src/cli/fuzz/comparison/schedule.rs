//! Orders the work of a comparison, so that a regression is confirmed as early as possible.

use std::cmp::Reverse;
use std::io::{self, Write as _};
use std::ops::RangeInclusive;
use std::time::Duration;

use rayon::prelude::*;

use crate::cli::error::{CliError, CliResult};
use crate::cli::fuzz::comparison::output::ComparisonOutput;
use crate::cli::fuzz::comparison::suite::Suite;
use crate::cli::fuzz::on_server::check_host;
use crate::cli::progress::{Progress, Stopwatch};
use crate::cli::signal::{Signal, Signals};
use sim_fuzz::campaign::Campaign;
use sim_fuzz::comparison::{
    BuildPair, CaseClass, CaseId, CaseRecord, CaseStatus, ComparedCase, ComparisonResults,
    FailedCase, Patience, Regression, Standing,
};
use sim_scenario::units::plural;
use sim_store::rng::Seed;

/// The number of cases per thread that run before their failures are examined.
const BATCH_PER_THREAD: usize = 4;
/// The number of further scenarios to examine after a regression. One bug can fail dozens.
const FURTHER_SCENARIOS: usize = 2;
/// The part of the search's time after which rare failures take precedence over new test cases.
const SEARCH_SHARE: f64 = 0.7;
/// The part of the remaining time that shrinking may use. The rest is for rechecking the result.
const SHRINK_SHARE: f64 = 0.7;
/// The time beyond the limit in which the baseline may finish a case that the new build has failed.
const GRACE: Duration = Duration::from_secs(5);

pub(super) struct ComparisonClock {
    watch: Stopwatch,
    limit: Option<Duration>,
    signals: Signals,
}

impl ComparisonClock {
    pub(super) fn start(limit: Option<Duration>) -> ComparisonClock {
        ComparisonClock { watch: Stopwatch::start(), limit, signals: Signals::watch() }
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.watch.elapsed()
    }

    pub(super) fn signal(&self) -> Option<Signal> {
        self.signals.caught()
    }

    /// Returns true after `deadline` or a signal.
    fn is_past(&self, deadline: Option<Duration>) -> bool {
        self.signal().is_some() || deadline.is_some_and(|deadline| self.elapsed() >= deadline)
    }

    fn is_over(&self) -> bool {
        self.is_past(self.limit)
    }

    /// Returns the deadline for work that may take `share` of the remaining time.
    fn deadline_for(&self, share: f64) -> Option<Duration> {
        let now = self.elapsed();
        Some(now + self.limit?.saturating_sub(now).mul_f64(share))
    }
}

pub(super) struct ComparisonRun<'a> {
    pub(super) builds: &'a BuildPair,
    pub(super) jobs: rayon::ThreadPool,
    pub(super) clock: ComparisonClock,
    pub(super) output: ComparisonOutput<'a>,
    pub(super) results: ComparisonResults,
}

impl ComparisonRun<'_> {
    /// Runs the whole suite even after a regression, because the other failures help to locate it.
    pub(super) fn run_suite(&mut self, suite: Suite) -> CliResult<()> {
        let Suite { mut cases, skipped } = suite;
        for (id, reason) in skipped {
            self.results.add(CaseRecord::new(id, CaseStatus::Skipped(reason)));
        }

        let total = plural(cases.len(), "scenario");
        let progress = Progress::start_logged(move |done| format!("{done} of {total}"));
        while !cases.is_empty() {
            let size = self.batch_size().min(cases.len());
            self.run_batch(cases.drain(..size).collect(), &progress)?;
            self.examine_until_regression(Patience::Brief, &progress)?;
        }

        // The suite is meant to pass with every seed, so even a rare failure is a good lead.
        self.examine_until_regression(Patience::Thorough, &progress)?;
        for index in self.undecided(Patience::Brief).into_iter().take(FURTHER_SCENARIOS) {
            self.examine(index, Patience::Brief, &progress)?;
        }
        Ok(())
    }

    /// Runs generated test cases until the first regression, the last seed or the time limit.
    pub(super) fn search(
        &mut self,
        campaign: &Campaign,
        mut seeds: RangeInclusive<u64>,
    ) -> CliResult<()> {
        let thorough_after = self.clock.deadline_for(SEARCH_SHARE);
        let progress = Progress::start_logged(|done| plural(done as usize, "test case"));
        while !seeds.is_empty() && !self.has_regression() && !self.clock.is_over() {
            let mut batch = Vec::new();
            for seed in seeds.by_ref().take(self.batch_size()).map(Seed) {
                let case = ComparedCase::generated(campaign.plan(seed), self.builds);
                batch.push((CaseId::Generated(seed), case.map_err(CliError::Rejected)?));
            }
            self.run_batch(batch, &progress)?;

            self.examine_until_regression(Patience::Brief, &progress)?;
            if seeds.is_empty() || self.clock.is_past(thorough_after) {
                self.examine_until_regression(Patience::Thorough, &progress)?;
            }
        }
        Ok(())
    }

    fn batch_size(&self) -> usize {
        BATCH_PER_THREAD * self.jobs.current_num_threads()
    }

    fn has_regression(&self) -> bool {
        self.results.count(CaseClass::Regression) > 0
    }

    fn run_batch(
        &mut self,
        batch: Vec<(CaseId, ComparedCase)>,
        progress: &Progress,
    ) -> CliResult<()> {
        let ComparisonRun { builds, clock, .. } = &*self;
        let grace_end = clock.limit.map(|limit| limit + GRACE);
        let run_case = |(id, case)| {
            let watch = Stopwatch::start();
            let mut record = CaseRecord::run(id, case, builds, &|| clock.is_over(), &|| {
                clock.is_past(grace_end)
            });
            record.elapsed = watch.elapsed();
            progress.increment();
            record
        };
        let records: Vec<_> =
            self.jobs.install(|| batch.into_par_iter().with_max_len(1).map(run_case).collect());
        check_host(builds.host_problem())?;

        // A random search has no fixed extent, so its cancelled test cases are not missing.
        for record in records {
            if record.id.is_of_suite() || record.class() != CaseClass::NotRun {
                self.results.add(record);
            }
        }
        Ok(())
    }

    /// Returns the indices of the cases to examine, by their failures so far and then by their cost.
    fn undecided(&self, patience: Patience) -> Vec<usize> {
        let mut queue = Vec::new();
        for (index, record) in self.results.records.iter().enumerate() {
            let Some(failed) = record.failed() else { continue };
            let is_due = match failed.standing() {
                Standing::Pending => true,
                Standing::Rare => patience == Patience::Thorough,
                _ => false,
            };
            if is_due {
                queue.push(((Reverse(failed.counts().new_failures), record.elapsed), index));
            }
        }
        queue.sort_unstable();
        queue.into_iter().map(|(_priority, index)| index).collect()
    }

    fn examine_until_regression(
        &mut self,
        patience: Patience,
        progress: &Progress,
    ) -> CliResult<()> {
        for index in self.undecided(patience) {
            if self.has_regression() {
                break;
            }
            self.examine(index, patience, progress)?;
        }
        Ok(())
    }

    /// Tests a failure with fresh seeds, and prints it if it is a regression.
    fn examine(&mut self, index: usize, patience: Patience, progress: &Progress) -> CliResult<()> {
        let ComparisonRun { builds, jobs, clock, output, results } = self;
        let record = &mut results.records[index];
        let CaseStatus::Failed(failed) = &mut record.status else { return Ok(()) };

        let regression = jobs.install(|| {
            failed.examine(builds, patience, &|| clock.is_over());
            reproduce(&record.id, failed, builds, clock, progress)
        });
        check_host(builds.host_problem())?;

        let Some(regression) = regression else { return Ok(()) };
        record.status = CaseStatus::Regressed(Box::new(regression));
        output.regression(record, progress)
    }
}

/// Returns the shortest reproducer that the time allows, if the failure is confirmed.
fn reproduce(
    id: &CaseId,
    failed: &FailedCase,
    builds: &BuildPair,
    clock: &ComparisonClock,
    progress: &Progress,
) -> Option<Regression> {
    if failed.standing() != Standing::Confirmed {
        return None;
    }
    // A confirmed failure is worth one run beyond the time limit.
    let unshrunk = failed.unshrunk(builds, &|| clock.signal().is_some())?;
    if id.is_of_suite() {
        return Some(unshrunk);
    }

    // The message is only informational, so ignore write errors.
    let _ =
        writeln!(progress.above(&mut io::stderr()), "confirmed a regression in {id}; shrinking it");
    let deadline = clock.deadline_for(SHRINK_SHARE);
    let shrunk = failed.shrunk(builds, &|| clock.is_past(deadline), &|| clock.is_over());
    Some(shrunk.unwrap_or(unshrunk))
}
