//! Lessons: the learner's starting scenario, goal checking, and statistics over many seeds.
//!
//! A lesson is a scenario with a `[lesson]` table ([`Lesson`](sim_scenario::plan::Lesson)).
//! The steps before `ask` set up the cluster, and the steps after it demonstrate the answer.
//!
//! *Architecture invariant:* this module does not display lessons or read the learner's input.

mod goal;
mod history;
mod shortfall;
mod statistic;

pub use crate::lesson::goal::{GoalResult, check_goal, check_goal_with, forbidden_step};
pub use crate::lesson::history::check_kill_count;
pub use crate::lesson::shortfall::{describe_node, describe_unmet_step};
pub use crate::lesson::statistic::{
    PreparedStatistic, StatisticError, prepare_statistic, prepare_statistic_with,
};

use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::plan::Plan;
use sim_scenario::{Located, ScenarioFile, ScriptStep, Source, parse, reject};

/// A function that loads the text of a scenario.
pub(crate) type ScenarioLoader<'f> = dyn Fn(&[u8]) -> Result<Plan, Box<Rejected>> + 'f;

/// The final step of the starting scenario, which gives the learner time to act.
pub const FINAL_WAIT_STEP: &str = "wait 1m";

/// Returns the learner's starting scenario: the steps before `ask`, without the `[lesson]` table.
///
/// # Errors
/// Returns an error if the file is not a valid scenario.
pub fn starting_scenario(name: &str, bytes: &[u8]) -> Result<String, Box<Rejected>> {
    let mut file = parse(name, bytes, &[])?;
    let steps = &mut file.script.value.steps;
    let question = steps.iter().position(is_question).unwrap_or(steps.len());
    steps.truncate(question);
    steps.push(line(FINAL_WAIT_STEP));
    strip_lesson(&mut file);
    to_toml(&file)
}

/// Returns the lesson as an ordinary scenario, including the steps after `ask`.
///
/// # Errors
/// Returns an error if the file is not a valid scenario.
pub fn demo_scenario(name: &str, bytes: &[u8]) -> Result<String, Box<Rejected>> {
    let mut file = parse(name, bytes, &[])?;
    strip_lesson(&mut file);
    to_toml(&file)
}

/// Removes the `[lesson]` table and the `ask` step.
fn strip_lesson(file: &mut ScenarioFile) {
    file.lesson = None;
    file.script.value.steps.retain(|step| !is_question(step));
}

fn is_question(step: &Located<ScriptStep>) -> bool {
    matches!(&step.value, ScriptStep::Line(line) if line.trim() == "ask")
}

/// Returns a script step with this text.
pub fn line(text: &str) -> Located<ScriptStep> {
    Located::new(ScriptStep::Line(text.to_owned()))
}

/// Serialises a modified scenario back to TOML.
pub fn to_toml(file: &ScenarioFile) -> Result<String, Box<Rejected>> {
    file.to_toml().or_else(|error| {
        let diagnostic = Diagnostic::new(error.to_string(), 0..0, "");
        reject(Source::new("lesson", ""), vec![diagnostic])
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) const LESSON: &str = r#"
[config]
cluster-node-timeout = 2000
[cluster]
masters = 3
replicas-per-master = 1
formed = true
[lesson]
begin = "b"
answer = "a"
predict = { question = "q", answer = "7003" }
[[lesson.figure]]
says = "A new master after {time}, {often}."
measure = "promotion"
[[lesson.figure]]
says = "Nobody takes over, {often}."
steps = ["wait 5s", "expect 7003 info role = slave"]
[script]
steps = [
  "wait 5s..6s",
  "ask",
  "kill 7000",
  "wait until 7003 info role = master within 10s",
]
"#;

    #[test]
    fn starting_scenario_ends_before_the_question() {
        let scenario = starting_scenario("lesson", LESSON.as_bytes()).unwrap();
        assert!(scenario.contains("cluster-node-timeout = 2000"), "{scenario}");
        assert!(!scenario.contains("lesson"), "{scenario}");
        assert!(
            scenario.ends_with("steps = [\n  \"wait 5s..6s\",\n  \"wait 1m\",\n]\n"),
            "{scenario}"
        );
    }
}
