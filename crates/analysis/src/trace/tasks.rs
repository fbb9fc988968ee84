//! Finds the long saves, loads and full resyncs of a run, and the replicas that exceeded their output
//! buffers.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::trace::{EventKind, Trace};
use sim_core::{Span, Time};
use sim_engine::{Fault, NodeNo, View};
use sim_node::{DataTask, ExceededLimit, Exit, NodeRole, Notice, TaskStage};

/// A replica that was disconnected during its load notices within this time of the load's end.
const STALE_LINK_MAX: Span = Span::secs(1);

/// A period in which a node saves, flushes, loads or resyncs its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TaskPeriod {
    pub(crate) node: NodeNo,
    pub(crate) task: DataTask,
    /// The node's master, if it is a replica.
    pub(crate) master: Option<NodeNo>,
    /// The index of the first event.
    pub(crate) start: usize,
    /// The index of the last event, or `None` if the run ended first.
    pub(crate) end: Option<usize>,
    pub(crate) from: Time,
    pub(crate) to: Time,
    pub(crate) is_complete: bool,
    /// The load of a resync, if it got that far.
    pub(crate) load: Option<ResyncLoad>,
    /// The event since which the node has not replied to its peers, if the task prevents that. A
    /// process that loads its file has been silent since its start.
    silent_since: Option<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ResyncLoad {
    pub(crate) from: Time,
    /// True if the replica loads the RDB while it arrives.
    pub(crate) is_streamed: bool,
}

/// The disconnections of a replica for exceeding its output buffer limit, without a lasting sync in
/// between. More than one make a resync loop.
#[derive(Debug, Clone)]
pub struct Overflow {
    pub replica: NodeNo,
    pub master: NodeNo,
    /// The limit of the latest disconnection.
    pub limit: ExceededLimit,
    /// The indices of the disconnections.
    pub(crate) drops: Vec<usize>,
    /// The event in which the replica synced, exited or left its master.
    pub(crate) end: Option<usize>,
}

/// The reason why a replica has not got its master's data, although it was allowed to sync.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum SyncSetback {
    /// A full resync is in progress.
    Unfinished,
    /// A full resync was interrupted after this long.
    Interrupted(Span),
    OutputLimit(ExceededLimit),
}

/// The tasks and overflows of a run, each in the order of their start. Positions count the events
/// that have happened.
#[derive(Debug, Default)]
pub(crate) struct TaskHistory {
    pub(crate) periods: Vec<TaskPeriod>,
    pub(crate) overflows: Vec<Overflow>,
}

impl TaskPeriod {
    pub(crate) fn length(&self) -> Span {
        self.to.since(self.from)
    }

    /// Returns true if the task is in progress after the events up to `now`.
    pub(crate) fn includes(&self, now: Time) -> bool {
        self.from <= now && (now < self.to || self.end.is_none())
    }

    pub(crate) fn is_loading_at(&self, now: Time) -> bool {
        self.load.is_some_and(|load| load.from <= now)
    }

    fn is_open_at(&self, position: usize) -> bool {
        self.start < position && self.end.is_none_or(|end| position <= end)
    }
}

impl Overflow {
    fn is_open_at(&self, position: usize) -> bool {
        self.drops[0] < position && self.end.is_none_or(|end| position <= end)
    }
}

impl TaskHistory {
    pub(super) fn of(trace: &Trace<'_>) -> TaskHistory {
        if !trace.events.iter().any(|event| event.kind.is_about_task()) {
            return TaskHistory::default();
        }

        let roster = &trace.plan.roster;
        let mut scanner = TaskScanner {
            trace,
            view: trace.initial_view().clone(),
            history: TaskHistory::default(),
            addresses: roster.all().map(|node| (node, roster.address(node))).collect(),
            process_starts: BTreeMap::new(),
        };
        for (index, event) in trace.events.iter().enumerate() {
            scanner.record(index);
            event.kind.apply_except_reports(&mut scanner.view);
        }
        scanner.history
    }

    /// Returns the task that a node's notice in `event` belongs to.
    pub(crate) fn of_event(
        &self,
        node: NodeNo,
        task: DataTask,
        event: usize,
    ) -> Option<&TaskPeriod> {
        self.periods.iter().rfind(|period| {
            (period.node, period.task) == (node, task)
                && (period.start == event || period.is_open_at(event))
        })
    }

    /// Returns the task that keeps a node from replying to its peers.
    pub(crate) fn silencing(&self, node: NodeNo, position: usize) -> Option<&TaskPeriod> {
        self.periods.iter().find(|period| {
            period.node == node
                && period.silent_since.is_some_and(|since| since < position)
                && period.end.is_none_or(|end| position <= end)
        })
    }

    pub(crate) fn resync(&self, replica: NodeNo, position: usize) -> Option<&TaskPeriod> {
        self.periods.iter().find(|period| {
            (period.node, period.task) == (replica, DataTask::Resync) && period.is_open_at(position)
        })
    }

    pub(crate) fn overflow(&self, replica: NodeNo, position: usize) -> Option<&Overflow> {
        let mut overflows = self.overflows.iter();
        overflows.find(|overflow| overflow.replica == replica && overflow.is_open_at(position))
    }

    /// Returns the overflow that has a disconnection in `event`.
    pub(crate) fn overflow_of_event(&self, event: usize) -> Option<&Overflow> {
        self.overflows.iter().find(|overflow| overflow.drops.contains(&event))
    }
}

impl Trace<'_> {
    /// Returns the reason why a replica's latest sync has not succeeded, and the event that shows it.
    pub(super) fn sync_setback(
        &self,
        replica: NodeNo,
        position: usize,
    ) -> Option<(SyncSetback, usize)> {
        if let Some(overflow) = self.tasks.overflow(replica, position) {
            let &latest = overflow.drops.iter().rfind(|&&event| event < position)?;
            return Some((SyncSetback::OutputLimit(overflow.limit), latest));
        }

        let resync = self.tasks.periods.iter().rfind(|period| {
            (period.node, period.task) == (replica, DataTask::Resync) && period.start < position
        })?;
        if resync.is_open_at(position) {
            return Some((SyncSetback::Unfinished, resync.start));
        }
        let end = resync.end.filter(|_| !resync.is_complete)?;
        let is_superseded = self.events[end..position].iter().any(|event| match event.kind {
            EventKind::Started(node, _)
            | EventKind::Notice(
                node,
                Notice::MasterLink { up: true } | Notice::MasterSwitched(_),
            ) => node == replica,
            _ => false,
        });
        if is_superseded {
            return None;
        }
        Some((SyncSetback::Interrupted(resync.length()), end))
    }

    /// Returns the times at which a task starts, ends or begins to load.
    #[must_use]
    pub fn task_times(&self) -> Vec<Time> {
        let mut times = Vec::new();
        for period in &self.tasks.periods {
            times.extend([period.from, period.to]);
            times.extend(period.load.map(|load| load.from));
        }
        let ends = self.tasks.overflows.iter().filter_map(|overflow| overflow.end);
        times.extend(ends.map(|event| self.events[event].at));
        times
    }
}

struct TaskScanner<'s> {
    trace: &'s Trace<'s>,
    /// The view before the current event.
    view: View,
    history: TaskHistory,
    addresses: BTreeMap<NodeNo, SocketAddr>,
    process_starts: BTreeMap<NodeNo, usize>,
}

impl TaskScanner<'_> {
    fn record(&mut self, index: usize) {
        let trace = self.trace;
        match trace.events[index].kind {
            EventKind::Fault(Fault::Move(node, address)) => {
                self.addresses.insert(node, address);
            }
            EventKind::Started(node, _) => {
                self.process_starts.insert(node, index);
            }
            EventKind::Crashed(node) => self.record_exit(index, node, false),
            EventKind::Exited(node, exit) => {
                self.record_exit(index, node, exit == Some(Exit::Shutdown));
            }
            EventKind::Notice(node, Notice::Task(task, stage)) => {
                self.record_stage(index, node, task, stage);
            }
            EventKind::Notice(master, Notice::OutputLimitExceeded { ip, port, limit }) => {
                if let Some(replica) = self.replica_at(master, SocketAddr::new(ip, port)) {
                    self.record_drop(index, master, replica, limit);
                }
            }
            EventKind::Notice(node, Notice::MasterLink { up: true })
                if self.stays_connected(index, node) =>
            {
                self.close_overflow(index, node);
            }
            EventKind::Notice(node, Notice::Promoted { .. } | Notice::MasterSwitched(_)) => {
                self.close_overflow(index, node);
            }
            _ => {}
        }
    }

    fn record_stage(&mut self, index: usize, node: NodeNo, task: DataTask, stage: TaskStage) {
        let at = self.trace.events[index].at;
        match stage {
            TaskStage::Started => self.open_period(index, node, task),
            TaskStage::Loading { is_streamed } => {
                if let Some(period) = self.open_period_mut(node, task) {
                    period.load = Some(ResyncLoad { from: at, is_streamed });
                }
            }
            // The node does not reply again, so this period lasts until the exit.
            TaskStage::Finished if task == DataTask::FinalSave => {}
            TaskStage::Finished | TaskStage::Aborted => {
                if let Some(period) = self.open_period_mut(node, task) {
                    period.end = Some(index);
                    period.to = at;
                    period.is_complete = stage == TaskStage::Finished;
                }
            }
        }
    }

    fn open_period(&mut self, index: usize, node: NodeNo, task: DataTask) {
        let silent_since = match task {
            DataTask::Save | DataTask::FinalSave | DataTask::Flush => Some(index),
            DataTask::StartupLoad => Some(self.process_starts.get(&node).copied().unwrap_or(index)),
            DataTask::Resync => None,
        };
        let period = TaskPeriod {
            node,
            task,
            master: self.master_of(node),
            start: index,
            end: None,
            from: self.trace.events[index].at,
            to: self.trace.ended_at,
            is_complete: false,
            load: None,
            silent_since,
        };
        self.history.periods.push(period);
    }

    fn open_period_mut(&mut self, node: NodeNo, task: DataTask) -> Option<&mut TaskPeriod> {
        let mut periods = self.history.periods.iter_mut();
        periods.rfind(|period| (period.node, period.task) == (node, task) && period.end.is_none())
    }

    fn record_exit(&mut self, index: usize, node: NodeNo, is_shutdown: bool) {
        for period in &mut self.history.periods {
            if period.node == node && period.end.is_none() {
                period.end = Some(index);
                period.to = self.trace.events[index].at;
                period.is_complete = is_shutdown && period.task == DataTask::FinalSave;
            }
        }
        self.close_overflow(index, node);
    }

    fn record_drop(&mut self, index: usize, master: NodeNo, replica: NodeNo, limit: ExceededLimit) {
        let overflows = &mut self.history.overflows;
        match overflows.iter().position(|open| open.replica == replica && open.end.is_none()) {
            Some(position) => {
                overflows[position].drops.push(index);
                overflows[position].limit = limit;
            }
            None => {
                overflows.push(Overflow { replica, master, limit, drops: vec![index], end: None })
            }
        }
    }

    fn close_overflow(&mut self, index: usize, replica: NodeNo) {
        for overflow in &mut self.history.overflows {
            if overflow.replica == replica {
                overflow.end.get_or_insert(index);
            }
        }
    }

    /// Returns false if the link that comes up in `event` had already been closed by the master.
    fn stays_connected(&self, event: usize, replica: NodeNo) -> bool {
        if self.history.overflow(replica, event).is_none() {
            return true;
        }
        let deadline = self.trace.events[event].at + STALE_LINK_MAX;
        let mut next = self.trace.events[event..].iter().take_while(|later| later.at < deadline);
        !next.any(|later| {
            matches!(later.kind, EventKind::Notice(node, Notice::MasterLink { up: false }) if node == replica)
        })
    }

    fn master_of(&self, node: NodeNo) -> Option<NodeNo> {
        match self.view.node(node).role() {
            NodeRole::Replica(master) => self.trace.node(master?),
            _ => None,
        }
    }

    /// Returns the replica that has announced an address. With `replica-announce-ip`, that may be
    /// no node's own, and only a master's single replica can be identified.
    fn replica_at(&self, master: NodeNo, address: SocketAddr) -> Option<NodeNo> {
        let nodes = self.addresses.keys().copied();
        let replicas = Vec::from_iter(nodes.filter(|&node| self.master_of(node) == Some(master)));
        match replicas[..] {
            [only] => Some(only),
            _ => replicas.iter().copied().find(|node| self.addresses[node] == address),
        }
    }
}
