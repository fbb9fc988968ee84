//! Sends replies and out-of-band messages to clients, each in its client's protocol.

use crate::clients::client::Clients;
use crate::effect::{Ctx, Effect, LinkId};
use sim_store::resp3::{Frame, Reply};

impl Clients {
    /// Sends an out-of-band message.
    pub(crate) fn push(&self, ctx: &mut Ctx<'_>, link: LinkId, message: Reply) {
        self.send(ctx, link, message, false);
    }

    /// Sends a reply. See [`Frame::ends_command`].
    pub(crate) fn send(&self, ctx: &mut Ctx<'_>, link: LinkId, reply: Reply, ends_command: bool) {
        let is_resp3 = self.get(link).is_some_and(|client| client.speaks_resp3);
        ctx.out.effects.push(Effect::Frame(link, Frame { reply, is_resp3, ends_command }));
    }
}
