//! Differential testing: runs random scenarios on the model and on a server binary, and reports
//! the scenarios whose outcomes differ.
//!
//! Each scenario of a [`DifferentialCampaign`] passes through these stages:
//!
//! 1. `generate` builds the scenario from its seed.
//! 2. `probes` appends commands that read the final state of every node. Both sides run the same
//!    script, so neither is observed in a privileged way.
//! 3. `outcome` reduces the replies of one run to a value for each [`Aspect`], and `timing` adds
//!    the times of its failovers.
//! 4. `compare` adds seeds on both sides until the values agree or differ significantly.
//! 5. `reproducer` shrinks a disagreement, and adds an expectation that holds on the binary.
//!
//! *Architecture invariant:* results depend only on the seeds and the binary, never on the number
//! of threads.

pub(crate) mod compare;
pub(crate) mod expectation;
pub(crate) mod generate;
pub(crate) mod outcome;
pub(crate) mod probes;
pub(crate) mod reproducer;
mod scenario_pair;
mod slot_maps;
pub(crate) mod timing;

use std::ops::Range;

use rayon::prelude::*;

pub(crate) use compare::RunCounts;
pub use compare::Verdict;
#[cfg(all(feature = "servers", unix))]
pub(crate) use compare::{Difference, ValueCounts};
pub use generate::Breadth;
pub use outcome::RunProperty;
pub(crate) use outcome::{Aspect, ScriptPoint};
pub(crate) use reproducer::Reproducer;
pub use scenario_pair::Reference;
pub(crate) use timing::TimedEvent;

use crate::model_check::compare::{FULL_TEST, compare};
use crate::model_check::scenario_pair::ScenarioPair;
use sim_core::Seed;
use sim_scenario::ScenarioFile;
use sim_scenario::diagnostic::Rejected;
use sim_servers::virtual_time::RunError;

/// The parameters of a differential test.
#[derive(Debug, Clone, Copy)]
pub struct DifferentialCampaign<'a> {
    pub reference: Reference<'a>,
    /// Changes to every scenario, in the syntax of `--set`. Versions, rules and defects only
    /// affect the model.
    pub overrides: &'a [String],
    /// Whether to shrink the scenarios on which the sides disagree.
    pub should_shrink: bool,
}

/// The result for one generated scenario.
#[derive(Debug, Clone, PartialEq)]
pub struct CaseResult {
    /// The seed from which the scenario was generated.
    pub(crate) seed: Seed,
    pub verdict: Verdict,
    /// The runs that the verdict is based on. Runs for shrinking are not included.
    pub runs: RunCounts,
    /// A scenario that shows the result, unless the sides agree.
    pub reproducer: Option<Reproducer>,
}

/// An error that prevents a campaign from running.
#[derive(Debug, thiserror::Error)]
pub enum DifferentialError {
    /// The overrides are invalid, or they make a generated scenario invalid.
    #[error("{}", .0.render())]
    Scenario(Box<Rejected>),
    /// The server cannot form a cluster.
    #[error(transparent)]
    Server(#[from] RunError),
}

impl From<Box<Rejected>> for DifferentialError {
    fn from(rejected: Box<Rejected>) -> DifferentialError {
        DifferentialError::Scenario(rejected)
    }
}

impl DifferentialCampaign<'_> {
    /// Tests the scenario of each seed, in parallel. `done` is called after each scenario.
    ///
    /// # Errors
    /// Fails if an override is invalid, or if the server cannot run an idle cluster.
    pub fn run(
        &self,
        breadth: Breadth,
        seeds: Range<u64>,
        done: &(dyn Fn(&CaseResult) + Sync),
    ) -> Result<Vec<CaseResult>, DifferentialError> {
        self.validate(breadth, seeds.clone())?;
        // Without this check, an unusable program would be reported once for every scenario.
        self.idle_cluster()?.check_reference()?;
        let seeds: Vec<u64> = seeds.collect();
        let seeds = seeds.into_par_iter().with_max_len(1).map(Seed);
        let results = seeds.map(|seed| self.test(seed, self.scenario(breadth, seed)?));
        results.inspect(|result| result.iter().for_each(done)).collect()
    }

    /// Checks that the scenario of each seed is valid on both sides, without running it.
    ///
    /// # Errors
    /// Fails with the errors of the first invalid scenario.
    pub fn validate(&self, breadth: Breadth, seeds: Range<u64>) -> Result<(), Box<Rejected>> {
        let check = |seed| {
            ScenarioPair::of(&self.scenario(breadth, Seed(seed))?, self.reference)?.preflight()
        };
        seeds.into_par_iter().find_map_first(|seed| check(seed).err()).map_or(Ok(()), Err)
    }

    /// Returns the versions of the reference and of the model, such as `Valkey 9.1.2`.
    ///
    /// # Errors
    /// Fails if an override is invalid.
    pub fn version_labels(&self) -> Result<(String, String), Box<Rejected>> {
        let pair = self.idle_cluster()?;
        Ok((pair.reference_label(), pair.model_label()))
    }

    /// Returns the scenario for `seed`, without the commands that read the final state.
    ///
    /// # Errors
    /// Fails if an override is invalid.
    pub fn scenario(&self, breadth: Breadth, seed: Seed) -> Result<ScenarioFile, Box<Rejected>> {
        generate::with_overrides(
            &generate::case(seed, self.reference.version(), breadth),
            self.overrides,
        )
    }

    fn idle_cluster(&self) -> Result<ScenarioPair<'_>, Box<Rejected>> {
        let idle = generate::idle_scenario(self.reference.version());
        ScenarioPair::of(&generate::with_overrides(&idle, self.overrides)?, self.reference)
    }

    /// Tests one scenario, whose script must consist of single lines. `seed` only labels the result.
    ///
    /// # Errors
    /// Fails if the scenario is invalid.
    pub fn test(&self, seed: Seed, case: ScenarioFile) -> Result<CaseResult, DifferentialError> {
        let (verdict, runs) =
            compare(&ScenarioPair::of(&case, self.reference)?, &FULL_TEST, &|_| true);
        let reproducer =
            (verdict != Verdict::Agrees).then(|| Reproducer::of(self, seed, case, &verdict));
        Ok(CaseResult { seed, verdict, runs, reproducer })
    }
}
