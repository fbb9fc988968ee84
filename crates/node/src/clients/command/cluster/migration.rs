//! CLUSTER MIGRATION, the atomic slot migration command added in Redis 8.4.

use crate::clients::command::cluster::slots;
use crate::clients::command::{CommandCall, CommandError};
use sim_core::SlotSet;
use sim_core::resp3::Reply;
use sim_store::commands::CommandResult;
use sim_store::commands::error::text;

const ARITY_ERROR: CommandError =
    CommandError::from_static("ERR wrong number of arguments for 'cluster|migration' command");
const UNKNOWN_ARGUMENT_ERROR: CommandError = CommandError::from_static("ERR unknown argument");

/// Implements CLUSTER MIGRATION.
pub(super) fn migration(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if call.args.len() < 4 {
        return Err(ARITY_ERROR);
    }

    if call.arg_equals(2, "import") {
        let slots = parse_ranges(&call.args[3..])?;
        let id = call.node.import_slots(call.ctx, slots).map_err(CommandError::err)?;
        Ok(Reply::bulk(id.to_string()))
    } else if call.arg_equals(2, "status") {
        let id = parse_task_id(call)?;
        Ok(call.node.slot_migration.migration_status(call.ctx, id.as_deref()))
    } else if call.arg_equals(2, "cancel") {
        let id = parse_task_id(call)?;
        let cancelled = call.node.cancel_migrations(call.ctx, id.as_deref());
        Ok(Reply::Int(cancelled))
    } else {
        Err(UNKNOWN_ARGUMENT_ERROR)
    }
}

/// Parses `ID id` or `ALL`. Returns `None` for `ALL`.
fn parse_task_id(call: &CommandCall<'_, '_>) -> Result<Option<String>, CommandError> {
    match call.args.len() {
        4 if call.arg_equals(3, "all") => Ok(None),
        5 if call.arg_equals(3, "id") => Ok(Some(text(call.arg(4)).into_owned())),
        _ if call.args.len() > 5 || call.arg_equals(3, "all") || call.arg_equals(3, "id") => {
            Err(ARITY_ERROR)
        }
        _ => Err(UNKNOWN_ARGUMENT_ERROR),
    }
}

/// Parses pairs of start and end slots.
fn parse_ranges(words: &[Vec<u8>]) -> Result<SlotSet, CommandError> {
    if !words.len().is_multiple_of(2) {
        return Err(ARITY_ERROR);
    }
    let mut all = SlotSet::default();
    for pair in words.as_chunks::<2>().0 {
        let (first, last) = slots::parse_range(pair)?;
        if let Some(slot) = first.up_to(last).find(|slot| all.contains(*slot)) {
            let text = format_args!("Slot {slot} specified multiple times");
            return Err(CommandError::err(text));
        }
        all.insert_run(first, last);
    }
    Ok(all)
}

/// Implements CLUSTER SYNCSLOTS, which a master uses to replicate its migration state. Ordinary
/// clients may not send this command.
pub(super) fn sync_slots(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if call.node.replication.upstream.link() != Some(call.client) {
        return Err(CommandError::from_static(
            "ERR CLUSTER SYNCSLOTS subcommands are only allowed for internal clients",
        ));
    }
    if call.args.len() == 5 && call.arg_equals(2, "conf") && call.arg_equals(3, "asm-task") {
        call.node.note_master_task(&text(call.arg(4)));
    } else if call.arg_equals(2, "establish") || call.arg_equals(2, "finish") {
        let words: Vec<String> =
            call.args[2..].iter().map(|word| text(word).into_owned()).collect();
        call.node.note_master_job(call.ctx, &words);
    }
    Ok(Reply::ok())
}
