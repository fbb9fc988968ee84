//! FLUSHDB and FLUSHALL, which also affect slot migrations and the RDB file.

use crate::clients::command::error::CommandResult;
use crate::clients::command::{CommandCall, CommandError};
use crate::effect::Notice;
use sim_store::resp3::Reply;

/// Implements `FLUSHDB [ASYNC|SYNC]`.
pub(super) fn flushdb(call: &mut CommandCall<'_, '_>) -> CommandResult {
    match call.args {
        [_] => {}
        [_, _] if call.is(1, "sync") || call.is(1, "async") => {}
        _ => return Err(CommandError::SYNTAX),
    }
    call.node.flush_ends_migrations(call.ctx);
    let flushed = call.node.empty_keys();
    call.ctx.out.memory.note_bulk_change();
    call.ctx.out.notice(Notice::Flushed);
    call.add_dirty(flushed);
    Ok(Reply::ok())
}

/// Implements `FLUSHALL [ASYNC|SYNC]`. If save points are configured, this also writes an empty RDB
/// file.
pub(super) fn flushall(call: &mut CommandCall<'_, '_>) -> CommandResult {
    flushdb(call)?;
    call.node.flush_file(call.ctx);
    call.add_dirty(1);
    Ok(Reply::ok())
}
