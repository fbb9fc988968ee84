//! Runs a scenario on real servers and in the simulator, and compares the results.
//!
//! An [`ComparisonSetup`] executes a [`Plan`] on two backends: a few times on real processes, and with
//! many seeds on a reference. It compares command output, the final cluster state, logs and
//! timings. The backend on virtual time is [`crate::virtual_time`], and the backend on the wall
//! clock is `wall_clock`.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)] // Real servers use wall-clock time.
#![allow(clippy::result_large_err)] // A `Halt` is returned once per run.

pub(crate) mod observations;
pub(crate) mod rows;
mod sample;
mod selection;
pub(crate) mod significance;
mod symptoms;

pub use crate::comparison::rows::{CompletionRow, RunComparison};
pub(crate) use crate::comparison::rows::{LineDifference, TextRow, TimeRow};
pub use crate::comparison::sample::{BackendKind, RunBackend, Sample, run_directory};
pub use crate::comparison::selection::{
    RealServer, UnsupportedReason, all_disallowed_input, is_unchecked, skip_model_only_parts,
};
pub use crate::comparison::significance::RUNS_MIN;
pub use crate::comparison::symptoms::RealReproduction;
pub use crate::wall_clock::preflight::{check_external_addresses, not_allowed_error};
pub use crate::wall_clock::unsupported::unsupported_parts;

use crate::comparison::sample::{RunSpec, SampledRun};
use crate::comparison::significance::SEEDS_MIN;
use crate::comparison::symptoms::Symptoms;
use crate::process::RealServerError;
use crate::virtual_time::{RunError, unobservable_reason};
use sim_analysis::sweep::event::MeasuredAction;
use sim_analysis::sweep::{Event, Measure, NoThreads, Quantity};
use sim_core::Seed;
use sim_engine::Invariant;
use sim_scenario::plan::Plan;

/// An error that prevents a comparison.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// Servers on the wall clock could not be controlled, or files could not be kept.
    #[error(transparent)]
    WallClock(#[from] RealServerError),
    #[error("seed {}: {error}", seed.0)]
    VirtualTime { seed: Seed, error: RunError },
    #[error(transparent)]
    ThreadPool(#[from] NoThreads),
}

/// Two samples of runs of the same scenario.
#[derive(Debug, Clone, Copy)]
pub struct ComparisonSetup<'a> {
    pub plan: &'a Plan,
    /// The runs on real servers.
    pub real: Sample<'a>,
    /// The larger sample that the real runs are tested against. It comes from the model, or
    /// from virtual time if the real runs are on the wall clock.
    pub reference: Sample<'a>,
}

/// Returns the named durations. Those of a failover start at a crash, so in a scenario without
/// one, they are measured from a pause or a partition instead.
fn duration_measures(plan: &Plan) -> Vec<Measure> {
    let mut measures = Measure::all_of(plan);
    if Measure::parse("pfail", plan).is_ok() {
        return measures;
    }

    for fault in ["pause", "partition"] {
        for event in ["pfail", "fail", "promotion"] {
            measures.extend(Measure::parse(&format!("{fault} -> {event}"), plan));
        }
    }
    measures
}

impl ComparisonSetup<'_> {
    /// Executes all runs and compares them. `on_run_done` is called after each run on real servers.
    ///
    /// # Errors
    /// Fails if the real servers cannot be started or controlled.
    pub fn compare(&self, on_run_done: &(dyn Fn() + Sync)) -> Result<RunComparison, VerifyError> {
        let mut measures = duration_measures(self.plan);
        measures.retain(|measure| self.can_observe(measure));
        let spec = self.run_spec(&measures, None);

        let real = self.real.execute(&spec, on_run_done)?;
        let longest_run = real.iter().map(|run| run.duration).max().unwrap_or_default();
        let reference = self.reference.execute(&spec, on_run_done)?;
        Ok(RunComparison::from_runs(
            self,
            &measures,
            &into_observations(real),
            &into_observations(reference),
            longest_run,
        ))
    }

    /// Estimates how many real runs violate an invariant, by comparing them with simulated runs
    /// that violate it. The reference must be the model.
    ///
    /// # Errors
    /// Fails if the real servers cannot be started or controlled.
    pub fn estimate_violations(
        &self,
        invariant: Invariant,
    ) -> Result<RealReproduction, VerifyError> {
        let spec = self.run_spec(&[], Some(invariant));
        let ignore_progress = || ();

        // Learn from the model how a violation shows in the logs and the final state.
        let simulated = self.reference.execute(&spec, &ignore_progress)?;
        let (violating, passing) = simulated.into_iter().partition(|run| run.is_violation);
        let violating = into_observations(violating);
        let passing = into_observations(passing);
        if violating.len() < SEEDS_MIN {
            return Ok(RealReproduction::TooRare(violating.len()));
        }
        let Some(symptoms) = Symptoms::from_runs(&violating, &passing) else {
            return Ok(RealReproduction::NoSymptom);
        };

        // Look for the same symptoms on real servers.
        let real = self.real.execute(&spec, &ignore_progress)?;
        let matching = real.iter().filter(|run| symptoms.matches(&run.observations)).count();
        if symptoms.are_distinctive {
            Ok(RealReproduction::Observed(matching, real.len()))
        } else {
            Ok(RealReproduction::NoBaseline(matching, real.len()))
        }
    }

    fn can_observe(&self, measure: &Measure) -> bool {
        // The commands of the real redis-cli are not recorded.
        let needs_commands = matches!(measure.quantity, Quantity::Time(interval)
            if interval.from == Event::Action(MeasuredAction::Meet));
        let is_wall_clock = self.real.backend.kind() == BackendKind::WallClock;
        unobservable_reason(measure, self.plan).is_none() && !(needs_commands && is_wall_clock)
    }

    fn run_spec<'p>(
        &'p self,
        measures: &'p [Measure],
        invariant: Option<Invariant>,
    ) -> RunSpec<'p> {
        RunSpec { plan: self.plan, measures, invariant, real_backend: self.real.backend.kind() }
    }
}

fn into_observations(runs: Vec<SampledRun>) -> Vec<observations::RunObservations> {
    runs.into_iter().map(|run| run.observations).collect()
}
