//! Hash field expiry, as implemented in Redis 7.4 and Valkey 9.0.

mod parse;

use std::collections::BTreeSet;

use crate::commands::key::ExpireOptions;
use crate::commands::{CommandError, CommandResult, Db, EventClass, TimeUnit, hash};
use crate::keys::value::Hash;
use parse::FieldTtl;
use sim_core::resp3::Reply;
use sim_core::{ByRelease, Millis, Release, Since, args};

/// Valkey treats a deadline in the past as an expiry, while Redis treats it as a deletion.
const PAST_DEADLINE_EXPIRES_FIELDS: Since = Since::VALKEY;
/// In Valkey, HGETEX counts a missing key as a miss.
const HGETEX_IS_A_READ: Since = Since::VALKEY;
/// Redis replicates HGETDEL as HDEL, while Valkey sends the command itself.
const HGETDEL_PROPAGATES_HDEL: Since = Since::REDIS;
/// Redis checks the type of the key before it parses the arguments.
const CHECKS_TYPE_FIRST: Since = Since::REDIS;
/// The number of milliseconds to add before truncating a time to seconds. Redis rounds up, while
/// Valkey rounds to the nearest second.
const TTL_ROUNDING_MS: ByRelease<i64> = ByRelease(999, &[(Since::VALKEY, 500)]);

/// The replies for a single field.
const MISSING_FIELD: i64 = -2;
const NO_TTL: i64 = -1;
const CONDITION_FAILED: i64 = 0;
const UPDATED: i64 = 1;
const DELETED: i64 = 2;

/// Returns the class of the `hexpired` event.
#[must_use]
pub fn expiry_class(release: Release) -> EventClass {
    if PAST_DEADLINE_EXPIRES_FIELDS.is_in(release) { EventClass::EXPIRED } else { EventClass::HASH }
}

/// Fails if the release reports a wrong type before invalid arguments, and the key is not a hash.
fn check_type(db: &mut Db<'_>) -> Result<(), CommandError> {
    if CHECKS_TYPE_FIRST.is_in(db.release) {
        hash::write(db, db.key(1))?;
    }
    Ok(())
}

/// Returns true if fields with this TTL have to be deleted at once. A replica waits for the
/// master's HDEL instead.
fn expires_immediately(db: &Db<'_>, lifetime: FieldTtl) -> bool {
    lifetime.deadline().is_some_and(|deadline| deadline <= db.now) && !db.server.is_from_master()
}

/// Implements `HEXPIRE|HPEXPIRE|HEXPIREAT|HPEXPIREAT key time [NX|XX|GT|LT] FIELDS count field …`.
pub fn expire(db: &mut Db<'_>, time: TimeUnit) -> CommandResult {
    check_type(db)?;
    let (deadline, condition, fields) = parse::parse_hexpire(db, time)?;
    let results = set_field_ttls(db, fields, FieldTtl::ExpireAt(deadline), condition)?;
    Ok(Reply::Array(results.into_iter().map(Reply::Int).collect()))
}

/// Changes the TTL of the fields that exist and meet `condition`, or deletes them if the deadline
/// has passed. Reports and propagates the change, and returns the result for each field.
fn set_field_ttls(
    db: &mut Db<'_>,
    fields: &[Vec<u8>],
    lifetime: FieldTtl,
    condition: ExpireOptions,
) -> Result<Vec<i64>, CommandError> {
    let key = db.key(1);
    let new_deadline = lifetime.deadline();
    let is_expired = expires_immediately(db, lifetime);
    let Some(hash) = hash::write(db, key)? else { return Ok(vec![MISSING_FIELD; fields.len()]) };

    let mut results = Vec::with_capacity(fields.len());
    let mut changed = Vec::new();
    for field in fields {
        let old_deadline = hash.deadline(field);
        let result = if !hash.fields.contains_key(field) {
            MISSING_FIELD
        } else if old_deadline.is_none() && new_deadline.is_none() {
            NO_TTL
        } else if new_deadline.is_some_and(|deadline| !condition.allow(old_deadline, deadline)) {
            CONDITION_FAILED
        } else if is_expired {
            hash.remove(field);
            changed.push(field);
            DELETED
        } else {
            hash.set_deadline(field, new_deadline);
            changed.push(field);
            UPDATED
        };
        results.push(result);
    }

    if is_expired {
        let counts_as_expiry = PAST_DEADLINE_EXPIRES_FIELDS.is_in(db.release);
        report_deletion(db, &changed, counts_as_expiry);
    } else if !changed.is_empty() {
        db.keys_mut().note_field_deadline(key);
        report_ttl_change(db, &changed, new_deadline);
    }
    Ok(results)
}

/// Reports and propagates the new deadline of fields, or the removal of their TTL.
fn report_ttl_change(db: &mut Db<'_>, fields: &[&Vec<u8>], deadline: Option<Millis>) {
    let key = db.key(1);
    let event = if deadline.is_some() { "hexpire" } else { "hpersist" };
    db.record_changes(&key, fields.len());
    db.notify_fields(event, &key, fields.iter().copied());

    let mut command = match deadline {
        Some(deadline) => args([b"HPEXPIREAT", key.bytes, deadline.0.to_string().as_bytes()]),
        None => args([b"HPERSIST", key.bytes]),
    };
    command.extend(args(["FIELDS", &fields.len().to_string()]));
    db.propagate_instead(command.iter().chain(fields.iter().copied()));
}

/// Reports and propagates the deletion of fields, and deletes the key if the hash is now empty.
fn report_deletion(db: &mut Db<'_>, fields: &[&Vec<u8>], have_expired: bool) {
    if fields.is_empty() {
        return;
    }

    let key = db.key(1);
    if have_expired {
        db.notify(expiry_class(db.release), "hexpired", &key);
    } else {
        db.notify_fields("hdel", &key, fields.iter().copied());
    }

    if let Ok(Some(hash)) = hash::write(db, key)
        && hash.fields.is_empty()
    {
        db.delete(key);
    }

    db.record_changes(&key, fields.len());
    if db.name != "hgetdel" || HGETDEL_PROPAGATES_HDEL.is_in(db.release) {
        db.propagate_instead(args([b"HDEL", key.bytes]).iter().chain(fields.iter().copied()));
    }
}

fn has_field(hash: Option<&Hash>, field: &[u8]) -> bool {
    hash.is_some_and(|hash| hash.fields.contains_key(field))
}

/// Implements `HTTL|HPTTL|HEXPIRETIME|HPEXPIRETIME key FIELDS count field …`.
pub fn ttl(db: &mut Db<'_>, unit: TimeUnit) -> CommandResult {
    let origin = unit.origin(db.now);
    let replies_in_millis = unit.millis == 1;
    let rounding = if replies_in_millis { 0 } else { TTL_ROUNDING_MS.get(db.release) };

    let fields = match parse::fields(db, CommandError::SYNTAX) {
        Ok(fields) => fields,
        Err(error) => {
            // In Redis, a wrong type takes precedence over invalid arguments.
            if CHECKS_TYPE_FIRST.is_in(db.release) {
                hash::read(db, db.key(1))?;
            }
            return Err(error);
        }
    };
    let Some(hash) = hash::read(db, db.key(1))? else {
        return Ok(Reply::Array(vec![Reply::Int(MISSING_FIELD); fields.len()]));
    };

    let mut replies = Vec::with_capacity(fields.len());
    for field in fields {
        let result = if !hash.fields.contains_key(field) {
            MISSING_FIELD
        } else if let Some(deadline) = hash.deadline(field) {
            (deadline - origin).0.saturating_add(rounding) / unit.millis
        } else {
            NO_TTL
        };
        replies.push(Reply::Int(result));
    }
    Ok(Reply::Array(replies))
}

/// Implements `HPERSIST key FIELDS count field …`.
pub fn hpersist(db: &mut Db<'_>) -> CommandResult {
    check_type(db)?;
    let fields = parse::fields(db, parse::VALKEY_BAD_NUMFIELDS)?;
    let results = set_field_ttls(db, fields, FieldTtl::Persist, ExpireOptions::default())?;
    Ok(Reply::Array(results.into_iter().map(Reply::Int).collect()))
}

/// Replies with the values of `fields`. If they are about to be deleted, a repeated field has a
/// value only the first time.
fn values(db: &mut Db<'_>, fields: &[Vec<u8>], deletes: bool) -> CommandResult {
    let is_read = db.name == "hgetex" && HGETEX_IS_A_READ.is_in(db.release);
    if !is_read && !db.exists(db.key(1)) {
        return Ok(Reply::Array(vec![Reply::Nil; fields.len()]));
    }

    let mut reply = hash::values(db, fields)?;
    if deletes && let Reply::Array(values) = &mut reply {
        let mut seen = BTreeSet::new();
        for (field, value) in fields.iter().zip(values) {
            let is_first = seen.insert(field);
            if !is_first {
                *value = Reply::Nil;
            }
        }
    }
    Ok(reply)
}

/// Implements `HGETDEL key FIELDS count field …`.
pub fn hgetdel(db: &mut Db<'_>) -> CommandResult {
    check_type(db)?;
    let fields = parse::fields(db, parse::VALKEY_BAD_NUMFIELDS)?;
    let values = values(db, fields, true)?;
    if let Some(hash) = hash::write(db, db.key(1))? {
        let removed = hash::remove_fields(hash, fields);
        report_deletion(db, &removed, false);
    }
    Ok(values)
}

/// Implements `HGETEX key [EX … | PX … | EXAT … | PXAT … | PERSIST] FIELDS count field …`.
pub fn hgetex(db: &mut Db<'_>) -> CommandResult {
    check_type(db)?;
    let (lifetime, fields) = parse::get(db)?;
    let values = values(db, fields, expires_immediately(db, lifetime))?;
    if lifetime != FieldTtl::Keep {
        set_field_ttls(db, fields, lifetime, ExpireOptions::default())?;
    }
    Ok(values)
}

/// Implements `HSETEX key [option …] FIELDS count field value …`. Replies with 0 if a condition
/// fails, and with 1 otherwise.
pub fn hsetex(db: &mut Db<'_>) -> CommandResult {
    let (options, pairs) = parse::parse_hsetex(db)?;
    let key = db.key(1);
    let fields = pairs.iter().step_by(2);
    let is_expired = expires_immediately(db, options.ttl);
    let hash = hash::write(db, key)?;
    let hash = hash.as_deref();

    // NX and XX apply to the key, and FNX and FXX to every field.
    if let Some(condition) = options.key_condition
        && !condition.allows(hash.is_some())
    {
        return Ok(Reply::Int(0));
    }
    if let Some(condition) = options.field_condition
        && !fields.clone().all(|field| condition.allows(has_field(hash, field)))
    {
        return Ok(Reply::Int(0));
    }

    if is_expired {
        // Valkey does not store new fields whose deadline has passed, but publishes their events.
        let overwrites = fields.clone().any(|field| has_field(hash, field));
        if !overwrites && PAST_DEADLINE_EXPIRES_FIELDS.is_in(db.release) {
            return report_expired_new_fields(db);
        }
        return set_expired_fields(db, pairs);
    }

    // Setting a field clears its TTL, so KEEPTTL has to read the deadlines first.
    let deadlines = match (options.ttl, hash) {
        (FieldTtl::Keep, Some(hash)) => fields.clone().map(|field| hash.deadline(field)).collect(),
        _ => vec![options.ttl.deadline(); fields.len()],
    };
    set_fields(db, pairs, &deadlines)?;

    if let Some(deadline) = options.ttl.deadline() {
        db.notify_fields("hexpire", &key, fields);
        propagate_hsetex(db, pairs, deadline);
    }
    Ok(Reply::Int(1))
}

/// Sets fields, and gives each the corresponding deadline.
fn set_fields(
    db: &mut Db<'_>,
    pairs: &[Vec<u8>],
    deadlines: &[Option<Millis>],
) -> Result<(), CommandError> {
    let key = db.key(1);
    let fields = pairs.iter().step_by(2);
    hash::put(db, key, pairs)?;
    db.notify_fields("hset", &key, fields.clone());

    if let Some(hash) = hash::write(db, key)? {
        for (field, deadline) in fields.zip(deadlines) {
            hash.set_deadline(field, *deadline);
        }
        db.keys_mut().note_field_deadline(key);
    }
    Ok(())
}

/// Propagates HSETEX with an absolute deadline and without conditions.
pub(super) fn propagate_hsetex(db: &mut Db<'_>, pairs: &[Vec<u8>], deadline: Millis) {
    let deadline = deadline.0.to_string();
    let count = (pairs.len() / 2).to_string();
    let prefix = [b"HSETEX", db.arg(1), b"PXAT", deadline.as_bytes(), b"FIELDS", count.as_bytes()];
    db.propagate_instead(args(prefix).iter().chain(pairs));
}

/// Sets fields whose deadline has passed and deletes them again, so that both steps are reported.
fn set_expired_fields(db: &mut Db<'_>, pairs: &[Vec<u8>]) -> CommandResult {
    let key = db.key(1);
    let fields: Vec<&Vec<u8>> = pairs.iter().step_by(2).collect();
    let reports_expiry = PAST_DEADLINE_EXPIRES_FIELDS.is_in(db.release);

    hash::put(db, key, pairs)?;
    db.notify_fields("hset", &key, fields.iter().copied());
    if reports_expiry {
        db.notify_fields("hexpire", &key, fields.iter().copied());
    }

    if let Some(hash) = hash::write(db, key)? {
        for field in &fields {
            hash.remove(field);
        }
    }
    report_deletion(db, &fields, reports_expiry);
    Ok(Reply::Int(1))
}

/// Reports new fields that Valkey does not store because their deadline has passed. The key does
/// not count as modified.
fn report_expired_new_fields(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let is_missing = !db.exists(key);
    if is_missing {
        db.notify_created(&key);
    }
    db.notify(EventClass::HASH, "hset", &key);
    db.notify(EventClass::HASH, "hexpire", &key);
    db.notify(EventClass::EXPIRED, "hexpired", &key);
    if is_missing {
        db.notify(EventClass::GENERIC, "del", &key);
    }
    Ok(Reply::Int(1))
}
