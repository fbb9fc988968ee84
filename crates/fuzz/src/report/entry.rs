//! Formats one result in a few lines: its steps, its harm, how often it recurs, and its replay.

use crate::campaign::Finding;
use crate::report::explanation::ViolationExplanation;
use crate::report::harm::harm_sentence;
use crate::report::layout::{COLUMNS, fitted, indented};
use crate::report::origin::brief_origin;
use crate::report::ranking::RankedResult;
use crate::report::{ReplayCache, ReplayCommand};
use crate::trial;
use sim_scenario::step::Step;

/// The most steps in an entry.
const STEPS_MAX: usize = 6;

/// Returns a finding as it is printed while the search continues, followed by a blank line.
#[must_use]
pub fn text(
    finding: &Finding,
    breaks_promise: bool,
    replay: &ReplayCommand,
    replays: &ReplayCache,
) -> String {
    let broken = if breaks_promise { std::slice::from_ref(&finding.signature) } else { &[] };
    let result = RankedResult::of(finding, broken);
    let mut lines = description(&result, replays);
    lines.extend(replay.lines(&result.id(), COLUMNS));
    lines.join("\n") + "\n\n"
}

/// Returns the lines of an entry, except for its replay command.
pub(super) fn description(result: &RankedResult<'_>, replays: &ReplayCache) -> Vec<String> {
    let mut lines = fitted(&result.headline());
    let Some(finding) = result.finding else { return lines };

    let mut steps = actions(finding);
    if steps.len() > STEPS_MAX {
        let omitted = steps.split_off(STEPS_MAX - 1).len();
        steps.push(format!("... and {omitted} more steps"));
    }
    lines.extend(steps.iter().flat_map(|step| indented(step, "    ", "      ")));

    let mut sentences = Vec::from_iter(harm_sentence(finding, replays));
    // Unlike a violation, an `expect` step does not describe what went wrong.
    if finding.signature.promise().is_some() {
        sentences
            .extend(ViolationExplanation::of_shrunk(&finding.shrunk, &finding.signature).reason);
    }
    sentences.extend(brief_origin(finding, replays));
    lines.extend(indented(&sentences.join(" "), "  ", "  "));
    lines
}

/// Returns the steps without the ending, which only stops the clients, waits and checks.
fn actions(finding: &Finding) -> Vec<String> {
    let Ok(mut plan) = trial::load(&finding.shrunk.file) else { return Vec::new() };
    plan.steps.retain(|planned| !matches!(planned.step, Step::ExpectAlways(_) | Step::Note(_)));

    let is_ending = |step: &Step| {
        step.is_assertion()
            || matches!(step, Step::Wait(_) | Step::WaitForTool(_) | Step::StopWorkload(_))
    };
    let end =
        plan.steps.iter().rposition(|planned| !is_ending(&planned.step)).map_or(0, |last| last + 1);
    plan.steps[..end].iter().flat_map(|step| step.lines()).collect()
}
