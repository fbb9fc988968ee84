//! Explains a node that was unreachable although its process survived.
//!
//! A stall and a partition leave almost the same lines: a master that resumes can report the
//! cluster as down too. One of them is only named if seconds separate the lines that decide.

use crate::incident::cause::{CauseFinding, FailureCause};
use crate::incident::episode::{DETECTION_MAX, Episode};
use crate::incident::log::NodeLog;
use crate::incident::reader::LogEntry;
use sim_analysis::server_log::fact::LogFact;
use sim_runner::log_line::LogRole;

/// With the default node timeout, a partitioned master notices at most this long after its peers.
const DETECTION_LAG_MAX: i64 = 7_500;
/// A master keeps the state `fail` for at most this long after it reaches the majority again.
const REJOIN_DELAY_MAX: i64 = 5_000;
/// A resumed process handles its queued messages within this time.
const CATCH_UP_TIME: i64 = 1_000;
/// A shorter silence after the FAIL flag also fits a partition that the master had yet to notice.
const STALL_MIN: i64 = 5_000;

/// Returns a line that the node logged while it was running without contact to the majority.
pub(super) fn isolation_evidence<'l>(
    episode: &Episode<'l>,
    log: &'l NodeLog,
) -> Option<&'l LogEntry> {
    let tolerance = log.clock_tolerance();
    let period = episode.start_time() - DETECTION_MAX..=episode.at + DETECTION_LAG_MAX + tolerance;
    for (start, until) in log.minority_periods() {
        let overlaps_episode = period.contains(&start.at) && until >= episode.at - tolerance;
        let is_after_return = log.is_aligned && start.at > episode.cleared_at() - CATCH_UP_TIME;
        if !overlaps_episode || is_after_return {
            continue;
        }

        // Without a peer's FAIL flag, the state may have any reason, unless the node logs it.
        let is_explicit =
            log.has_entry_between(&LogFact::Minority, start.at, start.at + CATCH_UP_TIME);
        if (episode.is_flagged() || is_explicit)
            && is_down_longer_than_stall(episode, log, start.at, until)
        {
            return Some(start);
        }
    }
    None
}

/// Returns true if the cluster state was `fail` for longer than the end of a stall would explain.
fn is_down_longer_than_stall(episode: &Episode<'_>, log: &NodeLog, from: i64, until: i64) -> bool {
    let first_contact = log
        .entries_between(from - CATCH_UP_TIME, until)
        .iter()
        .find(|entry| is_vote_request(entry) || matches!(entry.fact, LogFact::BecameReplica(_)));
    let time_without_contact = first_contact.map_or(until, |entry| entry.at).saturating_sub(from);

    // Without further evidence, the rejoin delay alone may account for the time.
    let is_before_flag = log.is_aligned && from <= episode.at;
    let is_confirmed = episode.is_flagged() && (first_contact.is_some() || is_before_flag);
    let threshold = if is_confirmed { CATCH_UP_TIME } else { REJOIN_DELAY_MAX + CATCH_UP_TIME };
    time_without_contact > threshold
}

/// Returns a stall or an unexplained silence as the cause, if the failed node's `log` shows that
/// the same process continued after the incident.
pub(super) fn cause_if_survived<'l>(
    episode: &Episode<'l>,
    log: &'l NodeLog,
    log_index: usize,
) -> Option<CauseFinding<'l>> {
    // Find the lines on either side of the silence.
    let first_after = if episode.is_flagged() {
        first_reaction_after_fail(episode, log)?
    } else {
        first_reaction_before_demotion(episode, log)?
    };
    let last_before = log.entries_before(episode.at.min(first_after.at - 1)).next();
    let meanwhile =
        log.entries_between(episode.at.min(first_after.at) - log.clock_tolerance(), first_after.at);

    let has_just_started = !episode.is_flagged() && last_before.is_some_and(is_startup);
    if has_just_started || meanwhile.iter().any(is_startup) {
        return None;
    }

    // Rule out a restart: either the log has no gaps, or the node handled a vote request that was
    // sent during its silence.
    let is_continuous = last_before.is_some() && meanwhile.iter().all(|entry| !entry.follows_gap);
    let around_return =
        log.entries_between(first_after.at - CATCH_UP_TIME, first_after.at + CATCH_UP_TIME);
    let vote_request = around_return.iter().find(|entry| is_vote_request(entry));
    if !is_continuous && vote_request.is_none() {
        return None;
    }

    // The kernel of a stalled master accepts the request for a vote, which is then handled late.
    let is_stall = is_continuous
        && vote_request.is_some()
        && was_frozen(episode, log, last_before, first_after);
    let cause = if is_stall { FailureCause::Stalled } else { FailureCause::Unresponsive };
    let evidence = [last_before, Some(first_after), vote_request].into_iter().flatten();
    Some(CauseFinding { has_survived: true, ..CauseFinding::new(cause, log_index, evidence) })
}

/// Returns the node's first reaction to the cluster after its peers had flagged it as FAIL.
fn first_reaction_after_fail<'l>(episode: &Episode<'_>, log: &'l NodeLog) -> Option<&'l LogEntry> {
    let end = episode.cleared_at().saturating_add(log.clock_tolerance() + REJOIN_DELAY_MAX);
    log.entries_between(episode.at + 1, end).iter().find(|entry| {
        is_late_request(entry)
            || matches!(
                entry.fact,
                LogFact::StateFail | LogFact::StateOk | LogFact::BecameReplica(_)
            )
    })
}

/// Returns a replaced master's first reaction to the cluster, if no log shows its FAIL flag.
fn first_reaction_before_demotion<'l>(
    episode: &Episode<'_>,
    log: &'l NodeLog,
) -> Option<&'l LogEntry> {
    let end = episode.promotion?.entry.at.saturating_add(log.clock_tolerance() + REJOIN_DELAY_MAX);
    let lines = log.entries_between(episode.at - DETECTION_MAX, end);
    let back =
        lines.iter().find(|entry| is_late_request(entry) || entry.fact == LogFact::StateFail)?;

    let is_from_successor =
        matches!(back.fact, LogFact::VoteDenied { to, .. } if episode.successor.id == Some(to));
    let led_to_demotion =
        back.role == LogRole::Master && (is_from_successor || back.at == episode.at);
    led_to_demotion.then_some(back)
}

/// Returns true if the node logged nothing while it was flagged as FAIL, and had noticed no
/// partition. `previous` and `back` are the lines on either side of the silence.
fn was_frozen(
    episode: &Episode<'_>,
    log: &NodeLog,
    previous: Option<&LogEntry>,
    back: &LogEntry,
) -> bool {
    if !episode.is_flagged() || !log.is_aligned {
        return false;
    }

    let flagged_at = episode.at;
    let silent_until = (flagged_at + STALL_MIN).max(back.at - CATCH_UP_TIME);
    let is_silent = previous.is_some_and(|entry| entry.last_repeated_at < flagged_at)
        && log.entries_between(flagged_at, silent_until).is_empty();
    let was_in_minority = log
        .minority_periods()
        .iter()
        .any(|&(start, until)| (start.at..until).contains(&flagged_at));
    is_silent && !was_in_minority
}

fn is_startup(entry: &LogEntry) -> bool {
    matches!(entry.fact, LogFact::Starting | LogFact::OwnId { .. } | LogFact::Ready)
}

fn is_late_request(entry: &LogEntry) -> bool {
    matches!(entry.fact, LogFact::VoteDenied { master_is_up: true, .. })
}

/// Valkey can grant the vote that Redis denies.
fn is_vote_request(entry: &LogEntry) -> bool {
    is_late_request(entry) || matches!(entry.fact, LogFact::Vote { .. })
}
