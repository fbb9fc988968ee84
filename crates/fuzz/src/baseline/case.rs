//! A scenario that is loaded for both builds, and its runs.

use std::collections::BTreeMap;
use std::fmt;

use rayon::prelude::*;

use crate::baseline::build::{Build, BuildPair, Cancelled, RunMode, RunOutcome};
use crate::baseline::symptom::Symptom;
use crate::trial;
use crate::trial::change::with_version;
use sim_runner::runner::cancellation::CancellationToken;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::file::ScenarioFile;
use sim_scenario::plan::Plan;
use sim_store::rng::Seed;

/// The most seeds of one scenario to run at once. A test rarely needs more.
const PARALLEL_SEEDS: usize = 8;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CaseId {
    /// A scenario of the suite, by the name that `sim run` accepts.
    Suite(String),
    Generated(Seed),
}

impl CaseId {
    #[must_use]
    pub fn is_of_suite(&self) -> bool {
        matches!(self, CaseId::Suite(_))
    }
}

impl fmt::Display for CaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CaseId::Suite(name) => f.write_str(name),
            CaseId::Generated(seed) => write!(f, "test case {}", seed.0),
        }
    }
}

#[derive(Debug)]
pub struct ComparedCase {
    /// The source of a generated test case, which can be shrunk.
    pub(super) file: Option<ScenarioFile>,
    pub(super) new: SeedRuns,
    pub(super) baseline: SeedRuns,
}

impl ComparedCase {
    /// Pairs the plans of a scenario that runs exactly as written.
    #[must_use]
    pub fn written(new: Plan, baseline: Plan) -> ComparedCase {
        ComparedCase {
            file: None,
            new: SeedRuns::new(Some(new), RunMode::AsWritten),
            baseline: SeedRuns::new(Some(baseline), RunMode::AsWritten),
        }
    }

    /// Loads a test case that was generated for the new build.
    ///
    /// # Errors
    /// Fails if the test case is invalid, which indicates a bug in the generator.
    pub fn generated(
        file: ScenarioFile,
        builds: &BuildPair,
    ) -> Result<ComparedCase, Box<Rejected>> {
        let new = trial::load(&file)?;
        let baseline = trial::load(&with_version(file.clone(), builds.baseline.version())).ok();
        Ok(ComparedCase {
            file: Some(file),
            new: SeedRuns::new(Some(new), RunMode::Search),
            baseline: SeedRuns::new(baseline, RunMode::Search),
        })
    }
}

/// The runs of a scenario on one build. A run is identified by the offset of its seed from the
/// scenario's own.
#[derive(Debug)]
pub(super) struct SeedRuns {
    /// `None` if the scenario is invalid for the build's version.
    plan: Option<Plan>,
    mode: RunMode,
    pub(super) outcomes: BTreeMap<usize, RunOutcome>,
}

impl SeedRuns {
    fn new(plan: Option<Plan>, mode: RunMode) -> SeedRuns {
        SeedRuns { plan, mode, outcomes: BTreeMap::new() }
    }

    pub(super) fn plan_at(&self, offset: usize) -> Option<Plan> {
        let mut plan = self.plan.clone()?;
        plan.header.seed.0 = plan.header.seed.0.wrapping_add(offset as u64);
        Some(plan)
    }

    /// Runs one seed without storing the outcome.
    pub(super) fn run(
        &self,
        build: &Build,
        offset: usize,
        token: &CancellationToken,
    ) -> Result<RunOutcome, Cancelled> {
        let Some(plan) = self.plan_at(offset) else {
            let reason = format!("the scenario is invalid for {}", build.version());
            return Ok(RunOutcome::failing(Symptom::Untestable(reason)));
        };
        build.run(&plan, self.mode, token)
    }

    /// Returns the outcome of a seed. If a fresh seed has to run, other threads run the next ones.
    pub(super) fn get(
        &mut self,
        build: &Build,
        offset: usize,
        token: &CancellationToken,
    ) -> Result<&RunOutcome, Cancelled> {
        if !self.outcomes.contains_key(&offset) {
            let count =
                if offset == 0 { 1 } else { rayon::current_num_threads().min(PARALLEL_SEEDS) };
            let outcomes: Result<Vec<_>, _> = (offset..offset + count)
                .into_par_iter()
                .map(|offset| self.run(build, offset, token))
                .collect();
            self.outcomes.extend((offset..).zip(outcomes?));
        }
        Ok(&self.outcomes[&offset])
    }
}
