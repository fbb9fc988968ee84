//! The checks that a command must pass once it has been routed to this node.
//!
//! They do not change the node, so observers can apply them to a command that no client has sent.

use crate::Node;
use crate::clients::client::ClientFlags;
use crate::clients::command::{
    CommandError, CommandFlags, LOADING, READONLY, Spec, maxmemory, publish, script, transaction,
    wait,
};
use crate::effect::LinkId;
use sim_core::{ByRelease, Since};

const SUBSCRIBE_PREFIXES: ByRelease<&str> = ByRelease("P", &[(Since::redis(7, 0), "P|S")]);

/// The reason why a command is not executed now.
pub(super) enum GateRefusal {
    OutOfMemory,
    NoReplicas,
    ReadOnly,
    Subscribed,
    MasterDown,
    Loading,
    BusyScript(CommandError),
    Paused,
}

/// Checks that the state of the node and the client allows a command to run now. The checks run in
/// the same order as in Redis.
#[inline(always)]
pub(super) fn check(
    node: &Node,
    client: LinkId,
    flags: ClientFlags,
    spec: &Spec,
    args: &[Vec<u8>],
    is_out_of_memory: bool,
) -> Result<(), GateRefusal> {
    if is_out_of_memory && maxmemory::is_denied(node, client, flags, spec, args) {
        return Err(GateRefusal::OutOfMemory);
    }

    let writes = transaction::effective_flags(node, client, spec, args).any(CommandFlags::WRITE);
    if writes && node.lacks_good_replicas() {
        return Err(GateRefusal::NoReplicas);
    }
    if writes && node.replication.master.is_some() && node.config.replica_read_only {
        return Err(GateRefusal::ReadOnly);
    }

    if flags.is_subscriber && !publish::is_allowed_in_subscriber_mode(spec) {
        return Err(GateRefusal::Subscribed);
    }

    // While the dataset is stale or loading, only commands with the matching flag may run.
    let has_flag = |flag| transaction::all_have_flag(node, client, spec, args, flag);
    if node.refuses_stale_reads() && !has_flag(CommandFlags::STALE) {
        return Err(GateRefusal::MasterDown);
    }
    if node.is_loading() && !has_flag(CommandFlags::LOADING) {
        return Err(GateRefusal::Loading);
    }

    if let Some(error) = script::busy_error(node, spec, args) {
        return Err(GateRefusal::BusyScript(error));
    }
    if node.clients.effective_pause().is_some() && wait::is_paused(node, client, spec, args) {
        return Err(GateRefusal::Paused);
    }
    Ok(())
}

impl GateRefusal {
    /// Returns the error reply, or `None` if the command is only postponed.
    pub(super) fn into_error(
        self,
        node: &Node,
        spec: &Spec,
        args: &[Vec<u8>],
    ) -> Option<CommandError> {
        let release = node.config.version.release();
        Some(match self {
            // The constant starts with the `-` of a RESP error.
            GateRefusal::OutOfMemory => CommandError::from_static(&maxmemory::OUT_OF_MEMORY[1..]),
            GateRefusal::NoReplicas => CommandError::NO_REPLICAS,
            GateRefusal::ReadOnly => CommandError::from_static(READONLY),
            GateRefusal::Subscribed => {
                let kinds = SUBSCRIBE_PREFIXES.get(release);
                CommandError::err(format_args!(
                    "Can't execute '{}': only ({kinds})SUBSCRIBE / ({kinds})UNSUBSCRIBE / PING / \
                     QUIT / RESET are allowed in this context",
                    spec.full_name(args, release)
                ))
            }
            GateRefusal::MasterDown => super::MASTER_DOWN,
            GateRefusal::Loading => CommandError::from_static(LOADING.get(release)),
            GateRefusal::BusyScript(error) => error,
            GateRefusal::Paused => return None,
        })
    }
}
