//! Master and replica roles, replica lists and the MIGRATE_TO flag (§2.3, §2.4, §5.6.4, §5.7,
//! §5.12).

use crate::bus::{Bus, BusCtx, BusLine, Decision, Todo, later};
use crate::effect::end::CrashCause;
use crate::effect::notice::{Notice, SwitchCause};
use crate::table::PeerIx;
use crate::wire::flags::Flags;

impl Bus {
    /// Appends a replica to a master's list unless it is already there (§2.4).
    pub(super) fn add_replica(&mut self, master: PeerIx, replica: PeerIx) {
        if self.table.add_replica(master, replica) {
            self.table.set_flags(master, Flags::MIGRATE_TO);
        }
    }

    /// Removes a replica from a master's list (§2.4).
    pub(super) fn remove_replica(&mut self, master: PeerIx, replica: PeerIx) {
        let removed = self.table.remove_replica(master, replica);
        if removed && self.table.replicas(master).is_empty() {
            self.table.clear_flags(master, Flags::MIGRATE_TO);
        }
    }

    /// Sets or clears a node's NOFAILOVER flag. Returns true if it changed.
    #[inline]
    pub(super) fn set_nofailover(&mut self, ix: PeerIx, wanted: bool) -> bool {
        let changes = self.table.flags(ix).any(Flags::NOFAILOVER) != wanted;
        if changes && wanted {
            self.table.set_flags(ix, Flags::NOFAILOVER);
        } else if changes {
            self.table.clear_flags(ix, Flags::NOFAILOVER);
        }
        changes
    }

    /// Marks a node as a master (`clusterSetNodeAsMaster`, §5.7).
    #[inline]
    pub(crate) fn set_as_master(&mut self, ix: PeerIx) {
        if !self.table.flags(ix).is_master() {
            self.change_to_master(ix);
        }
    }

    #[cold]
    fn change_to_master(&mut self, ix: PeerIx) {
        if let Some(master) = self.table.peer(ix).replica_of() {
            self.remove_replica(master, ix);
            self.table.peer_mut(ix).set_replica_of(None);
            if ix != self.myself {
                self.table.set_flags(ix, Flags::MIGRATE_TO);
            }
        }
        self.table.clear_flags(ix, Flags::REPLICA);
        self.table.set_flags(ix, Flags::MASTER);
        self.todo.add(Todo::SAVE | Todo::UPDATE);
    }

    /// Marks a node as a master. Some releases also log the role change (§5.7).
    pub(super) fn make_master(&mut self, ctx: &mut BusCtx<'_>, ix: PeerIx) {
        if !self.table.flags(ix).is_master() {
            let (node, shard) = self.id_and_shard(ctx.ids, ix);
            self.log(ctx, BusLine::NowMaster { node, shard });
        }
        self.set_as_master(ix);
    }

    /// Ends replication if a peer's message has made this node a master. Most releases change only
    /// the flag, so two nodes can go on replicating each other.
    pub(super) fn stop_replicating_if_master(&mut self, ctx: &mut BusCtx<'_>) {
        if later::stops_replicating_as_master(self)
            && self.is_master()
            && ctx.replication().has_master
        {
            ctx.push_decision(Decision::BecomeMaster);
        }
    }

    /// Reassigns this node to `master`, as a command or replica migration does.
    pub(crate) fn set_my_master(&mut self, ctx: &mut BusCtx<'_>, master: PeerIx) {
        self.switch_master(ctx, master, SwitchCause::Reassigned);
    }

    /// Makes this node a replica of `master` (`clusterSetMaster`, §5.12).
    ///
    /// As in Redis, the node crashes with a failed assertion if it owns slots. Even a replica can
    /// own slots after `CLUSTER ADDSLOTS`.
    pub(super) fn switch_master(
        &mut self,
        ctx: &mut BusCtx<'_>,
        master: PeerIx,
        cause: SwitchCause,
    ) {
        if master == self.myself {
            return ctx.push_decision(Decision::Crash(CrashCause::Assertion(
                "n != myself",
                "cluster.c:4113",
            )));
        }
        if self.table.peer(self.myself).slot_count > 0 {
            let bug = CrashCause::Assertion("myself->numslots == 0", "cluster.c:4114");
            return ctx.push_decision(Decision::Crash(bug));
        }

        ctx.out.notice(Notice::MasterSwitched(cause));
        let was_master = self.is_master();
        self.record_my_master(master);
        if later::broadcasts_switch(self, cause) {
            self.todo.add(Todo::TELL_ALL);
        }

        let changes_shard = later::tracks_shards(self) && !self.same_shard(master, self.myself);
        if changes_shard {
            self.adopt_shard(ctx, self.myself, master);
            ctx.push_decision(Decision::InvalidateData);
        }

        // End slot migrations. Replicated open slots survive only a failover within the shard.
        let closes_slots = if later::replicates_open_slots(self) {
            changes_shard || cause != SwitchCause::Claim
        } else {
            was_master
        };
        if closes_slots {
            self.slots.close_all();
        }
        if was_master {
            ctx.push_decision(Decision::CancelMigration("switching to replica"));
        }

        // Start replicating.
        let endpoint = ctx.ids.endpoint(self.table.endpoint(master));
        let discards_history = later::discards_history(self, changes_shard, cause);
        ctx.push_decision(Decision::SwitchMaster {
            master: endpoint,
            keeps_history: !discards_history,
        });
        if changes_shard && later::resets_data_age_on_shard_change(self) {
            ctx.push_decision(Decision::ForgetLastContact);
        }

        self.reset_manual_failover(ctx);
        later::reset_master_failed_flags(self);
        later::reset_election(self);
    }

    /// Lists this node as a replica of `master` in the node table.
    fn record_my_master(&mut self, master: PeerIx) {
        let myself = self.myself;
        if self.is_master() {
            self.table.clear_flags(myself, Flags::MASTER | Flags::MIGRATE_TO);
            self.table.set_flags(myself, Flags::REPLICA);
        } else if let Some(old_master) = self.my_master() {
            self.remove_replica(old_master, myself);
        }
        self.table.peer_mut(myself).set_replica_of(Some(master));
        self.add_replica(master, myself);
    }

    /// Applies an already validated `CLUSTER REPLICATE` (§9.18).
    pub(crate) fn replicate(&mut self, ctx: &mut BusCtx<'_>, master: PeerIx) {
        self.set_my_master(ctx, master);
        ctx.push_decision(Decision::InvalidateData);
        self.todo.add(Todo::UPDATE | Todo::SAVE);
        if later::broadcasts_role_changes(self) {
            self.todo.add(Todo::TELL_ALL);
        }
    }

    /// Replicates the top-level master directly, because this node has become a sub-replica.
    pub(super) fn follow_grandmaster(&mut self, ctx: &mut BusCtx<'_>, top: PeerIx) {
        self.log(ctx, BusLine::SubReplica { of: self.id_of(ctx.ids, top) });
        self.switch_master(ctx, top, SwitchCause::SubReplica);
        self.todo.add(Todo::SAVE | Todo::UPDATE | Todo::FSYNC);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::effect::{Exit, Input};
    use crate::lab::{CLIENT, Lab, endpoint, id, slot};
    use crate::wire::packet::MessageType;
    use sim_core::text::Role;
    use sim_core::{Reply, args};

    #[test]
    fn replicas_keep_insertion_order_2_4() {
        let mut lab = Lab::formed(1, 3, 3_000);
        let [master, a, b, c] = [0, 1, 2, 3].map(|node| lab.peer(1, node));
        let bus = &mut lab.node(1).bus;
        assert_eq!(bus.table.replicas(master), [a, b, c]);
        bus.add_replica(master, a);
        assert_eq!(bus.table.replicas(master), [a, b, c], "a replica should be listed only once");
        bus.remove_replica(master, b);
        bus.add_replica(master, b);
        assert_eq!(bus.table.replicas(master), [a, c, b]);
    }

    #[test]
    fn migrate_to_is_set_while_master_has_replicas_2_3() {
        let mut lab = Lab::formed(1, 1, 3_000);
        let (master, replica) = (lab.peer(1, 0), lab.peer(1, 1));
        let bus = &mut lab.node(1).bus;
        assert!(bus.table.flags(master).any(Flags::MIGRATE_TO));
        bus.remove_replica(master, replica);
        assert!(!bus.table.flags(master).any(Flags::MIGRATE_TO));
    }

    #[test]
    fn promoted_peer_gets_migrate_to_5_7() {
        let mut lab = Lab::formed(1, 2, 3_000);
        let (me, other, master) = (lab.peer(1, 1), lab.peer(1, 2), lab.peer(1, 0));
        let bus = &mut lab.node(1).bus;
        bus.todo = Todo::NOTHING;
        bus.set_as_master(other);
        assert_eq!(bus.table.flags(other), Flags::MASTER | Flags::MIGRATE_TO);
        assert_eq!(bus.table.replicas(master), [me]);
        assert_eq!(bus.todo, Todo::SAVE | Todo::UPDATE);
        bus.set_as_master(me);
        assert_eq!(bus.table.flags(me), Flags::MASTER | Flags::MYSELF);
        assert_eq!(bus.my_master(), None);
        bus.todo = Todo::NOTHING;
        bus.set_as_master(me);
        assert_eq!(bus.todo, Todo::NOTHING, "promoting a master should do nothing");
    }

    #[test]
    fn demoted_master_loses_its_slots_5_6_4() {
        let mut lab = Lab::formed(3, 0, 3_000);
        lab.run(300);
        let (demoted, master) = (lab.peer(0, 1), lab.peer(0, 2));
        let mut ping = lab.message(1, MessageType::Ping);
        ping.replica_of = Some(lab.node(0).bus.table.node(master));
        ping.flags = Flags::REPLICA;
        ping.slots = crate::lab::share(2, 3);
        lab.deliver(0, 1, &ping);
        let bus = &lab.node(0).bus;
        assert_eq!(bus.slots.owner(slot(8_000)), None);
        assert_eq!(bus.table.flags(demoted), Flags::REPLICA);
        assert_eq!(bus.table.peer(demoted).replica_of(), Some(master));
        assert_eq!(bus.table.replicas(master), [demoted]);
        assert!(bus.table.flags(master).any(Flags::MIGRATE_TO));
    }

    #[test]
    fn unknown_master_in_header_is_ignored_5_6_4() {
        let mut lab = Lab::formed(2, 1, 3_000);
        lab.run(300);
        let (replica, master) = (lab.peer(1, 2), lab.peer(1, 0));
        let mut ping = lab.message(2, MessageType::Ping);
        ping.replica_of = Some(lab.ids.intern(crate::lab::id(77)));
        lab.deliver(1, 2, &ping);
        assert_eq!(lab.node(1).bus.table.peer(replica).replica_of(), Some(master));
    }

    #[test]
    fn a_replica_that_changes_its_master_changes_lists_5_6_4() {
        let mut lab = Lab::formed(2, 1, 3_000);
        lab.run(300);
        let (replica, old, new) = (lab.peer(1, 2), lab.peer(1, 0), lab.peer(1, 1));
        let mut ping = lab.message(2, MessageType::Ping);
        ping.replica_of = Some(lab.node(1).bus.table.node(new));
        lab.deliver(1, 2, &ping);
        let table = &lab.node(1).bus.table;
        assert!(table.replicas(old).is_empty());
        assert_eq!(table.replicas(new), [replica]);
        assert!(!table.flags(old).any(Flags::MIGRATE_TO));
    }

    #[test]
    fn a_master_that_becomes_a_replica_closes_its_slots_and_replicates_5_12() {
        let mut lab = Lab::formed(2, 0, 3_000);
        let (me, master) = (lab.peer(1, 1), lab.peer(1, 0));
        lab.act(1, |node, ctx| {
            node.bus.del_node_slots(me);
            node.bus.slots.migrating.insert(slot(1), master);
            node.bus.slots.importing.insert(slot(2), master);
            node.bus.table.set_flags(me, Flags::MIGRATE_TO);
            node.with_bus(ctx, |bus, ctx| bus.set_my_master(ctx, master));
        });
        let node = lab.node(1);
        assert_eq!(node.bus.table.flags(me), Flags::MYSELF | Flags::REPLICA);
        assert!(node.bus.slots.migrating.is_empty() && node.bus.slots.importing.is_empty());
        assert_eq!(node.bus.my_master(), Some(master));
        assert_eq!(node.bus.table.replicas(master), [me]);
        assert_eq!(node.replication.master, Some(endpoint(0)));
        assert_eq!(node.log_role(), Role::Replica);
    }

    #[test]
    fn replica_with_slots_crashes_on_replicate_5_12() {
        let mut lab = Lab::formed(2, 1, 3_000);
        lab.run(300);
        assert_eq!(lab.ask(2, "CLUSTER DELSLOTS 0"), Reply::ok());
        assert_eq!(lab.ask(2, "CLUSTER ADDSLOTS 0"), Reply::ok());
        lab.clear_records();
        lab.replies.clear();
        let words = format!("CLUSTER REPLICATE {}", id(1));
        lab.input(2, Input::Command(CLIENT, args(words.split(' ')).into()));
        assert!(lab.logged(2, "==> cluster.c:4114 'myself->numslots == 0' is not true"));
        assert_eq!(lab.exits, [(2, Exit::Crash)]);
        assert!(lab.replies.is_empty() && lab.sent.is_empty() && lab.saves.is_empty());
    }
}
