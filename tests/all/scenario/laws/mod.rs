//! Checks the six laws of `docs/internals/pasted-commands.md` on random scripts.
//!
//! A law relates two scenarios, so it needs no expected transcript. Most cases only compare the
//! loaded plans, which is cheap. The slow tests also run a smaller sample.

mod commands;
mod declaration;
mod generate;
mod looking;
mod meaning;
mod outcome;
mod paste;
mod prefix;
mod setup;
mod shell;
mod spelling;

use std::collections::BTreeMap;
use std::fmt::{Debug, Display, Write as _};

use rayon::prelude::*;
use sim_core::{RngPurpose, Seed, SmallRngStream};
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::Plan;

use crate::support::fault_steps::pick;
use crate::support::size::{extended, scaled};
use setup::Setup;

/// The number of violations that a failing test shrinks.
const SHRUNK_MAX: usize = 40;

struct Random(SmallRngStream);

impl Random {
    fn new(seed: u64) -> Random {
        Random(Seed(seed).small_stream(RngPurpose::Fault, 0, 0))
    }

    fn below(&mut self, bound: usize) -> usize {
        self.0.below(bound as u32) as usize
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        pick(&mut self.0, choices)
    }
}

/// The two scenarios that a law relates. The law only applies if the original is valid.
#[derive(Clone)]
struct Case {
    original: Setup,
    variant: Setup,
    parts: Vec<Part>,
}

/// Corresponding lines of the two scripts.
#[derive(Clone)]
struct Part {
    original: Vec<String>,
    variant: Vec<String>,
}

impl Part {
    fn shared(lines: Vec<String>) -> Part {
        Part { original: lines.clone(), variant: lines }
    }
}

impl Case {
    fn on(setup: Setup, parts: Vec<Part>) -> Case {
        Case { original: setup, variant: setup, parts }
    }

    fn original_lines(&self) -> Vec<String> {
        self.parts.iter().flat_map(|part| part.original.clone()).collect()
    }

    fn variant_lines(&self) -> Vec<String> {
        self.parts.iter().flat_map(|part| part.variant.clone()).collect()
    }

    fn original_text(&self) -> String {
        self.original.scenario(&self.original_lines())
    }

    fn variant_text(&self) -> String {
        self.variant.scenario(&self.variant_lines())
    }

    fn original_plan(&self) -> Result<Plan, Exception> {
        load(&self.original_text()).map_err(|rejected| inapplicable(&rejected))
    }

    fn variant_plan(&self) -> Result<Plan, Exception> {
        load(&self.variant_text()).map_err(|rejected| refusal("the variant", &rejected))
    }

    /// Returns the cases that lack one part, or one difference.
    fn reductions(&self) -> Vec<Case> {
        let mut cases = Vec::new();
        for (index, part) in self.parts.iter().enumerate().rev() {
            let mut shorter = self.clone();
            shorter.parts.remove(index);
            cases.push(shorter);

            if part.original != part.variant && !part.original.is_empty() {
                let mut closer = self.clone();
                closer.parts[index] = Part::shared(part.original.clone());
                cases.push(closer);
            }
        }
        cases
    }
}

fn load(text: &str) -> Result<Plan, Box<Rejected>> {
    sim_scenario::load("a.toml", text.as_bytes(), &[])
}

/// The reason why a case does not confirm its law.
enum Exception {
    Inapplicable(String),
    /// Shrinking preserves the symptom, and the report has one example of each.
    Violation {
        symptom: String,
        detail: String,
    },
}

type Verdict = Result<(), Exception>;

fn inapplicable(reason: &dyn Display) -> Exception {
    Exception::Inapplicable(reason.to_string())
}

fn violation(symptom: &str, detail: String) -> Exception {
    Exception::Violation { symptom: symptom.to_owned(), detail }
}

fn refusal(subject: &str, rejected: &Rejected) -> Exception {
    let message = &rejected.diagnostics[0].message;
    let unquoted: Vec<&str> = message.split('`').step_by(2).collect();
    violation(&format!("{subject} is refused: {}", unquoted.join("…")), rejected.to_string())
}

fn require_equal<T: PartialEq + Debug>(symptom: &str, expected: &T, actual: &T) -> Verdict {
    if expected == actual {
        return Ok(());
    }
    Err(violation(symptom, format!("expected {expected:?}\n   found {actual:?}")))
}

/// A number of cases in a debug build, in an optimised build, and in `.ci/run extended`.
struct Sample(u64, u64, u64);

/// The sample of a check that only loads scenarios.
const LOADED: Sample = Sample(20, 200, 5_000);
/// The sample of a check that runs them.
const RUN: Sample = Sample(3, 10, 500);

/// Asserts that no case violates a law, and that it applies to `percent` of them.
#[track_caller]
fn check(
    Sample(debug, optimised, large): Sample,
    percent: usize,
    generate: fn(&mut Random) -> Case,
    law: fn(&Case) -> Verdict,
) {
    let first = variable("FIRST_SEED").unwrap_or(0);
    let count = variable("LAW_CASES").unwrap_or(extended(scaled(debug, optimised), large));
    let seeds = first..first + count;
    let case_of = |seed| generate(&mut Random::new(seed));
    let verdicts: Vec<_> = seeds.into_par_iter().map(|seed| (seed, law(&case_of(seed)))).collect();

    let mut reasons = Vec::new();
    let mut violations: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for (seed, verdict) in &verdicts {
        match verdict {
            Ok(()) => {}
            Err(Exception::Inapplicable(reason)) => reasons.push(format!("seed {seed}: {reason}")),
            Err(Exception::Violation { symptom, .. }) => {
                violations.entry(symptom).or_default().push(*seed);
            }
        }
    }

    let total = verdicts.len();
    let mut report = String::new();
    for (symptom, seeds) in &violations {
        let candidates = seeds.iter().take(SHRUNK_MAX.div_ceil(violations.len()));
        let shrunk = candidates.map(|&seed| (seed, shrink(case_of(seed), law, symptom)));
        let (seed, case) = shrunk.min_by_key(|(_, case)| case.variant_text().len()).unwrap();
        let Err(Exception::Violation { detail, .. }) = law(&case) else { unreachable!() };

        writeln!(report, "=== {symptom}: {} of {total} cases", seeds.len()).unwrap();
        writeln!(report, "FIRST_SEED={seed}\n{detail}").unwrap();
        writeln!(report, "--- original\n{}", case.original_text()).unwrap();
        writeln!(report, "--- variant\n{}", case.variant_text()).unwrap();
    }
    println!("{} of {total} cases are inapplicable:\n{}", reasons.len(), reasons.join("\n"));
    assert!(violations.is_empty(), "\n{report}");

    // A small sample can miss the share by chance.
    let required = (total * percent / 100).saturating_sub(2).max(1);
    assert!(total - reasons.len() >= required, "the law applies to fewer than {required} cases");
}

#[expect(clippy::disallowed_methods, reason = "the variables only select the sample")]
fn variable(name: &str) -> Option<u64> {
    Some(std::env::var(name).ok()?.parse().unwrap())
}

fn shrink(mut case: Case, law: fn(&Case) -> Verdict, kept: &str) -> Case {
    let has_symptom = |case: &Case| matches!(law(case), Err(Exception::Violation { symptom, .. }) if symptom == kept);
    while let Some(reduced) = case.reductions().into_iter().find(has_symptom) {
        case = reduced;
    }
    case
}
