//! The notes of a run. Unlike a warning, a note never fails a scenario.

use std::collections::{BTreeMap, BTreeSet};

use crate::interpreter::ScriptState;
use crate::record::Sink;
use sim_scenario::ByteSpan;
use sim_scenario::plan::Plan;

/// Advice about the step at `span`.
pub(crate) struct RunNote {
    pub(crate) span: ByteSpan,
    pub(crate) text: String,
}

/// The texts by the offset of their step, so that a step in a loop has only one.
#[derive(Default)]
pub(super) struct RunNotes {
    timing_notes: BTreeMap<usize, String>,
    input_notes: BTreeMap<usize, String>,
}

impl ScriptState {
    pub(crate) fn add_notes(&mut self, notes: impl IntoIterator<Item = RunNote>) {
        for RunNote { span, text } in notes {
            self.warnings.notes.timing_notes.entry(span.start).or_insert(text);
        }
    }

    /// Adds a note about the input of redis-cli.
    pub(in crate::interpreter) fn note_input(&mut self, span: &ByteSpan, text: String) {
        self.warnings.notes.input_notes.entry(span.start).or_insert(text);
    }

    /// Passes the run's failed steps and notes to a sink, if it collects them.
    pub fn report_notes(&mut self, plan: &Plan, sink: &mut dyn Sink) {
        if let Some(reported) = sink.hooks().failed_steps() {
            reported.extend(self.failed_steps().cloned());
        }
        let Some(reported) = sink.hooks().notes() else { return };
        let RunNotes { timing_notes, input_notes } = std::mem::take(&mut self.warnings.notes);

        // A warning or the timing says more than that a step has failed.
        let failures = self.failed_steps().filter(|failure| !failure.has_warning);
        let mut notes: BTreeMap<usize, String> =
            failures.map(|failure| (failure.span.start, failure.describe(""))).collect();
        notes.extend(timing_notes);

        let notes: BTreeSet<(usize, String)> = notes.into_iter().chain(input_notes).collect();
        for (offset, text) in notes {
            let place = plan.source.location(offset);
            reported.push(format!("{}:{}: {text}", place.name, place.line));
        }
    }
}
