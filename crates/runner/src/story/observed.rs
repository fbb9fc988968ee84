//! Builds a [`Story`] from events that were observed on real servers, outside the simulator.
//!
//! Such a story has no failure reports, message deliveries or causal links, because a real server
//! does not expose them.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use crate::runner::record::{Record, RecordEvent, Sink, Summary};
use crate::story::recorder::Recorder;
use crate::story::{Act, Story};
use sim_engine::network::NodeNo;
use sim_engine::world::data::DataRecord;
use sim_engine::world::observe::{RecordPayload, ServiceUpdate};
use sim_scenario::plan::Plan;
use sim_store::id::Ids;
use sim_store::time::{EventId, Time};

/// A sink that keeps the script's commands and workload results, and forwards every record.
pub struct ScriptLog<'s> {
    records: Vec<Record>,
    sink: &'s mut dyn Sink,
}

impl<'s> ScriptLog<'s> {
    pub fn new(sink: &'s mut dyn Sink) -> ScriptLog<'s> {
        ScriptLog { records: Vec::new(), sink }
    }

    #[must_use]
    pub fn into_records(self) -> Vec<Record> {
        self.records
    }
}

impl Sink for ScriptLog<'_> {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if !matches!(record.what, RecordEvent::Output(..) | RecordEvent::Log { .. }) {
            self.records.push(record.clone());
        }
        self.sink.record(record)
    }

    fn progress(&mut self, now: Time) {
        self.sink.progress(now);
    }
}

/// Merges observed events with the records of the script, in time order.
pub struct ObservedStory<'a> {
    plan: &'a Plan,
    recorder: Recorder,
    script: VecDeque<Record>,
    at: Time,
    event: EventId,
    /// The record of data, if the keys were read back.
    pub data: DataRecord,
}

impl<'a> ObservedStory<'a> {
    /// Creates an empty story from the script records that a [`ScriptLog`] collected.
    #[must_use]
    pub fn new(plan: &'a Plan, script: Vec<Record>) -> ObservedStory<'a> {
        let recorder = Recorder::new(plan, false);
        ObservedStory {
            plan,
            recorder,
            script: script.into(),
            at: Time::ZERO,
            event: EventId(0),
            data: DataRecord::default(),
        }
    }

    /// Begins a group of acts that happened together. If the script sent a command at `at`, its
    /// records of that instant come first. Otherwise they come last, because a command that follows
    /// a fault is entered at the time of the fault.
    pub fn begin_event(&mut self, at: Time, is_command: bool) {
        while let Some(record) = self.script.front() {
            let is_due = record.at < at || (is_command && record.at == at);
            if !is_due {
                break;
            }
            self.recorder.record_script_event(record);
            self.script.pop_front();
        }

        self.at = at;
        self.event = EventId(self.event.0 + 1);
    }

    /// Adds an act to the current event. `is_loaded_state` marks state that a node had when it
    /// started.
    pub fn push(&mut self, act: Act, is_loaded_state: bool, ids: &Ids) {
        self.recorder.observed(self.at, self.event, act, is_loaded_state, ids);
    }

    /// Adds a change in a node's treatment of clients to the current event.
    pub fn service(&mut self, node: NodeNo, update: ServiceUpdate<'_>) {
        self.recorder.service.absorb(self.at, &RecordPayload::Service(node, update));
    }

    /// Completes the story of a run on `servers` whose script started at `began`.
    #[must_use]
    pub fn finish(
        mut self,
        servers: String,
        summary: Summary,
        began: Time,
        ended: Time,
    ) -> Story<'a> {
        for record in &self.script {
            self.recorder.record_script_event(record);
        }
        let story = Story::recorded(self.plan, self.recorder, summary, began, ended);
        Story { real_servers: Some(servers), data: self.data, ..story }
    }
}
