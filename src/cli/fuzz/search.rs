//! The main loop of a campaign: runs test cases in batches, shrinks the failures, and saves
//! progress.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::fuzz::INCOMPLETE;
use crate::cli::fuzz::directory::{CampaignDir, CampaignState};
use crate::cli::progress::{Progress, Stopwatch};
use crate::cli::signal::{Signal, Signals};
use sim_scenario::units::plural;
use sim_tools::fuzz::Signature;
use sim_tools::fuzz::campaign::{Campaign, Finding, ShrinkProgress};

/// The maximum number of test cases to run between checks of the clock and signals.
const BATCH_MAX: usize = 256;
/// The target duration of a batch. It is kept short because job schedulers allow only a brief grace
/// period after SIGTERM.
const BATCH_DURATION: Duration = Duration::from_secs(2);
/// The interval between saves of the campaign state.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);

/// The time limit and last seed of a campaign.
pub(super) struct Limits {
    pub(super) time: Option<Duration>,
    pub(super) last: u64,
}

pub(super) struct CampaignRun {
    pub(super) campaign: Campaign,
    pub(super) state: CampaignState,
    pub(super) dir: Option<CampaignDir>,
    pub(super) jobs: rayon::ThreadPool,
    pub(super) signals: Signals,
}

impl CampaignRun {
    /// Runs test cases and shrinks the failures.
    ///
    /// With a time limit, the two phases alternate, and each round is twice as long as the last.
    /// Short rounds report the first findings early. Later rounds can be longer because they find
    /// few new failures to shrink.
    ///
    /// # Errors
    /// Fails if the campaign directory cannot be written.
    pub(super) fn search(
        &mut self,
        limits: &Limits,
        err: &mut dyn io::Write,
    ) -> CliResult<(Vec<Finding>, Option<Interruption>)> {
        let watch = Stopwatch::start();
        let left = || limits.time.map(|time| time.saturating_sub(watch.elapsed()));
        let mut round = limits.time.map(|time| time / 32);
        loop {
            let time = round.zip(left()).map(|(turn, left)| turn.min(left / 2));
            let before = self.state.tally.plans;
            let plans = self.run_plans(&Limits { time, ..*limits }, err)?;
            if limits.time.is_none() && self.state.tally.plans > before {
                // Extending a campaign must give the same findings as running the full range at
                // once.
                self.state.cut.reset_findings();
            }
            let (findings, shrinking) = self.shrink_failures(left())?;
            let is_over = left().zip(limits.time).is_none_or(|(left, all)| left < all / 16);
            let interruption = match (plans, shrinking) {
                (Some(plans), Some(cuts)) => Some(plans.and(&cuts)),
                (plans, cuts) => plans.or(cuts),
            };
            if is_over || interruption.is_some() || self.state.remaining(limits.last) == 0 {
                return Ok((findings, interruption));
            }
            round = round.map(|turn| turn * 2);
        }
    }

    /// Runs test cases until a limit is reached, then prints the throughput to `err`.
    ///
    /// # Errors
    /// Fails if the campaign directory cannot be written.
    pub(super) fn run_plans(
        &mut self,
        limits: &Limits,
        err: &mut dyn io::Write,
    ) -> CliResult<Option<Interruption>> {
        let watch = Stopwatch::start();
        let before = self.state.tally.plans;
        let (progress, kinds) = self.plans_progress(limits, watch);
        let mut saved = Stopwatch::start();
        let mut count = 2 * self.jobs.current_num_threads();
        let (plans, interruption) = loop {
            let batch = self.state.next_seeds(count.min(BATCH_MAX), limits.last);
            let plans = self.state.tally.plans - before;
            if batch.is_empty() || limits.time.is_some_and(|time| watch.elapsed() >= time) {
                break (plans, None);
            }
            if let Some(signal) = self.signals.caught() {
                let by = SearchEnd::Signal(signal);
                break (
                    plans,
                    Some(Interruption { by, left: self.describe_remaining(limits, watch) }),
                );
            }
            let (size, began) = (batch.len(), Stopwatch::start());
            let tally = self.jobs.install(|| self.campaign.run(batch));
            self.state.record_batch(size, &tally.map_err(CliError::Rejected)?);
            let speed = size as f64 / began.elapsed().as_secs_f64();
            count = ((speed * BATCH_DURATION.as_secs_f64()) as usize)
                .max(2 * self.jobs.current_num_threads());
            progress.set(self.state.tally.plans - before);
            kinds.store(self.state.tally.broken.len() as u64, Ordering::Relaxed);
            if saved.elapsed() > SAVE_INTERVAL {
                self.save()?;
                saved = Stopwatch::start();
            }
        };
        drop(progress);
        self.save()?;
        let seconds = watch.elapsed().as_secs_f64();
        let speed = plans as f64 / seconds;
        let plans = plural(plans as usize, "test case");
        // The message is only informational, so ignore write errors.
        let _ = writeln!(err, "{plans} in {seconds:.1} s, {speed:.0} per second");
        Ok(interruption)
    }

    /// Starts the progress line. Also returns the counter of distinct violations that it displays.
    fn plans_progress(&self, limits: &Limits, watch: Stopwatch) -> (Progress, Arc<AtomicU64>) {
        let kinds = Arc::new(AtomicU64::new(self.state.tally.broken.len() as u64));
        let (counted, time, left) = (kinds.clone(), limits.time, self.state.remaining(limits.last));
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
            format!("{plans}, {speed:.0} per second, {kinds}")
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

    /// Shrinks failing test cases until all are done or `time` runs out.
    ///
    /// # Errors
    /// Fails if the campaign directory cannot be written.
    pub(super) fn shrink_failures(
        &mut self,
        time: Option<Duration>,
    ) -> CliResult<(Vec<Finding>, Option<Interruption>)> {
        let whole = Stopwatch::start();
        let is_late = || time.is_some_and(|time| whole.elapsed() >= time);
        let of = Arc::new(AtomicU64::new(0));
        let all = of.clone();
        let progress = Progress::start_logged(move |number| {
            let of = plural(all.load(Ordering::Relaxed) as usize, "failure");
            format!("shrinking {number} of {of}")
        });
        let is_complete = AtomicBool::new(false);
        let findings = loop {
            is_complete.store(true, Ordering::Relaxed);
            let (signals, watch) = (&self.signals, Stopwatch::start());
            let should_continue = |position: ShrinkProgress| {
                of.store(position.of as u64, Ordering::Relaxed);
                progress.set(position.number as u64);
                let is_save_due = self.dir.is_some() && watch.elapsed() > SAVE_INTERVAL;
                let proceed = signals.caught().is_none() && !is_late() && !is_save_due;
                is_complete.fetch_and(proceed, Ordering::Relaxed);
                proceed
            };
            self.state.begin_shrinking();
            let CampaignState { tally, cut, .. } = &mut self.state;
            let findings = self
                .jobs
                .install(|| self.campaign.findings_with_progress(tally, cut, should_continue));
            let is_done =
                is_complete.load(Ordering::Relaxed) || self.signals.caught().is_some() || is_late();
            // Write new findings immediately. The final pass rewrites them with the complete
            // counts.
            if let Some(dir) = &self.dir {
                dir.save(&self.state)?;
                dir.write_findings(&self.campaign, &self.state, &findings, is_done)?;
            }
            if is_done {
                break findings;
            }
        };
        drop(progress);
        let by = self.signals.caught().map_or(SearchEnd::Time, SearchEnd::Signal);
        let kinds = &self.state.tally.broken;
        let is_open = |kind: &&Signature| !findings.iter().any(|it| it.covers(kind));
        let (open, all) =
            (kinds.keys().filter(is_open).count(), plural(kinds.len(), "distinct violation"));
        let left = match open {
            0 => "some failing test cases have not been analysed".to_owned(),
            _ => format!("no finding yet for {open} of {all}"),
        };
        Ok((findings, (!is_complete.into_inner()).then_some(Interruption { by, left })))
    }

    fn save(&self) -> CliResult<()> {
        self.dir.as_ref().map_or(Ok(()), |dir| dir.save(&self.state))
    }
}

/// The reason why a campaign stopped early.
enum SearchEnd {
    Signal(Signal),
    Time,
}

/// A campaign that stopped with work remaining.
pub(super) struct Interruption {
    by: SearchEnd,
    /// A description of the remaining work.
    left: String,
}

impl Interruption {
    /// Merges two interruptions, listing the unfinished work of both.
    fn and(self, other: &Interruption) -> Interruption {
        Interruption { left: format!("{}, and {}", self.left, other.left), ..self }
    }

    /// Returns the error to exit with. `is_saved` is true if the campaign was saved to a directory,
    /// and `found` is the exit status for the findings so far.
    pub(super) fn error(&self, is_saved: bool, found: ExitStatus) -> CliError {
        let (what, code) = match &self.by {
            SearchEnd::Signal(signal) => (signal.name(), signal.exit_code()),
            SearchEnd::Time if found == ExitStatus::Success => ("the time limit", INCOMPLETE),
            SearchEnd::Time => ("the time limit", found as u8),
        };
        let message = format!("campaign stopped by {what}: {}", self.left);
        let hint = match is_saved {
            true => "run the same command again to resume",
            false => "pass `--out DIR` to make a campaign resumable",
        };
        CliError::Partial(message, hint.to_owned(), code)
    }
}
