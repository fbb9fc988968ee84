//! INCRBYFLOAT and HINCRBYFLOAT.

use crate::commands::{CommandError, CommandResult, Db, EventClass, hash, hash_expiry};
use crate::keys::keyspace::Value;
use sim_core::resp3::Reply;
use sim_core::text::{LongDouble, ParsedLongDouble};
use sim_core::{Millis, Since};

/// These releases replicate HINCRBYFLOAT as HSETEX with KEEPTTL, even if the field has no TTL. A
/// replica without HSETEX skips the write.
const PROPAGATES_KEEPTTL: Since = Since::redis(8, 0);

const NOT_FINITE: CommandError =
    CommandError::from_static("ERR increment would produce NaN or Infinity");

/// Adds two long doubles and formats the result. Fails if an operand or the sum is infinite.
fn sum(before: ParsedLongDouble, step: ParsedLongDouble) -> Result<String, CommandError> {
    let (ParsedLongDouble::Finite(before), ParsedLongDouble::Finite(step)) = (before, step) else {
        return Err(NOT_FINITE);
    };
    before.checked_add(step).map(LongDouble::format).ok_or(NOT_FINITE)
}

/// Implements `INCRBYFLOAT key increment`.
pub fn incrbyfloat(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let before = match db.write(key) {
        None => LongDouble::parse(b"0"),
        Some(Value::String(bytes)) => LongDouble::parse(bytes),
        Some(_) => return Err(CommandError::WRONG_TYPE),
    };
    let before = before.ok_or(CommandError::NOT_A_FLOAT)?;
    let step = LongDouble::parse(db.arg(2)).ok_or(CommandError::NOT_A_FLOAT)?;

    let after = sum(before, step)?;
    db.update_string(key, after.as_bytes());
    db.notify_modified(&key, EventClass::STRING, "incrbyfloat");
    // Propagate as SET so that differences in float precision cannot make replicas diverge.
    db.propagate_instead([b"SET", key.bytes, after.as_bytes(), b"KEEPTTL"]);
    Ok(Reply::bulk(after))
}

/// Implements `HINCRBYFLOAT key field increment`.
pub fn hincrbyfloat(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let field = db.arg(2);
    let step = LongDouble::parse(db.arg(3)).ok_or(CommandError::NOT_A_FLOAT)?;
    if step == ParsedLongDouble::Infinite {
        return Err(CommandError::from_static("ERR value is NaN or Infinity"));
    }

    let stored = hash::write(db, key)?.and_then(|hash| hash.fields.get(field));
    let before = LongDouble::parse(stored.map_or(b"0", Vec::as_slice))
        .ok_or(CommandError::from_static("ERR hash value is not a float"))?;
    let after = sum(before, step)?;
    hash::replace(db, key, field, after.clone())?;
    db.notify_fields("hincrbyfloat", &key, &db.args[2..3]);

    let deadline = hash::read(db, key)?.and_then(|hash| hash.deadline(field));
    propagate_field(db, after.as_bytes(), deadline);
    Ok(Reply::bulk(after))
}

/// Propagates the result of HINCRBYFLOAT, in a form that keeps the field's TTL.
fn propagate_field(db: &mut Db<'_>, value: &[u8], deadline: Option<Millis>) {
    let key = db.arg(1);
    let field = db.arg(2);
    if PROPAGATES_KEEPTTL.is_in(db.release) {
        db.propagate_instead([b"HSETEX", key, b"KEEPTTL", b"FIELDS", b"1", field, value]);
        return;
    }

    let Some(deadline) = deadline else {
        db.propagate_instead([b"HSET", key, field, value]);
        return;
    };
    if hash::INCREMENT_PROPAGATES_DEADLINE.is_in(db.release) {
        hash_expiry::propagate_hsetex(db, &[field.to_vec(), value.to_vec()], deadline);
        return;
    }

    // HSET clears the field's TTL, so a second command restores it.
    let deadline = deadline.0.to_string();
    db.propagate_instead([b"HSET", key, field, value]);
    db.propagate_instead([b"HPEXPIREAT", key, deadline.as_bytes(), b"FIELDS", b"1", field]);
}
