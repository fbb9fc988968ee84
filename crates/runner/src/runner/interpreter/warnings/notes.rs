//! The notes of a run. Unlike a warning, a note never fails a scenario.

use std::collections::{BTreeMap, BTreeSet};

use crate::runner::interpreter::ScriptState;
use crate::runner::record::Sink;
use sim_scenario::plan::Plan;
use sim_scenario::source::ByteSpan;

/// Advice about the step at `span`.
pub(crate) struct RunNote {
    pub(crate) span: ByteSpan,
    pub(crate) text: String,
}

/// The texts by the offset of their step, so that a step in a loop has only one.
#[derive(Default)]
pub(super) struct RunNotes {
    about_timing: BTreeMap<usize, String>,
    about_input: BTreeMap<usize, String>,
    pub(super) about_failures: BTreeMap<usize, String>,
    /// The likely cause of the last redis-cli's failure, if the backend knew one before it ran.
    pub(super) failure_hint: Option<String>,
}

impl ScriptState {
    pub(crate) fn add_notes(&mut self, notes: impl IntoIterator<Item = RunNote>) {
        for RunNote { span, text } in notes {
            self.warnings.notes.about_timing.entry(span.start).or_insert(text);
        }
    }

    /// Adds a note about the input of redis-cli.
    pub(in crate::runner::interpreter) fn note_input(&mut self, span: &ByteSpan, text: String) {
        self.warnings.notes.about_input.entry(span.start).or_insert(text);
    }

    pub(in crate::runner::interpreter) fn set_failure_hint(&mut self, hint: Option<String>) {
        self.warnings.notes.failure_hint = hint;
    }

    /// Passes the run's notes to a sink, if it collects them. Call this before
    /// [`report_warnings`](Self::report_warnings).
    pub fn report_notes(&mut self, plan: &Plan, sink: &mut dyn Sink) {
        let Some(reported) = sink.notes() else { return };
        let RunNotes { about_timing, about_input, about_failures: mut notes, .. } =
            std::mem::take(&mut self.warnings.notes);

        // A warning or the timing says more than that a step has failed.
        for warning in &self.warnings.found {
            if warning.message == super::failed_commands::UNCHECKED_FAILURE {
                notes.remove(&warning.span.start);
            }
        }
        notes.extend(about_timing);

        let mut notes: BTreeSet<(usize, String)> = notes.into_iter().chain(about_input).collect();
        for RunNote { span, text } in self.warnings.pod_exits.notes(plan) {
            notes.insert((span.start, text));
        }
        for (offset, text) in notes {
            let place = plan.source.location(offset);
            reported.push(format!("{}:{}: {text}", place.name, place.line));
        }
    }
}
