//! What comes of a command, and handing it to the client.

use crate::Node;
use crate::clients::client::{Block, ReplyMode};
use crate::clients::command::CommandError;
use crate::clients::command::migrate::PendingMigrate;
use crate::effect::{Ctx, Effect, LinkId};
use sim_store::commands::blocking::BlockingOutcome;
use sim_store::resp3::Reply;

/// What comes of a command.
pub(crate) enum CommandOutcome {
    /// An answer.
    Reply(Reply),
    /// Several answers, or none at all.
    Replies(Vec<Reply>),
    /// An answer, then the connection is closed.
    Farewell(Reply),
    /// The client waits.
    Blocked(Block),
    /// The process waits for another server.
    Awaits(Box<PendingMigrate>),
}

/// The result of a command that may do more than reply once.
pub(crate) type ControlResult = Result<CommandOutcome, CommandError>;

impl From<BlockingOutcome> for CommandOutcome {
    fn from(attempt: BlockingOutcome) -> CommandOutcome {
        match attempt {
            BlockingOutcome::Done(reply) => CommandOutcome::Reply(reply),
            BlockingOutcome::Blocked(wait) => CommandOutcome::Blocked(wait.into()),
        }
    }
}

impl From<CommandError> for CommandOutcome {
    fn from(error: CommandError) -> CommandOutcome {
        CommandOutcome::Reply(error.into())
    }
}

/// Hands a command's outcome to the client. One that waits, be it only for the end of a pause, is not
/// over.
pub(super) fn conclude(
    node: &mut Node,
    client: LinkId,
    outcome: CommandOutcome,
    asking: bool,
    ctx: &mut Ctx<'_>,
) {
    match outcome {
        CommandOutcome::Reply(reply) => {
            let wanted = finish(node, client, asking);
            answer(node, client, reply, wanted, true, ctx);
        }
        CommandOutcome::Replies(replies) => {
            let wanted = finish(node, client, asking);
            // Pushes may accompany a reply. If there are only pushes, the last one completes the command.
            let reply = replies.iter().position(|reply| !matches!(reply, Reply::Push(_)));
            let last = reply.or(replies.len().checked_sub(1));
            for (at, reply) in replies.into_iter().enumerate() {
                answer(node, client, reply, wanted, Some(at) == last, ctx);
            }
        }
        CommandOutcome::Farewell(reply) => {
            let wanted = finish(node, client, asking);
            answer(node, client, reply, wanted, true, ctx);
            node.clients.leave(client);
            ctx.out.effects.push(Effect::CloseClient(client));
        }
        CommandOutcome::Blocked(block) => node.clients.block(client, block),
        CommandOutcome::Awaits(awaited) => node.clients.awaited = Some(awaited),
    }
}

/// A command is over: what was said for it alone no longer holds. Says whether the client wants to hear
/// what has come of it.
fn finish(node: &mut Node, client: LinkId, asking: bool) -> bool {
    let Some(state) = node.clients.get_mut(client) else { return true };
    // ASKING holds for one command, or for a whole transaction (§11.11).
    state.asking &= asking || state.transaction.is_some();
    state.is_acknowledged = false;
    if let Some(tracking) = &mut state.tracking
        && state.transaction.is_none()
    {
        tracking.caching &= state.registration.last_command.starts_with("client");
    }
    let (wanted, next) = match state.replies {
        ReplyMode::On => (true, ReplyMode::On),
        ReplyMode::Off => (false, ReplyMode::Off),
        ReplyMode::SkipNext => (true, ReplyMode::Skip),
        ReplyMode::Skip => (false, ReplyMode::On),
    };
    state.replies = next;
    wanted
}

#[inline(always)]
fn answer(
    node: &mut Node,
    client: LinkId,
    reply: Reply,
    wanted: bool,
    ends_command: bool,
    ctx: &mut Ctx<'_>,
) {
    if let Some(error) = reply.error() {
        node.server.stats.count_error(error);
    }
    if wanted {
        node.clients.send(ctx, client, reply, ends_command);
    }
}
