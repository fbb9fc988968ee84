//! Sends replies and out-of-band messages to clients, each in its client's protocol.

use crate::Node;
use crate::clients::client::ClientRegistry;
use crate::effect::{Ctx, Effect, LinkId};
use sim_core::Since;
use sim_core::resp3::{Frame, Reply};

/// Since Redis 7.2, a subscriber receives the messages that its own command, transaction or script
/// has published after the reply.
const REPLY_PRECEDES_OWN_MESSAGES: Since = Since::redis(7, 2);

/// Whether a reply ends its command. See [`Frame::ends_command`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReplyKind {
    Final,
    Additional,
}

impl ClientRegistry {
    /// Sends an out-of-band message.
    pub(crate) fn push(&self, ctx: &mut Ctx<'_>, link: LinkId, message: Reply) {
        self.send(ctx, link, message, ReplyKind::Additional);
    }

    /// Sends a reply.
    pub(crate) fn send(&self, ctx: &mut Ctx<'_>, link: LinkId, reply: Reply, kind: ReplyKind) {
        let ends_command = kind == ReplyKind::Final;
        let is_resp3 = self.get(link).is_some_and(|client| client.uses_resp3);
        ctx.out.effects.push(Effect::Frame(link, Frame { reply, is_resp3, ends_command }));
    }
}

impl Node {
    /// Moves the messages that `client` has been sent since effect number `start` behind the reply
    /// to its command.
    pub(crate) fn postpone_own_messages(&self, ctx: &mut Ctx<'_>, client: LinkId, start: usize) {
        if !REPLY_PRECEDES_OWN_MESSAGES.is_in(self.config.version.release()) {
            return;
        }
        let effects = &mut ctx.out.effects;
        let messages: Vec<Effect> =
            effects.extract_if(start.., |effect| is_message_to(effect, client)).collect();
        effects.extend(messages);
    }
}

/// Returns true if the effect sends a `message`, `pmessage` or `smessage` to `client`.
fn is_message_to(effect: &Effect, client: LinkId) -> bool {
    let Effect::Frame(link, Frame { reply: Reply::Push(parts), .. }) = effect else { return false };
    *link == client
        && matches!(parts.first(), Some(Reply::Bulk(kind)) if kind.ends_with(b"message"))
}
