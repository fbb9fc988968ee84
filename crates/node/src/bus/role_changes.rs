//! Applies the role that a peer announces in a heartbeat, as `clusterProcessPacket` does (§5.6.4).
//!
//! The versions differ when a master announces that it is now a replica within its own shard:
//!
//! | version | stale announcement | successor | slots of the old master |
//! |---|---|---|---|
//! | Redis up to 7.2 | applied | unchanged | unassigned |
//! | Redis since 7.4 | only demotes the sender | promoted | handed over |
//! | Valkey 8 | packet dropped | promoted if still a replica | kept until claimed |
//! | Valkey 9 | packet dropped | promoted if still a replica | handed over with the promotion |
//!
//! If the new master is in another shard or unknown, all versions unassign the slots.

use std::sync::Arc;

use crate::bus::{Bus, BusCtx, BusLine, Todo};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{Epoch, Packet};
use sim_store::rules::{Rule, Since};

const LOGS_EMPTY_HANDOVERS: Since = Since::REDIS;
const PROMOTES_ONLY_REPLICAS: Since = Since::VALKEY;
const SYNCS_DEMOTIONS: Since = Since::valkey(9, 0);

impl Bus {
    /// Applies the role in the sender's header. Returns false if the packet is stale and must not
    /// be processed further.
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
        if self.table.flags(sender).is_master() {
            match master.filter(|&master| self.same_shard(master, sender)) {
                Some(successor) if !self.step_down(ctx, sender, successor, packet) => return false,
                Some(_) => {}
                None => self.leave_shard(ctx, sender, master),
            }
            self.demote(sender);
        }
        if let Some(master) = master.filter(|&it| self.table.peer(sender).replica_of() != Some(it))
        {
            self.attach_replica(ctx, sender, master);
        }
        true
    }

    /// Records a replica's new master. This may turn the local node into a sub-replica.
    fn attach_replica(&mut self, ctx: &mut BusCtx<'_>, replica: PeerIx, master: PeerIx) {
        if let Some(old) = self.table.peer(replica).replica_of() {
            self.remove_replica(old, replica);
        }
        self.add_replica(master, replica);
        self.table.peer_mut(replica).set_replica_of(Some(master));
        self.todo.add(Todo::SAVE);
        let (of, shard) = self.id_and_shard(ctx.ids, master);
        self.log(ctx, BusLine::NowReplicaOf { node: self.id_of(ctx.ids, replica), of, shard });
        if let Some(top) = self.grandmaster(Rule::ReplicasFollowAtOnce) {
            self.follow_grandmaster(ctx, top);
        }
        // This must come after `follow_grandmaster`, which compares the old and new shards.
        if self.rules.version.has_shards() {
            self.update_shard(replica, self.shard_founder(master));
        }
    }

    /// Handles a master that has become a replica in another shard, or of an unknown node.
    fn leave_shard(&mut self, ctx: &mut BusCtx<'_>, sender: PeerIx, master: Option<PeerIx>) {
        let (node, shard) = self.id_and_shard(ctx.ids, sender);
        let count = self.table.peer(sender).slot_count;
        self.log(ctx, BusLine::LeavesShard { node, shard, count });
        if let Some(master) = master {
            self.log(ctx, BusLine::JoinsShard { node, shard: self.shard_id(ctx.ids, master) });
        }
        if !self.rules.version.has(Rule::LeftSlotsWait) {
            self.del_node_slots(sender);
        }
    }

    /// Handles a master that has become a replica within its shard. Returns false if the packet is
    /// stale and must not be processed further.
    fn step_down(
        &mut self,
        ctx: &mut BusCtx<'_>,
        sender: PeerIx,
        successor: PeerIx,
        packet: &Packet,
    ) -> bool {
        let (version, epoch) = (self.rules.version, packet.config_epoch);
        let (by, shard) = self.id_and_shard(ctx.ids, sender);
        let drops_old = version.has(Rule::OldRolesAreDropped);
        let own = self.table.peer(sender).config_epoch;
        let newest = if drops_old { own.max(self.shard_epoch(successor)) } else { own };
        let is_old = newest > epoch;
        if is_old {
            self.log(ctx, BusLine::OldRole { by, shard, epoch, newer: newest });
            if drops_old {
                return false;
            }
        }
        let is_promoted = PROMOTES_ONLY_REPLICAS.is_in(version.release())
            && !self.table.flags(successor).is_replica();
        let promotes = !is_old && !is_promoted && !self.is_replaced_heir(successor, sender, epoch);
        let hands_over = version.has(Rule::SlotsAreHandedOver);
        if !hands_over && !version.has(Rule::SlotsWaitForTheirOwner) {
            self.del_node_slots(sender);
        } else if promotes && hands_over {
            self.hand_over(ctx, sender, successor, packet);
        } else if promotes {
            self.promote_successor(ctx, successor, epoch);
            let to = self.id_of(ctx.ids, successor);
            self.log(ctx, BusLine::SuccessorPromoted { by, to, shard, epoch });
        }
        true
    }

    /// Returns true if `successor` already follows a master that is newer than the sender's
    /// announcement (`replaced-heirs-get-nothing`).
    fn is_replaced_heir(&self, successor: PeerIx, sender: PeerIx, announced: Epoch) -> bool {
        // A replica advertises its master's config epoch, so the sender may have mistaken that for
        // the replica's own epoch (§4.2).
        let is_newer = |master| {
            let epoch = self.table.peer(master).config_epoch;
            epoch > announced || epoch == announced && master != sender
        };
        self.rules.version.has(Rule::ReplacedHeirsGetNothing)
            && self.table.peer(successor).replica_of().is_some_and(is_newer)
    }

    /// Flags a master as a replica.
    fn demote(&mut self, node: PeerIx) {
        self.table.clear_flags(node, Flags::MASTER | Flags::MIGRATE_TO);
        self.table.set_flags(node, Flags::REPLICA);
        self.todo.add(Todo::SAVE | Todo::UPDATE);
        if SYNCS_DEMOTIONS.is_in(self.rules.version.release()) {
            self.todo.add(Todo::FSYNC);
        }
    }

    /// Flags a demoted master's successor as a master, before its own announcement has arrived.
    fn promote_successor(&mut self, ctx: &mut BusCtx<'_>, successor: PeerIx, epoch: Epoch) {
        self.make_master(ctx, successor);
        if self.table.peer(successor).config_epoch != epoch {
            self.set_config_epoch(ctx, successor, epoch);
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
        let mut slots = Arc::clone(&self.table.peer(sender).slots);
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
        self.promote_successor(ctx, successor, epoch);
        self.take_slots(&slots, successor);
        self.redirect_open_slots(sender, successor);
    }
}
