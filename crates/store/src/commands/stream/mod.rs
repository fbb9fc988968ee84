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
mod quota;
mod read;
mod read_options;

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

use crate::commands::error::CommandResult;
use crate::commands::{CommandError, Db, Direction, EventClass};
use crate::keys::keyspace::{Key, Value};
use crate::keys::stream::{ReferencePolicy, Stream, StreamEntry, StreamId};
use crate::resp3::Reply;
use crate::rules::Since;

const HAS_REFERENCE_POLICIES: Since = Since::redis(8, 2);
/// XGROUP limits a group's `entries-read` to the stream's `entries-added`.
const LIMITS_ENTRIES_READ: Since = Since::redis(8, 2);
const XSETID_PARSES_FIRST: Since = Since::redis(7, 0);
const XSETID_CHECKS_DELETED_ID: Since = Since::redis(7, 2);

const BAD_ID: CommandError =
    CommandError::fixed("ERR Invalid stream ID specified as stream command argument");

fn id(text: &[u8], missing_seq: u64) -> Result<StreamId, CommandError> {
    StreamId::parse(text, missing_seq).ok_or(BAD_ID)
}

fn ids(words: &[Vec<u8>]) -> Result<Vec<StreamId>, CommandError> {
    words.iter().map(|word| id(word, 0)).collect()
}

/// Parses KEEPREF, DELREF or ACKED.
fn reference_policy(db: &Db<'_>, at: usize) -> Option<ReferencePolicy> {
    let policies = [
        ("keepref", ReferencePolicy::Keep),
        ("delref", ReferencePolicy::Delete),
        ("acked", ReferencePolicy::Acknowledged),
    ];
    let found = policies.into_iter().find(|(name, _)| db.is(at, name));
    found.map(|(_, policy)| policy).filter(|_| HAS_REFERENCE_POLICIES.is_in(db.release))
}

accessors!(Stream, Stream);

/// Returns a stream for writing. A missing one is created with the configured defaults.
fn open_or_create<'d>(db: &'d mut Db<'_>, key: Key<'_>) -> Result<&'d mut Stream, CommandError> {
    let defaults = (!db.exists(key)).then(|| db.server.stream_settings());
    let stream = write_or_create(db, key)?;
    if let Some(defaults) = defaults {
        stream.idempotency.duration = defaults.idmp_duration;
        stream.idempotency.max_size = defaults.idmp_max_size;
    }
    Ok(stream)
}

fn entry_reply(item: &StreamEntry) -> Reply {
    let words = item.words.iter().map(Reply::bulk);
    Reply::Array(vec![Reply::bulk(item.id.to_string()), Reply::Array(words.collect())])
}

fn id_reply(id: StreamId) -> Reply {
    Reply::bulk(id.to_string())
}

pub fn xlen(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    Ok(Reply::Int(read(db, key)?.map_or(0, Stream::len) as i64))
}

/// Parses a range bound. A leading `(` makes it exclusive.
fn bound(text: &[u8], end: bool) -> Result<StreamId, CommandError> {
    match text {
        b"-" => return Ok(StreamId::default()),
        b"+" => return Ok(StreamId::MAX),
        _ => {}
    }
    let missing = if end { u64::MAX } else { 0 };
    let Some(open) = text.strip_prefix(b"(") else { return id(text, missing) };
    let id = id(open, missing)?;
    let (moved, what) = match end {
        true => (id.previous(), "ERR invalid end ID for the interval"),
        false => (id.next(), "ERR invalid start ID for the interval"),
    };
    moved.ok_or(CommandError::fixed(what))
}

/// Implements XRANGE and XREVRANGE. The latter takes `end` before `start`.
pub fn range(db: &mut Db<'_>, direction: Direction) -> CommandResult {
    let reverse = direction == Direction::Reverse;
    let (from, to) = if reverse { (3, 2) } else { (2, 3) };
    let (from, to) = (bound(db.arg(from), false)?, bound(db.arg(to), true)?);
    let mut count = usize::MAX;
    for at in (4..db.args.len()).step_by(2) {
        if !db.is(at, "count") || at + 1 == db.args.len() {
            return Err(CommandError::SYNTAX);
        }
        count = usize::try_from(db.integer(at + 1)?.max(0)).unwrap_or(usize::MAX);
    }
    let key = db.key(1);
    let Some(stream) = read(db, key)? else { return Ok(Reply::Array(Vec::new())) };
    if count == 0 {
        return Ok(Reply::NilArray);
    }
    let items = stream.range(from, to);
    Ok(Reply::Array(match reverse {
        true => items.rev().take(count).map(entry_reply).collect(),
        false => items.take(count).map(entry_reply).collect(),
    }))
}

/// Implements `XSETID key last-id [ENTRIESADDED entries-added MAXDELETEDID max-deleted-id]`.
pub fn xsetid(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    if !XSETID_PARSES_FIRST.is_in(db.release) {
        write(db, key)?.ok_or(CommandError::NO_SUCH_KEY)?;
    }
    let last_id = id(db.arg(2), 0)?;
    let (mut added, mut last_deleted) = (None, None);
    let mut at = 3;
    while at < db.args.len() {
        if db.is(at, "entriesadded") && at + 1 < db.args.len() {
            let negative = CommandError::fixed("ERR entries_added must be positive");
            added = Some(u64::try_from(db.integer(at + 1)?).map_err(|_| negative)?);
        } else if db.is(at, "maxdeletedid") && at + 1 < db.args.len() {
            let deleted = id(db.arg(at + 1), 0)?;
            if deleted > last_id {
                return Err(CommandError::fixed(
                    "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
                ));
            }
            last_deleted = Some(deleted).filter(|id| *id != StreamId::default());
        } else {
            return Err(CommandError::SYNTAX);
        }
        at += 2;
    }
    let knows_deleted = XSETID_CHECKS_DELETED_ID.is_in(db.release);
    let stream = write(db, key)?.ok_or(CommandError::NO_SUCH_KEY)?;
    if knows_deleted && last_id < stream.last_deleted {
        return Err(CommandError::fixed(
            "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id",
        ));
    }
    if stream.iter().next_back().is_some_and(|last| last_id < last.id) {
        return Err(CommandError::fixed(
            "ERR The ID specified in XSETID is smaller than the target stream top item",
        ));
    }
    if added.is_some_and(|added| added < stream.len() as u64) {
        return Err(CommandError::fixed(
            "ERR The entries_added specified in XSETID is smaller than the target stream length",
        ));
    }
    stream.last_id = last_id;
    stream.added = added.unwrap_or(stream.added);
    stream.last_deleted = last_deleted.unwrap_or(stream.last_deleted);
    db.server.count_changes(1);
    db.notify(EventClass::STREAM, "xsetid", &key);
    Ok(Reply::ok())
}
