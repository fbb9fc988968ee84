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

use crate::bus::{Bus, BusCtx, BusLine, Todo, later, proposed};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{Epoch, Packet};

impl Bus {
    /// Applies the role in the sender's header. Returns false if the packet is stale and must not
    /// be processed further.
    pub(super) fn change_role(
        &mut self,
        ctx: &mut BusCtx<'_>,
        sender: PeerIx,
        packet: &Packet,
    ) -> bool {
        let Some(master_id) = packet.replica_of else {
            self.make_master(ctx, sender);
            return true;
        };
        let master = self.table.find(master_id);

        // The sender is now a replica. If it was a master, its slots must be dealt with first.
        if self.table.flags(sender).is_master() {
            if let Some(successor) = master
                && later::is_demoted_within_shard(self, sender, successor)
            {
                let is_accepted = self.handle_master_demotion(ctx, sender, successor, packet);
                if !is_accepted {
                    return false;
                }
            } else {
                self.leave_shard(ctx, sender, master);
            }
            self.demote(sender);
        }

        if let Some(master) = master
            && self.table.peer(sender).replica_of() != Some(master)
        {
            if later::is_rejected_cycle(self, sender, master) {
                let node = self.id_of(ctx.ids, sender);
                self.log(ctx, BusLine::CycleIgnored { node, of: self.id_of(ctx.ids, master) });
                return true;
            }
            self.attach_replica(ctx, sender, master);
            self.after_decisions(ctx, Bus::stop_replicating_if_master);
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

        if let Some(top) = later::grandmaster_after_role_change(self) {
            self.follow_grandmaster(ctx, top);
        }
        // This must come after `follow_grandmaster`, which compares the old and new shards.
        if later::tracks_shards(self) {
            self.after_decisions(ctx, move |bus, ctx| bus.adopt_shard(ctx, replica, master));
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
        if !proposed::keeps_slots_on_shard_change(self) {
            self.del_node_slots(sender);
        }
    }

    /// Handles a master that has become a replica within its shard. Returns false if the packet is
    /// stale and must not be processed further.
    fn handle_master_demotion(
        &mut self,
        ctx: &mut BusCtx<'_>,
        sender: PeerIx,
        successor: PeerIx,
        packet: &Packet,
    ) -> bool {
        let epoch = packet.config_epoch;
        let (by, shard) = self.id_and_shard(ctx.ids, sender);

        // The announcement is stale if this node already knows a higher config epoch.
        let mut known_epoch = self.table.peer(sender).config_epoch;
        if later::ignores_epoch_of_demoted_master(self) {
            known_epoch = self.shard_epoch(successor);
        } else if later::drops_stale_demotions(self) {
            known_epoch = known_epoch.max(self.shard_epoch(successor));
        }
        let is_stale = epoch < known_epoch;
        if is_stale {
            self.log(ctx, BusLine::OldRole { by, shard, epoch, newer: known_epoch });
            if later::drops_stale_demotions(self) || later::drops_outdated_demotions(self) {
                return false;
            }
        }

        // Depending on the release, the sender's slots are transferred, kept or unassigned.
        let promotes = !is_stale && self.may_promote(successor, sender, epoch);
        if later::transfers_slots_on_demotion(self) {
            if promotes {
                self.transfer_slots_to_successor(ctx, sender, successor, packet);
            }
        } else if later::keeps_slots_on_demotion(self) {
            if promotes {
                self.promote_successor(ctx, successor, epoch);
                let to = self.id_of(ctx.ids, successor);
                self.log(ctx, BusLine::SuccessorPromoted { by, to, shard, epoch });
            }
        } else {
            self.del_node_slots(sender);
        }
        true
    }

    /// Returns true if a demoted master's announcement is enough to promote its successor.
    fn may_promote(&self, successor: PeerIx, demoted: PeerIx, epoch: Epoch) -> bool {
        if later::promotes_only_replicas(self) && !self.table.flags(successor).is_replica() {
            return false;
        }
        !proposed::is_successor_replaced(self, successor, demoted, epoch)
    }

    /// Flags a master as a replica.
    fn demote(&mut self, node: PeerIx) {
        self.table.clear_flags(node, Flags::MASTER | Flags::MIGRATE_TO);
        self.table.set_flags(node, Flags::REPLICA);
        self.todo.add(Todo::SAVE | Todo::UPDATE);
        if later::fsyncs_demotions(self) {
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
    fn transfer_slots_to_successor(
        &mut self,
        ctx: &mut BusCtx<'_>,
        sender: PeerIx,
        successor: PeerIx,
        packet: &Packet,
    ) {
        proposed::unassign_unadvertised_slots(self, sender, packet);
        let slots = Arc::clone(&self.table.peer(sender).slots);
        let epoch = packet.config_epoch;

        let count = slots.len();
        if count > 0 || !later::omits_empty_handovers_from_log(self) {
            let (by, shard) = self.id_and_shard(ctx.ids, sender);
            let to = self.id_of(ctx.ids, successor);
            self.log(ctx, BusLine::SlotsHandedOver { by, to, shard, count, epoch });
        }

        self.promote_successor(ctx, successor, epoch);
        self.take_slots(&slots, successor);
        self.redirect_open_slots(sender, successor);
    }
}
