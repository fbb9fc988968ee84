//! Writes findings as replayable scenario files.

use crate::fuzz::Signature;
use crate::fuzz::campaign::Finding;
use crate::fuzz::trial;
use crate::report::fuzz::explanation::ViolationExplanation;
use crate::report::fuzz::origin;
use sim_scenario::file::ScenarioFile;

/// The contents of the files in a finding's directory.
#[derive(Debug)]
pub struct Replay {
    /// The shrunk scenario, with a comment header that explains the finding.
    pub scenario: String,
    pub timeline: String,
}

/// Serialises a test case as TOML.
#[must_use]
pub fn text(file: &ScenarioFile) -> String {
    // Serialisation only fails on duplicate directives, which test cases never have.
    file.to_toml().unwrap_or_default()
}

fn explain(file: &ScenarioFile, broken: &Signature) -> ViolationExplanation {
    trial::load(file).map(|plan| ViolationExplanation::of(&plan, broken)).unwrap_or_default()
}

/// Serialises a failing test case with a comment header that explains the violation.
#[must_use]
pub fn annotated(file: &ScenarioFile, broken: &Signature) -> String {
    header(broken, &explain(file, broken)) + &text(file)
}

/// Returns comment lines that state the invariant, the violation and the events that led to it.
fn header(broken: &Signature, explanation: &ViolationExplanation) -> String {
    let invariant = broken.invariant;
    let mut header = format!("# {invariant}: {}.\n", invariant.description());
    header.push_str(&format!("# Violation: {}.\n", broken.way));
    for line in explanation.why.lines() {
        header.push_str(&format!("#   {line}\n"));
    }
    header
}

/// Renders the files for a finding whose signature occurred in `hits` out of `plans` test cases.
#[must_use]
pub fn explained(finding: &Finding, (hits, plans): (u64, u64)) -> Replay {
    let file = &finding.shrunk.file;
    let explanation = explain(file, &finding.signature);
    let mut scenario = header(&finding.signature, &explanation);
    let seed = finding.seed.0;
    scenario.push_str(&format!(
        "# Found in {hits} of {plans} test cases. Shrunk from seed {seed} (first.toml).\n"
    ));
    for line in origin(finding) {
        let (first, rest) = line.split_at(1);
        scenario.push_str(&format!("# {}{rest}.\n", first.to_uppercase()));
    }
    scenario.push_str(&text(file));
    Replay { scenario, timeline: explanation.timeline }
}
