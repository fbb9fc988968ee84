//! Lessons: the ground on which a learner acts, goals, and figures over many seeds.
//!
//! A lesson is a scenario with a `[lesson]` table ([`Lesson`](sim_scenario::plan::lesson::Lesson)). What stands
//! before its step `ask` is how the learner finds the cluster; what stands behind it shows the answer.
//!
//! *Architecture invariant:* nothing here knows how a lesson is shown, or how an answer is given.

mod figure;
mod goal;

pub use figure::{Measured, NoFigure, measured};
pub use goal::{GoalResult, judge};

use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::file::{ScenarioFile, ScriptStep};
use sim_scenario::located::Located;
use sim_scenario::source::Source;
use sim_scenario::{parse, reject};

/// How long the learner can look on at first.
const TIME_TO_ACT: &str = "wait 1m";

/// The scenario of a lesson as the learner finds it when the question is asked: without the lesson, and without what
/// is done behind the question.
///
/// # Errors
/// If it is no scenario.
pub fn ground(name: &str, bytes: &[u8]) -> Result<String, Box<Rejected>> {
    let mut file = parse(name, bytes, &[])?;
    let steps = &mut file.script.value.steps;
    let question = steps.iter().position(is_question).unwrap_or(steps.len());
    steps.truncate(question);
    steps.push(line(TIME_TO_ACT));
    end_lesson(&mut file);
    written(&file)
}

/// The scenario of a lesson without the lesson: what is done behind the question is in it.
///
/// # Errors
/// If it is no scenario.
pub fn demonstration(name: &str, bytes: &[u8]) -> Result<String, Box<Rejected>> {
    let mut file = parse(name, bytes, &[])?;
    end_lesson(&mut file);
    written(&file)
}

/// Makes a lesson a scenario like others.
fn end_lesson(file: &mut ScenarioFile) {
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

/// The text of a file that was changed.
pub fn written(file: &ScenarioFile) -> Result<String, Box<Rejected>> {
    file.to_toml().or_else(|error| {
        let mistake = Diagnostic::new(error.to_string(), 0..0, "");
        reject(Source::new("lesson", ""), vec![mistake])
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
    fn the_ground_is_what_stands_before_the_question() {
        let ground = ground("lesson", LESSON.as_bytes()).unwrap();
        assert!(ground.contains("cluster-node-timeout = 2000"), "{ground}");
        assert!(!ground.contains("lesson"), "{ground}");
        assert!(ground.ends_with("steps = [\n  \"wait 5s..6s\",\n  \"wait 1m\",\n]\n"), "{ground}");
    }
}
