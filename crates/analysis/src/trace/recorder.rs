//! Records the events of a run as it executes.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::rc::Rc;
use std::sync::Arc;

use crate::trace::commands::{CliExit, CliOutcome, RunningClis, ScriptInput, is_operation};
use crate::trace::event::{EventKind, TraceEvent};
use crate::trace::exit_reasons::ExitReasons;
use crate::trace::key_samples::KeySampler;
use crate::trace::node_samples::NodeSampler;
use crate::trace::rescheduling::Reschedulings;
use crate::trace::stale_addresses::AddressWatch;
use crate::trace::stalls::StallLog;
use crate::trace::writes::WriteLog;
use crate::trace::{ConditionChange, RecordingOptions};
use sim_core::{EventId, GroupIx, Ids, NodeId, NodeIx, Reply, Span, Time};
use sim_engine::{
    NodeNo, Observer, RecordPayload, ServiceLog, Site, Subscription, View, WorkloadDriver,
    WorkloadSummary, World, WorldRecord,
};
use sim_node::{Exit, FailEvidence, LinkId, Notice, PromotionBasis};
use sim_runner::{
    CliProgress, CliStart, FailedStep, Job, PodChange, Record, RecordEvent, Sink, SinkHooks,
    StepProgress,
};
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{CliRunMode, InputLine, RedisCli};

/// The polling interval for a watched query. It is the same interval that `wait until` uses.
const PERIOD: Span = Span::millis(100);

/// An observer that collects the events of a run.
#[derive(Debug, Clone, Default)]
pub(super) struct Recorder {
    /// The programs that the nodes ran, unless they were simulated.
    pub(super) real_servers: Option<String>,
    pub(super) initial_view: View,
    pub(super) events: Vec<TraceEvent>,
    pub(super) service: ServiceLog,
    pub(super) stall_log: StallLog,
    pub(super) workloads: Vec<WorkloadSummary>,
    pub(super) node_by_id: BTreeMap<NodeIx, NodeNo>,
    pub(super) ids: BTreeMap<NodeNo, NodeId>,
    pub(super) all_ids: BTreeMap<NodeIx, NodeId>,
    pub(super) node_lists: BTreeMap<GroupIx, Vec<NodeIx>>,
    /// The number of nodes that must be healthy before recording starts. Until then, startup
    /// notices from a pre-formed cluster only update the initial view.
    awaited_nodes: usize,
    /// The event ID and sender of the last bus message that was read.
    message: Option<(EventId, NodeNo)>,
    /// Nodes that have just started and are still reporting the state that they loaded from disk.
    loading: BTreeSet<NodeNo>,
    /// Whether to record rejected commands. This requires keeping each client's last command.
    records_rejections: bool,
    commands: BTreeMap<LinkId, String>,
    running: RunningClis,
    pub(super) reschedulings: Reschedulings,
    pub(super) exit_reasons: ExitReasons,
    /// Detects stale addresses after nodes have moved.
    address_watch: AddressWatch,
    /// `None` if the script has no write, because following commands slows a run down.
    pub(super) writes: Option<WriteLog>,
    /// Samples the values of keys used in commands, if sampling is enabled.
    pub(super) keys: Option<KeySampler>,
    pub(super) node_samples: NodeSampler,
}

impl Recorder {
    pub(super) fn new(plan: &Plan, records_rejections: bool) -> Recorder {
        let awaited_nodes = plan.initial_cluster.map_or(0, |formation| formation.nodes() as usize);
        let directory = &plan.roster;
        let address_watch = AddressWatch::new(directory.all().map(|node| directory.address(node)));
        let writes =
            plan.steps.iter().any(|planned| planned.step.may_write()).then(WriteLog::default);
        Recorder { awaited_nodes, records_rejections, address_watch, writes, ..Recorder::default() }
    }

    /// Records the nodes that still use a peer's old address. No notice reports that.
    pub(super) fn scan_addresses(&mut self, world: &World) {
        for kind in self.address_watch.scan(world) {
            self.record_external_event(world.now(), kind);
        }
    }

    /// Updates the records that are kept beside the events.
    pub(super) fn update_side_records(&mut self, at: Time, payload: &RecordPayload<'_>) {
        self.service.apply(at, payload);
        self.stall_log.record(at, payload);
        self.node_samples.record(at, payload);
    }

    /// Stores an event, or applies it to the initial view if recording has not started. Recording
    /// starts when the pre-formed cluster becomes healthy, or at the first fault or command.
    fn store_event(&mut self, event: TraceEvent) {
        if matches!(event.kind, EventKind::Fault(_) | EventKind::Input(_)) {
            self.awaited_nodes = 0;
        }
        if self.awaited_nodes == 0 {
            self.reschedulings.apply(self.events.len(), &event);
            self.events.push(event);
            return;
        }

        event.kind.apply_to(&mut self.initial_view);
        if let EventKind::Notice(_, Notice::State { ok: true, .. }) = event.kind {
            let nodes = self.initial_view.nodes();
            let healthy = nodes.filter(|(_, view)| view.is_responsive() && view.state_ok());
            if healthy.count() >= self.awaited_nodes {
                self.awaited_nodes = 0;
            }
        }
    }

    /// Records an event that does not originate in the simulation's event queue.
    fn record_external_event(&mut self, at: Time, kind: EventKind) {
        self.store_event(TraceEvent {
            at,
            event: EventId::EXTERNAL,
            sender: None,
            is_loaded_state: false,
            command_event: None,
            kind,
        });
    }

    /// Records an event that was observed on a real server.
    pub(super) fn record_observed(
        &mut self,
        at: Time,
        event: EventId,
        kind: EventKind,
        is_loaded_state: bool,
        ids: &Ids,
    ) {
        if let EventKind::Notice(node, notice) = kind {
            self.store_references(node, notice, ids);
        }
        if let Some(payload) = kind.payload() {
            self.update_side_records(at, &payload);
        }

        // A real server can crash on any command, so show the one that was running.
        let is_crash = matches!(kind, EventKind::Exited(_, Some(Exit::Crash)));
        let command = if is_crash || kind.may_result_from_command() {
            self.running.find_cause_of(&kind)
        } else {
            None
        };
        self.store_event(TraceEvent {
            at,
            event,
            sender: None,
            is_loaded_state,
            command_event: command,
            kind,
        });
    }

    /// Records the commands and workload results of the script.
    pub(super) fn record_script_event(&mut self, record: &Record) {
        match &record.what {
            RecordEvent::Command(text) => {
                self.record_input(record.at, ScriptInput::new(text.clone()));
            }
            // The start has rows of its own.
            RecordEvent::Pod(event) if event.change != PodChange::Started => {
                let mut input = ScriptInput::new(event.text.clone());
                input.pod_event = Some((event.node, event.change));
                self.record_input(record.at, input);
            }
            RecordEvent::Typed(text) => {
                self.record_repl_input(record.at, self.running.foreground(), text)
            }
            RecordEvent::Exited(job, code) => {
                let command = self.running.end(*job);
                let cli = command.and_then(|command| self.input_mut(command)?.cli.as_ref());
                let outcome = match code {
                    _ if cli.is_some_and(|cli| !cli.filters.is_empty()) => CliOutcome::Piped,
                    0 => CliOutcome::Succeeded,
                    _ => CliOutcome::Failed,
                };
                self.record_exit(record.at, command, outcome);
            }
            RecordEvent::Aborted { .. } => {
                let command = self.running.end_aborted();
                self.record_exit(record.at, command, CliOutcome::Killed);
            }
            RecordEvent::Workload(outcome) => self.workloads.push(outcome.summary.clone()),
            _ => {}
        }
    }

    fn record_exit(&mut self, at: Time, command: Option<usize>, outcome: CliOutcome) {
        let exit = CliExit { at, event_count: self.events.len(), outcome };
        if let Some(input) = command.and_then(|command| self.input_mut(command)) {
            input.exit = Some(exit);
        }
    }

    fn record_input(&mut self, at: Time, input: ScriptInput) {
        self.record_external_event(at, EventKind::Input(Box::new(input)));
    }

    fn input_mut(&mut self, event: usize) -> Option<&mut ScriptInput> {
        let EventKind::Input(input) = &mut self.events[event].kind else { return None };
        Some(input)
    }

    pub(super) fn record_cli_start(&mut self, start: &CliStart) {
        if let Some(keys) = &mut self.keys {
            keys.watch(&start.cli.words.join(" "));
        }
        if let Some(text) = &start.delayed_step {
            self.record_input(start.at, ScriptInput::new(text.clone()));
        }
        let event = self.events.len() - 1;
        if let Some(input) = self.input_mut(event) {
            input.cli = Some(Arc::new(start.cli.clone()));
            input.is_delayed = start.delayed_step.is_some();
            input.is_concurrent_operation = is_operation(&start.cli)
                && (input.is_delayed || start.cli.mode == CliRunMode::Background);
        }
        self.running.start(start, event);
    }

    fn record_cli_progress(&mut self, at: Time, job: Job, progress: CliProgress<'_>) {
        if let CliProgress::Printed = progress {
            return;
        }
        if let Some(command) = self.running.get_mut(job) {
            command.is_idle = matches!(progress, CliProgress::Prompted(_));
        }
        if let CliProgress::Received(line) = progress {
            self.record_repl_input(at, Some(job), line);
        }
    }

    /// Records a line typed into redis-cli, unless it answers a `--cluster` prompt.
    fn record_repl_input(&mut self, at: Time, job: Option<Job>, line: &str) {
        if let Some(keys) = &mut self.keys {
            keys.watch(line);
        }
        let Some(command) = job.and_then(|job| self.running.get_mut(job)) else { return };
        if !command.cli.is_cluster_manager()
            && let EventKind::Input(program) = &self.events[command.first_event].kind
        {
            command.event = self.events.len();
            let mut input = ScriptInput::new(format!("{}> {line}", program.text));
            input.cli = Some(Arc::clone(&command.cli));
            if command.cli.mode == CliRunMode::Interactive {
                let words = InputLine::new(line.to_owned(), 0..0).words();
                input.is_concurrent_operation =
                    is_operation(&RedisCli::new(words, CliRunMode::Foreground));
            }
            self.record_input(at, input);
        }
    }

    /// Returns an event if a node replied with an error. MOVED and ASK redirections do not count.
    fn rejection_event(&mut self, what: &RecordPayload<'_>) -> Option<EventKind> {
        match *what {
            RecordPayload::Command { client, args, .. } => {
                let words: Vec<_> = args.iter().map(|word| String::from_utf8_lossy(word)).collect();
                self.commands.insert(client, words.join(" "));
                None
            }
            RecordPayload::Reply { node, client, reply } => {
                let error = reply.error()?;
                if error.starts_with("MOVED ") || error.starts_with("ASK ") {
                    return None;
                }
                let command = self.commands.get(&client)?;
                Some(EventKind::CommandRejected(node, command.clone(), error.to_owned()))
            }
            _ => None,
        }
    }

    /// Stores the IDs and node lists that a notice refers to by index.
    fn store_references(&mut self, node: NodeNo, notice: Notice, ids: &Ids) {
        match notice {
            Notice::OwnId(name) => {
                self.node_by_id.insert(name, node);
                self.ids.insert(node, ids.id(name));
                self.all_ids.insert(name, ids.id(name));
            }
            Notice::EndOfBatch => {
                self.loading.remove(&node);
            }
            Notice::Fail { evidence: FailEvidence::Majority { reporters: group, .. }, .. }
            | Notice::Promoted { basis: PromotionBasis::Votes { from: group, .. }, .. } => {
                self.node_lists.insert(group, ids.group(group).to_vec());
            }
            _ => {}
        }
    }
}

impl Observer for Recorder {
    fn subscription(&self) -> Subscription {
        Subscription {
            packets: true,
            commands: self.records_rejections || self.writes.is_some(),
            keys: self.keys.is_some(),
            ..View::FULL_SUBSCRIPTION
        }
    }

    fn wants_data_record(&self) -> bool {
        true
    }

    fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids) {
        self.update_side_records(record.at, &record.payload);
        if let Some(writes) = &mut self.writes {
            writes.record(record.at, &record.payload);
        }
        if let Some(keys) = &mut self.keys {
            keys.record(record.at, &record.payload);
        }

        // Keep the context that this event and later ones are annotated with.
        let mut is_loaded_state = false;
        match record.payload {
            RecordPayload::Delivered { from: Some(Site::Node(sender)), .. } => {
                self.message = Some((record.event, sender));
            }
            RecordPayload::Started { node, .. } => {
                self.loading.insert(node);
            }
            RecordPayload::Exited { node, reason: Some(reason), .. } => {
                self.exit_reasons.record(record.at, node, reason);
            }
            RecordPayload::Notice { node, notice } => {
                is_loaded_state = self.loading.contains(&node);
                self.store_references(node, notice, ids);
            }
            _ => {}
        }

        let kind = match EventKind::of(&record.payload) {
            None if self.records_rejections => self.rejection_event(&record.payload),
            kind => kind,
        };
        let Some(kind) = kind else { return };
        self.address_watch.record_move(&kind);

        let heard_from = match self.message {
            Some((event, sender)) if event == record.event => Some(sender),
            _ => None,
        };
        let command_event =
            if kind.may_result_from_command() { self.running.find_cause_of(&kind) } else { None };
        self.store_event(TraceEvent {
            at: record.at,
            event: record.event,
            sender: heard_from,
            is_loaded_state,
            command_event,
            kind,
        });
    }
}

/// A sink that records the script's commands and forwards every record.
pub(super) struct ScriptRecorder<'s> {
    pub(super) recorder: Rc<RefCell<Recorder>>,
    pub(super) sink: &'s mut dyn Sink,
    pub(super) plan: &'s Plan,
    /// The condition or query to watch.
    pub(super) options: &'s RecordingOptions,
    pub(super) detector: Option<sim_runner::ChangeDetector<'s>>,
    /// The time at which the query was last polled.
    pub(super) last_queried: Option<Time>,
    /// The changes in the result of the watched condition or query.
    pub(super) changes: Vec<ConditionChange>,
    pub(super) failed_steps: Vec<FailedStep>,
}

impl Sink for ScriptRecorder<'_> {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        self.recorder.borrow_mut().record_script_event(record);
        self.sink.record(record)
    }

    fn progress(&mut self, now: Time) {
        self.sink.progress(now);
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self
    }
}

impl SinkHooks for ScriptRecorder<'_> {
    fn step_progress(&mut self, at: Time, step: &PlannedStep, progress: StepProgress) {
        self.sink.hooks().step_progress(at, step, progress);
    }

    fn failed_steps(&mut self) -> Option<&mut Vec<FailedStep>> {
        Some(&mut self.failed_steps)
    }

    fn step_reply(&mut self, node: &str, reply: &Reply) {
        self.sink.hooks().step_reply(node, reply);
    }

    fn cli_started(&mut self, start: &CliStart) {
        self.recorder.borrow_mut().record_cli_start(start);
        self.sink.hooks().cli_started(start);
    }

    fn cli_progress(&mut self, at: Time, job: Job, progress: CliProgress<'_>) {
        self.recorder.borrow_mut().record_cli_progress(at, job, progress);
        self.sink.hooks().cli_progress(at, job, progress);
    }

    fn inspect_unfinished_workload(&mut self, workload: &WorkloadDriver, world: &World) {
        let summary = workload.summary(world);
        let recorded = &mut self.recorder.borrow_mut().workloads;
        if workload.is_running() {
            recorded.push(summary);
        } else if let Some(at_stop) =
            recorded.iter_mut().rfind(|earlier| earlier.name == summary.name)
        {
            // Writes can still be lost after their clients have stopped.
            let outages = std::mem::take(&mut at_stop.outages);
            *at_stop = WorkloadSummary { outages, ..summary };
        }
    }

    fn may_inspect(&mut self) -> bool {
        true
    }

    fn wants_inspection(&mut self) -> bool {
        let samples_nodes =
            self.options.samples_keys && self.recorder.borrow().node_samples.is_needed();
        self.options.condition.is_some() || samples_nodes || self.inspects_links()
    }

    fn inspects_links(&mut self) -> bool {
        let has_query = match &self.detector {
            Some(detector) => detector.reads_links(),
            None => self.options.condition.is_some() || self.options.query.is_some(),
        };
        let recorder = self.recorder.borrow();
        let has_writes = recorder.writes.as_ref().is_some_and(WriteLog::follows_writes);
        let has_samples = recorder.keys.as_ref().is_some_and(|keys| keys.is_needed() || has_writes);
        has_query || has_samples || recorder.address_watch.is_needed()
    }

    /// Samples keys and stale addresses, and records when the watched condition or query changes
    /// between true and false.
    fn inspect(&mut self, world: &World, output: &str) {
        let now = world.now();
        if let Recorder { keys: Some(keys), writes, .. } = &mut *self.recorder.borrow_mut() {
            // The values and the copies of a write are shown side by side.
            if writes.as_ref().is_some_and(WriteLog::needs_sample) {
                keys.expedite();
            }
            keys.sample(world);
            if let Some(writes) = writes {
                writes.sample_copies(world);
            }
        }

        if self.options.samples_keys {
            self.recorder.borrow_mut().node_samples.sample(world);
        }
        self.recorder.borrow_mut().scan_addresses(world);

        // A condition is evaluated whenever it may have changed, but a query only once per period.
        let holds = if let Some(condition) = &self.options.condition {
            let may_have_changed =
                self.detector.as_mut().is_none_or(|detector| detector.poll(world));
            if !may_have_changed {
                return;
            }
            sim_runner::condition_holds(self.plan, condition, output, world)
        } else if let Some(query) = &self.options.query
            && self.last_queried.is_none_or(|last| now >= last + PERIOD)
        {
            self.last_queried = Some(now);
            sim_runner::query_would_pass(self.plan, query, world)
        } else {
            return;
        };

        if self.changes.last().is_none_or(|last| last.holds != holds) {
            let event_count = self.recorder.borrow().events.len();
            self.changes.push(ConditionChange { at: now, event_count, holds });
        }
    }
}
