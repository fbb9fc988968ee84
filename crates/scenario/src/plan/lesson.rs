//! Validates the `[lesson]` table: its questions, answers and goal.

use crate::diagnostic::Diagnostic;
use crate::file::{CheckTable, FigureTable, LessonTable, QuestionTable, ScenarioFile};
use crate::located::Located;
use crate::node_directory::NodeDirectory;
use crate::plan::{PlannedStep, ValueReader};
use crate::step::{Step, verbs};
use crate::suggest;

/// A lesson, which asks the learner to predict the outcome of the scenario.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lesson {
    /// The introduction, shown before the script runs.
    pub introduction: String,
    /// The question to ask while the simulation is paused.
    pub prediction_question: QuizQuestion,
    /// The task that the learner is given after answering the question.
    pub task: String,
    /// A hint about what to watch while the scenario runs.
    pub watch_hint: String,
    /// The explanation of what happens and why.
    pub answer: String,
    /// Suggestions for further experiments.
    pub further_experiments: String,
    pub check: Option<Check>,
    pub statistics: Vec<LessonStatistic>,
}

/// A question with one correct answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuizQuestion {
    pub text: String,
    /// The answers to choose from. If empty, the learner types the answer.
    pub choices: Vec<String>,
    pub answer: String,
    /// The reason for the answer of a check, or empty. A prediction has [`Lesson::answer`] instead.
    pub explanation: String,
}

/// The final check of a lesson.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Check {
    Question(QuizQuestion),
    Goal(Goal),
}

/// A cluster state that the learner has to reach.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Goal {
    pub text: String,
    /// Steps that pass if the learner's script has reached the goal.
    pub steps: Vec<String>,
    /// The step keywords that the learner may not use.
    pub forbidden_keywords: Vec<String>,
    /// The steps that precede the question. They run before the learner's steps.
    pub setup_steps: Vec<String>,
    pub history: GoalHistory,
}

/// The parts of a goal that concern the whole run, and so cannot be tested by a step at its end.
///
/// Nodes are stored by name, because the learner can edit the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GoalHistory {
    /// The number of nodes to kill.
    pub kill_count: Option<u16>,
    /// The nodes to kill. If it is empty, the learner chooses them.
    pub victims: Vec<String>,
    /// A master that another node must replace at some time.
    pub replaced: Option<String>,
    pub forbidden_incidents: Vec<GoalIncident>,
}

/// An event that a goal can rule out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GoalIncident {
    /// A node is killed, crashes or loses power.
    Kill,
    /// A node shuts down cleanly.
    Shutdown,
    /// A node is paused, or blocked by DEBUG SLEEP.
    Pause,
    /// A node starts again.
    Restart,
    /// A workload's request fails or times out.
    ClientError,
    /// A fault or a cluster administration command follows the first kill.
    ActionAfterKill,
}

const INCIDENTS: [(&str, GoalIncident); 6] = [
    ("kill", GoalIncident::Kill),
    ("shutdown", GoalIncident::Shutdown),
    ("pause", GoalIncident::Pause),
    ("restart", GoalIncident::Restart),
    ("client-error", GoalIncident::ClientError),
    ("action-after-kill", GoalIncident::ActionAfterKill),
];

/// A statistic that is measured over many seeds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LessonStatistic {
    /// The sentence that reports the result. It contains one of [`LessonStatistic::PLACEHOLDERS`].
    pub sentence: String,
    /// The measure to compute. If `None`, the statistic is the number of runs that pass.
    pub measure: Option<String>,
    /// Overrides for the scenario, in the syntax of `--set`.
    pub overrides: Vec<String>,
    /// Steps to run instead of the script. If empty, the script is used.
    pub steps: Vec<String>,
}

impl LessonStatistic {
    /// The placeholders for a result: a duration, a number or a frequency.
    const PLACEHOLDERS: [&str; 3] = ["{time}", "{number}", "{often}"];
}

impl QuizQuestion {
    /// Returns the question and its choices, one per line.
    pub fn lines(&self) -> impl Iterator<Item = String> + '_ {
        let text = self.text.split_whitespace().collect::<Vec<_>>().join(" ");
        std::iter::once(text).chain(self.choices.iter().map(|choice| format!("- {choice}")))
    }

    /// Returns true if `answer` is a valid response, whether or not it is correct.
    #[must_use]
    pub fn is_answered_by(&self, answer: &str) -> bool {
        if self.choices.is_empty() {
            return !answer.trim().is_empty();
        }
        self.numbered_choice(answer).is_some()
            || self.choices.iter().any(|choice| normalise(choice) == normalise(answer))
    }

    /// Returns true if `answer` is correct. The answer can be given as text, ignoring case and
    /// spacing, or as the number of a choice.
    #[must_use]
    pub fn is_correct(&self, answer: &str) -> bool {
        match self.numbered_choice(answer) {
            Some(choice) => *choice == self.answer,
            None => normalise(answer) == normalise(&self.answer),
        }
    }

    /// Returns the choice that `answer` selects by its number, counted from 1.
    fn numbered_choice(&self, answer: &str) -> Option<&String> {
        let number: usize = answer.trim().parse().ok()?;
        self.choices.get(number.checked_sub(1)?)
    }
}

/// Normalises an answer's case and whitespace, and strips surrounding quotes and full stops.
fn normalise(text: &str) -> String {
    let words: Vec<&str> = text.trim_matches(['"', '\'', '.', ' ']).split_whitespace().collect();
    words.join(" ").to_lowercase()
}

/// Validates the lesson of a file, given the steps of its script.
pub(super) fn read(
    file: &ScenarioFile,
    steps: &[PlannedStep],
    directory: &NodeDirectory,
    reader: &mut ValueReader<'_>,
) -> Option<Lesson> {
    // Skip this check after an error, since the `ask` step may be among the lines that failed to
    // parse.
    if reader.errors.is_empty() {
        check_ask(file.lesson.as_ref(), steps, reader);
    }

    let table = &file.lesson.as_ref()?.value;
    let before_ask: Vec<String> = steps
        .iter()
        .take_while(|step| step.step != Step::AskQuestion)
        .flat_map(PlannedStep::lines)
        .collect();
    let QuestionTable { question, choices, answer } = &table.predict;

    Some(Lesson {
        introduction: table.begin.value.trim().to_owned(),
        prediction_question: read_question(question, choices.as_ref(), answer, reader),
        task: trimmed_or_empty(&table.task),
        watch_hint: trimmed_or_empty(&table.see),
        answer: table.answer.value.trim().to_owned(),
        further_experiments: trimmed_or_empty(&table.more),
        check: table
            .check
            .as_ref()
            .and_then(|check| read_check(check, &before_ask, directory, reader)),
        statistics: table.figure.iter().map(|table| read_statistic(table, reader)).collect(),
    })
}

fn trimmed_or_empty(text: &Option<Located<String>>) -> String {
    text.as_ref().map(|text| text.value.trim().to_owned()).unwrap_or_default()
}

/// Checks that a lesson has exactly one `ask` step, and that other scenarios have none.
fn check_ask(
    lesson: Option<&Located<LessonTable>>,
    steps: &[PlannedStep],
    reader: &mut ValueReader<'_>,
) {
    let ask_steps: Vec<_> = steps.iter().filter(|step| step.step == Step::AskQuestion).collect();
    let error = match (lesson, &ask_steps[..]) {
        (None, []) | (Some(_), [_]) => return,
        (None, [step, ..]) => {
            let message = "`ask` requires a `[lesson]` table";
            Diagnostic::new(message, step.span.clone(), "there is no question to ask")
                .hint("add a `[lesson]`, or use `# TEXT` to print a comment")
        }
        (Some(lesson), []) => {
            let span = lesson.value.predict.question.span.clone();
            Diagnostic::new("this question is never asked", span, "the script has no `ask` step")
                .hint("add an \"ask\" step where the script should pause for the question")
        }
        (Some(_), [first, second, ..]) => {
            let message = "duplicate `ask` step";
            Diagnostic::new(message, second.span.clone(), "a lesson can only ask once")
                .with_secondary(first.span.clone(), "first asked here")
        }
    };
    reader.report(error);
}

fn texts(list: Option<&Vec<Located<String>>>) -> Vec<String> {
    list.into_iter().flatten().map(|text| text.value.clone()).collect()
}

/// Builds a question, and reports an answer that is not among its choices.
fn read_question(
    question: &Located<String>,
    choices: Option<&Vec<Located<String>>>,
    answer: &Located<String>,
    reader: &mut ValueReader<'_>,
) -> QuizQuestion {
    if let Some(choices) = choices
        && !choices.iter().any(|choice| choice.value == answer.value)
    {
        let span = reader.inside_quotes(&answer.span);
        let error = Diagnostic::new(
            "the answer is not one of the choices",
            span,
            "expected an entry of `choices`",
        );
        let known = choices.iter().map(|choice| choice.value.as_str()).collect::<Vec<_>>();
        reader.report(error.maybe_hint(suggest::hint(&answer.value, known)));
    }

    QuizQuestion {
        text: question.value.trim().to_owned(),
        choices: texts(choices),
        answer: answer.value.clone(),
        explanation: String::new(),
    }
}

/// Parses a lesson's final check, which is a question or a goal. `setup_steps` holds the steps that
/// run before the learner's.
fn read_check(
    table: &CheckTable,
    setup_steps: &[String],
    directory: &NodeDirectory,
    reader: &mut ValueReader<'_>,
) -> Option<Check> {
    match (&table.answer, &table.steps) {
        (Some(answer), None) => {
            if read_history(table, directory, reader) != GoalHistory::default() {
                let message = "`kills`, `killed`, `replaced` and `never` only apply to a goal";
                let error = Diagnostic::new(message, answer.span.clone(), "this is a question");
                reader.report(error.hint("replace `answer` with `steps`, or remove those keys"));
            }
            let question = read_question(&table.question, table.choices.as_ref(), answer, reader);
            let explanation = trimmed_or_empty(&table.why);
            Some(Check::Question(QuizQuestion { explanation, ..question }))
        }
        (None, Some(steps)) => {
            if let Some(why) = &table.why {
                let message = "`why` only applies to a question";
                let error = Diagnostic::new(message, why.span.clone(), "this check is a goal");
                reader.report(error.hint("remove `why`: a goal is explained by the learner's run"));
            }
            check_forbidden_steps(table, reader);
            Some(Check::Goal(Goal {
                text: table.question.value.trim().to_owned(),
                steps: texts(Some(steps)),
                forbidden_keywords: texts(table.without.as_ref()),
                setup_steps: setup_steps.to_vec(),
                history: read_history(table, directory, reader),
            }))
        }
        _ => {
            let message = "`check` needs exactly one of `answer` and `steps`";
            let error = Diagnostic::new(message, table.question.span.clone(), "in this check");
            reader.report(error.hint("use `answer` for a question, or `steps` to verify a goal"));
            None
        }
    }
}

fn read_history(
    table: &CheckTable,
    directory: &NodeDirectory,
    reader: &mut ValueReader<'_>,
) -> GoalHistory {
    for name in table.killed.iter().flatten().chain(&table.replaced) {
        if directory.find(&name.value).is_err() {
            let span = reader.inside_quotes(&name.span);
            reader.report(Diagnostic::new("unknown node in `check`", span, "expected a node"));
        }
    }

    let mut forbidden_incidents = Vec::new();
    for word in table.never.iter().flatten() {
        if let Some(&(_, incident)) = INCIDENTS.iter().find(|(name, _)| *name == word.value) {
            forbidden_incidents.push(incident);
        } else {
            let span = reader.inside_quotes(&word.span);
            let error =
                Diagnostic::new("unknown incident in `never`", span, "expected an incident");
            let names = INCIDENTS.iter().map(|(name, _)| *name);
            reader.report(error.maybe_hint(suggest::hint(&word.value, names)));
        }
    }

    GoalHistory {
        kill_count: table.kills,
        victims: texts(table.killed.as_ref()),
        replaced: table.replaced.as_ref().map(|name| name.value.clone()),
        forbidden_incidents,
    }
}

/// Reports the words in `without` that do not start any step.
fn check_forbidden_steps(table: &CheckTable, reader: &mut ValueReader<'_>) {
    let known: Vec<&str> = verbs().collect();
    for word in table.without.iter().flatten() {
        if !known.contains(&word.value.as_str()) {
            let span = reader.inside_quotes(&word.span);
            let label = "expected the first word of a step";
            let error = Diagnostic::new("unknown step in `without`", span, label);
            reader.report(error.maybe_hint(suggest::hint(&word.value, known.clone())));
        }
    }
}

fn read_statistic(table: &FigureTable, reader: &mut ValueReader<'_>) -> LessonStatistic {
    if !LessonStatistic::PLACEHOLDERS
        .iter()
        .any(|placeholder| table.sentence.value.contains(placeholder))
    {
        let error = Diagnostic::new(
            "missing placeholder in `says`",
            table.sentence.span.clone(),
            "expected `{time}`, `{number}` or `{often}`",
        );
        reader.report(error);
    }
    LessonStatistic {
        sentence: table.sentence.value.trim().to_owned(),
        measure: table.measure.as_ref().map(|measure| measure.value.clone()),
        overrides: texts(table.set.as_ref()),
        steps: texts(table.steps.as_ref()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load;

    fn load_with(lesson: &str, steps: &str) -> Result<Lesson, String> {
        let text =
            format!("[cluster]\nmasters = 3\nformed = true\n{lesson}\n[script]\nsteps = [{steps}]");
        match load("a.toml", text.as_bytes(), &[]) {
            Ok(plan) => plan.lesson.ok_or_else(|| "no lesson".to_owned()),
            Err(rejected) => Err(rejected.diagnostics[0].message.clone()),
        }
    }

    const LESSON: &str = "[lesson]\nbegin = 'b'\nanswer = 'a'\npredict = { question = 'q', choices = ['Yes, it is', 'no'], answer = 'Yes, it is' }";

    #[test]
    fn lesson_needs_exactly_one_ask_step() {
        assert!(load_with(LESSON, "'ask', 'wait 1s'").is_ok());
        assert_eq!(load_with(LESSON, "'wait 1s'").unwrap_err(), "this question is never asked");
        assert_eq!(load_with(LESSON, "'ask', 'ask'").unwrap_err(), "duplicate `ask` step");
        assert_eq!(load_with("", "'ask'").unwrap_err(), "`ask` requires a `[lesson]` table");
    }

    #[test]
    fn an_answer_can_be_chosen_by_its_number_or_its_words() {
        let predict = load_with(LESSON, "'ask'").unwrap().prediction_question;
        let answers = ["1", " yes, it  is. ", "2", "no", "3", ""];
        assert_eq!(
            answers.map(|answer| predict.is_correct(answer)),
            [true, true, false, false, false, false]
        );
        assert_eq!(
            answers.map(|answer| predict.is_answered_by(answer)),
            [true, true, true, true, false, false]
        );
    }

    #[test]
    fn invalid_checks_and_figures_are_rejected() {
        let with = |more: &str| load_with(&format!("{LESSON}\n{more}"), "'ask'").unwrap_err();
        assert_eq!(
            with("check = { question = 'q' }"),
            "`check` needs exactly one of `answer` and `steps`"
        );
        assert_eq!(
            with("check = { question = 'q', choices = ['a'], answer = 'b' }"),
            "the answer is not one of the choices"
        );
        assert_eq!(
            with("check = { question = 'q', steps = ['wait 1s'], without = ['kil'] }"),
            "unknown step in `without`"
        );
        assert_eq!(with("figure = [{ says = 'x' }]"), "missing placeholder in `says`");
    }
}
