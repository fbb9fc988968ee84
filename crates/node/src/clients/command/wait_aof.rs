//! WAITAOF, which waits until a client's writes have been fsynced on this node and its replicas.

use crate::Node;
use crate::clients::client::{AwaitedAcks, Block};
use crate::clients::command::{CommandCall, CommandError, CommandOutcome, ControlResult};
use crate::config::setting::AppendFsync;
use crate::effect::KnownDifference;
use sim_core::Since;
use sim_core::resp3::Reply;
use sim_store::commands::blocking::deadline_in_millis;

const REPLIES_BEFORE_FSYNC: Since = Since::valkey(9, 1);

const NO_AOF: CommandError = CommandError::from_static(
    "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.",
);

/// Implements `WAITAOF numlocal numreplicas timeout`.
pub(super) fn wait_aof(call: &mut CommandCall<'_, '_>) -> ControlResult {
    let needs_local_fsync = match call.integer(1)? {
        0 => false,
        1 => true,
        _ => return Err(CommandError::err("value is out of range, value must between 0 and 1")),
    };
    let replicas = call.integer(2).ok().filter(|&count| count >= 0);
    let replicas = replicas.ok_or(CommandError::NOT_POSITIVE)?;
    let deadline = deadline_in_millis(call.arg(3), call.now())?;

    if call.node.replication.master.is_some() {
        return Err(CommandError::from_static(
            "ERR WAITAOF cannot be used with replica instances. Please also note that writes to \
             replicas are just local and are not propagated.",
        ));
    }

    let offset = call.node.clients.get(call.client).map_or(0, |client| client.write_offset);
    let awaited = AwaitedAcks { deadline, offset, replicas };
    if call.node.is_aof_wait_over(&awaited, needs_local_fsync) || call.in_exec {
        return Ok(CommandOutcome::Reply(call.node.aof_wait_reply(&awaited, needs_local_fsync)));
    }
    let syncs_in_background =
        call.node.config.appendonly && call.node.config.append_fsync == AppendFsync::EverySecond;
    if syncs_in_background && REPLIES_BEFORE_FSYNC.is_in(call.release()) {
        call.ctx.out.known_differences.note(KnownDifference::EarlyWaitAof);
    }
    call.node.replication.acks_wanted = true;
    Ok(CommandOutcome::blocked(Block::WaitAof(awaited, needs_local_fsync)))
}

impl Node {
    /// Returns whether this node has fsynced `offset`, and the number of replicas that have.
    fn fsync_counts(&self, offset: u64) -> (bool, i64) {
        let replicas = self.replication.online().filter(|replica| replica.fsynced_offset >= offset);
        (self.fsynced_offset().is_some_and(|fsynced| fsynced >= offset), replicas.count() as i64)
    }

    /// Returns true if a WAITAOF is satisfied, or fails because the AOF is off.
    pub(super) fn is_aof_wait_over(&self, awaited: &AwaitedAcks, is_local: bool) -> bool {
        if is_local && !self.config.appendonly {
            return true;
        }
        let (is_fsynced, replicas) = self.fsync_counts(awaited.offset);
        (is_fsynced || !is_local) && replicas >= awaited.replicas
    }

    pub(super) fn aof_wait_reply(&self, awaited: &AwaitedAcks, is_local: bool) -> Reply {
        if is_local && !self.config.appendonly {
            return NO_AOF.into();
        }
        let (is_fsynced, replicas) = self.fsync_counts(awaited.offset);
        Reply::Array(vec![Reply::Int(is_fsynced.into()), Reply::Int(replicas)])
    }

    /// Returns true if a client is blocked in WAITAOF.
    pub(crate) fn has_aof_waiter(&self) -> bool {
        let mut clients =
            self.clients.blocked_order.iter().filter_map(|&link| self.clients.get(link));
        clients.any(|client| matches!(client.block, Some(Block::WaitAof(..))))
    }
}
