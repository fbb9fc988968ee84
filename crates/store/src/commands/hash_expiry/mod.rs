//! Hash field expiry, as implemented in Redis 7.4 and Valkey 9.0.

mod parse;

use std::collections::BTreeSet;

use crate::commands::key::ExpireOptions;
use crate::commands::{CommandError, CommandResult, Db, EventClass, TimeUnit, hash};
use crate::resp::args;
use crate::resp3::Reply;
use crate::rules::version::Release;
use crate::rules::{ByRelease, Since};
use crate::time::Millis;
use parse::{Existence, FieldTtl, SetOptions};

/// Valkey treats a deadline in the past as an expiry, while Redis treats it as a deletion.
const PAST_DEADLINE_EXPIRES_FIELDS: Since = Since::VALKEY;
/// In Valkey, HGETEX counts a missing key as a miss.
const HGETEX_IS_A_READ: Since = Since::VALKEY;
/// Redis checks the type of the key before it parses the arguments.
const CHECKS_TYPE_FIRST: Since = Since::REDIS;
/// The number of milliseconds to add before truncating a time to seconds. Redis rounds up, while
/// Valkey rounds to the nearest second.
const ROUNDING: ByRelease<i64> = ByRelease(999, &[(Since::VALKEY, 500)]);

/// The replies for a single field.
const MISSING_FIELD: i64 = -2;
const NO_TTL: i64 = -1;
const CONDITION_FAILED: i64 = 0;
const UPDATED: i64 = 1;
const DELETED: i64 = 2;

/// Returns the class of the `hexpired` event.
#[must_use]
pub fn expiry_class(release: Release) -> EventClass {
    match PAST_DEADLINE_EXPIRES_FIELDS.is_in(release) {
        true => EventClass::EXPIRED,
        false => EventClass::HASH,
    }
}

/// Fails if the release reports a wrong type before invalid arguments, and the key is not a hash.
fn check_type(db: &mut Db<'_>) -> Result<(), CommandError> {
    match CHECKS_TYPE_FIRST.is_in(db.release) {
        true => hash::write(db, db.key(1)).map(drop),
        false => Ok(()),
    }
}

/// Returns true if fields with this TTL have to be deleted at once. A replica waits for the
/// master's HDEL instead.
fn is_over(db: &Db<'_>, lifetime: FieldTtl) -> bool {
    matches!(lifetime, FieldTtl::Until(at) if at <= db.now && !db.server.is_from_master())
}

/// Implements `HEXPIRE|HPEXPIRE|HEXPIREAT|HPEXPIREAT key time [NX|XX|GT|LT] FIELDS count field …`.
pub fn expire(db: &mut Db<'_>, time: TimeUnit) -> CommandResult {
    check_type(db)?;
    let (deadline, condition, fields) = parse::expire(db, time)?;
    let results = set_lifetime(db, fields, FieldTtl::Until(deadline), condition)?;
    Ok(Reply::Array(results.into_iter().map(Reply::Int).collect()))
}

/// Changes the TTL of the fields that exist and meet `condition`, or deletes them if the deadline
/// has passed. Reports and propagates the change, and returns the result for each field.
fn set_lifetime(
    db: &mut Db<'_>,
    fields: &[Vec<u8>],
    lifetime: FieldTtl,
    condition: ExpireOptions,
) -> Result<Vec<i64>, CommandError> {
    let (key, is_over) = (db.key(1), is_over(db, lifetime));
    let Some(hash) = hash::write(db, key)? else { return Ok(vec![MISSING_FIELD; fields.len()]) };
    let deadline = lifetime.deadline();
    let change = |field: &Vec<u8>| match (hash.deadline(field), deadline) {
        _ if !hash.fields.contains_key(field) => MISSING_FIELD,
        (None, None) => NO_TTL,
        (before, Some(at)) if !condition.allow(before, at) => CONDITION_FAILED,
        _ if is_over => {
            hash.remove(field);
            DELETED
        }
        _ => {
            hash.set_deadline(field, deadline);
            UPDATED
        }
    };
    let results: Vec<i64> = fields.iter().map(change).collect();
    let changed = fields.iter().zip(&results).filter(|(_, result)| **result >= UPDATED);
    let changed: Vec<&Vec<u8>> = changed.map(|(field, _)| field).collect();
    if is_over {
        report_deletion(db, &changed, PAST_DEADLINE_EXPIRES_FIELDS.is_in(db.release));
    } else if !changed.is_empty() {
        db.keys_mut().note_field_deadline(key);
        db.changed(&key, changed.len());
        let (event, mut words) = match deadline {
            Some(at) => ("hexpire", args([b"HPEXPIREAT", key.bytes, at.0.to_string().as_bytes()])),
            None => ("hpersist", args([b"HPERSIST", key.bytes])),
        };
        db.notify_fields(event, &key, changed.iter().copied());
        words.extend(args(["FIELDS", &changed.len().to_string()]));
        db.propagate_instead(words.iter().chain(changed));
    }
    Ok(results)
}

/// Reports and propagates the deletion of fields, and deletes the key if the hash is now empty.
fn report_deletion(db: &mut Db<'_>, fields: &[&Vec<u8>], have_expired: bool) {
    let key = db.key(1);
    if fields.is_empty() {
        return;
    }
    match have_expired {
        true => db.notify(expiry_class(db.release), "hexpired", &key),
        false => db.notify_fields("hdel", &key, fields.iter().copied()),
    }
    if hash::write(db, key).is_ok_and(|hash| hash.is_some_and(|hash| hash.fields.is_empty())) {
        db.delete(key);
    }
    db.changed(&key, fields.len());
    db.propagate_instead(args([b"HDEL", key.bytes]).iter().chain(fields.iter().copied()));
}

fn of_each(fields: &[Vec<u8>], answer: impl Fn(&[u8]) -> i64) -> Reply {
    Reply::Array(fields.iter().map(|field| Reply::Int(answer(field))).collect())
}

/// Implements `HTTL|HPTTL|HEXPIRETIME|HPEXPIRETIME key FIELDS count field …`.
pub fn ttl(db: &mut Db<'_>, unit: TimeUnit) -> CommandResult {
    let origin = unit.origin(db.now);
    let rounding = if unit.millis == 1 { 0 } else { ROUNDING.get(db.release) };
    let time = |at: Millis| (at - origin).0.saturating_add(rounding) / unit.millis;
    let fields = match parse::fields(db, CommandError::SYNTAX) {
        Err(error) if !CHECKS_TYPE_FIRST.is_in(db.release) => return Err(error),
        fields => fields,
    };
    let (hash, fields) = (hash::read(db, db.key(1))?, fields?);
    Ok(of_each(fields, |field| match hash.filter(|hash| hash.fields.contains_key(field)) {
        None => MISSING_FIELD,
        Some(hash) => hash.deadline(field).map_or(NO_TTL, time),
    }))
}

/// Implements `HPERSIST key FIELDS count field …`.
pub fn hpersist(db: &mut Db<'_>) -> CommandResult {
    check_type(db)?;
    let fields = parse::fields(db, parse::BAD_COUNT)?;
    let results = set_lifetime(db, fields, FieldTtl::Persist, ExpireOptions::default())?;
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
    if let (Reply::Array(values), true) = (&mut reply, deletes) {
        let mut seen = BTreeSet::new();
        let repeated = values.iter_mut().zip(fields).filter(|(_, field)| !seen.insert(*field));
        repeated.for_each(|(value, _)| *value = Reply::Nil);
    }
    Ok(reply)
}

/// Implements `HGETDEL key FIELDS count field …`.
pub fn hgetdel(db: &mut Db<'_>) -> CommandResult {
    check_type(db)?;
    let fields = parse::fields(db, parse::BAD_COUNT)?;
    let values = values(db, fields, true)?;
    if let Some(hash) = hash::write(db, db.key(1))? {
        let removed: Vec<&Vec<u8>> = fields.iter().filter(|field| hash.remove(field)).collect();
        report_deletion(db, &removed, false);
    }
    Ok(values)
}

/// Implements `HGETEX key [EX … | PX … | EXAT … | PXAT … | PERSIST] FIELDS count field …`.
pub fn hgetex(db: &mut Db<'_>) -> CommandResult {
    check_type(db)?;
    let (lifetime, fields) = parse::get(db)?;
    let values = values(db, fields, is_over(db, lifetime))?;
    if lifetime != FieldTtl::Keep {
        set_lifetime(db, fields, lifetime, ExpireOptions::default())?;
    }
    Ok(values)
}

/// Implements HSETEX.
pub fn hsetex(db: &mut Db<'_>) -> CommandResult {
    let (SetOptions { of_key, of_fields, lifetime }, pairs) = parse::set(db)?;
    let (key, names) = (db.key(1), pairs.iter().step_by(2));
    let hash = hash::write(db, key)?;
    let has = |field: &Vec<u8>| hash.as_ref().is_some_and(|hash| hash.fields.contains_key(field));
    let allows = |wanted: Option<Existence>, exists: bool| {
        wanted.is_none_or(|wanted| exists == (wanted == Existence::All))
    };
    if !allows(of_key, hash.is_some()) || !names.clone().all(|name| allows(of_fields, has(name))) {
        return Ok(Reply::Int(0));
    }
    let is_new = !names.clone().any(has);
    let kept = |name| hash.as_ref()?.deadline(name).filter(|_| lifetime == FieldTtl::Keep);
    let kept: Vec<Option<Millis>> = names.clone().map(|name| kept(name.as_slice())).collect();
    let is_over = is_over(db, lifetime);
    if is_over && is_new && PAST_DEADLINE_EXPIRES_FIELDS.is_in(db.release) {
        return report_unstored(db);
    }
    hash::put(db, key, pairs)?;
    db.notify_fields("hset", &key, names.clone());
    if let Some(hash) = hash::write(db, key)?.filter(|_| !is_over) {
        let deadlines = names.clone().zip(kept);
        deadlines.for_each(|(name, kept)| hash.set_deadline(name, kept.or(lifetime.deadline())));
        db.keys_mut().note_field_deadline(key);
    }
    let Some(deadline) = lifetime.deadline() else { return Ok(Reply::Int(1)) };
    if !is_over || PAST_DEADLINE_EXPIRES_FIELDS.is_in(db.release) {
        db.notify_fields("hexpire", &key, names.clone());
    }
    if is_over {
        if let Some(hash) = hash::write(db, key)? {
            names.clone().for_each(|name| _ = hash.remove(name));
        }
        let have_expired = PAST_DEADLINE_EXPIRES_FIELDS.is_in(db.release);
        report_deletion(db, &names.collect::<Vec<_>>(), have_expired);
    } else {
        let (at, count) = (deadline.0.to_string(), names.len().to_string());
        let words = [b"HSETEX", key.bytes, b"PXAT", at.as_bytes(), b"FIELDS", count.as_bytes()];
        db.propagate_instead(args(words).iter().chain(pairs));
    }
    Ok(Reply::Int(1))
}

/// Reports new fields that Valkey does not store because their deadline has passed. The key does
/// not count as modified.
fn report_unstored(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let is_missing = !db.exists(key);
    if is_missing {
        db.created(&key);
    }
    db.notify(EventClass::HASH, "hset", &key);
    db.notify(EventClass::HASH, "hexpire", &key);
    db.notify(EventClass::EXPIRED, "hexpired", &key);
    if is_missing {
        db.notify(EventClass::GENERIC, "del", &key);
    }
    Ok(Reply::Int(1))
}
