//! What a client may say of replication: ROLE, REPLCONF, SYNC and PSYNC. Replicas talk over links of
//! their own; a virtual client can only ask for the data set.

use crate::clients::command::error::{CommandResult, integer, text};
use crate::clients::command::{CommandCall, CommandError, CommandOutcome};
use sim_store::resp3::Reply;

/// ROLE
pub(super) fn role(call: &mut CommandCall<'_, '_>) -> CommandResult {
    Ok(call.node.role_reply())
}

/// REPLCONF option value …: some options are answered by silence.
pub(super) fn replconf(call: &mut CommandCall<'_, '_>) -> CommandOutcome {
    if call.args.len().is_multiple_of(2) {
        return CommandOutcome::Reply(CommandError::SYNTAX.into());
    }
    for pair in call.args[1..].chunks_exact(2) {
        match text(&pair[0]).to_ascii_lowercase().as_str() {
            "listening-port" | "rdb-only" => {
                if let Err(error) = integer(&pair[1]) {
                    return CommandOutcome::Reply(error.into());
                }
            }
            "ip-address" | "capa" => {}
            "ack" => return CommandOutcome::Replies(Vec::new()),
            "getack" => {
                if let Some(link) = call.node.replication.upstream.link() {
                    call.node.acknowledge(call.ctx, link);
                }
                return CommandOutcome::Replies(Vec::new());
            }
            _ => {
                let option = text(&pair[0]);
                let error = format_args!("Unrecognized REPLCONF option: {option}");
                return CommandOutcome::Reply(CommandError::err(error).into());
            }
        }
    }
    CommandOutcome::Reply(Reply::ok())
}

/// SYNC: the client gets the data set. A real one would get the stream of writes after it.
pub(super) fn sync(call: &mut CommandCall<'_, '_>) -> CommandOutcome {
    match call.node.snapshot_asked(call.ctx, call.client) {
        Ok(()) => CommandOutcome::Replies(Vec::new()),
        Err(error) => CommandOutcome::Reply(CommandError::fixed(error).into()),
    }
}

/// PSYNC id offset
pub(super) fn psync(call: &mut CommandCall<'_, '_>) -> CommandResult {
    Err(CommandError::fixed(call.node.psync_refusal()))
}
