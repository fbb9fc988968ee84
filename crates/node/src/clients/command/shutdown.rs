//! SHUTDOWN (Appendix B.1).

use crate::Node;
use crate::clients::client::Block;
use crate::clients::command::{CommandCall, CommandError, CommandOutcome, ControlResult, wait};
use crate::config::ShutdownFlags;
use crate::effect::Ctx;
use sim_core::Since;
use sim_core::resp3::Reply;
use sim_store::commands::error::is_keyword;

/// Since Redis 7.0, SHUTDOWN takes several options, including ABORT.
const HAS_ABORT: Since = Since::redis(7, 0);
const SHUTDOWN_ERROR: &str = "ERR Errors trying to SHUTDOWN. Check logs.";

/// The state of a shutdown after one of its steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ShutdownState {
    /// The process exits.
    Done,
    /// The server is waiting for its replicas.
    Waiting,
    /// The shutdown failed, and the server continues to run.
    Failed,
}

/// Implements SHUTDOWN. The client gets a reply only if the shutdown fails or is aborted.
pub(super) fn shutdown(call: &mut CommandCall<'_, '_>) -> ControlResult {
    let release = call.release();
    let options = &call.args[1..];
    if !HAS_ABORT.is_in(release) && options.len() > 1 {
        return Err(CommandError::SYNTAX);
    }

    let is_abort = !options.is_empty() && options.iter().all(|word| is_keyword(word, "abort"));
    if is_abort && HAS_ABORT.is_in(release) {
        let was_in_progress = call.node.abort_shutdown(call.ctx);
        if !was_in_progress {
            return Err(CommandError::from_static("ERR No shutdown in progress."));
        }
        return Ok(CommandOutcome::Reply(Reply::ok()));
    }

    let flags = ShutdownFlags::parse(options, release).ok_or(CommandError::SYNTAX)?;
    if flags.failover && !call.node.in_cluster_mode() {
        return Err(CommandError::err("SHUTDOWN FAILOVER is only supported in cluster mode."));
    }
    match call.node.prepare_for_shutdown(call.ctx, flags) {
        ShutdownState::Done => Ok(CommandOutcome::Replies(Vec::new())),
        ShutdownState::Waiting => Ok(CommandOutcome::blocked(Block::Shutdown)),
        ShutdownState::Failed => Err(CommandError::from_static(SHUTDOWN_ERROR)),
    }
}

/// Sends an error to the clients that are waiting for a shutdown that has been cancelled.
pub(crate) fn fail_blocked_shutdowns(node: &mut Node, ctx: &mut Ctx<'_>) {
    for link in node.clients.blocked_order.clone() {
        let Some(client) = node.clients.get(link) else { continue };
        if matches!(client.block, Some(Block::Shutdown)) {
            wait::end_wait(node, link, CommandError::from_static(SHUTDOWN_ERROR).into(), ctx);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::lab::Lab;
    use sim_core::Version;

    #[test]
    fn options_depend_on_the_release() {
        const SYNTAX: &str = "ERR syntax error";
        for (version, words, expected) in [
            ("6.2.3", "NOSAVE SAVE", SYNTAX),
            ("6.2.3", "ABORT", SYNTAX),
            ("redis-8.2", "ABORT", "ERR No shutdown in progress."),
            ("redis-8.2", "ABORT NOW", SYNTAX),
            ("redis-8.2", "FAILOVER", SYNTAX),
            ("valkey-8.1", "SAFE", SYNTAX),
            ("redis-8.2", "DEFAULT", SYNTAX),
            ("valkey-9.1", "SAFE", "ERR Errors trying to SHUTDOWN. Check logs."),
        ] {
            let mut lab = Lab::formed(1, 0, 3_000);
            lab.set_version(Version::named(version).unwrap());
            let reply = lab.ask(0, &format!("SHUTDOWN {words}"));
            assert_eq!(reply.error(), Some(expected), "{version} {words}");
        }
    }
}
