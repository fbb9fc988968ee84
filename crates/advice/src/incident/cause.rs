//! Decides why a node failed. Each rule needs a line that the other causes do not produce.

use crate::incident::episode::{DETECTION_MAX, Episode, Sign};
use crate::incident::fact::LogFact;
use crate::incident::line::Writer;
use crate::incident::log::{NodeLog, ProcessEnd};
use crate::incident::reader::LogEntry;
use crate::incident::silence;

/// The cause of a failure, and the kind of evidence for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureCause {
    /// The server wrote a crash report.
    CrashReport,
    /// The process exited without logging a shutdown.
    Killed,
    /// The server started again without a shutdown, and no peer saw its port close.
    Vanished,
    Stopped,
    Stalled,
    CutOff,
    Manual,
    /// The process exited, but the logs do not show how.
    Exited,
    /// The node stopped replying without closing its connections.
    Silent,
    Unknown,
}

#[derive(Debug)]
pub(super) struct CauseFinding<'l> {
    pub(super) cause: FailureCause,
    pub(super) evidence: Vec<Sign<'l>>,
    /// The node's own lines from its restart on.
    pub(super) restart: &'l [LogEntry],
    /// The conclusion assumes that the node's log has not been cut short.
    pub(super) needs_whole_log: bool,
    /// The same process continued afterwards.
    pub(super) has_survived: bool,
}

impl<'l> CauseFinding<'l> {
    pub(super) fn new(
        cause: FailureCause,
        log: usize,
        entries: impl IntoIterator<Item = &'l LogEntry>,
    ) -> Self {
        let evidence = entries.into_iter().map(|entry| Sign { log, entry }).collect();
        CauseFinding { cause, evidence, restart: &[], needs_whole_log: false, has_survived: false }
    }
}

pub(super) fn find<'l>(episode: &Episode<'l>, logs: &'l [NodeLog]) -> CauseFinding<'l> {
    let own = episode.node.log.filter(|log| !logs[*log].is_mixed());
    let by_own_log = || own.and_then(|log| by_own_log(episode, logs, log));
    let found = manual(episode, logs).or_else(by_own_log);
    let mut finding = found.unwrap_or_else(|| {
        let kept_link =
            episode.replicas.iter().any(|log| has_kept_link(episode, &logs[*log], *log));
        let cause = match episode.link_loss {
            Some(_) => FailureCause::Exited,
            None if kept_link && !is_refused(episode, logs) => FailureCause::Silent,
            None => FailureCause::Unknown,
        };
        CauseFinding::new(cause, 0, [])
    });
    finding.evidence.extend(episode.link_loss.into_iter().flat_map(<[Sign<'_>; 2]>::from));
    finding
}

/// Returns true if a replica was still connected to its master when it logged the FAIL flag.
fn has_kept_link(episode: &Episode<'_>, log: &NodeLog, index: usize) -> bool {
    let earlier = log.between(episode.at - DETECTION_MAX, episode.at);
    let is_lost = earlier.iter().any(|it| it.fact == LogFact::MasterLost);
    let mut since_sync = log.before(episode.at).take_while(|it| it.fact != LogFact::Synced);
    let is_reconnecting = since_sync.any(|it| matches!(it.fact, LogFact::Connecting(_)));
    if is_lost || is_reconnecting || episode.fails.iter().all(|it| it.log != index) {
        return false;
    }

    let has_context = earlier.first().is_some_and(|it| it.at < episode.at - 1_000)
        && earlier[1..].iter().all(|it| !it.follows_gap);
    // A promoted replica closes a link that is still open.
    let end = episode.promotion.map_or(episode.at, |it| it.entry.at + 50);
    let later = log.between(episode.at, end);
    has_context
        || later.iter().any(|it| it.fact == LogFact::MasterLost && it.writer == Writer::Master)
}

/// Returns true if a replica's connection was refused when the node was flagged.
fn is_refused(episode: &Episode<'_>, logs: &[NodeLog]) -> bool {
    let is_current = |it: &LogEntry| it.fact == LogFact::Refused && it.until > episode.at - 1_200;
    let refuses = |log: &usize| {
        let recent = logs[*log].before(episode.at).take_while(|it| it.fact != LogFact::Synced);
        recent.take(20).any(is_current)
    };
    episode.link_loss.is_some() || episode.replicas.iter().any(refuses)
}

fn manual<'l>(episode: &Episode<'l>, logs: &'l [NodeLog]) -> Option<CauseFinding<'l>> {
    if !episode.fails.is_empty() || episode.link_loss.is_some_and(|it| it.0.entry.at < episode.at) {
        return None;
    }
    let request = episode.election.iter().find(|it| {
        matches!(
            it.entry.fact,
            LogFact::ManualAccepted | LogFact::Takeover | LogFact::ManualTimedOut
        )
    });
    let own = episode.node.log.into_iter().flat_map(|log| {
        let near = logs[log].between(episode.at - 10_000, episode.at + 1_000).iter();
        near.filter(|it| matches!(it.fact, LogFact::ManualRequested(_) | LogFact::Signal))
            .map(move |entry| Sign { log, entry })
    });
    let mut evidence: Vec<Sign<'l>> = request.copied().into_iter().chain(own).collect();
    if evidence.iter().all(|it| it.entry.fact == LogFact::Signal) {
        // A master only votes without a FAIL flag in a manual failover.
        let is_forced = |vote: &&Sign<'_>| {
            let mut earlier = logs[vote.log].before(vote.entry.at).map(|it| &it.fact);
            let since = earlier.find(|it| matches!(it, LogFact::Fail(_) | LogFact::Ready));
            matches!(vote.entry.fact, LogFact::Vote { .. })
                && since == Some(&LogFact::Ready)
                && logs[vote.log]
                    .between(vote.entry.at - 3_000, vote.entry.at)
                    .iter()
                    .all(|it| it.fact != LogFact::Ready)
        };
        evidence = vec![*episode.election.iter().find(is_forced)?];
    }
    Some(CauseFinding { evidence, ..CauseFinding::new(FailureCause::Manual, 0, []) })
}

fn by_own_log<'l>(
    episode: &Episode<'l>,
    logs: &'l [NodeLog],
    index: usize,
) -> Option<CauseFinding<'l>> {
    let log = &logs[index];
    let (at, onset, slack) = (episode.at, episode.onset(), log.slack());
    let is_refused = is_refused(episode, logs);
    let ends = log.process_ends();
    let end = ends.iter().find(|end| {
        let ready = end
            .restart
            .iter()
            .take(50)
            .find(|it| it.fact == LogFact::Ready)
            .or(end.restart.first());
        end.reason.unwrap_or(end.last).at <= at + slack
            && ready.is_none_or(|it| it.at >= onset - slack)
    });
    let end = end.filter(|it| !it.is_inconclusive());
    let minority = silence::isolation(episode, log);
    let exit = |cause, end: &ProcessEnd<'l>| {
        let own = log.between(end.reason.unwrap_or(end.last).at, end.last.at).iter();
        let marks = own.filter(|it| {
            matches!(it.fact, LogFact::Signal | LogFact::Shutdown | LogFact::Crash | LogFact::Exit)
        });
        let last = end.reason.is_none().then_some(end.last);
        let evidence = marks.take(3).chain(last).chain(end.restart.first());
        let needs_whole_log = end.reason.is_none() && end.restart.is_empty();
        Some(CauseFinding {
            restart: end.restart,
            needs_whole_log,
            ..CauseFinding::new(cause, index, evidence)
        })
    };
    match (end, minority) {
        (Some(end), _) if end.reason.is_some_and(|it| it.fact == LogFact::Crash) => {
            exit(FailureCause::CrashReport, end)
        }
        (Some(end), minority)
            if end
                .reason
                .is_some_and(|it| minority.is_none() || it.at <= onset + slack && is_refused) =>
        {
            exit(FailureCause::Stopped, end)
        }
        (_, Some(entry))
            if !is_refused && (!episode.fails.is_empty() || episode.promotion.is_some()) =>
        {
            let reason = log
                .between(entry.at, entry.at + 5)
                .iter()
                .filter(|it| it.fact == LogFact::Minority);
            Some(CauseFinding::new(FailureCause::CutOff, index, [entry].into_iter().chain(reason)))
        }
        (Some(end), _) if !end.restart.is_empty() && end.reason.is_none() => {
            exit(if is_refused { FailureCause::Killed } else { FailureCause::Vanished }, end)
        }
        (Some(end), None) if is_refused => {
            // The shutdown may be in another file of this node, or beyond the end of this one.
            let has_stray_shutdown = logs.iter().any(|other| {
                let near = other.between(onset - DETECTION_MAX, at + other.slack());
                other.ids().next().is_none()
                    && near
                        .iter()
                        .any(|it| it.fact == LogFact::Shutdown && it.writer == Writer::Master)
            });
            let is_whole = !log.is_truncated && !has_stray_shutdown && episode.clears.is_empty();
            let has_synced = episode.replicas.iter().any(|it| {
                let later = logs[*it].between(onset, at + DETECTION_MAX);
                episode.promotion.is_none() && later.iter().any(|it| it.fact == LogFact::Synced)
            });
            exit(FailureCause::Killed, end).filter(|_| is_whole && !has_synced)
        }
        (_, None) if !is_refused => silence::survival(episode, log, index),
        _ => None,
    }
}
