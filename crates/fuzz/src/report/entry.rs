//! Formats one result in a few lines: its steps, its harm, how often it recurs, and its replay.

use crate::campaign::Finding;
use crate::faults::kind::{FaultKind, FaultKindSet};
use crate::report::explanation::ViolationExplanation;
use crate::report::harm::harm_sentence;
use crate::report::layout::{COLUMNS, wrap_and_split_words, wrap_with_indents};
use crate::report::origin::brief_origin;
use crate::report::ranking::{RankedResult, ResultClass};
use crate::report::{ReplayCache, ReplayCommand};
use crate::trial;
use crate::trial::promise::is_fault;
use sim_engine::StartState;
use sim_scenario::ScenarioFile;
use sim_scenario::durations::human_readable;
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::Step;
use sim_scenario::units::plural;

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
    let mut lines = wrap_and_split_words(&result.headline());
    let Some(finding) = result.finding else { return lines };

    if result.class != ResultClass::FailedPromise
        && let Some(cluster) = describe_cluster(finding)
    {
        lines.extend(wrap_with_indents(&cluster, "  ", "  "));
    }
    lines.extend(steps(&finding.shrunk.file));

    let mut sentences = describe_consequences(finding, replays);
    sentences.extend(brief_origin(finding, replays));
    if result.class == ResultClass::FailedPromise {
        sentences.extend(operator_action_note(finding));
    }
    lines.extend(wrap_with_indents(&sentences.join(" "), "  ", "  "));
    lines
}

/// Points out the generated steps that no machine or network would take by itself.
pub(super) fn operator_action_note(finding: &Finding) -> Option<String> {
    let steps = actions(&finding.shrunk.file);
    let generated =
        steps.iter().filter(|planned| planned.after.is_some() && !finding.is_from_script());
    let kinds: FaultKindSet =
        generated.filter_map(FaultKind::of_planned).filter(|kind| kind.needs_operator()).collect();
    (!kinds.is_empty()).then(|| {
        format!(
            "This needs an operator's action ({kinds}), which `--profile incidents` leaves out."
        )
    })
}

/// Describes the cluster of a finding, which the generator or the shrinker has chosen.
fn describe_cluster(finding: &Finding) -> Option<String> {
    let plan = trial::load_nodes(&finding.shrunk.file)?;
    let replicas = plan.masters.iter().map(|master| master.replicas.len()).sum();
    let start = if plan.initial_cluster?.start == StartState::Cold {
        ", just after a cold start"
    } else {
        ""
    };
    Some(format!(
        "With {}, {} and a node timeout of {}{start}:",
        plural(plan.masters.len(), "master"),
        plural(replicas, "replica"),
        human_readable(plan.nodes.first()?.config.node_timeout.span()),
    ))
}

pub(super) fn steps(file: &ScenarioFile) -> Vec<String> {
    let planned = actions(file);
    let mut steps = Vec::from_iter(planned.iter().flat_map(PlannedStep::lines));

    // The setup gives way first, because the faults matter most. A command keeps its input.
    let setup = planned.iter().position(is_fault).map_or(&[][..], |first| &planned[..first]);
    let mut omitted = 0;
    for step in setup {
        if steps.len() > STEPS_MAX && steps.len() - omitted >= STEPS_MAX {
            omitted += step.lines().len();
        }
    }
    if omitted > 1 {
        steps.splice(..omitted, [format!("... {omitted} setup steps")]);
    }
    if steps.len() > STEPS_MAX {
        let omitted = steps.split_off(STEPS_MAX - 1).len();
        steps.push(format!("... and {omitted} more steps"));
    }
    steps.iter().flat_map(|step| wrap_with_indents(step, "    ", "      ")).collect()
}

/// Returns the delayed steps, without the setup from the user's script.
pub(super) fn generated_steps(file: &ScenarioFile) -> Vec<String> {
    let generated = actions(file).into_iter().filter(|planned| planned.after.is_some());
    let steps = generated.flat_map(|planned| planned.lines());
    steps.flat_map(|step| wrap_with_indents(&step, "    ", "      ")).collect()
}

/// Returns only the fault that follows a procedure.
pub(super) fn fault_after_procedure(file: &ScenarioFile) -> Vec<String> {
    let planned = actions(file);
    let first = planned.iter().rposition(|step| step.after.is_none()).map_or(0, |last| last + 1);
    let mut steps = vec!["... the whole script".to_owned()];
    steps.extend(planned[first..].iter().flat_map(PlannedStep::lines));
    steps.iter().flat_map(|step| wrap_with_indents(step, "    ", "      ")).collect()
}

/// Returns sentences on the harm of a finding, and on its reason.
pub(super) fn describe_consequences(finding: &Finding, replays: &ReplayCache) -> Vec<String> {
    let mut sentences = Vec::from_iter(harm_sentence(finding, replays));
    // Unlike a violation, an `expect` step does not describe what went wrong.
    if let Some(reason) = replays.outage_reason(finding) {
        sentences.push(reason);
    } else if finding.signature.promise().is_some() {
        sentences
            .extend(ViolationExplanation::of_shrunk(&finding.shrunk, &finding.signature).reason);
    }
    sentences
}

/// Returns the steps without the ending, which only stops the clients, waits and checks.
fn actions(file: &ScenarioFile) -> Vec<PlannedStep> {
    let Ok(mut plan) = trial::load(file) else { return Vec::new() };
    plan.steps.retain(|planned| !matches!(planned.step, Step::ExpectAlways(_) | Step::Note(_)));

    let is_ending = |step: &Step| {
        step.is_assertion()
            || matches!(step, Step::Wait(_) | Step::WaitForCli(_) | Step::StopWorkload(_))
    };
    let end =
        plan.steps.iter().rposition(|planned| !is_ending(&planned.step)).map_or(0, |last| last + 1);
    plan.steps.truncate(end);
    plan.steps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn input_is_left_out_together_with_its_command() {
        let session = ["redis-cli -c -p 7000", "> set a 1", "> set b 2", "> set c 3"];
        let rest = [&["set d 4"; STEPS_MAX - 3][..], &["after 1s kill 7000", "wait 5s"]].concat();
        let text = format!(
            "cluster = {{ masters = 3, formed = true }}\nscript.steps = {:?}",
            [&session[..], &rest].concat()
        );
        let lines = steps(&crate::trial::parse(&text).unwrap());
        assert_eq!(lines[..2], ["    ... 4 setup steps", "    set d 4"]);
    }
}
