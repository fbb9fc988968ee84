//! Hash commands.

use crate::commands::random_member::SampleArgs;
use crate::commands::{CommandError, CommandResult, Db, EventClass, hash_expiry};
use crate::keys::keyspace::{Key, Value};
use crate::keys::value::Hash;
use sim_core::resp3::Reply;
use sim_core::text::number;
use sim_core::{Millis, Since};

/// These releases replicate the increment of a field that has a TTL as HSETEX with PXAT.
pub(super) const INCREMENT_PROPAGATES_DEADLINE: Since = Since::valkey(9, 0);

accessors!(Hash, Hash);

/// Sets the value of a field and keeps its TTL. Returns the field's deadline, if it has one.
pub(super) fn replace(
    db: &mut Db<'_>,
    key: Key<'_>,
    field: &[u8],
    value: String,
) -> Result<Option<Millis>, CommandError> {
    let deadline = write(db, key)?.and_then(|hash| hash.deadline(field));
    put(db, key, &[field.to_vec(), value.into_bytes()])?;
    if let Some(hash) = write(db, key)?
        && deadline.is_some()
    {
        hash.set_deadline(field, deadline);
    }
    Ok(deadline)
}

/// Sets fields, creating the hash if needed. Returns the number of new fields.
pub(super) fn put(db: &mut Db<'_>, key: Key<'_>, pairs: &[Vec<u8>]) -> Result<usize, CommandError> {
    let hash = write_or_create(db, key)?;
    let mut added = 0;
    for [field, value] in pairs.as_chunks().0 {
        added += usize::from(hash.insert(field, value));
    }

    db.server.touch(&key, pairs.len() / 2);
    Ok(added)
}

/// Removes fields from a hash, and returns the ones that existed.
pub(super) fn remove_fields<'f>(hash: &mut Hash, fields: &'f [Vec<u8>]) -> Vec<&'f Vec<u8>> {
    let mut removed = Vec::new();
    for field in fields {
        if hash.remove(field) {
            removed.push(field);
        }
    }
    removed
}

fn put_all(db: &mut Db<'_>) -> Result<usize, CommandError> {
    if !db.args.len().is_multiple_of(2) {
        return Err(CommandError::wrong_arity(db.name));
    }
    let key = db.key(1);
    let pairs = &db.args[2..];
    let new = put(db, key, pairs)?;
    db.notify_fields("hset", &key, pairs.iter().step_by(2));
    Ok(new)
}

/// Implements `HSET key field value [field value …]`.
pub fn hset(db: &mut Db<'_>) -> CommandResult {
    Ok(Reply::Int(put_all(db)? as i64))
}

/// Implements `HMSET key field value [field value …]`.
pub fn hmset(db: &mut Db<'_>) -> CommandResult {
    put_all(db)?;
    Ok(Reply::ok())
}

/// Implements `HSETNX key field value`.
pub fn hsetnx(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let field = db.arg(2);
    if write(db, key)?.is_some_and(|hash| hash.fields.contains_key(field)) {
        return Ok(Reply::Int(0));
    }
    put_all(db)?;
    Ok(Reply::Int(1))
}

/// Implements `HGET key field`.
pub fn hget(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let field = db.arg(2);
    Ok(field_of(read(db, key)?, field))
}

fn field_of(hash: Option<&Hash>, field: &[u8]) -> Reply {
    hash.and_then(|hash| hash.fields.get(field)).map_or(Reply::Nil, Reply::bulk)
}

/// Implements `HMGET key field [field …]`.
pub fn hmget(db: &mut Db<'_>) -> CommandResult {
    values(db, &db.args[2..])
}

/// Replies with the value of each field, or nil if the field does not exist.
pub(super) fn values(db: &mut Db<'_>, fields: &[Vec<u8>]) -> CommandResult {
    let key = db.key(1);
    check_fields(db, fields)?;
    let hash = read(db, key)?;
    Ok(Reply::Array(fields.iter().map(|field| field_of(hash, field)).collect()))
}

/// Implements `HDEL key field [field …]`.
pub fn hdel(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let fields = &db.args[2..];
    let Some(hash) = write(db, key)? else { return Ok(Reply::Int(0)) };

    let deleted = remove_fields(hash, fields);
    let count = deleted.len();
    let is_empty = hash.fields.is_empty();

    if count > 0 {
        db.notify_fields("hdel", &key, deleted);
    }
    if is_empty {
        db.remove(key);
        db.notify(EventClass::GENERIC, "del", &key);
    }
    db.record_changes(&key, count);
    Ok(Reply::Int(count as i64))
}

pub fn hlen(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    Ok(Reply::Int(read(db, key)?.map_or(0, |hash| hash.fields.len()) as i64))
}

/// Implements `HSTRLEN key field`.
pub fn hstrlen(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let field = db.arg(2);
    let value = read(db, key)?.and_then(|hash| hash.fields.get(field));
    Ok(Reply::Int(value.map_or(0, Vec::len) as i64))
}

/// Implements `HEXISTS key field`.
pub fn hexists(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let field = db.arg(2);
    let found = read(db, key)?.is_some_and(|hash| hash.fields.contains_key(field));
    Ok(Reply::Int(i64::from(found)))
}

/// Returns the fields and values of the hash at the command's key, which may be missing.
fn entries<'d>(
    db: &'d mut Db<'_>,
) -> Result<impl Iterator<Item = (&'d [u8], &'d [u8])>, CommandError> {
    let hash = read(db, db.key(1))?;
    Ok(hash.into_iter().flat_map(|hash| hash.fields.iter()))
}

pub fn hkeys(db: &mut Db<'_>) -> CommandResult {
    Ok(Reply::Array(entries(db)?.map(|(field, _)| Reply::bulk(field)).collect()))
}

pub fn hvals(db: &mut Db<'_>) -> CommandResult {
    Ok(Reply::Array(entries(db)?.map(|(_, value)| Reply::bulk(value)).collect()))
}

pub fn hgetall(db: &mut Db<'_>) -> CommandResult {
    let items = entries(db)?.flat_map(|(field, value)| [Reply::bulk(field), Reply::bulk(value)]);
    Ok(Reply::Map(items.collect()))
}

/// Implements `HINCRBY key field increment`.
pub fn hincrby(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let field = db.arg(2);
    let step = db.integer_arg(3)?;
    let before = match write(db, key)?.and_then(|hash| hash.fields.get(field)) {
        None => 0,
        Some(value) => number::parse(value)
            .ok_or(CommandError::from_static("ERR hash value is not an integer"))?,
    };
    let after = before
        .checked_add(step)
        .ok_or(CommandError::from_static("ERR increment or decrement would overflow"))?;
    let deadline = replace(db, key, field, after.to_string())?;
    db.notify_fields("hincrby", &key, &db.args[2..3]);

    if let Some(deadline) = deadline
        && INCREMENT_PROPAGATES_DEADLINE.is_in(db.release)
    {
        let pair = [field.to_vec(), after.to_string().into_bytes()];
        hash_expiry::propagate_hsetex(db, &pair, deadline);
    }
    Ok(Reply::Int(after))
}

/// Implements `HRANDFIELD key [count [WITHVALUES]]`. A negative count allows duplicates.
pub fn hrandfield(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let options = SampleArgs::parse(db, "withvalues")?;
    let len = read(db, key)?.map_or(0, |hash| hash.fields.len());
    let indices = db.sample_indices(len, options)?;

    // Borrow the hash again without counting a second keyspace hit.
    let hash = match db.keys().get(key).map(|entry| &entry.value) {
        Some(Value::Hash(hash)) if len > 0 => hash,
        _ => return Ok(options.empty_reply()),
    };
    let mut entries = indices.into_iter().filter_map(|index| hash.fields.get_index(index));

    if options.count.is_none() {
        return Ok(entries.next().map_or(Reply::Nil, |(field, _)| Reply::bulk(field)));
    }
    if options.with_values {
        let pairs = entries
            .map(|(field, value)| Reply::Array(vec![Reply::bulk(field), Reply::bulk(value)]));
        return Ok(Reply::Pairs(pairs.collect()));
    }
    Ok(Reply::Array(entries.map(|(field, _)| Reply::bulk(field)).collect()))
}

/// Checks that a reply containing the values of `fields` fits in the memory budget. The same field
/// may be requested any number of times.
fn check_fields(db: &mut Db<'_>, fields: &[Vec<u8>]) -> Result<(), CommandError> {
    let Some(Value::Hash(hash)) = db.keys().get(db.key(1)).map(|entry| &entry.value) else {
        return Ok(());
    };
    let values = fields.iter().filter_map(|field| hash.fields.get(field));
    db.server.check_buffer(values.map(|value| value.len() as u64).sum())
}
