//! XDEL, XDELEX and XACKDEL.

use crate::commands::error::CommandResult;
use crate::commands::stream::{ids, reference_policy, write};
use crate::commands::{CommandError, Db, EventClass};
use crate::keys::stream::{ReferencePolicy, StreamId};
use crate::resp3::Reply;

const NOT_FOUND: Reply = Reply::Int(-1);
const DELETED: Reply = Reply::Int(1);
const STILL_REFERENCED: Reply = Reply::Int(2);

/// Implements `XDEL key id [id …]`.
pub fn xdel(db: &mut Db<'_>) -> CommandResult {
    let (key, words) = (db.key(1), &db.args[2..]);
    let Some(stream) = write(db, key)? else { return Ok(Reply::Int(0)) };
    let deleted = ids(words)?.into_iter().filter(|id| stream.delete(*id)).count();
    report(db, deleted);
    Ok(Reply::Int(deleted as i64))
}

fn report(db: &mut Db<'_>, deleted: usize) {
    if deleted > 0 {
        db.changed(db.arg(1), deleted);
        db.notify(EventClass::STREAM, "xdel", db.arg(1));
    }
}

/// Parses `[KEEPREF|DELREF|ACKED] IDS numids id …`, in any order.
fn parse<'a>(db: &Db<'a>, mut at: usize) -> Result<(ReferencePolicy, &'a [Vec<u8>]), CommandError> {
    let (mut policy, mut words) = (None, None);
    while at < db.args.len() {
        if let Some(given) = reference_policy(db, at).filter(|_| policy.is_none()) {
            policy = Some(given);
            at += 1;
        } else if db.is(at, "ids") && at + 1 < db.args.len() {
            let count = db.integer(at + 1).ok().and_then(|count| usize::try_from(count).ok());
            let count = count
                .filter(|count| *count > 0)
                .ok_or(CommandError::fixed("ERR Number of IDs must be a positive integer"))?;
            words = Some(db.args[at + 2..].get(..count).ok_or(CommandError::fixed(
                "ERR The `numids` parameter must match the number of arguments",
            ))?);
            at += 2 + count;
        } else {
            return Err(CommandError::SYNTAX);
        }
    }
    let words = words.ok_or(CommandError::fixed("ERR IDS option is required"))?;
    Ok((policy.unwrap_or_default(), words))
}

/// Implements `XDELEX key [KEEPREF|DELREF|ACKED] IDS numids id [id …]`.
pub fn xdelex(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    write(db, key)?;
    let (policy, words) = parse(db, 2)?;
    let Some(stream) = write(db, key)? else {
        return Ok(Reply::Array(vec![NOT_FOUND; words.len()]));
    };
    let before = stream.len();
    let delete = |id: StreamId| match stream.release(id, policy) {
        false => STILL_REFERENCED,
        true if stream.delete(id) => DELETED,
        true => NOT_FOUND,
    };
    let results = ids(words)?.into_iter().map(delete).collect();
    let deleted = before - stream.len();
    report(db, deleted);
    Ok(Reply::Array(results))
}

/// Implements `XACKDEL key group [KEEPREF|DELREF|ACKED] IDS numids id [id …]`.
pub fn xackdel(db: &mut Db<'_>) -> CommandResult {
    let (key, name) = (db.key(1), db.arg(2));
    super::read(db, key)?;
    let (policy, words) = parse(db, 3)?;
    let Some(stream) = write(db, key)?.filter(|stream| stream.groups.contains_key(name)) else {
        return Ok(Reply::Array(vec![NOT_FOUND; words.len()]));
    };
    let (before, mut acknowledged) = (stream.len(), 0);
    let delete = |id: StreamId| {
        if !stream.groups.get_mut(name).is_some_and(|group| group.acknowledge(id)) {
            return NOT_FOUND;
        }
        acknowledged += 1;
        if !stream.release(id, policy) {
            return STILL_REFERENCED;
        }
        stream.delete(id);
        DELETED
    };
    let results = ids(words)?.into_iter().map(delete).collect();
    let deleted = before - stream.len();
    db.server.count_changes(acknowledged);
    report(db, deleted);
    Ok(Reply::Array(results))
}
