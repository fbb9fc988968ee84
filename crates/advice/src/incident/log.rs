//! Sorts the lines of all files into one log per node, and finds the outages in each log.

use std::collections::{BTreeMap, BTreeSet};

use crate::incident::reader::{LogEntry, LogSource};
use sim_analysis::server_log::fact::LogFact;
use sim_core::{NodeId, SharedSort};
use sim_runner::log_line::LogRole;

/// Containers reuse the pids below this one, so these do not identify a process.
const CONTAINER_PIDS: u32 = 100;
/// The largest skew that is assumed for a log that shares no event with the others.
pub(super) const UNKNOWN_SKEW: i64 = 90_000;
const LOGS_PER_SOURCE: usize = 200;
/// The number of lines after a start that are searched for the end of the startup.
pub(super) const STARTUP_LINES_MAX: usize = 50;

#[derive(Debug, Default)]
pub(super) struct NodeLog {
    pub(super) name: String,
    /// The entries in order. After alignment, their times are on the common clock.
    pub(super) entries: Vec<LogEntry>,
    pub(super) is_truncated: bool,
    /// The correction that was added to the times.
    pub(super) shift: i64,
    /// True if a shared event fixes the correction. Otherwise, at most the time zone is corrected.
    pub(super) is_aligned: bool,
}

/// The end of a process, or of its log.
#[derive(Debug, Clone, Copy)]
pub(super) struct ProcessEnd<'l> {
    pub(super) last_entry: &'l LogEntry,
    /// The first line of a shutdown or of a crash report.
    pub(super) reason: Option<&'l LogEntry>,
    pub(super) was_master: bool,
    /// The process logged an error after which servers exit.
    pub(super) has_fatal_error: bool,
    /// The process did not finish its startup, during which even a replica logs as a master.
    pub(super) was_starting: bool,
    /// The lines from the next start on.
    pub(super) restart: &'l [LogEntry],
}

/// The facts about the current process, while a log is read in order.
#[derive(Default)]
struct ProcessState<'l> {
    exit_reason: Option<&'l LogEntry>,
    fatal_error_at: Option<i64>,
    is_starting: bool,
    /// The process has logged more than its banner.
    has_run: bool,
    has_served: bool,
}

impl<'l> ProcessState<'l> {
    fn update(&mut self, entry: &'l LogEntry) {
        match entry.fact {
            LogFact::Shutdown | LogFact::Exit | LogFact::Crash | LogFact::Signal => {
                self.exit_reason.get_or_insert(entry);
            }
            LogFact::ShutdownAborted => self.exit_reason = None,
            LogFact::Starting => self.is_starting = true,
            LogFact::Ready | LogFact::StateOk => {
                self.is_starting = false;
                self.has_served = true;
                self.fatal_error_at = None;
            }
            _ if entry.is_fatal() => self.fatal_error_at = Some(entry.last_repeated_at),
            _ => {}
        }
        self.has_run |= entry.fact != LogFact::Starting;
    }

    /// Returns true if `entry`, which is followed by `next`, is the last line of this process.
    fn ends_with(&self, entry: &LogEntry, next: Option<&LogEntry>) -> bool {
        if !self.has_run {
            return false;
        }
        let Some(next) = next else { return true };
        if next.pid != entry.pid {
            return true;
        }

        let is_past_startup = self.has_served || self.exit_reason.is_some();
        match next.fact {
            // A log viewer may reorder the lines of one millisecond.
            LogFact::Starting => next.at > entry.at || is_past_startup,
            // Redis 3 logs no banner.
            LogFact::OwnId { .. } => is_past_startup,
            _ => false,
        }
    }
}

impl<'l> ProcessEnd<'l> {
    /// Returns the first line about the exit, or else the last line of the process.
    pub(super) fn onset(&self) -> &'l LogEntry {
        self.reason.unwrap_or(self.last_entry)
    }

    /// Returns when the next process was ready or at least started, or `i64::MAX` if there is none.
    pub(super) fn restarted_at(&self) -> i64 {
        let mut startup = self.restart.iter().take(STARTUP_LINES_MAX);
        let ready = startup.find(|entry| entry.fact == LogFact::Ready);
        ready.or(self.restart.first()).map_or(i64::MAX, |entry| entry.at)
    }

    /// Returns true if the lack of a shutdown is no evidence of a crash.
    pub(super) fn is_inconclusive(&self) -> bool {
        let has_gap = self.restart.first().is_some_and(|start| start.follows_gap);
        self.reason.is_none() && (self.has_fatal_error || has_gap)
    }
}

impl NodeLog {
    pub(super) fn ids(&self) -> impl Iterator<Item = NodeId> {
        self.entries.iter().filter_map(|entry| match entry.fact {
            LogFact::OwnId { id, .. } => Some(id),
            _ => None,
        })
    }

    /// Returns true if the log includes a startup, where a node logs its own ID.
    pub(super) fn has_id(&self) -> bool {
        self.ids().next().is_some()
    }

    pub(super) fn facts(&self) -> impl Iterator<Item = &LogFact> {
        self.entries.iter().map(|entry| &entry.fact)
    }

    /// Returns how far this log's times may be from the common clock, in milliseconds.
    pub(super) fn clock_tolerance(&self) -> i64 {
        if self.is_aligned { 500 } else { UNKNOWN_SKEW }
    }

    /// Returns the entries that start in this period.
    pub(super) fn entries_between(&self, from: i64, to: i64) -> &[LogEntry] {
        let rest = &self.entries[self.entries.partition_point(|entry| entry.at < from)..];
        &rest[..rest.partition_point(|entry| entry.at <= to)]
    }

    pub(super) fn has_entry_between(&self, fact: &LogFact, from: i64, to: i64) -> bool {
        self.entries_between(from, to).iter().any(|entry| entry.fact == *fact)
    }

    /// Returns the entries up to `at`, the latest first.
    pub(super) fn entries_before(&self, at: i64) -> impl Iterator<Item = &LogEntry> {
        self.entries_between(i64::MIN, at).iter().rev()
    }

    /// Returns the address of the master that this node last connected to.
    pub(super) fn master_at(&self, at: i64) -> Option<&str> {
        self.entries_before(at)
            .take_while(|entry| matches!(entry.role, LogRole::Replica | LogRole::Unspecified))
            .find_map(LogEntry::master_address)
    }

    /// Returns whether the node was a master at `at`, or `None` if the log does not prove its role.
    /// The role letter `M` is not enough, since a replica also uses it during its startup.
    pub(super) fn is_master_at(&self, at: i64) -> Option<bool> {
        match self.entries_before(at).next()?.role {
            LogRole::Master => {}
            LogRole::Replica => return Some(false),
            _ => return None,
        }

        // Search backwards for a line that shows whether the startup was complete.
        let mut has_crashed = false;
        for entry in self.entries_before(at) {
            match entry.fact {
                LogFact::Starting
                | LogFact::Port(_)
                | LogFact::OwnId { .. }
                | LogFact::SnapshotAge(_)
                | LogFact::DataLoaded => {
                    return None;
                }
                LogFact::Crash => has_crashed = true,
                LogFact::Other
                | LogFact::Signal
                | LogFact::Shutdown
                | LogFact::FinalSave
                | LogFact::Exit => {}
                // Any other event implies that the startup was complete.
                _ => return Some(true),
            }
        }
        // A bug report is often pasted without the startup that led to it.
        if has_crashed { None } else { Some(true) }
    }

    /// Returns the end of each process in the log. The last process ends with the log.
    pub(super) fn process_ends(&self) -> Vec<ProcessEnd<'_>> {
        /// An earlier error is not taken as the reason for the exit.
        const EXIT_DELAY_MAX_MS: i64 = 1_000;

        let mut ends = Vec::new();
        let mut process = ProcessState::default();
        for (index, entry) in self.entries.iter().enumerate() {
            process.update(entry);
            let following = &self.entries[index + 1..];
            if !process.ends_with(entry, following.first()) {
                continue;
            }

            ends.push(ProcessEnd {
                last_entry: entry,
                reason: process.exit_reason,
                was_master: entry.role == LogRole::Master,
                has_fatal_error: process
                    .fatal_error_at
                    .is_some_and(|at| entry.at - at < EXIT_DELAY_MAX_MS),
                was_starting: process.is_starting,
                restart: following,
            });
            process = ProcessState { is_starting: process.is_starting, ..ProcessState::default() };
        }
        ends
    }

    /// Returns each change to the cluster state `fail` that no FAIL flag explains, with the time at
    /// which the state or the role changed again.
    pub(super) fn minority_periods(&self) -> Vec<(&LogEntry, i64)> {
        let mut minorities = Vec::new();
        for (index, entry) in self.entries.iter().enumerate() {
            if entry.fact != LogFact::StateFail || !self.is_due_to_minority(entry) {
                continue;
            }
            let end = self.entries[index..].iter().take(1_000).find(|later| {
                matches!(
                    later.fact,
                    LogFact::StateOk | LogFact::BecameReplica(_) | LogFact::Starting
                )
            });
            minorities.push((entry, end.map_or(i64::MAX, |end| end.at)));
        }
        minorities
    }

    fn is_due_to_minority(&self, state_change: &LogEntry) -> bool {
        let nearby = self.entries_between(state_change.at - 250, state_change.at + 5);
        let has_other_reason = nearby.iter().any(|entry| {
            matches!(entry.fact, LogFact::Fail(_) | LogFact::SlotsUncovered | LogFact::Ready)
        });
        !has_other_reason || nearby.iter().any(|entry| entry.fact == LogFact::Minority)
    }

    /// Returns true if the log has lines that one node cannot have written.
    pub(super) fn is_mixed(&self) -> bool {
        self.entries.iter().any(|entry| match entry.fact {
            // A candidate does not vote in its own election.
            LogFact::ElectionStarted(started) => self
                .entries_shortly_after(entry)
                .any(|next| matches!(next.fact, LogFact::Vote { epoch, .. } if epoch == started)),
            // A node does not log the same flag both as a master and as a replica.
            LogFact::Fail(_) => self
                .entries_shortly_after(entry)
                .any(|next| next.fact == entry.fact && next.role != entry.role),
            _ => false,
        })
    }

    fn entries_shortly_after(&self, entry: &LogEntry) -> impl Iterator<Item = &LogEntry> {
        self.entries_between(entry.at, entry.at + 500).iter().take(50)
    }
}

/// Splits sources that contain several nodes, and joins the files of one node.
pub(super) fn assemble(sources: Vec<LogSource>) -> Vec<NodeLog> {
    let mut parts: Vec<NodeLog> = sources.into_iter().flat_map(split).collect();
    parts.shared_sort_by_key(|part| part.entries[0].at);

    let mut logs: Vec<NodeLog> = Vec::new();
    let mut ids_by_log: Vec<BTreeSet<NodeId>> = Vec::new();
    for mut part in parts {
        // A part continues an earlier log with the same node ID or, failing that, the same name.
        let part_ids: BTreeSet<NodeId> = part.ids().collect();
        let continued = logs.iter().zip(&ids_by_log).position(|(log, log_ids)| {
            let is_before = log.entries.last().is_some_and(|last| last.at <= part.entries[0].at);
            let is_same_pod = log.name == part.name && log_ids.is_empty();
            is_before && (is_same_pod || !log_ids.is_disjoint(&part_ids))
        });

        if let Some(index) = continued {
            logs[index].entries.append(&mut part.entries);
            logs[index].is_truncated |= part.is_truncated;
            ids_by_log[index].extend(part_ids);
        } else {
            logs.push(part);
            ids_by_log.push(part_ids);
        }
    }

    // Restore the order of the input.
    logs.shared_sort_by_key(|log| (log.entries[0].file, log.entries[0].line));
    logs
}

/// Returns the positions of the startups that have another port or stored ID than the one before.
fn starts_of_other_nodes(entries: &[LogEntry]) -> BTreeSet<usize> {
    let mut positions = BTreeSet::new();
    // The position of the first line of the startup that is in progress.
    let mut startup = None;
    let mut last_port = None;
    let mut last_id = None;

    for entry in entries {
        let mut is_other_node = false;
        match entry.fact {
            LogFact::Starting if startup.is_none() => startup = Some(entry.position),
            LogFact::Ready => startup = None,
            LogFact::Port(port) => {
                is_other_node = last_port.is_some_and(|last| last != port);
                last_port = Some(port);
            }
            LogFact::OwnId { id, is_new } => {
                // A newly generated ID may be the same server after it has lost its nodes.conf.
                is_other_node = !is_new && last_id.is_some_and(|last| last != id);
                last_id = Some(id);
            }
            _ => {}
        }

        if is_other_node && let Some(position) = startup {
            positions.insert(position);
        }
    }
    positions
}

/// Returns one log for each node in a source.
fn split(source: LogSource) -> Vec<NodeLog> {
    let parts = separate_nodes(source.entries);
    let is_shared = parts.len() > 1;
    // Where a node's lines end in a shared file is a guess.
    let is_truncated = source.is_truncated || source.signal.is_some() || is_shared;

    let mut logs = Vec::new();
    for entries in parts {
        let name = if is_shared {
            format!("{}@{}", source.name, entries[0].line)
        } else {
            source.name.clone()
        };
        logs.push(NodeLog { name, entries, is_truncated, ..NodeLog::default() });
    }
    logs
}

/// Separates nodes by their pids, and by the jumps back in time that `cat` leaves between files.
fn separate_nodes(entries: Vec<LogEntry>) -> Vec<Vec<LogEntry>> {
    let last_position_by_pid: BTreeMap<u32, usize> =
        entries.iter().map(|entry| (entry.pid, entry.position)).collect();
    let new_node_positions = starts_of_other_nodes(&entries);

    let mut parts: Vec<Vec<LogEntry>> = Vec::new();
    let mut current_part = 0;
    for mut entry in entries {
        let existing = if new_node_positions.contains(&entry.position) {
            None
        } else {
            find_part(&parts, current_part, &entry, &last_position_by_pid)
        };

        // Without a match, start a new part. Beyond the limit, all nodes share the last one.
        current_part = existing.unwrap_or(parts.len()).min(LOGS_PER_SOURCE - 1);
        if current_part == parts.len() {
            parts.push(Vec::new());
        }

        // A clock that was set back must not reorder the lines.
        if let Some(previous) = parts[current_part].last() {
            entry.at = entry.at.max(previous.at);
        }
        parts[current_part].push(entry);
    }
    parts
}

/// Returns the index of the part (the lines of one node) that `entry` continues, or `None` if it
/// starts a new one. The previous line went to `current_part`.
fn find_part(
    parts: &[Vec<LogEntry>],
    current_part: usize,
    entry: &LogEntry,
    last_position_by_pid: &BTreeMap<u32, usize>,
) -> Option<usize> {
    let previous = parts.get(current_part)?.last()?;
    if is_same_process(previous, entry) {
        return Some(current_part);
    }

    // A startup is a restart of the same node if the previous process never logs again.
    let is_later_startup = entry.fact == LogFact::Starting && entry.at >= previous.at;
    if is_later_startup && last_position_by_pid[&previous.pid] < entry.position {
        return Some(current_part);
    }

    // Interleaved lines can only be told apart by pids that containers do not reuse.
    if entry.pid < CONTAINER_PIDS {
        return None;
    }
    parts.iter().rposition(|part| part.last().is_some_and(|last| is_same_process(last, entry)))
}

fn is_same_process(previous: &LogEntry, entry: &LogEntry) -> bool {
    let is_pid_reused = entry.pid < CONTAINER_PIDS && entry.at < previous.at - 100;
    previous.pid == entry.pid && !is_pid_reused
}
