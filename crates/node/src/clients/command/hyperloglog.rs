//! PFADD, PFCOUNT and PFMERGE: counting different things, about.

use crate::clients::command::error::CommandResult;
use crate::clients::command::string::{read, write};
use crate::clients::command::{CommandCall, CommandError};
use sim_store::keys::hyperloglog::{BadHyperLogLog, HyperLogLog};
use sim_store::resp::Reply;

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

/// `PFADD key [element …]`
pub(super) fn pfadd(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, elements) = (call.key(1), &call.args[2..]);
    let found = write(call, key)?.map(|bytes| parse(bytes)).transpose()?;
    let is_new = found.is_none();
    let mut all = found.unwrap_or_default();
    let raised = elements.iter().filter(|element| all.add(element)).count();
    let changes = raised + usize::from(is_new);
    if changes > 0 {
        all.forget();
        call.node.keys.insert_string(key, &all.write());
        call.node.keys.make_raw(key);
        call.node.clients.touch(&key);
        call.also_changed(changes);
    }
    Ok(Reply::Int(i64::from(changes > 0)))
}

/// `PFCOUNT key [key …]`
pub(super) fn pfcount(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let mut all = Vec::new();
    for key in &call.args[1..] {
        all.extend(read(call, key.into())?.map(|bytes| parse(bytes)).transpose()?);
    }
    if call.args.len() > 2 {
        let mut sum = HyperLogLog::default();
        sum.make_dense();
        all.iter().for_each(|one| sum.merge(one));
        return Ok(Reply::Int(sum.count() as i64));
    }
    let Some(mut one) = all.pop() else { return Ok(Reply::Int(0)) };
    if let Some(count) = one.remembered() {
        return Ok(Reply::Int(count as i64));
    }
    let count = one.count();
    // The string of a replica changes with that of its master only.
    if call.node.replication.master.is_none() || call.is_from_master() {
        one.remember(count);
        let key = call.key(1);
        call.node.keys.insert_string(key, &one.write());
        call.node.keys.make_raw(key);
        call.touched(&key);
    }
    Ok(Reply::Int(count as i64))
}

/// `PFMERGE destination [source …]`
pub(super) fn pfmerge(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let key = call.key(1);
    let mut sum = HyperLogLog::default();
    let mut all = Vec::new();
    for source in &call.args[1..] {
        all.extend(read(call, source.into())?.map(|bytes| parse(bytes)).transpose()?);
    }
    if let Some(bytes) = write(call, key)? {
        sum = parse(bytes)?;
    }
    if all.iter().any(HyperLogLog::is_dense) {
        sum.make_dense();
    }
    // One register after the other, so that the runs are those of a real server.
    let mut greatest = HyperLogLog::default();
    greatest.make_dense();
    all.iter().for_each(|one| greatest.merge(one));
    sum.merge(&greatest);
    sum.forget();
    call.node.keys.insert_string(key, &sum.write());
    call.node.keys.make_raw(key);
    call.touched(&key);
    Ok(Reply::ok())
}
