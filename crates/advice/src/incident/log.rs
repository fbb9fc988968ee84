//! Sorts the lines of all files into one log per node, and finds the outages in each log.

use std::collections::BTreeSet;

use crate::incident::fact::LogFact;
use crate::incident::line::Writer;
use crate::incident::reader::{LogEntry, LogSource};
use sim_store::id::NodeId;

/// Containers reuse the pids below this one, so these do not identify a process.
const CONTAINER_PIDS: u32 = 100;
/// The largest skew that is assumed for a log that shares no event with the others.
pub(super) const UNKNOWN_SKEW: i64 = 90_000;
const LOGS_PER_SOURCE: usize = 200;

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
    pub(super) last: &'l LogEntry,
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

impl ProcessEnd<'_> {
    /// Returns true if the lack of a shutdown is no evidence of a crash.
    pub(super) fn is_inconclusive(&self) -> bool {
        let has_gap = self.restart.first().is_some_and(|it| it.follows_gap);
        self.reason.is_none() && (self.has_fatal_error || has_gap)
    }
}

impl NodeLog {
    pub(super) fn ids(&self) -> impl Iterator<Item = NodeId> {
        self.entries.iter().filter_map(|entry| match entry.fact {
            LogFact::Myself { id, .. } => Some(id),
            _ => None,
        })
    }

    /// Returns how far this log's times may be from the common clock, in milliseconds.
    pub(super) fn slack(&self) -> i64 {
        if self.is_aligned { 500 } else { UNKNOWN_SKEW }
    }

    /// Returns the entries that start in this period.
    pub(super) fn between(&self, from: i64, to: i64) -> &[LogEntry] {
        let rest = &self.entries[self.entries.partition_point(|it| it.at < from)..];
        &rest[..rest.partition_point(|it| it.at <= to)]
    }

    pub(super) fn before(&self, at: i64) -> impl Iterator<Item = &LogEntry> {
        self.between(i64::MIN, at).iter().rev()
    }

    /// Returns the address of the master that this node last connected to.
    pub(super) fn master_at(&self, at: i64) -> Option<&str> {
        self.before(at)
            .take_while(|it| matches!(it.writer, Writer::Replica | Writer::Unstated))
            .find_map(|it| match &it.fact {
                LogFact::Connecting(address) => Some(address.as_str()),
                _ => None,
            })
    }

    /// Returns whether the node was a master, if its role letter proves that. A replica also logs
    /// as a master until its startup is complete.
    pub(super) fn is_master_at(&self, at: i64) -> Option<bool> {
        match self.before(at).next()?.writer {
            Writer::Master => {}
            Writer::Replica => return Some(false),
            _ => return None,
        }

        let mut has_crashed = false;
        for entry in self.before(at) {
            match entry.fact {
                LogFact::Starting | LogFact::Port(_) | LogFact::Myself { .. } | LogFact::Loaded => {
                    return None;
                }
                LogFact::Crash => has_crashed = true,
                LogFact::Other | LogFact::Signal | LogFact::Shutdown | LogFact::Exit => {}
                _ => return Some(true),
            }
        }
        // A bug report is often pasted without the startup that led to it.
        if has_crashed { None } else { Some(true) }
    }

    pub(super) fn process_ends(&self) -> Vec<ProcessEnd<'_>> {
        let mut ends = Vec::new();
        let mut reason = None;
        let mut has_run = false;
        let mut was_starting = false;
        let mut has_served = false;
        let mut fatal_at = None;
        for (index, last) in self.entries.iter().enumerate() {
            match last.fact {
                LogFact::Shutdown | LogFact::Exit | LogFact::Crash | LogFact::Signal => {
                    reason = reason.or(Some(last))
                }
                LogFact::ShutdownAborted => reason = None,
                LogFact::Starting => was_starting = true,
                LogFact::Ready | LogFact::StateOk => {
                    (was_starting, has_served, fatal_at) = (false, true, None)
                }
                _ if last.is_fatal() => fatal_at = Some(last.until),
                _ => {}
            }
            has_run |= last.fact != LogFact::Starting;
            let restart = &self.entries[index + 1..];
            let is_start = |next: &LogEntry| match next.fact {
                _ if next.pid != last.pid => true,
                // A log viewer may reorder the lines of one millisecond.
                LogFact::Starting => next.at > last.at || has_served || reason.is_some(),
                // Redis 3 logs no banner.
                LogFact::Myself { .. } => has_served || reason.is_some(),
                _ => false,
            };
            if has_run && restart.first().is_none_or(is_start) {
                let was_master = last.writer == Writer::Master;
                let has_fatal_error = fatal_at.take().is_some_and(|at| last.at - at < 1_000);
                ends.push(ProcessEnd {
                    last,
                    reason: reason.take(),
                    was_master,
                    has_fatal_error,
                    was_starting,
                    restart,
                });
                has_served = false;
                has_run = false;
            }
        }
        ends
    }

    /// Returns each change to the cluster state `fail` that no FAIL flag explains, with the time at
    /// which the state or the role changed again.
    pub(super) fn minorities(&self) -> Vec<(&LogEntry, i64)> {
        let changes =
            self.entries.iter().enumerate().filter(|(_, it)| it.fact == LogFact::StateFail);
        let unexplained = changes.filter_map(|(index, entry)| {
            let near = self.between(entry.at - 250, entry.at + 5);
            let has = |test: fn(&LogFact) -> bool| near.iter().any(|it| test(&it.fact));
            let is_explained =
                has(|it| matches!(it, LogFact::Fail(_) | LogFact::Uncovered | LogFact::Ready));
            let is_end = |it: &&LogEntry| {
                matches!(it.fact, LogFact::StateOk | LogFact::Follows(_) | LogFact::Starting)
            };
            let end = self.entries[index..].iter().take(1_000).find(is_end);
            (!is_explained || has(|it| *it == LogFact::Minority))
                .then(|| (entry, end.map_or(i64::MAX, |it| it.at)))
        });
        unexplained.collect()
    }

    /// Returns true if the log has lines that one node cannot have written.
    pub(super) fn is_mixed(&self) -> bool {
        self.entries.iter().any(|entry| {
            let near = || self.between(entry.at, entry.at + 500).iter().take(50);
            match entry.fact {
                LogFact::ElectionStarted(own) => {
                    near().any(|it| matches!(it.fact, LogFact::Vote { epoch, .. } if epoch == own))
                }
                LogFact::Fail(_) => {
                    near().any(|it| it.fact == entry.fact && it.writer != entry.writer)
                }
                _ => false,
            }
        })
    }
}

/// Splits sources that contain several nodes, and joins the files of one node.
pub(super) fn assemble(sources: Vec<LogSource>) -> Vec<NodeLog> {
    let mut logs: Vec<NodeLog> = Vec::new();
    let mut parts: Vec<NodeLog> = sources.into_iter().flat_map(split).collect();
    parts.sort_by_key(|part| part.entries[0].at);
    let mut ids: Vec<BTreeSet<NodeId>> = Vec::new();
    for mut part in parts {
        let own: BTreeSet<NodeId> = part.ids().collect();
        let earlier = logs.iter().zip(&ids).position(|(log, ids)| {
            let is_before = log.entries.last().is_some_and(|it| it.at <= part.entries[0].at);
            let is_same_pod = log.name == part.name && ids.is_empty();
            is_before && (is_same_pod || !ids.is_disjoint(&own))
        });
        if let Some(index) = earlier {
            logs[index].entries.append(&mut part.entries);
            logs[index].is_truncated |= part.is_truncated;
            ids[index].extend(own);
        } else {
            logs.push(part);
            ids.push(own);
        }
    }
    logs.sort_by_key(|log| (log.entries[0].file, log.entries[0].line));
    logs
}

/// Returns the positions of the startups that have another port or stored ID than the one before.
fn starts_of_other_nodes(entries: &[LogEntry]) -> BTreeSet<usize> {
    let mut positions = BTreeSet::new();
    let mut banner: Option<&LogEntry> = None;
    let mut last_port = None;
    let mut last_id = None;
    for entry in entries {
        let mut differs = false;
        match entry.fact {
            LogFact::Starting => banner = banner.or(Some(entry)),
            LogFact::Ready => banner = None,
            LogFact::Port(port) => differs = last_port.replace(port).is_some_and(|it| it != port),
            LogFact::Myself { id, is_new } => {
                differs = last_id.replace(id).is_some_and(|it| it != id && !is_new);
            }
            _ => {}
        }
        if differs {
            positions.extend(banner.map(|it| it.position));
        }
    }
    positions
}

/// Separates nodes by their pids, and by the jumps back in time that `cat` leaves between files.
fn split(source: LogSource) -> Vec<NodeLog> {
    let mut parts: Vec<Vec<LogEntry>> = Vec::new();
    let last_use: std::collections::BTreeMap<u32, usize> =
        source.entries.iter().map(|it| (it.pid, it.position)).collect();
    let other_nodes = starts_of_other_nodes(&source.entries);
    let mut current = 0;
    for mut entry in source.entries {
        let continues = |part: &Vec<LogEntry>| {
            let last = &part[part.len() - 1];
            let is_reused = entry.pid < CONTAINER_PIDS && entry.at < last.at - 100;
            last.pid == entry.pid && !is_reused
        };
        let restarts = |part: &Vec<LogEntry>| {
            let last = &part[part.len() - 1];
            entry.fact == LogFact::Starting
                && entry.at >= last.at
                && last_use[&last.pid] < entry.position
        };
        let found = match parts.get(current) {
            _ if other_nodes.contains(&entry.position) => None,
            Some(part) if continues(part) || restarts(part) => Some(current),
            _ if entry.pid < CONTAINER_PIDS => None,
            _ => parts.iter().rposition(continues),
        };
        current = found.unwrap_or(parts.len()).min(LOGS_PER_SOURCE - 1);
        if current == parts.len() {
            parts.push(Vec::new());
        }
        // A clock that was set back must not reorder the lines.
        entry.at = parts[current].last().map_or(entry.at, |last| last.at.max(entry.at));
        parts[current].push(entry);
    }
    let is_shared = parts.len() > 1;
    let logs = parts.into_iter().map(|entries| NodeLog {
        name: if is_shared {
            format!("{}@{}", source.name, entries[0].line)
        } else {
            source.name.clone()
        },
        entries,
        // Where a node's lines end in a shared file is a guess.
        is_truncated: source.is_truncated || source.signal.is_some() || is_shared,
        ..NodeLog::default()
    });
    logs.collect()
}
