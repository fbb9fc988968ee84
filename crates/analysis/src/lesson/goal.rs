//! Checks a learner's scenario against the goal of a lesson.

use crate::lesson::{ScenarioLoader, line, to_toml};
use sim_runner::{Ending, Options, Silence};
use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::plan::{Goal, Plan, PlannedStep};
use sim_scenario::step::canonical_verb;
use sim_scenario::{load, parse};

/// The result of checking a learner's script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GoalResult {
    Reached,
    /// The goal was not reached, for the given reason.
    NotReached(String),
    /// The script contains this step, which the goal forbids.
    ForbiddenStep(String),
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
        return Ok(GoalResult::ForbiddenStep(step));
    }

    // The goal is reached if its own steps pass when they run after the learner's script.
    file.script.value.steps.extend(goal.steps.iter().map(|step| line(step)));
    let plan = load(to_toml(&file)?.as_bytes())?;
    let options = Options { without_logs: true, ..Options::default() };
    let summary = sim_runner::run(&plan, &options, &mut Silence).summary;
    Ok(match (summary.ending, summary.failure) {
        (Ending::Done, _) => GoalResult::Reached,
        (_, Some(failure)) => GoalResult::NotReached(describe_failure(&plan, goal, &failure)),
        (ending, None) => GoalResult::NotReached(ending.word().to_owned()),
    })
}

/// Returns the first of the learner's steps that the goal forbids, even within a sequence or loop.
#[must_use]
pub fn forbidden_step(goal: &Goal, plan: &Plan) -> Option<String> {
    // Each step that the lesson provides is exempt once.
    let mut setup: Vec<&String> = goal.setup_steps.iter().collect();
    for step in plan.steps.iter().flat_map(PlannedStep::lines) {
        if let Some(index) = setup.iter().position(|given| **given == step) {
            setup.remove(index);
        } else if canonical_verb(&step).is_some_and(|verb| goal.forbidden_keywords.contains(&verb))
        {
            return Some(step);
        }
    }
    None
}

/// Describes why the run failed: either a goal condition was not met or one of the learner's own
/// steps failed.
fn describe_failure(plan: &Plan, goal: &Goal, failure: &Diagnostic) -> String {
    let Diagnostic { message, label, span, .. } = failure;
    let failed_step = plan.steps.iter().find(|step| step.span.contains(&span.start));
    let step = failed_step.map_or("", |step| step.text.as_str());
    if step.is_empty() {
        return format!("{message}: {label}.");
    }

    let is_goal_step = goal.steps.iter().any(|required| required == step);
    if is_goal_step && let Some(condition) = step.strip_prefix("expect ") {
        return format!("the goal is `{condition}`, but {}.", failure.bare_label());
    }
    format!("your step `{step}` failed: {message}, {label}.")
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
        };
        let text = format!(
            "[config]\ncluster-node-timeout = 2000\n[cluster]\nmasters = 3\nreplicas-per-master = 1\n\
             formed = true\n[script]\nsteps = [{steps}, 'wait 20s']"
        );
        check_goal(&goal, "a.toml", text.as_bytes()).unwrap()
    }

    #[test]
    fn goal_checks_final_state_and_forbidden_steps() {
        assert_eq!(judged("'after 1s partition 7000 | rest'"), GoalResult::Reached);
        assert_eq!(
            judged("'after 1s kill 7000'"),
            GoalResult::ForbiddenStep("after 1s kill 7000".to_owned())
        );
    }

    #[test]
    fn unmet_goal_names_the_condition() {
        let GoalResult::NotReached(reason) = judged("'wait 1s'") else {
            panic!("nothing was done")
        };
        assert!(reason.starts_with("the goal is `7003 info role = master`, but "), "{reason}");
    }
}
