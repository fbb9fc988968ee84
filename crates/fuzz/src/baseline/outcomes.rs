//! Compares the outcomes of a random scenario on the two builds.
//!
//! Two runs can differ in hundreds of values by chance. A few seeds therefore select one
//! [`ObservedDifference`], and only that one is tested, with other seeds.

use crate::baseline::build::{BuildPair, Cancelled, RunMode};
use crate::baseline::case::ComparedCase;
use crate::baseline::failed_case::SymptomTest;
use crate::baseline::observation::ObservedDifference;
use crate::baseline::symptom::FailureSymptom;
use crate::model_check::{ScriptPoint, expectation, probes, timing};
use crate::trial;
use sim_runner::cancellation::CancellationToken;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::{Located, ScenarioFile};

/// For each selecting seed after the first, the number of runs by which the new build must lead.
pub(super) const REQUIRED_MARGINS: [i32; 2] = [1, 2];
/// The numbers of expectations and of seeds that are tried for a reproducer.
const EXPECTATIONS_MAX: usize = 3;
const SEEDS_MAX: u64 = 3;

impl ComparedCase {
    /// Returns the test for the observation that separates the builds best, if one recurs. `kind`
    /// restricts the choice.
    pub(super) fn select_observation(
        &mut self,
        kind: Option<&str>,
        builds: &BuildPair,
        token: &CancellationToken,
    ) -> Result<Option<SymptomTest>, Cancelled> {
        let differences = self.observations(kind, builds, token)?;
        let mut leads: Vec<(FailureSymptom, i32)> =
            differences.into_iter().map(|found| (FailureSymptom::Outcome(found), 1)).collect();

        for (offset, required) in (1..).zip(REQUIRED_MARGINS) {
            if leads.is_empty() {
                return Ok(None);
            }
            let new = self.new.get_without_prefetch(&builds.new, offset, token)?;
            let baseline = self.baseline.get_without_prefetch(&builds.baseline, offset, token)?;
            for (symptom, lead) in &mut leads {
                *lead +=
                    i32::from(new.has_symptom(symptom)) - i32::from(baseline.has_symptom(symptom));
            }
            leads.retain(|&(_, lead)| lead >= required);
        }

        let best = leads.into_iter().rev().max_by_key(|&(_, lead)| lead);
        Ok(best.map(|(symptom, _)| SymptomTest {
            skipped_seeds: REQUIRED_MARGINS.len(),
            ..SymptomTest::new(symptom)
        }))
    }

    /// Returns the differences between the two runs with the scenario's own seed.
    fn observations(
        &mut self,
        kind: Option<&str>,
        builds: &BuildPair,
        token: &CancellationToken,
    ) -> Result<Vec<ObservedDifference>, Cancelled> {
        let (Some(file), Some(plan)) = (&self.file, self.new.plan_at(0)) else {
            return Ok(Vec::new());
        };
        let new = &self.new.get(&builds.new, 0, token)?.observed;
        let baseline = &self.baseline.get(&builds.baseline, 0, token)?.observed;
        let (Some(new), Some(baseline)) = (new, baseline) else { return Ok(Vec::new()) };

        let mut found = ObservedDifference::between(
            new,
            baseline,
            &probes::lines(file),
            timing::tolerance(&plan),
        );
        found.retain(|difference| kind.is_none_or(|kind| kind == difference.kind()));
        Ok(found)
    }
}

/// Returns `case` without the steps after an observation, which cannot affect it.
pub(super) fn truncate_after(case: &ScenarioFile, difference: &ObservedDifference) -> ScenarioFile {
    let mut shorter = case.clone();
    let steps = probes::lines(case);
    if let ObservedDifference::Value { aspect, .. } = difference
        && let ScriptPoint::Step(index) = aspect.point
        && !steps[index].contains(probes::BLOCKING_COMMAND)
    {
        shorter.script.value.steps.truncate(probes::step_end(&steps, index));
    }
    shorter
}

/// Returns `case` with an expectation that passes on the baseline, and its error on the new build.
pub(super) fn with_expectation(
    case: &ScenarioFile,
    difference: &ObservedDifference,
    builds: &BuildPair,
    token: &CancellationToken,
) -> Option<(ScenarioFile, Diagnostic)> {
    let ObservedDifference::Value { aspect, new, baseline, .. } = difference else { return None };
    let files = expectation::scenarios(case, aspect, baseline.as_deref(), new.as_deref());
    for seed in 1..=SEEDS_MAX {
        for file in files.iter().take(EXPECTATIONS_MAX) {
            let file = ScenarioFile { seed: Some(Located::new(seed)), ..file.clone() };
            let Ok(plan) = trial::load(&file) else { continue };
            let new = builds.new.run(&plan, RunMode::AsWritten, token).ok()?;
            let Some(failure) = new.failure else { continue };
            let baseline = builds.baseline.run(&plan, RunMode::AsWritten, token).ok()?;
            if baseline.abort_reason().is_none() {
                return Some((file, failure));
            }
        }
    }
    None
}

/// Returns `case` with the command that prints the observed value, unless the script has it.
pub(super) fn with_probe(case: &ScenarioFile, difference: &ObservedDifference) -> ScenarioFile {
    let mut steps = probes::lines(case);
    match difference {
        ObservedDifference::Value { aspect, .. } if aspect.point == ScriptPoint::End => {
            steps.extend(probes::probe_step(&aspect.fact))
        }
        ObservedDifference::Value { .. } => {}
        ObservedDifference::Time { .. } => steps.push("log all | grep -i fail".to_owned()),
    }
    probes::runnable_scenario(case, steps)
}
