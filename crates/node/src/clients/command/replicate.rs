//! What a client may say of replication: ROLE, REPLCONF, SYNC and PSYNC. Replicas talk over links of
//! their own; a virtual client can only ask for the data set.

use crate::clients::command::error::{CommandResult, integer, text};
use crate::clients::command::{CommandCall, CommandError, CommandOutcome, ControlResult};
use sim_store::resp3::Reply;

/// ROLE
pub(super) fn role(call: &mut CommandCall<'_, '_>) -> CommandResult {
    Ok(call.node.role_reply())
}

/// REPLCONF option value …: some options are answered by silence.
pub(super) fn replconf(call: &mut CommandCall<'_, '_>) -> ControlResult {
    if call.args.len().is_multiple_of(2) {
        return Err(CommandError::SYNTAX);
    }
    for pair in call.args[1..].chunks_exact(2) {
        match text(&pair[0]).to_ascii_lowercase().as_str() {
            "listening-port" | "rdb-only" => {
                integer(&pair[1])?;
            }
            "ip-address" | "capa" => {}
            "ack" => return Ok(CommandOutcome::Replies(Vec::new())),
            "getack" => {
                if let Some(link) = call.node.replication.upstream.link() {
                    call.node.acknowledge(call.ctx, link);
                }
                return Ok(CommandOutcome::Replies(Vec::new()));
            }
            _ => {
                let option = text(&pair[0]);
                let error = format_args!("Unrecognized REPLCONF option: {option}");
                return Err(CommandError::err(error));
            }
        }
    }
    Ok(CommandOutcome::Reply(Reply::ok()))
}

/// SYNC: the client gets the data set. A real one would get the stream of writes after it.
pub(super) fn sync(call: &mut CommandCall<'_, '_>) -> ControlResult {
    call.node.snapshot_asked(call.ctx, call.client).map_err(CommandError::fixed)?;
    Ok(CommandOutcome::Replies(Vec::new()))
}

/// PSYNC id offset
pub(super) fn psync(call: &mut CommandCall<'_, '_>) -> CommandResult {
    Err(CommandError::fixed(call.node.psync_refusal()))
}
