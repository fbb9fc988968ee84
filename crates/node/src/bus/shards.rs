//! Shard IDs, which group a master with its replicas and survive failovers (since Redis 7.2).
//!
//! Internally, a shard is identified by the node that created it. Each node announces its shard in
//! its packets, and a replica adopts its master's. Versions before 7.2 store nothing here.

use crate::bus::{Bus, BusCtx, BusLine, ShardId, Todo};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::Packet;
use sim_store::id::{Ids, NodeId, NodeIx};
use sim_store::rules::{Rule, Since};
use sim_store::slot::Slot;

const LOGS_EMPTY_HANDOVERS: Since = Since::REDIS;

/// The shard of each node, indexed by `PeerIx`.
#[derive(Debug, Clone, Default)]
pub struct Shards(Vec<Option<NodeIx>>);

impl Bus {
    /// Returns a node's shard, or `None` if it has not been announced.
    #[must_use]
    pub fn shard(&self, ix: PeerIx) -> Option<NodeIx> {
        self.shards.0.get(usize::from(ix.0)).copied().flatten()
    }

    /// Returns the shard ID that log lines show for a node.
    pub(crate) fn shard_id(&self, ids: &Ids, ix: PeerIx) -> ShardId {
        // A node with no announced shard is treated as a shard of its own.
        ShardId(ids.id(self.shard(ix).unwrap_or(self.table.node(ix))))
    }

    pub(super) fn id_and_shard(&self, ids: &Ids, ix: PeerIx) -> (NodeId, ShardId) {
        (self.id_of(ids, ix), self.shard_id(ids, ix))
    }

    pub(super) fn set_shard(&mut self, ix: PeerIx, shard: Option<NodeIx>) {
        let index = usize::from(ix.0);
        if self.shards.0.len() <= index {
            if shard.is_none() {
                return;
            }
            self.shards.0.resize(index + 1, None);
        }
        self.shards.0[index] = shard;
    }

    /// Returns true if both nodes are known to be in the same shard.
    #[must_use]
    pub(super) fn same_shard(&self, one: PeerIx, other: PeerIx) -> bool {
        self.shard(one).is_some() && self.shard(one) == self.shard(other)
    }

    /// Creates one shard for each master and assigns the master and its replicas to it.
    pub(crate) fn init_shards(&mut self) {
        if !self.rules.version.has_shards() {
            return;
        }
        for index in 0..self.table.len() {
            let ix = self.table.at(index);
            let founder = self.master_of(ix).unwrap_or(ix);
            self.set_shard(ix, Some(self.table.node(founder)));
        }
    }

    /// Removes the slots that match `is_claimed` from the unclaimed set.
    pub(super) fn claimed_again(&mut self, is_claimed: impl Fn(Slot) -> bool) {
        if !self.unclaimed.is_empty() {
            self.unclaimed.retain(|&slot| !is_claimed(slot));
        }
    }

    /// Applies the role in the sender's header (§5.6.4). Returns false if the packet is stale and
    /// must not be processed further.
    pub(super) fn change_role(
        &mut self,
        ctx: &mut BusCtx<'_>,
        sender: PeerIx,
        packet: &Packet,
    ) -> bool {
        let Some(named) = packet.replica_of else {
            self.make_master(ctx, sender);
            return true;
        };
        let master = self.table.find(named);
        if self.table.flags(sender).is_master() && !self.step_down(ctx, sender, master, packet) {
            return false;
        }
        let before = self.table.peer(sender).replica_of();
        self.update_role(sender, packet);
        let changed = master.filter(|_| master != before);
        if let Some(master) = changed {
            let (node, of) = (self.id_of(ctx.ids, sender), self.id_of(ctx.ids, master));
            let shard = self.shard_id(ctx.ids, master);
            self.log(ctx, BusLine::NowReplicaOf { node, of, shard });
        }
        self.follow_open_slots();
        if self.my_master() == Some(sender)
            && let Some(top) = self.grandmaster(Rule::ReplicasFollowAtOnce)
        {
            self.follow_grandmaster(ctx, top);
        }
        // This must come after `follow_grandmaster`, which compares the old and new shards.
        if let Some(master) = changed.filter(|_| self.rules.version.has_shards()) {
            self.set_shard(sender, self.shard(master));
        }
        true
    }

    /// Handles a master that now announces itself as a replica. Returns false if the packet is
    /// stale and must not be processed further.
    fn step_down(
        &mut self,
        ctx: &mut BusCtx<'_>,
        sender: PeerIx,
        successor: Option<PeerIx>,
        packet: &Packet,
    ) -> bool {
        let version = self.rules.version;
        let (node, left) = self.id_and_shard(ctx.ids, sender);
        let stays = |successor: &PeerIx| self.same_shard(*successor, sender);
        let Some(new_master) = successor.filter(|_| version.has_shards()).filter(stays) else {
            let count = self.table.peer(sender).slot_count;
            self.log(ctx, BusLine::LeavesShard { node, shard: left, count });
            if let Some(successor) = successor {
                let shard = self.shard_id(ctx.ids, successor);
                self.log(ctx, BusLine::JoinsShard { node, shard });
            }
            if version.has(Rule::LeftSlotsWait) {
                self.demote(sender);
            }
            return true;
        };
        let (known, claimed_epoch) = (&self.table, packet.config_epoch);
        let drops_old = version.has(Rule::OldRolesAreDropped);
        let newest = known.peer(sender).config_epoch;
        let newest =
            if drops_old { newest.max(known.peer(new_master).config_epoch) } else { newest };
        let is_old = newest > claimed_epoch;
        if is_old {
            let line =
                BusLine::OldRole { by: node, shard: left, epoch: claimed_epoch, newer: newest };
            self.log(ctx, line);
        }
        if is_old && drops_old {
            return false;
        }
        let is_replaced = version.has(Rule::ReplacedHeirsGetNothing) && {
            let followed = known.peer(new_master).replica_of();
            // A replica advertises its master's config epoch, so the sender may have mistaken that
            // for the replica's own epoch (§4.2).
            followed.is_some_and(|master| {
                let epoch = known.peer(master).config_epoch;
                epoch > claimed_epoch || epoch == claimed_epoch && master != sender
            })
        };
        if version.has(Rule::SlotsAreHandedOver) && !is_old && !is_replaced {
            self.hand_over(ctx, sender, new_master, packet);
        }
        if version.has(Rule::SlotsWaitForTheirOwner) || version.has(Rule::SlotsAreHandedOver) {
            self.demote(sender);
        }
        true
    }

    /// Flags a master as a replica without unassigning its slots.
    pub(super) fn demote(&mut self, node: PeerIx) {
        self.table.clear_flags(node, Flags::MASTER | Flags::MIGRATE_TO);
        self.table.set_flags(node, Flags::REPLICA);
        self.todo.add(Todo::SAVE | Todo::UPDATE);
    }

    /// Records the shard ID that the sender announces. If the sender is this node's master, this
    /// node joins the same shard.
    pub(super) fn learn_shard(&mut self, sender: PeerIx, packet: &Packet) {
        let shard = packet.gossip.extensions.shard;
        if shard.is_some() && self.rules.version.has_shards() {
            self.set_shard(sender, shard);
            if self.my_master() == Some(sender) {
                self.set_shard(self.myself, shard);
            }
        }
    }

    /// Transfers the slots of a demoted master to its successor in the same shard.
    fn hand_over(
        &mut self,
        ctx: &mut BusCtx<'_>,
        sender: PeerIx,
        successor: PeerIx,
        packet: &Packet,
    ) {
        let mut slots = std::sync::Arc::clone(&self.table.peer(sender).slots);
        if self.rules.version.has(Rule::ClaimedSlotsAreHandedOver) {
            // Slots missing from the header have moved to a master whose claim has not arrived yet.
            let moved = slots.without(&packet.slots);
            slots = slots.without(&moved).into();
            for slot in moved.iter() {
                self.del_slot(slot);
            }
        }
        let (by, to) = (self.id_of(ctx.ids, sender), self.id_of(ctx.ids, successor));
        let (count, epoch) = (slots.len(), packet.config_epoch);
        let shard = self.shard_id(ctx.ids, sender);
        if count > 0 || LOGS_EMPTY_HANDOVERS.is_in(self.rules.version.release()) {
            self.log(ctx, BusLine::SlotsHandedOver { by, to, shard, count, epoch });
        }
        self.make_master(ctx, successor);
        self.take_slots(&slots, successor);
        if self.table.peer(successor).config_epoch != epoch {
            self.set_config_epoch(ctx, successor, epoch);
        }
    }
}
