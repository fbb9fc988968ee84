//! XDEL, XDELEX and XACKDEL.

use crate::commands::error::{CommandResult, positive_count};
use crate::commands::stream::{ids, reference_policy, write};
use crate::commands::{CommandError, Db, EventClass};
use crate::keys::stream::ReferencePolicy;
use sim_core::resp3::Reply;

const NOT_FOUND: Reply = Reply::Int(-1);
const DELETED: Reply = Reply::Int(1);
const STILL_REFERENCED: Reply = Reply::Int(2);

/// Implements `XDEL key id [id …]`.
pub fn xdel(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let words = &db.args[2..];
    let Some(stream) = write(db, key)? else { return Ok(Reply::Int(0)) };

    let mut deleted = 0;
    for id in ids(words)? {
        deleted += usize::from(stream.delete(id));
    }
    report_deletions(db, deleted);
    Ok(Reply::Int(deleted as i64))
}

fn report_deletions(db: &mut Db<'_>, deleted: usize) {
    if deleted > 0 {
        db.record_changes(db.arg(1), deleted);
        db.notify(EventClass::STREAM, "xdel", db.arg(1));
    }
}

/// Parses `[KEEPREF|DELREF|ACKED] IDS numids id …`, in any order.
fn parse<'a>(
    db: &Db<'a>,
    mut index: usize,
) -> Result<(ReferencePolicy, &'a [Vec<u8>]), CommandError> {
    let mut policy = None;
    let mut id_args = None;
    while index < db.args.len() {
        if policy.is_none()
            && let Some(given) = reference_policy(db, index)
        {
            policy = Some(given);
            index += 1;
        } else if db.arg_matches(index, "ids")
            && let [count, rest @ ..] = &db.args[index + 1..]
        {
            let count = positive_count(count).map_err(|_| {
                CommandError::from_static("ERR Number of IDs must be a positive integer")
            })?;
            if count > rest.len() {
                return Err(CommandError::from_static(
                    "ERR The `numids` parameter must match the number of arguments",
                ));
            }
            id_args = Some(&rest[..count]);
            index += 2 + count;
        } else {
            return Err(CommandError::SYNTAX);
        }
    }

    let id_args = id_args.ok_or(CommandError::from_static("ERR IDS option is required"))?;
    Ok((policy.unwrap_or_default(), id_args))
}

/// Implements `XDELEX key [KEEPREF|DELREF|ACKED] IDS numids id [id …]`.
pub fn xdelex(db: &mut Db<'_>) -> CommandResult {
    // A key of the wrong type is reported before any invalid argument.
    let key = db.key(1);
    write(db, key)?;
    let (policy, id_args) = parse(db, 2)?;
    let Some(stream) = write(db, key)? else {
        return Ok(Reply::Array(vec![NOT_FOUND; id_args.len()]));
    };

    let old_len = stream.len();
    let mut results = Vec::with_capacity(id_args.len());
    for id in ids(id_args)? {
        // The policy decides whether references from consumer groups prevent the deletion.
        let may_delete = stream.apply_reference_policy(id, policy);
        if may_delete {
            let existed = stream.delete(id);
            results.push(if existed { DELETED } else { NOT_FOUND });
        } else {
            results.push(STILL_REFERENCED);
        }
    }

    let deleted = old_len - stream.len();
    report_deletions(db, deleted);
    Ok(Reply::Array(results))
}

/// Implements `XACKDEL key group [KEEPREF|DELREF|ACKED] IDS numids id [id …]`.
pub fn xackdel(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let group_name = db.arg(2);

    // The lookup counts a hit or a miss, and checks the type before the arguments.
    super::read(db, key)?;
    let (policy, id_args) = parse(db, 3)?;
    let stream = match write(db, key)? {
        Some(stream) if stream.groups.contains_key(group_name) => stream,
        _ => return Ok(Reply::Array(vec![NOT_FOUND; id_args.len()])),
    };

    let old_len = stream.len();
    let mut acknowledged = 0;
    let mut results = Vec::with_capacity(id_args.len());
    for id in ids(id_args)? {
        let was_pending = match stream.groups.get_mut(group_name) {
            Some(group) => group.acknowledge(id),
            None => false,
        };
        if !was_pending {
            results.push(NOT_FOUND);
            continue;
        }
        acknowledged += 1;

        // The policy decides whether references from other groups prevent the deletion.
        let may_delete = stream.apply_reference_policy(id, policy);
        if may_delete {
            stream.delete(id);
            results.push(DELETED);
        } else {
            results.push(STILL_REFERENCED);
        }
    }

    let deleted = old_len - stream.len();
    db.server.count_changes(acknowledged);
    report_deletions(db, deleted);
    Ok(Reply::Array(results))
}
