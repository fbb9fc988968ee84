//! The audit's record of one command.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use crate::traffic::ancestry::HistoryNo;
use sim_engine::network::NodeNo;
use sim_store::slot::Slot;
use sim_store::time::Time;

/// Commands that leave the same data whether they run once or twice in a row.
const IDEMPOTENT: &str = "set setex psetex setnx getset getex getdel mset msetnx setrange setbit \
    del unlink expire pexpire expireat pexpireat persist hset hmset hsetnx hsetex hdel hexpire \
    hpexpire hexpireat hpexpireat hpersist sadd srem zadd zrem zremrangebyscore zremrangebylex \
    geoadd pfadd lset xack xdel xtrim restore";
/// Commands that add their argument to a sequence.
const APPENDING: &str = "rpush lpush rpushx lpushx linsert append xadd";
/// The error codes with which a node refuses a command because of the state of the cluster.
const UNAVAILABLE: [&str; 7] =
    ["CLUSTERDOWN", "TRYAGAIN", "LOADING", "READONLY", "MASTERDOWN", "NOREPLICAS", "UNBLOCKED"];

/// The effect of executing a write a second time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RepeatEffect {
    Harmless,
    /// The data may change again, but identical commands are normal, as with INCR.
    Ambiguous,
    /// The command's payload is stored twice.
    Duplicates,
}

impl RepeatEffect {
    pub(super) fn of(name: &str, args: &[Vec<u8>]) -> RepeatEffect {
        let is_in = |list: &str| list.split(' ').any(|known| known == name);
        match name {
            "zadd" if args.iter().any(|word| word.eq_ignore_ascii_case(b"incr")) => {
                RepeatEffect::Ambiguous
            }
            _ if is_in(IDEMPOTENT) => RepeatEffect::Harmless,
            _ if is_in(APPENDING) => RepeatEffect::Duplicates,
            _ => RepeatEffect::Ambiguous,
        }
    }
}

/// The kind of reply that a client received.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReplyClass {
    Success,
    Moved,
    Ask,
    /// An error with one of the [`UNAVAILABLE`] codes, given by its index.
    Unavailable(u8),
    /// Any other error.
    Error,
}

impl ReplyClass {
    pub(super) fn of(error: Option<&str>) -> ReplyClass {
        match error.and_then(|error| error.split(' ').next()) {
            None => ReplyClass::Success,
            Some("MOVED") => ReplyClass::Moved,
            Some("ASK") => ReplyClass::Ask,
            Some(code) => (UNAVAILABLE.iter().position(|known| *known == code))
                .map_or(ReplyClass::Error, |at| ReplyClass::Unavailable(at as u8)),
        }
    }

    /// Returns the error code, if the class stands for a single one.
    pub(super) fn code(self) -> Option<&'static str> {
        match self {
            ReplyClass::Moved => Some("MOVED"),
            ReplyClass::Ask => Some("ASK"),
            ReplyClass::Unavailable(at) => UNAVAILABLE.get(usize::from(at)).copied(),
            ReplyClass::Success | ReplyClass::Error => None,
        }
    }
}

/// The place of a write in the replication stream.
#[derive(Debug, Clone, Copy)]
pub(super) struct AppliedWrite {
    pub(super) at: Time,
    pub(super) node: NodeNo,
    pub(super) history: HistoryNo,
    pub(super) offset: u64,
}

/// A command that a client has sent. For EXEC, the key and the digest cover the transaction.
#[derive(Debug, Clone, Copy)]
pub(super) struct SentCommand {
    pub(super) name: &'static str,
    /// The index of the connection.
    pub(super) connection: u32,
    /// The index and the slot of the first key.
    pub(super) key: Option<(u32, Slot)>,
    /// A hash of all arguments.
    pub(super) digest: u64,
    pub(super) repeat: RepeatEffect,
    pub(super) sent: Time,
    /// When the node sent the reply, and whether it was a master then.
    pub(super) answered: Option<(Time, bool)>,
    /// When the reply reached the client.
    pub(super) received: Option<(Time, ReplyClass)>,
    pub(super) write: Option<AppliedWrite>,
    /// True if the client followed the command with a WAIT that has not succeeded.
    pub(super) is_unconfirmed: bool,
}

impl SentCommand {
    /// Returns the time from which the client was entitled to rely on the command's effect.
    pub(super) fn acknowledged(&self) -> Option<Time> {
        let (at, class) = self.received?;
        (class == ReplyClass::Success && !self.is_unconfirmed).then_some(at)
    }

    /// Returns true if a node executed the command and the client received the result.
    pub(super) fn is_served(&self) -> bool {
        matches!(self.received, Some((_, ReplyClass::Success | ReplyClass::Error)))
    }
}

/// Extends a digest with the arguments of a command.
pub(super) fn digest(before: u64, args: &[Vec<u8>]) -> u64 {
    let mut hasher = DefaultHasher::new();
    (before, args).hash(&mut hasher);
    hasher.finish()
}
