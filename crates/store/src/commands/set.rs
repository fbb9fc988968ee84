//! Sets.

use std::collections::BTreeSet;

use crate::commands::error::{self, CommandResult, integer};
use crate::commands::{CommandError, Db};
use crate::keys::keyspace::{Key, Value};
use crate::keys::value::Set;
use crate::resp3::Reply;

accessors!(Set, Set);

/// Counts `changes` to a set, and deletes its key if nothing is left of it.
fn changed(db: &mut Db<'_>, key: Key<'_>, changes: usize) {
    if changes == 0 {
        return;
    }
    if matches!(db.keys().get(key).map(|entry| &entry.value), Some(Value::Set(set)) if set.is_empty())
    {
        db.keys_mut().remove(key);
    }
    db.touch(&key);
    db.server.count_changes(changes);
}

/// `SADD key member [member …]`
pub fn sadd(db: &mut Db<'_>) -> CommandResult {
    let (key, members) = (db.key(1), &db.args[2..]);
    if write(db, key)?.is_none() {
        db.keys_mut().insert(key, Value::Set(Set::default()));
    }
    let set = write(db, key)?;
    let added = set.map_or(0, |set| members.iter().filter(|member| set.insert(member)).count());
    changed(db, key, added);
    Ok(Reply::Int(added as i64))
}

/// `SREM key member [member …]`
pub fn srem(db: &mut Db<'_>) -> CommandResult {
    let (key, members) = (db.key(1), &db.args[2..]);
    let set = write(db, key)?;
    let removed = set.map_or(0, |set| members.iter().filter(|member| set.remove(member)).count());
    changed(db, key, removed);
    Ok(Reply::Int(removed as i64))
}

/// SMOVE source destination member
pub fn smove(db: &mut Db<'_>) -> CommandResult {
    let (source, target, member) = (db.key(1), db.key(2), db.word(3));
    if !db.exists(source) {
        return Ok(Reply::Int(0));
    }
    let found = write(db, source)?.is_some_and(|set| set.contains(member));
    let target_is_set = write(db, target)?.is_some();
    if *source == *target || !found {
        return Ok(Reply::Int(i64::from(found)));
    }
    if let Some(set) = write(db, source)? {
        set.remove(member);
    }
    if !target_is_set {
        db.keys_mut().insert(target, Value::Set(Set::default()));
    }
    let added = write(db, target)?.is_some_and(|set| set.insert(member));
    db.touch(&target);
    changed(db, source, 1 + usize::from(added));
    Ok(Reply::Int(1))
}

/// SISMEMBER key member
pub fn sismember(db: &mut Db<'_>) -> CommandResult {
    let (key, member) = (db.key(1), db.word(2));
    Ok(Reply::Int(i64::from(read(db, key)?.is_some_and(|set| set.contains(member)))))
}

/// `SMISMEMBER key member [member …]`
pub fn smismember(db: &mut Db<'_>) -> CommandResult {
    let (key, members) = (db.key(1), &db.args[2..]);
    let set = read(db, key)?;
    let found = |member: &Vec<u8>| set.is_some_and(|set| set.contains(member));
    Ok(Reply::Array(members.iter().map(|member| Reply::Int(i64::from(found(member)))).collect()))
}

/// SCARD key
pub fn scard(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    Ok(Reply::Int(read(db, key)?.map_or(0, Set::len) as i64))
}

/// SMEMBERS key
pub fn smembers(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    Ok(Reply::Set(bulks(read(db, key)?.map(Set::members).unwrap_or_default())))
}

fn bulks(members: impl IntoIterator<Item = Vec<u8>>) -> Vec<Reply> {
    members.into_iter().map(Reply::Bulk).collect()
}

/// Draws different members.
fn draw(db: &mut Db<'_>, mut members: Vec<Vec<u8>>, count: usize) -> Vec<Vec<u8>> {
    let count = count.min(members.len());
    for at in 0..count {
        let left = (members.len() - at) as u32;
        let drawn = at + db.server.draws().below(left) as usize;
        members.swap(at, drawn);
    }
    members.truncate(count);
    members
}

/// `SPOP key [count]`
pub fn spop(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let count = match db.args {
        [_, _] => None,
        [_, _, count] => Some(error::count(count)?),
        _ => return Err(CommandError::SYNTAX),
    };
    let members = write(db, key)?.map(|set| set.members()).unwrap_or_default();
    // Each member is propagated as an SREM with its own copy of the key.
    db.check_elements(count.unwrap_or(1).min(members.len()) as u64, key.len())?;
    let mut popped = draw(db, members, count.unwrap_or(1));
    if let Some(set) = write(db, key)? {
        for member in &popped {
            set.remove(member);
        }
    }
    changed(db, key, popped.len());
    if count.is_some() && db.keys().get(key).is_none() {
        db.propagate_instead([b"DEL", key.bytes]);
    } else {
        popped.iter().for_each(|member| db.propagate_instead([b"SREM", key.bytes, member]));
    }
    Ok(match count {
        Some(_) => Reply::Set(bulks(popped)),
        None => popped.pop().map_or(Reply::Nil, Reply::Bulk),
    })
}

/// `SRANDMEMBER key [count]`: a negative count may repeat members.
pub fn srandmember(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let count = match db.args {
        [_, _] => None,
        [_, _, count] => Some(integer(count)?),
        _ => return Err(CommandError::SYNTAX),
    };
    let members = read(db, key)?.map(Set::members).unwrap_or_default();
    Ok(match count {
        None => draw(db, members, 1).pop().map_or(Reply::Nil, Reply::Bulk),
        Some(count @ 0..) => Reply::Array(bulks(draw(db, members, count as usize))),
        Some(_) if members.is_empty() => Reply::Array(Vec::new()),
        // The length of the reply would be negative.
        Some(i64::MIN) => {
            db.server.fail_assertion("length >= 0", "networking.c:739");
            Reply::Nil
        }
        Some(count) => {
            let longest = members.iter().map(Vec::len).max().unwrap_or(0);
            db.check_elements(count.unsigned_abs(), longest)?;
            let len = members.len() as u32;
            let draws = db.server.draws();
            let drawn = (0..count.unsigned_abs()).map(|_| draws.below(len) as usize);
            Reply::Array(bulks(drawn.map(|at| members[at].clone())))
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
fn combine(db: &mut Db<'_>, keys: &[Vec<u8>], operation: Operation) -> Result<Set, CommandError> {
    let mut result: Option<BTreeSet<Vec<u8>>> = None;
    for key in keys {
        let set = read(db, key.into())?;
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

fn show(db: &mut Db<'_>, operation: Operation) -> CommandResult {
    Ok(Reply::Set(bulks(combine(db, &db.args[1..], operation)?.members())))
}

fn store(db: &mut Db<'_>, operation: Operation) -> CommandResult {
    let target = db.key(1);
    let set = combine(db, &db.args[2..], operation)?;
    let len = set.len();
    if len == 0 {
        db.delete(target);
    } else {
        db.put(target, Value::Set(set))?;
    }
    Ok(Reply::Int(len as i64))
}

/// `SINTERCARD numkeys key [key …] [LIMIT limit]`
pub fn sintercard(db: &mut Db<'_>) -> CommandResult {
    let keys = error::counted(db.word(1))?;
    let end = keys.checked_add(2).filter(|&end| end <= db.args.len());
    let end =
        end.ok_or(CommandError::fixed("ERR Number of keys can't be greater than number of args"))?;
    let limit = match &db.args[end..] {
        [] => 0,
        [keyword, limit] if keyword.eq_ignore_ascii_case(b"limit") => {
            let limit = integer(limit).ok().and_then(|limit| usize::try_from(limit).ok());
            limit.ok_or(CommandError::fixed("ERR LIMIT can't be negative"))?
        }
        _ => return Err(CommandError::SYNTAX),
    };
    let len = combine(db, &db.args[2..end], Operation::Intersection)?.len();
    Ok(Reply::Int(if limit == 0 { len } else { len.min(limit) } as i64))
}

/// `SINTER key [key …]`
pub fn sinter(db: &mut Db<'_>) -> CommandResult {
    show(db, Operation::Intersection)
}

/// `SUNION key [key …]`
pub fn sunion(db: &mut Db<'_>) -> CommandResult {
    show(db, Operation::Union)
}

/// `SDIFF key [key …]`
pub fn sdiff(db: &mut Db<'_>) -> CommandResult {
    show(db, Operation::Difference)
}

/// `SINTERSTORE destination key [key …]`
pub fn sinterstore(db: &mut Db<'_>) -> CommandResult {
    store(db, Operation::Intersection)
}

/// `SUNIONSTORE destination key [key …]`
pub fn sunionstore(db: &mut Db<'_>) -> CommandResult {
    store(db, Operation::Union)
}

/// `SDIFFSTORE destination key [key …]`
pub fn sdiffstore(db: &mut Db<'_>) -> CommandResult {
    store(db, Operation::Difference)
}
