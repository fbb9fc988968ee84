//! Removes times, the seed and the server version from the records of a run.

use std::ops::ControlFlow;

use crate::record::{Record, RecordEvent, Sink, SinkHooks, StepDuration};
use crate::report::stable::{EpochMode, StableNames, cluster_nodes};
use sim_core::NodeId;
use sim_core::text::Role;
use sim_engine::{NodeNo, WorkloadSummary};
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;

/// A sink that forwards the stable part of each record, and collects the IDs of the nodes.
pub(in crate::report) struct StableRecords<'a> {
    pub(in crate::report) plan: &'a Plan,
    pub(in crate::report) names: &'a mut StableNames,
    pub(in crate::report) sink: &'a mut dyn Sink,
}

impl StableRecords<'_> {
    /// Returns true for a note that only the model, or only a run on real servers, adds.
    fn is_backend_note(&self, text: &str) -> bool {
        if !["note: ", "not tested: ", "not checked"].iter().any(|start| text.starts_with(start)) {
            return false;
        }
        let mut steps = self.plan.steps.iter();
        !steps.any(|planned| matches!(&planned.step, Step::Note(note) if note == text))
    }
}

impl Sink for StableRecords<'_> {
    /// Forwards a record without the details that depend on timing or on the backend.
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        let mut record = record.clone();
        match &mut record.what {
            RecordEvent::Begin { .. } => return ControlFlow::Continue(()),
            RecordEvent::Note(text) if self.is_backend_note(text) => {
                return ControlFlow::Continue(());
            }
            RecordEvent::Step(_, duration) => {
                // Whether a wait was already over is a matter of timing, but a skipped step is not.
                let skip_reason =
                    if duration.is_skipped() { duration.already.take() } else { None };
                *duration = StepDuration { already: skip_reason, ..StepDuration::default() };
            }
            RecordEvent::Pod(event) => event.text = mask_durations(&event.text),
            // A line without a role is printed without its process ID and date.
            RecordEvent::Log { line, .. } => line.role = Role::Raw,
            RecordEvent::Workload(outcome) => {
                let verdict = format!("  {}", workload_verdict(&outcome.summary));
                record.what = RecordEvent::Step(verdict, StepDuration::default());
            }
            _ => {}
        }
        self.sink.record(&record)
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self
    }
}

impl SinkHooks for StableRecords<'_> {
    fn identify_nodes(&mut self, id_of: &dyn Fn(NodeNo) -> Option<NodeId>) {
        for node in self.plan.roster.all() {
            if let Some(id) = id_of(node) {
                self.names.add(&self.plan.roster, node, id);
            }
        }
    }

    fn pipe_input(&mut self, output: &[u8]) -> Option<Vec<u8>> {
        let output = str::from_utf8(output).ok()?;
        Some(
            cluster_nodes::prepare_for_pipe(output, self.names, EpochMode::of(self.plan))
                .into_bytes(),
        )
    }
}

/// Summarises a workload without its counts, which all depend on timing.
fn workload_verdict(summary: &WorkloadSummary) -> &'static str {
    if !summary.losses.is_empty() {
        "some acknowledged writes were lost"
    } else if summary.unknown > 0 {
        "some acknowledged writes are in slots without a master"
    } else if summary.acknowledged == 0 {
        "no write was acknowledged"
    } else {
        "all acknowledged writes were kept"
    }
}

/// Replaces each duration in a message, such as `2.5s` or `1m30s`, with `[time]`. Quoted values
/// stay.
pub(in crate::report) fn mask_durations(message: &str) -> String {
    let mut words = Vec::new();
    for word in message.split(' ') {
        let bare = word.trim_matches(['+', '(', ')', ',', ':', ';', '.']);
        if is_duration(bare) {
            words.push(word.replace(bare, "[time]"));
        } else {
            words.push(word.to_owned());
        }
    }
    words.join(" ")
}

fn is_duration(word: &str) -> bool {
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    if !word.starts_with(is_numeric) || word.ends_with(is_numeric) {
        return false;
    }
    word.split(is_numeric).all(|unit| ["", "us", "ms", "s", "m", "h", "d"].contains(&unit))
}
