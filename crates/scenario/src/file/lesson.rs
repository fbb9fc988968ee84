//! What a scenario file teaches: a question, its answer, and something to try.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::located::Located;

/// A lesson: what the scenario shows is asked first.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct LessonTable {
    /// What there is to see before anything happens.
    pub begin: Located<String>,
    /// What the learner is to do behind the question.
    #[serde(rename = "do")]
    pub task: Option<Located<String>>,
    /// What to look at meanwhile.
    pub see: Option<Located<String>>,
    /// What happens, and why.
    pub answer: Located<String>,
    /// What else is worth trying.
    #[serde(rename = "try")]
    pub more: Option<Located<String>>,
    /// What is asked at the step `ask`, while time stands still.
    pub predict: QuestionTable,
    /// How the learner finds out whether it was understood: a question, or something to bring about.
    pub check: Option<CheckTable>,
    /// What is measured over many seeds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub figure: Vec<FigureTable>,
}

/// A question with one right answer.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct QuestionTable {
    /// The question.
    pub question: Located<String>,
    /// What can be chosen; without it, the answer is typed.
    pub choices: Option<Vec<Located<String>>>,
    /// The right answer.
    pub answer: Located<String>,
}

/// A last question, or a goal.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct CheckTable {
    /// The question, or what is to be brought about.
    pub question: Located<String>,
    /// What can be chosen; without it, the answer is typed.
    pub choices: Option<Vec<Located<String>>>,
    /// The right answer, if it is a question.
    pub answer: Option<Located<String>>,
    /// Steps that go well behind a script that has reached the goal, mostly `expect …`.
    pub steps: Option<Vec<Located<String>>>,
    /// What the learner must not do for it: the words that such steps begin with, for example `kill`.
    pub without: Option<Vec<Located<String>>>,
}

/// Something that is measured over many seeds.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct FigureTable {
    /// The sentence in which it stands: `{time}`, `{number}` or `{often}` is what has come out.
    pub says: Located<String>,
    /// What is measured, as `sim sweep --measure` takes it. Without it, runs are counted in which all went as expected.
    pub measure: Option<Located<String>>,
    /// What is different about the scenario, as `--set` takes it.
    pub set: Option<Vec<Located<String>>>,
    /// What is done in the place of the script.
    pub steps: Option<Vec<Located<String>>>,
}
