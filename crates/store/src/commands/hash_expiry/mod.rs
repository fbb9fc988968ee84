//! Hash field expiry, as implemented in Redis 7.4 and Valkey 9.0.

mod parse;

use crate::commands::{CommandError, CommandResult, Db, TimeUnit, hash};
use crate::keys::value::Hash;
use crate::resp::Args;
use crate::resp3::Reply;
use crate::rules::{ByRelease, Since};
use crate::time::Millis;
use parse::{Existence, FieldTtl};

/// The number of milliseconds to add before truncating a time to seconds. Redis rounds up, while
/// Valkey rounds to the nearest second.
const ROUNDING: ByRelease<i64> = ByRelease(999, &[(Since::VALKEY, 500)]);

/// Implements `HEXPIRE|HPEXPIRE|HEXPIREAT|HPEXPIREAT key time [NX|XX|GT|LT] FIELDS count field …`.
pub fn expire(db: &mut Db<'_>, time: TimeUnit) -> CommandResult {
    let (deadline, condition, fields) = parse::expire(db, time)?;
    let key = db.key(1);
    let Some(hash) = hash::write(db, key)? else { return Ok(of_each(fields, |_| -2)) };
    let known: Vec<Option<Option<Millis>>> = fields
        .iter()
        .map(|field| hash.fields.contains_key(field).then(|| hash.deadline(field)))
        .collect();
    let is_allowed = |before: &Option<Option<Millis>>| {
        before.is_some_and(|before| condition.allow(before, deadline))
    };
    let changed: Args = fields
        .iter()
        .zip(&known)
        .filter(|(_, before)| is_allowed(before))
        .map(|(field, _)| field.clone())
        .collect();
    let is_over = set_lifetime(db, &changed, FieldTtl::Until(deadline));
    let answer = |before: &Option<Option<Millis>>| match before {
        None => -2,
        Some(_) if !is_allowed(before) => 0,
        Some(_) if is_over => 2,
        Some(_) => 1,
    };
    Ok(Reply::Array(known.iter().map(|before| Reply::Int(answer(before))).collect()))
}

/// Sets or clears the TTL of existing fields and propagates the change. If the deadline has already
/// passed, deletes the fields and returns true.
fn set_lifetime(db: &mut Db<'_>, fields: &[Vec<u8>], lifetime: FieldTtl) -> bool {
    // A replica never expires fields on its own; it waits for the master's HDEL.
    let is_over = |at: Millis| at <= db.now && !db.server.is_from_master();
    let is_over = matches!(lifetime, FieldTtl::Until(at) if is_over(at));
    if fields.is_empty() || lifetime == FieldTtl::Keep {
        return is_over;
    }
    if is_over {
        delete(db, fields);
        return true;
    }
    let key = db.key(1);
    let deadline = match lifetime {
        FieldTtl::Until(at) => Some(at),
        FieldTtl::Persist | FieldTtl::Keep => None,
    };
    if let Ok(Some(hash)) = hash::write(db, key) {
        fields.iter().for_each(|field| hash.set_deadline(field, deadline));
    }
    db.keys_mut().note_field_deadline(key);
    db.touched(&key);
    let count = fields.len().to_string().into_bytes();
    let mut words = match deadline {
        Some(at) => vec![b"HPEXPIREAT".to_vec(), key.to_vec(), at.0.to_string().into_bytes()],
        None => vec![b"HPERSIST".to_vec(), key.to_vec()],
    };
    words.extend([b"FIELDS".to_vec(), count]);
    db.propagate_instead(words.iter().chain(fields));
    false
}

/// Deletes fields, and deletes the key if the hash becomes empty.
fn delete(db: &mut Db<'_>, fields: &[Vec<u8>]) {
    let key = db.key(1);
    let Ok(Some(hash)) = hash::write(db, key) else { return };
    let removed: Args = fields.iter().filter(|field| hash.remove(field)).cloned().collect();
    if hash.fields.is_empty() {
        db.keys_mut().remove(key);
    }
    if !removed.is_empty() {
        db.touched(&key);
        let words = [b"HDEL".to_vec(), key.to_vec()];
        db.propagate_instead(words.iter().chain(&removed));
    }
}

fn of_each(fields: &[Vec<u8>], answer: impl Fn(&[u8]) -> i64) -> Reply {
    Reply::Array(fields.iter().map(|field| Reply::Int(answer(field))).collect())
}

/// Implements `HTTL|HPTTL|HEXPIRETIME|HPEXPIRETIME key FIELDS count field …`.
pub fn ttl(db: &mut Db<'_>, unit: TimeUnit) -> CommandResult {
    let origin = unit.origin(db.now);
    let rounding = if unit.millis == 1 { 0 } else { ROUNDING.get(db.release) };
    let time = |at: Millis| ((at - origin).0 + rounding) / unit.millis;
    let fields = parse::fields(db, CommandError::SYNTAX)?;
    let key = db.key(1);
    let hash = hash::read(db, key)?;
    Ok(of_each(fields, |field| match hash.filter(|hash| hash.fields.contains_key(field)) {
        None => -2,
        Some(hash) => hash.deadline(field).map_or(-1, time),
    }))
}

/// Implements `HPERSIST key FIELDS count field …`.
pub fn hpersist(db: &mut Db<'_>) -> CommandResult {
    let fields = parse::fields(db, parse::BAD_COUNT)?;
    let key = db.key(1);
    let Some(hash) = hash::write(db, key)? else { return Ok(of_each(fields, |_| -2)) };
    let answer = |hash: &Hash, field: &[u8]| match hash.fields.contains_key(field) {
        false => -2,
        true => hash.deadline(field).map_or(-1, |_| 1),
    };
    let reply = of_each(fields, |field| answer(hash, field));
    let with_ttl: Args =
        fields.iter().filter(|field| hash.deadline(field).is_some()).cloned().collect();
    set_lifetime(db, &with_ttl, FieldTtl::Persist);
    Ok(reply)
}

/// Implements `HGETDEL key FIELDS count field …`.
pub fn hgetdel(db: &mut Db<'_>) -> CommandResult {
    let fields = parse::fields(db, parse::BAD_COUNT)?;
    let values = hash::values(db, fields)?;
    delete(db, fields);
    Ok(values)
}

/// Implements `HGETEX key [EX … | PX … | EXAT … | PXAT … | PERSIST] FIELDS count field …`.
pub fn hgetex(db: &mut Db<'_>) -> CommandResult {
    let (lifetime, fields) = parse::get(db)?;
    let values = hash::values(db, fields)?;
    let key = db.key(1);
    let is_affected = |hash: &Hash, field: &Vec<u8>| {
        let is_changed = lifetime != FieldTtl::Persist || hash.deadline(field).is_some();
        hash.fields.contains_key(field) && is_changed
    };
    let present: Args = match hash::write(db, key)? {
        Some(hash) => fields.iter().filter(|field| is_affected(hash, field)).cloned().collect(),
        None => Vec::new(),
    };
    set_lifetime(db, &present, lifetime);
    Ok(values)
}

/// Implements HSETEX.
pub fn hsetex(db: &mut Db<'_>) -> CommandResult {
    let (existence, lifetime, pairs) = parse::set(db)?;
    let key = db.key(1);
    let hash = hash::write(db, key)?;
    let has = |field: &Vec<u8>| hash.as_ref().is_some_and(|hash| hash.fields.contains_key(field));
    let mut fields = pairs.iter().step_by(2);
    let is_wanted = match existence {
        None => true,
        Some(Existence::None) => !fields.any(has),
        Some(Existence::All) => fields.all(has),
    };
    if !is_wanted {
        return Ok(Reply::Int(0));
    }
    let before: Vec<(Vec<u8>, Option<Millis>)> = pairs
        .iter()
        .step_by(2)
        .map(|field| (field.clone(), hash.as_ref().and_then(|hash| hash.deadline(field))))
        .collect();
    hash::put(db, key, pairs)?;
    let words = [b"HSET".to_vec(), key.to_vec()];
    db.propagate_instead(words.iter().chain(pairs));
    if lifetime == FieldTtl::Keep {
        for (field, deadline) in before.into_iter().filter(|(_, deadline)| deadline.is_some()) {
            set_lifetime(db, &[field], deadline.map_or(FieldTtl::Persist, FieldTtl::Until));
        }
    } else if let FieldTtl::Until(_) = lifetime {
        let fields: Args = before.into_iter().map(|(field, _)| field).collect();
        set_lifetime(db, &fields, lifetime);
    }
    Ok(Reply::Int(1))
}
