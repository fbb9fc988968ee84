//! A scenario that is loaded for both builds, and its runs.

use std::collections::BTreeMap;
use std::fmt;

use rayon::prelude::*;

use crate::baseline::build::{Build, BuildPair, Cancelled, RunMode, RunOutcome};
use crate::baseline::symptom::FailureSymptom;
use crate::model_check::probes;
use crate::trial;
use crate::trial::change::with_version;
use sim_core::{Seed, Span};
use sim_runner::cancellation::CancellationToken;
use sim_scenario::ScenarioFile;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;

/// The most seeds of one scenario to run at once. A test rarely needs more.
const PARALLEL_SEEDS: usize = 8;
/// Starting a server costs about as much as running it for this long.
const STARTUP_COST: Span = Span::secs(30);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CaseId {
    /// A scenario of the suite, by the name that `sim run` accepts.
    Suite(String),
    Generated(Seed),
    /// A wide scenario of `sim verify --random`, whose outcomes are compared.
    Random(Seed),
}

impl CaseId {
    #[must_use]
    pub(crate) fn is_in_suite(&self) -> bool {
        matches!(self, CaseId::Suite(_))
    }
}

impl fmt::Display for CaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CaseId::Suite(name) => f.write_str(name),
            CaseId::Generated(seed) => write!(f, "test case {}", seed.0),
            CaseId::Random(seed) => write!(f, "random scenario {}", seed.0),
        }
    }
}

#[derive(Debug)]
pub struct ComparedCase {
    /// The source of a generated test case, which can be shrunk.
    pub(super) file: Option<ScenarioFile>,
    pub(super) new: BuildRuns,
    pub(super) baseline: BuildRuns,
}

impl ComparedCase {
    /// Pairs the plans of a scenario that runs exactly as written.
    #[must_use]
    pub fn as_written(new: Plan, baseline: Plan) -> ComparedCase {
        ComparedCase::of_plans(new, baseline, RunMode::AsWritten)
    }

    /// Like [`ComparedCase::as_written`], but a changed reply also counts against the new build.
    #[must_use]
    pub fn with_replies(new: Plan, baseline: Plan) -> ComparedCase {
        ComparedCase::of_plans(new, baseline, RunMode::Replies)
    }

    fn of_plans(new: Plan, baseline: Plan, mode: RunMode) -> ComparedCase {
        ComparedCase {
            file: None,
            new: BuildRuns::new(Some(new), mode),
            baseline: BuildRuns::new(Some(baseline), mode),
        }
    }

    /// Loads a test case that was generated for the new build.
    ///
    /// # Errors
    /// Fails if the test case is invalid, which indicates a bug in the generator.
    pub(crate) fn generated(
        file: ScenarioFile,
        builds: &BuildPair,
    ) -> Result<ComparedCase, Box<Rejected>> {
        let new = trial::load(&file)?;
        let baseline = trial::load(&with_version(file.clone(), builds.baseline.version())).ok();
        Ok(ComparedCase {
            file: Some(file),
            new: BuildRuns::new(Some(new), RunMode::Search),
            baseline: BuildRuns::new(baseline, RunMode::Search),
        })
    }

    /// Loads a random scenario, with the commands that observe it.
    pub(super) fn random(file: ScenarioFile) -> Result<ComparedCase, Box<Rejected>> {
        let plan = trial::load(&probes::instrument(&file)?)?;
        Ok(ComparedCase {
            file: Some(file),
            new: BuildRuns::new(Some(plan.clone()), RunMode::Outcome),
            baseline: BuildRuns::new(Some(plan), RunMode::Outcome),
        })
    }

    pub(super) fn compares_outcomes(&self) -> bool {
        self.new.mode == RunMode::Outcome
    }

    pub(super) fn compares_replies(&self) -> bool {
        self.new.mode == RunMode::Replies
    }

    /// Loads a variant of this case. Returns `None` if it is invalid.
    pub(super) fn with_file(&self, file: ScenarioFile, builds: &BuildPair) -> Option<ComparedCase> {
        if self.compares_outcomes() {
            ComparedCase::random(file).ok()
        } else {
            ComparedCase::generated(file, builds).ok()
        }
    }

    /// Estimates the cost of each generated step, in milliseconds of one server's virtual time.
    pub(super) fn cost_per_step(&self) -> u64 {
        let (Some(file), Some(plan)) = (&self.file, &self.new.plan) else { return 0 };
        let mut time = STARTUP_COST;
        for planned in &plan.steps {
            if let Step::Wait(range) = planned.step {
                time = time + range.high;
            }
        }
        time.as_millis() * plan.nodes.len() as u64 / file.script.value.steps.len().max(1) as u64
    }
}

/// The runs of a scenario on one build. A run is identified by the offset of its seed from the
/// scenario's own.
#[derive(Debug)]
pub(super) struct BuildRuns {
    /// `None` if the scenario is invalid for the build's version.
    plan: Option<Plan>,
    mode: RunMode,
    pub(super) outcomes: BTreeMap<usize, RunOutcome>,
}

impl BuildRuns {
    fn new(plan: Option<Plan>, mode: RunMode) -> BuildRuns {
        BuildRuns { plan, mode, outcomes: BTreeMap::new() }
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
            return Ok(RunOutcome::from_symptom(FailureSymptom::Untestable(reason)));
        };
        build.run(&plan, self.mode, token)
    }

    /// Returns the outcome of a seed, and runs no other.
    pub(super) fn get_without_prefetch(
        &mut self,
        build: &Build,
        offset: usize,
        token: &CancellationToken,
    ) -> Result<&RunOutcome, Cancelled> {
        if !self.outcomes.contains_key(&offset) {
            let outcome = self.run(build, offset, token)?;
            self.outcomes.insert(offset, outcome);
        }
        Ok(&self.outcomes[&offset])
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
