//! SET and its variants, and GETEX.

use crate::commands::db::QUOTES_COMMAND_NAME;
use crate::commands::key::PROPAGATES_ABSOLUTE_TTL;
use crate::commands::string::options::{Expiry, SetCondition, SetOptions, StringCommand};
use crate::commands::string::{bulk_or_nil, read, write};
use crate::commands::{CommandError, CommandResult, Db, EventClass, TimeUnit};
use crate::keys::keyspace::Key;
use sim_core::resp3::Reply;
use sim_core::text::number;
use sim_core::{ByRelease, Millis, Since};

/// Since Redis 7.0, SET with GET replies with the old value even if its condition fails.
const GET_PRECEDES_CONDITION: Since = Since::redis(7, 0);
/// Earlier releases store a key whose deadline has passed, and expire it later.
const SKIPS_EXPIRED_VALUE: Since = Since::redis(8, 8).and_valkey(8, 0);
/// Since Redis 7.2, SET with PXAT is propagated as it was received.
const PXAT_KEEPS_OPTIONS: Since = Since::redis(7, 2);
const GETEX_CHECKS_TTL_FIRST: Since = Since::valkey(9, 1);
const MSETEX_REPORTS_EXPIRE_FIRST: Since = Since::REDIS;
/// The errors of MSETEX for an invalid `numkeys`, and for too few pairs.
const MSETEX_ERRORS: ByRelease<[&str; 2]> = ByRelease(
    ["ERR invalid numkeys value", "ERR wrong number of key-value pairs"],
    &[(Since::VALKEY, ["ERR invalid numkeys value or out of range", "ERR syntax error"])],
);

/// Returns true if the condition in `options` allows `key` to be set.
fn may_set(db: &mut Db<'_>, key: Key<'_>, options: &SetOptions<'_>) -> Result<bool, CommandError> {
    match options.condition {
        None => Ok(true),
        Some(SetCondition::Absent) => Ok(!db.exists(key)),
        Some(SetCondition::Present) => Ok(db.exists(key)),
        Some(SetCondition::Value(comparison)) => {
            comparison.is_satisfied(write(db, key)?.map(|value| &value[..]), options.operand)
        }
    }
}

/// Sets a key to a string, and keeps its TTL if `expiry` is KEEPTTL.
fn replace(db: &mut Db<'_>, key: Key<'_>, value: &[u8], expiry: Expiry) {
    let kept = if expiry == Expiry::KeepTtl && db.exists(key) { db.deadline_of(key) } else { None };
    db.replace_string(key, value);
    if kept.is_some() {
        db.keys_mut().set_expiry(key, kept);
    }
}

/// Implements `SET key value [condition] [GET] [EX s|PX ms|EXAT s|PXAT ms|KEEPTTL]`.
pub fn set(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let value = db.arg(2);

    // Fast path for a SET without options.
    if db.args.len() == 3 {
        db.put_string(key, value);
        return Ok(Reply::ok());
    }

    let options = SetOptions::parse(db, 3, StringCommand::Set)?;
    let deadline = options.expiry.deadline(db)?;

    let mut old_value = None;
    if options.get {
        // Redis 6.2 does not return the old value if the condition fails.
        if !GET_PRECEDES_CONDITION.is_in(db.release) && !may_set(db, key, &options)? {
            return Ok(Reply::Nil);
        }
        old_value = Some(bulk_or_nil(read(db, key)?));
    }
    if !may_set(db, key, &options)? {
        return Ok(old_value.unwrap_or(Reply::Nil));
    }

    if let Some(deadline) = deadline {
        set_with_deadline(db, key, value, &options, deadline);
    } else {
        replace(db, key, value, options.expiry);
        db.notify(EventClass::STRING, "set", &key);
        rewrite_for_replicas(db, &options);
    }
    Ok(old_value.unwrap_or_else(Reply::ok))
}

/// Removes GET from a SET without a deadline before it is propagated. The condition is kept. Like a
/// real server, this also removes the operand of a comparison if that is the word `get`.
fn rewrite_for_replicas(db: &mut Db<'_>, options: &SetOptions<'_>) {
    if options.get {
        let (command, option_args) = db.args.split_at(3);
        let without_get = option_args.iter().filter(|word| !word.eq_ignore_ascii_case(b"get"));
        db.propagate_instead(command.iter().chain(without_get));
    }
}

/// Sets a key with a TTL, and propagates the TTL in milliseconds. Before Redis 7, relative TTLs are
/// propagated as is, so a replica only starts the countdown when it receives the command.
fn set_with_deadline(
    db: &mut Db<'_>,
    key: Key<'_>,
    value: &[u8],
    options: &SetOptions<'_>,
    deadline: Millis,
) {
    if SKIPS_EXPIRED_VALUE.is_in(db.release) && db.is_already_expired(deadline) {
        db.expire_if_needed(key);
        db.expire_now(key);
        return;
    }

    db.put_string(key, value);
    db.expire_at(key, deadline);

    // Only the options for which an older replica skips the command are kept in the model.
    let has_pxat = matches!(options.expiry, Expiry::At { unit: TimeUnit::PXAT, .. });
    if has_pxat && options.are_newer_than_redis_6() && PXAT_KEEPS_OPTIONS.is_in(db.release) {
        return;
    }

    let is_absolute = options.expiry.is_absolute() || PROPAGATES_ABSOLUTE_TTL.is_in(db.release);
    let (keyword, number) =
        if is_absolute { ("PXAT", deadline) } else { ("PX", deadline - db.now) };
    let number = number.to_string();
    db.propagate_instead([b"SET", key.bytes, value, keyword.as_bytes(), number.as_bytes()]);
}

/// Implements `SETNX key value`.
pub fn setnx(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    if db.exists(key) {
        return Ok(Reply::Int(0));
    }
    db.put_string(key, db.arg(2));
    Ok(Reply::Int(1))
}

/// Implements `SETEX|PSETEX key time value`.
pub fn set_with_expiry(db: &mut Db<'_>, unit: TimeUnit) -> CommandResult {
    let expiry = Expiry::At { time_index: 2, unit };
    if let Some(deadline) = expiry.deadline(db)? {
        let options = SetOptions { expiry, ..SetOptions::default() };
        set_with_deadline(db, db.key(1), db.arg(3), &options, deadline);
    }
    Ok(Reply::ok())
}

/// Implements `GETSET key value`.
pub fn getset(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let reply = bulk_or_nil(read(db, key)?);
    db.put_string(key, db.arg(2));
    db.propagate_instead([b"SET", key.bytes, db.arg(2)]);
    Ok(reply)
}

/// Implements `GETEX key [EX s|PX ms|EXAT s|PXAT ms|PERSIST]`.
pub fn getex(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let expiry = SetOptions::parse(db, 2, StringCommand::GetEx)?.expiry;

    // Some releases reject an invalid TTL even if the key is missing.
    if GETEX_CHECKS_TTL_FIRST.is_in(db.release) {
        expiry.deadline(db)?;
    }
    let Some(bytes) = read(db, key)? else { return Ok(Reply::Nil) };
    let reply = Reply::bulk(bytes);

    match expiry.deadline(db)? {
        Some(deadline) if db.is_already_expired(deadline) => db.expire_now(key),
        Some(deadline) => {
            db.expire_at(key, deadline);
            db.record_change(&key);
            let is_absolute = expiry.is_absolute() || PROPAGATES_ABSOLUTE_TTL.is_in(db.release);
            let (command, number) =
                if is_absolute { ("PEXPIREAT", deadline) } else { ("PEXPIRE", deadline - db.now) };
            db.propagate_instead([command.as_bytes(), key.bytes, number.to_string().as_bytes()]);
        }
        None if expiry == Expiry::Persist => {
            let had_ttl = db.keys_mut().set_expiry(key, None).is_some();
            if had_ttl {
                db.notify_modified(&key, EventClass::GENERIC, "persist");
                db.propagate_instead([b"PERSIST", key.bytes]);
            }
        }
        None => {}
    }
    Ok(reply)
}

/// Returns the key-value arguments of MSET or MSETNX, checking that they come in pairs.
fn pairs<'a>(db: &Db<'a>) -> Result<&'a [Vec<u8>], CommandError> {
    let pairs = &db.args[1..];
    if pairs.len().is_multiple_of(2) {
        Ok(pairs)
    } else if QUOTES_COMMAND_NAME.is_in(db.release) {
        Err(CommandError::wrong_arity(db.name))
    } else {
        Err(CommandError::from_static("ERR wrong number of arguments for MSET"))
    }
}

/// Implements `MSET key value [key value …]`.
pub fn mset(db: &mut Db<'_>) -> CommandResult {
    for [key, value] in pairs(db)?.as_chunks().0 {
        db.put_string(key, value);
    }
    Ok(Reply::ok())
}

/// Implements `MSETNX key value [key value …]`.
pub fn msetnx(db: &mut Db<'_>) -> CommandResult {
    if pairs(db)?.as_chunks().0.iter().any(|[key, _]| db.exists(key)) {
        return Ok(Reply::Int(0));
    }
    mset(db)?;
    Ok(Reply::Int(1))
}

/// Implements `MSETEX numkeys key value [key value …] [NX|XX] [EX s|PX ms|EXAT s|PXAT ms|KEEPTTL]`.
pub fn msetex(db: &mut Db<'_>) -> CommandResult {
    let pairs = counted_pairs(db)?;
    let first_option = 2 + 2 * pairs.len();
    let options = SetOptions::parse(db, first_option, StringCommand::MsetEx)?;
    let deadline = options.expiry.deadline(db)?;

    // Nothing is set unless every key meets the condition.
    for [key, _] in pairs {
        if !may_set(db, Key::from(key), &options)? {
            return Ok(Reply::Int(0));
        }
    }

    // Redis and Valkey publish the `set` and `expire` events in opposite orders.
    let reports_expire_first = MSETEX_REPORTS_EXPIRE_FIRST.is_in(db.release);
    for [key, value] in pairs {
        let key = Key::from(key);
        replace(db, key, value, options.expiry);
        if !reports_expire_first {
            db.notify(EventClass::STRING, "set", &key);
        }
        if let Some(deadline) = deadline {
            db.expire_at(key, deadline);
        }
        if reports_expire_first {
            db.notify(EventClass::STRING, "set", &key);
        }
    }

    if let Some(deadline) = deadline {
        // Replicas receive the absolute deadline, so that replication lag does not extend the TTL.
        let ttl = [b"PXAT".to_vec(), deadline.to_string().into_bytes()];
        db.propagate_instead(db.args[..first_option].iter().chain(&ttl));
    }
    Ok(Reply::Int(1))
}

/// Parses the `numkeys key value [key value …]` arguments of MSETEX.
fn counted_pairs<'a>(db: &Db<'a>) -> Result<&'a [[Vec<u8>; 2]], CommandError> {
    let [invalid_count, too_few] = MSETEX_ERRORS.get(db.release).map(CommandError::from_static);
    let count = match number::parse(db.arg(1)) {
        Some(count) if (1..=i32::MAX.into()).contains(&count) => count as usize,
        _ => return Err(invalid_count),
    };

    let (pairs, _) = db.args[2..].as_chunks();
    pairs.get(..count).ok_or(too_few)
}
