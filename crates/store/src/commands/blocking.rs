//! State for blocked commands. A command handler only describes what the client is waiting for. The
//! server then blocks the client, and calls the data type's `serve` function when one of the keys
//! changes.

use crate::commands::list::ListEnd;
use crate::commands::list_move::MoveBatch;
use crate::commands::sorted_set::ScoreEnd;
use crate::commands::{CommandError, Db, error};
use crate::keys::stream::StreamId;
use sim_core::resp3::Reply;
use sim_core::text::{LongDouble, float, number};
use sim_core::{Millis, Release, Since};

/// Before Redis 7.0, a timeout of less than a millisecond becomes 0, which blocks forever.
const ROUNDS_TIMEOUT_UP: Since = Since::redis(7, 0);
const CHECKS_TIMEOUT_RANGE: Since = Since::redis(7, 2);

/// The result of a command that may block.
pub type BlockingResult = Result<BlockingOutcome, CommandError>;

/// The outcome of the first attempt to execute a blocking command.
#[derive(Debug)]
pub enum BlockingOutcome {
    Done(Reply),
    Blocked(BlockedOnType),
}

/// The data that a blocked client waits for.
#[derive(Debug)]
pub enum BlockedOnType {
    List(ListPop),
    SortedSet(SortedSetPop),
    Stream(StreamReadRequest),
}

/// A blocked XREAD or XREADGROUP.
#[derive(Debug, Clone)]
pub struct StreamReadRequest {
    /// The deadline, or `None` to block forever.
    pub deadline: Option<Millis>,
    pub keys: Vec<Vec<u8>>,
    /// For each stream, the ID after which to read.
    pub(crate) after_ids: Vec<StreamId>,
    /// The positions of the streams whose ID is `+`.
    pub(super) last_entry_streams: Box<[usize]>,
    /// The maximum number of entries per stream.
    pub(crate) count: usize,
    /// MAXCOUNT: the maximum number of entries in total.
    pub(super) max_count: usize,
    /// MAXSIZE: the size of the reply in bytes from which no more entries are added.
    pub(super) max_size: Option<usize>,
    /// The consumer, for XREADGROUP.
    pub group: Option<Box<GroupConsumer>>,
}

/// A consumer in a consumer group.
#[derive(Debug, Clone)]
pub struct GroupConsumer {
    pub(crate) group: Vec<u8>,
    pub(crate) consumer: Vec<u8>,
    /// NOACK: entries count as acknowledged on delivery.
    pub(crate) no_ack: bool,
    /// CLAIM: the idle time after which the reader takes over pending entries.
    pub(crate) claim_min_idle: Option<i64>,
}

/// A request to pop from the first non-empty list in `keys`.
#[derive(Debug, Clone)]
pub struct ListPop {
    /// The deadline, or `None` to block forever.
    pub deadline: Option<Millis>,
    pub keys: Vec<Vec<u8>>,
    pub(super) from: ListEnd,
    /// The destination of BLMOVE and BRPOPLPUSH.
    pub(super) target: Option<(Vec<u8>, ListEnd)>,
    /// The COUNT of LMPOP and BLMPOP.
    pub(crate) count: Option<usize>,
    /// The options of BLMOVEM.
    pub(super) batch: Option<MoveBatch>,
}

/// A request to pop from the first non-empty sorted set in `keys`.
#[derive(Debug, Clone)]
pub struct SortedSetPop {
    /// The deadline, or `None` to block forever.
    pub deadline: Option<Millis>,
    pub keys: Vec<Vec<u8>>,
    pub(super) end: ScoreEnd,
    /// The COUNT of ZMPOP and BZMPOP.
    pub(crate) count: Option<usize>,
}

/// Parses a timeout in milliseconds and returns the deadline, or `None` for a timeout of 0.
pub fn deadline_in_millis(timeout: &[u8], now: Millis) -> Result<Option<Millis>, CommandError> {
    let invalid = CommandError::from_static("ERR timeout is not an integer or out of range");
    deadline(number::parse(timeout).ok_or(invalid)?, now)
}

fn deadline(millis: i64, now: Millis) -> Result<Option<Millis>, CommandError> {
    match millis {
        ..0 => Err(CommandError::from_static("ERR timeout is negative")),
        0 => Ok(None),
        _ => Ok(Some(now + Millis(millis))),
    }
}

/// Parses a possibly fractional number of seconds, and converts it to milliseconds.
fn parse_seconds(word: &[u8], release: Release) -> Option<i64> {
    // The text must be a valid long double, although the value is computed as an `f64`.
    LongDouble::parse(word)?;
    let seconds = float::parse_lax(word).or_else(|| float::parse_hexadecimal(word))?;

    // Prefer decimal arithmetic, because a binary rounding error would add a millisecond.
    if let Some(millis) = number::parse_seconds_as_millis(word)
        && millis as f64 / 1_000.0 == seconds
    {
        return Some(millis);
    }

    let millis = seconds * 1_000.0;
    Some(if ROUNDS_TIMEOUT_UP.is_in(release) { millis.ceil() as i64 } else { millis as i64 })
}

impl Db<'_> {
    /// Parses the argument at `index` as a timeout in seconds, and returns the deadline.
    pub(super) fn deadline_in_seconds(&self, index: usize) -> Result<Option<Millis>, CommandError> {
        let millis = parse_seconds(self.arg(index), self.release)
            .ok_or(CommandError::from_static("ERR timeout is not a float or out of range"))?;

        if millis.checked_add(self.now.0).is_none() {
            if CHECKS_TIMEOUT_RANGE.is_in(self.release) {
                return Err(CommandError::from_static("ERR timeout is out of range"));
            }
            // The conversion overflows in Redis, and gives a negative number.
            return deadline(i64::MIN, self.now);
        }
        deadline(millis, self.now)
    }

    /// Blocks the client, or replies with `empty_reply` if blocking is not allowed, such as inside a
    /// transaction.
    pub(super) fn block(&self, wait: BlockedOnType, empty_reply: Reply) -> BlockingOutcome {
        if self.server.may_block() {
            BlockingOutcome::Blocked(wait)
        } else {
            BlockingOutcome::Done(empty_reply)
        }
    }

    /// Parses `numkeys key [key …] end [COUNT count]` for LMPOP, ZMPOP and their blocking forms.
    /// Returns the keys, the end to pop from (such as LEFT or MIN) and the count.
    pub(super) fn multi_pop<End>(
        &self,
        numkeys_index: usize,
        parse_end: fn(&[u8]) -> Result<End, CommandError>,
    ) -> Result<(Vec<Vec<u8>>, End, usize), CommandError> {
        let key_count = error::parse_numkeys(self.arg(numkeys_index))?;
        let Some((keys, [end, options @ ..])) =
            self.args[numkeys_index + 1..].split_at_checked(key_count)
        else {
            return Err(CommandError::SYNTAX);
        };
        let end = parse_end(end)?;

        let count = match options {
            [] => 1,
            [keyword, count, ..] if keyword.eq_ignore_ascii_case(b"count") => {
                error::positive_count(count)?
            }
            _ => return Err(CommandError::SYNTAX),
        };
        // An invalid count is reported before any trailing arguments.
        if options.len() > 2 {
            return Err(CommandError::SYNTAX);
        }
        Ok((keys.to_vec(), end, count))
    }
}
