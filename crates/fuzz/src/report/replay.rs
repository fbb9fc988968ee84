//! Writes findings as replayable scenario files.

use crate::Signature;
use crate::campaign::Finding;
use crate::causes::{EvidenceDepth, ExperimentResults};
use crate::report::ReplayCache;
use crate::report::explanation::ViolationExplanation;
use crate::report::harm::harm_sentence;
use crate::report::layout::escape_control_chars;
use crate::report::origin::describe_origin;
use crate::shrink::ShrunkCase;

use sim_core::Seed;
use sim_scenario::ScenarioFile;

/// The contents of the files in a finding's directory.
#[derive(Debug)]
pub(crate) struct FindingFiles {
    /// The shrunk scenario, with a comment header that explains the finding.
    pub(crate) scenario: String,
    pub(crate) timeline: String,
}

/// Serialises a test case as TOML.
#[must_use]
pub fn text(file: &ScenarioFile) -> String {
    // Serialisation only fails on duplicate directives, which test cases never have.
    file.to_toml().unwrap_or_default()
}

/// Serialises a failing test case with a comment header that explains the violation.
#[must_use]
pub fn annotated_scenario(file: &ScenarioFile, target: &Signature) -> String {
    header(target, &ViolationExplanation::of(file, target)) + &text(file)
}

/// Like [`annotated_scenario`], but also states the harm, and runs the experiments on the cause.
#[must_use]
pub fn diagnosed_scenario(shrunk: &ShrunkCase, target: &Signature) -> String {
    let mut finding = Finding::new(target, Seed(0), shrunk);
    let replays = ReplayCache::default();
    if finding.occurs_in_model()
        && let Some(results) = ExperimentResults::gather(&shrunk.file, target, EvidenceDepth::Full)
    {
        replays.attach_evidence(&mut finding, results);
    }
    header(target, &ViolationExplanation::of_shrunk(shrunk, target))
        + &diagnosis(&finding, &replays)
        + &text(&shrunk.file)
}

/// Like [`annotated_scenario`], but also works for a finding on a real server.
pub(super) fn annotated_finding(finding: &Finding) -> String {
    let Finding { shrunk, signature, .. } = finding;
    header(signature, &ViolationExplanation::of_shrunk(shrunk, signature)) + &text(&shrunk.file)
}

/// Returns comment lines that state the harm, the experiments and the cause.
fn diagnosis(finding: &Finding, replays: &ReplayCache) -> String {
    let sentences =
        harm_sentence(finding, replays).into_iter().chain(describe_origin(finding, replays));
    sentences.map(|sentence| format!("# {}\n", escape_control_chars(&sentence))).collect()
}

/// Returns comment lines that state the invariant, the violation and the events that led to it.
fn header(target: &Signature, explanation: &ViolationExplanation) -> String {
    let invariant = target.invariant;
    let mut header = format!("# {invariant}: {}.\n", invariant.description());
    header.push_str(&format!("# Violation: {}.\n", target.message()));
    for line in explanation.why_output.lines() {
        header.push_str(&format!("#   {line}\n"));
    }
    header
}

/// Renders the files for a finding whose signature occurred in `failing_cases` out of `cases` test
/// cases. `has_unshrunk` is false if no `first.toml` accompanies the files.
#[must_use]
pub(crate) fn render_finding_files(
    finding: &Finding,
    (failing_cases, cases): (u64, u64),
    has_unshrunk: bool,
    replays: &ReplayCache,
) -> FindingFiles {
    let file = &finding.shrunk.file;
    let explanation = ViolationExplanation::of_shrunk(&finding.shrunk, &finding.signature);
    let mut scenario = header(&finding.signature, &explanation);
    if !finding.is_from_script() {
        let unshrunk = if has_unshrunk { " (first.toml)" } else { "" };
        scenario.push_str(&format!(
            "# This kind of violation, from any cause, occurred in {failing_cases} of {cases} test cases.\n\
             # Shrunk from seed {}{unshrunk}.\n",
            finding.seed.0
        ));
    }
    scenario.push_str(&diagnosis(finding, replays));
    scenario.push_str(&text(file));
    FindingFiles { scenario, timeline: explanation.timeline }
}
