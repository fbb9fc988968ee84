//! Runs a scenario on real servers and in the simulator, and compares the results.
//!
//! An [`Experiment`] executes a [`Plan`] on two backends: a few times on real processes, and with
//! many seeds on a reference. It compares command output, the final cluster state, logs and
//! timings. The backend on virtual time is [`crate::virtual_time`], and the backend on the wall
//! clock is `wall_clock`.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)] // Real servers use wall-clock time.
#![allow(clippy::result_large_err)] // A `Halt` is returned once per run.

pub mod evidence;
mod rows;
mod sample;
mod selection;
pub mod significance;
mod symptoms;

pub use crate::comparison::rows::{Comparison, CompletionRow, LineDifference, TextRow, TimeRow};
pub use crate::comparison::sample::{BackendKind, RunBackend, Sample, run_directory};
pub use crate::comparison::selection::{
    Fallback, RealServer, Refusal, forbidden, is_unchecked, skip_model_only_parts,
};
pub use crate::comparison::symptoms::RealReproduction;
pub use crate::wall_clock::preflight::{foreign_addresses, refusal_at};
pub use crate::wall_clock::unsupported::impossible;

use crate::comparison::sample::{Protocol, SampledRun};
use crate::comparison::significance::SEEDS_MIN;
use crate::comparison::symptoms::Symptoms;
use crate::process::RealError;
use crate::virtual_time::{RunError, unobservable};
use sim_engine::invariants::Invariant;
use sim_runner::sweep::event::MeasuredAction;
use sim_runner::sweep::{Event, Measure, NoThreads, Quantity};
use sim_scenario::plan::Plan;
use sim_store::rng::Seed;

/// An error that prevents a comparison.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// Servers on the wall clock could not be controlled, or files could not be kept.
    #[error(transparent)]
    Real(#[from] RealError),
    #[error("seed {}: {error}", seed.0)]
    VirtualTime { seed: Seed, error: RunError },
    #[error(transparent)]
    Threads(#[from] NoThreads),
}

/// Two samples of runs of the same scenario.
#[derive(Debug, Clone, Copy)]
pub struct Experiment<'a> {
    pub plan: &'a Plan,
    /// The runs on real servers.
    pub real: Sample<'a>,
    /// The larger sample that the real runs are tested against. It comes from the model, or
    /// from virtual time if the real runs are on the wall clock.
    pub reference: Sample<'a>,
}

/// Returns the named durations. Those of a failover start at a crash, so in a scenario without
/// one, they are measured from a pause or a partition instead.
fn durations(plan: &Plan) -> Vec<Measure> {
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

impl Experiment<'_> {
    /// Executes all runs and compares them. `done` is called after each run on real servers.
    ///
    /// # Errors
    /// Fails if the real servers cannot be started or controlled.
    pub fn compare(&self, done: &(dyn Fn() + Sync)) -> Result<Comparison, VerifyError> {
        let mut measures = durations(self.plan);
        measures.retain(|measure| self.can_observe(measure));
        let protocol = self.protocol(&measures, None);

        let real = self.real.take(&protocol, done)?;
        let took = real.iter().map(|run| run.took).max().unwrap_or_default();
        let reference = self.reference.take(&protocol, done)?;
        Ok(Comparison::of(self, &measures, &evidence_of(real), &evidence_of(reference), took))
    }

    /// Estimates how many real runs violate an invariant, by comparing them with simulated runs
    /// that violate it. The reference must be the model.
    ///
    /// # Errors
    /// Fails if the real servers cannot be started or controlled.
    pub fn sightings(&self, invariant: Invariant) -> Result<RealReproduction, VerifyError> {
        let protocol = self.protocol(&[], Some(invariant));
        let ignore_progress = || ();

        // Learn from the model how a violation shows in the logs and the final state.
        let simulated = self.reference.take(&protocol, &ignore_progress)?;
        let (violating, passing) = simulated.into_iter().partition(|run| run.is_violation);
        let violating = evidence_of(violating);
        let passing = evidence_of(passing);
        if violating.len() < SEEDS_MIN {
            return Ok(RealReproduction::TooRare(violating.len()));
        }
        let Some(symptoms) = Symptoms::of(&violating, &passing) else {
            return Ok(RealReproduction::NoSign);
        };

        // Look for the same symptoms on real servers.
        let real = self.real.take(&protocol, &ignore_progress)?;
        let matching = real.iter().filter(|run| symptoms.matches(&run.evidence)).count();
        if symptoms.are_distinctive {
            Ok(RealReproduction::Seen(matching, real.len()))
        } else {
            Ok(RealReproduction::EndedAlike(matching, real.len()))
        }
    }

    fn can_observe(&self, measure: &Measure) -> bool {
        // The commands of the real redis-cli are not recorded.
        let needs_commands = matches!(measure.quantity, Quantity::Time(interval)
            if interval.from == Event::Action(MeasuredAction::Meet));
        let is_wall_clock = self.real.backend.kind() == BackendKind::WallClock;
        unobservable(measure, self.plan).is_none() && !(needs_commands && is_wall_clock)
    }

    fn protocol<'p>(
        &'p self,
        measures: &'p [Measure],
        invariant: Option<Invariant>,
    ) -> Protocol<'p> {
        Protocol { plan: self.plan, measures, invariant, real: self.real.backend.kind() }
    }
}

fn evidence_of(runs: Vec<SampledRun>) -> Vec<evidence::Evidence> {
    runs.into_iter().map(|run| run.evidence).collect()
}
