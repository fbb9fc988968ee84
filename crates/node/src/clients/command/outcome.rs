//! Command outcomes, and delivery of their replies to the client.

use crate::Node;
use crate::clients::client::{Block, ReplyMode};
use crate::clients::command::CommandError;
use crate::clients::command::migrate::PendingMigrate;
use crate::clients::output::ReplyKind;
use crate::effect::{Ctx, Effect, LinkId};
use sim_core::Since;
use sim_core::resp3::Reply;
use sim_store::commands::blocking::BlockingOutcome;

/// CLIENT REPLY does not suppress the confirmations of subscriptions.
const PUSHES_IGNORE_REPLY_MODE: Since = Since::redis(7, 0).and_redis_6_2(12);

/// What happens to a client's ASKING flag when a command finishes outside a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AskingFlag {
    Keep,
    Clear,
}

/// The result of executing a command.
pub(crate) enum CommandOutcome {
    Reply(Reply),
    /// Zero or more replies.
    Replies(Vec<Reply>),
    /// A final reply, after which the connection is closed.
    ReplyAndClose(Reply),
    /// The client is blocked.
    Blocked(Box<Block>),
    /// The whole server is blocked on a synchronous MIGRATE call.
    Migrating(Box<PendingMigrate>),
}

/// The result of a command that can block, close the connection or send several replies.
pub(crate) type ControlResult = Result<CommandOutcome, CommandError>;

impl From<BlockingOutcome> for CommandOutcome {
    fn from(attempt: BlockingOutcome) -> CommandOutcome {
        match attempt {
            BlockingOutcome::Done(reply) => CommandOutcome::Reply(reply),
            BlockingOutcome::Blocked(wait) => CommandOutcome::blocked(wait.into()),
        }
    }
}

impl CommandOutcome {
    pub(super) fn blocked(block: Block) -> CommandOutcome {
        CommandOutcome::Blocked(Box::new(block))
    }
}

impl From<CommandError> for CommandOutcome {
    fn from(error: CommandError) -> CommandOutcome {
        CommandOutcome::Reply(error.into())
    }
}

/// Replies to the client or blocks it, depending on the command's outcome. Per-command flags such
/// as ASKING stay set while the client is blocked.
pub(super) fn deliver_outcome(
    node: &mut Node,
    client: LinkId,
    outcome: CommandOutcome,
    asking: AskingFlag,
    ctx: &mut Ctx<'_>,
) {
    let stays_open = node.clients.get(client).is_none_or(|state| !state.closes_after_reply);
    match outcome {
        CommandOutcome::Reply(reply) if stays_open => {
            let wants_reply = finish_command(node, client, asking);
            send_reply(node, client, reply, wants_reply, ReplyKind::Final, ctx);
        }
        CommandOutcome::Replies(replies) => {
            let wants_reply = finish_command(node, client, asking);
            send_replies(node, client, replies, wants_reply, ctx);
        }
        CommandOutcome::Reply(reply) | CommandOutcome::ReplyAndClose(reply) => {
            let wants_reply = finish_command(node, client, asking);
            send_reply(node, client, reply, wants_reply, ReplyKind::Final, ctx);
            node.clients.remove(client);
            ctx.out.effects.push(Effect::CloseClient(client));
        }
        CommandOutcome::Blocked(block) => node.clients.block(client, *block),
        CommandOutcome::Migrating(pending) => node.clients.pending_migrate = Some(pending),
    }
}

/// Resets the flags that only apply to one command. Returns false if CLIENT REPLY suppresses the
/// reply.
fn finish_command(node: &mut Node, client: LinkId, asking: AskingFlag) -> bool {
    let Some(state) = node.clients.get_mut(client) else { return true };

    // ASKING applies to one command, or to a whole transaction (§11.11).
    if asking == AskingFlag::Clear && state.transaction.is_none() {
        state.asking = false;
    }
    state.is_acknowledged = false;

    // CLIENT CACHING has to outlast the CLIENT command that sets it.
    if let Some(tracking) = &mut state.tracking
        && state.transaction.is_none()
        && !state.registration.last_command.starts_with("client")
    {
        tracking.caching = false;
    }

    let (wants_reply, next_mode) = match state.replies {
        ReplyMode::On => (true, ReplyMode::On),
        ReplyMode::Off => (false, ReplyMode::Off),
        ReplyMode::SkipNext => (true, ReplyMode::Skip),
        ReplyMode::Skip => (false, ReplyMode::On),
    };
    state.replies = next_mode;
    wants_reply
}

/// Sends the replies of one command. `wants_reply` is false if CLIENT REPLY suppresses them.
fn send_replies(
    node: &mut Node,
    client: LinkId,
    replies: Vec<Reply>,
    wants_reply: bool,
    ctx: &mut Ctx<'_>,
) {
    // A reply may be accompanied by push messages. If there is no regular reply, the last push
    // message completes the command.
    let regular_reply = replies.iter().position(|reply| !matches!(reply, Reply::Push(_)));
    let completing_index = regular_reply.unwrap_or(replies.len().saturating_sub(1));

    let forces_pushes = PUSHES_IGNORE_REPLY_MODE.is_in(node.config.version.release());
    for (index, reply) in replies.into_iter().enumerate() {
        let is_forced = forces_pushes && matches!(reply, Reply::Push(_));
        let kind = if index == completing_index { ReplyKind::Final } else { ReplyKind::Additional };
        send_reply(node, client, reply, wants_reply || is_forced, kind, ctx);
    }
}

#[inline(always)]
fn send_reply(
    node: &mut Node,
    client: LinkId,
    reply: Reply,
    wants_reply: bool,
    kind: ReplyKind,
    ctx: &mut Ctx<'_>,
) {
    if let Some(error) = reply.error() {
        node.server.stats.count_error(error);
    }
    if wants_reply {
        node.clients.send(ctx, client, reply, kind);
    }
}
