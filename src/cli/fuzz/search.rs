//! The main loop of a campaign: runs test cases in batches, shrinks the failures, and saves
//! progress.

use std::io;
use std::panic::{self, AssertUnwindSafe};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use crate::cli::error::{CliError, CliResult};
use crate::cli::fuzz::budget::TimeBudget;
use crate::cli::fuzz::directory::{CampaignDir, CampaignState};
use crate::cli::fuzz::printer::ResultPrinter;
use crate::cli::fuzz::promise::PromiseAnswer;
use crate::cli::fuzz::{earlier, on_server};
use crate::cli::progress::{Progress, Stopwatch};
use crate::cli::signal::{Signal, Signals};
use sim_fuzz::campaign::{Campaign, Finding, ShrinkProgress};
use sim_fuzz::on_server::FuzzedServer;
use sim_fuzz::report::ReplayCache;
use sim_fuzz::tally::Tally;
use sim_scenario::units::plural;
use sim_store::rng::Seed;

/// The maximum number of test cases to run between checks of the clock and signals.
const BATCH_MAX: usize = 256;
/// The target duration of a batch. It is kept short because job schedulers allow only a brief grace
/// period after SIGTERM.
const BATCH_DURATION: Duration = Duration::from_secs(2);
/// The target duration of a batch that may contain the first counterexample to a promise.
const SHORT_BATCH_DURATION: Duration = Duration::from_millis(250);
/// The interval between saves of the campaign state.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);

/// The time limit and last seed of a campaign.
pub(super) struct Limits {
    pub(super) time: Option<Duration>,
    pub(super) last: u64,
}

impl Limits {
    /// Returns the state of the time limit, if there is one.
    fn budget(&self, watch: Stopwatch, searched: Duration) -> Option<TimeBudget> {
        self.time.map(|total| TimeBudget { total, elapsed: watch.elapsed(), searched })
    }
}

/// Returns the part of `limit` that has not passed on `watch`.
fn time_left(limit: Option<Duration>, watch: Stopwatch) -> Option<Duration> {
    limit.map(|limit| limit.saturating_sub(watch.elapsed()))
}

pub(super) struct CampaignRun {
    pub(super) campaign: Campaign,
    /// The real server that replaces the model.
    pub(super) server: Option<FuzzedServer>,
    pub(super) state: CampaignState,
    pub(super) dir: Option<CampaignDir>,
    pub(super) jobs: rayon::ThreadPool,
    pub(super) signals: Signals,
    /// Whether the output includes the affected versions, and the rules that end new findings.
    pub(super) is_detailed: bool,
    pub(super) answer: PromiseAnswer,
    pub(super) replays: ReplayCache,
}

impl CampaignRun {
    /// Runs test cases and analyses the failures, then prints the throughput to `err`.
    ///
    /// The analysis follows the order of the report: the first counterexample to a promise, its
    /// remedy, and then the other failures.
    ///
    /// # Errors
    /// Fails if the output or the campaign directory cannot be written.
    pub(super) fn search(
        &mut self,
        limits: &Limits,
        printer: &mut ResultPrinter<'_>,
        err: &mut dyn io::Write,
    ) -> CliResult<(Vec<Finding>, Option<Interruption>)> {
        let watch = Stopwatch::start();
        let cases_before = self.state.tally.plans;
        let (search_time, signal) = self.run_rounds(limits, watch, printer)?;

        let analysis_limit = time_left(limits.time, watch);
        let (findings, mut interruption) =
            self.analyse(self.state.is_sharded(), analysis_limit, printer)?;

        // A signal during the search leaves test cases to run, and perhaps failures to analyse.
        if let Some(signal) = signal {
            let mut unfinished = self.describe_remaining(limits, watch);
            if let Some(analysis) = interruption {
                unfinished += &format!(", and {}", analysis.unfinished);
            }
            interruption = Some(Interruption { signal, unfinished });
        }

        let cases = self.state.tally.plans - cases_before;
        // The message is only informational, so ignore write errors.
        let _ = writeln!(err, "{}", self.describe_throughput(cases, search_time, watch.elapsed()));
        Ok((findings, interruption))
    }

    /// Alternates between searching and shrinking until it is time for the final analysis. Returns
    /// the time spent searching, and the signal that stopped the search, if any.
    fn run_rounds(
        &mut self,
        limits: &Limits,
        watch: Stopwatch,
        printer: &mut ResultPrinter<'_>,
    ) -> CliResult<(Duration, Option<Signal>)> {
        let cases_before = self.state.tally.plans;
        let mut search_time = Duration::ZERO;
        loop {
            let round_length = limits.budget(watch, search_time).map(TimeBudget::round);
            let round_watch = Stopwatch::start();
            let remaining = Limits { time: time_left(limits.time, watch), ..*limits };
            let signal = self.run_round(&remaining, round_length)?;
            search_time += round_watch.elapsed();

            // Extending a campaign must give the same findings as running the full range at once,
            // so new test cases invalidate the findings so far.
            if self.state.is_bounded() && self.state.tally.plans > cases_before {
                self.state.shrink_cache.reset_findings();
            }

            // A round ends early at the first counterexample. Check for it before it is shown.
            let stopped_for_counterexample = self.has_unshown_counterexample();
            self.show_counterexample(time_left(limits.time, watch), printer)?;

            let budget = limits.budget(watch, search_time);
            if signal.is_some() || self.is_search_over(limits.last, budget) {
                return Ok((search_time, signal));
            }
            if !stopped_for_counterexample {
                let shrink_time = budget.map(TimeBudget::pause);
                self.shrink_within(shrink_time, time_left(limits.time, watch))?;
            }
        }
    }

    fn is_search_over(&self, last_seed: u64, budget: Option<TimeBudget>) -> bool {
        if self.state.remaining(last_seed) == 0 {
            return true;
        }
        let Some(budget) = budget else { return false };

        // A remedy must hold for all known failures, so no test case runs after it.
        let is_remedy_due = budget.reserved().is_zero() && self.first_broken_promise().is_some();
        budget.is_spent() || is_remedy_due
    }

    fn describe_throughput(&self, cases: u64, searched: Duration, total: Duration) -> String {
        let searching = searched.as_secs_f64();
        let analysing = total.as_secs_f64() - searching;
        let speed = cases as f64 / searching;
        let digits = self.speed_decimals();
        let cases = plural(cases as usize, "test case");
        format!(
            "{cases} in {searching:.1} s, {speed:.digits$} per second; {analysing:.1} s analysing"
        )
    }

    /// Returns the precision with which test cases per second are printed.
    fn speed_decimals(&self) -> usize {
        if self.server.is_some() { 1 } else { 0 }
    }

    /// Runs test cases until the last seed, the end of `round_length`, or the first failure of an
    /// `expect` step. Returns the signal that interrupted it, if any.
    fn run_round(
        &mut self,
        limits: &Limits,
        round_length: Option<Duration>,
    ) -> CliResult<Option<Signal>> {
        let watch = Stopwatch::start();
        let cases_before = self.state.tally.plans;
        let (progress, violation_count) = self.start_progress(limits, watch);
        let mut since_save = Stopwatch::start();
        // Start small. Later batches are sized by the measured throughput.
        let mut next_batch_size = 2 * self.jobs.current_num_threads();

        let signal = loop {
            let batch = self.state.next_seeds(next_batch_size.min(BATCH_MAX), limits.last);
            let round_left = time_left(round_length, watch).unwrap_or(Duration::MAX);
            if batch.is_empty() {
                break None;
            }
            if let Some(signal) = self.signals.caught() {
                break Some(signal);
            }
            if round_left.is_zero() || self.has_unshown_counterexample() {
                break None;
            }

            let size = batch.len();
            let batch_watch = Stopwatch::start();
            let tally = self.run_batch(batch)?;
            if self.server.is_some()
                && let Some(signal) = self.signals.caught()
            {
                // The signal has cancelled the runs, so the batch is repeated on resuming.
                break Some(signal);
            }
            self.state.record_batch(size, &tally);

            let took = batch_watch.elapsed();
            let cases_per_second = size as f64 / took.as_secs_f64();
            next_batch_size = self.batch_size(cases_per_second, round_left.saturating_sub(took));

            progress.set(self.state.tally.plans - cases_before);
            violation_count.store(self.state.tally.broken.len() as u64, Ordering::Relaxed);
            if since_save.elapsed() > SAVE_INTERVAL {
                self.save()?;
                since_save = Stopwatch::start();
            }
        };

        drop(progress);
        self.save()?;
        Ok(signal)
    }

    /// Returns the number of test cases that fit in the next batch, but at least one per thread.
    fn batch_size(&self, cases_per_second: f64, time_left: Duration) -> usize {
        let is_urgent = self.awaits_counterexample() && self.server.is_none();
        let target = if is_urgent { SHORT_BATCH_DURATION } else { BATCH_DURATION };
        let size = cases_per_second * target.min(time_left).as_secs_f64();
        (size as usize).max(self.jobs.current_num_threads())
    }

    /// Runs the test cases of `seeds` without recording them.
    pub(super) fn run_batch(&self, seeds: Vec<Seed>) -> CliResult<Tally> {
        let tally = self.jobs.install(|| match &self.server {
            Some(server) => server.run(&self.campaign, seeds, &|| self.signals.caught().is_some()),
            None => self.campaign.run(seeds),
        });
        self.check_host()?;
        tally.map_err(CliError::Rejected)
    }

    pub(super) fn check_host(&self) -> CliResult<()> {
        on_server::check_host(self.server.as_ref().and_then(FuzzedServer::host_problem))
    }

    /// Starts the progress line. Also returns the counter of distinct violations that it displays.
    fn start_progress(&self, limits: &Limits, watch: Stopwatch) -> (Progress, Arc<AtomicU64>) {
        let violation_count = Arc::new(AtomicU64::new(self.state.tally.broken.len() as u64));
        let shown_count = Arc::clone(&violation_count);
        let time_limit = limits.time;
        let total = self.state.remaining(limits.last);
        let digits = self.speed_decimals();

        let progress = Progress::start_logged(move |done| {
            let speed = done as f64 / watch.elapsed().as_secs_f64();
            let violations =
                plural(shown_count.load(Ordering::Relaxed) as usize, "distinct violation");
            let position = match time_left(time_limit, watch) {
                Some(left) => {
                    format!("{}, {} s left", plural(done as usize, "test case"), left.as_secs())
                }
                None => format!("{done} of {}", plural(total as usize, "test case")),
            };
            format!("{position}, {speed:.digits$} per second, {violations}")
        });
        (progress, violation_count)
    }

    /// Describes the remaining time or seeds for the interruption message.
    fn describe_remaining(&self, limits: &Limits, watch: Stopwatch) -> String {
        match limits.time {
            Some(time) => {
                let left = time.saturating_sub(watch.elapsed()).as_secs_f64();
                format!("{left:.0} s of the time limit remained")
            }
            None => {
                let next = self.state.next_seeds(1, limits.last).first().map_or(0, |seed| seed.0);
                let left = plural(self.state.remaining(limits.last) as usize, "test case");
                format!("{left} remaining, starting at seed {next}")
            }
        }
    }

    /// Looks for a remedy and shrinks the failing test cases, until `limit` or a signal.
    ///
    /// # Errors
    /// Fails if the output or the campaign directory cannot be written.
    pub(super) fn analyse(
        &mut self,
        lacks_shards: bool,
        limit: Option<Duration>,
        printer: &mut ResultPrinter<'_>,
    ) -> CliResult<(Vec<Finding>, Option<Interruption>)> {
        let watch = Stopwatch::start();

        // Leave at least a quarter of the time for shrinking.
        let remedy_limit = limit.map(|limit| limit / 4 * 3);
        let remedy_interruption = self.show_remedy(lacks_shards, remedy_limit, printer)?;
        let soft_limit = None;
        let (mut findings, shrink_interruption) =
            self.shrink_within(soft_limit, time_left(limit, watch))?;
        let interruption = remedy_interruption.or(shrink_interruption);

        // The time may have run out before shrinking reached the counterexample already shown.
        if let Some(counterexample) = &self.answer.counterexample
            && !findings.iter().any(|finding| finding.covers(&counterexample.signature))
        {
            findings.push(counterexample.clone());
        }
        let is_final = true;
        self.write_findings(&findings, is_final)?;
        Ok((findings, interruption))
    }

    /// Shrinks failing test cases. No new one is started after `soft_limit`, and the current one is
    /// abandoned after `hard_limit`.
    fn shrink_within(
        &mut self,
        soft_limit: Option<Duration>,
        hard_limit: Option<Duration>,
    ) -> CliResult<(Vec<Finding>, Option<Interruption>)> {
        let watch = Stopwatch::start();
        let phase =
            Arc::new(ShrinkPhase::new(self.signals.clone(), watch, soft_limit.or(hard_limit)));
        let shown_phase = Arc::clone(&phase);
        let progress = Progress::start_logged(move |_| shown_phase.describe());

        // Work in passes, so that the results can be saved in between. The gate ends a pass by
        // refusing the next test case.
        let (findings, is_complete) = loop {
            let left = time_left(hard_limit, watch);
            let gate = Arc::new(PassGate::new(Arc::clone(&phase), self.pass_length(left)));
            let worker_gate = Arc::clone(&gate);
            let findings = self.shrink_pass(left, move |next| worker_gate.admit(next));
            self.check_host()?;

            self.save()?;
            // Write new findings immediately. They are rewritten at the end with the final counts.
            let is_final = false;
            self.write_findings(&findings, is_final)?;

            let is_complete = gate.has_admitted_all();
            if is_complete || phase.must_stop() {
                break (findings, is_complete);
            }
        };
        drop(progress);

        if !is_complete && let Some(signal) = self.signals.caught() {
            let unfinished = self.describe_unshrunk(&findings);
            return Ok((findings, Some(Interruption { signal, unfinished })));
        }
        Ok((findings, None))
    }

    /// Returns the length of the next shrinking pass, or `None` if a single pass will do.
    fn pass_length(&self, time_left: Option<Duration>) -> Option<Duration> {
        match time_left {
            // The results of an abandoned pass are lost, so passes get shorter near the limit.
            Some(left) => Some(SAVE_INTERVAL.min(left / 4)),
            None if self.dir.is_some() => Some(SAVE_INTERVAL),
            None => None,
        }
    }

    /// Describes the failures that are left to shrink, for the interruption message.
    fn describe_unshrunk(&self, findings: &[Finding]) -> String {
        let violations = &self.state.tally.broken;
        let uncovered = violations
            .keys()
            .filter(|violation| !findings.iter().any(|finding| finding.covers(violation)))
            .count();
        if uncovered == 0 {
            return "some failing test cases have not been analysed".to_owned();
        }
        let total = plural(violations.len(), "distinct violation");
        format!("no finding yet for {uncovered} of {total}")
    }

    /// Makes one pass over the failing test cases, and returns the findings so far.
    fn shrink_pass(
        &mut self,
        limit: Option<Duration>,
        should_continue: impl Fn(ShrinkProgress) -> bool + Send + Sync + 'static,
    ) -> Vec<Finding> {
        // Results of an earlier version of the checker are reported as they were stored.
        if let Some(stored) = earlier::findings(&self.state) {
            return stored;
        }
        self.state.begin_shrinking();

        if let Some(server) = &self.server {
            let is_cancelled = self.cancellation(limit);
            let CampaignState { tally, shrink_cache, .. } = &mut self.state;
            return self.jobs.install(|| {
                server.findings(&self.campaign, tally, shrink_cache, should_continue, &is_cancelled)
            });
        }

        // On the model, shrinking cannot be cancelled, so it works on copies and may be abandoned.
        let campaign = self.campaign.clone();
        let tally = self.state.tally.clone();
        let mut cache = self.state.shrink_cache.clone();
        let is_detailed = self.is_detailed;
        let finished = self.abandon_after(limit, move || {
            let findings = if is_detailed {
                campaign.findings_with_progress(&tally, &mut cache, should_continue)
            } else {
                campaign.named_findings(&tally, &mut cache, should_continue)
            };
            (findings, cache)
        });

        let Some((findings, cache)) = finished else {
            // Fall back to the cached findings, without shrinking anything else.
            return self
                .campaign
                .findings(&self.state.tally, &mut self.state.shrink_cache, || false);
        };
        self.state.shrink_cache = cache;
        findings
    }

    /// Runs `work` on the pool, and leaves it behind if it exceeds `limit`. Shrinking one test case
    /// of a large cluster can take minutes and cannot be interrupted.
    pub(super) fn abandon_after<T: Send + 'static>(
        &self,
        limit: Option<Duration>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let (sender, receiver) = mpsc::channel();
        self.jobs.spawn(move || {
            // Sending fails if the work has been abandoned.
            let _ = sender.send(panic::catch_unwind(AssertUnwindSafe(work)));
        });
        let result = receiver.recv_timeout(limit.unwrap_or(Duration::MAX)).ok()?;
        Some(result.unwrap_or_else(|payload| panic::resume_unwind(payload)))
    }

    fn write_findings(&self, findings: &[Finding], is_end: bool) -> CliResult<()> {
        let Some(dir) = &self.dir else { return Ok(()) };
        dir.write_findings(&self.campaign, &self.state, findings, &self.replays, is_end)
    }

    fn save(&self) -> CliResult<()> {
        self.dir.as_ref().map_or(Ok(()), |dir| dir.save(&self.state))
    }
}

/// A period of shrinking, which its passes share with the progress line.
struct ShrinkPhase {
    signals: Signals,
    watch: Stopwatch,
    length: Option<Duration>,
    current_failure: AtomicU64,
    total_failures: AtomicU64,
}

impl ShrinkPhase {
    fn new(signals: Signals, watch: Stopwatch, length: Option<Duration>) -> ShrinkPhase {
        ShrinkPhase {
            signals,
            watch,
            length,
            current_failure: AtomicU64::new(0),
            total_failures: AtomicU64::new(0),
        }
    }

    fn must_stop(&self) -> bool {
        self.signals.caught().is_some()
            || self.length.is_some_and(|length| self.watch.elapsed() >= length)
    }

    fn describe(&self) -> String {
        let current = self.current_failure.load(Ordering::Relaxed);
        let total = self.total_failures.load(Ordering::Relaxed);
        format!("shrinking {current} of {}", plural(total as usize, "failure"))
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

    /// Updates the progress line, and returns true if the `next` failure may be shrunk.
    fn admit(&self, next: ShrinkProgress) -> bool {
        self.phase.current_failure.store(next.number as u64, Ordering::Relaxed);
        self.phase.total_failures.store(next.of as u64, Ordering::Relaxed);

        // The first failure is exempt from the pass's length, so that every pass makes progress.
        let had_begun = self.has_begun.swap(true, Ordering::Relaxed);
        let is_overdue = self.length.is_some_and(|length| self.watch.elapsed() > length);
        if self.phase.must_stop() || (had_begun && is_overdue) {
            self.has_refused.store(true, Ordering::Relaxed);
            return false;
        }
        true
    }

    fn has_admitted_all(&self) -> bool {
        !self.has_refused.load(Ordering::Relaxed)
    }
}

/// A signal that stopped a campaign with work remaining.
pub(super) struct Interruption {
    pub(super) signal: Signal,
    /// A description of the remaining work.
    pub(super) unfinished: String,
}

impl Interruption {
    /// Returns the error to exit with. `is_saved` is true if the campaign was saved to a directory.
    pub(super) fn error(&self, is_saved: bool) -> CliError {
        let message = format!("campaign stopped by {}: {}", self.signal.name(), self.unfinished);
        let hint = if is_saved {
            "run the same command again to resume"
        } else {
            "pass `--out DIR` to make a campaign resumable"
        };
        CliError::Partial(message, hint.to_owned(), self.signal.exit_code())
    }
}
