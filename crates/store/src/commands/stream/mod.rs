//! Stream commands.

mod add;
mod claim;
mod deliver;
mod group;
mod info;
mod pending;
mod read;

pub use add::{xadd, xtrim};
pub use claim::{xautoclaim, xclaim};
pub use group::{xack, xgroup};
pub use info::xinfo;
pub use pending::xpending;
pub use read::{serve, xread, xreadgroup};

use crate::commands::error::{CommandResult, integer};
use crate::commands::{CommandError, Db, Direction};
use crate::keys::keyspace::{Key, Value};
use crate::keys::stream::{Stream, StreamEntry, StreamId};
use crate::resp3::Reply;
use crate::rules::Since;

const XSETID_CHECKS_DELETED_ID: Since = Since::redis(7, 2);

const BAD_ID: CommandError =
    CommandError::fixed("ERR Invalid stream ID specified as stream command argument");

fn id(text: &[u8], missing_seq: u64) -> Result<StreamId, CommandError> {
    StreamId::parse(text, missing_seq).ok_or(BAD_ID)
}

accessors!(Stream, Stream);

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
    let count = match db.args.len() {
        4 => usize::MAX,
        6 if db.is(4, "count") => usize::try_from(integer(db.arg(5))?.max(0)).unwrap_or(usize::MAX),
        _ => return Err(CommandError::SYNTAX),
    };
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

/// Implements `XDEL key id [id …]`.
pub fn xdel(db: &mut Db<'_>) -> CommandResult {
    let (key, words) = (db.key(1), &db.args[2..]);
    if write(db, key)?.is_none() {
        return Ok(Reply::Int(0));
    }
    let ids = words.iter().map(|word| id(word, 0)).collect::<Result<Vec<_>, _>>()?;
    let deleted =
        write(db, key)?.map_or(0, |stream| ids.iter().filter(|id| stream.delete(**id)).count());
    db.changed(&key, deleted);
    Ok(Reply::Int(deleted as i64))
}

/// Implements `XSETID key last-id [ENTRIESADDED entries-added MAXDELETEDID max-deleted-id]`.
pub fn xsetid(db: &mut Db<'_>) -> CommandResult {
    let (key, last_id) = (db.key(1), id(db.arg(2), 0)?);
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
            last_deleted = Some(deleted);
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
    db.touched(&key);
    Ok(Reply::ok())
}
