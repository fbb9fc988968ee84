//! Challenges: puzzles in which a player breaks a cluster in as few steps as possible.
//!
//! The cluster, seed, workloads and goal come from a challenge file that is embedded in the binary.
//! The player can only add the kinds of steps that the challenge allows, so editing the scenario
//! cannot change how an attempt is judged.

mod attempt;
mod clause;
mod input;
mod link;
mod outcome;
mod start;
mod step_pattern;
#[cfg(test)]
mod tests;

pub(crate) use attempt::AttemptReview;
pub use attempt::{AttemptResult, ChallengeSolution};
pub use link::{ChallengeLink, ParseLinkError};
pub(crate) use start::ChallengeStart;
#[cfg(feature = "terminal")]
pub(crate) use start::describe_nodes;
pub(crate) use step_pattern::StepPattern;

use include_dir::{Dir, include_dir};
use serde::Deserialize;
use thiserror::Error;
use toml_edit::DocumentMut;

use crate::challenge::clause::GoalClause;
use sim_core::Span;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::Plan;
use sim_scenario::suggest::nearest;
use sim_scenario::{load, units};

/// The embedded `challenges` directory. Each file is a scenario with a `[challenge]` table.
static CHALLENGES: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/teaching/challenges");

/// A built-in challenge, parsed from its scenario file.
#[derive(Debug, Clone)]
pub struct Challenge {
    /// The 1-based position in the list of challenges.
    pub number: usize,
    /// The name used in links and on the command line.
    pub name: String,
    /// A one-line statement of the goal.
    pub(crate) title: String,
    /// The description of the starting situation that is shown to the player.
    pub(crate) task: String,
    /// The kinds of steps that the player may use.
    pub(crate) allowed_steps: Vec<StepPattern>,
    /// The explanation of `solution`, which is shown once the challenge is solved.
    pub(crate) explanation: String,
    /// The steps of the shortest known solution.
    pub solution: Vec<String>,
    /// The time limit: the total duration of the scenario's `wait` steps.
    pub(crate) time_limit: Span,
    /// The scenario that the player starts from, without the `[challenge]` table.
    pub base: String,
    /// The time at which the setup has ended and the player can act.
    pub(crate) starts_at: Span,
    /// The number of steps in `ground`.
    script_length: usize,
    /// Steps that run after the player's steps and must succeed.
    goal_steps: Vec<String>,
    /// The other parts of the goal.
    goal_clauses: Vec<GoalClause>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ChallengeTable {
    task: String,
    tools: Vec<String>,
    #[serde(default)]
    steps: Vec<String>,
    #[serde(default)]
    requires: Vec<GoalClause>,
    begins: Option<String>,
    why: String,
    solution: Vec<String>,
}

/// An error from looking up a challenge.
#[derive(Debug, Error)]
pub enum ChallengeError {
    #[error("unknown challenge `{0}`")]
    Unknown(String),
    #[error("failed to parse challenge `{0}`: {1}")]
    Malformed(String, String),
}

impl ChallengeError {
    /// Returns a hint that suggests a similar name or lists all valid names.
    #[must_use]
    pub(crate) fn hint(&self) -> String {
        let all: Vec<&str> = names().collect();
        match self {
            ChallengeError::Unknown(name) if nearest(name, all.iter().copied()).is_some() => {
                format!("did you mean `{}`?", nearest(name, all).unwrap_or_default())
            }
            _ => format!("one of: {}", all.join(", ")),
        }
    }
}

/// Returns the names of all challenges, easiest first.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    CHALLENGES.files().filter_map(|file| name(file.path().file_stem()?.to_str()?))
}

/// Strips the number from a file stem such as `02-lost-write`.
fn name(stem: &str) -> Option<&str> {
    stem.split_once('-').map(|(_, name)| name)
}

impl Challenge {
    /// Returns all challenges, easiest first.
    ///
    /// # Errors
    /// Returns an error if a challenge file is invalid.
    pub fn all() -> Result<Vec<Challenge>, ChallengeError> {
        names().map(Challenge::named).collect()
    }

    /// Looks up a challenge by name or number.
    ///
    /// # Errors
    /// Returns an error if the challenge does not exist or its file is invalid.
    pub fn named(query: &str) -> Result<Challenge, ChallengeError> {
        let found = (1_usize..)
            .zip(names())
            .find(|(number, name)| *name == query || number.to_string() == query);
        let (number, name) = found.ok_or_else(|| ChallengeError::Unknown(query.to_owned()))?;
        let mut files = CHALLENGES.files();
        let file =
            files.find(|file| file.path().to_string_lossy().ends_with(&format!("-{name}.toml")));
        let text = file.and_then(|file| file.contents_utf8()).unwrap_or_default();
        Challenge::read(number, name, text)
            .map_err(|problem| ChallengeError::Malformed(name.to_owned(), problem))
    }

    /// Parses a challenge file, which is a scenario with an extra `[challenge]` table.
    fn read(number: usize, name: &str, text: &str) -> Result<Challenge, String> {
        // The player sees the scenario, so keep its comments and formatting.
        let mut document = text.parse::<DocumentMut>().map_err(|error| error.to_string())?;
        document.remove("challenge");
        let scenario = document.to_string();

        let file = text.parse::<toml::Table>().map_err(|error| error.to_string())?;
        let title = file.get("title").and_then(toml::Value::as_str).unwrap_or_default().to_owned();
        let table = file.get("challenge").cloned().ok_or("missing `[challenge]` table")?;
        let table = table.try_into::<ChallengeTable>().map_err(|error| error.to_string())?;

        let plan = load(name, scenario.as_bytes(), &[]).map_err(|rejected| rejected.to_string())?;
        let (time_limit, setup_end) = durations(&plan);
        // The player may act from `starts_at` on, which defaults to shortly after the setup.
        let starts_at = match &table.begins {
            Some(time) => units::positive_duration(time).map_err(|error| error.problem)?,
            None => setup_end.map_or(Span::ZERO, |end| end + Span::secs(1)),
        };
        if setup_end.is_some_and(|end| starts_at <= end) || starts_at >= time_limit {
            return Err("`begins` must be after the setup and before the time limit".to_owned());
        }

        Ok(Challenge {
            number,
            name: name.to_owned(),
            title,
            task: one_line(&table.task),
            allowed_steps: table.tools.iter().map(|tool| StepPattern::new(tool)).collect(),
            explanation: one_line(&table.why),
            solution: table.solution,
            time_limit,
            starts_at,
            script_length: plan.steps.len(),
            base: scenario,
            goal_steps: table.steps,
            goal_clauses: table.requires,
        })
    }

    /// Returns the number of steps in the shortest known solution.
    #[must_use]
    pub fn best_step_count(&self) -> usize {
        self.solution.len()
    }

    /// Returns the title and the best known step count as one line, for use in lists.
    #[must_use]
    pub(crate) fn line(&self) -> String {
        format!("{}. Best so far: {}.", self.title, format_step_count(self.best_step_count()))
    }

    /// Judges a player's scenario. Only the steps that the player added are used; all other edits
    /// are ignored.
    ///
    /// # Errors
    /// Returns an error if the scenario is invalid or contains a step that the challenge does not
    /// allow.
    pub fn evaluate(&self, name: &str, text: &[u8]) -> Result<AttemptResult, Box<Rejected>> {
        self.review(name, text).map(|review| review.result)
    }

    /// Judges a list of steps, given one per line. Mistyped steps are ignored.
    ///
    /// # Errors
    /// Returns an error if the challenge does not allow one of the steps.
    pub fn evaluate_steps(&self, name: &str, lines: &str) -> Result<AttemptResult, Box<Rejected>> {
        self.review_steps(name, lines).map(|review| review.result)
    }

    /// Like [`Challenge::evaluate`], but also returns the details of the attempt.
    pub(crate) fn review(&self, name: &str, text: &[u8]) -> Result<AttemptReview, Box<Rejected>> {
        let plan = load(name, text, &[])?;
        attempt::review(self, input::added_steps(self, &plan)?, plan.source)
    }

    /// Like [`Challenge::evaluate_steps`], but also returns the details of the attempt.
    pub(crate) fn review_steps(
        &self,
        name: &str,
        lines: &str,
    ) -> Result<AttemptReview, Box<Rejected>> {
        let (steps, source) = input::parse_steps(name, lines)?;
        attempt::review(self, steps, source)
    }
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns the total duration of a script's `wait` steps, and the time of its last other step.
fn durations(plan: &Plan) -> (Span, Option<Span>) {
    let mut clock = Span::ZERO;
    let mut last = None;
    for step in &plan.steps {
        match step.step.fixed_wait() {
            Some(pause) => clock = clock + pause,
            None => last = last.max(Some(clock + step.after.unwrap_or(Span::ZERO))),
        }
    }
    (clock, last)
}

/// Formats a step count, such as `1 step` or `3 steps`.
#[must_use]
pub(crate) fn format_step_count(count: usize) -> String {
    format!("{count} {}", if count == 1 { "step" } else { "steps" })
}
