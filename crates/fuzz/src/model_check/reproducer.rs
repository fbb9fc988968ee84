//! Builds the scenario file for a disagreement or a crash.

use std::fmt::Write as _;

use crate::model_check::DifferentialCampaign;
use crate::model_check::compare::{
    Difference, FULL_TEST, QUICK_TEST, SequentialTest, Verdict, compare,
};
use crate::model_check::outcome::RunProperty;
use crate::model_check::scenario_pair::{Reference, ReferenceFailure, ScenarioPair};
use crate::model_check::{expectation, probes};
use crate::shrink::{ShrinkScope, shrink_while};
use sim_core::Seed;
use sim_runner::{Ending, Silence};
use sim_scenario::{Located, ScenarioFile};

/// The number of differences that a file's header lists, and that may supply its expectation.
const DIFFERENCES_MAX: usize = 4;
/// The number of seeds on which an expectation is tried.
const SEEDS_MAX: u64 = 16;

/// A scenario that shows a verdict.
#[derive(Debug, Clone, PartialEq)]
pub struct Reproducer {
    /// The verdict for this scenario, whose nodes and steps may differ from the generated one.
    pub verdict: Verdict,
    /// The steps that [`ScriptPoint::Step`](super::ScriptPoint::Step) refers to.
    steps: Vec<String>,
    /// The contents of the scenario file.
    pub text: String,
    /// True if the file ends with an expectation that holds on the reference and fails on the model.
    pub has_expectation: bool,
}

impl Reproducer {
    /// Builds a commented scenario file that reproduces `verdict`, shrinking `case` first if the
    /// campaign requests it. `origin` is the seed that generated `case`.
    pub(super) fn of(
        campaign: &DifferentialCampaign<'_>,
        origin: Seed,
        case: ScenarioFile,
        verdict: &Verdict,
    ) -> Reproducer {
        let reference = campaign.reference;
        let shrunk = if campaign.should_shrink { shrink(&case, verdict, reference) } else { None };
        let (mut case, verdict) = shrunk.unwrap_or((case, verdict.clone()));
        case.title.get_or_insert_with(|| Located::new(format!("Random scenario {}", origin.0)));
        let steps = probes::lines(&case);

        // Prefer a file that fails when it is run, through an expectation or an abort.
        let mut has_expectation = false;
        let failing_file = match &verdict {
            Verdict::Disagrees(differences) => {
                let file = differences
                    .iter()
                    .take(DIFFERENCES_MAX)
                    .find_map(|difference| with_expectation(&case, difference, reference));
                has_expectation = file.is_some();
                file
            }
            Verdict::Crash(seed, _) | Verdict::Error(seed, _) => {
                Some(with_aborting_seed(&case, *seed, reference))
            }
            Verdict::Agrees | Verdict::Undecided(_) => None,
        };
        let file = failing_file.unwrap_or_else(|| probes::runnable_scenario(&case, steps.clone()));

        let mut reproducer = Reproducer { verdict, steps, text: String::new(), has_expectation };
        let pair =
            ScenarioPair::as_written(&file, reference).expect("the scenario has already run");
        let body = file.to_toml().expect("a scenario that was loaded can be written");
        reproducer.text = format!("{}\n{body}", reproducer.header(&pair));
        reproducer
    }

    /// Describes what a difference is about, such as `the role of 7003 at the end`.
    #[must_use]
    pub(crate) fn subject(&self, difference: &Difference) -> String {
        difference.aspect.describe(&self.steps)
    }

    /// Returns the TOML comment that describes the finding and how to replay it.
    fn header(&self, pair: &ScenarioPair<'_>) -> String {
        let server = pair.reference_label();
        let model_title = pair.model_label();
        let mut text = format!("Found by `sim verify --random` with {server}.\n");
        if let Verdict::Crash(_, problem) | Verdict::Error(_, problem) = &self.verdict {
            let _ = writeln!(text, "{problem}\nReplay it with `sim run FILE --server PROGRAM`.");
        } else {
            let _ = writeln!(text, "The model of {model_title} differs from the server in:");
        }
        for difference in self.verdict.differences().iter().take(DIFFERENCES_MAX) {
            let Difference { reference, model, .. } = difference;
            let subject = self.subject(difference);
            let _ = writeln!(text, "- {subject}\n    server: {reference}\n    model:  {model}");
        }
        text += match (&self.verdict, self.has_expectation) {
            (_, true) => "`sim run FILE --server PROGRAM` passes, and `sim run FILE` fails.",
            (Verdict::Undecided(_), _) => "The difference is too rare to rule out chance.",
            (Verdict::Disagrees(_), _) => "No single expectation separates the two sides.",
            _ => "",
        };
        text.lines().flat_map(|line| ["# ", line, "\n"]).collect()
    }
}

fn with_seed(file: ScenarioFile, seed: Seed) -> ScenarioFile {
    ScenarioFile { seed: Some(Located::new(seed.0)), ..file }
}

/// Returns `case` with a seed for which `sim run --server` crashes or fails. The commands that read
/// the final state are only included if the script alone has no such seed.
fn with_aborting_seed(case: &ScenarioFile, seed: Seed, reference: Reference<'_>) -> ScenarioFile {
    let probed = probes::instrument(case).expect("the scenario has already run");
    let with_abort = |file: ScenarioFile| {
        let pair = ScenarioPair::as_written(&file, reference).ok()?;
        let mut seeds = std::iter::once(seed).chain((1..=SEEDS_MAX).map(Seed));
        let seed = seeds.find(|&seed| pair.run_reference(seed, &mut Silence).is_err())?;
        Some(with_seed(file, seed))
    };
    let plain = probes::runnable_scenario(case, probes::lines(case));
    with_abort(plain).or_else(|| with_abort(probed.clone())).unwrap_or(with_seed(probed, seed))
}

/// Returns a smaller scenario with the same kind of verdict, and the verdict for that scenario.
fn shrink(
    case: &ScenarioFile,
    verdict: &Verdict,
    reference: Reference<'_>,
) -> Option<(ScenarioFile, Verdict)> {
    match verdict {
        Verdict::Disagrees(differences) => {
            shrink_disagreement(case, differences.first()?, reference)
        }
        Verdict::Crash(seed, _) => {
            let (shrunk, _) = shrink_while(case, ShrinkScope::Script, usize::MAX, &|case| {
                reproduce_crash(case, *seed, reference).is_some()
            });
            let verdict = reproduce_crash(&shrunk, *seed, reference)?;
            Some((shrunk, verdict))
        }
        // Each candidate of a hang would take seconds, and a rare outcome would be lost.
        Verdict::Agrees | Verdict::Undecided(_) | Verdict::Error(..) => None,
    }
}

fn reproduce_crash(case: &ScenarioFile, seed: Seed, reference: Reference<'_>) -> Option<Verdict> {
    let pair = ScenarioPair::of(case, reference).ok()?;
    // Removing a step shifts the timing, so a race may need another seed.
    for attempt in 0..2 {
        let seed = Seed(seed.0 + attempt);
        if let Err(ReferenceFailure::Crash(crash)) = pair.run_reference(seed, &mut Silence) {
            return Some(Verdict::Crash(seed, crash));
        }
    }
    None
}

fn shrink_disagreement(
    case: &ScenarioFile,
    target: &Difference,
    reference: Reference<'_>,
) -> Option<(ScenarioFile, Verdict)> {
    let property = &target.aspect.fact;
    // The quick test sometimes accepts a difference that is due to chance. In that case, start
    // again with the full test.
    for test in [&QUICK_TEST, &FULL_TEST] {
        let (shrunk, _) = shrink_while(case, ShrinkScope::Script, usize::MAX, &|case| {
            reproduce_disagreement(case, property, test, reference).is_some()
        });
        if let Some(verdict) = reproduce_disagreement(&shrunk, property, &FULL_TEST, reference) {
            return Some((shrunk, verdict));
        }
    }
    None
}

/// Returns the verdict if the sides disagree about a fact of the same kind as `target`.
fn reproduce_disagreement(
    case: &ScenarioFile,
    target: &RunProperty,
    test: &SequentialTest,
    reference: Reference<'_>,
) -> Option<Verdict> {
    let pair = ScenarioPair::of(case, reference).ok()?;
    let (verdict, _) = compare(&pair, test, &|property| property.kind() == target.kind());
    if !matches!(verdict, Verdict::Disagrees(_)) {
        return None;
    }

    // A script that fails on both sides, for example with a pending `after`, cannot be given an
    // expectation.
    if *target != RunProperty::RunEnding && pair.run_model(Seed(1), &mut Silence) != Ending::Done {
        return None;
    }
    Some(verdict)
}

/// Returns `case` with an expectation, and a seed for which it passes only on the reference.
fn with_expectation(
    case: &ScenarioFile,
    difference: &Difference,
    reference: Reference<'_>,
) -> Option<ScenarioFile> {
    let expected = difference.typical_value();
    let mut model_values = difference.model.0.iter().filter_map(|(value, _)| value.as_deref());
    let unexpected = model_values.find(|&value| Some(value) != expected);

    for file in expectation::scenarios(case, &difference.aspect, expected, unexpected) {
        let Ok(pair) = ScenarioPair::as_written(&file, reference) else { continue };
        for seed in (1..=SEEDS_MAX).map(Seed) {
            let model_fails = pair.run_model(seed, &mut Silence) != Ending::Done;
            if model_fails && matches!(pair.run_reference(seed, &mut Silence), Ok(Ending::Done)) {
                return Some(with_seed(file, seed));
            }
        }
    }
    None
}
