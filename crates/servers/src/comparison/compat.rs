//! The released interface for comparisons on the wall clock. [`Experiment`] supersedes it.

use std::io;
use std::num::NonZeroUsize;
use std::path::Path;

use crate::comparison::{
    Comparison, Experiment, RealReproduction, RunBackend, Sample, VerifyError,
};
use crate::process::RealError;
use crate::process::program::ServerProgram;
use sim_engine::invariants::Invariant;
use sim_scenario::plan::Plan;
use sim_store::rng::Seed;

/// The parameters for comparing runs on the wall clock with simulated runs.
#[derive(Debug)]
pub struct Verification<'a> {
    pub plan: &'a Plan,
    pub program: &'a ServerProgram,
    /// The path of the real redis-cli.
    pub client: &'a Path,
    /// The number of runs on real servers.
    pub runs: usize,
    /// The maximum number of concurrent real runs.
    pub at_once: usize,
    /// The number of simulated runs.
    pub seeds: u64,
    /// A directory in which to keep the servers' files, with one subdirectory per run.
    pub keep: Option<&'a Path>,
}

impl Verification<'_> {
    /// See [`Experiment::compare`].
    pub fn compare(&self, done: &(dyn Fn() + Sync)) -> Result<Comparison, RealError> {
        self.experiment().compare(done).map_err(real_error)
    }

    /// See [`Experiment::sightings`].
    pub fn sightings(&self, of: Invariant) -> Result<RealReproduction, RealError> {
        self.experiment().sightings(of).map_err(real_error)
    }

    fn experiment(&self) -> Experiment<'_> {
        let Verification { plan, program, client, runs, at_once, seeds, keep } = *self;
        let backend = RunBackend::WallClock { program, client };
        let threads = NonZeroUsize::new(at_once).unwrap_or(NonZeroUsize::MIN);
        Experiment {
            plan,
            real: Sample { backend, first_seed: plan.header.seed, runs, threads, keep },
            reference: Sample::new(RunBackend::Model, Seed(1), seeds as usize),
        }
    }
}

fn real_error(error: VerifyError) -> RealError {
    match error {
        VerifyError::Real(error) => error,
        other => RealError::refused("run the scenario")(io::Error::other(other.to_string())),
    }
}
