//! HyperLogLog commands: PFADD, PFCOUNT and PFMERGE.

use crate::commands::string::{read, write};
use crate::commands::{CommandError, CommandResult, Db, EventClass};
use crate::keys::hyperloglog::{HyperLogLog, HyperLogLogError};
use crate::keys::keyspace::Value;
use sim_core::resp3::Reply;

fn parse(bytes: &[u8]) -> Result<HyperLogLog, CommandError> {
    HyperLogLog::parse(bytes).map_err(|bad| match bad {
        HyperLogLogError::InvalidHeader => {
            CommandError::from_static("WRONGTYPE Key is not a valid HyperLogLog string value.")
        }
        HyperLogLogError::Corrupted => {
            CommandError::from_static("INVALIDOBJ Corrupted HLL object detected")
        }
    })
}

/// Implements `PFADD key [element …]`.
pub fn pfadd(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let existing = write(db, key)?.map(|bytes| parse(bytes)).transpose()?;

    // Creating the key counts as a change, and so does each element that raises a register.
    let mut changes = usize::from(existing.is_none());
    let mut sketch = existing.unwrap_or_default();
    for element in &db.args[2..] {
        changes += usize::from(sketch.add(element));
    }
    if changes == 0 {
        return Ok(Reply::Int(0));
    }

    sketch.invalidate_cache();
    db.update_string(key, &sketch.write());
    db.keys_mut().make_raw(key);
    db.server.touch(&key, changes);
    db.notify(EventClass::STRING, "pfadd", &key);
    Ok(Reply::Int(1))
}

fn dense_union(sketches: &[HyperLogLog]) -> HyperLogLog {
    let mut union = HyperLogLog::default();
    union.make_dense();
    for sketch in sketches {
        union.merge(sketch);
    }
    union
}

/// Implements `PFCOUNT key [key …]`.
pub fn pfcount(db: &mut Db<'_>) -> CommandResult {
    let keys = &db.args[1..];
    // With a single key, PFCOUNT caches the cardinality in it.
    let caches_result = keys.len() == 1;

    let mut sketches = Vec::new();
    for key in keys {
        match db.read_source(key.into(), caches_result) {
            None => {}
            Some(Value::String(bytes)) => sketches.push(parse(bytes)?),
            Some(_) => return Err(CommandError::WRONG_TYPE),
        }
    }
    if keys.len() > 1 {
        return Ok(Reply::Int(dense_union(&sketches).count() as i64));
    }

    let Some(mut sketch) = sketches.pop() else { return Ok(Reply::Int(0)) };
    if let Some(count) = sketch.cached_count() {
        return Ok(Reply::Int(count as i64));
    }
    let count = sketch.count();

    // A replica only updates the cached cardinality when its master does.
    if !db.server.is_replica() || db.server.is_from_master() {
        sketch.set_cached_count(count);
        let key = db.key(1);
        db.keys_mut().insert_string(key, &sketch.write());
        db.keys_mut().make_raw(key);
        db.record_change(&key);
    }
    Ok(Reply::Int(count as i64))
}

/// Implements `PFMERGE destination [source …]`.
pub fn pfmerge(db: &mut Db<'_>) -> CommandResult {
    // The destination is also one of the sources.
    let mut sources = Vec::new();
    for key in &db.args[1..] {
        if let Some(bytes) = read(db, key.into())? {
            sources.push(parse(bytes)?);
        }
    }

    let target = db.key(1);
    let mut merged = match write(db, target)? {
        Some(bytes) => parse(bytes)?,
        None => HyperLogLog::default(),
    };
    if sources.iter().any(HyperLogLog::is_dense) {
        merged.make_dense();
    }

    // Merge register by register so that the sparse encoding matches a real server's.
    merged.merge(&dense_union(&sources));
    merged.invalidate_cache();

    db.update_string(target, &merged.write());
    db.keys_mut().make_raw(target);
    // Redis has no separate keyspace event for PFMERGE.
    db.notify_modified(&target, EventClass::STRING, "pfadd");
    Ok(Reply::ok())
}
