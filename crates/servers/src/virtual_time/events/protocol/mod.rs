//! Reconstructs the decisions of real servers for the model's checks of protocol rules.
//!
//! The evidence consists of bus packets, synced copies of nodes.conf, polls, logs and commands. It
//! also shows when a node's state may have changed, and thus when a poll is worthwhile.
//!
//! *Architecture invariant:* missing evidence never causes a violation. If a node's table may
//! combine several decisions, the rules that depend on their order are marked as uncertain.

mod commands;
mod elections;
mod failures;
mod packets;
mod tables;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use commands::PendingAdminCommand;
use elections::ObservedElection;
use sim_analysis::server_log::LogEvent;
use sim_core::text::Level;
use sim_core::{EventId, Ids, NodeIx, SlotSet, Time, Version, Wall};
use sim_engine::{
    Fault, Invariant, NodeNo, NodeView, Paths, RecordPayload, Report, SampledChecker, WorldRecord,
};
use sim_node::config::{Config, Mode};
use sim_node::{FailEvidence, Notice};

/// The rules whose checks need a node's log at `loglevel notice`, and its node timeout.
const LOGGED_RULES: [Invariant; 3] =
    [Invariant::FailRequiresQuorum, Invariant::RejoinDelay, Invariant::BestReplicaWins];

pub(crate) struct ProtocolMonitor {
    checker: SampledChecker,
    ids: Ids,
    now: Time,
    configs: Vec<Config>,
    processes: Vec<MonitoredProcess>,
    /// The nodes whose clock has been changed.
    nodes_with_clock_faults: BTreeSet<NodeNo>,
    /// The IDs that any CLUSTER FORGET has named.
    forgotten: BTreeSet<NodeIx>,
    has_seen_packets: bool,
    has_seen_meet: bool,
    has_seen_atomic_migration: bool,
    decisions: Vec<Notice>,
}

/// The amount of evidence on a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum TrackingState {
    /// There is no process in cluster mode.
    #[default]
    Off,
    AwaitingTable,
    On,
}

#[derive(Default)]
struct MonitoredProcess {
    tracking: TrackingState,
    /// True if the process started during the warm-up, which is not observed.
    has_warmed_up: bool,
    /// The number of signs that the node's state has changed, and that number at the last poll.
    revision: u64,
    polled_revision: u64,
    /// The number of PINGs that the node had received at its first poll.
    initial_pings: Option<u64>,

    /// The slots of each node in the last table.
    listed_slots: BTreeMap<NodeIx, SlotSet>,
    /// The subjects of the packets that may have changed roles, slots or epochs since that table.
    claims: Vec<NodeIx>,
    /// The unlisted nodes that gossip has ever mentioned, and those since the last poll.
    gossiped_unknown: BTreeSet<NodeIx>,
    newly_gossiped_unknown: BTreeSet<NodeIx>,
    commands: Vec<PendingAdminCommand>,

    election: ObservedElection,
    failures: failures::FailureEvidence,
}

impl ProtocolMonitor {
    pub(crate) fn new(paths: Paths, configs: Vec<Config>) -> ProtocolMonitor {
        let mut checker = SampledChecker::new(paths, configs.iter());
        if configs.iter().any(|config| config.loglevel > Level::Notice) {
            checker.mark_unobservable(LOGGED_RULES);
        }
        ProtocolMonitor {
            checker,
            ids: Ids::new(),
            now: Time::ZERO,
            processes: configs.iter().map(|_| MonitoredProcess::default()).collect(),
            configs,
            nodes_with_clock_faults: BTreeSet::new(),
            forgotten: BTreeSet::new(),
            has_seen_packets: false,
            has_seen_meet: false,
            has_seen_atomic_migration: false,
            decisions: Vec::new(),
        }
    }

    /// Sets the time of the evidence that follows.
    pub(crate) fn at(&mut self, now: Time) -> &mut ProtocolMonitor {
        self.now = now;
        self
    }

    /// Returns the results for the protocol rules, followed by those of the `properties`.
    pub(crate) fn combined_report(&self, properties: Report) -> Report {
        self.checker.report_with(properties)
    }

    pub(crate) fn take_decisions(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.decisions)
    }

    /// Returns a number that increases with each sign of a change in a node's state.
    pub(crate) fn revision(&self, node: NodeNo) -> u64 {
        self.processes[node.index()].revision
    }

    /// Returns true if there has been such a sign since the last poll.
    pub(crate) fn needs_poll(&self, node: NodeNo) -> bool {
        let process = &self.processes[node.index()];
        process.tracking != TrackingState::Off && process.revision != process.polled_revision
    }

    /// Replaces the settings with which a node's next process starts.
    pub(crate) fn set_config(&mut self, node: NodeNo, config: Config) {
        self.configs[node.index()] = config;
    }

    /// Handles the start of a process, which is about to load `nodes_conf`.
    pub(crate) fn on_process_started(
        &mut self,
        node: NodeNo,
        version: Version,
        nodes_conf: Option<&[u8]>,
    ) {
        let config = &mut self.configs[node.index()];
        config.upgrade(version);
        let mode = config.mode;
        let tracking =
            if mode == Mode::Cluster { TrackingState::AwaitingTable } else { TrackingState::Off };
        self.processes[node.index()] = MonitoredProcess { tracking, ..MonitoredProcess::default() };

        self.record(RecordPayload::Started { node, mode, pid: 0, incarnation: 0 }, &[]);
        if let Some(bytes) = nodes_conf {
            self.load_table(node, bytes);
        }
    }

    /// Handles a process that has already been running for some time.
    pub(crate) fn on_warmed_up(&mut self, node: NodeNo, version: Version) {
        self.on_process_started(node, version, None);
        self.processes[node.index()].has_warmed_up = true;
    }

    pub(crate) fn on_process_ended(&mut self, node: NodeNo) {
        self.processes[node.index()].tracking = TrackingState::Off;
        self.record(RecordPayload::Exited { node, pid: 0, exit: None, reason: None }, &[]);
    }

    pub(crate) fn on_fault(&mut self, fault: &Fault) {
        self.record(RecordPayload::Fault(fault), &[]);
        match *fault {
            Fault::Kill(node) | Fault::PowerOff(node) => self.on_process_ended(node),
            Fault::Crash(node) => self.record(RecordPayload::Crashed { node }, &[]),
            Fault::Clock(node, _) | Fault::ClockJump(node, _) | Fault::Drift(node, _) => {
                self.nodes_with_clock_faults.insert(node);
            }
            _ => {}
        }
    }

    pub(crate) fn on_log(&mut self, node: NodeNo, line: &str) {
        if self.processes[node.index()].tracking != TrackingState::On {
            return;
        }
        self.processes[node.index()].revision += 1;

        if let Some((_, state)) = line.split_once("Cluster state changed: ") {
            self.on_logged_state(node, state.starts_with("ok"));
            return;
        }

        let Some(event) = LogEvent::parse(line) else { return };
        match event {
            LogEvent::QuorumReached(peer) => {
                let about = self.ids.intern(peer);
                self.on_logged_quorum(node, about);
            }
            LogEvent::FailReceived { from, peer: about } => {
                let evidence = FailEvidence::Message(self.ids.intern(from));
                let about = self.ids.intern(about);
                self.record_decision(node, Notice::Fail { peer: about, evidence }, &[]);
            }
            LogEvent::FailCleared(peer) => {
                let about = self.ids.intern(peer);
                self.record_decision(node, Notice::FailCleared(about), &[]);
            }
            LogEvent::FullResync => {
                self.record_decision(node, Notice::Loaded, &[]);
                self.note_resync(node);
            }
            LogEvent::PartialResync => self.note_resync(node),
            _ => self.on_logged_election_event(node, event),
        }
    }

    /// Credits a replica with its master's data, even if the link is down again by the next poll.
    fn note_resync(&mut self, node: NodeNo) {
        self.record_notice(node, Notice::MasterLink { up: true }, &[]);
        self.record_notice(node, Notice::EndOfBatch, &[]);
    }

    /// Gives up on a server whose packets or files have an unknown format.
    fn stop_checking(&mut self) {
        self.checker.mark_unobservable(Invariant::protocol_rules());
    }

    fn view(&self, node: NodeNo) -> &NodeView {
        self.checker.view().node(node)
    }

    /// Like [`Self::record_notice`], but also counts towards the coverage of the protocol.
    fn record_decision(&mut self, node: NodeNo, notice: Notice, uncertain: &[Invariant]) {
        self.decisions.push(notice);
        self.record_notice(node, notice, uncertain);
    }

    fn record_notice(&mut self, node: NodeNo, notice: Notice, uncertain: &[Invariant]) {
        self.record(RecordPayload::Notice { node, notice }, uncertain);
    }

    fn record(&mut self, what: RecordPayload<'_>, uncertain: &[Invariant]) {
        self.checker.record(&record_at(self.now, what), &self.ids, uncertain);
    }
}

/// Returns a record for the checks, which use neither wall clocks nor causes.
fn record_at(at: Time, payload: RecordPayload<'_>) -> WorldRecord<'_> {
    WorldRecord {
        at,
        wall: Wall(at.0),
        event: EventId::EXTERNAL,
        cause: EventId::EXTERNAL,
        payload,
    }
}
