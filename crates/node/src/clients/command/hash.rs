//! Hashes.

use crate::clients::command::draw::DrawQuestion;
use crate::clients::command::error::CommandResult;
use crate::clients::command::{CommandCall, CommandError};
use sim_store::keys::keyspace::{Key, Value};
use sim_store::keys::value::Hash;
use sim_store::resp::Reply;
use sim_store::text::number;

pub(super) fn read<'c>(
    call: &'c mut CommandCall<'_, '_>,
    key: Key<'_>,
) -> Result<Option<&'c Hash>, CommandError> {
    match call.read(key) {
        None => Ok(None),
        Some(Value::Hash(hash)) => Ok(Some(hash)),
        Some(_) => Err(CommandError::WRONG_TYPE),
    }
}

pub(super) fn write<'c>(
    call: &'c mut CommandCall<'_, '_>,
    key: Key<'_>,
) -> Result<Option<&'c mut Hash>, CommandError> {
    match call.write(key) {
        None => Ok(None),
        Some(Value::Hash(hash)) => Ok(Some(hash)),
        Some(_) => Err(CommandError::WRONG_TYPE),
    }
}

/// Gives a field another value. If it is to die by itself, it still is.
pub(super) fn replace(
    call: &mut CommandCall<'_, '_>,
    key: Key<'_>,
    field: &[u8],
    value: String,
) -> Result<(), CommandError> {
    let deadline = write(call, key)?.and_then(|hash| hash.deadline(field));
    put(call, key, &[field.to_vec(), value.into_bytes()])?;
    if let (Some(hash), Some(_)) = (write(call, key)?, deadline) {
        hash.set_deadline(field, deadline);
    }
    Ok(())
}

/// Sets fields, in a new hash if there is none; returns how many are new.
pub(super) fn put(
    call: &mut CommandCall<'_, '_>,
    key: Key<'_>,
    pairs: &[Vec<u8>],
) -> Result<usize, CommandError> {
    if write(call, key)?.is_none() {
        call.node.keys.insert(key, Value::Hash(Hash::default()));
    }
    let hash = write(call, key)?;
    let new = hash.map_or(0, |hash| {
        pairs.chunks_exact(2).filter(|pair| hash.insert(&pair[0], &pair[1])).count()
    });
    call.node.clients.touch(&key);
    call.also_changed(pairs.len() / 2);
    Ok(new)
}

fn put_all(call: &mut CommandCall<'_, '_>) -> Result<usize, CommandError> {
    if !call.args.len().is_multiple_of(2) {
        return Err(CommandError::arity(call.spec.name));
    }
    put(call, call.key(1), &call.args[2..])
}

/// `HSET key field value [field value …]`
pub(super) fn hset(call: &mut CommandCall<'_, '_>) -> CommandResult {
    Ok(Reply::Int(put_all(call)? as i64))
}

/// `HMSET key field value [field value …]`
pub(super) fn hmset(call: &mut CommandCall<'_, '_>) -> CommandResult {
    put_all(call)?;
    Ok(Reply::ok())
}

/// HSETNX key field value
pub(super) fn hsetnx(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, field) = (call.key(1), call.word(2));
    if write(call, key)?.is_some_and(|hash| hash.fields.contains_key(field)) {
        return Ok(Reply::Int(0));
    }
    put(call, key, &call.args[2..])?;
    Ok(Reply::Int(1))
}

/// HGET key field
pub(super) fn hget(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, field) = (call.key(1), call.word(2));
    Ok(field_of(read(call, key)?, field))
}

fn field_of(hash: Option<&Hash>, field: &[u8]) -> Reply {
    hash.and_then(|hash| hash.fields.get(field)).map_or(Reply::Nil, Reply::bulk)
}

/// `HMGET key field [field …]`
pub(super) fn hmget(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, fields) = (call.key(1), &call.args[2..]);
    check_fields(call, fields)?;
    let hash = read(call, key)?;
    Ok(Reply::Array(fields.iter().map(|field| field_of(hash, field)).collect()))
}

/// `HDEL key field [field …]`
pub(super) fn hdel(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, fields) = (call.key(1), &call.args[2..]);
    let Some(hash) = write(call, key)? else { return Ok(Reply::Int(0)) };
    let deleted = fields.iter().filter(|field| hash.remove(field)).count();
    if hash.fields.is_empty() {
        call.node.keys.remove(key);
    }
    if deleted > 0 {
        call.node.clients.touch(&key);
        call.also_changed(deleted);
    }
    Ok(Reply::Int(deleted as i64))
}

/// HLEN key
pub(super) fn hlen(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let key = call.key(1);
    Ok(Reply::Int(read(call, key)?.map_or(0, |hash| hash.fields.len()) as i64))
}

/// HSTRLEN key field
pub(super) fn hstrlen(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, field) = (call.key(1), call.word(2));
    let value = read(call, key)?.and_then(|hash| hash.fields.get(field));
    Ok(Reply::Int(value.map_or(0, Vec::len) as i64))
}

/// HEXISTS key field
pub(super) fn hexists(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, field) = (call.key(1), call.word(2));
    let found = read(call, key)?.is_some_and(|hash| hash.fields.contains_key(field));
    Ok(Reply::Int(i64::from(found)))
}

fn all(call: &mut CommandCall<'_, '_>, fields: bool, values: bool) -> CommandResult {
    let key = call.key(1);
    let hash = read(call, key)?;
    let pairs = hash.into_iter().flat_map(|hash| &hash.fields);
    let shown = pairs.flat_map(|(field, value)| {
        let field = fields.then(|| Reply::bulk(field));
        field.into_iter().chain(values.then(|| Reply::bulk(value)))
    });
    Ok(Reply::Array(shown.collect()))
}

/// HKEYS key
pub(super) fn hkeys(call: &mut CommandCall<'_, '_>) -> CommandResult {
    all(call, true, false)
}

/// HVALS key
pub(super) fn hvals(call: &mut CommandCall<'_, '_>) -> CommandResult {
    all(call, false, true)
}

/// HGETALL key
pub(super) fn hgetall(call: &mut CommandCall<'_, '_>) -> CommandResult {
    all(call, true, true)
}

/// HINCRBY key field increment
pub(super) fn hincrby(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, field) = (call.key(1), call.word(2));
    let step = call.integer(3)?;
    let before = match write(call, key)?.and_then(|hash| hash.fields.get(field)) {
        None => 0,
        Some(value) => {
            number::parse(value).ok_or(CommandError::fixed("ERR hash value is not an integer"))?
        }
    };
    let after = before
        .checked_add(step)
        .ok_or(CommandError::fixed("ERR increment or decrement would overflow"))?;
    replace(call, key, field, after.to_string())?;
    Ok(Reply::Int(after))
}

/// `HRANDFIELD key [count [WITHVALUES]]`: a negative count may repeat fields.
pub(super) fn hrandfield(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let key = call.key(1);
    let question = DrawQuestion::parse(call, "withvalues")?;
    let len = read(call, key)?.map_or(0, |hash| hash.fields.len());
    let drawn = call.draw_places(len, question)?;
    let hash = match call.node.keys.get(key).map(|entry| &entry.value) {
        Some(Value::Hash(hash)) if len > 0 => hash,
        _ => {
            return Ok(if question.count.is_none() {
                Reply::Nil
            } else {
                Reply::Array(Vec::new())
            });
        }
    };
    let pairs = drawn.into_iter().filter_map(|at| hash.fields.get_index(at));
    let mut shown = pairs.flat_map(|(field, value)| {
        std::iter::once(Reply::bulk(field)).chain(question.in_pairs.then(|| Reply::bulk(value)))
    });
    Ok(match question.count {
        None => shown.next().unwrap_or(Reply::Nil),
        Some(_) => Reply::Array(shown.collect()),
    })
}

/// Checks that a reply with the values of these fields fits into memory. A field can be listed any number of times.
pub(super) fn check_fields(
    call: &mut CommandCall<'_, '_>,
    fields: &[Vec<u8>],
) -> Result<(), CommandError> {
    let Some(Value::Hash(hash)) = call.node.keys.get(call.key(1)).map(|entry| &entry.value) else {
        return Ok(());
    };
    let values = fields.iter().filter_map(|field| hash.fields.get(field));
    call.check_buffer(values.map(|value| value.len() as u64).sum())
}
