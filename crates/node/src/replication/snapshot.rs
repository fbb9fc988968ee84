//! SYNC said by a client, as `redis-cli --cluster backup` does: it counts as a replica until it closes its
//! connection, gets the data set as an RDB file, and is not asked how far it has come.

use std::net::{IpAddr, Ipv4Addr};

use crate::Node;
use crate::effect::{Ctx, Effect, LinkId};
use crate::replication::callers::Caller;
use crate::replication::downstream::{NO_MASTER_LINK, Replica};
use crate::wire::replication::ReplMessage;
use sim_store::resp::Reply;

impl Node {
    /// A client asks for the data set (A.9). If it is a replica already, nothing happens.
    ///
    /// # Errors
    /// If I have to get the data set myself.
    pub(crate) fn snapshot_asked(
        &mut self,
        ctx: &mut Ctx<'_>,
        client: LinkId,
    ) -> Result<(), &'static str> {
        if self.replication.replica(client).is_some() {
            return Ok(());
        }
        if self.replication.lacks_master() {
            return Err(NO_MASTER_LINK);
        }
        let registration = self.clients.get(client).map(|it| it.registration).unwrap_or_default();
        let caller = Caller::new(IpAddr::V4(Ipv4Addr::LOCALHOST), registration);
        let asking = Replica { is_client: true, ..Replica::new(client, caller, self.unix_now()) };
        notice!(self, ctx, "Replica {asking} asks for synchronization");
        self.server.stats.sync_full += 1;
        self.restart_replica(ctx, asking);
        Ok(())
    }

    /// What a client is told that says PSYNC: it can only ask for the data set.
    pub(crate) fn psync_refusal(&self) -> &'static str {
        match self.replication.lacks_master() {
            true => NO_MASTER_LINK,
            false => "ERR 'psync' is not modelled for clients",
        }
    }
}

impl Replica {
    /// Sends it something. A client hears of the data set only, and when that is complete.
    pub(super) fn tell(&self, ctx: &mut Ctx<'_>, message: ReplMessage) {
        let effects = &mut ctx.out.effects;
        match message {
            message if !self.is_client => effects.push(Effect::ReplSend(self.link, message)),
            ReplMessage::DumpPart(dump, part) if dump.is_last(part) => {
                effects.push(Effect::Frame(self.link, Reply::Bulk(dump.file()).into()));
            }
            _ => {}
        }
    }
}
