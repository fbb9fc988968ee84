//! Tests a remedy against the shrunk counterexamples.

use crate::campaign::{Finding, Hit};
use crate::remedy::change::Remedy;
use crate::trial;
use crate::trial::experiment::{ABSENCE_SEEDS, Contrast, Experiment};
use sim_runner::runner::record::Ending;
use sim_scenario::plan::Plan;

/// The effect of a remedy on one counterexample.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CounterexampleTest {
    pub hit: Hit,
    pub first_seed: u64,
    pub contrast: Contrast,
    /// Whether the counterexample still fails with its own seed.
    pub replay_fails: bool,
}

impl CounterexampleTest {
    #[must_use]
    pub fn passes(&self) -> bool {
        !self.replay_fails && self.contrast.changed == 0
    }
}

/// A change that ends the first counterexample, but is not shown to keep the promises.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartialRemedy {
    pub remedy: Remedy,
    pub counterexamples: Vec<CounterexampleTest>,
}

pub(super) struct Counterexample<'a> {
    finding: &'a Finding,
    experiment: Experiment<'a>,
}

impl<'a> Counterexample<'a> {
    pub(super) fn of(finding: &'a Finding) -> Option<Counterexample<'a>> {
        let experiment =
            Experiment::new(trial::load(&finding.shrunk.file).ok()?, &finding.signature);
        Some(Counterexample { finding, experiment })
    }

    /// Returns true if the unchanged counterexample fails with one of the seeds that test a remedy.
    pub(super) fn recurs(&self) -> bool {
        self.experiment.fails_within(ABSENCE_SEEDS)
    }

    /// Replays the counterexample with a remedy. Returns `None` if it is then invalid, or does not
    /// reach its end.
    pub(super) fn fails_with(&self, remedy: &Remedy) -> Option<bool> {
        let changed = self.with(remedy)?;
        if trial::violates(&changed, &self.finding.signature) {
            return Some(true);
        }
        let plan = trial::promise::without_invariant_steps(&changed);
        (trial::judge(&plan).ending == Ending::Done).then_some(false)
    }

    /// Runs the counterexample with fresh seeds, without and with a remedy.
    pub(super) fn test(&self, remedy: &Remedy) -> Option<CounterexampleTest> {
        let changed = self.with(remedy)?;
        let contrast = self.experiment.compare(&changed);
        Some(CounterexampleTest {
            hit: self.finding.hit(),
            first_seed: self.experiment.first_seed(),
            contrast: self.experiment.extend(contrast, &changed, ABSENCE_SEEDS),
            replay_fails: trial::violates(&changed, &self.finding.signature),
        })
    }

    fn with(&self, remedy: &Remedy) -> Option<Plan> {
        trial::load(&remedy.applied_to(&self.finding.shrunk.file)).ok()
    }
}
