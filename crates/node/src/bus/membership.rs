//! Node removal and the blacklist, which prevents forgotten nodes from being re-added (§2.5, §2.9).

use crate::bus::{Bus, BusCtx, BusLine, Todo, defect, later, proposed};
use crate::effect::notice::{FailEvidence, PfailReason};
use crate::effect::{Ctx, Notice};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::Packet;
use sim_core::NodeIx;

impl Bus {
    /// Removes a node and every reference to it (`clusterDelNode`, §2.5).
    pub(crate) fn remove_node(&mut self, ctx: &mut Ctx<'_>, ix: PeerIx) {
        // Unassign its slots, and close the migrations that involve it.
        self.slots.migrating.retain(|_, target| *target != ix);
        self.slots.importing.retain(|_, source| *source != ix);
        self.del_node_slots(ix);

        // Remove the failure reports that it made.
        for position in 0..self.table.len() {
            let suspect = self.table.at(position);
            self.remove_report(ctx, suspect, ix);
        }

        // Detach it from its replicas and its master.
        for replica in self.table.take_replicas(ix) {
            self.table.peer_mut(replica).set_replica_of(None);
        }
        if let Some(master) = self.table.peer(ix).replica_of() {
            self.remove_replica(master, ix);
        }

        // The index may be reused for another node, so no other reference may remain.
        self.meet_targets.retain(|target| *target != ix);
        if self.manual_failover.replica == Some(ix) {
            self.manual_failover.replica = None;
        }
        later::note_removed_peer(self, ctx, ix);

        self.close_link(ctx, ix);
        ctx.out.notice(Notice::Forgotten(self.table.node(ix)));
        self.table.remove(ix);
    }

    /// Emits notices for this node's ID, every known peer and the cluster state.
    pub(crate) fn announce_all(&self, ctx: &mut Ctx<'_>) {
        if ctx.out.wants_notices {
            ctx.out.notice(Notice::OwnId(self.table.node(self.myself)));
            for &ix in self.table.order().iter().filter(|&&ix| ix != self.myself) {
                self.announce(ctx, ix);
            }
            if self.state_ok {
                ctx.out.notice(Notice::State { ok: true, reason: self.coverage() });
            }
        }
    }

    /// Emits notices for a newly added node and its failure flags.
    pub(super) fn announce(&self, ctx: &mut Ctx<'_>, ix: PeerIx) {
        let node = self.table.node(ix);
        let flags = self.table.flags(ix);
        if flags.any(Flags::HANDSHAKE) {
            ctx.out.notice(Notice::HandshakeStarted(node));
        } else {
            ctx.out.notice(Notice::NodeAdded(node));
        }
        if flags.any(Flags::PFAIL) {
            ctx.out.notice(Notice::Pfail { peer: node, reason: PfailReason::Inherited });
        }
        if flags.any(Flags::FAIL) {
            ctx.out.notice(Notice::Fail { peer: node, evidence: FailEvidence::Inherited });
        }
    }

    /// Blacklists an ID until the Unix time `until`, in seconds (§2.9).
    fn blacklist_add(&mut self, node: NodeIx, until: i64, cached_now: i64) {
        self.blacklist_clean(cached_now);
        self.blacklist.insert(node, until);
    }

    /// Returns true if an ID is blacklisted (§2.9). `cached_now` is the cached Unix time in seconds
    /// (§0.3.2).
    pub(crate) fn blacklisted(&mut self, node: NodeIx, cached_now: i64) -> bool {
        if self.blacklist.is_empty() {
            return false;
        }
        self.blacklist_clean(cached_now);
        self.blacklist.contains_key(&node)
    }

    fn blacklist_clean(&mut self, cached_now: i64) {
        self.blacklist.retain(|_, expiry| *expiry >= cached_now);
    }

    /// Forgets the nodes listed in a packet's forgotten-node extensions, except for this node and
    /// its master.
    pub(super) fn apply_forgotten_nodes(&mut self, ctx: &mut BusCtx<'_>, packet: &Packet) {
        for &(node, ttl) in &packet.gossip.extensions.forgotten {
            let Some(ix) = self.table.find(node) else { continue };
            let is_protected = ix == self.myself || self.my_master() == Some(ix);
            if is_protected || proposed::ignores_gossiped_forget(self, ctx, ix) {
                continue;
            }
            self.blacklist_add(node, ctx.now.secs() + ttl, ctx.cached_time.secs());
            self.remove_node(ctx, ix);
            self.todo.add(Todo::UPDATE | Todo::SAVE);
        }
    }

    /// Applies an already validated `CLUSTER FORGET`: removes the node and blacklists its ID
    /// (§9.17).
    pub(crate) fn forget(&mut self, ctx: &mut BusCtx<'_>, ix: PeerIx, client: &str) {
        self.log(ctx, BusLine::Forgets { node: self.id_of(ctx.ids, ix), client });
        if !defect::skips_blacklist(self) {
            let node = self.table.node(ix);
            let until = ctx.now.secs() + ctx.config.timing().blacklist().secs();
            self.blacklist_add(node, until, ctx.cached_time.secs());
        }
        self.remove_node(ctx, ix);
        self.todo.add(Todo::UPDATE | Todo::SAVE);
    }
}

#[cfg(test)]
mod tests {
    use crate::bus::Todo;
    use crate::effect::Effect;
    use crate::lab::{Lab, slot};
    use crate::wire::flags::Flags;
    use sim_core::Defect;

    #[test]
    fn nothing_points_to_a_deleted_node_2_5() {
        let mut lab = Lab::formed(3, 3, 3_000);
        lab.run(500);
        let (forgotten, replica, other) = (lab.peer(0, 1), lab.peer(0, 4), lab.peer(0, 2));
        let link = lab.node(0).bus.table.link(forgotten).unwrap();
        lab.act(0, |node, ctx| {
            node.bus.slots.migrating.insert(slot(3), forgotten);
            node.bus.slots.importing.insert(slot(4), forgotten);
            node.with_bus(ctx, |bus, ctx| bus.update_failure_report(ctx, forgotten, other, true));
            node.bus.remove_node(ctx, forgotten);
            let closes =
                |effect: &Effect| matches!(effect, Effect::Close(closed) if *closed == link);
            assert!(ctx.out.effects.iter().any(closes));
            assert_eq!(node.bus.todo, Todo::NOTHING);
        });
        assert_eq!(lab.find(0, 1), None);
        let bus = &lab.node(0).bus;
        assert!(bus.slots.migrating.is_empty() && bus.slots.importing.is_empty());
        assert_eq!(bus.slots.owner(slot(8_000)), None);
        assert!(bus.table.fail_reports(other).is_empty());
        assert_eq!(bus.table.peer(replica).replica_of(), None);
        assert!(bus.table.flags(replica).is_replica(), "the node should remain a replica");
    }

    #[test]
    fn a_deleted_replica_leaves_its_masters_list_2_5() {
        let mut lab = Lab::formed(2, 1, 3_000);
        let (master, replica) = (lab.peer(1, 0), lab.peer(1, 2));
        lab.act(1, |node, ctx| node.bus.remove_node(ctx, replica));
        assert!(lab.node(1).bus.table.replicas(master).is_empty());
        assert!(!lab.node(1).bus.table.flags(master).any(Flags::MIGRATE_TO));
    }

    #[test]
    fn deleting_replica_clears_manual_failover_2_5() {
        let mut lab = Lab::formed(2, 1, 3_000);
        lab.run(4_000);
        lab.cut.insert((0, 2));
        lab.ask(2, "CLUSTER FAILOVER");
        let replica = lab.peer(0, 2);
        assert_eq!(lab.node(0).bus.manual_failover_replica(), Some(replica));
        lab.act(0, |node, ctx| node.bus.remove_node(ctx, replica));
        assert_eq!(lab.node(0).bus.manual_failover_replica(), None);
    }

    #[test]
    fn a_forgotten_node_stays_away_for_a_minute_2_9() {
        let mut lab = Lab::formed(4, 0, 3_000);
        lab.run(1_000);
        let forgotten = lab.peer(0, 1);
        lab.on_bus(0, |bus, ctx| bus.forget(ctx, forgotten, ""));
        let back = lab.run_until(70_000, |lab| lab.find(0, 1).is_some());
        assert!((60_000..64_000).contains(&back), "{back} ms");
    }

    #[test]
    fn defect_lets_forgotten_node_return_2_9() {
        let mut lab = Lab::formed(4, 0, 3_000);
        lab.run(1_000);
        lab.inject_defects([Defect::ForgottenNodesReturn]);
        let forgotten = lab.peer(0, 1);
        lab.on_bus(0, |bus, ctx| bus.forget(ctx, forgotten, ""));
        assert_eq!(lab.find(0, 1), None);
        lab.run_until(4_000, |lab| lab.find(0, 1).is_some());
    }

    #[test]
    fn forgetting_is_saved_9_17() {
        let mut lab = Lab::formed(3, 0, 3_000);
        lab.run(300);
        lab.clear_records();
        let forgotten = lab.peer(0, 1);
        lab.on_bus(0, |bus, ctx| bus.forget(ctx, forgotten, ""));
        assert_eq!(lab.saves, [(0, false)]);
        assert_eq!(lab.saved[0].as_ref().unwrap().lines().count(), 3);
    }
}
