//! Moving nodes between shards when they announce a shard ID or a new master.

use crate::bus::{Bus, Todo, later};
use crate::effect::{Ctx, Effect, KnownDifference};
use crate::table::PeerIx;
use crate::wire::packet::Packet;
use sim_core::{Ids, NodeIx, Release, Since};

/// A new shard ID applies to a master and all of its replicas together (redis#13468). In other
/// releases, only the local node follows its master.
pub(super) const MOVES_WHOLE_SHARD: Since =
    Since::redis_only(8, 0).and_redis_7_2(7).and_redis_7_4(2);
/// A replica's shard ID is rejected if it differs from its master's (redis#13877).
const COMPARES_WITH_MASTER: Since = Since::redis_only(8, 0).and_redis_7_2(8).and_redis_7_4(3);
/// The same, but with the end of the replica's chain of masters.
const COMPARES_WITH_TOP_MASTER: Since = Since::valkey(8, 1);
/// The search for the end of a chain stops if it returns to its start.
const DETECTS_OWN_CYCLE: Since = Since::valkey(8, 0);

impl Bus {
    /// Returns true if a real server would never find the end of a node's chain of masters.
    #[inline]
    pub(crate) fn hangs_on_replica_cycle(&self, ix: PeerIx) -> bool {
        let top = self.top_master(ix);
        let is_cycle = self.table.peer(top).replica_of().is_some();
        is_cycle && !(top == ix && DETECTS_OWN_CYCLE.is_in(self.rules.version.release()))
    }

    /// Records the shard ID in a heartbeat. Without one, the sender is placed in its master's shard.
    #[inline]
    pub(in crate::bus) fn learn_shard(
        &mut self,
        ctx: &mut Ctx<'_>,
        sender: PeerIx,
        packet: &Packet,
    ) {
        if !later::tracks_shards(self) {
            return;
        }
        let release = self.rules.version.release();
        let announced = packet.gossip.extensions.shard;
        let follows_chain = announced.is_none() || COMPARES_WITH_TOP_MASTER.is_in(release);
        if follows_chain && self.hangs_on_replica_cycle(sender) {
            ctx.out.known_differences.note(KnownDifference::HangInReplicaCycle);
        }

        let is_my_master = self.my_master() == Some(sender);
        if let Some(shard) = announced {
            if is_my_master || self.shard(sender) != announced {
                self.update_shard(ctx, sender, shard);
            }
            return;
        }

        // See redis#12507, redis#12603 and redis#12695.
        if matches!(release, Release::Redis(7, 2, ..4)) {
            ctx.out.known_differences.note(KnownDifference::CrashInMixedCluster);
        }
        let master = self.top_master(sender);
        if is_my_master || !self.same_shard(sender, master) {
            self.adopt_shard(ctx, sender, master);
        }
    }

    /// Moves a node to the shard of `master`.
    pub(in crate::bus) fn adopt_shard(&mut self, ctx: &mut Ctx<'_>, node: PeerIx, master: PeerIx) {
        let shard = self.intern_shard(ctx.ids, master);
        self.update_shard(ctx, node, shard);
    }

    /// Moves a node to a shard, along with the nodes that follow it there (`updateShardId`).
    fn update_shard(&mut self, ctx: &mut Ctx<'_>, node: PeerIx, shard: NodeIx) {
        if self.rejects_shard(node, shard) {
            return;
        }

        let mut followers = Vec::new();
        if !MOVES_WHOLE_SHARD.is_in(self.rules.version.release()) {
            if self.my_master() == Some(node) && self.shard(self.myself) != Some(shard) {
                followers.push(self.myself);
            }
        } else if self.shard(node) != Some(shard) {
            match self.table.peer(node).replica_of() {
                Some(master) => followers.push(master),
                None => followers.extend(self.table.replicas(node)),
            }
        }

        let mut todo_flags = self.move_to_shard(ctx.ids, node, shard, Todo::SAVE);
        for follower in followers {
            todo_flags |= self.move_to_shard(ctx.ids, follower, shard, Todo::SAVE | Todo::FSYNC);
        }
        if todo_flags.any(Todo::SAVE) {
            let text = self.text_to_save(ctx.ids);
            ctx.out
                .effects
                .push(Effect::SaveConfigInstantly { text, fsync: todo_flags.any(Todo::FSYNC) });
        }
    }

    fn rejects_shard(&self, node: PeerIx, shard: NodeIx) -> bool {
        let release = self.rules.version.release();
        if COMPARES_WITH_TOP_MASTER.is_in(release) {
            // A replica of an unknown master ends its own chain, so it keeps its random ID.
            let is_replica = self.table.flags(node).is_replica();
            return is_replica && self.shard(self.top_master(node)) != Some(shard);
        }
        let Some(master) = self.table.peer(node).replica_of() else { return false };
        COMPARES_WITH_MASTER.is_in(release) && self.shard(master) != Some(shard)
    }

    /// Sets a node's shard, and schedules `save` if that is a change.
    ///
    /// If both IDs were created for the same node, `save` is returned instead, to be done at once.
    /// That happens whenever two nodes meet, so even a brief stall would shift the times in every
    /// stored snapshot that creates a cluster.
    fn move_to_shard(&mut self, ids: &Ids, ix: PeerIx, shard: NodeIx, save: Todo) -> Todo {
        if self.shard(ix) == Some(shard) {
            return Todo::NOTHING;
        }
        let previous = self.shard_id(ids, ix);
        self.shards.join(ix, Some(shard));

        if previous.0.is_variant_of(ids.id(shard)) {
            return save;
        }
        self.todo.add(save);
        Todo::NOTHING
    }
}
