//! The note on lost keys that ends `sim run`.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use crate::trace::data_loss;
use sim_core::Time;
use sim_engine::{LostKeyGroup, World};
use sim_node::KeyName;
use sim_runner::{Record, RecordEvent, Sink, SinkHooks};
use sim_scenario::plan::Plan;

/// The losses that the reports of a run's workloads have stated.
#[derive(Debug, Default)]
pub struct ReportedLosses {
    keys: BTreeSet<KeyName>,
    /// The time of the last report that has a lost write.
    last_report: Option<Time>,
}

impl ReportedLosses {
    /// Returns a sink that forwards to `sink`, and collects the losses that it receives.
    pub fn watch<'a>(&'a mut self, sink: &'a mut dyn Sink) -> impl Sink + 'a {
        ReportWatcher { reported: self, sink }
    }

    /// Returns the note on the keys that a run has lost, with the count of its timeline. Returns
    /// `None` if there are none, or if the workloads have reported all of the losses.
    #[must_use]
    pub fn note(&self, plan: &Plan, world: &World) -> Option<String> {
        if world.key_losses().all(|group| self.covers(group, plan)) {
            return None;
        }

        let keys = BTreeSet::from_iter(world.key_losses().flat_map(|group| &group.keys));
        Some(format!("{}; `sim timeline` shows when and why", data_loss::keys_lost(&keys, plan)))
    }

    fn covers(&self, group: &LostKeyGroup, plan: &Plan) -> bool {
        if group.keys.is_subset(&self.keys) {
            return true;
        }

        // A report omits the keys whose only write was never acknowledged.
        let precedes_report =
            group.event.zip(self.last_report).is_some_and(|(event, report)| event.at <= report);
        let has_other_writers =
            !plan.recording.is_empty() || plan.steps.iter().any(|planned| planned.step.may_write());
        let has_initial_data = plan.nodes.iter().any(|node| !node.data.ballast.is_empty());
        precedes_report && !has_other_writers && !has_initial_data
    }
}

struct ReportWatcher<'a> {
    reported: &'a mut ReportedLosses,
    sink: &'a mut dyn Sink,
}

impl Sink for ReportWatcher<'_> {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if let RecordEvent::Workload(outcome) = &record.what
            && !outcome.summary.losses.is_empty()
        {
            let keys =
                outcome.summary.losses.iter().map(|loss| KeyName::new(0, loss.key.as_bytes()));
            self.reported.keys.extend(keys);
            self.reported.last_report = Some(record.at);
        }
        self.sink.record(record)
    }

    fn progress(&mut self, now: Time) {
        self.sink.progress(now);
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self.sink.hooks()
    }
}
