//! Epochs, the cluster's logical clock: bumping them and resolving collisions (§2.8, §5.11).
//!
//! This file follows Redis 6.2.3. In that release, every call into `later` (newer releases),
//! `defect` (injected bugs) or `proposed` (unreleased fixes) returns `false` or `None`, or has no
//! effect on the protocol.

use crate::bus::{Bus, BusCtx, BusLine, Todo, defect, later, proposed};
use crate::effect::{Ctx, Notice};
use crate::table::PeerIx;
use crate::wire::packet::Epoch;

impl Bus {
    /// Returns the highest of `currentEpoch` and all known config epochs (`clusterGetMaxEpoch`,
    /// §2.8.1).
    #[must_use]
    pub(crate) fn max_epoch(&self) -> Epoch {
        let table = &self.table;
        let greatest = table.order().iter().map(|&ix| table.peer(ix).config_epoch).max();
        greatest.unwrap_or_default().max(self.current_epoch)
    }

    /// Returns the config epoch that a node advertises, which for a replica is its master's
    /// (`nodeEpoch`, §2.8.3).
    pub(super) fn shard_epoch(&self, ix: PeerIx) -> Epoch {
        self.table.peer(self.table.peer(ix).replica_of().unwrap_or(ix)).config_epoch
    }

    /// Returns the new `currentEpoch` after a node's config epoch is set to `assigned` (§9.16).
    pub(super) fn current_epoch_after(&self, assigned: Epoch) -> Epoch {
        if defect::ignores_assigned_epoch(self) {
            return self.current_epoch;
        }
        self.current_epoch.max(assigned)
    }

    /// Sets a node's config epoch and notifies observers.
    pub(super) fn set_config_epoch(&mut self, ctx: &mut Ctx<'_>, ix: PeerIx, epoch: Epoch) {
        self.table.set_config_epoch(ix, epoch);
        ctx.out.view_notice(|| Notice::ConfigEpoch { node: self.table.node(ix), epoch });
    }

    /// Sets `currentEpoch` and notifies observers.
    pub(super) fn set_current_epoch(&mut self, ctx: &mut Ctx<'_>, epoch: Epoch) {
        self.current_epoch = epoch;
        ctx.out.view_notice(|| Notice::CurrentEpoch(epoch));
    }

    /// Increments `currentEpoch` and adopts it as this node's config epoch.
    fn take_next_epoch(&mut self, ctx: &mut Ctx<'_>) -> Epoch {
        self.set_current_epoch(ctx, self.current_epoch.next());
        self.set_config_epoch(ctx, self.myself, self.current_epoch);
        self.current_epoch
    }

    /// Takes a new config epoch without an election, unless this node already has the highest one.
    /// Returns true if the epoch changed (`clusterBumpConfigEpochWithoutConsensus`, §2.8.2).
    pub(crate) fn bump_epoch_without_consensus(&mut self, ctx: &mut BusCtx<'_>) -> bool {
        let is_overtaken = later::catch_up_with_peer_epochs(self, ctx);
        let my_epoch = self.table.peer(self.myself).config_epoch;
        let is_highest = my_epoch != Epoch(0) && my_epoch == self.max_epoch() && !is_overtaken;
        if is_highest || proposed::awaits_replica_election(self, ctx) {
            return false;
        }

        let epoch = self.take_next_epoch(ctx);
        if !defect::skips_saving_epoch_bump(self) {
            self.todo.add(Todo::SAVE | Todo::FSYNC);
        }
        self.log(ctx, BusLine::EpochTaken { epoch });
        later::broadcast_new_epoch(self);
        true
    }

    /// Resolves a config epoch collision between two masters. The one with the smaller node ID
    /// takes a new epoch (`clusterHandleConfigEpochCollision`, §5.11).
    pub(super) fn resolve_epoch_collision(&mut self, ctx: &mut BusCtx<'_>, other: PeerIx) {
        if self.id_of(ctx.ids, self.myself) < self.id_of(ctx.ids, other) {
            self.bump_colliding_epoch(ctx, other);
        }
    }

    /// Resolves a config epoch collision with `other` by taking a new epoch (§5.11).
    pub(super) fn bump_colliding_epoch(&mut self, ctx: &mut BusCtx<'_>, other: PeerIx) {
        if defect::ignores_epoch_collisions(self) {
            return;
        }
        let other_id = self.id_of(ctx.ids, other);
        let epoch = self.take_next_epoch(ctx);
        self.save_and_sync_config(ctx);
        self.log(ctx, BusLine::EpochCollision { with: other_id, epoch });
        later::broadcast_new_epoch(self);
    }

    /// Applies an already validated `CLUSTER SET-CONFIG-EPOCH` (§9.16).
    pub(crate) fn assign_epoch(&mut self, ctx: &mut BusCtx<'_>, epoch: Epoch) {
        self.set_config_epoch(ctx, self.myself, epoch);
        self.set_current_epoch(ctx, self.current_epoch_after(epoch));
        self.todo.add(Todo::UPDATE | Todo::SAVE);
        self.log(ctx, BusLine::EpochAssigned { epoch });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::{Lab, id};
    use crate::wire::packet::MessageType;
    use sim_core::{Defect, Rule, Version};

    #[test]
    fn max_epoch_covers_all_nodes_2_8_1() {
        let mut lab = Lab::formed(3, 0, 3_000);
        let other = lab.peer(0, 2);
        assert_eq!(lab.node(0).bus.max_epoch(), Epoch(3));
        lab.node(0).bus.table.peer_mut(other).config_epoch = Epoch(9);
        assert_eq!(lab.node(0).bus.max_epoch(), Epoch(9));
        lab.node(0).bus.current_epoch = Epoch(12);
        assert_eq!(lab.node(0).bus.max_epoch(), Epoch(12));
    }

    #[test]
    fn an_epoch_is_bumped_unless_it_is_the_greatest_2_8_2() {
        let mut lab = Lab::formed(3, 0, 3_000);
        lab.run(300);
        lab.clear_records();
        assert!(lab.on_bus(0, |bus, ctx| bus.bump_epoch_without_consensus(ctx)));
        assert!(lab.logged(0, "New configEpoch set to 4"));
        assert_eq!(lab.saves, [(0, true)]);
        assert!(!lab.on_bus(0, |bus, ctx| bus.bump_epoch_without_consensus(ctx)));
        assert_eq!(lab.node(0).bus.current_epoch, Epoch(4));
    }

    #[test]
    fn a_bump_that_is_not_saved_is_forgotten_2_8_2() {
        let mut lab = Lab::formed(3, 0, 3_000);
        lab.run(300);
        lab.clear_records();
        lab.inject_defects([Defect::BumpsAreNotSaved]);
        assert!(lab.on_bus(0, |bus, ctx| bus.bump_epoch_without_consensus(ctx)));
        assert!(lab.saves.is_empty());
        lab.kill(0);
        lab.boot(0);
        assert_eq!(lab.node(0).bus.current_epoch, Epoch(3));
    }

    #[test]
    fn replica_election_blocks_epoch_bump() {
        for (rules, is_taken) in [
            (Version::default(), true),
            (Version::default().with(Rule::NoEpochBumpDuringElection), false),
        ] {
            let mut lab = Lab::formed(3, 1, 3_000);
            lab.set_version(rules);
            lab.run(300);
            let request = lab.message(3, MessageType::AuthRequest);
            lab.deliver(0, 3, &request);
            assert_eq!(lab.on_bus(0, |bus, ctx| bus.bump_epoch_without_consensus(ctx)), is_taken);
        }
    }

    #[test]
    fn epoch_bump_waits_for_packet_from_candidate() {
        for is_cut_off in [true, false] {
            let mut lab = Lab::formed(3, 1, 3_000);
            lab.set_version(Version::default().with(Rule::NoEpochBumpDuringElection));
            lab.run(300);
            let request = lab.message(3, MessageType::AuthRequest);
            lab.deliver(0, 3, &request);
            if is_cut_off {
                lab.isolate(3);
            }
            lab.run(10_000);
            let is_taken = lab.on_bus(0, |bus, ctx| bus.bump_epoch_without_consensus(ctx));
            assert_eq!(is_taken, !is_cut_off);
        }
    }

    #[test]
    fn an_epoch_of_zero_is_always_bumped_2_8_2() {
        let mut lab = Lab::alone(1);
        assert!(lab.on_bus(0, |bus, ctx| bus.bump_epoch_without_consensus(ctx)));
        assert_eq!(lab.node(0).bus.current_epoch, Epoch(1));
    }

    #[test]
    fn smaller_id_bumps_on_collision_5_11() {
        let mut lab = Lab::formed(2, 0, 3_000);
        lab.run(300);
        for node in [0, 1] {
            let me = lab.node(node).bus.myself;
            lab.node(node).bus.table.peer_mut(me).config_epoch = Epoch(2);
        }
        lab.isolate(0);
        let ping = lab.message(0, MessageType::Ping);
        lab.deliver(1, 0, &ping);
        assert_eq!(
            lab.node(1).bus.current_epoch,
            Epoch(2),
            "the node with the greater ID should keep its epoch"
        );
        lab.clear_records();
        let ping = lab.message(1, MessageType::Ping);
        lab.deliver(0, 1, &ping);
        assert_eq!(lab.node(0).bus.current_epoch, Epoch(3));
        assert_eq!(lab.saves.first(), Some(&(0, true)));
        let text =
            format!("WARNING: configEpoch collision with node {}. configEpoch set to 3", id(1));
        assert!(lab.logged(0, &text));
    }

    #[test]
    fn defect_leaves_collision_unresolved_5_11() {
        let mut lab = Lab::formed(2, 0, 3_000);
        lab.run(300);
        lab.inject_defects([Defect::CollisionsStay]);
        for node in [0, 1] {
            let me = lab.node(node).bus.myself;
            lab.node(node).bus.table.peer_mut(me).config_epoch = Epoch(2);
        }
        lab.run(10_000);
        for node in [0, 1] {
            let me = lab.node(node).bus.myself;
            assert_eq!(lab.node(node).bus.table.peer(me).config_epoch, Epoch(2));
        }
    }

    #[test]
    fn replica_ignores_epoch_collision_5_11() {
        let mut lab = Lab::formed(1, 1, 3_000);
        lab.run(300);
        let me = lab.node(1).bus.myself;
        lab.node(1).bus.table.peer_mut(me).config_epoch = Epoch(1);
        let ping = lab.message(0, MessageType::Ping);
        lab.deliver(1, 0, &ping);
        assert_eq!(lab.node(1).bus.current_epoch, Epoch(1));
    }

    #[test]
    fn replica_epoch_is_hidden_but_counts_2_8_3() {
        let mut lab = Lab::formed(3, 1, 3_000);
        lab.run(300);
        let me = lab.node(3).bus.myself;
        lab.node(3).bus.table.peer_mut(me).config_epoch = Epoch(9);
        assert!(lab.node(3).bus.info_text().contains("cluster_my_epoch:1\r\n"));
        assert_eq!(lab.message(3, MessageType::Ping).config_epoch, Epoch(1));
        assert_eq!(
            lab.node(3).bus.max_epoch(),
            Epoch(9),
            "the replica's own epoch should count towards the maximum"
        );
    }
}
