//! Stream commands.

mod add;
mod claim;
mod delete;
mod deliver;
mod group;
mod idempotent;
mod info;
mod nack;
mod pending;
mod read;
mod read_options;
mod read_reply;

pub use add::{xadd, xtrim};
pub use claim::{xautoclaim, xclaim};
pub use delete::{xackdel, xdel, xdelex};
pub use group::{xack, xgroup};
pub use idempotent::{xcfgset, xidmprecord};
pub use info::xinfo;
pub use nack::xnack;
pub use pending::xpending;
pub use read::{RETRIES_WHOLE_COMMAND, is_claim_due, serve, xread};
pub use read_options::read_keys;

use crate::commands::error::{CommandResult, is_keyword, parse_integer};
use crate::commands::{CommandError, Db, Direction, EventClass};
use crate::keys::keyspace::{Key, Value};
use crate::keys::stream::{ReferencePolicy, Stream, StreamEntry, StreamId};
use sim_core::Since;
use sim_core::resp3::Reply;

const HAS_REFERENCE_POLICIES: Since = Since::redis(8, 2);
/// XGROUP limits a group's `entries-read` to the stream's `entries-added`.
const LIMITS_ENTRIES_READ: Since = Since::redis(8, 2);
const XSETID_PARSES_FIRST: Since = Since::redis(7, 0);
const XSETID_CHECKS_DELETED_ID: Since = Since::redis(7, 2);

const BAD_ID: CommandError =
    CommandError::from_static("ERR Invalid stream ID specified as stream command argument");

/// Parses an entry ID, whose sequence number defaults to 0.
fn parse_id(text: &[u8]) -> Result<StreamId, CommandError> {
    parse_id_with_default_seq(text, 0)
}

fn parse_id_with_default_seq(text: &[u8], missing_seq: u64) -> Result<StreamId, CommandError> {
    StreamId::parse(text, missing_seq).ok_or(BAD_ID)
}

fn ids(words: &[Vec<u8>]) -> Result<Vec<StreamId>, CommandError> {
    words.iter().map(|word| parse_id(word)).collect()
}

/// Parses KEEPREF, DELREF or ACKED.
fn reference_policy(db: &Db<'_>, index: usize) -> Option<ReferencePolicy> {
    if !HAS_REFERENCE_POLICIES.is_in(db.release) {
        return None;
    }

    let policies = [
        ("keepref", ReferencePolicy::Keep),
        ("delref", ReferencePolicy::Delete),
        ("acked", ReferencePolicy::Acknowledged),
    ];
    policies.into_iter().find(|(name, _)| db.arg_matches(index, name)).map(|(_, policy)| policy)
}

accessors!(Stream, Stream);

/// Returns a stream for writing. A missing one is created with the configured defaults.
fn open_or_create<'d>(db: &'d mut Db<'_>, key: Key<'_>) -> Result<&'d mut Stream, CommandError> {
    let defaults = if db.exists(key) { None } else { Some(db.server.stream_settings()) };
    let stream = write_or_create(db, key)?;
    if let Some(defaults) = defaults {
        stream.idempotency.duration = defaults.idmp_duration;
        stream.idempotency.max_size = defaults.idmp_max_size;
    }
    Ok(stream)
}

fn entry_reply(item: &StreamEntry) -> Reply {
    let words = item.fields.iter().map(Reply::bulk);
    Reply::Array(vec![Reply::bulk(item.id.to_string()), Reply::Array(words.collect())])
}

fn id_reply(id: StreamId) -> Reply {
    Reply::bulk(id.to_string())
}

pub fn xlen(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    Ok(Reply::Int(read(db, key)?.map_or(0, Stream::len) as i64))
}

/// Parses the start of a range. A leading `(` makes it exclusive.
fn start_bound(text: &[u8]) -> Result<StreamId, CommandError> {
    let Some(excluded) = text.strip_prefix(b"(") else { return inclusive_bound(text, 0) };
    parse_id(excluded)?
        .next()
        .ok_or(CommandError::from_static("ERR invalid start ID for the interval"))
}

/// Parses the end of a range. A leading `(` makes it exclusive.
fn end_bound(text: &[u8]) -> Result<StreamId, CommandError> {
    let Some(excluded) = text.strip_prefix(b"(") else { return inclusive_bound(text, u64::MAX) };
    parse_id_with_default_seq(excluded, u64::MAX)?
        .previous()
        .ok_or(CommandError::from_static("ERR invalid end ID for the interval"))
}

fn inclusive_bound(text: &[u8], missing_seq: u64) -> Result<StreamId, CommandError> {
    match text {
        b"-" => Ok(StreamId::default()),
        b"+" => Ok(StreamId::MAX),
        _ => parse_id_with_default_seq(text, missing_seq),
    }
}

/// Implements XRANGE and XREVRANGE. The latter takes `end` before `start`.
pub fn range(db: &mut Db<'_>, direction: Direction) -> CommandResult {
    let (start, end) = match direction {
        Direction::Forward => (db.arg(2), db.arg(3)),
        Direction::Reverse => (db.arg(3), db.arg(2)),
    };
    let start = start_bound(start)?;
    let end = end_bound(end)?;

    let mut count = usize::MAX;
    for option in db.args[4..].chunks(2) {
        let [name, value] = option else { return Err(CommandError::SYNTAX) };
        if !is_keyword(name, "count") {
            return Err(CommandError::SYNTAX);
        }
        count = usize::try_from(parse_integer(value)?.max(0)).unwrap_or(usize::MAX);
    }

    let Some(stream) = read(db, db.key(1))? else { return Ok(Reply::Array(Vec::new())) };
    if count == 0 {
        return Ok(Reply::NilArray);
    }

    let entries = stream.range(start, end);
    let replies = match direction {
        Direction::Forward => entries.take(count).map(entry_reply).collect(),
        Direction::Reverse => entries.rev().take(count).map(entry_reply).collect(),
    };
    Ok(Reply::Array(replies))
}

struct XsetidArgs {
    last_id: StreamId,
    entries_added: Option<u64>,
    last_deleted: Option<StreamId>,
}

impl XsetidArgs {
    /// Parses the arguments that follow `XSETID key`.
    fn parse(db: &Db<'_>) -> Result<XsetidArgs, CommandError> {
        let last_id = parse_id(db.arg(2))?;
        let mut entries_added = None;
        let mut last_deleted = None;

        for option in db.args[3..].chunks(2) {
            let [name, value] = option else { return Err(CommandError::SYNTAX) };
            if is_keyword(name, "entriesadded") {
                let count = u64::try_from(parse_integer(value)?)
                    .map_err(|_| CommandError::from_static("ERR entries_added must be positive"))?;
                entries_added = Some(count);
            } else if is_keyword(name, "maxdeletedid") {
                let deleted = parse_id(value)?;
                if deleted > last_id {
                    return Err(CommandError::from_static(
                        "ERR The ID specified in XSETID is smaller than the provided \
                         max_deleted_entry_id",
                    ));
                }
                // 0-0 leaves the stream's value unchanged.
                last_deleted = if deleted == StreamId::default() { None } else { Some(deleted) };
            } else {
                return Err(CommandError::SYNTAX);
            }
        }
        Ok(XsetidArgs { last_id, entries_added, last_deleted })
    }
}

/// Implements `XSETID key last-id [ENTRIESADDED entries-added MAXDELETEDID max-deleted-id]`.
pub fn xsetid(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let release = db.release;

    // Redis 6.2 reports a missing key before any invalid argument.
    if !XSETID_PARSES_FIRST.is_in(release) && write(db, key)?.is_none() {
        return Err(CommandError::NO_SUCH_KEY);
    }
    let XsetidArgs { last_id, entries_added, last_deleted } = XsetidArgs::parse(db)?;
    let stream = write(db, key)?.ok_or(CommandError::NO_SUCH_KEY)?;

    if XSETID_CHECKS_DELETED_ID.is_in(release) && last_id < stream.last_deleted {
        return Err(CommandError::from_static(
            "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id",
        ));
    }
    if stream.iter().next_back().is_some_and(|last| last_id < last.id) {
        return Err(CommandError::from_static(
            "ERR The ID specified in XSETID is smaller than the target stream top item",
        ));
    }
    if entries_added.is_some_and(|added| added < stream.len() as u64) {
        return Err(CommandError::from_static(
            "ERR The entries_added specified in XSETID is smaller than the target stream length",
        ));
    }

    stream.last_id = last_id;
    stream.entries_added = entries_added.unwrap_or(stream.entries_added);
    stream.last_deleted = last_deleted.unwrap_or(stream.last_deleted);
    db.server.count_changes(1);
    db.notify(EventClass::STREAM, "xsetid", &key);
    Ok(Reply::ok())
}
