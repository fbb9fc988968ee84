//! Writes findings as replayable scenario files.

use crate::Signature;
use crate::campaign::Finding;
use crate::causes::{Evidence, EvidenceDepth};
use crate::report::ReplayCache;
use crate::report::explanation::ViolationExplanation;
use crate::report::harm::harm_sentence;
use crate::report::layout::printable;
use crate::report::origin::origin;
use crate::shrink::Shrunk;

use sim_scenario::file::ScenarioFile;
use sim_store::rng::Seed;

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

/// Serialises a failing test case with a comment header that explains the violation.
#[must_use]
pub fn annotated(file: &ScenarioFile, broken: &Signature) -> String {
    header(broken, &ViolationExplanation::of(file, broken)) + &text(file)
}

/// Like [`annotated`], but also states the harm, and runs the experiments on the cause.
#[must_use]
pub fn diagnosed(shrunk: &Shrunk, broken: &Signature) -> String {
    let mut finding = Finding::new(broken, Seed(0), shrunk);
    let replays = ReplayCache::default();
    if finding.occurs_in_model()
        && let Some(evidence) = Evidence::gather(&shrunk.file, broken, EvidenceDepth::Full)
    {
        replays.attach(&mut finding, evidence);
    }
    header(broken, &ViolationExplanation::of_shrunk(shrunk, broken))
        + &diagnosis(&finding, &replays)
        + &text(&shrunk.file)
}

/// Like [`annotated`], but also works for a finding on a real server.
pub(super) fn annotated_finding(finding: &Finding) -> String {
    let Finding { shrunk, signature, .. } = finding;
    header(signature, &ViolationExplanation::of_shrunk(shrunk, signature)) + &text(&shrunk.file)
}

/// Returns comment lines that state the harm, the experiments and the cause.
fn diagnosis(finding: &Finding, replays: &ReplayCache) -> String {
    let sentences = harm_sentence(finding, replays).into_iter().chain(origin(finding, replays));
    sentences.map(|sentence| format!("# {}\n", printable(&sentence))).collect()
}

/// Returns comment lines that state the invariant, the violation and the events that led to it.
fn header(broken: &Signature, explanation: &ViolationExplanation) -> String {
    let invariant = broken.invariant;
    let mut header = format!("# {invariant}: {}.\n", invariant.description());
    header.push_str(&format!("# Violation: {}.\n", broken.message()));
    for line in explanation.why.lines() {
        header.push_str(&format!("#   {line}\n"));
    }
    header
}

/// Renders the files for a finding whose signature occurred in `hits` out of `plans` test cases.
#[must_use]
pub fn explained(finding: &Finding, (hits, cases): (u64, u64)) -> Replay {
    explained_with(finding, (hits, cases), true, &ReplayCache::default())
}

/// Like [`explained`], but reuses the runs in `replays`. `has_unshrunk` is false if no
/// `first.toml` accompanies the files.
#[must_use]
pub fn explained_with(
    finding: &Finding,
    (hits, cases): (u64, u64),
    has_unshrunk: bool,
    replays: &ReplayCache,
) -> Replay {
    let file = &finding.shrunk.file;
    let explanation = ViolationExplanation::of_shrunk(&finding.shrunk, &finding.signature);
    let mut scenario = header(&finding.signature, &explanation);
    if !finding.is_script() {
        let unshrunk = if has_unshrunk { " (first.toml)" } else { "" };
        scenario.push_str(&format!(
            "# This kind of violation, from any cause, occurred in {hits} of {cases} test cases.\n\
             # Shrunk from seed {}{unshrunk}.\n",
            finding.seed.0
        ));
    }
    scenario.push_str(&diagnosis(finding, replays));
    scenario.push_str(&text(file));
    Replay { scenario, timeline: explanation.timeline }
}
