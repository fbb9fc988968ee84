//! Decides why a node failed. Each rule needs a line that the other causes do not produce.

use crate::incident::episode::{DETECTION_MAX, EntryRef, Episode};
use crate::incident::final_save::{InterruptedSave, LoadedData};
use crate::incident::log::{NodeLog, ProcessEnd};
use crate::incident::reader::LogEntry;
use crate::incident::unresponsive;
use sim_analysis::server_log::fact::LogFact;
use sim_runner::log_line::LogRole;

/// A replica retries once a second, so a refusal that is this recent is still current.
const RETRY_INTERVAL_MAX: i64 = 1_200;
/// The number of a replica's last lines that are searched for a refusal.
const RECENT_LINES: usize = 20;
const EXIT_QUOTES_MAX: usize = 3;

/// The cause of a failure, and the kind of evidence for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FailureCause {
    /// The server wrote a crash report.
    CrashReport,
    /// The process exited without logging a shutdown.
    Killed,
    /// The server started again without a shutdown, and no peer saw its port close.
    UncleanRestart,
    Stopped,
    Stalled,
    Partitioned,
    Manual,
    /// The process exited, but the logs do not show how.
    Exited,
    /// The node stopped replying without closing its connections.
    Unresponsive,
    Unknown,
}

#[derive(Debug)]
pub(super) struct CauseFinding<'l> {
    pub(super) cause: FailureCause,
    pub(super) evidence: Vec<EntryRef<'l>>,
    /// The node's own lines from its restart on.
    pub(super) restart: &'l [LogEntry],
    /// The conclusion assumes that the node's log has not been cut short.
    pub(super) assumes_complete_log: bool,
    /// The same process continued afterwards.
    pub(super) has_survived: bool,
    pub(super) after_interrupted_save: Option<LoadedData>,
}

impl<'l> CauseFinding<'l> {
    pub(super) fn new(
        cause: FailureCause,
        log: usize,
        entries: impl IntoIterator<Item = &'l LogEntry>,
    ) -> Self {
        Self::with_evidence(
            cause,
            entries.into_iter().map(|entry| EntryRef { log, entry }).collect(),
        )
    }

    /// Creates the finding for the end of a process in `log`, which has the index `index`.
    fn of_exit(cause: FailureCause, end: &ProcessEnd<'l>, log: &'l NodeLog, index: usize) -> Self {
        let last_lines = log.entries_between(end.onset().at, end.last_entry.at);
        let mut evidence: Vec<&LogEntry> = last_lines
            .iter()
            .filter(|entry| entry.fact.announces_exit())
            .take(EXIT_QUOTES_MAX)
            .collect();
        if end.reason.is_none() {
            evidence.push(end.last_entry);
        }
        evidence.extend(end.restart.first());
        let save = InterruptedSave::of(end);
        evidence.extend(save.iter().flat_map(|save| save.lines).flatten());

        CauseFinding {
            after_interrupted_save: save.map(|save| save.loaded),
            restart: end.restart,
            assumes_complete_log: end.reason.is_none() && end.restart.is_empty(),
            ..CauseFinding::new(cause, index, evidence)
        }
    }

    fn with_evidence(cause: FailureCause, evidence: Vec<EntryRef<'l>>) -> Self {
        CauseFinding {
            cause,
            evidence,
            restart: &[],
            assumes_complete_log: false,
            has_survived: false,
            after_interrupted_save: None,
        }
    }
}

pub(super) fn find<'l>(episode: &Episode<'l>, logs: &'l [NodeLog]) -> CauseFinding<'l> {
    let mut finding = manual_failover(episode, logs)
        .or_else(|| cause_from_own_log(episode, logs))
        .unwrap_or_else(|| {
            CauseFinding::with_evidence(cause_from_replicas(episode, logs), Vec::new())
        });
    if let Some(link) = episode.link_loss {
        finding.evidence.extend([link.lost, link.refused]);
    }
    finding
}

/// Narrows down the cause by the state of the replicas' connections.
fn cause_from_replicas(episode: &Episode<'_>, logs: &[NodeLog]) -> FailureCause {
    if episode.link_loss.is_some() {
        return FailureCause::Exited;
    }
    let kept_link = episode.replicas.iter().any(|&log| has_kept_link(episode, &logs[log], log));
    if kept_link && !is_refused(episode, logs) {
        return FailureCause::Unresponsive;
    }
    FailureCause::Unknown
}

/// Returns true if a replica was still connected to its master when it logged the FAIL flag.
fn has_kept_link(episode: &Episode<'_>, log: &NodeLog, log_index: usize) -> bool {
    const COVERAGE_MIN_MS: i64 = 1_000;
    const CLOSE_DELAY_MAX_MS: i64 = 50;

    if !episode.is_flagged_by(log_index) {
        return false;
    }

    let earlier = log.entries_between(episode.at - DETECTION_MAX, episode.at);
    let has_lost_link = earlier.iter().any(|entry| entry.fact == LogFact::MasterLost);
    let is_reconnecting = entries_since_last_sync(log, episode.at)
        .any(|entry| matches!(entry.fact, LogFact::Connecting(_)));
    if has_lost_link || is_reconnecting {
        return false;
    }

    // The absence of those lines only counts if the log covers the time before the flag.
    let starts_early = earlier.first().is_some_and(|entry| entry.at < episode.at - COVERAGE_MIN_MS);
    if starts_early && earlier[1..].iter().all(|entry| !entry.follows_gap) {
        return true;
    }

    // A replica closes its link when it is promoted. So if it logs the loss as a master, the link
    // was open until then.
    let end =
        episode.promotion.map_or(episode.at, |promotion| promotion.entry.at + CLOSE_DELAY_MAX_MS);
    let later = log.entries_between(episode.at, end);
    later.iter().any(|entry| entry.fact == LogFact::MasterLost && entry.role == LogRole::Master)
}

/// Returns a replica's lines from `at` back to its last successful sync.
fn entries_since_last_sync(log: &NodeLog, at: i64) -> impl Iterator<Item = &LogEntry> {
    log.entries_before(at).take_while(|entry| entry.fact != LogFact::Synced)
}

/// Returns true if a replica's connection was refused when the node was flagged.
fn is_refused(episode: &Episode<'_>, logs: &[NodeLog]) -> bool {
    if episode.link_loss.is_some() {
        return true;
    }
    episode
        .replicas
        .iter()
        .flat_map(|&replica| entries_since_last_sync(&logs[replica], episode.at).take(RECENT_LINES))
        .any(|entry| {
            entry.fact == LogFact::SyncConnectionRefused
                && entry.last_repeated_at > episode.at - RETRY_INTERVAL_MAX
        })
}

/// Recognises a failover that was requested while the master was still running.
fn manual_failover<'l>(episode: &Episode<'l>, logs: &'l [NodeLog]) -> Option<CauseFinding<'l>> {
    let had_exited = episode.link_loss.is_some_and(|link| link.lost.entry.at < episode.at);
    if episode.is_flagged() || had_exited {
        return None;
    }

    // Both the replica and the master log the request.
    let mut evidence = Vec::new();
    evidence.extend(episode.election_lines(LogFact::is_manual_failover).next());
    if let Some(log) = episode.node.log {
        for entry in logs[log].entries_between(episode.at - 10_000, episode.at + 1_000) {
            if matches!(entry.fact, LogFact::ManualRequested(_) | LogFact::Signal) {
                evidence.push(EntryRef { log, entry });
            }
        }
    }

    // A signal alone proves nothing. Without a logged request, a forced vote must show it.
    let has_request = evidence.iter().any(|sign| sign.entry.fact != LogFact::Signal);
    if !has_request {
        let vote = episode.votes().find(|vote| is_forced_vote(&logs[vote.log], vote.entry.at))?;
        evidence = vec![vote];
    }
    Some(CauseFinding::with_evidence(FailureCause::Manual, evidence))
}

/// Returns true if a master voted without a FAIL flag, which it only does in a manual failover.
fn is_forced_vote(voter: &NodeLog, voted_at: i64) -> bool {
    let latest = voter
        .entries_before(voted_at)
        .find(|entry| matches!(entry.fact, LogFact::Fail(_) | LogFact::Ready));
    let has_no_flag_since_start = latest.is_some_and(|entry| entry.fact == LogFact::Ready);
    has_no_flag_since_start && !voter.has_entry_between(&LogFact::Ready, voted_at - 3_000, voted_at)
}

/// Derives the cause from the failed node's log, trying the most direct evidence first.
fn cause_from_own_log<'l>(episode: &Episode<'l>, logs: &'l [NodeLog]) -> Option<CauseFinding<'l>> {
    let log_index = episode.node.log?;
    let log = &logs[log_index];
    if log.is_mixed() {
        return None;
    }
    let process_end = process_end_during(episode, log);
    let isolation = unresponsive::isolation_evidence(episode, log);
    let is_port_closed = is_refused(episode, logs);

    // The process logged why it ended. If it was also isolated, a shutdown only counts as the
    // cause if it came at the start of the outage.
    if let Some(process_end) = &process_end
        && let Some(reason) = process_end.reason
    {
        if reason.fact == LogFact::Crash {
            return Some(CauseFinding::of_exit(
                FailureCause::CrashReport,
                process_end,
                log,
                log_index,
            ));
        }
        let stop_caused_outage =
            is_port_closed && reason.at <= episode.start_time() + log.clock_tolerance();
        if isolation.is_none() || stop_caused_outage {
            return Some(CauseFinding::of_exit(FailureCause::Stopped, process_end, log, log_index));
        }
    }

    // The process kept running, but lost contact with the majority.
    let have_peers_reacted = episode.is_flagged() || episode.promotion.is_some();
    if let Some(state_change) = isolation
        && have_peers_reacted
        && !is_port_closed
    {
        return Some(partition_finding(state_change, log, log_index));
    }

    // The process started again without having logged a shutdown.
    if let Some(process_end) = &process_end
        && process_end.reason.is_none()
        && !process_end.restart.is_empty()
    {
        let cause =
            if is_port_closed { FailureCause::Killed } else { FailureCause::UncleanRestart };
        return Some(CauseFinding::of_exit(cause, process_end, log, log_index));
    }

    // The node was isolated, but the other logs do not confirm a partition.
    if isolation.is_some() {
        return None;
    }
    if !is_port_closed {
        return unresponsive::cause_if_survived(episode, log, log_index);
    }

    // The port closed and the log just ends, which only shows a kill if no lines are missing.
    let process_end = process_end?;
    if log.is_truncated || may_have_later_lines(episode, logs) {
        return None;
    }
    Some(CauseFinding::of_exit(FailureCause::Killed, &process_end, log, log_index))
}

fn partition_finding<'l>(
    state_change: &'l LogEntry,
    log: &'l NodeLog,
    index: usize,
) -> CauseFinding<'l> {
    let following = log.entries_between(state_change.at, state_change.at + 5);
    let mut evidence = vec![state_change];
    evidence.extend(following.iter().filter(|entry| entry.fact == LogFact::Minority));
    CauseFinding::new(FailureCause::Partitioned, index, evidence)
}

/// Returns the end of the process whose downtime overlaps the episode, unless it is inconclusive.
fn process_end_during<'l>(episode: &Episode<'_>, log: &'l NodeLog) -> Option<ProcessEnd<'l>> {
    let slack = log.clock_tolerance();
    log.process_ends()
        .into_iter()
        .find(|end| {
            end.onset().at <= episode.at + slack
                && end.restarted_at() >= episode.start_time() - slack
        })
        .filter(|end| !end.is_inconclusive())
}

/// Returns true if other logs suggest that the failed node wrote lines beyond the end of its log.
fn may_have_later_lines(episode: &Episode<'_>, logs: &[NodeLog]) -> bool {
    let onset = episode.start_time();

    // A file without an ID may be another part of this node's log.
    let has_stray_shutdown = logs
        .iter()
        .filter(|log| !log.has_id())
        .flat_map(|log| {
            log.entries_between(onset - DETECTION_MAX, episode.at + log.clock_tolerance())
        })
        .any(|entry| entry.fact == LogFact::Shutdown && entry.role == LogRole::Master);

    // A node that came back must have logged its startup.
    let has_resynced = episode.replicas.iter().any(|&replica| {
        logs[replica].has_entry_between(&LogFact::Synced, onset, episode.at + DETECTION_MAX)
    });
    let is_back = !episode.fail_clears.is_empty() || (has_resynced && episode.promotion.is_none());

    has_stray_shutdown || is_back
}
