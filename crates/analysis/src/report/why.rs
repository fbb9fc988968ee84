//! Output for `sim why`: the answer, followed by the chain of events that led to it.

use std::io::{self, Write};

use petgraph::dot::{Config, Dot};
use petgraph::graph::DiGraph;
use serde::Serialize;

use crate::report::timeline::TIME_RANGE_THRESHOLD;
use crate::trace::formatter::sentence;
use crate::trace::why::{Answer, ChainStep, SuggestedQuestion};
use sim_core::Time;
use sim_runner::report::json::VERSION;
use sim_runner::report::{Column, Width, padded_row, shell, write_json_line};
use sim_scenario::durations::offset;
use sim_scenario::escape::Escaped;

/// The width of the time column.
const INDENT: usize = 9;

/// A printable answer to a `sim why` question.
#[derive(Debug)]
pub struct WhyReport<'a> {
    pub question: &'a str,
    pub answer: &'a Answer,
}

/// The maximum padded width of an event description in the list of suggested questions.
const DESCRIPTION_WIDTH_MAX: usize = 50;

/// A printable list of suggested questions about a run.
#[derive(Debug)]
pub struct SuggestionsReport<'a> {
    /// The scenario as it was named on the command line.
    pub scenario: &'a str,
    /// Times are printed relative to this instant.
    pub time_origin: Time,
    pub suggestions: &'a [SuggestedQuestion],
}

#[derive(Serialize)]
struct SuggestionRecord<'a> {
    v: u32,
    #[serde(rename = "type")]
    kind: &'static str,
    at_us: u64,
    zero_us: u64,
    what: &'a str,
    question: &'a str,
}

impl SuggestionsReport<'_> {
    /// Writes the questions as text, with an example command.
    pub fn text(&self, out: &mut dyn Write) -> io::Result<()> {
        self.text_with_options(&[], out)
    }

    /// Like [`Self::text`], for a run that needs these command-line options to be repeated.
    pub fn text_with_options(&self, options: &[String], out: &mut dyn Write) -> io::Result<()> {
        if self.suggestions.is_empty() {
            let text = "Nothing happened in the cluster that needs explaining.";
            return writeln!(
                out,
                "{text}\nYou can still ask about any scenario condition (see `sim help conditions`)."
            );
        }
        writeln!(out, "Questions you can ask about this run:\n")?;
        let longest_description =
            self.suggestions.iter().map(|suggestion| suggestion.description.chars().count()).max();
        let columns = [
            Column::right(7),
            Column::left(longest_description.unwrap_or(0).min(DESCRIPTION_WIDTH_MAX)),
            Column::left(0),
        ];
        for SuggestedQuestion { at, description, question } in self.suggestions {
            let cells =
                [offset(*at, self.time_origin), capitalise(description), shell::quote(question)];
            writeln!(out, "{}", Escaped(&padded_row(&columns, &cells)))?;
        }

        let mut example_command = vec!["sim", "why", self.scenario, &self.suggestions[0].question];
        example_command.extend(options.iter().map(String::as_str));
        writeln!(out, "\n  {}", Escaped(&shell::join(example_command)))
    }

    /// Writes one line of JSON per question.
    pub fn json(&self, out: &mut dyn Write) -> io::Result<()> {
        for SuggestedQuestion { at, description, question } in self.suggestions {
            let record = SuggestionRecord {
                v: VERSION,
                kind: "question",
                at_us: at.0,
                zero_us: self.time_origin.0,
                what: description,
                question,
            };
            write_json_line(out, &record)?;
        }
        Ok(())
    }
}

#[derive(Serialize)]
struct ReasonRecord<'a> {
    v: u32,
    #[serde(rename = "type")]
    kind: &'static str,
    question: &'a str,
    answer: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    from_us: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    to_us: Option<u64>,
    zero_us: u64,
    reasons: Vec<CauseRecord>,
}

#[derive(Serialize)]
struct CauseRecord {
    at_us: u64,
    until_us: u64,
    text: String,
    because: Vec<usize>,
}

/// Capitalises a sentence if it starts with an ordinary word. Node names and commands are left
/// unchanged.
fn capitalise(text: &str) -> String {
    const CAPITALISABLE_WORDS: [&str; 20] = [
        "the",
        "all",
        "not",
        "nodes",
        "slot",
        "slots",
        "no",
        "each",
        "something",
        "who",
        "it",
        "a",
        "an",
        "two",
        "nobody",
        "one",
        "traffic",
        "writes",
        "masters",
        "failure",
    ];

    let first_word = text.split(' ').next().unwrap_or_default();
    if !CAPITALISABLE_WORDS.contains(&first_word) {
        return text.to_owned();
    }
    format!("{}{}", text[..1].to_uppercase(), &text[1..])
}

impl WhyReport<'_> {
    /// Returns the answer as one sentence, followed by any notes.
    fn sentence(&self) -> String {
        let sentences: Vec<String> = [self.headline()].into_iter().chain(self.notes()).collect();
        sentences.join(" ")
    }

    fn notes(&self) -> impl Iterator<Item = String> {
        self.answer.notes.iter().map(|note| format!("{}.", capitalise(note)))
    }

    fn headline(&self) -> String {
        let Answer { claim, reason: because, from, chain, notes, .. } = self.answer;
        let mut sentence = format!("{claim}{}", self.period());
        if let Some(because) = because {
            sentence += &format!(", because {because}");
        } else if from.is_none() && chain.is_empty() && notes.is_empty() {
            sentence += "; this was so from the start";
        }
        sentence.push('.');
        capitalise(&sentence)
    }

    /// Returns the clause that states when the claim held, with a leading space.
    fn period(&self) -> String {
        let from = self.answer.from.map(|time| offset(time, self.answer.time_origin));
        let to = self.answer.to.map(|time| offset(time, self.answer.time_origin));
        match (from, to) {
            (Some(from), _) if self.answer.is_instant => format!(" at {from}"),
            (Some(from), Some(to)) => format!(" from {from} to {to}"),
            (Some(from), None) => format!(" from {from} onwards"),
            (None, Some(to)) => format!(" until {to}"),
            (None, None) => String::new(),
        }
    }

    /// Writes the answer as text, 80 columns wide.
    pub fn text(&self, out: &mut dyn Write) -> io::Result<()> {
        self.write_wrapped(Width::default(), out)
    }

    /// Writes the answer as text, wrapped to `width`.
    pub fn write_wrapped(&self, width: Width, out: &mut dyn Write) -> io::Result<()> {
        let bold = anstyle::Style::new().bold();
        for line in width.wrap_lines(&Escaped(&self.headline()).to_string()) {
            writeln!(out, "{bold}{line}{bold:#}")?;
        }
        for note in self.notes() {
            write!(out, "{}", width.wrap_hanging("- ", &Escaped(&note).to_string()))?;
        }

        for step in &self.answer.chain {
            let timestamp = offset(step.at, self.answer.time_origin);
            let text = Escaped(&self.line(step)).to_string();
            for (index, part) in width.minus(INDENT).wrap_lines(&text).iter().enumerate() {
                let time = if index == 0 { timestamp.as_str() } else { "" };
                writeln!(out, "{time:>7}  {part}")?;
            }
        }
        Ok(())
    }

    /// Returns the answer after `label`, followed by only the first and last events of its chain.
    #[must_use]
    pub(crate) fn summary(&self, label: &str, width: Width) -> String {
        const EVENTS_AT_EACH_END: usize = 2;
        let mut text = width.wrap_hanging(label, &Escaped(&self.sentence()).to_string());

        // The middle of the chain is replaced by one line, if that saves any lines.
        let steps = &self.answer.chain;
        let middle = EVENTS_AT_EACH_END..steps.len().saturating_sub(EVENTS_AT_EACH_END);
        for (index, step) in steps.iter().enumerate() {
            if middle.len() < 2 || !middle.contains(&index) {
                let time = format!("{:>7}  ", offset(step.at, self.answer.time_origin));
                text += &width.wrap_hanging(&time, &Escaped(&self.line(step)).to_string());
            } else if index == middle.start {
                text += &format!("{:>7}  ({} more events)\n", "…", middle.len());
            }
        }
        text
    }

    fn line(&self, step: &ChainStep) -> String {
        let mut text = step.text.clone();
        if step.until.since(step.at) >= TIME_RANGE_THRESHOLD {
            text += &format!(" (last at {})", offset(step.until, self.answer.time_origin));
        }

        sentence(&text, &self.answer.names)
    }

    /// Writes the answer as one line of JSON.
    pub fn json(&self, out: &mut dyn Write) -> io::Result<()> {
        let to_record = |step: &ChainStep| CauseRecord {
            at_us: step.at.0,
            until_us: step.until.0,
            text: step.text.clone(),
            because: step.causes.clone(),
        };
        let line = ReasonRecord {
            v: VERSION,
            kind: "why",
            question: self.question,
            answer: self.sentence(),
            from_us: self.answer.from.map(|at| at.0),
            to_us: self.answer.to.map(|at| at.0),
            zero_us: self.answer.time_origin.0,
            reasons: self.answer.chain.iter().map(to_record).collect(),
        };
        write_json_line(out, &line)
    }

    /// Writes the answer as a Graphviz graph, with an edge from each cause to its effect.
    pub fn dot(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut graph: DiGraph<String, &str> = DiGraph::new();
        let steps = &self.answer.chain;
        let mut nodes = Vec::new();
        for step in steps {
            let label =
                format!("{}\n{}", offset(step.at, self.answer.time_origin), self.line(step));
            nodes.push(graph.add_node(label));
        }

        for (step, &node) in steps.iter().zip(&nodes) {
            for cause in step.causes.iter().filter_map(|&cause| nodes.get(cause)) {
                graph.add_edge(*cause, node, "");
            }
        }
        write!(out, "{}", Dot::with_config(&graph, &[Config::EdgeNoLabel]))
    }
}
