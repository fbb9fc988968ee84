//! A lesson as text for a terminal.

use std::io::{self, Write};
use std::ops::ControlFlow;

use anstyle::Style;

use crate::report::width::Width;
use crate::runner::record::{Record, Sink, What};
use sim_scenario::plan::Plan;
use sim_scenario::plan::lesson::QuizQuestion;
use sim_scenario::step::Step;
use sim_scenario::visible::Visible;

const HEADING: Style = Style::new().bold();

/// Where a lesson is written.
pub struct Sheet<'a> {
    /// What takes the text.
    pub out: &'a mut dyn Write,
    /// How wide its lines are.
    pub width: Width,
}

impl Sheet<'_> {
    /// A heading with a blank line above it.
    ///
    /// # Errors
    /// If `out` does not take it.
    pub fn heading(&mut self, text: &str) -> io::Result<()> {
        writeln!(self.out)?;
        for line in self.width.lines(&Visible(text).to_string()) {
            writeln!(self.out, "{HEADING}{line}{HEADING:#}")?;
        }
        Ok(())
    }

    /// Some sentences, whose own line breaks mean nothing.
    ///
    /// # Errors
    /// If `out` does not take it.
    pub fn paragraph(&mut self, text: &str) -> io::Result<()> {
        self.hanging("", text)
    }

    /// A point of a list.
    ///
    /// # Errors
    /// If `out` does not take it.
    pub fn point(&mut self, text: &str) -> io::Result<()> {
        self.hanging("- ", text)
    }

    /// A question, and what can be chosen, with numbers.
    ///
    /// # Errors
    /// If `out` does not take it.
    pub fn question(&mut self, question: &QuizQuestion) -> io::Result<()> {
        self.paragraph(&question.text)?;
        let mut choices = question.choices.iter().zip(1..);
        choices.try_for_each(|(choice, number)| self.hanging(&format!("  {number}) "), choice))
    }

    fn hanging(&mut self, before: &str, text: &str) -> io::Result<()> {
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        write!(self.out, "{}", self.width.hanging(before, &Visible(&text).to_string()))
    }
}

/// Passes on what a learner sees of a run: neither the head and the question, which stand above it already, nor
/// what became of clients that the script does not speak of.
pub struct LearnerView<'a, S> {
    /// What takes the rest.
    pub sink: S,
    /// What is run.
    pub plan: &'a Plan,
}

impl<S: Sink> Sink for LearnerView<'_, S> {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        match is_shown(self.plan, &record.what) {
            true => self.sink.record(record),
            false => ControlFlow::Continue(()),
        }
    }
}

fn is_shown(plan: &Plan, what: &What) -> bool {
    let stops = |name: &str| {
        plan.steps.iter().any(|step| matches!(&step.step, Step::StopWorkload(it) if it == name))
    };
    match what {
        What::Begin { .. } => false,
        What::Note(text) => {
            !plan.lesson.iter().any(|lesson| lesson.predict.lines().any(|line| line == *text))
        }
        What::Step(text, _) => text.strip_prefix("stop workload ").is_none_or(stops),
        What::Workload(outcome) => stops(&outcome.summary.name),
        _ => true,
    }
}
