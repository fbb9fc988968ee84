//! Turns a confirmed difference into a short scenario that `sim run` replays.

use crate::baseline::build::{BuildPair, Cancelled, RunMode};
use crate::baseline::case::ComparedCase;
use crate::baseline::failed_case::{FailedCase, SeedCounts, SymptomStatus, SymptomTest};
use crate::baseline::observation::ObservedDifference;
use crate::baseline::outcomes;
use crate::baseline::sequential::{self, TestEffort};
use crate::baseline::symptom::FailureSymptom;
use crate::model_check::probes;
use crate::shrink::{ShrinkScope, focused_on, shrink_while};
use crate::trial;
use sim_runner::cancellation::CancellationToken;
use sim_scenario::ScenarioFile;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;

const CANDIDATES_MAX: usize = 40;

/// A scenario that fails on the new build, and less often or never on the baseline.
#[derive(Debug)]
pub struct Regression {
    pub(crate) plan: Plan,
    /// The source of `plan`, unless it belongs to the suite.
    pub file: Option<ScenarioFile>,
    pub(crate) is_shrunk: bool,
    pub(crate) symptom: FailureSymptom,
    /// The runs of this scenario, which do not include those before shrinking.
    pub(crate) counts: SeedCounts,
    /// The error that the replay prints. A hang has none, and neither has a violation that the
    /// script does not check.
    pub(crate) failure: Option<Diagnostic>,
}

impl FailedCase {
    /// Returns a confirmed case as it is. Returns `None` if a complete run does not fail.
    #[must_use]
    pub(crate) fn to_regression(
        &self,
        builds: &BuildPair,
        token: &CancellationToken,
    ) -> Option<Regression> {
        replay(&self.case, self.primary_test(), builds, token)
    }

    /// Shrinks a confirmed test case until `shrink_token` is cancelled, and rechecks the result with
    /// fresh seeds. Returns `None` if that yields no smaller regression.
    #[must_use]
    pub(crate) fn shrink_to_regression(
        &self,
        builds: &BuildPair,
        shrink_token: &CancellationToken,
        token: &CancellationToken,
    ) -> Option<Regression> {
        let original = self.case.file.as_ref()?;
        let confirmed = self.primary_test();
        let scope = if self.case.compares_outcomes() {
            ShrinkScope::Script
        } else {
            confirmed.symptom.signature().map_or(ShrinkScope::Schedule, ShrinkScope::of)
        };
        let start = match &confirmed.symptom {
            FailureSymptom::Outcome(difference) => outcomes::truncate_after(original, difference),
            _ => original.clone(),
        };
        let (file, _) = shrink_while(&start, scope, CANDIDATES_MAX, &|candidate| {
            let Some(case) = self.case.with_file(candidate.clone(), builds) else { return false };
            still_differs(case, confirmed, builds, shrink_token).unwrap_or(false)
        });
        if file == *original {
            return None;
        }

        // Shrinking selects for a difference with its own seeds, so it can end at a shared race.
        let mut case = self.case.with_file(file, builds)?;
        let test = match &confirmed.symptom {
            FailureSymptom::Outcome(difference) => {
                case.select_observation(Some(difference.kind()), builds, token).ok()??
            }
            symptom => SymptomTest::new(symptom.clone()),
        };
        let mut recheck = SymptomTest {
            required_evidence: sequential::WEAK_EVIDENCE_THRESHOLD,
            is_new_crash: confirmed.is_new_crash,
            skipped_seeds: confirmed.counts.new_runs.max(confirmed.counts.baseline_runs),
            ..test
        };
        recheck.resume(&mut case, builds, TestEffort::Thorough, token).ok()?;
        if recheck.status != SymptomStatus::Confirmed {
            return None;
        }
        Some(Regression { is_shrunk: true, ..replay(&case, &recheck, builds, token)? })
    }
}

fn still_differs(
    mut case: ComparedCase,
    test: &SymptomTest,
    builds: &BuildPair,
    token: &CancellationToken,
) -> Result<bool, Cancelled> {
    if let FailureSymptom::Outcome(difference) = &test.symptom {
        return Ok(case.select_observation(Some(difference.kind()), builds, token)?.is_some());
    }

    // A second seed keeps a reliable failure from shrinking to a race.
    let seeds = if test.counts.new_failures == test.counts.new_runs { 2 } else { 1 };
    for offset in 0..seeds {
        if !case.new.run(&builds.new, offset, token)?.has_symptom(&test.symptom) {
            return Ok(false);
        }
    }

    let baseline = case.baseline.run(&builds.baseline, 0, token)?;
    Ok(!baseline.shares_symptom(&test.symptom) && baseline.abort_reason().is_none())
}

/// Runs the scenario as the replay command will. The runs of a search may have ended early.
fn replay(
    case: &ComparedCase,
    test: &SymptomTest,
    builds: &BuildPair,
    token: &CancellationToken,
) -> Option<Regression> {
    if let FailureSymptom::Outcome(difference) = &test.symptom {
        return with_outcome(case.file.as_ref()?, difference, test, builds, token);
    }

    let mut file = case.file.clone();
    let mut plan = case.new.plan_at(0)?;
    if case.compares_outcomes() {
        file = probes::instrument(&file?).ok();
    } else if let Some(file) = &mut file
        && let Some(target) = test.symptom.signature()
    {
        *file = focused_on(file, target);
        plan = trial::load(file).ok()?;
    }

    // A violation appears as the failure of the step that checks it, if the script has one.
    let mode = if case.compares_replies() { RunMode::Replies } else { RunMode::AsWritten };
    let outcome = builds.new.run(&plan, mode, token).ok()?;
    if outcome.failure.is_none() && !outcome.has_symptom(&test.symptom) {
        return None;
    }
    Some(Regression {
        plan,
        file,
        is_shrunk: false,
        symptom: test.symptom.clone(),
        counts: test.counts,
        failure: outcome.failure,
    })
}

/// Returns a scenario that asserts the baseline's outcome if possible, or else prints the outcome.
fn with_outcome(
    case: &ScenarioFile,
    difference: &ObservedDifference,
    test: &SymptomTest,
    builds: &BuildPair,
    token: &CancellationToken,
) -> Option<Regression> {
    let (file, failure) = match outcomes::with_expectation(case, difference, builds, token) {
        Some((file, failure)) => (file, Some(failure)),
        None => (outcomes::with_probe(case, difference), None),
    };
    Some(Regression {
        plan: trial::load(&file).ok()?,
        file: Some(file),
        is_shrunk: false,
        symptom: test.symptom.clone(),
        counts: test.counts,
        failure,
    })
}
