//! Finds the stops, starts, restarts and upgrades of processes.

use std::collections::{BTreeMap, BTreeSet};

use crate::trace::causes::is_repair;
use crate::trace::operations::{
    ClusterChange, NodeChange, OperationLog, RecordedOperation, Restart, RestartChanges,
};
use crate::trace::shard::FailoverKind;
use crate::trace::{EventKind, TraceEvent};
use sim_core::{NodeIx, Version};
use sim_engine::{Fault, NodeNo, View};
use sim_node::config::Mode;
use sim_node::{Exit, ManualFailoverKind, Notice, SwitchCause};
use sim_runner::PodChange;

#[derive(Default)]
pub(super) struct ProcessTracker {
    /// The ID and the version of each node's latest process.
    ids: BTreeMap<NodeNo, NodeIx>,
    versions: BTreeMap<NodeNo, Version>,
    /// The pods that have been deleted, and have not started again.
    deleted_pods: BTreeSet<NodeNo>,
    /// The nodes that have been stopped on purpose, and have not started again.
    stops: BTreeMap<NodeNo, PlannedStop>,
    /// The position of the operation that has started each running process.
    starts: BTreeMap<NodeNo, usize>,
    /// The processes that have crashed, and have not exited yet.
    crashed: BTreeSet<NodeNo>,
    last_fault: Option<usize>,
}

struct PlannedStop {
    event: usize,
    position: usize,
    is_concurrent: bool,
}

impl ProcessTracker {
    pub(super) fn new(view: &View) -> ProcessTracker {
        let mut tracker = ProcessTracker::default();
        for (node, own) in view.nodes() {
            let Some(id) = own.id() else { continue };
            tracker.ids.insert(node, id);
            tracker.versions.insert(node, own.settings().version);
        }
        tracker
    }

    pub(super) fn record(&mut self, log: &mut OperationLog<'_>, event: &TraceEvent) {
        match event.kind {
            EventKind::Input(ref input) => {
                if let Some((node, PodChange::Deleted)) = input.pod_event {
                    self.deleted_pods.insert(node);
                }
            }
            EventKind::Fault(ref fault) => self.record_fault(log, fault),
            EventKind::Crashed(node) => {
                self.crashed.insert(node);
                self.last_fault = Some(log.index);
            }
            EventKind::Exited(node, exit) => self.record_exit(log, node, exit),
            EventKind::Started(node, Mode::Cluster) => self.record_start(log, node),
            EventKind::Notice(node, notice) => {
                self.record_notice(log, node, notice, event.is_loaded_state)
            }
            _ => {}
        }
    }

    fn record_fault(&mut self, log: &mut OperationLog<'_>, fault: &Fault) {
        match *fault {
            Fault::Move(node, _) | Fault::LoseDisk(node) | Fault::PowerOff(node)
                if self.deleted_pods.contains(&node) =>
            {
                log.operations.covered_events.insert(log.index);
            }
            // The exit shows whether a signal was planned.
            Fault::Start(_) | Fault::Terminate(_) | Fault::Kill(_) | Fault::Snapshot(_) => {}
            _ if is_repair(fault) => {}
            _ => self.last_fault = Some(log.index),
        }
    }

    fn record_exit(&mut self, log: &mut OperationLog<'_>, node: NodeNo, exit: Option<Exit>) {
        self.starts.remove(&node);
        let has_crashed = self.crashed.remove(&node);
        if has_crashed || !log.view.node(node).is_running() {
            log.operations.covered_events.insert(log.index);
            return;
        }

        // A pod is killed at the end of its grace period.
        let is_planned =
            exit == Some(Exit::Shutdown) || (exit.is_none() && self.deleted_pods.contains(&node));
        if !is_planned {
            self.last_fault = Some(log.index);
            return;
        }

        log.operations.covered_events.insert(log.index);
        let position = log.push_for(node, NodeChange::Stopped);
        let stop =
            PlannedStop { event: log.index, position, is_concurrent: !self.stops.is_empty() };
        self.stops.insert(node, stop);
    }

    fn record_start(&mut self, log: &mut OperationLog<'_>, node: NodeNo) {
        let is_pod = self.deleted_pods.remove(&node);
        if !self.ids.contains_key(&node) {
            self.stops.remove(&node);
            log.push_for(node, NodeChange::FirstStart);
            return;
        }

        let changes = RestartChanges::default();
        let stop = self.stops.remove(&node);
        let position = match stop.filter(|stop| self.is_uninterrupted(log, stop)) {
            Some(PlannedStop { position, is_concurrent, .. }) => {
                let restart = NodeChange::Restarted(Restart { changes, is_pod, is_concurrent });
                *log.change_mut(position) = ClusterChange::Node(node, restart);
                position
            }
            None => log.push_for(node, NodeChange::Started(changes)),
        };
        self.starts.insert(node, position);
    }

    /// Returns true if only other stops and restarts have followed a stop.
    fn is_uninterrupted(&self, log: &OperationLog<'_>, stop: &PlannedStop) -> bool {
        let mut later = log.operations.completed[stop.position..].iter();
        self.last_fault.is_none_or(|fault| fault < stop.event)
            && later.all(|operation| {
                matches!(
                    operation.change,
                    ClusterChange::Node(_, NodeChange::Stopped | NodeChange::Restarted(_))
                )
            })
    }

    /// Compares a new process with its predecessor.
    fn record_notice(
        &mut self,
        log: &mut OperationLog<'_>,
        node: NodeNo,
        notice: Notice,
        is_loading: bool,
    ) {
        let own = log.view.node(node);
        let had_slots = own.id().is_some_and(|id| own.owns_slots(id));
        if notice == Notice::MasterSwitched(SwitchCause::Claim)
            && had_slots
            && !has_handed_over(log, node)
        {
            log.push_for(node, NodeChange::Demoted);
        }

        let mut ignored = RestartChanges::default();
        let changes = match self.starts.get(&node).map(|&position| log.change_mut(position)) {
            Some(ClusterChange::Node(
                _,
                NodeChange::Started(changes) | NodeChange::Restarted(Restart { changes, .. }),
            )) => changes,
            _ => &mut ignored,
        };

        match notice {
            Notice::OwnId(id) => {
                let old_id = self.ids.insert(node, id);
                changes.has_new_id |= is_loading && old_id != Some(id);
            }
            Notice::Settings(settings) => {
                let new = settings.version;
                if let Some(old) =
                    self.versions.insert(node, new).filter(|old| old.release() != new.release())
                {
                    changes.upgrade = Some((old, new));
                }
            }
            _ => {}
        }
    }
}

/// Returns true if a master has given up its slots in a migration or a coordinated failover.
fn has_handed_over(log: &OperationLog<'_>, master: NodeNo) -> bool {
    use ManualFailoverKind::{Coordinated, MasterShutdown};

    let failovers = &log.trace.failures.failovers;
    let earlier = &failovers[..failovers.partition_point(|failover| failover.event < log.index)];
    let failover = earlier.iter().rfind(|failover| failover.master == Some(master));

    if let Some(RecordedOperation { event, change: ClusterChange::SlotsMoved(moves) }) =
        log.operations.completed.last()
        && moves.counts.keys().any(|&(source, _)| source == master)
        && failover.is_none_or(|failover| failover.event < *event)
    {
        return true;
    }
    failover.is_some_and(|it| matches!(it.kind, FailoverKind::Manual(Coordinated | MasterShutdown)))
}
