//! Builds a [`Trace`] from events that were observed on real servers, outside the simulator.
//!
//! Such a story has no failure reports, message deliveries or causal links, because a real server
//! does not expose them.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use crate::trace::recorder::Recorder;
use crate::trace::{EventKind, Trace};
use sim_core::{EventId, Ids, Time};
use sim_engine::{DataRecord, NodeNo, RecordPayload, ServiceUpdate};
use sim_runner::{
    CliStart, FailedStep, Record, RecordEvent, Sink, SinkHooks, StepProgress, Summary,
};
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{self, Command, Context, Entry, Step};
use sim_scenario::words::Line;

/// A sink that keeps the script's commands and workload results, and forwards every record.
pub struct ScriptLog<'s> {
    records: Vec<ScriptEntry>,
    pub failed_steps: Vec<FailedStep>,
    sink: &'s mut dyn Sink,
}

impl<'s> ScriptLog<'s> {
    pub fn new(sink: &'s mut dyn Sink) -> ScriptLog<'s> {
        ScriptLog { records: Vec::new(), failed_steps: Vec::new(), sink }
    }

    #[must_use]
    pub fn into_script(self) -> Vec<ScriptEntry> {
        self.records
    }
}

impl Sink for ScriptLog<'_> {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if !matches!(record.what, RecordEvent::Output(..) | RecordEvent::Log { .. }) {
            self.records.push(ScriptEntry::Record(record.clone()));
        }
        self.sink.record(record)
    }

    fn progress(&mut self, now: Time) {
        self.sink.progress(now);
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self
    }
}

impl SinkHooks for ScriptLog<'_> {
    fn step_progress(&mut self, at: Time, step: &PlannedStep, progress: StepProgress) {
        self.sink.hooks().step_progress(at, step, progress);
    }

    fn failed_steps(&mut self) -> Option<&mut Vec<FailedStep>> {
        Some(&mut self.failed_steps)
    }

    fn cli_started(&mut self, start: &CliStart) {
        self.records.push(ScriptEntry::Cli(start.clone()));
        self.sink.hooks().cli_started(start);
    }
}

/// An action of the script.
#[derive(Debug, Clone)]
pub enum ScriptEntry {
    Record(Record),
    Cli(CliStart),
}

impl ScriptEntry {
    fn at(&self) -> Time {
        match self {
            ScriptEntry::Record(record) => record.at,
            ScriptEntry::Cli(start) => start.at,
        }
    }

    fn send_to(&self, recorder: &mut Recorder) {
        match self {
            ScriptEntry::Record(record) => recorder.record_script_event(record),
            ScriptEntry::Cli(start) => recorder.record_cli_start(start),
        }
    }
}

/// Merges observed events with the records of the script, in time order.
pub struct ObservedTrace<'a> {
    plan: &'a Plan,
    recorder: Recorder,
    script: VecDeque<ScriptEntry>,
    at: Time,
    event: EventId,
    /// The record of data, if the keys were read back.
    pub data: DataRecord,
}

impl<'a> ObservedTrace<'a> {
    /// Creates an empty story from the script records that a [`ScriptLog`] collected.
    #[must_use]
    pub fn with_script(plan: &'a Plan, script: Vec<ScriptEntry>) -> ObservedTrace<'a> {
        let recorder = Recorder::new(plan, false);
        ObservedTrace {
            plan,
            recorder,
            script: script.into(),
            at: Time::ZERO,
            event: EventId(0),
            data: DataRecord::default(),
        }
    }

    /// Like [`with_script`](Self::with_script), for records alone. Their commands are parsed again.
    #[must_use]
    pub fn new(plan: &'a Plan, records: Vec<Record>) -> ObservedTrace<'a> {
        let mut script = Vec::new();
        for record in records {
            let start = parse_cli_start(plan, &record);
            script.push(ScriptEntry::Record(record));
            script.extend(start.map(ScriptEntry::Cli));
        }
        ObservedTrace::with_script(plan, script)
    }

    /// Begins a group of acts that happened together. If the script sent a command at `at`, its
    /// records of that instant come first. Otherwise they come last, because a command that follows
    /// a fault is entered at the time of the fault.
    pub fn begin_event(&mut self, at: Time, is_command: bool) {
        while let Some(record) = self.script.front() {
            let is_due = record.at() < at || (is_command && record.at() == at);
            if !is_due {
                break;
            }
            record.send_to(&mut self.recorder);
            self.script.pop_front();
        }

        self.at = at;
        self.event = EventId(self.event.0 + 1);
    }

    /// Adds an act to the current event. `is_loaded_state` marks state that a node had when it
    /// started.
    pub fn push(&mut self, kind: EventKind, is_loaded_state: bool, ids: &Ids) {
        self.recorder.record_observed(self.at, self.event, kind, is_loaded_state, ids);
    }

    /// Adds a change in a node's treatment of clients to the current event.
    pub fn push_service_change(&mut self, node: NodeNo, update: ServiceUpdate<'_>) {
        if let ServiceUpdate::Admission(admission) = update {
            self.recorder.node_samples.record_observed(self.at, node, admission);
        }
        self.recorder.update_side_records(self.at, &RecordPayload::Service(node, update));
    }

    /// Completes the story of a run on `servers` whose script started at `began`.
    #[must_use]
    pub fn finish(
        mut self,
        servers: String,
        summary: Summary,
        began: Time,
        ended: Time,
    ) -> Trace<'a> {
        for record in &self.script {
            record.send_to(&mut self.recorder);
        }
        self.recorder.real_servers = Some(servers);
        let trace = Trace::from_recorder(self.plan, self.recorder, summary, began, ended);
        Trace { data: self.data, ..trace }
    }
}

fn parse_cli_start(plan: &Plan, record: &Record) -> Option<CliStart> {
    let (text, delayed_step) = match &record.what {
        RecordEvent::Command(text) => (text, None),
        RecordEvent::Step(text, _) => (text, Some(text.clone())),
        _ => return None,
    };
    let directory = &plan.roster;
    let entry =
        step::parse(&Line::detached(text), Context { roster: directory, start: plan.header.start })
            .ok()?;
    let Entry::Step { step: Step::Command(Command::RedisCli(cli)), .. } = entry else {
        return None;
    };

    let address = cli.server_address();
    let target = directory.all().find(|&node| Some(directory.address(node)) == address);
    Some(CliStart { at: record.at, cli, target, delayed_step })
}
