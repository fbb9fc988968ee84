//! Replicas that have followed their master for some time when the run begins: both sides know what they
//! know after a full synchronization (A.9).

use std::sync::Arc;

use crate::Node;
use crate::clients::client::Registration;
use crate::config::Config;
use crate::effect::{Ctx, LinkEnd, LinkId};
use crate::replication::callers::Caller;
use crate::replication::downstream::{Replica, ReplicaStage};
use crate::wire::replication::StreamCommand;
use sim_store::keys::dump::Dump;
use sim_store::rules::Rule;

impl Node {
    /// I have had a replica with this configuration for some time, at the other end of this link.
    /// Returns what I have sent it, if I have any keys yet.
    pub fn settle_replica(
        &mut self,
        ctx: &mut Ctx<'_>,
        end: &LinkEnd,
        its: &Config,
    ) -> Option<Arc<Dump>> {
        if self.is_loading() {
            return None;
        }
        let unix_now = self.unix_now();
        let registration =
            Registration { last_command: "replconf", ..self.clients.register(unix_now) };
        let mut caller = Caller::new(end.remote_ip, registration);
        (caller.port, caller.announced) = its.announced_as_replica();
        let replica = Replica::new(end.id, caller, unix_now);
        self.replication.replicas.push(replica);
        self.begin_backlog(ctx);
        if self.config.version.has(Rule::DelaysAreShort) && self.replication.history.offset == 0 {
            // My replicas have got PINGs since then. That matters where a replica with an offset of 0 counts as empty.
            self.replication.history.feed(&StreamCommand::Ping);
        }
        let dump = Arc::new(self.dump(ctx));
        self.server.storage.file = Some(Arc::clone(&dump));
        self.server.stats.sync_full += 1;
        let acknowledged = self.replication.history.offset;
        if let Some(replica) = self.replication.replicas.last_mut() {
            (replica.stage, replica.acknowledged) = (ReplicaStage::Online, acknowledged);
        }
        self.count_good_replicas();
        Some(dump)
    }

    /// I have followed my master on this link for some time, and this is what it sent me first.
    pub fn settle_upstream(&mut self, ctx: &mut Ctx<'_>, link: LinkId, dump: &Arc<Dump>) {
        let (Some(master), Some(position)) = (self.bus.my_master(), dump.keys.position) else {
            return;
        };
        self.replication.master = Some(ctx.ids.endpoint(self.bus.table.endpoint(master)));
        self.keys = dump.keys.loaded();
        self.server.storage.file = Some(Arc::clone(dump));
        self.follow_from(link, position);
    }
}
