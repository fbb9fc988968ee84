//! Handles `SYNC` from an ordinary client, such as `redis-cli --cluster backup`. The client
//! receives an RDB file and counts as a replica until it disconnects. It never has to acknowledge
//! an offset.

use std::net::{IpAddr, Ipv4Addr};

use crate::Node;
use crate::effect::{Ctx, Effect, LinkId};
use crate::replication::downstream::{NO_MASTER_LINK, Replica};
use crate::replication::pending_replicas::PendingReplica;
use crate::wire::replication::ReplMessage;
use sim_core::Reply;
use sim_store::commands::CommandError;

impl Node {
    /// Handles `SYNC` from a client (A.9). A repeated `SYNC` is ignored.
    ///
    /// # Errors
    /// Returns an error if this node is a replica that is not connected to its master.
    pub(crate) fn handle_client_sync(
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

        let registration =
            self.clients.get(client).map(|client| client.registration).unwrap_or_default();
        let pending = PendingReplica::new(IpAddr::V4(Ipv4Addr::LOCALHOST), registration);
        let replica = Replica { is_client: true, ..Replica::new(client, pending, self.unix_now()) };

        notice!(self, ctx, "Replica {replica} asks for synchronization");
        self.server.stats.sync_full += 1;
        self.full_resync(ctx, replica);
        Ok(())
    }

    /// Returns the error for `PSYNC` from a client, which is not modelled.
    pub(crate) fn psync_refusal(&self) -> CommandError {
        if self.replication.lacks_master() {
            CommandError::from_static(NO_MASTER_LINK)
        } else {
            CommandError::not_modelled("psync")
        }
    }
}

impl Replica {
    /// Sends a message to the replica. A `SYNC` client receives only the complete RDB.
    pub(super) fn send(&self, ctx: &mut Ctx<'_>, message: ReplMessage) {
        let effects = &mut ctx.out.effects;
        match message {
            message if !self.is_client => effects.push(Effect::ReplSend(self.link, message)),
            ReplMessage::RdbChunk(dump, part) if dump.is_last(part) => {
                effects.push(Effect::Frame(self.link, Reply::Bulk(dump.to_rdb()).into()));
            }
            _ => {}
        }
    }
}
