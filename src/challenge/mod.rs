//! Challenges: bring a cluster into trouble with few steps, and send the result to another player.
//!
//! The cluster, its seed, its clients and the goal come from the challenge, which is named and comes inside the program.
//! Only the steps are the player's, and only some kinds of steps are allowed. So a challenge cannot be won by changing what
//! it is judged by.

mod attempt;
mod link;
mod tool;

pub use attempt::{AttemptResult, Feat};
pub use link::{BadLink, ChallengeLink};
pub use tool::PlayerTool;

use include_dir::{Dir, include_dir};
use serde::Deserialize;
use thiserror::Error;
use toml_edit::DocumentMut;

use sim_engine::invariants::Invariant;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::load;
use sim_scenario::suggest::nearest;
use sim_store::time::Span;

/// Everything in `challenges`: a scenario each, with a table `[challenge]`.
static CHALLENGES: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/challenges");

/// A challenge.
#[derive(Debug, Clone)]
pub struct Challenge {
    /// Its place in the list, from 1 on.
    pub number: usize,
    /// What links and commands call it.
    pub name: String,
    /// What is to be brought about, in one line.
    pub title: String,
    /// The situation.
    pub task: String,
    /// What the player can do.
    pub tools: Vec<PlayerTool>,
    /// Why it is possible, for those that have done it.
    pub why: String,
    /// The steps of the shortest solution that is known.
    pub solution: Vec<String>,
    /// How much time the player has: so long does the script of the scenario wait.
    pub lasts: Span,
    /// The scenario in which the player begins.
    pub ground: String,
    /// What must go well behind the player's steps.
    steps: Vec<String>,
    /// What must be broken.
    breaks: Option<Invariant>,
}

/// The table `[challenge]`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ChallengeTable {
    task: String,
    tools: Vec<String>,
    #[serde(default)]
    steps: Vec<String>,
    breaks: Option<String>,
    why: String,
    solution: Vec<String>,
}

/// Why there is no such challenge.
#[derive(Debug, Error)]
pub enum NoChallenge {
    /// None is called so.
    #[error("there is no challenge `{0}`")]
    Unknown(String),
    /// Its file is wrong.
    #[error("the challenge `{0}` cannot be read: {1}")]
    Damaged(String, String),
}

impl NoChallenge {
    /// What would do.
    #[must_use]
    pub fn hint(&self) -> String {
        let all: Vec<&str> = names().collect();
        match self {
            NoChallenge::Unknown(name) if nearest(name, all.iter().copied()).is_some() => {
                format!("did you mean `{}`?", nearest(name, all).unwrap_or_default())
            }
            _ => format!("one of: {}", all.join(", ")),
        }
    }
}

/// The names of all challenges, easy ones first.
pub fn names() -> impl Iterator<Item = &'static str> {
    CHALLENGES.files().filter_map(|file| name(file.path().file_stem()?.to_str()?))
}

/// A file is called by its number and its name: `02-lost-write`.
fn name(stem: &str) -> Option<&str> {
    stem.split_once('-').map(|(_, name)| name)
}

impl Challenge {
    /// All challenges, easy ones first.
    ///
    /// # Errors
    /// If a file is wrong.
    pub fn all() -> Result<Vec<Challenge>, NoChallenge> {
        names().map(Challenge::named).collect()
    }

    /// The challenge of this name, or with this number.
    ///
    /// # Errors
    /// If there is none.
    pub fn named(asked: &str) -> Result<Challenge, NoChallenge> {
        let is_it = |(number, name): &(usize, &str)| *name == asked || number.to_string() == asked;
        let found = (1..).zip(names()).find(is_it);
        let (number, name) = found.ok_or_else(|| NoChallenge::Unknown(asked.to_owned()))?;
        let mut files = CHALLENGES.files();
        let file =
            files.find(|file| file.path().to_string_lossy().ends_with(&format!("-{name}.toml")));
        let text = file.and_then(|file| file.contents_utf8()).unwrap_or_default();
        Challenge::read(number, name, text)
            .map_err(|problem| NoChallenge::Damaged(name.to_owned(), problem))
    }

    fn read(number: usize, name: &str, text: &str) -> Result<Challenge, String> {
        let mut ground: DocumentMut =
            text.parse().map_err(|error: toml_edit::TomlError| error.to_string())?;
        ground.remove("challenge");
        let ground = ground.to_string();
        let all: toml::Table = text.parse().map_err(|error: toml::de::Error| error.to_string())?;
        let title = all.get("title").and_then(toml::Value::as_str).unwrap_or_default().to_owned();
        let table = all.get("challenge").cloned().ok_or("it has no `[challenge]`")?;
        let table: ChallengeTable =
            table.try_into().map_err(|error: toml::de::Error| error.to_string())?;
        let breaks = match &table.breaks {
            Some(name) => {
                Some(Invariant::named(name).ok_or_else(|| format!("no invariant `{name}`"))?)
            }
            None => None,
        };
        let script = load(name, ground.as_bytes(), &[]).map_err(|rejected| rejected.to_string())?;
        let pauses = script.steps.iter().filter_map(|step| attempt::pause(&step.text));
        let one_line = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
        Ok(Challenge {
            number,
            name: name.to_owned(),
            title,
            task: one_line(&table.task),
            tools: table.tools.iter().map(|tool| PlayerTool::new(tool)).collect(),
            why: one_line(&table.why),
            solution: table.solution,
            lasts: pauses.fold(Span::ZERO, |all, pause| all + pause),
            ground,
            steps: table.steps,
            breaks,
        })
    }

    /// How many steps the shortest solution has that is known.
    #[must_use]
    pub fn best(&self) -> usize {
        self.solution.len()
    }

    /// `Lose a write that was answered with OK. Best so far: 3 steps.`
    #[must_use]
    pub fn line(&self) -> String {
        format!("{}. Best so far: {}.", self.title, steps(self.best()))
    }

    /// What a player's scenario comes to. Of its text, only the steps count that the player has added.
    ///
    /// # Errors
    /// If it is no scenario, or has steps that are not allowed.
    pub fn judge(&self, name: &str, text: &[u8]) -> Result<AttemptResult, Box<Rejected>> {
        let plan = load(name, text, &[])?;
        attempt::judge(self, attempt::added(self, &plan)?, plan.source)
    }

    /// What some steps come to, one in each line.
    ///
    /// # Errors
    /// If one of them is not allowed.
    pub fn judge_steps(&self, name: &str, lines: &str) -> Result<AttemptResult, Box<Rejected>> {
        let (steps, source) = attempt::listed(name, lines)?;
        attempt::judge(self, steps, source)
    }
}

/// `1 step`, `3 steps`
#[must_use]
pub fn steps(count: usize) -> String {
    format!("{count} {}", if count == 1 { "step" } else { "steps" })
}
