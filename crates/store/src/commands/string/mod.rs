//! String commands.

mod condition;
mod increx;
mod options;
mod set;

pub use condition::{delex, delifeq, digest};
pub use increx::increx;
pub use set::{getex, getset, mset, msetex, msetnx, set, set_with_expiry, setnx};

use crate::commands::{CommandError, CommandResult, Db, EventClass};
use crate::keys::footprint;
use crate::keys::keyspace::{Key, StoredValue, Value};
use sim_core::Since;
use sim_core::resp3::Reply;
use sim_core::text::number;

/// Before Redis 7.0, negating the smallest decrement wraps around.
const CHECKS_DECREMENT: Since = Since::redis(7, 0);

/// The maximum length of a string (`proto-max-bulk-len`).
pub(super) const MAX_BYTES: i64 = 512 << 20;

accessors!(String, Vec<u8>);

fn bulk_or_nil(bytes: Option<&Vec<u8>>) -> Reply {
    bytes.map_or(Reply::Nil, Reply::bulk)
}

pub fn get(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    Ok(bulk_or_nil(read(db, key)?))
}

pub fn getdel(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let reply = bulk_or_nil(read(db, key)?);
    db.delete(key);
    db.propagate_instead([b"DEL", key.bytes]);
    Ok(reply)
}

/// Implements `SETRANGE key offset value`.
pub fn setrange(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let offset = db.integer_arg(2)?;
    let value = db.arg(3);
    if offset < 0 {
        return Err(CommandError::from_static("ERR offset is out of range"));
    }

    // An empty value neither creates nor pads the string.
    let old_len = write(db, key)?.map_or(0, |bytes| bytes.len());
    if value.is_empty() {
        return Ok(Reply::Int(old_len as i64));
    }

    if offset.saturating_add(value.len() as i64) > MAX_BYTES {
        return Err(CommandError::from_static(
            "ERR string exceeds maximum allowed size (proto-max-bulk-len)",
        ));
    }
    let start = offset as usize;
    let end = start + value.len();
    db.reserve_string(&key, end)?;

    let bytes = write_or_create(db, key)?;
    if bytes.len() < end {
        footprint::zero_extend(bytes, end);
    }
    bytes[start..end].copy_from_slice(value);
    let new_len = bytes.len();

    db.keys_mut().make_raw(key);
    db.notify_modified(&key, EventClass::STRING, "setrange");
    Ok(Reply::Int(new_len as i64))
}

/// Counts a negative offset from the end of a string, but no further than to its start.
pub(super) fn resolve_offset(offset: i64, len: i64) -> i64 {
    if offset < 0 { (len + offset).max(0) } else { offset }
}

/// Implements GETRANGE and its old name, SUBSTR.
pub fn getrange(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let start = db.integer_arg(2)?;
    let end = db.integer_arg(3)?;
    let Some(bytes) = read(db, key)? else { return Ok(Reply::bulk("")) };
    if start < 0 && end < 0 && start > end {
        return Ok(Reply::bulk(""));
    }

    let len = bytes.len() as i64;
    let start = resolve_offset(start, len);
    let end = resolve_offset(end, len).min(len - 1);
    if start > end || len == 0 {
        return Ok(Reply::bulk(""));
    }
    Ok(Reply::bulk(&bytes[start as usize..=end as usize]))
}

/// Implements `MGET key [key …]`.
pub fn mget(db: &mut Db<'_>) -> CommandResult {
    let keys = &db.args[1..];
    let values = keys.iter().map(|key| match db.read(key) {
        Some(Value::String(bytes)) => Reply::bulk(bytes),
        _ => Reply::Nil,
    });
    Ok(Reply::Array(values.collect()))
}

/// Adds `step` to an integer value, for INCR, DECR, INCRBY and DECRBY.
pub fn add(db: &mut Db<'_>, step: i64) -> CommandResult {
    let key = db.key(1);
    db.expire_if_needed(key);

    let sum = match db.keys_mut().entry_mut(key) {
        Some(StoredValue { value: Value::String(bytes), is_raw, .. }) => {
            let old = number::parse(bytes).ok_or(CommandError::NOT_AN_INTEGER)?;
            let Some(sum) = old.checked_add(step) else {
                return Err(CommandError::from_static("ERR increment or decrement would overflow"));
            };
            // Reuse the buffer. The result has the integer encoding, even if the string was raw.
            bytes.clear();
            number::write(sum, bytes);
            *is_raw = false;
            sum
        }
        Some(_) => return Err(CommandError::WRONG_TYPE),
        None => {
            db.update_string(key, step.to_string().as_bytes());
            step
        }
    };

    db.notify_modified(&key, EventClass::STRING, "incrby");
    Ok(Reply::Int(sum))
}

/// Implements `INCRBY key increment`.
pub fn incrby(db: &mut Db<'_>) -> CommandResult {
    let step = db.integer_arg(2)?;
    add(db, step)
}

/// Implements `DECRBY key decrement`.
pub fn decrby(db: &mut Db<'_>) -> CommandResult {
    let decrement = db.integer_arg(2)?;
    if decrement == i64::MIN && CHECKS_DECREMENT.is_in(db.release) {
        return Err(CommandError::from_static("ERR decrement would overflow"));
    }
    add(db, decrement.wrapping_neg())
}

/// Implements `APPEND key value`.
pub fn append(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let tail = db.arg(2);
    let length = match write(db, key)? {
        Some(bytes) => {
            footprint::reserve_capacity(bytes, bytes.len() + tail.len());
            bytes.extend_from_slice(tail);
            let length = bytes.len();
            db.keys_mut().make_raw(key);
            length
        }
        None => {
            db.update_string(key, tail);
            tail.len()
        }
    };
    db.notify_modified(&key, EventClass::STRING, "append");
    Ok(Reply::Int(length as i64))
}

pub fn strlen(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    Ok(Reply::Int(read(db, key)?.map_or(0, Vec::len) as i64))
}
