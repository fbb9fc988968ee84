//! FLUSHDB and FLUSHALL, which also affect slot migrations and the RDB file.

use crate::Node;
use crate::clients::command::{CommandCall, CommandError};
use crate::effect::Notice;
use sim_core::Since;
use sim_core::resp3::Reply;
use sim_store::commands::CommandResult;

/// A synchronous flush blocks only its client, unless it is in a transaction or a script.
const FLUSHES_IN_BACKGROUND: Since = Since::redis_only(7, 4);

/// Implements `FLUSHDB [ASYNC|SYNC]`.
pub(super) fn flushdb(call: &mut CommandCall<'_, '_>) -> CommandResult {
    flush(call, false)
}

/// Empties the selected database, or every database if `all` is true.
fn flush(call: &mut CommandCall<'_, '_>, all: bool) -> CommandResult {
    let is_lazy = match call.args {
        [_] => call.node.config.has_lazy_user_flush(),
        [_, _] if call.arg_equals(1, "sync") => false,
        [_, _] if call.arg_equals(1, "async") => true,
        _ => return Err(CommandError::SYNTAX),
    };
    let has_database_0 = all || call.node.keys.selected() == 0;
    let is_in_background = is_lazy || FLUSHES_IN_BACKGROUND.is_in(call.release()) && !call.in_exec;
    if has_database_0 && !is_in_background {
        Node::block_for_flush(call.ctx, call.node.keys.ballast, None);
    }

    call.node.abort_migrations_on_flush(call.ctx);
    if !call.is_from_master() {
        let keys = &call.node.keys;
        call.ctx
            .out
            .key_log
            .record_all_changed(keys, |database| all || database == keys.selected());
    }

    let flushed = if all { call.node.empty_databases() } else { call.node.empty_selected_db() };
    call.ctx.out.memory.note_bulk_change();
    // Observers only follow database 0.
    if has_database_0 {
        call.ctx.out.notice(Notice::Flushed);
    }
    call.add_dirty(flushed);
    Ok(Reply::ok())
}

/// Implements `FLUSHALL [ASYNC|SYNC]`. If save points are configured, this also writes an empty RDB
/// file.
pub(super) fn flushall(call: &mut CommandCall<'_, '_>) -> CommandResult {
    flush(call, true)?;
    call.node.flush_file(call.ctx);
    call.add_dirty(1);
    Ok(Reply::ok())
}
