//! XNACK, which releases pending entries so that any consumer can claim them at once.

use crate::commands::error::{CommandResult, text};
use crate::commands::stream::group::{group_mut, no_key_or_group};
use crate::commands::stream::{ids, write};
use crate::commands::{CommandError, Db};
use crate::keys::stream_group::{DELIVERIES_MAX, PendingItem};
use crate::resp3::Reply;

/// Implements `XNACK key group SILENT|FAIL|FATAL IDS numids id … [RETRYCOUNT count] [FORCE]`.
pub fn xnack(db: &mut Db<'_>) -> CommandResult {
    let (key, name) = (db.key(1), db.arg(2));
    if group_mut(db, key, name)?.is_none() {
        return Err(no_key_or_group(name, key.bytes));
    }
    let adjust: fn(u64) -> u64 = match () {
        () if db.is(3, "silent") => |deliveries| deliveries.saturating_sub(1),
        () if db.is(3, "fail") => |deliveries| deliveries,
        () if db.is(3, "fatal") => |_| DELIVERIES_MAX,
        () => return Err(CommandError::fixed("ERR mode must be SILENT, FAIL, or FATAL")),
    };
    let (mut words, mut retry_count, mut force, mut at) = (None, None, false, 4);
    while at < db.args.len() {
        let has_value = at + 1 < db.args.len();
        if db.is(at, "ids") && has_value {
            let count = db.integer(at + 1).ok().and_then(|count| usize::try_from(count).ok());
            let count = count
                .filter(|count| (1..=i32::MAX as usize).contains(count))
                .ok_or(CommandError::fixed("ERR numids must be a positive integer"))?;
            let mismatch = CommandError::fixed("ERR number of IDs doesn't match numids");
            words = Some(db.args[at + 2..].get(..count).ok_or(mismatch)?);
            at += 1 + count;
        } else if db.is(at, "retrycount") && has_value {
            at += 1;
            let negative = CommandError::fixed("ERR Invalid RETRYCOUNT value, must be >= 0");
            retry_count = Some(u64::try_from(db.integer(at)?).map_err(|_| negative)?);
        } else if db.is(at, "force") {
            force = true;
        } else {
            let option = text(db.arg(at));
            return Err(CommandError::err(format_args!("Unrecognized XNACK option '{option}'")));
        }
        at += 1;
    }
    let ids = ids(words.ok_or(CommandError::fixed("ERR syntax error, expected IDS keyword"))?)?;
    let mut released = 0;
    if let Some(stream) = write(db, key)? {
        for id in ids {
            let may_create = force && stream.get(id).is_some();
            let Some(group) = stream.groups.get_mut(name) else { break };
            let deliveries = group.pending.get(&id).map(|item| item.deliveries);
            if let Some(deliveries) = deliveries.or(may_create.then_some(0)) {
                group.deliver(id, PendingItem::released(retry_count.unwrap_or(adjust(deliveries))));
                released += 1;
            }
        }
    }
    if released > 0 {
        db.server.count_changes(released);
        db.server.signal_ready(&key);
    }
    Ok(Reply::Int(released as i64))
}
