//! A search, from its first plan to what is left of those that broke something.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::fuzz::INCOMPLETE;
use crate::cli::fuzz::folder::{CampaignState, Folder};
use crate::cli::progress::{Progress, Stopwatch};
use crate::cli::signal::{Signal, Signals};
use sim_scenario::units::several;
use sim_tools::fuzz::Signature;
use sim_tools::fuzz::campaign::{Campaign, Cutting, Finding};

/// How many plans are run at most between two looks at the clock.
const BATCH_MAX: usize = 256;
/// How long that takes: no scheduler waits long for a program that it has asked to end.
const BATCH_TAKES: Duration = Duration::from_secs(2);
/// How often what is known is written to the folder.
const SAVED_EVERY: Duration = Duration::from_secs(10);

/// Where a search ends.
pub(super) struct Limits {
    pub(super) time: Option<Duration>,
    pub(super) last: u64,
}

pub(super) struct CampaignRun {
    pub(super) campaign: Campaign,
    pub(super) state: CampaignState,
    pub(super) folder: Option<Folder>,
    pub(super) jobs: rayon::ThreadPool,
    pub(super) signals: Signals,
}

impl CampaignRun {
    /// Runs plans and cuts down what broke. With a limit of time it does both by turns, and runs plans for twice as long in
    /// each turn: the first findings come soon, and later there is little new to cut down.
    ///
    /// # Errors
    /// If the folder cannot be written.
    pub(super) fn search(
        &mut self,
        limits: &Limits,
        err: &mut dyn io::Write,
    ) -> CliResult<(Vec<Finding>, Option<Interruption>)> {
        let watch = Stopwatch::start();
        let left = || limits.time.map(|time| time.saturating_sub(watch.elapsed()));
        let mut turn = limits.time.map(|time| time / 32);
        loop {
            let time = turn.zip(left()).map(|(turn, left)| turn.min(left / 2));
            let before = self.state.tally.plans;
            let plans = self.run_plans(&Limits { time, ..*limits }, err)?;
            if limits.time.is_none() && self.state.tally.plans > before {
                // A search that is extended comes to what a longer one would have come to.
                self.state.cut.begin_anew();
            }
            let (findings, cuts) = self.cut_down(left())?;
            let is_over = left().zip(limits.time).is_none_or(|(left, all)| left < all / 16);
            let broken = match (plans, cuts) {
                (Some(plans), Some(cuts)) => Some(plans.and(&cuts)),
                (plans, cuts) => plans.or(cuts),
            };
            if is_over || broken.is_some() || self.state.left(limits.last) == 0 {
                return Ok((findings, broken));
            }
            turn = turn.map(|turn| turn * 2);
        }
    }

    /// Runs plans until a limit is reached, and says how fast that was.
    ///
    /// # Errors
    /// If the folder cannot be written.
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
        let (plans, broken) = loop {
            let batch = self.state.next_seeds(count.min(BATCH_MAX), limits.last);
            let plans = self.state.tally.plans - before;
            if batch.is_empty() || limits.time.is_some_and(|time| watch.elapsed() >= time) {
                break (plans, None);
            }
            if let Some(signal) = self.signals.caught() {
                let by = SearchEnd::Signal(signal);
                break (plans, Some(Interruption { by, left: self.left(limits, watch) }));
            }
            let (size, began) = (batch.len(), Stopwatch::start());
            let tally = self.jobs.install(|| self.campaign.run(batch));
            self.state.tried(size, &tally.map_err(CliError::Rejected)?);
            let speed = size as f64 / began.elapsed().as_secs_f64();
            count = ((speed * BATCH_TAKES.as_secs_f64()) as usize)
                .max(2 * self.jobs.current_num_threads());
            progress.reach(self.state.tally.plans - before);
            kinds.store(self.state.tally.broken.len() as u64, Ordering::Relaxed);
            if saved.elapsed() > SAVED_EVERY {
                self.save()?;
                saved = Stopwatch::start();
            }
        };
        drop(progress);
        self.save()?;
        let seconds = watch.elapsed().as_secs_f64();
        let speed = plans as f64 / seconds;
        let plans = several(plans as usize, "plan");
        // Nothing depends on it, should it not be read.
        let _ = writeln!(err, "{plans} in {seconds:.1} s, {speed:.0} a second");
        Ok(broken)
    }

    /// A line that says how many plans were run, and the number of kinds of breaches in it.
    fn plans_progress(&self, limits: &Limits, watch: Stopwatch) -> (Progress, Arc<AtomicU64>) {
        let kinds = Arc::new(AtomicU64::new(self.state.tally.broken.len() as u64));
        let (counted, time, left) = (kinds.clone(), limits.time, self.state.left(limits.last));
        let progress = Progress::start_logged(move |plans| {
            let speed = plans as f64 / watch.elapsed().as_secs_f64();
            let kinds = several(counted.load(Ordering::Relaxed) as usize, "kind");
            let plans = match time {
                Some(time) => {
                    let left = time.saturating_sub(watch.elapsed()).as_secs();
                    format!("{}, {left} s left", several(plans as usize, "plan"))
                }
                None => format!("{plans} of {}", several(left as usize, "plan")),
            };
            format!("{plans}, {speed:.0} a second, {kinds} of breaches")
        });
        (progress, kinds)
    }

    /// What is not done of the plans.
    fn left(&self, limits: &Limits, watch: Stopwatch) -> String {
        match limits.time {
            Some(time) => {
                let left = time.saturating_sub(watch.elapsed()).as_secs_f64();
                format!("it was to go on for {left:.0} s")
            }
            None => {
                let next = self.state.next_seeds(1, limits.last).first().map_or(0, |seed| seed.0);
                let left = several(self.state.left(limits.last) as usize, "plan");
                format!("{left} from seed {next} on were not tried")
            }
        }
    }

    /// Cuts down what broke, as far as there is time.
    ///
    /// # Errors
    /// If the folder cannot be written.
    pub(super) fn cut_down(
        &mut self,
        time: Option<Duration>,
    ) -> CliResult<(Vec<Finding>, Option<Interruption>)> {
        let whole = Stopwatch::start();
        let is_late = || time.is_some_and(|time| whole.elapsed() >= time);
        let of = Arc::new(AtomicU64::new(0));
        let all = of.clone();
        let progress = Progress::start_logged(move |number| {
            let of = several(all.load(Ordering::Relaxed) as usize, "finding");
            format!("cutting down {number} of {of}")
        });
        let is_whole = AtomicBool::new(false);
        let findings = loop {
            is_whole.store(true, Ordering::Relaxed);
            let (signals, watch) = (&self.signals, Stopwatch::start());
            let begins = |cutting: Cutting| {
                of.store(cutting.of as u64, Ordering::Relaxed);
                progress.reach(cutting.number as u64);
                let is_kept = self.folder.is_some() && watch.elapsed() > SAVED_EVERY;
                let goes_on = signals.caught().is_none() && !is_late() && !is_kept;
                is_whole.fetch_and(goes_on, Ordering::Relaxed);
                goes_on
            };
            self.state.begin_cutting();
            let CampaignState { tally, cut, .. } = &mut self.state;
            let findings = self.jobs.install(|| self.campaign.cut_down(tally, cut, begins));
            let ends =
                is_whole.load(Ordering::Relaxed) || self.signals.caught().is_some() || is_late();
            // What is found is written at once, and what is said of it again when all is known.
            if let Some(folder) = &self.folder {
                folder.save(&self.state)?;
                folder.keep(&self.campaign, &self.state, &findings, ends)?;
            }
            if ends {
                break findings;
            }
        };
        drop(progress);
        let by = self.signals.caught().map_or(SearchEnd::Time, SearchEnd::Signal);
        let kinds = &self.state.tally.broken;
        let is_open = |kind: &&Signature| !findings.iter().any(|it| it.breaks(kind));
        let (open, all) = (kinds.keys().filter(is_open).count(), several(kinds.len(), "kind"));
        let left = match open {
            0 => "not all plans that broke something were looked at".to_owned(),
            _ => format!("{open} of {all} of breaches have no finding yet"),
        };
        Ok((findings, (!is_whole.into_inner()).then_some(Interruption { by, left })))
    }

    fn save(&self) -> CliResult<()> {
        self.folder.as_ref().map_or(Ok(()), |folder| folder.save(&self.state))
    }
}

/// What has ended a search before all was done.
enum SearchEnd {
    Signal(Signal),
    /// It had a limit.
    Time,
}

/// A search that has ended before all was done.
pub(super) struct Interruption {
    by: SearchEnd,
    /// What was not done.
    left: String,
}

impl Interruption {
    /// The same search, which has also left something else undone.
    fn and(self, other: &Interruption) -> Interruption {
        Interruption { left: format!("{}, and {}", self.left, other.left), ..self }
    }

    /// The end of the program. `is_kept` says whether there is a folder, `found` what the search came to until then.
    pub(super) fn error(&self, is_kept: bool, found: ExitStatus) -> CliError {
        let (what, code) = match &self.by {
            SearchEnd::Signal(signal) => (signal.name(), signal.exit_code()),
            SearchEnd::Time if found == ExitStatus::Fine => ("the limit of time", INCOMPLETE),
            SearchEnd::Time => ("the limit of time", found as u8),
        };
        let message = format!("{what} has ended the search: {}", self.left);
        let hint = match is_kept {
            true => "the same command goes on where it has ended",
            false => "with `--out DIR` the same command would go on where it has ended",
        };
        CliError::Partial(message, hint.to_owned(), code)
    }
}
