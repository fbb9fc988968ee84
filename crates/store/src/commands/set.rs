//! Set commands.

use crate::commands::error::{self, CommandResult, parse_integer};
use crate::commands::random_member::SampleArgs;
use crate::commands::{CommandError, Db, EventClass};
use crate::keys::footprint::Footprint;
use crate::keys::keyspace::{Key, Value};
use crate::keys::value::Set;
use sim_core::Since;
use sim_core::resp3::Reply;

/// Redis 6.2.3 crashes on an SRANDMEMBER count that cannot be negated.
const CHECKS_SAMPLE_COUNT: Since = Since::redis(7, 0).and_redis_6_2(11);
/// In Redis 6.2.3, an intersection ends at the first missing key, without checking later types.
const INTERSECTION_CHECKS_ALL_TYPES: Since = Since::redis(7, 0).and_redis_6_2(5);

/// The cost to a script of searching for a member, relative to the cost of copying it.
pub(super) const LOOKUP_COST: u64 = 8;

accessors!(Set, Set);

/// Implements `SADD key member [member …]`.
pub fn sadd(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let members = &db.args[2..];
    let set = write_or_create(db, key)?;

    let mut added = 0;
    for member in members {
        added += usize::from(set.insert(member));
    }
    db.notify_collection_modified(key, EventClass::SET, "sadd", added);
    Ok(Reply::Int(added as i64))
}

/// Implements `SREM key member [member …]`.
pub fn srem(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let members = &db.args[2..];
    let Some(set) = write(db, key)? else { return Ok(Reply::Int(0)) };

    let mut removed = 0;
    for member in members {
        removed += usize::from(set.remove(member));
    }
    db.notify_collection_modified(key, EventClass::SET, "srem", removed);
    Ok(Reply::Int(removed as i64))
}

/// Earlier releases signal the destination to WATCH even if it already had the member.
const SMOVE_SKIPS_UNCHANGED_TARGET: Since = Since::redis(7, 0).and_redis_6_2(5);

/// Implements `SMOVE source destination member`.
pub fn smove(db: &mut Db<'_>) -> CommandResult {
    let source = db.key(1);
    let target = db.key(2);
    let member = db.arg(3);

    db.expire_if_needed(source);
    db.expire_if_needed(target);
    if !db.exists(source) {
        return Ok(Reply::Int(0));
    }

    // Both keys are checked for their type, even if there is nothing to move.
    let is_member = write(db, source)?.is_some_and(|set| set.contains(member));
    write(db, target)?;
    if *source == *target || !is_member {
        return Ok(Reply::Int(i64::from(is_member)));
    }

    if let Some(set) = write(db, source)? {
        set.remove(member);
    }
    db.notify_collection_modified(source, EventClass::SET, "srem", 1);

    let added = write_or_create(db, target)?.insert(member);
    db.notify_collection_modified(target, EventClass::SET, "sadd", usize::from(added));
    // Older releases signal the destination as modified even if it already had the member.
    if !SMOVE_SKIPS_UNCHANGED_TARGET.is_in(db.release) {
        db.touch(&target);
    }
    Ok(Reply::Int(1))
}

/// Implements `SISMEMBER key member`.
pub fn sismember(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let member = db.arg(2);
    Ok(Reply::Int(i64::from(read(db, key)?.is_some_and(|set| set.contains(member)))))
}

/// Implements `SMISMEMBER key member [member …]`.
pub fn smismember(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let members = &db.args[2..];
    let set = read(db, key)?;

    let replies = members.iter().map(|member| {
        let is_member = set.is_some_and(|set| set.contains(member));
        Reply::Int(i64::from(is_member))
    });
    Ok(Reply::Array(replies.collect()))
}

pub fn scard(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    Ok(Reply::Int(read(db, key)?.map_or(0, Set::len) as i64))
}

pub fn smembers(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let release = db.release;
    Ok(Reply::Set(bulk_replies(
        read(db, key)?.map(|set| set.members_for_release(release)).unwrap_or_default(),
    )))
}

fn bulk_replies(members: impl IntoIterator<Item = Vec<u8>>) -> Vec<Reply> {
    members.into_iter().map(Reply::Bulk).collect()
}

/// Returns the set at a key that the command has already looked up and type-checked.
fn stored_set<'d, 'k>(db: &'d Db<'_>, key: impl Into<Key<'k>>) -> Option<&'d Set> {
    match &db.keys().get(key)?.value {
        Value::Set(set) => Some(set),
        _ => None,
    }
}

/// Picks members at random from the set at the command's key. A negative count allows duplicates.
fn sample(db: &mut Db<'_>, count: i64) -> Result<Vec<Vec<u8>>, CommandError> {
    let key = db.key(1);
    let len = stored_set(db, key).map_or(0, Set::len);
    let indices = db.sample_indices(len, SampleArgs { count: Some(count), with_values: false })?;

    let mut members = Vec::new();
    let mut bytes = 0;
    for index in indices {
        let Some(member) = stored_set(db, key).and_then(|set| set.get_index(index)) else { break };
        let member = member.into_owned();
        bytes += member.footprint();
        db.server.check_buffer(bytes)?;
        members.push(member);
    }
    Ok(members)
}

/// Implements `SPOP key [count]`.
pub fn spop(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let count = match db.args {
        [_, _] => None,
        [_, _, count] => Some(error::count(count)?),
        _ => return Err(CommandError::SYNTAX),
    };

    let len = write(db, key)?.map_or(0, |set| set.len());
    let wanted = count.unwrap_or(1).min(len);
    // Each member is propagated as an SREM with its own copy of the key.
    db.check_elements(wanted as u64, key.len())?;

    let mut popped = sample(db, wanted as i64)?;
    if let Some(set) = write(db, key)? {
        for member in &popped {
            set.remove(member);
        }
    }
    db.notify_collection_modified(key, EventClass::SET, "spop", popped.len());

    // A replica would pick other members, so propagate the effect instead of the command.
    let popped_whole_set = count.is_some() && db.keys().get(key).is_none();
    if popped_whole_set {
        db.propagate_instead([b"DEL", key.bytes]);
    } else {
        for member in &popped {
            db.propagate_instead([b"SREM", key.bytes, member]);
        }
    }

    Ok(match count {
        Some(_) => Reply::Set(bulk_replies(popped)),
        None => popped.pop().map_or(Reply::Nil, Reply::Bulk),
    })
}

/// Implements `SRANDMEMBER key [count]`. A negative count allows duplicates.
pub fn srandmember(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let count = match db.args {
        [_, _] => None,
        [_, _, count] => Some(parse_integer(count)?),
        _ => return Err(CommandError::SYNTAX),
    };
    if count == Some(i64::MIN) && CHECKS_SAMPLE_COUNT.is_in(db.release) {
        return Err(CommandError::NOT_NEGATABLE);
    }

    if read(db, key)?.is_none() {
        return Ok(if count.is_some() { Reply::Array(Vec::new()) } else { Reply::Nil });
    }

    Ok(match count {
        None => sample(db, 1)?.pop().map_or(Reply::Nil, Reply::Bulk),
        // Releases without the check above crash, because this count cannot be negated.
        Some(i64::MIN) => {
            db.server.fail_assertion("length >= 0", "networking.c:739");
            Reply::Nil
        }
        Some(count) => Reply::Array(bulk_replies(sample(db, count)?)),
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

/// Looks up the inputs of a set operation and checks their types. Returns the keys that exist, or
/// none at all if a missing key makes the result empty.
fn inputs<'k>(
    db: &mut Db<'_>,
    keys: &'k [Vec<u8>],
    operation: SetOperation,
) -> Result<Vec<&'k Vec<u8>>, CommandError> {
    let stores_result = db.name.ends_with("store");
    let mut existing = Vec::new();
    let mut is_result_empty = false;

    for (index, key) in keys.iter().enumerate() {
        match db.read_source(key.into(), stores_result) {
            Some(Value::Set(_)) => existing.push(key),
            Some(_) => return Err(CommandError::WRONG_TYPE),
            None if operation == SetOperation::Intersection => {
                is_result_empty = true;
                if !INTERSECTION_CHECKS_ALL_TYPES.is_in(db.release) {
                    break;
                }
            }
            None if operation == SetOperation::Difference && index == 0 => is_result_empty = true,
            None => {}
        }
    }

    Ok(if is_result_empty { Vec::new() } else { existing })
}

/// Applies a set operation to the sets stored at `keys`. An intersection only visits the members of
/// the smallest set, and a difference those of the first.
fn combine(
    db: &mut Db<'_>,
    keys: &[Vec<u8>],
    operation: SetOperation,
) -> Result<Set, CommandError> {
    /// The number of copies of a member that exist at once: in a list, the result and the reply.
    const COPIES_PER_MEMBER: u64 = 3;

    // Each member of the visited sets is looked up in the probed sets.
    let mut keys = inputs(db, keys, operation)?;
    if operation == SetOperation::Intersection {
        move_smallest_to_front(db, &mut keys);
    }
    let visited_count =
        if operation == SetOperation::Union { keys.len() } else { keys.len().min(1) };
    let (visited, probed) = keys.split_at(visited_count);

    // Charge for the memory and the lookups before doing the work.
    let mut bytes = 0;
    for key in visited {
        bytes += COPIES_PER_MEMBER * db.keys().get(*key).map_or(0, Footprint::footprint);
    }
    db.server.check_buffer(bytes)?;
    db.server.charge_work(bytes.saturating_mul(LOOKUP_COST + probed.len() as u64));

    let probed: Vec<&Set> = probed.iter().filter_map(|key| stored_set(db, *key)).collect();
    let mut result = Set::default();
    for set in visited.iter().filter_map(|key| stored_set(db, *key)) {
        for member in set.members_for_release(db.release) {
            let is_in_result = match operation {
                SetOperation::Union => true,
                SetOperation::Intersection => probed.iter().all(|other| other.contains(&member)),
                SetOperation::Difference => !probed.iter().any(|other| other.contains(&member)),
            };
            if is_in_result {
                result.insert(&member);
            }
        }
    }
    Ok(result)
}

fn move_smallest_to_front(db: &Db<'_>, keys: &mut [&Vec<u8>]) {
    let smallest =
        (0..keys.len()).min_by_key(|&index| stored_set(db, keys[index]).map_or(0, Set::len));
    if let Some(smallest) = smallest {
        keys.swap(0, smallest);
    }
}

/// Implements `SINTER|SUNION|SDIFF key [key …]`.
pub fn combine_and_reply(db: &mut Db<'_>, operation: SetOperation) -> CommandResult {
    Ok(Reply::Set(bulk_replies(
        combine(db, &db.args[1..], operation)?.members_for_release(db.release),
    )))
}

/// Implements `SINTERSTORE|SUNIONSTORE|SDIFFSTORE destination key [key …]`.
pub fn combine_and_store(db: &mut Db<'_>, operation: SetOperation) -> CommandResult {
    let target = db.key(1);
    let set = combine(db, &db.args[2..], operation)?;
    db.store(target, set.len(), Value::Set(set))
}

/// Parses `numkeys key [key …]` at the start of the arguments, and returns the keys.
pub(super) fn counted_keys<'a>(db: &Db<'a>) -> Result<&'a [Vec<u8>], CommandError> {
    let count = error::parse_numkeys(db.arg(1))?;
    db.args[2..]
        .get(..count)
        .ok_or(CommandError::from_static("ERR Number of keys can't be greater than number of args"))
}

/// Implements `SINTERCARD numkeys key [key …] [LIMIT limit]`.
pub fn sintercard(db: &mut Db<'_>) -> CommandResult {
    let keys = counted_keys(db)?;
    let mut limit = usize::MAX;
    for option in db.args[2 + keys.len()..].chunks(2) {
        limit = match option {
            [name, value] if name.eq_ignore_ascii_case(b"limit") => {
                error::cardinality_limit(value)?
            }
            _ => return Err(CommandError::SYNTAX),
        };
    }

    let mut keys = inputs(db, keys, SetOperation::Intersection)?;
    move_smallest_to_front(db, &mut keys);
    let sets: Vec<&Set> = keys.iter().filter_map(|key| stored_set(db, *key)).collect();
    let Some((smallest, others)) = sets.split_first() else { return Ok(Reply::Int(0)) };

    let mut cardinality = 0;
    let mut visited_bytes = 0;
    for member in (0..smallest.len()).filter_map(|index| smallest.get_index(index)) {
        visited_bytes += member.footprint();
        if others.iter().all(|set| set.contains(&member)) {
            cardinality += 1;
            if cardinality == limit {
                break;
            }
        }
    }

    // Charge a calling script for the lookups.
    db.server.charge_work(visited_bytes.saturating_mul(LOOKUP_COST * keys.len() as u64));
    Ok(Reply::Int(cardinality as i64))
}
