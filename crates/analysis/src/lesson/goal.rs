//! Checks a learner's scenario against the goal of a lesson.

use crate::lesson::history::check_history;
use crate::lesson::{ScenarioLoader, describe_unmet_step, line, to_toml};
use crate::trace::format::DisplayNames;
use crate::trace::{Outage, Trace, summary};
use sim_runner::{Ending, Options, Silence};
use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::plan::{Goal, GoalHistory, Plan};
use sim_scenario::step::canonical_verb;
use sim_scenario::{load, parse};

/// The result of checking a learner's script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GoalResult {
    /// The goal was reached. Contains the account of the learner's run.
    Reached(String),
    /// The goal was not reached. Contains one sentence with the reason.
    NotReached(String),
}

/// Runs a learner's scenario and checks whether it reaches the goal.
///
/// # Errors
/// Returns an error if the file is not a valid scenario.
pub fn check_goal(goal: &Goal, name: &str, bytes: &[u8]) -> Result<GoalResult, Box<Rejected>> {
    check_goal_with(goal, name, bytes, &|text| load(name, text, &[]))
}

/// Like [`check_goal`], with a loader that can read the files that the scenario refers to.
pub fn check_goal_with(
    goal: &Goal,
    name: &str,
    bytes: &[u8],
    load: &ScenarioLoader<'_>,
) -> Result<GoalResult, Box<Rejected>> {
    let mut file = parse(name, bytes, &[])?;
    // Validate the unmodified file first, so that diagnostics refer to what the learner wrote.
    if let Some(step) = forbidden_step(goal, &load(bytes)?) {
        return Ok(GoalResult::NotReached(format!("`{step}` is not allowed in this lesson.")));
    }

    // The goal's own steps run after the learner's script.
    let learner_step_count = file.script.value.steps.len();
    file.script.value.steps.extend(goal.steps.iter().map(|step| line(step)));
    let text = to_toml(&file)?;
    let plan = load(text.as_bytes())?;
    let options = Options { without_logs: true, ..Options::default() };
    let trace = Trace::of(&plan, &options, &mut Silence);
    let names = DisplayNames::of(&plan.roster);
    let miss = |reason: String| Ok(GoalResult::NotReached(reason + "."));

    let written = parse(name, text.as_bytes(), &[])?.script.value.steps;
    let goal_offset = written.get(learner_step_count).map_or(text.len(), |step| step.span.start);
    match &trace.summary.failure {
        Some(failure) if failure.span.start < goal_offset => {
            return miss(describe_failed_step(&plan, failure));
        }
        None if trace.summary.ending != Ending::Done => {
            return miss("The run ended before the goal could be checked".to_owned());
        }
        _ => {}
    }

    // The history comes first: if the wrong node was killed, the final state is beside the point.
    if goal.history != GoalHistory::default() {
        file.script.value.steps = goal.setup_steps.iter().map(|step| line(step)).collect();
        let setup_plan = load(to_toml(&file)?.as_bytes())?;
        if let Some(step) = missing_setup_fault(&setup_plan, &plan) {
            return miss(format!("The lesson's own step `{step}` has been removed"));
        }
        let setup = Trace::of(&setup_plan, &options, &mut Silence);
        if let Err(reason) = check_history(&goal.history, &trace, &setup) {
            return miss(reason);
        }
    }
    if let Some(failure) = &trace.summary.failure {
        return miss(describe_unmet_step(&trace, &names, failure));
    }
    Ok(GoalResult::Reached(summary::opening_sentences(&trace, &Outage::all(&trace), &names)))
}

/// Returns the first of the learner's steps that the goal forbids, even within a sequence or loop.
#[must_use]
pub fn forbidden_step(goal: &Goal, plan: &Plan) -> Option<String> {
    // Each step that the lesson provides is exempt once.
    let mut setup: Vec<&String> = goal.setup_steps.iter().collect();
    for step in &plan.steps {
        for line in step.lines() {
            if let Some(index) = setup.iter().position(|given| **given == line) {
                setup.remove(index);
            } else if canonical_verb(&line)
                .is_some_and(|verb| goal.forbidden_keywords.contains(&verb))
            {
                return Some(step.text.clone());
            }
        }
    }
    None
}

/// Returns a fault of the setup that the learner's script lacks. Without it, the task is another.
fn missing_setup_fault<'p>(setup: &'p Plan, plan: &Plan) -> Option<&'p str> {
    let mut faults = setup.steps.iter().filter(|step| !step.step.faults().is_empty());
    let missing = faults.find(|fault| plan.steps.iter().all(|step| step.text != fault.text))?;
    Some(&missing.text)
}

/// Describes the failure of one of the learner's own steps.
fn describe_failed_step(plan: &Plan, failure: &Diagnostic) -> String {
    let Diagnostic { message, span, .. } = failure;
    let Some(step) = plan.steps.iter().find(|step| step.span.contains(&span.start)) else {
        return format!("The run ended early: {message}");
    };
    let found = failure.bare_label().lines().next().unwrap_or(message);
    format!("The step `{}` failed: {found}", step.text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(steps: &str) -> GoalResult {
        let goal = Goal {
            text: "Get 7000 replaced without killing it".to_owned(),
            steps: vec!["expect 7003 info role = master".to_owned()],
            forbidden_keywords: vec!["kill".to_owned()],
            setup_steps: vec!["wait 1s".to_owned()],
            history: GoalHistory::default(),
        };
        let text = format!(
            "[config]\ncluster-node-timeout = 2000\n[cluster]\nmasters = 3\nreplicas-per-master = 1\n\
             formed = true\n[script]\nsteps = [{steps}, 'wait 20s']"
        );
        check_goal(&goal, "a.toml", text.as_bytes()).unwrap()
    }

    #[test]
    fn goal_checks_final_state_and_forbidden_steps() {
        std::assert_matches!(judged("'after 1s partition 7000 | rest'"), GoalResult::Reached(_));
        assert_eq!(
            judged("'after 1s kill 7000'"),
            GoalResult::NotReached("`kill 7000` is not allowed in this lesson.".to_owned())
        );
    }

    #[test]
    fn unmet_goal_is_explained_in_plain_words() {
        let reason = "At the end, 7003 is a replica of 7000; the goal is that it runs as a master.";
        assert_eq!(judged("'wait 1s'"), GoalResult::NotReached(reason.to_owned()));
    }
}
