//! Explains a node that was unreachable although its process survived.
//!
//! A stall and a partition leave almost the same lines: a master that resumes can report the
//! cluster as down too. One of them is only named if seconds separate the lines that decide.

use crate::incident::cause::{CauseFinding, FailureCause};
use crate::incident::episode::{DETECTION_MAX, Episode};
use crate::incident::fact::LogFact;
use crate::incident::line::Writer;
use crate::incident::log::NodeLog;
use crate::incident::reader::LogEntry;

/// With the default node timeout, a partitioned master notices at most this long after its peers.
const NOTICE_LAG_MAX: i64 = 7_500;
/// A master keeps the state `fail` for at most this long after it reaches the majority again.
const REJOIN_DELAY_MAX: i64 = 5_000;
/// A resumed process handles its queued messages within this time.
const CATCH_UP: i64 = 1_000;
/// A shorter silence after the FAIL flag also fits a partition that the master had yet to notice.
const STALL_MIN: i64 = 5_000;

/// Returns a line that the node logged while it was running without contact to the majority.
pub(super) fn isolation<'l>(episode: &Episode<'l>, log: &'l NodeLog) -> Option<&'l LogEntry> {
    let slack = log.slack();
    let period = episode.onset() - DETECTION_MAX..=episode.at + NOTICE_LAG_MAX + slack;
    for (entry, until) in log.minorities() {
        if !period.contains(&entry.at) || until < episode.at - slack {
            continue;
        }
        if log.is_aligned && entry.at > episode.cleared_at() - CATCH_UP {
            continue;
        }

        // Without a peer's FAIL flag, the state may have any reason, unless the node logs it.
        let reasons = log.between(entry.at, entry.at + CATCH_UP);
        if episode.fails.is_empty() && reasons.iter().all(|it| it.fact != LogFact::Minority) {
            continue;
        }

        let is_contact =
            |it: &&LogEntry| is_vote_request(it) || matches!(it.fact, LogFact::Follows(_));
        let contact = log.between(entry.at - CATCH_UP, until).iter().find(is_contact);
        let is_before_flag = log.is_aligned && entry.at <= episode.at;
        let is_confirmed = !episode.fails.is_empty() && (contact.is_some() || is_before_flag);
        let needed = if is_confirmed { CATCH_UP } else { REJOIN_DELAY_MAX + CATCH_UP };
        if contact.map_or(until, |it| it.at).saturating_sub(entry.at) > needed {
            return Some(entry);
        }
    }
    None
}

/// Recognises a process that continued after the incident.
pub(super) fn survival<'l>(
    episode: &Episode<'l>,
    log: &'l NodeLog,
    index: usize,
) -> Option<CauseFinding<'l>> {
    let at = episode.at;
    let is_flagged = !episode.fails.is_empty();
    let start = if is_flagged { at + 1 } else { at - DETECTION_MAX };
    let is_return = |it: &&LogEntry| {
        is_late_request(it)
            || it.fact == LogFact::StateFail
            || (is_flagged && matches!(it.fact, LogFact::Follows(_) | LogFact::StateOk))
    };
    let end = if is_flagged { episode.cleared_at() } else { episode.promotion?.entry.at };
    let end = end.saturating_add(log.slack() + REJOIN_DELAY_MAX);
    let back = log.between(start, end).iter().find(is_return)?;
    let is_from_successor =
        matches!(back.fact, LogFact::VoteDenied { to, .. } if episode.successor.id == Some(to));
    let led_to_demotion = back.writer == Writer::Master && (is_from_successor || back.at == at);
    if !is_flagged && !led_to_demotion {
        return None;
    }

    // The log must exclude a restart: by an earlier line, or by a request that was sent before.
    let previous = log.before(at.min(back.at - 1)).next();
    let since = log.between(at.min(back.at) - log.slack(), back.at);
    let is_startup = |it: &LogEntry| {
        matches!(it.fact, LogFact::Starting | LogFact::Myself { .. } | LogFact::Ready)
    };
    let request =
        log.between(back.at - CATCH_UP, back.at + CATCH_UP).iter().find(|it| is_vote_request(it));
    let has_just_started = !is_flagged && previous.is_some_and(is_startup);
    if since.iter().any(is_startup) || has_just_started {
        return None;
    }
    let is_continuous = previous.is_some() && since.iter().all(|it| !it.follows_gap);
    if !is_continuous && request.is_none() {
        return None;
    }

    // The kernel of a stalled master accepts the request for a vote, which is then handled late.
    let is_silent = previous.is_some_and(|it| it.until < at)
        && log.between(at, (at + STALL_MIN).max(back.at - CATCH_UP)).is_empty();
    let was_in_minority = log.minorities().iter().any(|(from, until)| from.at <= at && at < *until);
    let is_stall = is_flagged && log.is_aligned && is_continuous && is_silent && !was_in_minority;
    let cause =
        if is_stall && request.is_some() { FailureCause::Stalled } else { FailureCause::Silent };
    let evidence = previous.into_iter().chain([back]).chain(request);
    Some(CauseFinding { has_survived: true, ..CauseFinding::new(cause, index, evidence) })
}

fn is_late_request(entry: &LogEntry) -> bool {
    matches!(entry.fact, LogFact::VoteDenied { master_is_up: true, .. })
}

/// Valkey can grant the vote that Redis denies.
fn is_vote_request(entry: &LogEntry) -> bool {
    is_late_request(entry) || matches!(entry.fact, LogFact::Vote { .. })
}
