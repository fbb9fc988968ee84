//! Tracks when each process is saving, loading, syncing, blocked or shutting down. The result for a
//! given time does not depend on later events.

use std::collections::{BTreeMap, BTreeSet};

use crate::trace::{EventKind, Trace};
use sim_core::{SharedSort, Time};
use sim_engine::{LONG_STALL, NodeNo};
use sim_node::{DataTask, Notice};

/// The work of a process besides serving. If several overlap, the first variant describes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeActivity {
    /// A save in the foreground.
    Saving,
    /// The load at startup.
    Loading,
    /// A flush, or any other long system call or command.
    Blocked,
    /// The load of a full resync.
    LoadingResync,
    ShuttingDown,
    /// The transfer of a full resync, on the replica.
    Syncing,
}

/// A node begins an activity, or returns to serving if `activity` is `None`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ActivityChange {
    pub at: Time,
    pub node: NodeNo,
    pub activity: Option<NodeActivity>,
}

struct ActivityPeriod {
    node: NodeNo,
    activity: NodeActivity,
    from: Time,
    to: Option<Time>,
}

impl Trace<'_> {
    /// Returns the changes in the activities of all nodes, in chronological order.
    #[must_use]
    pub fn activity_changes(&self) -> Vec<ActivityChange> {
        // The periods that begin (+1) and end (-1) at each instant.
        let mut edges: BTreeMap<(NodeNo, Time), Vec<(NodeActivity, i32)>> = BTreeMap::new();
        for ActivityPeriod { node, activity, from, to } in self.activity_periods() {
            if from > self.ended_at || to.is_some_and(|to| to <= from) {
                continue;
            }
            edges.entry((node, from)).or_default().push((activity, 1));
            if let Some(to) = to {
                edges.entry((node, to)).or_default().push((activity, -1));
            }
        }

        let mut changes = Vec::new();
        let mut open: BTreeMap<NodeNo, BTreeMap<NodeActivity, i32>> = BTreeMap::new();
        for ((node, at), steps) in edges {
            let counts = open.entry(node).or_default();
            let previous = counts.keys().next().copied();
            for (activity, step) in steps {
                *counts.entry(activity).or_default() += step;
            }
            counts.retain(|_, count| *count > 0);

            let activity = counts.keys().next().copied();
            if activity != previous {
                changes.push(ActivityChange { at, node, activity });
            }
        }
        changes.shared_sort_by_key(|change| change.at);
        changes
    }

    fn activity_periods(&self) -> Vec<ActivityPeriod> {
        let mut periods = Vec::new();
        let mut add = |node, activity, from, to| {
            periods.push(ActivityPeriod { node, activity, from, to });
        };

        for task in &self.tasks.periods {
            let to = task.end.map(|event| self.events[event].at);
            let activity = match task.task {
                DataTask::Save | DataTask::FinalSave => NodeActivity::Saving,
                DataTask::Flush => NodeActivity::Blocked,
                DataTask::StartupLoad => NodeActivity::Loading,
                DataTask::Resync => NodeActivity::Syncing,
            };
            add(task.node, activity, task.from, to);
            if let Some(load) = task.load {
                add(task.node, NodeActivity::LoadingResync, load.from, to);
            }
        }

        for shutdown in &self.shutdowns {
            add(shutdown.node, NodeActivity::ShuttingDown, shutdown.from, shutdown.to);
        }

        // Only DEBUG SLEEP announces its length. Any other stall counts once it has become long.
        let mut sleeps = BTreeSet::new();
        for event in &self.events {
            if let EventKind::Notice(node, Notice::DebugSleep(_)) = event.kind {
                sleeps.insert((node, event.at));
            }
        }
        for (&node, stalls) in &self.impairments.stall_log.stalls {
            for stall in stalls {
                let is_sleep = sleeps.contains(&(node, stall.from));
                let from = if is_sleep { stall.from } else { stall.from + LONG_STALL };
                add(node, NodeActivity::Blocked, from, stall.to);
            }
        }
        periods
    }
}
