//! Derives from a [`ServerTrace`] the events that simulated nodes would have reported.
//!
//! Roles, slots, epochs and failure flags come from snapshots of CLUSTER NODES. Elections, votes,
//! resyncs and the reason for a FAIL flag come from the logs. Nothing else is inferred: if a server
//! does not log an event, it is omitted. A real node does not reveal most of the evidence behind
//! its decisions, so those fields of a notice hold placeholders that the reports do not show.

mod exit;
mod logged;
#[cfg(all(feature = "servers", target_os = "linux"))]
pub(super) mod protocol;
mod service;
mod snapshot;

use std::collections::{BTreeMap, BTreeSet};

use crate::virtual_time::events::service::TracedService;
use crate::virtual_time::{NodeSnapshot, ServerTrace, ServerTraceEvent};
use sim_analysis::server_log::LogEvent;
use sim_analysis::trace::EventKind;
use sim_core::text::number::parse_seconds_as_micros;
use sim_core::{Args, Ids, Millis, NodeIx, Span, Time};
use sim_engine::{Fault, NodeNo, ServiceUpdate, View};
use sim_node::{AdminCommand, Epoch, Notice, PauseReason};
use sim_scenario::plan::Plan;

/// Part of the first line of a server's crash report.
pub(super) const BUG_REPORT_START: &str = " BUG REPORT START";

/// A consumer of the derived events.
pub(super) trait EventSink {
    /// Announces the trace event from which the following acts are derived.
    fn begin(&mut self, at: Time, event: &ServerTraceEvent, ids: &Ids);

    /// Receives an act. `is_initial_state` marks state that a node had when it started.
    fn push(&mut self, kind: EventKind, is_initial_state: bool, ids: &Ids);

    fn update_service(&mut self, node: NodeNo, update: ServiceUpdate<'_>, ids: &Ids);
}

pub(super) fn derive_events(plan: &Plan, trace: &ServerTrace, sink: impl EventSink) {
    let mut reader = TraceReader::new(plan, sink);
    for (at, event) in &trace.events {
        reader.read(*at, event);
    }
}

/// The state that is tracked for a running process.
#[derive(Debug, Default)]
struct TracedProcess {
    log: Vec<String>,
    has_snapshot: bool,
    /// The temporary IDs of the handshakes in progress.
    handshakes: BTreeSet<NodeIx>,
    /// The last logged change of each peer's FAIL flag.
    logged_flags: BTreeMap<NodeIx, LoggedFailFlag>,
    /// The time at which the scheduled election is due.
    election_due: Option<Time>,
    /// The epoch of the last election.
    election_epoch: Epoch,
    is_electing: bool,
    /// True once stale data has been reported. Servers repeat that line while the condition lasts.
    has_reported_stale_data: bool,
    /// A role change that was logged, and that the next snapshot should confirm.
    role_change: Option<RoleChange>,
    /// True if the end of an atomic slot import was logged since the last snapshot.
    has_imported: bool,
    service: TracedService,
}

#[derive(Debug)]
struct LoggedFailFlag {
    at: Time,
    is_set: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RoleChange {
    Elected,
    TookOver,
    Migrated(NodeIx),
}

pub(super) struct TraceReader<'p, S> {
    plan: &'p Plan,
    pub(super) sink: S,
    ids: Ids,
    /// The state that the events so far describe. Snapshots are compared with it.
    view: View,
    processes: BTreeMap<NodeNo, TracedProcess>,
    /// The masters that logged a vote, keyed by candidate and epoch.
    votes: BTreeMap<(NodeIx, Epoch), Vec<NodeIx>>,
}

impl<'p, S: EventSink> TraceReader<'p, S> {
    pub(super) fn new(plan: &'p Plan, sink: S) -> Self {
        TraceReader {
            plan,
            sink,
            ids: Ids::new(),
            view: View::default(),
            processes: BTreeMap::new(),
            votes: BTreeMap::new(),
        }
    }

    /// Sends the sink everything that can be derived from the next event of the trace.
    pub(super) fn read(&mut self, at: Time, event: &ServerTraceEvent) {
        self.sink.begin(at, event, &self.ids);

        match event {
            ServerTraceEvent::Fault(fault) => self.on_fault(fault),
            ServerTraceEvent::Snapshot(node, snapshot) => self.on_snapshot(at, *node, snapshot),
            ServerTraceEvent::SnapshotText { node, info, nodes } => {
                self.on_snapshot(at, *node, &NodeSnapshot::parse(info, nodes));
            }
            ServerTraceEvent::Log(node, line) => {
                let Some(process) = self.processes.get_mut(node) else { return };
                process.log.push(line.clone());
                process.service.note_log(line);
                if let Some(event) = LogEvent::parse(line) {
                    self.on_log_event(at, *node, event);
                }
            }
            ServerTraceEvent::Exit(node, status) => {
                let Some(process) = self.processes.remove(node) else { return };
                for kind in exit::exit_events(*node, *status, &process.log) {
                    self.emit(kind);
                }
            }
            ServerTraceEvent::Command(node, args) => self.on_command(*node, args),
            ServerTraceEvent::Executed(node, args) => {
                if let Some(order) = self.admin_command(*node, args) {
                    self.emit_notice(*node, Notice::AdminCommandSucceeded(order));
                }
            }
            ServerTraceEvent::MasterLink { node, up } => {
                self.emit_notice(*node, Notice::MasterLink { up: *up })
            }
            ServerTraceEvent::Loaded(node) => self.emit_notice(*node, Notice::Serving),
            ServerTraceEvent::Stalled(node, span) => {
                self.emit_notice(*node, Notice::Stalled(Millis(span.as_millis() as i64)));
            }
            ServerTraceEvent::ServiceChanged(node, observed) => {
                self.on_observed_service(*node, *observed)
            }
            ServerTraceEvent::Step(_)
            | ServerTraceEvent::WorkloadAudited(_)
            | ServerTraceEvent::KeysReadBack(_) => {}
        }
    }

    fn on_fault(&mut self, fault: &Fault) {
        self.emit(EventKind::Fault(fault.clone()));
        match *fault {
            Fault::Start(node) => {
                self.processes.insert(node, TracedProcess::default());
                self.emit(EventKind::Started(node, self.plan.nodes[node.index()].config.mode));
            }
            Fault::Kill(node) | Fault::PowerOff(node) if self.processes.contains_key(&node) => {
                self.processes.remove(&node);
                self.emit(EventKind::Exited(node, None));
            }
            _ => {}
        }
    }

    fn admin_command(&self, node: NodeNo, args: &Args) -> Option<AdminCommand> {
        let view = self.view.node(node);
        let is_listed = |id: &NodeIx| view.knows(*id) || view.id() == Some(*id);
        AdminCommand::parse(args, |id| self.ids.find(id).filter(is_listed))
    }

    fn on_command(&mut self, node: NodeNo, args: &Args) {
        if let Some(command) = self.admin_command(node, args) {
            self.emit_notice(node, Notice::AdminCommandReceived(command));
            return;
        }

        let [name, subcommand, arguments @ ..] = args.as_slice() else { return };
        if name.eq_ignore_ascii_case(b"debug") && subcommand.eq_ignore_ascii_case(b"sleep") {
            let [seconds] = arguments else { return };
            self.emit_notice(
                node,
                Notice::DebugSleep(Span::micros(parse_seconds_as_micros(seconds))),
            );
        } else if name.eq_ignore_ascii_case(b"client") && subcommand.eq_ignore_ascii_case(b"pause")
        {
            let Some(process) = self.processes.get_mut(&node) else { return };
            process.service.pause_reason = PauseReason::Command;
        }
    }

    fn emit_notice(&mut self, node: NodeNo, notice: Notice) {
        self.emit(EventKind::Notice(node, notice));
    }

    fn emit(&mut self, kind: EventKind) {
        self.push(kind, false);
    }

    fn push(&mut self, kind: EventKind, is_initial_state: bool) {
        kind.apply_to(&mut self.view);
        self.sink.push(kind, is_initial_state, &self.ids);
    }
}
