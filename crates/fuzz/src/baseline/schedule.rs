//! Orders the work of a comparison, so that a regression is confirmed as early as possible.

use std::cmp::Reverse;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rayon::prelude::*;

use crate::baseline::queue::{SearchQueue, SearchStages};
use crate::baseline::{
    BuildPair, CaseClass, CaseId, CaseRecord, CaseStatus, ComparedCase, ComparisonResults,
    FailedCase, Regression, SymptomStatus, TestEffort,
};
use sim_runner::Stopwatch;
use sim_runner::cancellation::CancellationToken;
use sim_scenario::diagnostic::Rejected;

/// The number of cases per thread that run before their failures are examined.
const BATCH_PER_THREAD: usize = 4;
/// The number of further scenarios to examine after a regression. One bug can fail dozens.
const EXTRA_SCENARIOS_MAX: usize = 2;
/// The part of the search's time after which rare failures take precedence over new test cases.
const SEARCH_SHARE: f64 = 0.7;
/// The part of the remaining time that shrinking may use. The rest is for rechecking the result.
const SHRINK_SHARE: f64 = 0.7;
/// The time beyond the limit in which the baseline may finish a case that the new build has failed.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// The scenarios that a comparison runs before its search.
#[derive(Default)]
pub struct Suite {
    pub cases: Vec<(CaseId, ComparedCase)>,
    /// The scenarios that do not apply to the builds, each with the reason.
    pub skipped: Vec<(CaseId, String)>,
}

#[derive(Debug, thiserror::Error)]
pub enum ComparisonError {
    /// A generated test case is invalid.
    #[error("{0}")]
    Rejected(Box<Rejected>),
    /// A problem of the host, which must not count against a build.
    #[error("{0}")]
    Host(String),
}

/// Receives the progress and the regressions of a comparison as they occur.
pub trait ComparisonObserver {
    type Error: From<ComparisonError>;

    /// Returns the counter to increment after each case.
    fn finished_cases(&self) -> &AtomicU64;

    /// Called before a confirmed regression is shrunk.
    fn on_shrink_start(&mut self, id: &CaseId);

    fn on_regression(&mut self, record: &CaseRecord) -> Result<(), Self::Error>;
}

struct ComparisonClock {
    stopwatch: Stopwatch,
    limit: Option<Duration>,
    /// The caller's token, which ignores the time limit.
    interrupt_token: CancellationToken,
    deadline_token: CancellationToken,
    grace_token: CancellationToken,
}

impl ComparisonClock {
    /// Returns the token for work that may take `share` of the remaining time.
    fn token_for(&self, share: f64) -> CancellationToken {
        let left = self.limit.map(|limit| limit.saturating_sub(self.stopwatch.elapsed()));
        self.deadline_token.with_timeout(left.map(|left| left.mul_f64(share)))
    }
}

pub struct ComparisonRun<'a> {
    builds: &'a BuildPair,
    thread_pool: rayon::ThreadPool,
    clock: ComparisonClock,
    pub results: ComparisonResults,
}

impl<'a> ComparisonRun<'a> {
    /// Starts the clock of a comparison that ends after `limit`, or when `token` is cancelled.
    #[must_use]
    pub fn start(
        builds: &'a BuildPair,
        thread_pool: rayon::ThreadPool,
        limit: Option<Duration>,
        token: CancellationToken,
    ) -> ComparisonRun<'a> {
        let clock = ComparisonClock {
            stopwatch: Stopwatch::start(),
            limit,
            deadline_token: token.with_timeout(limit),
            grace_token: token.with_timeout(limit.map(|limit| limit + GRACE_PERIOD)),
            interrupt_token: token,
        };
        ComparisonRun { builds, thread_pool, clock, results: ComparisonResults::default() }
    }

    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.clock.stopwatch.elapsed()
    }

    /// Runs the whole suite even after a regression, because the other failures help to locate it.
    pub fn run_suite<O: ComparisonObserver>(
        &mut self,
        suite: Suite,
        observer: &mut O,
    ) -> Result<(), O::Error> {
        let Suite { mut cases, skipped } = suite;
        for (id, reason) in skipped {
            self.results.add(CaseRecord::new(id, CaseStatus::Skipped(reason)));
        }

        while !cases.is_empty() {
            let size = self.batch_size().min(cases.len());
            self.run_batch(cases.drain(..size).collect(), observer.finished_cases())?;
            self.retest_until_regression(TestEffort::Brief, observer)?;
        }

        // The suite is meant to pass with every seed, so even a rare failure is a good lead.
        self.retest_until_regression(TestEffort::Thorough, observer)?;
        for index in self.undecided_cases(TestEffort::Brief).into_iter().take(EXTRA_SCENARIOS_MAX) {
            self.retest(index, TestEffort::Brief, observer)?;
        }
        Ok(())
    }

    /// Runs generated cases until the first regression, the last seed or the time limit.
    pub fn search<O: ComparisonObserver>(
        &mut self,
        stages: SearchStages<'_>,
        seeds: RangeInclusive<u64>,
        observer: &mut O,
    ) -> Result<(), O::Error> {
        let brief_phase = self.clock.token_for(SEARCH_SHARE);
        let mut queue = SearchQueue::new(stages, seeds);
        while !self.has_regression() && !self.clock.deadline_token.is_cancelled() {
            let batch = queue
                .next_batch(self.batch_size(), self.builds)
                .map_err(ComparisonError::Rejected)?;
            if batch.is_empty() {
                return self.retest_until_regression(TestEffort::Thorough, observer);
            }
            self.run_batch(batch, observer.finished_cases())?;

            self.retest_until_regression(TestEffort::Brief, observer)?;
            if brief_phase.is_cancelled() {
                self.retest_until_regression(TestEffort::Thorough, observer)?;
            }
        }
        Ok(())
    }

    fn batch_size(&self) -> usize {
        BATCH_PER_THREAD * self.thread_pool.current_num_threads()
    }

    fn has_regression(&self) -> bool {
        self.results.count(CaseClass::Regression) > 0
    }

    fn run_batch(
        &mut self,
        batch: Vec<(CaseId, ComparedCase)>,
        finished_cases: &AtomicU64,
    ) -> Result<(), ComparisonError> {
        let ComparisonRun { builds, clock, .. } = &*self;
        let run_case = |(id, case)| {
            let watch = Stopwatch::start();
            let mut record =
                CaseRecord::run(id, case, builds, &clock.deadline_token, &clock.grace_token);
            record.elapsed = watch.elapsed();
            finished_cases.fetch_add(1, Ordering::Relaxed);
            record
        };
        let records: Vec<_> = self
            .thread_pool
            .install(|| batch.into_par_iter().with_max_len(1).map(run_case).collect());
        check_host(builds)?;

        // A random search has no fixed extent, so its cancelled test cases are not missing.
        for record in records {
            if record.id.is_in_suite() || record.class() != CaseClass::NotRun {
                self.results.add(record);
            }
        }
        Ok(())
    }

    /// Returns the indices of the cases to examine, by their failures so far and then by their cost.
    /// Changed replies come last, because a failed check says more about the same bug.
    fn undecided_cases(&self, effort: TestEffort) -> Vec<usize> {
        let mut queue = Vec::new();
        for (index, record) in self.results.records.iter().enumerate() {
            let Some(failed) = record.as_failed() else { continue };
            let is_due = match failed.status() {
                SymptomStatus::Pending => true,
                SymptomStatus::Rare => effort == TestEffort::Thorough,
                _ => false,
            };
            if is_due {
                let is_reply = failed.primary_test().symptom.is_reply();
                let failures = Reverse(failed.counts().new_failures);
                queue.push(((is_reply, failures, record.elapsed), index));
            }
        }
        queue.sort_unstable();
        queue.into_iter().map(|(_priority, index)| index).collect()
    }

    fn retest_until_regression<O: ComparisonObserver>(
        &mut self,
        effort: TestEffort,
        observer: &mut O,
    ) -> Result<(), O::Error> {
        for index in self.undecided_cases(effort) {
            if self.has_regression() {
                break;
            }
            self.retest(index, effort, observer)?;
        }
        Ok(())
    }

    /// Tests a failure with fresh seeds, and reports it if it is a regression.
    fn retest<O: ComparisonObserver>(
        &mut self,
        index: usize,
        effort: TestEffort,
        observer: &mut O,
    ) -> Result<(), O::Error> {
        let ComparisonRun { builds, thread_pool, clock, results } = self;
        let record = &mut results.records[index];
        let CaseStatus::Failed(failed) = &mut record.status else { return Ok(()) };

        thread_pool.install(|| failed.retest(builds, effort, &clock.deadline_token));
        let regression = reproduce(&record.id, failed, builds, thread_pool, clock, observer);
        check_host(builds)?;

        let Some(regression) = regression else { return Ok(()) };
        record.status = CaseStatus::Regressed(Box::new(regression));
        observer.on_regression(record)
    }
}

/// Returns the shortest reproducer that the time allows, if the failure is confirmed.
fn reproduce<O: ComparisonObserver>(
    id: &CaseId,
    failed: &FailedCase,
    builds: &BuildPair,
    jobs: &rayon::ThreadPool,
    clock: &ComparisonClock,
    observer: &mut O,
) -> Option<Regression> {
    if failed.status() != SymptomStatus::Confirmed {
        return None;
    }
    // A confirmed failure is worth one run beyond the time limit.
    let unshrunk = jobs.install(|| failed.to_regression(builds, &clock.interrupt_token))?;
    if id.is_in_suite() {
        return Some(unshrunk);
    }

    observer.on_shrink_start(id);
    let shrink_token = clock.token_for(SHRINK_SHARE);
    let shrunk =
        jobs.install(|| failed.shrink_to_regression(builds, &shrink_token, &clock.deadline_token));
    Some(shrunk.unwrap_or(unshrunk))
}

fn check_host(builds: &BuildPair) -> Result<(), ComparisonError> {
    match builds.host_problem() {
        Some(problem) => Err(ComparisonError::Host(problem.to_owned())),
        None => Ok(()),
    }
}
