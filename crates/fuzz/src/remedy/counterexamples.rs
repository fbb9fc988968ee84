//! Tests a remedy against the shrunk counterexamples.

use crate::campaign::{Campaign, FailingCase, Finding};
use crate::exhaustive::domains::name_in_faults;
use crate::trial;
use crate::trial::experiment::{Experiment, PairedFailures, SEEDS_TO_CONFIRM_FIX};
use sim_analysis::domains::FailureDomain;
use sim_analysis::remedy::Remedy;
use sim_runner::Ending;
use sim_scenario::plan::Plan;

/// The effect of a remedy on one counterexample.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CounterexampleTest {
    pub(crate) case: FailingCase,
    pub(crate) first_seed: u64,
    pub(crate) failures: PairedFailures,
    /// Whether the counterexample still fails with its own seed.
    pub(crate) replay_fails: bool,
}

impl CounterexampleTest {
    #[must_use]
    pub(crate) fn passes(&self) -> bool {
        !self.replay_fails && self.failures.changed == 0
    }
}

/// A change that ends the first counterexample, but is not shown to keep the promises.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartialRemedy {
    pub(crate) remedy: Remedy,
    pub(crate) counterexamples: Vec<CounterexampleTest>,
}

pub(super) struct Counterexample<'a> {
    finding: &'a Finding,
    /// The domain that the test case loses, in a search of failure domains.
    domain: Option<&'a FailureDomain>,
    experiment: Experiment<'a>,
}

impl<'a> Counterexample<'a> {
    pub(super) fn of(finding: &'a Finding, campaign: &'a Campaign) -> Option<Counterexample<'a>> {
        let experiment =
            Experiment::new(trial::load(&finding.shrunk.file).ok()?, &finding.signature);
        let survival = campaign.profile.survival();
        let domain = survival.and_then(|search| search.domain(search.loss(finding.seed)));
        Some(Counterexample { finding, domain, experiment })
    }

    /// Returns true if the unchanged counterexample fails with one of the seeds that test a remedy.
    pub(super) fn recurs(&self) -> bool {
        self.experiment.fails_within(SEEDS_TO_CONFIRM_FIX)
    }

    /// Replays the counterexample with a remedy. Returns `None` if it is then invalid, or does not
    /// reach its end.
    pub(super) fn fails_with(&self, remedy: &Remedy) -> Option<bool> {
        let changed = self.plan_with_remedy(remedy)?;
        if trial::violates(&changed, &self.finding.signature) {
            return Some(true);
        }
        let plan = trial::promise::without_invariant_steps(&changed);
        (trial::run_case(&plan).ending == Ending::Done).then_some(false)
    }

    /// Runs the counterexample with fresh seeds, without and with a remedy.
    pub(super) fn test(&self, remedy: &Remedy) -> Option<CounterexampleTest> {
        let changed = self.plan_with_remedy(remedy)?;
        let failures = self.experiment.compare(&changed);
        Some(CounterexampleTest {
            case: self.finding.failing_case(),
            first_seed: self.experiment.first_seed(),
            failures: self.experiment.extend(failures, &changed, SEEDS_TO_CONFIRM_FIX),
            replay_fails: trial::violates(&changed, &self.finding.signature),
        })
    }

    /// Like [`Counterexample::test`] for a remedy with which the replay passes, but gives up at the
    /// first fresh seed that fails.
    pub(super) fn confirm(&self, remedy: &Remedy) -> Option<CounterexampleTest> {
        let changed = self.plan_with_remedy(remedy)?;
        let failures = self.experiment.compare_fix(&changed)?;
        Some(CounterexampleTest {
            case: self.finding.failing_case(),
            first_seed: self.experiment.first_seed(),
            failures: self.experiment.extend_fix(failures, &changed, SEEDS_TO_CONFIRM_FIX)?,
            replay_fails: false,
        })
    }

    fn plan_with_remedy(&self, remedy: &Remedy) -> Option<Plan> {
        let mut file = self.finding.shrunk.file.clone();
        if let Some(domain) = self.domain.filter(|_| remedy.changes_placement()) {
            let is_fault = |_, line: &str| line.starts_with("after ");
            file = name_in_faults(domain, &file, &trial::load(&file).ok()?, is_fault);
        }
        trial::load(&remedy.applied_to(&file)).ok()
    }
}
