//! Describes the shrunk example of each kind of harm, and the effect of its remedy.

use crate::campaign::impact::{ExampleVerdict, ImpactExample, RemedyEffect, example_id};
use crate::report::entry;
use crate::report::impact::{Detail, ImpactReport, format_size, label};
use crate::report::layout::{COLUMNS, wrap_with_indents};
use crate::trial;
use crate::trial::impact::{ENDLESS, ImpactKind};
use sim_runner::report::count;

pub(in crate::report) struct ExampleText {
    pub(in crate::report) id: String,
    pub(in crate::report) title: String,
    /// The faults, as indented lines.
    pub(in crate::report) steps: Vec<String>,
    pub(in crate::report) explanation: String,
}

impl ExampleText {
    pub(in crate::report) fn lines(&self) -> Vec<String> {
        let title = wrap_with_indents(&self.title, "", "  ");
        [title, self.steps.clone(), wrap_with_indents(&self.explanation, "  ", "  ")].concat()
    }
}

impl ImpactReport<'_> {
    /// Returns the examples, the worst first.
    pub(in crate::report) fn examples(&self, detail: Detail) -> Vec<ExampleText> {
        let kinds = match detail {
            Detail::Brief => self.impact.leading_kinds(),
            Detail::Full => self.impact.kinds(),
        };
        let describe = |kind| Some(self.describe_example(kind, self.impact.example(kind)?, detail));
        kinds.into_iter().filter_map(describe).collect()
    }

    /// Returns all examples with their replay commands.
    pub(in crate::report) fn full_paragraphs(&self) -> Vec<Vec<String>> {
        let replay = &self.report.context.replay;
        let with_command =
            |text: &ExampleText| [text.lines(), replay.timeline_lines(&text.id, COLUMNS)].concat();
        self.examples(Detail::Full).iter().map(with_command).collect()
    }

    fn describe_example(
        &self,
        kind: &ImpactKind,
        example: &ImpactExample,
        detail: Detail,
    ) -> ExampleText {
        let id = example_id(kind, example.seed);
        let file = trial::parse(&example.scenario);
        let steps = file.map(|file| entry::generated_steps(&file)).unwrap_or_default();

        let cases = self.impact.cases(kind);
        let harm = match kind {
            ImpactKind::Endless(_) | ImpactKind::ResyncLoop | ImpactKind::RestartLoop => {
                String::new()
            }
            _ if example.size == ENDLESS => ", for good".to_owned(),
            ImpactKind::LostWrites => format!(", which loses {}", format_size(kind, example.size)),
            _ => format!(", for {}", format_size(kind, example.size)),
        };
        let ending = if steps.is_empty() { " without any fault." } else { ":" };
        let title = format!("{}, such as ID {id}{harm}{ending}", counted_label(kind, cases));

        let mut sentences = Vec::from_iter(example.reason.clone());
        if detail == Detail::Full && !kind.is_loop() {
            sentences.push(describe_verdict(&example.verdict));
        }
        if let Some(remedy) = &example.remedy {
            sentences.push(describe_remedy(remedy, example.remedy_effect, cases));
        }
        if let Some(promise) = example.promise.as_ref().filter(|_| detail == Detail::Full) {
            sentences.push(format!("The example ends with `{promise}`, which fails."));
        }
        ExampleText { id, title, steps, explanation: sentences.join(" ") }
    }
}

/// Returns a clause such as `3 never recover`.
fn counted_label(kind: &ImpactKind, cases: u64) -> String {
    let singular = match kind {
        ImpactKind::Endless(_) if cases != 1 => return format!("{} never recover", count(cases)),
        _ if cases != 1 => return format!("{} {}", count(cases), label(kind)),
        ImpactKind::Endless(_) => "never recovers",
        ImpactKind::ResyncLoop => "has a resync loop",
        ImpactKind::RestartLoop => "has a restart loop",
        ImpactKind::LostWrites => "loses writes",
        ImpactKind::Outage => "has an outage",
        ImpactKind::LingeringOutage => "stays down after the faults",
    };
    format!("1 {singular}")
}

fn describe_remedy(remedy: &str, effect: Option<RemedyEffect>, cases: u64) -> String {
    let Some(RemedyEffect { tried, remaining }) = effect else {
        return format!("With {remedy}, the example does not fail.");
    };
    let all = if tried < cases { "the first" } else { "these" };
    let outcome = match remaining {
        _ if tried == 1 => "this does not happen".to_owned(),
        0 => format!("none of {all} {tried} remains"),
        1 => format!("1 of {all} {tried} remains"),
        _ => format!("{remaining} of {all} {tried} remain"),
    };
    format!("With {remedy}, {outcome}.")
}

fn describe_verdict(verdict: &ExampleVerdict) -> String {
    let ExampleVerdict::Violation { invariant, cause } = verdict else {
        return "Redis allows this by design.".to_owned();
    };
    match cause.known_issues().first() {
        Some(issue) => format!("This resembles the known weakness `{}`.", issue.cause().id),
        None => format!("This violates the invariant `{invariant}`."),
    }
}
