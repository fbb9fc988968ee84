//! Set commands.

use std::collections::BTreeSet;

use crate::commands::error::{self, CommandResult, integer};
use crate::commands::{CommandError, Db, EventClass};
use crate::keys::keyspace::{Key, Value};
use crate::keys::value::Set;
use crate::resp3::Reply;

accessors!(Set, Set);

/// Implements `SADD key member [member …]`.
pub fn sadd(db: &mut Db<'_>) -> CommandResult {
    let (key, members) = (db.key(1), &db.args[2..]);
    let set = write_or_create(db, key)?;
    let added = members.iter().filter(|member| set.insert(member)).count();
    db.edited(key, EventClass::SET, "sadd", added);
    Ok(Reply::Int(added as i64))
}

/// Implements `SREM key member [member …]`.
pub fn srem(db: &mut Db<'_>) -> CommandResult {
    let (key, members) = (db.key(1), &db.args[2..]);
    let set = write(db, key)?;
    let removed = set.map_or(0, |set| members.iter().filter(|member| set.remove(member)).count());
    db.edited(key, EventClass::SET, "srem", removed);
    Ok(Reply::Int(removed as i64))
}

/// Earlier releases signal the destination to WATCH even if it already had the member.
const SMOVE_SKIPS_UNCHANGED_TARGET: crate::rules::Since = crate::rules::Since::redis(7, 0);

/// Implements `SMOVE source destination member`.
pub fn smove(db: &mut Db<'_>) -> CommandResult {
    let (source, target, member) = (db.key(1), db.key(2), db.arg(3));
    db.expire_if_needed(source);
    db.expire_if_needed(target);
    if !db.exists(source) {
        return Ok(Reply::Int(0));
    }
    let found = write(db, source)?.is_some_and(|set| set.contains(member));
    write(db, target)?;
    if *source == *target || !found {
        return Ok(Reply::Int(i64::from(found)));
    }
    if let Some(set) = write(db, source)? {
        set.remove(member);
    }
    db.edited(source, EventClass::SET, "srem", 1);
    let added = write_or_create(db, target)?.insert(member);
    db.edited(target, EventClass::SET, "sadd", usize::from(added));
    if !SMOVE_SKIPS_UNCHANGED_TARGET.is_in(db.release) {
        db.touch(&target);
    }
    Ok(Reply::Int(1))
}

/// Implements `SISMEMBER key member`.
pub fn sismember(db: &mut Db<'_>) -> CommandResult {
    let (key, member) = (db.key(1), db.arg(2));
    Ok(Reply::Int(i64::from(read(db, key)?.is_some_and(|set| set.contains(member)))))
}

/// Implements `SMISMEMBER key member [member …]`.
pub fn smismember(db: &mut Db<'_>) -> CommandResult {
    let (key, members) = (db.key(1), &db.args[2..]);
    let set = read(db, key)?;
    let found = |member: &Vec<u8>| set.is_some_and(|set| set.contains(member));
    Ok(Reply::Array(members.iter().map(|member| Reply::Int(i64::from(found(member)))).collect()))
}

pub fn scard(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    Ok(Reply::Int(read(db, key)?.map_or(0, Set::len) as i64))
}

pub fn smembers(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    Ok(Reply::Set(bulks(read(db, key)?.map(Set::members).unwrap_or_default())))
}

fn bulks(members: impl IntoIterator<Item = Vec<u8>>) -> Vec<Reply> {
    members.into_iter().map(Reply::Bulk).collect()
}

/// Picks up to `count` distinct members at random.
fn sample(db: &mut Db<'_>, mut members: Vec<Vec<u8>>, count: usize) -> Vec<Vec<u8>> {
    let count = count.min(members.len());
    for at in 0..count {
        let left = (members.len() - at) as u32;
        let drawn = at + db.server.rng().below(left) as usize;
        members.swap(at, drawn);
    }
    members.truncate(count);
    members
}

/// Implements `SPOP key [count]`.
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
    let mut popped = sample(db, members, count.unwrap_or(1));
    if let Some(set) = write(db, key)? {
        for member in &popped {
            set.remove(member);
        }
    }
    db.edited(key, EventClass::SET, "spop", popped.len());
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

/// Implements `SRANDMEMBER key [count]`. A negative count allows duplicates.
pub fn srandmember(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let count = match db.args {
        [_, _] => None,
        [_, _, count] => Some(integer(count)?),
        _ => return Err(CommandError::SYNTAX),
    };
    let members = read(db, key)?.map(Set::members).unwrap_or_default();
    Ok(match count {
        None => sample(db, members, 1).pop().map_or(Reply::Nil, Reply::Bulk),
        Some(count @ 0..) => Reply::Array(bulks(sample(db, members, count as usize))),
        Some(_) if members.is_empty() => Reply::Array(Vec::new()),
        // Negating this count overflows, which trips an assertion in Redis.
        Some(i64::MIN) => {
            db.server.fail_assertion("length >= 0", "networking.c:739");
            Reply::Nil
        }
        Some(count) => {
            let longest = members.iter().map(Vec::len).max().unwrap_or(0);
            db.check_elements(count.unsigned_abs(), longest)?;
            let len = members.len() as u32;
            let rng = db.server.rng();
            let drawn = (0..count.unsigned_abs()).map(|_| rng.below(len) as usize);
            Reply::Array(bulks(drawn.map(|at| members[at].clone())))
        }
    })
}

/// A set operation on sets or sorted sets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SetOperation {
    Intersection,
    Union,
    /// The members of the first set that are in none of the others.
    Difference,
}

/// Applies a set operation to the sets stored at `keys`.
fn combine(
    db: &mut Db<'_>,
    keys: &[Vec<u8>],
    operation: SetOperation,
) -> Result<Set, CommandError> {
    let mut result: Option<BTreeSet<Vec<u8>>> = None;
    for key in keys {
        let set = read(db, key.into())?;
        if set.is_none() && operation == SetOperation::Intersection {
            // Like Redis, return early without type-checking the remaining keys.
            return Ok(Set::default());
        }
        let members: BTreeSet<Vec<u8>> =
            set.map(Set::members).unwrap_or_default().into_iter().collect();
        result = Some(match (result, operation) {
            (None, _) => members,
            (Some(before), SetOperation::Intersection) => &before & &members,
            (Some(before), SetOperation::Union) => &before | &members,
            (Some(before), SetOperation::Difference) => &before - &members,
        });
    }
    let mut set = Set::default();
    for member in result.unwrap_or_default() {
        set.insert(&member);
    }
    Ok(set)
}

/// Implements `SINTER|SUNION|SDIFF key [key …]`.
pub fn combine_and_reply(db: &mut Db<'_>, operation: SetOperation) -> CommandResult {
    Ok(Reply::Set(bulks(combine(db, &db.args[1..], operation)?.members())))
}

/// Implements `SINTERSTORE|SUNIONSTORE|SDIFFSTORE destination key [key …]`.
pub fn combine_and_store(db: &mut Db<'_>, operation: SetOperation) -> CommandResult {
    let target = db.key(1);
    let set = combine(db, &db.args[2..], operation)?;
    db.store(target, set.len(), Value::Set(set))
}

/// Implements `SINTERCARD numkeys key [key …] [LIMIT limit]`.
pub fn sintercard(db: &mut Db<'_>) -> CommandResult {
    let keys = error::counted(db.arg(1))?;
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
    let len = combine(db, &db.args[2..end], SetOperation::Intersection)?.len();
    Ok(Reply::Int(if limit == 0 { len } else { len.min(limit) } as i64))
}
