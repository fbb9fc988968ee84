//! Annotations that can only be computed after the run, such as which failure reports were counted
//! and which commands had an effect.

use std::collections::{BTreeMap, BTreeSet};

use crate::trace::report_index::ReportIndex;
use crate::trace::{EventKind, Trace, TraceEvent};
use sim_core::{EventId, NodeIx, SlotSet, Time};
use sim_engine::{NodeNo, NodeView, View};
use sim_node::{DataTask, FailEvidence, NodeRole, Notice, PfailReason, TaskStage};

/// The results of a first pass over a story. Events are identified by their indices.
#[derive(Debug, Default)]
pub(in crate::trace) struct TimelineAnnotations {
    /// The first fault, state-changing command or timeout after the cluster started serving clients.
    pub(in crate::trace) first_action: usize,
    /// The failure reports that counted when a master was first marked as FAIL, each mapped to the
    /// required quorum.
    pub(super) counted_reports: BTreeMap<usize, u32>,
    /// The events that first marked a master as FAIL. The value is true if the trigger was a
    /// repeated failure report.
    pub(super) first_fail_events: BTreeMap<usize, bool>,
    /// The simulation events in which replicas were promoted.
    pub(super) promotions: BTreeSet<EventId>,
    /// The commands that had an effect on a node, or may still have one.
    pub(super) commands: BTreeSet<usize>,
}

impl TimelineAnnotations {
    /// Scans the whole story for facts that a row needs in advance: which commands had an effect,
    /// which events promote a replica, and which failure reports formed a quorum.
    pub(in crate::trace) fn of(trace: &Trace<'_>) -> TimelineAnnotations {
        let mut annotations = TimelineAnnotations::default();
        let mut reports = ReportIndex::default();
        let mut view = trace.initial_view().clone();

        for (index, event) in trace.events.iter().enumerate() {
            if let Some(command) = event.command_event {
                annotations.commands.insert(command);
            }
            match event.kind {
                EventKind::Input(ref input)
                    if input.pod_event.is_some() || input.is_concurrent_operation =>
                {
                    annotations.commands.insert(index);
                }
                EventKind::Notice(node, Notice::ReportAdded { suspect: peer, reporter: by }) => {
                    reports.insert(node, peer, by, index);
                }
                EventKind::Notice(_, Notice::Promoted { .. }) => {
                    annotations.promotions.insert(event.event);
                }
                EventKind::Notice(
                    node,
                    Notice::Fail { peer, evidence: FailEvidence::Majority { reporters, needed } },
                ) if is_first_fail(&view, node, peer) => {
                    let counted_reports = trace
                        .node_list(reporters)
                        .iter()
                        .filter_map(|&reporter| reports.latest(node, peer, reporter));
                    annotations.record_quorum(trace, index, counted_reports, needed);
                }
                _ => {}
            }
            event.kind.apply_except_reports(&mut view);
        }

        annotations.first_action = annotations.find_first_action(trace, end_of_startup(trace));
        annotations
    }

    /// Records a FAIL event and the earlier failure reports that counted towards it.
    fn record_quorum(
        &mut self,
        trace: &Trace<'_>,
        fail_index: usize,
        report_indices: impl Iterator<Item = usize>,
        quorum: u32,
    ) {
        let trigger = trace.events[fail_index].event;
        let mut is_repeated_report = true;
        for report in report_indices {
            if trace.events[report].event == trigger {
                is_repeated_report = false;
            } else {
                self.counted_reports.insert(report, quorum);
            }
        }
        self.first_fail_events.insert(fail_index, is_repeated_report);
    }

    /// Returns the time of the first fault or command, or the end of the run if there was none.
    ///
    /// Commands such as CLIENT PAUSE and DEL leave no notice, so their first harm counts instead.
    pub(in crate::trace) fn time_origin(&self, trace: &Trace<'_>) -> Time {
        let action = match trace.events.get(self.first_action) {
            Some(event) => event.at,
            // The state at the end would hide what a session in the playground has done on the way.
            None if (0..trace.events.len()).any(|event| is_delayed(trace, event)) => {
                trace.started_at.max(trace.service.clients.start())
            }
            None => trace.ended_at,
        };
        let histories = [&trace.service.clients].into_iter().chain(&trace.service.majority);
        let outage = histories.filter_map(|history| Some(history.outages().first()?.from));
        let lost_keys = trace.data.losses.iter().filter_map(|loss| Some(loss.event?.at));
        let events = trace.workloads.iter().flat_map(|summary| &summary.events);
        let losses = events.filter(|event| event.lost > 0).map(|event| event.at);
        losses.chain(outage).chain(lost_keys).fold(action, Time::min)
    }

    /// Counts the start of the servers and the creation of the cluster as actions.
    pub(super) fn include_startup(&mut self, trace: &Trace<'_>) {
        self.first_action = self.find_first_action(trace, 0);
    }

    /// Returns the index of the first action from `start` on, or the number of events if none.
    fn find_first_action(&self, trace: &Trace<'_>, start: usize) -> usize {
        let events = &trace.events;
        let Some(first) = (start..events.len()).find(|&index| self.is_action(trace, index)) else {
            return events.len();
        };

        // A command may be entered just before the cluster is ready, and take effect just after.
        let Some(command) = events[first].command_event else { return first };
        let had_effect =
            events[command..first].iter().any(|event| event.command_event == Some(command));
        if had_effect { first } else { command }
    }

    /// Returns true for a fault, a process start or exit, a command that had an effect, or a timeout.
    fn is_action(&self, trace: &Trace<'_>, index: usize) -> bool {
        match trace.events[index].kind {
            EventKind::Input(_) => self.commands.contains(&index),
            ref kind if kind.is_blocking_task_start() => true,
            EventKind::Fault(_)
            | EventKind::Started(..)
            | EventKind::Crashed(_)
            | EventKind::Exited(..) => true,
            EventKind::CommandRejected(..)
            | EventKind::StaleAddresses { .. }
            | EventKind::Observed(..) => false,
            EventKind::Notice(_, notice) => matches!(
                notice,
                Notice::AdminCommandReceived(_)
                    | Notice::DebugSleep(_)
                    | Notice::OutputLimitExceeded { .. }
                    | Notice::Task(DataTask::Resync, TaskStage::Started)
                    | Notice::Pfail { reason: PfailReason::PingTimeout { .. }, .. }
            ),
        }
    }
}

fn is_delayed(trace: &Trace<'_>, event: usize) -> bool {
    trace.input(event).is_some_and(|input| input.is_delayed)
}

/// Returns the index of the first event after the cluster has started to serve all slots, or zero
/// if the story does not include such a startup.
fn end_of_startup(trace: &Trace<'_>) -> usize {
    if trace.plan.initial_cluster.is_some() {
        return 0;
    }
    let clients = &trace.service.clients;
    let start = clients.start();
    // A fault at the same instant hides that all slots were served.
    let has_fault =
        |event: &TraceEvent| event.at == start && matches!(event.kind, EventKind::Fault(_));
    if clients.cursor().seek(start).down_count() > 0 && !trace.events.iter().any(has_fault) {
        return 0;
    }
    let served = trace.events.partition_point(|event| event.at < start);

    // `--cluster create` assigns the replicas after the slots.
    let mut end = served;
    for input in (0..served).filter_map(|event| trace.input(event)) {
        if let Some(exit) = input.exit
            && input.cli.as_ref().is_some_and(|cli| cli.cluster_command() == Some("create"))
        {
            end = end.max(exit.event_count);
        }
    }
    (served..end)
        .find(|&index| matches!(trace.events[index].kind, EventKind::Fault(_)))
        .unwrap_or(end)
}

/// Returns the slots assigned to `owner` in a node's view.
pub(in crate::trace) fn slots_of(node_view: &NodeView, owner: NodeIx) -> SlotSet {
    let mut slots = SlotSet::default();
    for run in node_view.slots().runs() {
        if run.owner == owner {
            slots.insert_run(run.first, run.last);
        }
    }
    slots
}

/// Returns true if `about` is a master that no running node has marked as FAIL yet.
fn is_first_fail(view: &View, node: NodeNo, about: NodeIx) -> bool {
    let mut others = view.nodes().filter(|(_, node_view)| node_view.is_responsive());
    view.node(node).role_of(about) == NodeRole::Master
        && !others.any(|(_, node_view)| node_view.marks_failed(about))
}
