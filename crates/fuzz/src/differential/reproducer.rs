//! Builds the scenario file for a disagreement or a crash.

use std::fmt::Write as _;

use crate::differential::Campaign;
use crate::differential::compare::{
    Difference, FULL_TEST, QUICK_TEST, SequentialTest, Verdict, compare,
};
use crate::differential::outcome::{Fact, Moment};
use crate::differential::sides::{Abort, Reference, Sides};
use crate::differential::{expectation, probes};
use crate::shrink::shrink_while;
use sim_runner::runner::record::{Ending, Silence};
use sim_scenario::file::ScenarioFile;
use sim_scenario::located::Located;
use sim_store::rng::Seed;

/// The number of differences that a file's header lists, and that may supply its expectation.
const DIFFERENCES_MAX: usize = 4;
/// The number of seeds on which an expectation is tried.
const SEEDS_MAX: u64 = 16;

/// A scenario that shows a verdict.
#[derive(Debug, Clone, PartialEq)]
pub struct Reproducer {
    /// The verdict for this scenario, whose nodes and steps may differ from the generated one.
    pub verdict: Verdict,
    /// The steps that [`Moment::Step`] refers to.
    pub steps: Vec<String>,
    /// The contents of the scenario file.
    pub text: String,
    /// True if the file ends with an expectation that holds on the reference and fails on the model.
    pub has_expectation: bool,
}

impl Reproducer {
    pub(super) fn of(
        campaign: &Campaign<'_>,
        origin: Seed,
        case: ScenarioFile,
        verdict: &Verdict,
    ) -> Reproducer {
        let reference = campaign.reference;
        let shrunk = campaign.shrinks.then(|| shrink(&case, verdict, reference)).flatten();
        let (mut case, verdict) = shrunk.unwrap_or((case, verdict.clone()));
        case.title = Some(Located::new(format!("Random scenario {}", origin.0)));
        let steps = probes::lines(&case);
        let differences = verdict.differences().iter().take(DIFFERENCES_MAX);
        let asserting = (differences.filter(|_| verdict.is_failure()))
            .find_map(|difference| with_expectation(&case, difference, reference));
        let has_expectation = asserting.is_some();
        let file = asserting.unwrap_or_else(|| match &verdict {
            Verdict::Crash(seed, _) | Verdict::Error(seed, _) => aborting(&case, *seed, reference),
            _ => probes::runnable(&case, steps.clone()),
        });
        let mut reproducer = Reproducer { verdict, steps, text: String::new(), has_expectation };
        let sides = Sides::as_written(&file, reference).expect("the scenario has already run");
        let body = file.to_toml().expect("a scenario that was loaded can be written");
        reproducer.text = format!("{}\n{body}", reproducer.header(&sides));
        reproducer
    }

    /// Describes what a difference is about, such as `the role of 7003 at the end`.
    #[must_use]
    pub fn subject(&self, difference: &Difference) -> String {
        let fact = &difference.aspect.fact;
        let Moment::Step(index) = difference.aspect.moment else {
            return format!("{fact} at the end");
        };
        let step = self.steps[index..step_end(&self.steps, index)].join(" ");
        format!("{fact} {} `{step}`", if *fact == Fact::Reply { "to" } else { "in" })
    }

    fn header(&self, sides: &Sides<'_>) -> String {
        let (server, model) = (sides.reference_title(), sides.model_title());
        let mut text = format!("Found by `sim verify --random` with {server}.\n");
        if let Verdict::Crash(_, problem) | Verdict::Error(_, problem) = &self.verdict {
            let _ = writeln!(text, "{problem}\nReplay it with `sim run FILE --server PROGRAM`.");
        } else {
            let _ = writeln!(text, "The model of {model} differs from the server in:");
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

/// Returns the index after a step and the lines that are typed into it.
fn step_end(steps: &[String], index: usize) -> usize {
    index + 1 + steps[index + 1..].iter().take_while(|line| probes::is_input(line)).count()
}

fn with_seed(file: ScenarioFile, seed: Seed) -> ScenarioFile {
    ScenarioFile { seed: Some(Located::new(seed.0)), ..file }
}

/// Returns `case` with a seed for which `sim run --server` crashes or fails. The commands that read
/// the final state are only included if the script alone has no such seed.
fn aborting(case: &ScenarioFile, seed: Seed, reference: Reference<'_>) -> ScenarioFile {
    let probed = probes::instrument(case).expect("the scenario has already run");
    let with_abort = |file: ScenarioFile| {
        let sides = Sides::as_written(&file, reference).ok()?;
        let mut seeds = std::iter::once(seed).chain((1..=SEEDS_MAX).map(Seed));
        let seed = seeds.find(|&seed| sides.run_reference(seed, &mut Silence).is_err())?;
        Some(with_seed(file, seed))
    };
    let plain = probes::runnable(case, probes::lines(case));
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
            let crash = |case: &ScenarioFile| {
                let sides = Sides::of(case, reference).ok()?;
                let crash_with = |seed| match sides.run_reference(seed, &mut Silence) {
                    Err(Abort::Crash(crash)) => Some(Verdict::Crash(seed, crash)),
                    _ => None,
                };
                // Removing a step shifts the timing, so a race may need another seed.
                crash_with(*seed).or_else(|| crash_with(Seed(seed.0 + 1)))
            };
            let case = shrink_while(case, &|case| crash(case).is_some());
            crash(&case).map(|verdict| (case, verdict))
        }
        // Each candidate of a hang would take seconds, and a rare outcome would be lost.
        Verdict::Agrees | Verdict::Undecided(_) | Verdict::Error(..) => None,
    }
}

fn shrink_disagreement(
    case: &ScenarioFile,
    target: &Difference,
    reference: Reference<'_>,
) -> Option<(ScenarioFile, Verdict)> {
    let kind = target.aspect.fact.kind();
    let disagreement = |case: &ScenarioFile, test: &SequentialTest| {
        let sides = Sides::of(case, reference).ok()?;
        // A script that fails on both sides, for example with a pending `after`, cannot be given
        // an expectation.
        let is_complete = || sides.run_model(Seed(1), &mut Silence) == Ending::Done;
        let (verdict, _) = compare(&sides, test, &|fact| fact.kind() == kind);
        let disagrees = matches!(verdict, Verdict::Disagrees(_));
        (disagrees && (target.aspect.fact == Fact::Ending || is_complete())).then_some(verdict)
    };
    // The quick test sometimes accepts a difference that is due to chance. In that case, start
    // again with the full test.
    [&QUICK_TEST, &FULL_TEST].into_iter().find_map(|test| {
        let case = shrink_while(case, &|case| disagreement(case, test).is_some());
        disagreement(&case, &FULL_TEST).map(|verdict| (case, verdict))
    })
}

/// Returns `case` with an expectation, and a seed for which it passes only on the reference.
fn with_expectation(
    case: &ScenarioFile,
    difference: &Difference,
    reference: Reference<'_>,
) -> Option<ScenarioFile> {
    let mut steps = probes::lines(case);
    if let Moment::Step(index) = difference.aspect.moment {
        let is_reply = difference.aspect.fact == Fact::Reply;
        steps.truncate(if is_reply { step_end(&steps, index) } else { index });
    }
    expectation::candidates(difference).into_iter().find_map(|ending| {
        let file = probes::runnable(case, [steps.clone(), ending].concat());
        let sides = Sides::as_written(&file, reference).ok()?;
        let separates = |seed: &Seed| {
            sides.run_model(*seed, &mut Silence) != Ending::Done
                && matches!(sides.run_reference(*seed, &mut Silence), Ok(Ending::Done))
        };
        (1..=SEEDS_MAX).map(Seed).find(separates).map(|seed| with_seed(file, seed))
    })
}
