//! The `[lesson]` table.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::located::Located;

/// A lesson, which asks the learner to predict the outcome of the scenario.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct LessonTable {
    /// The introduction, shown before the script runs.
    pub(crate) begin: Located<String>,
    /// The task that the learner is given after answering the question.
    #[serde(rename = "do")]
    pub(crate) task: Option<Located<String>>,
    /// A hint about what to watch while the scenario runs.
    pub(crate) see: Option<Located<String>>,
    /// The explanation of what happens and why.
    pub(crate) answer: Located<String>,
    /// Suggestions for further experiments.
    #[serde(rename = "try")]
    pub(crate) more: Option<Located<String>>,
    /// The question to ask at the `ask` step, while the simulation is paused.
    pub(crate) predict: QuestionTable,
    /// A final question or goal that checks the learner's understanding.
    pub(crate) check: Option<CheckTable>,
    /// Statistics that are measured over many seeds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) figure: Vec<FigureTable>,
}

/// A question with one correct answer.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct QuestionTable {
    /// The text of the question.
    pub(crate) question: Located<String>,
    /// The answers to choose from. If omitted, the learner types the answer.
    pub(crate) choices: Option<Vec<Located<String>>>,
    /// The correct answer.
    pub(crate) answer: Located<String>,
}

/// A final question or goal.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct CheckTable {
    /// The text of the question, or a description of the goal.
    pub(crate) question: Located<String>,
    /// The answers to choose from. If omitted, the learner types the answer.
    pub(crate) choices: Option<Vec<Located<String>>>,
    /// The correct answer. Omit it for a goal.
    pub(crate) answer: Option<Located<String>>,
    /// The explanation of the correct answer. It is shown once the learner has answered.
    pub(crate) why: Option<Located<String>>,
    /// Steps that verify the goal, usually `expect …`. They run after the learner's script.
    pub(crate) steps: Option<Vec<Located<String>>>,
    /// Steps that the learner may not use, identified by their first words, for example `kill`.
    pub(crate) without: Option<Vec<Located<String>>>,
    /// The number of nodes that the learner must kill.
    pub(crate) kills: Option<u16>,
    /// The nodes that the learner must kill. No other node may be killed.
    pub(crate) killed: Option<Vec<Located<String>>>,
    /// A master that another node must replace at some time.
    pub(crate) replaced: Option<Located<String>>,
    /// Incidents that the learner must not cause, whichever step leads to them, for example `pause`.
    pub(crate) never: Option<Vec<Located<String>>>,
}

/// A statistic that is measured over many seeds.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct FigureTable {
    /// The sentence that reports the result, with `{time}`, `{number}` or `{often}` as a
    /// placeholder.
    #[serde(rename = "says")]
    pub(crate) sentence: Located<String>,
    /// The measure, in the syntax of `sim sweep --measure`. If omitted, the statistic is the number
    /// of runs that pass.
    pub(crate) measure: Option<Located<String>>,
    /// Overrides for the scenario, in the syntax of `--set`.
    pub(crate) set: Option<Vec<Located<String>>>,
    /// Steps to run instead of the script.
    pub(crate) steps: Option<Vec<Located<String>>>,
}
