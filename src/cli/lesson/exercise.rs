//! The exercises of a lesson: its goal and the experiments under "Try it".

use std::io;
use std::path::Path;

use crate::cli::error::{CliError, CliResult};
use crate::cli::lesson::instructions::{
    experiment_lines, requests_restart, script_steps, to_prompt_lines,
};
use crate::cli::lesson::{LoadedLesson, loader};
use crate::cli::load::name;
use crate::cli::progress::Progress;
use crate::cli::prompt::{Exercise, STOP_MARKER, StepRejection, current_attempt};
use sim_analysis::lesson::{
    FINAL_WAIT_STEP, GoalResult, check_goal_with, demo_scenario, forbidden_step, line,
    starting_scenario, to_toml,
};
use sim_analysis::report::LessonWriter;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::parse;
use sim_scenario::plan::{Goal, Plan};

/// The state in which an exercise begins.
enum ExerciseStart {
    Question,
    /// The state after these actions of the lesson's `do` text.
    Experiment(Vec<String>),
    EndOfScript,
}

pub(super) struct LessonExercise<'l> {
    pub(super) lesson: &'l LoadedLesson,
    start: ExerciseStart,
    pub(super) goal: Option<&'l Goal>,
}

impl<'l> LessonExercise<'l> {
    pub(super) fn goal(lesson: &'l LoadedLesson, goal: &'l Goal) -> LessonExercise<'l> {
        LessonExercise { lesson, start: ExerciseStart::Question, goal: Some(goal) }
    }

    pub(super) fn for_experiments(lesson: &'l LoadedLesson) -> LessonExercise<'l> {
        let actions = experiment_lines(&lesson.lesson.task);
        let start = if lesson.lesson.further_experiments.is_empty()
            || requests_restart(&lesson.lesson.further_experiments)
        {
            ExerciseStart::Question
        } else if actions.is_empty() {
            ExerciseStart::EndOfScript
        } else {
            ExerciseStart::Experiment(actions)
        };
        LessonExercise { lesson, start, goal: None }
    }

    /// Describes the state in which the exercise begins.
    pub(super) fn describe_start(&self) -> String {
        match &self.start {
            ExerciseStart::Question => {
                "The cluster has been rewound to your prediction.".to_owned()
            }
            ExerciseStart::Experiment(actions) => format!(
                "The cluster has been rewound to your prediction, and these steps have already \
                 run: `{}`.",
                actions.join("`, `")
            ),
            ExerciseStart::EndOfScript => "The cluster is as the run above left it.".to_owned(),
        }
    }

    /// Returns the paragraphs that state the task.
    pub(super) fn task(&self) -> Vec<String> {
        let Some(goal) = self.goal else {
            return vec![to_prompt_lines(&self.lesson.lesson.further_experiments)];
        };
        let mut paragraphs = vec![to_prompt_lines(&goal.text)];
        if !goal.forbidden_keywords.is_empty() {
            paragraphs
                .push(format!("Do not use these steps: {}.", goal.forbidden_keywords.join(", ")));
        }
        paragraphs
    }

    /// Returns the scenario that runs the setup, the typed lines and `last_step`.
    pub(super) fn scenario(
        &self,
        lines: &[String],
        last_step: &str,
    ) -> Result<String, Box<Rejected>> {
        let name = name(&self.lesson.path);
        // Starting over discards the earlier lines and returns to the lesson's starting scenario.
        let attempt = current_attempt(lines);
        let has_started_over = attempt.len() < lines.len();
        let start = if has_started_over { &ExerciseStart::Question } else { &self.start };

        let mut file;
        if let ExerciseStart::EndOfScript = start {
            file = parse(&name, demo_scenario(&name, &self.lesson.bytes)?.as_bytes(), &[])?;
        } else {
            file = parse(&name, starting_scenario(&name, &self.lesson.bytes)?.as_bytes(), &[])?;
            // `last_step` replaces the final wait.
            file.script.value.steps.pop();
        }

        let setup = if let ExerciseStart::Experiment(actions) = start { &actions[..] } else { &[] };
        let script = &mut file.script.value.steps;
        for typed in setup.iter().chain(attempt) {
            script.extend(script_steps(typed).iter().map(|step| line(step)));
        }
        script.push(line(last_step));
        to_toml(&file)
    }
}

impl Exercise for LessonExercise<'_> {
    fn plan(&self, lines: &[String]) -> Result<Plan, StepRejection> {
        let scenario = self.scenario(lines, &format!("# {STOP_MARKER}"))?;
        let plan = loader(&self.lesson.path)(scenario.as_bytes())?;
        match self.goal.and_then(|goal| forbidden_step(goal, &plan)) {
            Some(step) => Err(StepRejection::Forbidden(step)),
            None => Ok(plan),
        }
    }

    fn has_goal(&self) -> bool {
        self.goal.is_some()
    }

    fn check(&self, lines: &[String], writer: &mut LessonWriter<'_>) -> CliResult<bool> {
        let Some(goal) = self.goal else { return Ok(false) };
        let scenario = self.scenario(lines, FINAL_WAIT_STEP).map_err(CliError::InvalidScenario)?;
        check_attempt(goal, &self.lesson.path, scenario.as_bytes(), writer)
    }
}

/// Runs the scenario of an attempt, prints the verdict, and returns true if it reaches the goal.
/// The scenario refers to files relative to `path`.
pub(super) fn check_attempt(
    goal: &Goal,
    path: &Path,
    scenario: &[u8],
    writer: &mut LessonWriter<'_>,
) -> CliResult<bool> {
    let progress = Progress::start(|_| "checking the goal".to_owned());
    let result = check_goal_with(goal, &name(path), scenario, &loader(path))
        .map_err(CliError::InvalidScenario)?;
    drop(progress);

    print_verdict(&result, writer)?;
    Ok(matches!(result, GoalResult::Reached(_)))
}

fn print_verdict(result: &GoalResult, writer: &mut LessonWriter<'_>) -> io::Result<()> {
    match result {
        GoalResult::Reached(account) => {
            writer.paragraph("Goal reached.")?;
            writer.paragraph(account)
        }
        GoalResult::NotReached(reason) => writer.paragraph(&format!("Not yet: {reason}")),
    }
}
