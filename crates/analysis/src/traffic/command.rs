//! The audit's record of one command.

use std::hash::{DefaultHasher, Hash, Hasher as _};

use crate::trace::writes::AppliedWrite;
use crate::traffic::effects::SHORTEST_TIMEOUT;
use crate::traffic::kinds::NameTable;
use crate::traffic::rewritten::IdWords;
use sim_core::{Slot, Time};

/// The error codes with which a node refuses a command because of the state of the cluster.
const UNAVAILABLE_CODES: [&str; 7] =
    ["CLUSTERDOWN", "TRYAGAIN", "LOADING", "READONLY", "MASTERDOWN", "NOREPLICAS", "UNBLOCKED"];

/// The kind of reply that a client received.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReplyClass {
    Success,
    Moved,
    Ask,
    /// An error with one of the [`UNAVAILABLE_CODES`] codes, given by its index.
    Unavailable(u8),
    /// Any other error, with the index of its code.
    Error(u32),
}

impl ReplyClass {
    pub(super) fn of(error: Option<&str>, codes: &mut NameTable) -> ReplyClass {
        match error.and_then(|error| error.split(' ').next()) {
            None => ReplyClass::Success,
            Some("MOVED") => ReplyClass::Moved,
            Some("ASK") => ReplyClass::Ask,
            Some(code) => match UNAVAILABLE_CODES.iter().position(|known| *known == code) {
                Some(index) => ReplyClass::Unavailable(index as u8),
                None => ReplyClass::Error(codes.number(code.as_bytes())),
            },
        }
    }

    /// Returns the error code, if the class stands for a single one.
    pub(super) fn code(self) -> Option<&'static str> {
        match self {
            ReplyClass::Moved => Some("MOVED"),
            ReplyClass::Ask => Some("ASK"),
            ReplyClass::Unavailable(index) => UNAVAILABLE_CODES.get(usize::from(index)).copied(),
            ReplyClass::Success | ReplyClass::Error(_) => None,
        }
    }
}

/// A command that a client has sent. For EXEC, the key and the digest cover the transaction.
#[derive(Debug, Clone, Copy)]
pub(super) struct SentCommand {
    pub(super) name: &'static str,
    /// The index of the connection.
    pub(super) connection: u32,
    /// The index and the slot of the first key, or of the channel.
    pub(super) key: Option<(u32, Slot)>,
    /// A hash of all arguments.
    pub(super) digest: u64,
    pub(super) ids: IdWords,
    /// The index of the [operation](crate::traffic::kinds::operation).
    pub(super) operation: u32,
    pub(super) is_blocking: bool,
    /// True between MULTI and EXEC.
    pub(super) is_queued: bool,
    pub(super) sent_at: Time,
    /// When the node sent the reply.
    pub(super) replied_at: Option<Time>,
    /// When the reply reached the client.
    pub(super) received_at: Option<(Time, ReplyClass)>,
    /// The first error among the results of a transaction.
    pub(super) inner_error: Option<ReplyClass>,
    pub(super) write: Option<AppliedWrite>,
    /// The number of reported changes. A script reports one for each command that writes.
    pub(super) changes: u32,
    /// True if the client followed the command with a WAIT that has not succeeded.
    pub(super) is_unconfirmed: bool,
}

impl SentCommand {
    /// Returns the time from which the client was entitled to rely on the command's effect.
    pub(super) fn acknowledged_at(&self) -> Option<Time> {
        let (at, class) = self.received_at?;
        (class == ReplyClass::Success && !self.is_unconfirmed).then_some(at)
    }

    /// Returns true if the client received a reply other than an error.
    pub(super) fn is_served(&self) -> bool {
        matches!(self.received_at, Some((_, ReplyClass::Success)))
    }

    /// Returns true if the client does not know whether the command has taken effect.
    pub(super) fn is_in_doubt(&self) -> bool {
        self.received_at.is_none() || self.is_unconfirmed
    }

    /// Returns true if the client may have timed out before the reply arrived.
    pub(super) fn is_answered_late(&self) -> bool {
        self.received_at.is_some_and(|(at, _)| at.since(self.sent_at) >= SHORTEST_TIMEOUT)
    }

    /// Returns true if the command is a unit of the program's work. Subscriptions are followed
    /// separately.
    pub(super) fn is_application_work(&self) -> bool {
        self.key.is_some() && !self.is_queued && !self.name.ends_with("subscribe")
    }
}

pub(super) fn digest(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
