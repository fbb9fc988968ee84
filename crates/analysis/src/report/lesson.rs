//! Terminal output for lessons.

use std::io::{self, Write};
use std::ops::ControlFlow;

use anstyle::Style;

use sim_runner::report::Width;
use sim_runner::{Record, RecordEvent, Sink};
use sim_scenario::escape::Escaped;
use sim_scenario::plan::{Plan, QuizQuestion};
use sim_scenario::step::Step;

const HEADING: Style = Style::new().bold();

/// Writes word-wrapped lesson text.
pub struct LessonWriter<'a> {
    pub out: &'a mut dyn Write,
    pub width: Width,
}

impl LessonWriter<'_> {
    /// Writes a heading, preceded by a blank line.
    pub fn heading(&mut self, text: &str) -> io::Result<()> {
        writeln!(self.out)?;
        for line in self.width.wrap_lines(&Escaped(text).to_string()) {
            writeln!(self.out, "{HEADING}{line}{HEADING:#}")?;
        }
        Ok(())
    }

    /// Writes a paragraph, reflowed to the output width.
    pub fn paragraph(&mut self, text: &str) -> io::Result<()> {
        self.write_hanging("", text)
    }

    /// Writes a list item.
    pub fn list_item(&mut self, text: &str) -> io::Result<()> {
        self.write_hanging("- ", text)
    }

    /// Writes a question and its numbered choices.
    pub fn question(&mut self, question: &QuizQuestion) -> io::Result<()> {
        self.paragraph(&question.text)?;
        let mut choices = question.choices.iter().zip(1..);
        choices
            .try_for_each(|(choice, number)| self.write_hanging(&format!("  {number}) "), choice))
    }

    fn write_hanging(&mut self, before: &str, text: &str) -> io::Result<()> {
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        write!(self.out, "{}", self.width.wrap_hanging(before, &Escaped(&text).to_string()))
    }
}

/// A sink that filters out records that a learner does not need.
///
/// The header and the question are hidden because they have already been printed. A workload's
/// summary is hidden unless the script stops the workload explicitly.
pub struct LearnerFilter<'a, S> {
    pub sink: S,
    pub plan: &'a Plan,
}

impl<S: Sink> Sink for LearnerFilter<'_, S> {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if !is_shown(self.plan, &record.what) {
            return ControlFlow::Continue(());
        }
        self.sink.record(record)
    }
}

fn is_shown(plan: &Plan, event: &RecordEvent) -> bool {
    match event {
        RecordEvent::Begin { .. } => false,
        RecordEvent::Note(text) => !is_part_of_question(plan, text),
        RecordEvent::Step(text, _) => match text.strip_prefix("stop workload ") {
            Some(name) => script_stops_workload(plan, name),
            None => true,
        },
        RecordEvent::Workload(outcome) => script_stops_workload(plan, &outcome.summary.name),
        _ => true,
    }
}

fn is_part_of_question(plan: &Plan, note: &str) -> bool {
    plan.lesson
        .as_ref()
        .is_some_and(|lesson| lesson.prediction_question.lines().any(|line| line == note))
}

fn script_stops_workload(plan: &Plan, workload: &str) -> bool {
    plan.steps.iter().any(|step| matches!(&step.step, Step::StopWorkload(name) if name == workload))
}
