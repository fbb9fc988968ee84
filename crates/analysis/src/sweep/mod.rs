//! Sweeps: running one scenario with many seeds and collecting measurements.
//!
//! A [`Measure`] is either the time between two [`Event`]s or a [`Count`]. Events are defined once,
//! by an observer of the world, and documented in `docs/sweeps.md`. Measuring does not
//! affect a run, so each run matches `sim run --seed`.
//!
//! *Architecture invariant:* the results depend only on the plan, the measures and the seeds, never
//! on the number of threads or their scheduling. Formatting belongs to the reports.

mod change;
mod clock;
mod count;
mod distribution;
pub mod event;
mod instruments;
mod measure;
mod parallel;
mod script;
mod seeds;
mod service;

use std::cell::RefCell;
use std::num::NonZeroUsize;
use std::ops::ControlFlow;
use std::rc::Rc;

pub use crate::sweep::count::{Count, TOTALS, Total, Unit, WorkloadSummaries};
pub use crate::sweep::distribution::{Distribution, nearest_rank};
pub use crate::sweep::event::Event;
pub use crate::sweep::instruments::RunMeasurements;
pub use crate::sweep::measure::{BadMeasure, Measure, PREDEFINED, Quantity, TimedInterval};
pub use crate::sweep::parallel::{NoThreads, run_in_parallel};
pub use crate::sweep::seeds::{BadSeeds, Seeds};

use sim_core::{Seed, Span, Time};
use sim_engine::Simulation;
use sim_runner::{Ending, FailedStepStats, Options, Pacer, differences};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;

/// A scenario to run with a range of seeds.
#[derive(Debug, Clone, Copy)]
#[warn(missing_docs)]
pub struct Sweep<'a> {
    /// The scenario to run. Its own seed is ignored.
    pub plan: &'a Plan,
    /// The quantities to measure in each run.
    pub measures: &'a [Measure],
    /// The seeds to run.
    pub seeds: Seeds,
}

/// The result of one run in a sweep.
#[derive(Debug, Clone, PartialEq, Eq)]
#[warn(missing_docs)]
pub struct Run {
    /// The seed of the run.
    pub seed: Seed,
    /// How the run ended.
    pub ending: Ending,
    /// The error that ended the run, if any.
    pub failure: Option<Box<Diagnostic>>,
    /// The value of each measure in its [unit](Measure::unit), or `None` if the measured event did
    /// not occur. [`Results::durations`] returns times as [`Span`]s.
    pub values: Vec<Option<u64>>,
}

/// The results of a sweep.
#[derive(Debug, Clone, PartialEq, Eq)]
#[warn(missing_docs)]
pub struct Results {
    /// The measures, in the same order as each run's values.
    pub measures: Vec<Measure>,
    /// The runs, ordered by seed.
    pub runs: Vec<Run>,
}

/// The virtual time between checks for cancellation.
const CANCEL_CHECK_INTERVAL: Span = Span::secs(10);

#[warn(missing_docs)]
impl Sweep<'_> {
    /// Runs all seeds, on all cores.
    ///
    /// # Errors
    /// Returns an error if the threads cannot be started.
    pub fn run_all(&self) -> Result<Results, NoThreads> {
        self.run(std::thread::available_parallelism().unwrap_or(NonZeroUsize::MIN), &|| ())
    }

    /// Runs the scenario with one seed.
    #[must_use]
    pub fn run_one(&self, seed: Seed) -> Run {
        self.run_until(seed, true)
    }

    /// Runs the scenario with one seed. If `stops_when_quiescent` is true, the run may stop early once the
    /// cluster is quiescent.
    fn run_until(&self, seed: Seed, stops_when_quiescent: bool) -> Run {
        self.run_paced(seed, stops_when_quiescent, None, None)
    }

    /// Runs the scenario with one seed. Returns `None` if `should_continue` returns false before the run
    /// ends.
    fn run_unless_cancelled(
        &self,
        seed: Seed,
        should_continue: &dyn Fn() -> bool,
        stats: Option<&FailedStepStats>,
    ) -> Option<Run> {
        let mut next_check = Time::ZERO + CANCEL_CHECK_INTERVAL;
        let mut pacer = |simulation: &mut Simulation| {
            if simulation.now() < next_check {
                return ControlFlow::Continue(());
            }
            next_check = simulation.now() + CANCEL_CHECK_INTERVAL;
            if should_continue() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };

        let run = self.run_paced(seed, true, Some(&mut pacer), stats);
        if run.ending == Ending::CANCELLED { None } else { Some(run) }
    }

    /// Runs the plan with one seed, and returns the value of each measure.
    fn run_paced(
        &self,
        seed: Seed,
        may_end_early: bool,
        pacer: Option<Pacer<'_>>,
        stats: Option<&FailedStepStats>,
    ) -> Run {
        // Counts cover the whole run, so they rule out an early end.
        let has_counts = self.measures.iter().any(|measure| measure.unit() != Unit::Time);
        let options = Options {
            seed: Some(seed),
            without_logs: true,
            ends_at_rest: may_end_early && !has_counts,
            ..Options::default()
        };

        let measurements = Rc::new(RefCell::new(RunMeasurements::new(self.measures)));
        let observer = Box::new(Rc::clone(&measurements));
        let mut writes = WorkloadSummaries::default();
        writes.failed_steps = stats.map(|_| Vec::new());
        let finished =
            sim_runner::run_paced(self.plan, &options, &mut writes, Some(observer), pacer);

        let summary = finished.summary;
        if let Some(stats) = stats.filter(|_| summary.ending != Ending::CANCELLED) {
            stats.add_run(seed, writes.failed_steps.take().unwrap_or_default());
            stats.add_differences(seed, &differences::reached(self.plan, &finished.world));
        }
        measurements.borrow_mut().data = finished.world.data_record();
        let values = measurements.borrow_mut().read(self.measures, &writes, &summary.stats);
        Run { seed, ending: summary.ending, failure: summary.failure.map(Box::new), values }
    }

    /// Runs all seeds on the given number of threads, calling `done` after each run.
    ///
    /// # Errors
    /// Returns an error if the threads cannot be started.
    pub fn run(
        &self,
        threads: NonZeroUsize,
        done: &(dyn Fn() + Sync),
    ) -> Result<Results, NoThreads> {
        self.run_while(threads, &|| true, done)
    }

    /// Like [`Sweep::run`], but stops early once `should_continue` returns false. The results then cover a
    /// contiguous prefix of the seeds.
    ///
    /// # Errors
    /// Returns an error if the threads cannot be started.
    pub fn run_while(
        &self,
        threads: NonZeroUsize,
        should_continue: &(dyn Fn() -> bool + Sync),
        done: &(dyn Fn() + Sync),
    ) -> Result<Results, NoThreads> {
        self.run_counting_failures(threads, should_continue, done, None)
    }

    /// Like [`Sweep::run_while`], and adds the failed steps of each run to `stats`.
    #[doc(hidden)]
    pub fn run_counting_failures(
        &self,
        threads: NonZeroUsize,
        should_continue: &(dyn Fn() -> bool + Sync),
        done: &(dyn Fn() + Sync),
        stats: Option<&FailedStepStats>,
    ) -> Result<Results, NoThreads> {
        let runs = run_in_parallel::<Run, NoThreads>(self.seeds.count(), threads, &|index| {
            if !should_continue() {
                return Ok(None);
            }
            let run = self.run_unless_cancelled(self.seeds.at(index), should_continue, stats);
            if run.is_some() {
                done();
            }
            Ok(run)
        })?;
        Ok(Results { measures: self.measures.to_vec(), runs })
    }
}

#[warn(missing_docs)]
impl Results {
    /// Returns the durations of the measure with this name, for the runs in which it occurred.
    ///
    /// # Errors
    /// Returns an error if the sweep has no such measure, or if it is not a duration.
    pub fn durations(&self, name: &str) -> Result<Distribution, BadMeasure> {
        let index = self.measures.iter().position(|measure| {
            measure.unit() == Unit::Time
                && measure.name.split_whitespace().eq(name.split_whitespace())
        });
        let index = index.ok_or_else(|| BadMeasure {
            message: format!("the sweep has not measured a duration named `{name}`"),
            hint: "use the name of one of its measures, or `values` for a count".to_owned(),
        })?;
        Ok(self.distribution(index))
    }

    /// Returns the durations of a measure, for the runs in which it occurred.
    pub fn times(&self, measure: usize) -> impl Iterator<Item = Span> {
        self.values(measure).map(Span)
    }

    /// Returns the values of the measure at this index in its [unit](Measure::unit), skipping runs
    /// that have no value.
    pub fn values(&self, measure: usize) -> impl Iterator<Item = u64> {
        self.runs.iter().filter_map(move |run| *run.values.get(measure)?)
    }

    /// Returns the distribution of a measure's values.
    #[must_use]
    pub fn distribution(&self, measure: usize) -> Distribution {
        self.times(measure).collect()
    }

    /// Returns the runs that did not complete all their steps.
    pub fn failures(&self) -> impl Iterator<Item = &Run> {
        self.runs.iter().filter(|run| run.ending != Ending::Done)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[test]
    fn interrupted_sweep_returns_a_prefix_of_the_seeds() {
        let text = "[cluster]\nmasters = 1\nformed = true\n[script]\nsteps = ['wait 1s']";
        let plan = sim_scenario::load("short", text.as_bytes(), &[]).expect("valid scenario");
        let sweep = Sweep { plan: &plan, measures: &[], seeds: "5..99".parse().expect("seeds") };
        let (done, threads) = (AtomicUsize::new(0), NonZeroUsize::new(3).expect("not 0"));
        let count = || {
            done.fetch_add(1, Ordering::Relaxed);
        };
        let should_continue = || done.load(Ordering::Relaxed) < 10;
        let results = sweep.run_while(threads, &should_continue, &count).expect("threads");
        assert!((10..=12).contains(&results.runs.len()), "{}", results.runs.len());
        assert!(results.runs.iter().zip(5..).all(|(run, seed)| run.seed == Seed(seed)));
    }

    #[test]
    #[ignore = "slow"]
    fn ending_early_does_not_change_measurements() {
        let scripts = [
            r#"["wait 5s..6s", "kill 7000", "wait 60s", "expect cluster ok", "expect nodes agree"]"#,
            r#"["wait 5s", "segfault 7000 7001", "wait 60s", "expect cluster ok"]"#,
            r#"["wait 5s", "pause 7000", "wait 1900ms..2100ms", "resume 7000", "wait 60s"]"#,
            r#"["wait 5s", "partition 7000 | rest", "wait 1s..9s", "heal", "wait 90s"]"#,
            r#"["kill 7003", "wait 1s", "kill 7000", "wait 30s", "expect cluster ok"]"#,
            r#"["wait 1s", "after 3s kill 7001 for 5s", "wait 40s", "expect 7001 running"]"#,
        ];
        for script in scripts {
            let text = format!(
                "[config]\ncluster-node-timeout = 2000\n[cluster]\nmasters = 3\n\
                 replicas-per-master = 1\nformed = true\n[script]\nsteps = {script}"
            );
            let plan = sim_scenario::load("rest", text.as_bytes(), &[]).expect("valid scenario");
            let measures = Measure::all_of(&plan);
            let seeds = "0..9".parse().expect("seeds");
            let sweep = Sweep { plan: &plan, measures: &measures, seeds };
            for seed in (0..10).map(Seed) {
                assert_eq!(sweep.run_until(seed, true), sweep.run_until(seed, false), "{script}");
            }
        }
    }
}
