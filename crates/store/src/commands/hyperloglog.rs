//! HyperLogLog commands: PFADD, PFCOUNT and PFMERGE.

use crate::commands::string::{read, write};
use crate::commands::{CommandError, CommandResult, Db, EventClass};
use crate::keys::hyperloglog::{BadHyperLogLog, HyperLogLog};
use crate::keys::keyspace::Value;
use crate::resp3::Reply;

fn parse(bytes: &[u8]) -> Result<HyperLogLog, CommandError> {
    HyperLogLog::parse(bytes).map_err(|bad| match bad {
        BadHyperLogLog::Other => {
            CommandError::fixed("WRONGTYPE Key is not a valid HyperLogLog string value.")
        }
        BadHyperLogLog::Corrupted => {
            CommandError::fixed("INVALIDOBJ Corrupted HLL object detected")
        }
    })
}

/// Implements `PFADD key [element …]`.
pub fn pfadd(db: &mut Db<'_>) -> CommandResult {
    let (key, elements) = (db.key(1), &db.args[2..]);
    let found = write(db, key)?.map(|bytes| parse(bytes)).transpose()?;
    let is_new = found.is_none();
    let mut all = found.unwrap_or_default();
    let raised = elements.iter().filter(|element| all.add(element)).count();
    let changes = raised + usize::from(is_new);
    if changes > 0 {
        all.invalidate_cache();
        db.update_string(key, &all.write());
        db.keys_mut().make_raw(key);
        db.server.touch(&key, changes);
        db.notify(EventClass::STRING, "pfadd", &key);
    }
    Ok(Reply::Int(i64::from(changes > 0)))
}

/// Implements `PFCOUNT key [key …]`.
pub fn pfcount(db: &mut Db<'_>) -> CommandResult {
    let mut all = Vec::new();
    for key in &db.args[1..] {
        // With a single key, PFCOUNT stores the cardinality in it.
        match db.source(key.into(), db.args.len() == 2) {
            None => {}
            Some(Value::String(bytes)) => all.push(parse(bytes)?),
            Some(_) => return Err(CommandError::WRONG_TYPE),
        }
    }
    if db.args.len() > 2 {
        let mut sum = HyperLogLog::default();
        sum.make_dense();
        all.iter().for_each(|one| sum.merge(one));
        return Ok(Reply::Int(sum.count() as i64));
    }
    let Some(mut one) = all.pop() else { return Ok(Reply::Int(0)) };
    if let Some(count) = one.cached_count() {
        return Ok(Reply::Int(count as i64));
    }
    let count = one.count();
    // A replica only updates the cached cardinality when its master does.
    if !db.server.is_replica() || db.server.is_from_master() {
        one.set_cached_count(count);
        let key = db.key(1);
        db.keys_mut().insert_string(key, &one.write());
        db.keys_mut().make_raw(key);
        db.touched(&key);
    }
    Ok(Reply::Int(count as i64))
}

/// Implements `PFMERGE destination [source …]`.
pub fn pfmerge(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let mut sum = HyperLogLog::default();
    let mut all = Vec::new();
    for source in &db.args[1..] {
        all.extend(read(db, source.into())?.map(|bytes| parse(bytes)).transpose()?);
    }
    if let Some(bytes) = write(db, key)? {
        sum = parse(bytes)?;
    }
    if all.iter().any(HyperLogLog::is_dense) {
        sum.make_dense();
    }
    // Merge register by register so that the sparse encoding matches a real server's.
    let mut greatest = HyperLogLog::default();
    greatest.make_dense();
    all.iter().for_each(|one| greatest.merge(one));
    sum.merge(&greatest);
    sum.invalidate_cache();
    db.update_string(key, &sum.write());
    db.keys_mut().make_raw(key);
    db.modified(&key, EventClass::STRING, "pfadd");
    Ok(Reply::ok())
}
