//! CLUSTER RESET (§9.21), and CLUSTER REPLICATE NO ONE.

use crate::Node;
use crate::bus::{BusLine, ShardId, Todo};
use crate::effect::{Ctx, Notice};
use crate::table::PeerIx;
use crate::wire::packet::Epoch;
use sim_store::id::NodeId;

impl Node {
    /// Forgets the cluster (§9.21).
    pub(crate) fn reset_cluster(&mut self, ctx: &mut Ctx<'_>, hard: bool) {
        let me = self.bus.myself;
        let client = self.requester();
        self.log_cluster(ctx, BusLine::Resets { client: &client });
        if self.bus.rules.version.has_shards() && (hard || self.bus.rules.version.is_valkey()) {
            self.found_another_shard(ctx);
        }
        if !self.bus.is_master() {
            self.make_master(ctx, me);
            self.unfollow(ctx);
            self.empty_keys();
        }
        self.cancel_migration(ctx, "CLUSTER RESET");
        self.bus.slots.close_all();
        self.reset_manual_failover();
        let known: Vec<PeerIx> = self.bus.table.order().to_vec();
        for &ix in &known {
            self.bus.del_node_slots(ix);
        }
        for ix in known.into_iter().filter(|&ix| ix != me) {
            self.bus.remove_node(ctx, ix);
        }
        if hard {
            self.become_somebody_else(ctx);
        }
        self.bus.todo.add(Todo::SAVE | Todo::UPDATE | Todo::FSYNC);
    }

    /// I belong to a new shard, alone.
    fn found_another_shard(&mut self, ctx: &mut Ctx<'_>) {
        let founder = NodeId::random(&mut self.bus.identity_draws);
        self.bus.set_shard(self.bus.myself, Some(ctx.ids.intern(founder)));
        self.log_cluster(ctx, BusLine::NewShard { shard: ShardId(founder) });
    }

    /// Becomes an empty master of a new shard (CLUSTER REPLICATE NO ONE).
    pub(crate) fn leave_master(&mut self, ctx: &mut Ctx<'_>) {
        let client = self.requester();
        self.log_cluster(ctx, BusLine::LeavesMaster { client: &client });
        self.make_master(ctx, self.bus.myself);
        self.unfollow(ctx);
        self.empty_keys();
        self.reset_manual_failover();
        self.found_another_shard(ctx);
        self.bus.todo.add(Todo::SAVE | Todo::UPDATE | Todo::FSYNC | Todo::TELL_ALL);
    }

    /// A hard reset: a new id, and epochs from the start (§9.21.5).
    fn become_somebody_else(&mut self, ctx: &mut Ctx<'_>) {
        let bus = &mut self.bus;
        bus.last_vote_epoch = Epoch(0);
        let id = NodeId::random(&mut bus.identity_draws);
        let node = ctx.ids.intern(id);
        bus.table.rename(ctx.ids, bus.myself, node);
        ctx.out.notice(Notice::Myself(node));
        bus.set_current_epoch(ctx, Epoch(0));
        bus.set_config_epoch(ctx, bus.myself, Epoch(0));
        self.log_cluster(ctx, BusLine::EpochReset);
        self.log_cluster(ctx, BusLine::HardReset { me: id });
    }
}
