//! XNACK, which releases pending entries so that any consumer can claim them at once.

use crate::commands::error::{CommandResult, keyword, positive_count, text};
use crate::commands::stream::group::{group_mut, no_key_or_group_error};
use crate::commands::stream::{ids, write};
use crate::commands::{CommandError, Db};
use crate::keys::stream::StreamId;
use crate::keys::stream_group::{DELIVERIES_MAX, PendingEntry};
use sim_core::resp3::Reply;

/// Determines the delivery count of a released entry.
#[derive(Debug, Clone, Copy)]
enum NackMode {
    Silent,
    Fail,
    Fatal,
}

impl NackMode {
    fn parse(word: &[u8]) -> Result<NackMode, CommandError> {
        match keyword(word).as_str() {
            "silent" => Ok(NackMode::Silent),
            "fail" => Ok(NackMode::Fail),
            "fatal" => Ok(NackMode::Fatal),
            _ => Err(CommandError::from_static("ERR mode must be SILENT, FAIL, or FATAL")),
        }
    }

    fn adjust(self, deliveries: u64) -> u64 {
        match self {
            NackMode::Silent => deliveries.saturating_sub(1),
            NackMode::Fail => deliveries,
            NackMode::Fatal => DELIVERIES_MAX,
        }
    }
}

struct NackArgs {
    mode: NackMode,
    ids: Vec<StreamId>,
    retry_count: Option<u64>,
    force: bool,
}

impl NackArgs {
    /// Parses the arguments that follow `XNACK key group`.
    fn parse(db: &Db<'_>) -> Result<NackArgs, CommandError> {
        let mode = NackMode::parse(db.arg(3))?;
        let mut id_args = None;
        let mut retry_count = None;
        let mut force = false;

        let mut index = 4;
        while index < db.args.len() {
            let has_value = index + 1 < db.args.len();
            if db.arg_matches(index, "ids") && has_value {
                let words = counted_ids(db.arg(index + 1), &db.args[index + 2..])?;
                id_args = Some(words);
                index += 2 + words.len();
            } else if db.arg_matches(index, "retrycount") && has_value {
                let Ok(count) = u64::try_from(db.integer_arg(index + 1)?) else {
                    return Err(CommandError::from_static(
                        "ERR Invalid RETRYCOUNT value, must be >= 0",
                    ));
                };
                retry_count = Some(count);
                index += 2;
            } else if db.arg_matches(index, "force") {
                force = true;
                index += 1;
            } else {
                let name = text(db.arg(index));
                return Err(CommandError::err(format_args!("Unrecognized XNACK option '{name}'")));
            }
        }

        let id_args =
            id_args.ok_or(CommandError::from_static("ERR syntax error, expected IDS keyword"))?;
        Ok(NackArgs { mode, ids: ids(id_args)?, retry_count, force })
    }
}

/// Parses `numids`, and returns that many of the arguments that follow it.
fn counted_ids<'a>(numids: &[u8], rest: &'a [Vec<u8>]) -> Result<&'a [Vec<u8>], CommandError> {
    let count = match positive_count(numids) {
        Ok(count) if count <= i32::MAX as usize => count,
        _ => return Err(CommandError::from_static("ERR numids must be a positive integer")),
    };
    rest.get(..count).ok_or(CommandError::from_static("ERR number of IDs doesn't match numids"))
}

/// Implements `XNACK key group SILENT|FAIL|FATAL IDS numids id … [RETRYCOUNT count] [FORCE]`.
/// Releases pending entries from their consumers, and replies with their number.
pub fn xnack(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let group_name = db.arg(2);
    if group_mut(db, key, group_name)?.is_none() {
        return Err(no_key_or_group_error(group_name, key.bytes));
    }
    let NackArgs { mode, ids, retry_count, force } = NackArgs::parse(db)?;
    let Some(stream) = write(db, key)? else { return Ok(Reply::Int(0)) };

    let mut released = 0;
    for id in ids {
        // FORCE also releases an entry that exists but is not pending.
        let is_forced = force && stream.get(id).is_some();
        let Some(group) = stream.groups.get_mut(group_name) else { break };
        let old_deliveries = match group.pending.get(&id) {
            Some(pending) => pending.delivery_count,
            None if is_forced => 0,
            None => continue,
        };

        let deliveries = retry_count.unwrap_or(mode.adjust(old_deliveries));
        group.deliver(id, PendingEntry::released(deliveries));
        released += 1;
    }

    if released > 0 {
        db.server.count_changes(released);
        db.server.signal_ready(&key);
    }
    Ok(Reply::Int(released as i64))
}
