//! Replication commands sent by ordinary clients: ROLE, REPLCONF, SYNC and PSYNC.
//!
//! Simulated replicas use dedicated links instead, so a client can only request a snapshot.

use crate::clients::command::{CommandCall, CommandError, CommandOutcome, ControlResult};
use sim_core::Since;
use sim_core::resp3::Reply;
use sim_store::commands::CommandResult;
use sim_store::commands::error::{keyword, parse_integer, text};

const ANNOUNCES_VERSION: Since = Since::valkey(8, 0);
const FILTERS_RDB: Since = Since::redis(7, 0);

pub(super) fn role(call: &mut CommandCall<'_, '_>) -> CommandResult {
    Ok(call.node.role_reply())
}

/// Implements REPLCONF. ACK and GETACK produce no reply.
pub(super) fn replconf(call: &mut CommandCall<'_, '_>) -> ControlResult {
    let (pairs, unpaired) = call.args[1..].as_chunks::<2>();
    if !unpaired.is_empty() {
        return Err(CommandError::SYNTAX);
    }

    for [option, value] in pairs {
        match keyword(option).as_str() {
            "listening-port" | "rdb-only" => {
                parse_integer(value)?;
            }
            "ip-address" | "capa" => {}
            "version" if ANNOUNCES_VERSION.is_in(call.release()) => {}
            "rdb-filter-only" if FILTERS_RDB.is_in(call.release()) => {
                return Err(CommandError::not_modelled("replconf rdb-filter-only"));
            }
            "ack" => return Ok(CommandOutcome::Replies(Vec::new())),
            "getack" => {
                if let Some(link) = call.node.replication.upstream.link() {
                    call.node.acknowledge(call.ctx, link);
                }
                return Ok(CommandOutcome::Replies(Vec::new()));
            }
            _ => {
                let option = text(option);
                let error = format_args!("Unrecognized REPLCONF option: {option}");
                return Err(CommandError::err(error));
            }
        }
    }
    Ok(CommandOutcome::Reply(Reply::ok()))
}

/// Implements SYNC. The client only receives the snapshot. A real Redis server would also send the
/// replication stream afterwards.
pub(super) fn sync(call: &mut CommandCall<'_, '_>) -> ControlResult {
    call.node.handle_client_sync(call.ctx, call.client).map_err(CommandError::from_static)?;
    Ok(CommandOutcome::Replies(Vec::new()))
}

/// Implements `PSYNC id offset`.
pub(super) fn psync(call: &mut CommandCall<'_, '_>) -> CommandResult {
    Err(call.node.psync_refusal())
}
