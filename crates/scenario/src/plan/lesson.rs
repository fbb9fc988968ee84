//! The lesson of a plan: its questions with their answers, and its goal.

use crate::diagnostic::Diagnostic;
use crate::file::{CheckTable, FigureTable, LessonTable, QuestionTable, ScenarioFile};
use crate::located::Located;
use crate::plan::{PlannedStep, ValueReader};
use crate::step::{Step, verbs};
use crate::suggest;

/// A lesson: what the scenario shows is asked first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lesson {
    /// What there is to see before anything happens.
    pub begin: String,
    /// What is asked while time stands still.
    pub predict: QuizQuestion,
    /// What the learner is to do then.
    pub task: String,
    /// What to look at meanwhile.
    pub see: String,
    /// What happens, and why.
    pub answer: String,
    /// What else is worth trying.
    pub more: String,
    /// How the learner finds out whether it was understood.
    pub check: Option<Check>,
    /// What is measured over many seeds.
    pub figures: Vec<Figure>,
}

/// A question with one right answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuizQuestion {
    /// The question.
    pub text: String,
    /// What can be chosen; if there is nothing, the answer is typed.
    pub choices: Vec<String>,
    /// The right answer.
    pub answer: String,
}

/// How the learner finds out whether a lesson was understood.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Check {
    /// By another question.
    Question(QuizQuestion),
    /// By bringing something about.
    Goal(Goal),
}

/// Something to bring about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Goal {
    /// What.
    pub text: String,
    /// Steps that go well behind a script that has reached it.
    pub steps: Vec<String>,
    /// What steps must not begin with that are done for it.
    pub without: Vec<String>,
    /// The steps before the question, which no learner has to do.
    pub given: Vec<String>,
}

/// Something that is measured over many seeds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Figure {
    /// The sentence in which it stands, with [one of these](Figure::PLACES) where it belongs.
    pub says: String,
    /// What is measured; if nothing is, runs are counted in which all went as expected.
    pub measure: Option<String>,
    /// What is different about the scenario, as `--set` takes it.
    pub set: Vec<String>,
    /// What is done in the place of the script, if it is something else.
    pub steps: Vec<String>,
}

impl Figure {
    /// What stands for a figure in its sentence: a time, a number, how often something has happened.
    pub const PLACES: [&str; 3] = ["{time}", "{number}", "{often}"];
}

impl QuizQuestion {
    /// The question and what can be chosen, a line each, as a run prints them.
    pub fn lines(&self) -> impl Iterator<Item = String> + '_ {
        let text = self.text.split_whitespace().collect::<Vec<_>>().join(" ");
        std::iter::once(text).chain(self.choices.iter().map(|choice| format!("- {choice}")))
    }

    /// Whether this answers the question at all, rightly or wrongly.
    #[must_use]
    pub fn is_answered_by(&self, answer: &str) -> bool {
        let is_number =
            answer.trim().parse().is_ok_and(|number| (1..=self.choices.len()).contains(&number));
        let is_choice = |choice: &String| plain(choice) == plain(answer);
        let is_free = self.choices.is_empty() && !answer.trim().is_empty();
        is_free || is_number || self.choices.iter().any(is_choice)
    }

    /// Whether an answer is right: the text, however it is spaced and capitalised, or the number of the choice.
    #[must_use]
    pub fn is_right(&self, answer: &str) -> bool {
        let chosen = answer.trim().parse::<usize>().ok().and_then(|number| number.checked_sub(1));
        match chosen.and_then(|number| self.choices.get(number)) {
            Some(choice) => *choice == self.answer,
            None => plain(answer) == plain(&self.answer),
        }
    }
}

/// An answer without what does not matter: blanks, quotes and capital letters.
fn plain(text: &str) -> String {
    let words: Vec<&str> = text.trim_matches(['"', '\'', '.', ' ']).split_whitespace().collect();
    words.join(" ").to_lowercase()
}

/// Reads the lesson of a file. `steps` are those of its script.
pub(super) fn read(
    file: &ScenarioFile,
    steps: &[PlannedStep],
    reader: &mut ValueReader<'_>,
) -> Option<Lesson> {
    // A step that could not be read may have been the one that asks.
    if reader.mistakes.is_empty() {
        check_ask(file.lesson.as_ref(), steps, reader);
    }
    let table = &file.lesson.as_ref()?.value;
    let text = |text: &Option<Located<String>>| {
        text.as_ref().map(|text| text.value.trim().to_owned()).unwrap_or_default()
    };
    let before = steps.iter().take_while(|step| step.step != Step::Ask);
    let given: Vec<String> = before.flat_map(PlannedStep::lines).collect();
    let QuestionTable { question, choices, answer } = &table.predict;
    Some(Lesson {
        begin: table.begin.value.trim().to_owned(),
        predict: answered(question, choices.as_ref(), answer, reader),
        task: text(&table.task),
        see: text(&table.see),
        answer: table.answer.value.trim().to_owned(),
        more: text(&table.more),
        check: table.check.as_ref().and_then(|check| self::check(check, &given, reader)),
        figures: table.figure.iter().map(|table| figure(table, reader)).collect(),
    })
}

/// A lesson asks once, and nothing else does.
fn check_ask(
    lesson: Option<&Located<LessonTable>>,
    steps: &[PlannedStep],
    reader: &mut ValueReader<'_>,
) {
    let mut asks = steps.iter().filter(|step| step.step == Step::Ask);
    match (lesson, asks.next(), asks.next()) {
        (None, Some(step), _) => {
            let mistake = Diagnostic::new(
                "there is no question to ask",
                step.span.clone(),
                "this asks that of `[lesson]`",
            );
            reader.complain(mistake.hint("write a remark instead: `# TEXT`"));
        }
        (Some(lesson), None, _) => {
            let place = lesson.value.predict.question.span.clone();
            let mistake =
                Diagnostic::new("this question is never asked", place, "no step `ask` asks it");
            reader.complain(
                mistake.hint("put \"ask\" between the steps before and behind the question"),
            );
        }
        (Some(_), Some(first), Some(second)) => {
            let mistake =
                Diagnostic::new("a lesson asks only once", second.span.clone(), "the second time");
            reader.complain(mistake.see(first.span.clone(), "asked here"));
        }
        _ => {}
    }
}

fn texts(list: Option<&Vec<Located<String>>>) -> Vec<String> {
    list.into_iter().flatten().map(|text| text.value.clone()).collect()
}

fn answered(
    question: &Located<String>,
    choices: Option<&Vec<Located<String>>>,
    answer: &Located<String>,
    reader: &mut ValueReader<'_>,
) -> QuizQuestion {
    if let Some(choices) = choices
        && !choices.iter().any(|choice| choice.value == answer.value)
    {
        let place = reader.inside_quotes(&answer.span);
        let mistake =
            Diagnostic::new("the answer cannot be chosen", place, "not one of the `choices`");
        let known = choices.iter().map(|choice| choice.value.as_str()).collect::<Vec<_>>();
        reader.complain(mistake.maybe_hint(suggest::hint(&answer.value, known)));
    }
    QuizQuestion {
        text: question.value.trim().to_owned(),
        choices: texts(choices),
        answer: answer.value.clone(),
    }
}

fn check(table: &CheckTable, given: &[String], reader: &mut ValueReader<'_>) -> Option<Check> {
    match (&table.answer, &table.steps) {
        (Some(answer), None) => {
            Some(Check::Question(answered(&table.question, table.choices.as_ref(), answer, reader)))
        }
        (None, Some(steps)) => {
            let known: Vec<&str> = verbs().collect();
            for word in table.without.iter().flatten() {
                if !known.contains(&word.value.as_str()) {
                    let place = reader.inside_quotes(&word.span);
                    let mistake = Diagnostic::new(
                        "no learner could do this",
                        place,
                        "no step begins with this word",
                    );
                    reader.complain(mistake.maybe_hint(suggest::hint(&word.value, known.clone())));
                }
            }
            Some(Check::Goal(Goal {
                text: table.question.value.trim().to_owned(),
                steps: texts(Some(steps)),
                without: texts(table.without.as_ref()),
                given: given.to_vec(),
            }))
        }
        _ => {
            let place = table.question.span.clone();
            let mistake = Diagnostic::new(
                "it is not known what is right here",
                place,
                "needs either `answer` or `steps`",
            );
            reader.complain(mistake.hint(
                "`answer` is for a question; `steps` go well if the learner has reached a goal",
            ));
            None
        }
    }
}

fn figure(table: &FigureTable, reader: &mut ValueReader<'_>) -> Figure {
    if !Figure::PLACES.iter().any(|place| table.says.value.contains(place)) {
        let mistake = Diagnostic::new(
            "no figure stands in this sentence",
            table.says.span.clone(),
            "needs `{time}`, `{number}` or `{often}`",
        );
        reader.complain(mistake);
    }
    Figure {
        says: table.says.value.trim().to_owned(),
        measure: table.measure.as_ref().map(|measure| measure.value.clone()),
        set: texts(table.set.as_ref()),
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
    fn a_lesson_asks_once_and_nothing_else_does() {
        assert!(load_with(LESSON, "'ask', 'wait 1s'").is_ok());
        assert_eq!(load_with(LESSON, "'wait 1s'").unwrap_err(), "this question is never asked");
        assert_eq!(load_with(LESSON, "'ask', 'ask'").unwrap_err(), "a lesson asks only once");
        assert_eq!(load_with("", "'ask'").unwrap_err(), "there is no question to ask");
    }

    #[test]
    fn an_answer_can_be_chosen_by_its_number_or_its_words() {
        let predict = load_with(LESSON, "'ask'").unwrap().predict;
        let answers = ["1", " yes, it  is. ", "2", "no", "3", ""];
        assert_eq!(
            answers.map(|answer| predict.is_right(answer)),
            [true, true, false, false, false, false]
        );
        assert_eq!(
            answers.map(|answer| predict.is_answered_by(answer)),
            [true, true, true, true, false, false]
        );
    }

    #[test]
    fn what_cannot_be_right_is_refused() {
        let with = |more: &str| load_with(&format!("{LESSON}\n{more}"), "'ask'").unwrap_err();
        assert_eq!(with("check = { question = 'q' }"), "it is not known what is right here");
        assert_eq!(
            with("check = { question = 'q', choices = ['a'], answer = 'b' }"),
            "the answer cannot be chosen"
        );
        assert_eq!(
            with("check = { question = 'q', steps = ['wait 1s'], without = ['kil'] }"),
            "no learner could do this"
        );
        assert_eq!(with("figure = [{ says = 'x' }]"), "no figure stands in this sentence");
    }
}
