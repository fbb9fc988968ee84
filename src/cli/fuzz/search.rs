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
use crate::cli::fuzz::earlier;
use crate::cli::fuzz::printer::ResultPrinter;
use crate::cli::fuzz::promise::PromiseAnswer;
use crate::cli::progress::{Progress, Stopwatch};
use crate::cli::signal::{Signal, Signals};
use sim_fuzz::Signature;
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
        let left = || limits.time.map(|time| time.saturating_sub(watch.elapsed()));
        let budget = |searched| {
            limits.time.map(|total| TimeBudget { total, elapsed: watch.elapsed(), searched })
        };
        let before = self.state.tally.plans;
        let mut searching = Duration::ZERO;

        let (findings, interruption) = loop {
            let round = budget(searching).map(TimeBudget::round);
            let began = Stopwatch::start();
            let signal = self.run_plans(&Limits { time: left(), ..*limits }, round)?;
            searching += began.elapsed();
            if self.state.is_bounded() && self.state.tally.plans > before {
                // Extending a campaign must give the same findings as running the full range at
                // once.
                self.state.cut.reset_findings();
            }

            let was_paused = self.has_unshown_counterexample();
            self.show_counterexample(left(), printer)?;
            let is_over = signal.is_some()
                || self.state.remaining(limits.last) == 0
                || budget(searching).is_some_and(TimeBudget::is_spent);
            let has_had_share = budget(searching).is_some_and(|it| it.reserved().is_zero());

            // A remedy must hold for all known failures, so no test case runs after it.
            if is_over || (has_had_share && self.first_broken_promise().is_some()) {
                let (findings, analysis) =
                    self.analyse(self.state.is_sharded(), left(), printer)?;
                let Some(signal) = signal else { break (findings, analysis) };
                let unfinished = analysis.map(|it| format!(", and {}", it.left));
                let left = self.describe_remaining(limits, watch) + &unfinished.unwrap_or_default();
                break (findings, Some(Interruption { signal, left }));
            }
            if !was_paused {
                self.shrink_within(budget(searching).map(TimeBudget::pause), left())?;
            }
        };

        let (plans, seconds) = (self.state.tally.plans - before, searching.as_secs_f64());
        let (speed, rest) = (plans as f64 / seconds, watch.elapsed().as_secs_f64() - seconds);
        let digits = usize::from(self.server.is_some());
        let plans = plural(plans as usize, "test case");
        // The message is only informational, so ignore write errors.
        let _ = writeln!(
            err,
            "{plans} in {seconds:.1} s, {speed:.digits$} per second; {rest:.1} s analysing"
        );
        Ok((findings, interruption))
    }

    /// Runs test cases until the last seed, the end of the `round` or the first broken promise.
    /// Returns the signal that interrupted it, if any.
    fn run_plans(&mut self, limits: &Limits, round: Option<Duration>) -> CliResult<Option<Signal>> {
        let watch = Stopwatch::start();
        let before = self.state.tally.plans;
        let (progress, kinds) = self.plans_progress(limits, watch);
        let mut saved = Stopwatch::start();
        let mut count = 2 * self.jobs.current_num_threads();
        let signal = loop {
            let batch = self.state.next_seeds(count.min(BATCH_MAX), limits.last);
            let left = round.map_or(Duration::MAX, |it| it.saturating_sub(watch.elapsed()));
            if batch.is_empty() {
                break None;
            }
            if let Some(signal) = self.signals.caught() {
                break Some(signal);
            }
            if left.is_zero() || self.has_unshown_counterexample() {
                break None;
            }
            let (size, began) = (batch.len(), Stopwatch::start());
            let tally = self.run_batch(batch)?;
            if let Some(signal) = self.signals.caught().filter(|_| self.server.is_some()) {
                // The signal has cancelled the runs, so the batch is repeated on resuming.
                break Some(signal);
            }
            self.state.record_batch(size, &tally);
            let speed = size as f64 / began.elapsed().as_secs_f64();
            let is_urgent = self.awaits_counterexample() && self.server.is_none();
            let target = if is_urgent { SHORT_BATCH_DURATION } else { BATCH_DURATION };
            let next = target.min(left.saturating_sub(began.elapsed()));
            count = ((speed * next.as_secs_f64()) as usize).max(self.jobs.current_num_threads());
            progress.set(self.state.tally.plans - before);
            kinds.store(self.state.tally.broken.len() as u64, Ordering::Relaxed);
            if saved.elapsed() > SAVE_INTERVAL {
                self.save()?;
                saved = Stopwatch::start();
            }
        };
        drop(progress);
        self.save()?;
        Ok(signal)
    }

    /// Runs the test cases of `seeds` without recording them.
    pub(super) fn run_batch(&self, seeds: Vec<Seed>) -> CliResult<Tally> {
        self.jobs
            .install(|| match &self.server {
                Some(server) => {
                    server.run(&self.campaign, seeds, &|| self.signals.caught().is_some())
                }
                None => self.campaign.run(seeds),
            })
            .map_err(CliError::Rejected)
    }

    /// Starts the progress line. Also returns the counter of distinct violations that it displays.
    fn plans_progress(&self, limits: &Limits, watch: Stopwatch) -> (Progress, Arc<AtomicU64>) {
        let kinds = Arc::new(AtomicU64::new(self.state.tally.broken.len() as u64));
        let (counted, time, left) = (kinds.clone(), limits.time, self.state.remaining(limits.last));
        let digits = usize::from(self.server.is_some());
        let progress = Progress::start_logged(move |plans| {
            let speed = plans as f64 / watch.elapsed().as_secs_f64();
            let kinds = plural(counted.load(Ordering::Relaxed) as usize, "distinct violation");
            let plans = match time {
                Some(time) => {
                    let left = time.saturating_sub(watch.elapsed()).as_secs();
                    format!("{}, {left} s left", plural(plans as usize, "test case"))
                }
                None => format!("{plans} of {}", plural(left as usize, "test case")),
            };
            format!("{plans}, {speed:.digits$} per second, {kinds}")
        });
        (progress, kinds)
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
        let in_remedy = self.show_remedy(lacks_shards, limit.map(|it| it / 4 * 3), printer)?;
        let left = limit.map(|limit| limit.saturating_sub(watch.elapsed()));
        let (mut findings, in_shrinking) = self.shrink_within(None, left)?;
        let interruption = in_remedy.or(in_shrinking);

        // The time may have run out before the pass reached this promise.
        if let Some(first) = &self.answer.counterexample
            && !findings.iter().any(|finding| finding.covers(&first.signature))
        {
            findings.push(first.clone());
        }
        self.write_findings(&findings, true)?;
        Ok((findings, interruption))
    }

    /// Shrinks failing test cases. No new one is started after `share`, and the current one is
    /// abandoned after `limit`.
    fn shrink_within(
        &mut self,
        share: Option<Duration>,
        limit: Option<Duration>,
    ) -> CliResult<(Vec<Finding>, Option<Interruption>)> {
        let watch = Stopwatch::start();
        let is_late = move || share.or(limit).is_some_and(|time| watch.elapsed() >= time);
        let position = Arc::new([AtomicU64::new(0), AtomicU64::new(0)]);
        let shown = position.clone();
        let progress = Progress::start_logged(move |_| {
            let [number, of] = [0, 1].map(|index| shown[index].load(Ordering::Relaxed));
            format!("shrinking {number} of {}", plural(of as usize, "failure"))
        });
        let (findings, is_complete) = loop {
            let left = limit.map(|limit| limit.saturating_sub(watch.elapsed()));
            // The results of an abandoned pass are lost, so passes get shorter near the limit.
            let length = match left {
                Some(left) => Some(SAVE_INTERVAL.min(left / 4)),
                None => self.dir.as_ref().map(|_| SAVE_INTERVAL),
            };
            let is_complete = Arc::new(AtomicBool::new(true));
            let should_continue = {
                let (signals, position) = (self.signals.clone(), position.clone());
                let (is_complete, pass) = (is_complete.clone(), Stopwatch::start());
                let has_begun = AtomicBool::new(false);
                move |ShrinkProgress { number, of }| {
                    position[0].store(number as u64, Ordering::Relaxed);
                    position[1].store(of as u64, Ordering::Relaxed);
                    let is_pass_over = has_begun.swap(true, Ordering::Relaxed)
                        && length.is_some_and(|length| pass.elapsed() > length);
                    let proceed = signals.caught().is_none() && !is_late() && !is_pass_over;
                    is_complete.fetch_and(proceed, Ordering::Relaxed);
                    proceed
                }
            };
            let findings = self.shrink_pass(left, should_continue);
            self.save()?;
            // Write new findings immediately. They are rewritten at the end with the final counts.
            self.write_findings(&findings, false)?;
            let is_complete = is_complete.load(Ordering::Relaxed);
            if is_complete || self.signals.caught().is_some() || is_late() {
                break (findings, is_complete);
            }
        };
        drop(progress);
        let kinds = &self.state.tally.broken;
        let is_open = |kind: &&Signature| !findings.iter().any(|it| it.covers(kind));
        let (open, all) =
            (kinds.keys().filter(is_open).count(), plural(kinds.len(), "distinct violation"));
        let left = match open {
            0 => "some failing test cases have not been analysed".to_owned(),
            _ => format!("no finding yet for {open} of {all}"),
        };
        let signal = self.signals.caught().filter(|_| !is_complete);
        Ok((findings, signal.map(|signal| Interruption { signal, left })))
    }

    /// Makes one pass over the failing test cases, and returns the findings so far.
    fn shrink_pass(
        &mut self,
        limit: Option<Duration>,
        should_continue: impl Fn(ShrinkProgress) -> bool + Send + Sync + 'static,
    ) -> Vec<Finding> {
        if let Some(stored) = earlier::findings(&self.state) {
            return stored;
        }
        self.state.begin_shrinking();
        let is_cancelled = self.cancellation(limit);
        let CampaignState { tally, cut, .. } = &mut self.state;
        if let Some(server) = &self.server {
            let pass =
                || server.findings(&self.campaign, tally, cut, should_continue, &is_cancelled);
            return self.jobs.install(pass);
        }

        let (campaign, copy, mut cache) = (self.campaign.clone(), tally.clone(), cut.clone());
        let is_detailed = self.is_detailed;
        let pass = move || {
            let findings = if is_detailed {
                campaign.findings_with_progress(&copy, &mut cache, should_continue)
            } else {
                campaign.named_findings(&copy, &mut cache, should_continue)
            };
            (findings, cache)
        };
        let Some((findings, cache)) = self.abandon_after(limit, pass) else {
            return self.campaign.findings(&self.state.tally, &mut self.state.cut, || false);
        };
        self.state.cut = cache;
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

/// A signal that stopped a campaign with work remaining.
pub(super) struct Interruption {
    pub(super) signal: Signal,
    /// A description of the remaining work.
    pub(super) left: String,
}

impl Interruption {
    /// Returns the error to exit with. `is_saved` is true if the campaign was saved to a directory.
    pub(super) fn error(&self, is_saved: bool) -> CliError {
        let message = format!("campaign stopped by {}: {}", self.signal.name(), self.left);
        let hint = match is_saved {
            true => "run the same command again to resume",
            false => "pass `--out DIR` to make a campaign resumable",
        };
        CliError::Partial(message, hint.to_owned(), self.signal.exit_code())
    }
}
