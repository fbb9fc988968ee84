//! `CLUSTER RESET` (§9.21) and `CLUSTER REPLICATE NO ONE`.

use crate::bus::{Bus, BusCtx, BusLine, Decision, ShardId, Todo, later};
use crate::effect::Notice;
use crate::table::PeerIx;
use crate::wire::packet::Epoch;
use sim_core::NodeId;

impl Bus {
    /// Forgets all other nodes and slot assignments (`clusterReset`, §9.21).
    pub(crate) fn reset_cluster(&mut self, ctx: &mut BusCtx<'_>, hard: bool, client: &str) {
        self.log(ctx, BusLine::Resets { client });

        if later::leaves_shard_on_reset(self, hard) {
            self.move_to_new_shard(ctx);
        }
        if !self.is_master() {
            self.become_empty_master(ctx);
        }
        ctx.push_decision(Decision::CancelMigration("CLUSTER RESET"));
        self.reset_manual_failover(ctx);

        self.after_decisions(ctx, move |bus, ctx| {
            bus.forget_slots_and_peers(ctx);
            if hard {
                bus.take_new_identity(ctx);
            }
            bus.todo.add(Todo::SAVE | Todo::UPDATE | Todo::FSYNC);
        });
    }

    fn forget_slots_and_peers(&mut self, ctx: &mut BusCtx<'_>) {
        let nodes: Vec<PeerIx> = self.table.order().to_vec();
        self.slots.close_all();
        for &node in &nodes {
            self.del_node_slots(node);
        }

        for node in nodes {
            if node != self.myself {
                self.remove_node(ctx, node);
            }
        }
        if later::tracks_shards(self) {
            self.add_to_shard_list(self.myself);
        }
        if later::gossips_forgotten_nodes(self) {
            self.blacklist.clear();
        }
    }

    fn become_empty_master(&mut self, ctx: &mut BusCtx<'_>) {
        self.make_master(ctx, self.myself);
        ctx.push_decision(Decision::BecomeMaster);
        ctx.push_decision(Decision::FlushKeys);
        if later::flushes_file_on_reset(self) {
            ctx.push_decision(Decision::FlushRdbFile);
        }
    }

    /// Moves this node to a new shard with a random ID.
    fn move_to_new_shard(&mut self, ctx: &mut BusCtx<'_>) {
        let founder = NodeId::random(&mut self.id_rng);
        self.shards.join(self.myself, Some(ctx.ids.intern(founder)));
        self.log(ctx, BusLine::NewShard { shard: ShardId(founder) });
    }

    /// Turns this node into an empty master in a new shard (CLUSTER REPLICATE NO ONE).
    pub(crate) fn leave_master(&mut self, ctx: &mut BusCtx<'_>, client: &str) {
        self.log(ctx, BusLine::LeavesMaster { client });
        self.become_empty_master(ctx);
        self.slots.close_all();
        self.reset_manual_failover(ctx);
        self.after_decisions(ctx, Bus::move_to_new_shard);
        self.todo.add(Todo::SAVE | Todo::UPDATE | Todo::FSYNC | Todo::TELL_ALL);
    }

    /// Generates a new node ID and zeroes the epochs, for a hard reset (§9.21.5).
    fn take_new_identity(&mut self, ctx: &mut BusCtx<'_>) {
        self.last_vote_epoch = Epoch(0);
        let id = NodeId::random(&mut self.id_rng);
        let node = ctx.ids.intern(id);
        self.table.rename(ctx.ids, self.myself, node);
        ctx.out.notice(Notice::OwnId(node));
        self.set_current_epoch(ctx, Epoch(0));
        self.set_config_epoch(ctx, self.myself, Epoch(0));
        self.log(ctx, BusLine::EpochReset);
        self.log(ctx, BusLine::HardReset { me: id });
    }
}
