//! Parses the log lines that describe failures, elections and resyncs, in the wording of Redis 6.2
//! to 8 and of Valkey.
//!
//! Later versions add a node's name after its ID, and Valkey says "primary" for "master". A line
//! that does not match is ignored, so a reworded message loses detail but is never misread.

use std::str::FromStr;

use sim_node::effect::notice::Denial;
use sim_node::wire::packet::Epoch;
use sim_store::id::NodeId;
use sim_store::slot::Slot;
use sim_store::time::Millis;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LogEvent {
    QuorumReached(NodeId),
    FailReceived { from: NodeId, about: NodeId },
    FailCleared(NodeId),
    ElectionScheduled { delay: Millis, rank: u32, offset: u64 },
    RankRaised { rank: u32, added: Millis },
    ElectionStarted(Epoch),
    ElectionWon,
    ElectionExpired,
    DataTooOld,
    Vote { to: NodeId, epoch: Epoch },
    VoteDenied { to: NodeId, why: Denial },
    FailoverRequested(NodeId),
    FailoverTimedOut,
    TookOver,
    Migrating(NodeId),
    Imported,
    FullResync,
    PartialResync,
}

type MessageParser = fn(&str) -> Option<LogEvent>;

/// The start of each message, and the parser for the rest of it.
const MESSAGES: [(&str, MessageParser); 20] = [
    ("Marking node ", |rest| {
        if !rest.contains(" as failing (quorum reached)") {
            return None;
        }
        id(rest).map(LogEvent::QuorumReached)
    }),
    ("FAIL message received from ", |rest| {
        Some(LogEvent::FailReceived { from: id(rest)?, about: id(after(rest, " about ")?)? })
    }),
    ("Clear FAIL state for node ", |rest| id(rest).map(LogEvent::FailCleared)),
    ("Start of election delayed for ", |rest| {
        let rank = number(after(rest, "(rank #")?)?;
        let offset = number(after(rest, "offset ")?)?;
        Some(LogEvent::ElectionScheduled { delay: Millis(number(rest)?), rank, offset })
    }),
    ("Replica rank updated to #", |rest| {
        let added = Millis(number(after(rest, "added ")?)?);
        Some(LogEvent::RankRaised { rank: number(rest)?, added })
    }),
    ("Starting a failover election for epoch ", |rest| {
        Some(LogEvent::ElectionStarted(Epoch(number(rest)?)))
    }),
    ("Failover election won", |_| Some(LogEvent::ElectionWon)),
    ("unable to failover: Failover attempt expired", |_| Some(LogEvent::ElectionExpired)),
    ("unable to failover: Disconnected from ", |_| Some(LogEvent::DataTooOld)),
    ("Failover auth granted to ", |rest| {
        Some(LogEvent::Vote { to: id(rest)?, epoch: Epoch(number(after(rest, " for epoch ")?)?) })
    }),
    ("Failover auth denied to ", |rest| {
        Some(LogEvent::VoteDenied { to: id(rest)?, why: denial(rest)? })
    }),
    ("Manual failover requested by replica ", |rest| id(rest).map(LogEvent::FailoverRequested)),
    ("Manual failover timed out", |_| Some(LogEvent::FailoverTimedOut)),
    ("Taking over the ", |_| Some(LogEvent::TookOver)),
    ("Migrating to orphaned master ", |rest| id(rest).map(LogEvent::Migrating)),
    ("Migrating to orphaned primary ", |rest| id(rest).map(LogEvent::Migrating)),
    (" is ready to takeover slots: ", |_| Some(LogEvent::Imported)),
    (" This node is now the owner of the slots", |_| Some(LogEvent::Imported)),
    (" <-> REPLICA sync: Finished with success", |_| Some(LogEvent::FullResync)),
    ("Successful partial resynchronization with ", |_| Some(LogEvent::PartialResync)),
];

impl LogEvent {
    /// Parses a whole log line. The message may be anywhere in it, because the prefix depends on
    /// `log-format` and `log-timestamp-format`.
    pub(super) fn parse(line: &str) -> Option<LogEvent> {
        MESSAGES.iter().find_map(|(start, parse)| parse(after(line, start)?))
    }
}

/// The reasons for denying a vote that have no parameters, with their phrases in the log.
const PLAIN_DENIALS: [(&str, Denial); 7] = [
    (": already voted for epoch ", Denial::AlreadyVoted),
    (": it is a master node", Denial::IsMaster),
    (": it is a primary node", Denial::IsMaster),
    (": I don't know its ", Denial::MasterUnknown),
    (": its master is up", Denial::MasterUp),
    (": its primary is up", Denial::MasterUp),
    (": it is not safe to vote", Denial::JustStarted),
];

/// Parses the reason in a "Failover auth denied" message.
fn denial(text: &str) -> Option<Denial> {
    if let Some(rest) = after(text, ": reqEpoch (") {
        return Some(Denial::OldRequest(Epoch(number(rest)?)));
    }
    if let Some(rest) = after(text, ": can't vote about this master before ") {
        return Some(Denial::TooSoon(Millis(number(rest)?)));
    }
    if let Some(rest) = after(text, ": slot ") {
        let slot = Slot::new(number(rest)?)?;
        let epoch = Epoch(number(after(rest, " epoch (")?)?);
        return Some(Denial::OldSlot(slot, epoch));
    }

    let (_, denial) = PLAIN_DENIALS.iter().find(|(phrase, _)| text.contains(phrase))?;
    Some(*denial)
}

fn after<'t>(text: &'t str, marker: &str) -> Option<&'t str> {
    text.split_once(marker).map(|(_, rest)| rest)
}

/// Parses the node ID at the start of `text`.
fn id(text: &str) -> Option<NodeId> {
    text.split(|c: char| !c.is_ascii_hexdigit()).next()?.parse().ok()
}

/// Parses the integer at the start of `text`.
fn number<T: FromStr>(text: &str) -> Option<T> {
    text.split(|c: char| !c.is_ascii_digit() && c != '-').next()?.parse().ok()
}
