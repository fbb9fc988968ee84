//! Formats the first counterexample to a promise, which is printed while the search continues.

use crate::campaign::Finding;
use crate::causes::ViolationCause;
use crate::report::explanation::ViolationExplanation;
use crate::report::harm::harm_sentences;
use crate::report::layout::{COLUMNS, printable, wrapped};
use crate::report::{ReplayCache, ReplayCommand, finding_id};
use crate::trial;

/// Returns the steps, the harm, the cause and the replay command, followed by a blank line.
#[must_use]
pub fn text(finding: &Finding, replay: &ReplayCommand, replays: &ReplayCache) -> String {
    let signature = &finding.signature;
    let promise = signature.promise().map_or_else(|| signature.to_string(), str::to_owned);
    let mut lines = wrapped(&format!("FAILED: {promise}"));

    lines.push("Steps:".to_owned());
    lines.extend(steps(finding).iter().map(|step| format!("  {}", printable(step))));
    lines.extend(harm_sentences(finding, replays).iter().flat_map(|sentence| wrapped(sentence)));

    let explanation = ViolationExplanation::of_shrunk(&finding.shrunk, signature);
    lines.extend(explanation.why.lines().map(printable));
    // There is no chain of causes for real servers, or for a promise such as a count of failovers.
    if explanation.why.is_empty() || finding.shrunk.on_server.is_some() {
        lines.extend(explanation.timeline.lines().map(printable));
    }

    for weakness in finding.cause.weaknesses() {
        lines.extend(wrapped(&format!("Known cause: {} ({})", weakness.name, weakness.link)));
    }
    if matches!(finding.cause, ViolationCause::SideEffect(_)) {
        lines.push("This is a side effect of the known fixes.".to_owned());
    } else if !replays.related(finding).is_empty() {
        lines.push(
            "The trigger of a known weakness occurs, but is not confirmed as the cause.".to_owned(),
        );
    } else if finding.cause.weaknesses().is_empty() {
        lines.push("No known weakness matches.".to_owned());
    }

    lines.push("Replay:".to_owned());
    lines.extend(replay.lines(&finding_id(finding.seed, signature), COLUMNS));
    lines.join("\n") + "\n\n"
}

pub(super) fn steps(finding: &Finding) -> Vec<String> {
    let Ok(plan) = trial::load(&finding.shrunk.file) else { return Vec::new() };
    plan.steps.iter().flat_map(|step| step.lines()).collect()
}
