//! Describes long saves, loads and full resyncs, and the overflows of output buffers.

use crate::trace::format::{DisplayNames, duration};
use crate::trace::formatter::sentence;
use crate::trace::tasks::{Overflow, SyncSetback, TaskPeriod};
use crate::trace::{RowContent, TimelineRow, Trace};
use sim_core::Time;
use sim_engine::NodeNo;
use sim_node::{ByteSize, DataTask, ExceededLimit};

pub(super) const OUTPUT_LIMIT: &str = "client-output-buffer-limit";
/// The number of nodes whose tasks a status describes.
const STATUSES_MAX: usize = 2;

impl TaskPeriod {
    /// Describes the start of the task, and how long it is going to take.
    pub(super) fn describe_start(&self, names: &DisplayNames) -> String {
        let start = self.describe_bare_start(names);
        let time = duration(self.length());
        match self.end {
            _ if self.task == DataTask::Resync => format!("{start}: {}", self.resync_times()),
            Some(_) if self.is_complete => format!("{start} for {time}"),
            Some(_) => format!("{start} for {time}, but exits before it has finished"),
            None => format!("{start} for {time}, until the run ends"),
        }
    }

    fn describe_bare_start(&self, names: &DisplayNames) -> String {
        let node = names.name(self.node);
        match self.task {
            DataTask::Save => format!("{node} is blocked by a save"),
            DataTask::FinalSave => format!("{node} is blocked by its final save"),
            DataTask::Flush => format!("{node} is blocked by a flush"),
            DataTask::StartupLoad => format!("{node} loads its data from disk"),
            DataTask::Resync => format!("{node} starts a full resync{}", self.source(names)),
        }
    }

    pub(super) fn describe_end(&self, names: &DisplayNames) -> String {
        let node = names.name(self.node);
        match self.task {
            DataTask::Save | DataTask::FinalSave => format!("{node} finishes its save"),
            DataTask::Flush => format!("{node} finishes its flush"),
            DataTask::StartupLoad => format!("{node} finishes loading its data"),
            DataTask::Resync if self.is_complete => {
                format!("{node} finishes loading the data of its full resync")
            }
            DataTask::Resync => format!("the full resync of {node} is interrupted"),
        }
    }

    /// Returns a predicate in the past tense, such as "spent 11 s loading its data".
    pub(in crate::trace) fn past_predicate(&self, names: &DisplayNames) -> String {
        let time = duration(self.length());
        let activity = match self.task {
            DataTask::Save => "blocked by a save".to_owned(),
            DataTask::FinalSave => "blocked by its final save".to_owned(),
            DataTask::Flush => "blocked by a flush".to_owned(),
            DataTask::StartupLoad => "loading its data".to_owned(),
            DataTask::Resync => format!("in a full resync{}", self.source(names)),
        };
        match self.end {
            Some(_) if self.is_complete => format!("spent {time} {activity}"),
            Some(_) => format!("spent {time} {activity}, which did not finish"),
            None => format!("was still {activity} after {time}"),
        }
    }

    /// Returns a predicate on what the node is doing, such as "is loading its data".
    pub(in crate::trace) fn present_predicate(&self, is_loading: bool) -> &'static str {
        match self.task {
            DataTask::Save => "is blocked by a save",
            DataTask::FinalSave => "is blocked by its final save",
            DataTask::Flush => "is blocked by a flush",
            DataTask::StartupLoad => "is loading its data",
            DataTask::Resync if is_loading => "is loading the data of a full resync",
            DataTask::Resync => "is receiving the data of a full resync",
        }
    }

    pub(in crate::trace) fn phase_name(&self) -> &'static str {
        match self.task {
            DataTask::Save | DataTask::FinalSave => "saving",
            DataTask::Flush => "flushing",
            DataTask::StartupLoad => "loading",
            DataTask::Resync => "syncing",
        }
    }

    fn source(&self, names: &DisplayNames) -> String {
        self.master.map(|master| format!(" from {}", names.name(master))).unwrap_or_default()
    }

    /// Returns a clause on the lengths of the transfer and the load of a resync.
    pub(in crate::trace) fn resync_times(&self) -> String {
        let stop = if self.end.is_some() { "is interrupted" } else { "is still in progress" };
        let Some(load) = self.load else {
            return format!("the transfer {stop} after {}", duration(self.length()));
        };
        if load.is_streamed {
            let outcome = if self.is_complete { "ends" } else { stop };
            let time = duration(self.length());
            return format!("the transfer, which is loaded as it arrives, {outcome} after {time}");
        }

        let transfer = duration(load.from.since(self.from));
        let load = duration(self.to.since(load.from));
        if self.is_complete {
            return format!("the transfer takes {transfer}, and the load {load}");
        }
        format!("the transfer takes {transfer}, and the load {stop} after {load}")
    }
}

/// Returns a phrase such as "the hard limit of 256mb (client-output-buffer-limit)".
fn describe_limit(limit: ExceededLimit) -> String {
    match limit {
        ExceededLimit::Hard(bytes) => {
            format!("the hard limit of {} ({OUTPUT_LIMIT})", ByteSize(bytes))
        }
        ExceededLimit::Soft(bytes) => {
            format!("the soft limit of {} for too long ({OUTPUT_LIMIT})", ByteSize(bytes))
        }
    }
}

pub(super) fn describe_drop(
    master: NodeNo,
    replica: Option<NodeNo>,
    limit: ExceededLimit,
    names: &DisplayNames,
) -> String {
    format!(
        "{} disconnects {}, whose output buffer exceeds {}",
        names.name(master),
        replica.map_or("a replica", |replica| names.name(replica)),
        describe_limit(limit)
    )
}

impl Overflow {
    /// Returns a clause in the past tense, which calls the replica "it".
    #[must_use]
    pub fn describe(&self, names: &DisplayNames) -> String {
        let master = names.name(self.master);
        let limit = describe_limit(self.limit);
        match self.drops.len() {
            1 => format!("{master} disconnected it when its output buffer exceeded {limit}"),
            times => format!(
                "its resync looped: {master} disconnected it {times} times, when its output buffer \
                 exceeded {limit}"
            ),
        }
    }
}

impl SyncSetback {
    /// Returns a clause in the past tense, which calls the replica "it".
    pub(in crate::trace) fn describe(self) -> String {
        match self {
            SyncSetback::Unfinished => "its full resync was still in progress".to_owned(),
            SyncSetback::Interrupted(time) => {
                format!("its full resync was interrupted after {}", duration(time))
            }
            SyncSetback::OutputLimit(limit) => format!(
                "it was disconnected when its output buffer exceeded {}",
                describe_limit(limit)
            ),
        }
    }
}

impl TimelineRow {
    /// Returns the description without hindsight. A task has its length at its end, not its start.
    #[must_use]
    pub fn text_without_hindsight(&self, names: &DisplayNames) -> String {
        match &self.content {
            RowContent::TaskStarted(period) => period.describe_bare_start(names),
            RowContent::TaskEnded(period) => {
                format!("{} after {}", period.describe_end(names), duration(period.length()))
            }
            _ => self.text.clone(),
        }
    }
}

impl Trace<'_> {
    /// Returns a sentence on the save or load that the exit in `event` ends, if there is one.
    #[must_use]
    pub fn describe_task_before_exit(&self, event: usize, names: &DisplayNames) -> Option<String> {
        let period = self.tasks.periods.iter().find(|period| period.end == Some(event))?;
        let clause = format!("{} {}", names.name(period.node), period.past_predicate(names));
        Some(sentence(&clause, names))
    }

    /// Returns sentences on the nodes that are saving, loading or trying to sync at a time.
    #[must_use]
    pub fn task_statuses(&self, now: Time, names: &DisplayNames) -> Vec<String> {
        let mut clauses: Vec<(NodeNo, String)> = Vec::new();
        for period in self.tasks.periods.iter().rev().filter(|period| period.includes(now)) {
            if clauses.iter().all(|(node, _)| *node != period.node) {
                let predicate = period.present_predicate(period.is_loading_at(now));
                clauses.push((period.node, predicate.to_owned()));
            }
        }

        let position = self.events.partition_point(|event| event.at <= now);
        for node in self.plan.roster.members() {
            if let Some(overflow) = self.tasks.overflow(node, position)
                && clauses.iter().all(|(other, _)| *other != node)
            {
                let reason = SyncSetback::OutputLimit(overflow.limit).describe();
                clauses.push((node, format!("is not synced: {reason}")));
            }
        }

        let omitted = clauses.len().saturating_sub(STATUSES_MAX);
        clauses.sort_unstable();
        clauses.truncate(STATUSES_MAX);
        let mut sentences = Vec::new();
        for (node, predicate) in clauses {
            sentences.push(sentence(&format!("{} {predicate}", names.name(node)), names));
        }
        if omitted > 0 {
            sentences.push(format!("Nodes that are also saving, loading or syncing: {omitted}."));
        }
        sentences
    }

    /// Returns a clause for each node that was still saving, loading or trying to sync when the run
    /// ended.
    pub(crate) fn unfinished_tasks(&self, names: &DisplayNames) -> Vec<(NodeNo, String)> {
        let mut clauses: Vec<(NodeNo, String)> = Vec::new();
        for overflow in self.tasks.overflows.iter().filter(|overflow| overflow.end.is_none()) {
            let replica = names.name(overflow.replica);
            let clause = format!("{replica} was not synced, because {}", overflow.describe(names));
            clauses.push((overflow.replica, clause));
        }
        for period in self.tasks.periods.iter().filter(|period| period.end.is_none()) {
            if clauses.iter().all(|(node, _)| *node != period.node) {
                let clause =
                    format!("{} {}", names.name(period.node), period.past_predicate(names));
                clauses.push((period.node, clause));
            }
        }
        clauses
    }
}
