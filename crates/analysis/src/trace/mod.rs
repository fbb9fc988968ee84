//! The structured history of a run, from which timelines and explanations are built.
//!
//! A [`Trace`] combines the script's commands with the notices that the world sends to its
//! [observers](sim_engine). Each event records a time, a node and the evidence that
//! the node acted on. The history is analysed after the run, so descriptions can use information
//! from later events. For example, they can state which failure reports completed the quorum and
//! which votes decided an election.
//!
//! *Architecture invariant:* this module never parses log lines, and recording does not change the
//! run. Layout, colours and files belong to the reports.

mod activities;
mod captions;
pub(crate) mod causes;
pub(crate) mod clients;
mod commands;
mod cuts;
pub mod data_loss;
mod deliveries;
mod dual_masters;
mod event;
mod exit_reasons;
mod failed_syncs;
mod flag_index;
pub mod format;
pub mod formatter;
mod in_flight;
mod key_samples;
mod node_samples;
mod observation;
mod observed;
mod operations;
mod outage_reason;
mod outage_recorder;
mod pending_pings;
pub(crate) mod phases;
pub(crate) mod playback;
mod present_phases;
pub(crate) mod quorum;
mod recorder;
mod report_index;
mod rescheduling;
mod row;
mod service_snapshot;
pub mod service_text;
mod shard;
mod shard_data;
mod stale_addresses;
mod stalls;
pub mod summary;
mod tasks;
pub(crate) mod timeline;
mod wait_outages;
pub mod why;
pub(crate) mod writes;

pub use crate::trace::activities::{ActivityChange, NodeActivity};
pub use crate::trace::captions::{PlaybackCaption, captions};
pub use crate::trace::causes::CausalGraph;
pub use crate::trace::causes::impairments::NoReplyCause;
pub use crate::trace::commands::ScriptInput;
pub use crate::trace::cuts::Cuts;
pub use crate::trace::deliveries::{Deliveries, MissedReport, PingOrPong, UnansweredPeriod};
pub use crate::trace::event::{EventKind, TraceEvent};
pub use crate::trace::failed_syncs::{FailedSync, FailedSyncEnd, describe_sync_failure};
pub use crate::trace::flag_index::{FailureFlags, FlagIndex, PendingPing};
pub use crate::trace::in_flight::InFlight;
pub use crate::trace::key_samples::KeySample;
pub use crate::trace::node_samples::{OpenSlotChange, SlotMark};
pub use crate::trace::observation::{AbortStatus, Observation};
pub use crate::trace::observed::{ObservedTrace, ScriptEntry, ScriptLog};
pub use crate::trace::outage_reason::OutageReason;
pub use crate::trace::outage_recorder::OutageRecorder;
pub use crate::trace::phases::{Outage, OutagePhase, PhaseKind};
pub use crate::trace::playback::{
    ElectionProgress, PeerHealth, Playback, ProcessState, ShardService, describe_exit,
};
pub use crate::trace::quorum::Quorum;
pub use crate::trace::rescheduling::Rescheduling;
pub use crate::trace::row::Occupant;
pub use crate::trace::service_snapshot::{ServiceSnapshot, ShardState};
pub use crate::trace::shard::QuorumCount;
pub use crate::trace::tasks::{Overflow, SyncSetback, TaskPeriod};
pub use crate::trace::timeline::{
    MasterCount, RowContent, Shard, StartKind, StopCause, Timeline, TimelineRow,
};
pub use crate::trace::wait_outages::WaitOutage;
pub use crate::trace::writes::{WriteHistory, WriteState};

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::OnceLock;

use crate::trace::causes::ImpairmentIndex;
use crate::trace::clients::ClientTraffic;
use crate::trace::deliveries::DeliveryObserver;
use crate::trace::dual_masters::DualMasterPeriod;
use crate::trace::exit_reasons::ExitReasons;
use crate::trace::key_samples::KeySampler;
use crate::trace::node_samples::PendingShutdown;
use crate::trace::operations::Operations;
use crate::trace::recorder::{Recorder, ScriptRecorder};
use crate::trace::shard::{Failover, FailureHistory};
use crate::trace::tasks::TaskHistory;
use crate::trace::writes::ScriptWrites;
use sim_core::{GroupIx, Ids, NodeId, NodeIx, SlotSet, Time};
use sim_engine::{
    DataRecord, NodeNo, Observer, ServiceRecord, Subscription, View, Violation, WorkloadSummary,
    World, WorldRecord,
};
use sim_node::KnownDifference;
use sim_node::Node;
use sim_runner::{FailedStep, Options, Sink, Summary, differences};
use sim_scenario::condition::Condition;
use sim_scenario::plan::Plan;
use sim_scenario::query::ClientQuery;
use sim_scenario::step::RedisCli;

/// The recorded history of a finished run.
#[derive(Debug)]
pub struct Trace<'a> {
    pub plan: &'a Plan,
    pub summary: Summary,
    /// The time at which the script started.
    pub started_at: Time,
    /// The time at which the run ended.
    pub ended_at: Time,
    /// The events, in chronological order.
    pub events: Vec<TraceEvent>,
    /// The slots that clients could read and write, over time.
    pub service: ServiceRecord,
    /// The results of the workloads.
    pub workloads: Vec<WorkloadSummary>,
    /// The traffic of other clients, or `None` on real servers, where it is not audited.
    pub(crate) clients: Option<ClientTraffic>,
    /// The changes in the truth value of the watched condition. The first entry is its initial
    /// value.
    pub(crate) condition_changes: Vec<ConditionChange>,
    /// The invariant violations, if invariants were checked.
    pub violations: Vec<Violation>,
    /// The delivery status of each message, if deliveries were recorded.
    pub deliveries: Deliveries,
    /// Sampled values of the keys used in the script's commands. Empty unless they were
    /// [requested](RecordingOptions::samples_keys).
    pub key_samples: Vec<KeySample>,
    /// Changes to each node's migrating and importing slots. A simulated run only records them if
    /// [`RecordingOptions::samples_keys`] is set.
    pub open_slot_changes: Vec<OpenSlotChange>,
    /// The keys that were lost or stranded.
    pub data: DataRecord,
    /// The steps that have failed without a check, in the order of the script.
    pub failed_steps: Vec<FailedStep>,
    /// The known differences from real servers that can have changed the result.
    pub differences: Vec<KnownDifference>,
    /// The view of every node before the first event.
    initial_view: View,
    /// Maps every ID that a node has ever had, in interned form, to that node.
    node_by_id: BTreeMap<NodeIx, NodeNo>,
    /// The most recent ID of each node.
    ids: BTreeMap<NodeNo, NodeId>,
    /// Every ID that a node has ever had.
    all_ids: BTreeMap<NodeIx, NodeId>,
    /// Lists of nodes that notices refer to.
    node_lists: BTreeMap<GroupIx, Vec<NodeIx>>,
    real_servers: Option<String>,
    reschedulings: BTreeMap<usize, Rescheduling>,
    exit_reasons: ExitReasons,
    impairments: ImpairmentIndex,
    tasks: TaskHistory,
    shutdowns: Vec<PendingShutdown>,
    failures: FailureHistory,
    script_writes: ScriptWrites,
    /// The open slots of the nodes that run at the end.
    open_slots: SlotSet,
    /// Only accounts need these analyses.
    operations: OnceLock<Operations>,
    dual_master_periods: OnceLock<Vec<DualMasterPeriod>>,
}

/// Extra information to record in addition to the nodes' notices.
#[derive(Debug, Clone, Default)]
pub struct RecordingOptions {
    /// A condition whose changes are recorded.
    pub condition: Option<Condition>,
    /// A query to poll. Each change in its result is recorded.
    pub query: Option<ClientQuery>,
    /// Whether to record rejected commands.
    pub records_rejections: bool,
    /// Whether to record the delivery of each bus message.
    pub records_deliveries: bool,
    /// Whether to sample the keys that the script's commands name, the copies of its writes, open
    /// slots and pending shutdowns.
    pub samples_keys: bool,
}

/// A change in the truth value of the watched condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ConditionChange {
    pub(crate) at: Time,
    /// The number of events recorded before the change.
    event_count: usize,
    holds: bool,
}

/// Two observers, each of which receives only the records that it subscribes to.
struct ObserverPair([(Subscription, Box<dyn Observer>); 2]);

impl Observer for ObserverPair {
    fn subscription(&self) -> Subscription {
        self.0[0].0.union(self.0[1].0)
    }

    fn wants_data_record(&self) -> bool {
        self.0.iter().any(|(_, observer)| observer.wants_data_record())
    }

    fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids) {
        for (_, observer) in
            self.0.iter_mut().filter(|(subscription, _)| subscription.covers(&record.payload))
        {
            observer.record(record, ids);
        }
    }
}

impl<'a> Trace<'a> {
    /// Runs a plan and records its history. `sink` receives the same records as with
    /// [`sim_runner::run`].
    pub fn of(plan: &'a Plan, options: &Options, sink: &mut dyn Sink) -> Trace<'a> {
        Trace::with_options(plan, options, &RecordingOptions::default(), sink)
    }

    /// Like [`Trace::of`], but also records the information that `recording` selects.
    pub fn with_options(
        plan: &'a Plan,
        options: &Options,
        recording: &RecordingOptions,
        sink: &mut dyn Sink,
    ) -> Trace<'a> {
        let (mut trace, mut world, deliveries) =
            Trace::record(plan, options, recording, None, sink);
        let Some(deliveries) = deliveries else { return trace };

        // The last messages are followed past the end, so that their fate does not depend on it. An
        // exhausted budget only stops that early.
        let lookahead = deliveries.borrow().lookahead();
        let _ = world.run_until(trace.ended_at + lookahead);
        trace.deliveries = deliveries.take().finish(trace.ended_at, world.now());
        trace
    }

    /// Like [`Trace::with_options`], but also attaches `observer`, and returns the final state.
    pub fn with_observer(
        plan: &'a Plan,
        options: &Options,
        recording: &RecordingOptions,
        observer: Box<dyn Observer>,
        sink: &mut dyn Sink,
    ) -> (Trace<'a>, World) {
        let (mut trace, world, deliveries) =
            Trace::record(plan, options, recording, Some(observer), sink);
        if let Some(deliveries) = deliveries {
            trace.deliveries = deliveries.take().finish(trace.ended_at, world.now());
        }
        (trace, world)
    }

    /// Like [`Trace::of`], but also records message deliveries.
    pub fn with_deliveries(plan: &'a Plan, options: &Options, sink: &mut dyn Sink) -> Trace<'a> {
        let recording =
            RecordingOptions { records_deliveries: true, ..RecordingOptions::default() };
        Trace::with_options(plan, options, &recording, sink)
    }

    /// Runs a plan, and returns its trace, the final world, and the deliveries that it still feeds.
    fn record(
        plan: &'a Plan,
        options: &Options,
        recording: &RecordingOptions,
        extra_observer: Option<Box<dyn Observer>>,
        sink: &mut dyn Sink,
    ) -> (Trace<'a>, World, Option<Rc<RefCell<Deliveries>>>) {
        let mut recorder = Recorder::new(plan, recording.records_rejections);
        if recording.samples_keys {
            recorder.keys = KeySampler::new(plan.nodes.len());
        }
        let recorder = Rc::new(RefCell::new(recorder));
        let mut script_recorder = ScriptRecorder {
            recorder: Rc::clone(&recorder),
            sink,
            plan,
            options: recording,
            detector: recording
                .condition
                .as_ref()
                .and_then(|condition| sim_runner::ChangeDetector::new_if_exact(plan, condition)),
            last_queried: None,
            changes: Vec::new(),
            failed_steps: Vec::new(),
        };

        // A run accepts only one observer, so combine them.
        let deliveries =
            recording.records_deliveries.then(|| Rc::new(RefCell::new(Deliveries::of(plan))));
        let mut observer: Box<dyn Observer> = match &deliveries {
            Some(deliveries) => {
                Box::new(DeliveryObserver(Rc::clone(&recorder), Rc::clone(deliveries)))
            }
            None => Box::new(Rc::clone(&recorder)),
        };
        if let Some(extra_observer) = extra_observer {
            let pair = [
                (observer.subscription(), observer),
                (extra_observer.subscription(), extra_observer),
            ];
            observer = Box::new(ObserverPair(pair));
        }
        let finished = sim_runner::run_watched(plan, options, &mut script_recorder, Some(observer));

        let condition_changes = script_recorder.changes;
        let report = finished.report.unwrap_or_default();
        let ended = finished.world.now();
        let mut recorder = recorder.take();
        let key_samples = recorder.keys.take().map_or_else(Vec::new, |keys| keys.samples);
        let write_log = recorder.writes.take();
        let script_writes = write_log.map(|log| log.finish(&finished.world)).unwrap_or_default();
        let trace = Trace {
            clients: Some(script_writes.by_key(ended)),
            script_writes,
            open_slots: open_slots(&finished.world),
            condition_changes,
            violations: report.violations().cloned().collect(),
            key_samples,
            data: finished.world.data_record(),
            failed_steps: script_recorder.failed_steps,
            differences: differences::reached(plan, &finished.world),
            ..Trace::from_recorder(plan, recorder, finished.summary, finished.began, ended)
        };
        (trace, finished.world, deliveries)
    }

    fn from_recorder(
        plan: &'a Plan,
        recorder: Recorder,
        summary: Summary,
        started_at: Time,
        ended_at: Time,
    ) -> Trace<'a> {
        let mut trace = Trace {
            plan,
            started_at,
            ended_at,
            summary,
            impairments: ImpairmentIndex::of(&recorder.events, recorder.stall_log),
            events: recorder.events,
            service: ServiceRecord::default(),
            workloads: recorder.workloads,
            clients: None,
            condition_changes: Vec::new(),
            violations: Vec::new(),
            deliveries: Deliveries::default(),
            key_samples: Vec::new(),
            open_slot_changes: recorder.node_samples.slot_changes,
            data: DataRecord::default(),
            failed_steps: Vec::new(),
            differences: Vec::new(),
            initial_view: recorder.initial_view,
            node_by_id: recorder.node_by_id,
            ids: recorder.ids,
            all_ids: recorder.all_ids,
            node_lists: recorder.node_lists,
            real_servers: recorder.real_servers,
            reschedulings: recorder.reschedulings.by_event,
            exit_reasons: recorder.exit_reasons,
            tasks: TaskHistory::default(),
            shutdowns: recorder.node_samples.shutdowns,
            failures: FailureHistory::default(),
            script_writes: ScriptWrites::default(),
            open_slots: recorder.service.open_slots(),
            operations: OnceLock::new(),
            dual_master_periods: OnceLock::new(),
        };

        trace.tasks = TaskHistory::of(&trace);
        // The service on the majority side depends on which masters the majority gave up.
        trace.failures = FailureHistory::of(&trace);
        trace.service =
            recorder.service.to_record_without(ended_at, &trace.failures.silent_masters);
        trace
    }

    /// Returns true if the run was [observed] on real servers.
    #[must_use]
    pub fn is_real(&self) -> bool {
        self.real_servers.is_some()
    }

    /// Returns the programs or the simulated versions that the nodes ran.
    #[must_use]
    pub fn servers(&self) -> String {
        self.real_servers.clone().unwrap_or_else(|| self.plan.servers())
    }

    /// Returns the redis-cli invocation for an [`EventKind::Input`] event, if it has one.
    #[must_use]
    pub fn cli(&self, event: usize) -> Option<&RedisCli> {
        self.input(event)?.cli.as_deref()
    }

    fn input(&self, event: usize) -> Option<&ScriptInput> {
        let EventKind::Input(input) = &self.events.get(event)?.kind else { return None };
        Some(input)
    }

    /// Returns how the event with this index moves a pending election, if it does.
    #[must_use]
    pub fn rescheduling(&self, event: usize) -> Option<Rescheduling> {
        // The logs of real servers lack some of the events that cancel an election.
        self.reschedulings.get(&event).copied().filter(|_| !self.is_real())
    }

    fn is_pod_event(&self, event: usize) -> bool {
        self.input(event).is_some_and(|input| input.pod_event.is_some())
    }

    fn operations(&self) -> &Operations {
        self.operations.get_or_init(|| Operations::of(self))
    }

    /// Returns the failovers between two times, both included.
    fn failovers_in(&self, from: Time, to: Time) -> &[Failover] {
        let all = &self.failures.failovers;
        let earlier = &all[..all.partition_point(|failover| failover.at <= to)];
        &earlier[earlier.partition_point(|failover| failover.at < from)..]
    }

    /// Returns the resyncs that still loop at the end of the run.
    pub(crate) fn resync_loops(&self) -> Vec<Overflow> {
        let open = self.tasks.overflows.iter().filter(|overflow| overflow.end.is_none());
        open.filter(|overflow| overflow.drops.len() > 1).cloned().collect()
    }

    fn dual_master_periods(&self) -> &[DualMasterPeriod] {
        self.dual_master_periods.get_or_init(|| DualMasterPeriod::all(self))
    }

    /// Returns the node that has or had this ID, if any.
    #[must_use]
    pub fn node(&self, name: NodeIx) -> Option<NodeNo> {
        self.node_by_id.get(&name).copied()
    }

    /// Returns the most recent ID of a node, or `None` if it never ran.
    #[must_use]
    pub fn id(&self, node: NodeNo) -> Option<NodeId> {
        self.ids.get(&node).copied()
    }

    /// Returns every ID that a node has had, with its interned form.
    pub fn ids_of(&self, node: NodeNo) -> impl Iterator<Item = (NodeIx, NodeId)> {
        let own = self.node_by_id.iter().filter(move |&(_, &owner)| owner == node);
        own.map(|(&name, _)| (name, self.all_ids[&name]))
    }

    /// Returns the members of a node list that a notice refers to.
    #[must_use]
    pub fn node_list(&self, group: GroupIx) -> &[NodeIx] {
        self.node_lists.get(&group).map_or(&[], Vec::as_slice)
    }

    /// Returns the view of every node before the first event.
    #[must_use]
    pub fn initial_view(&self) -> &View {
        &self.initial_view
    }
}

/// Returns the slots that a running master is migrating or importing. Unlike the record of service,
/// this includes a mark that no longer redirects clients.
fn open_slots(world: &World) -> SlotSet {
    let nodes = (0..world.node_count() as u32).filter_map(|node| world.node(NodeNo(node)));
    let masters = nodes.filter_map(Node::cluster).filter(|bus| bus.my_master().is_none());
    let marks =
        masters.flat_map(|bus| bus.slots.migrating.keys().chain(bus.slots.importing.keys()));
    marks.copied().collect()
}
