//! Sets.

use std::collections::BTreeSet;

use crate::clients::command::error::{self, CommandResult, integer};
use crate::clients::command::{CommandCall, CommandError};
use crate::effect::end::Bug;
use sim_store::keys::keyspace::{Key, Value};
use sim_store::keys::value::Set;
use sim_store::resp::Reply;

fn read<'c>(
    call: &'c mut CommandCall<'_, '_>,
    key: Key<'_>,
) -> Result<Option<&'c Set>, CommandError> {
    match call.read(key) {
        None => Ok(None),
        Some(Value::Set(set)) => Ok(Some(set)),
        Some(_) => Err(CommandError::WRONG_TYPE),
    }
}

fn write<'c>(
    call: &'c mut CommandCall<'_, '_>,
    key: Key<'_>,
) -> Result<Option<&'c mut Set>, CommandError> {
    match call.write(key) {
        None => Ok(None),
        Some(Value::Set(set)) => Ok(Some(set)),
        Some(_) => Err(CommandError::WRONG_TYPE),
    }
}

/// Counts `changes` to a set, and deletes its key if nothing is left of it.
fn changed(call: &mut CommandCall<'_, '_>, key: Key<'_>, changes: usize) {
    if changes == 0 {
        return;
    }
    if matches!(call.node.keys.get(key).map(|entry| &entry.value), Some(Value::Set(set)) if set.is_empty())
    {
        call.node.keys.remove(key);
    }
    call.node.clients.touch(&key);
    call.also_changed(changes);
}

/// `SADD key member [member …]`
pub(super) fn sadd(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, members) = (call.key(1), &call.args[2..]);
    if write(call, key)?.is_none() {
        call.node.keys.insert(key, Value::Set(Set::default()));
    }
    let set = write(call, key)?;
    let added = set.map_or(0, |set| members.iter().filter(|member| set.insert(member)).count());
    changed(call, key, added);
    Ok(Reply::Int(added as i64))
}

/// `SREM key member [member …]`
pub(super) fn srem(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, members) = (call.key(1), &call.args[2..]);
    let set = write(call, key)?;
    let removed = set.map_or(0, |set| members.iter().filter(|member| set.remove(member)).count());
    changed(call, key, removed);
    Ok(Reply::Int(removed as i64))
}

/// SMOVE source destination member
pub(super) fn smove(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (source, target, member) = (call.key(1), call.key(2), call.word(3));
    if !call.exists(source) {
        return Ok(Reply::Int(0));
    }
    let found = write(call, source)?.is_some_and(|set| set.contains(member));
    let target_is_set = write(call, target)?.is_some();
    if *source == *target || !found {
        return Ok(Reply::Int(i64::from(found)));
    }
    if let Some(set) = write(call, source)? {
        set.remove(member);
    }
    if !target_is_set {
        call.node.keys.insert(target, Value::Set(Set::default()));
    }
    let added = write(call, target)?.is_some_and(|set| set.insert(member));
    call.node.clients.touch(&target);
    changed(call, source, 1 + usize::from(added));
    Ok(Reply::Int(1))
}

/// SISMEMBER key member
pub(super) fn sismember(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, member) = (call.key(1), call.word(2));
    Ok(Reply::Int(i64::from(read(call, key)?.is_some_and(|set| set.contains(member)))))
}

/// `SMISMEMBER key member [member …]`
pub(super) fn smismember(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, members) = (call.key(1), &call.args[2..]);
    let set = read(call, key)?;
    let found = |member: &Vec<u8>| set.is_some_and(|set| set.contains(member));
    Ok(Reply::Array(members.iter().map(|member| Reply::Int(i64::from(found(member)))).collect()))
}

/// SCARD key
pub(super) fn scard(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let key = call.key(1);
    Ok(Reply::Int(read(call, key)?.map_or(0, Set::len) as i64))
}

/// SMEMBERS key
pub(super) fn smembers(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let key = call.key(1);
    Ok(bulks(read(call, key)?.map(Set::members).unwrap_or_default()))
}

fn bulks(members: impl IntoIterator<Item = Vec<u8>>) -> Reply {
    Reply::Array(members.into_iter().map(Reply::Bulk).collect())
}

/// Draws different members.
fn draw(call: &mut CommandCall<'_, '_>, mut members: Vec<Vec<u8>>, count: usize) -> Vec<Vec<u8>> {
    let count = count.min(members.len());
    for at in 0..count {
        let left = (members.len() - at) as u32;
        let drawn = at + call.node.server.draws.below(left) as usize;
        members.swap(at, drawn);
    }
    members.truncate(count);
    members
}

/// `SPOP key [count]`
pub(super) fn spop(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let key = call.key(1);
    let count = match call.args {
        [_, _] => None,
        [_, _, count] => Some(error::count(count)?),
        _ => return Err(CommandError::SYNTAX),
    };
    let members = write(call, key)?.map(|set| set.members()).unwrap_or_default();
    // Each member is propagated as an SREM with its own copy of the key.
    call.check_elements(count.unwrap_or(1).min(members.len()) as u64, key.len())?;
    let mut popped = draw(call, members, count.unwrap_or(1));
    if let Some(set) = write(call, key)? {
        for member in &popped {
            set.remove(member);
        }
    }
    changed(call, key, popped.len());
    if count.is_some() && call.node.keys.get(key).is_none() {
        call.propagate_instead([b"DEL", key.bytes]);
    } else {
        popped.iter().for_each(|member| call.propagate_instead([b"SREM", key.bytes, member]));
    }
    Ok(match count {
        Some(_) => bulks(popped),
        None => popped.pop().map_or(Reply::Nil, Reply::Bulk),
    })
}

/// `SRANDMEMBER key [count]`: a negative count may repeat members.
pub(super) fn srandmember(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let key = call.key(1);
    let count = match call.args {
        [_, _] => None,
        [_, _, count] => Some(integer(count)?),
        _ => return Err(CommandError::SYNTAX),
    };
    let members = read(call, key)?.map(Set::members).unwrap_or_default();
    Ok(match count {
        None => draw(call, members, 1).pop().map_or(Reply::Nil, Reply::Bulk),
        Some(count @ 0..) => bulks(draw(call, members, count as usize)),
        Some(_) if members.is_empty() => Reply::Array(Vec::new()),
        // The length of the reply would be negative.
        Some(i64::MIN) => {
            let fault = Bug::Assertion("length >= 0", "networking.c:739");
            call.node.crash(call.ctx, fault);
            Reply::Nil
        }
        Some(count) => {
            let longest = members.iter().map(Vec::len).max().unwrap_or(0);
            call.check_elements(count.unsigned_abs(), longest)?;
            let len = members.len() as u32;
            let draws = &mut call.node.server.draws;
            let drawn = (0..count.unsigned_abs()).map(|_| draws.below(len) as usize);
            bulks(drawn.map(|at| members[at].clone()).collect::<Vec<_>>())
        }
    })
}

/// How sets are put together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operation {
    Intersection,
    Union,
    Difference,
}

/// Puts the sets of several keys together. The result is in the order of a set.
fn combine(
    call: &mut CommandCall<'_, '_>,
    keys: &[Vec<u8>],
    operation: Operation,
) -> Result<Set, CommandError> {
    let mut result: Option<BTreeSet<Vec<u8>>> = None;
    for key in keys {
        let set = read(call, key.into())?;
        if set.is_none() && operation == Operation::Intersection {
            // Redis does not look at the keys behind.
            return Ok(Set::default());
        }
        let members: BTreeSet<Vec<u8>> =
            set.map(Set::members).unwrap_or_default().into_iter().collect();
        result = Some(match (result, operation) {
            (None, _) => members,
            (Some(before), Operation::Intersection) => &before & &members,
            (Some(before), Operation::Union) => &before | &members,
            (Some(before), Operation::Difference) => &before - &members,
        });
    }
    let mut set = Set::default();
    for member in result.unwrap_or_default() {
        set.insert(&member);
    }
    Ok(set)
}

fn show(call: &mut CommandCall<'_, '_>, operation: Operation) -> CommandResult {
    Ok(bulks(combine(call, &call.args[1..], operation)?.members()))
}

fn store(call: &mut CommandCall<'_, '_>, operation: Operation) -> CommandResult {
    let target = call.key(1);
    let set = combine(call, &call.args[2..], operation)?;
    let len = set.len();
    if len == 0 {
        call.delete(target);
    } else {
        call.put(target, Value::Set(set))?;
    }
    Ok(Reply::Int(len as i64))
}

/// `SINTERCARD numkeys key [key …] [LIMIT limit]`
pub(super) fn sintercard(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let keys = error::counted(call.word(1))?;
    let end = keys.checked_add(2).filter(|&end| end <= call.args.len());
    let end =
        end.ok_or(CommandError::fixed("ERR Number of keys can't be greater than number of args"))?;
    let limit = match &call.args[end..] {
        [] => 0,
        [keyword, limit] if keyword.eq_ignore_ascii_case(b"limit") => {
            let limit = integer(limit).ok().and_then(|limit| usize::try_from(limit).ok());
            limit.ok_or(CommandError::fixed("ERR LIMIT can't be negative"))?
        }
        _ => return Err(CommandError::SYNTAX),
    };
    let len = combine(call, &call.args[2..end], Operation::Intersection)?.len();
    Ok(Reply::Int(if limit == 0 { len } else { len.min(limit) } as i64))
}

/// `SINTER key [key …]`
pub(super) fn sinter(call: &mut CommandCall<'_, '_>) -> CommandResult {
    show(call, Operation::Intersection)
}

/// `SUNION key [key …]`
pub(super) fn sunion(call: &mut CommandCall<'_, '_>) -> CommandResult {
    show(call, Operation::Union)
}

/// `SDIFF key [key …]`
pub(super) fn sdiff(call: &mut CommandCall<'_, '_>) -> CommandResult {
    show(call, Operation::Difference)
}

/// `SINTERSTORE destination key [key …]`
pub(super) fn sinterstore(call: &mut CommandCall<'_, '_>) -> CommandResult {
    store(call, Operation::Intersection)
}

/// `SUNIONSTORE destination key [key …]`
pub(super) fn sunionstore(call: &mut CommandCall<'_, '_>) -> CommandResult {
    store(call, Operation::Union)
}

/// `SDIFFSTORE destination key [key …]`
pub(super) fn sdiffstore(call: &mut CommandCall<'_, '_>) -> CommandResult {
    store(call, Operation::Difference)
}
