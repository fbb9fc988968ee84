//! Epochs, the cluster's logical clock: bumping them and resolving collisions (§2.8, §5.11).

use crate::bus::{Bus, BusCtx, BusLine, Todo};
use crate::effect::{Ctx, Notice};
use crate::table::PeerIx;
use crate::wire::packet::Epoch;
use sim_store::id::NodeIx;
use sim_store::rules::{Defect, Rule};
use sim_store::time::Millis;

impl Bus {
    /// Returns the highest of `currentEpoch` and all known config epochs (`clusterGetMaxEpoch`,
    /// §2.8.1).
    #[must_use]
    pub fn max_epoch(&self) -> Epoch {
        let table = &self.table;
        let greatest = table.order().iter().map(|&ix| table.peer(ix).config_epoch).max();
        greatest.unwrap_or_default().max(self.current_epoch)
    }

    /// Returns the value of `currentEpoch` after a node is assigned the config epoch `assigned`
    /// (§9.16).
    pub(super) fn epoch_after(&self, assigned: Epoch) -> Epoch {
        if self.rules.defects.has(Defect::AssignedEpochsAreForgotten) {
            return self.current_epoch;
        }
        self.current_epoch.max(assigned)
    }

    /// Sets a node's config epoch and notifies observers.
    pub(super) fn set_config_epoch(&mut self, ctx: &mut Ctx<'_>, ix: PeerIx, epoch: Epoch) {
        self.table.peer_mut(ix).config_epoch = epoch;
        ctx.out.belief(|| Notice::ConfigEpoch { of: self.table.node(ix), epoch });
    }

    /// Sets `currentEpoch` and notifies observers.
    pub(super) fn set_current_epoch(&mut self, ctx: &mut Ctx<'_>, epoch: Epoch) {
        self.current_epoch = epoch;
        ctx.out.belief(|| Notice::CurrentEpoch(epoch));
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
        let mine = self.table.peer(self.myself).config_epoch;
        if mine != Epoch(0) && mine == self.max_epoch() || self.election_comes_first(ctx) {
            return false;
        }
        let epoch = self.take_next_epoch(ctx);
        if !self.rules.defects.has(Defect::BumpsAreNotSaved) {
            self.todo.add(Todo::SAVE | Todo::FSYNC);
        }
        self.log(ctx, BusLine::EpochTaken { epoch });
        self.tell_epoch();
        true
    }

    /// Returns true if one of this node's replicas has requested votes and may be about to win, or
    /// may already have won unnoticed (`elections-come-first`).
    fn election_comes_first(&self, ctx: &BusCtx<'_>) -> bool {
        let Some((heir, asked)) = self.heir_asked.filter(|_| self.is_master()) else {
            return false;
        };
        let over = asked + ctx.config.timing().election_timeout();
        self.rules.version.has(Rule::ElectionsComeFirst)
            && (ctx.now.millis() < over || !self.has_said_since(heir, over))
    }

    /// Returns true if `node` has sent a packet since `then`, or is no longer in the table.
    fn has_said_since(&self, node: NodeIx, then: Millis) -> bool {
        let table = &self.table;
        table.find(node).is_none_or(|ix| table.peer(ix).data_received >= then)
    }

    /// Advances `currentEpoch` well past any epoch that this node may have missed, if one of
    /// `rules` is enabled.
    pub(super) fn leap(&mut self, ctx: &mut BusCtx<'_>, rules: &[Rule]) {
        const MISSED: u64 = 100;
        if rules.iter().any(|&rule| self.rules.version.has(rule)) {
            let greatest = self.max_epoch();
            self.set_current_epoch(ctx, Epoch(greatest.0 + MISSED));
        }
    }

    /// Resolves a config epoch collision between two masters. The one with the smaller node ID
    /// takes a new epoch (`clusterHandleConfigEpochCollision`, §5.11).
    pub(super) fn resolve_epoch_collision(&mut self, ctx: &mut BusCtx<'_>, other: PeerIx) {
        let theirs = self.id_of(ctx.ids, other);
        let they_move = theirs <= self.id_of(ctx.ids, self.myself);
        if !they_move {
            self.leave_epoch(ctx, other);
        }
    }

    /// Takes a new config epoch because the current one collides with that of `other` (§5.11).
    pub(super) fn leave_epoch(&mut self, ctx: &mut BusCtx<'_>, other: PeerIx) {
        if self.rules.defects.has(Defect::CollisionsStay) {
            return;
        }
        let theirs = self.id_of(ctx.ids, other);
        let epoch = self.take_next_epoch(ctx);
        self.save_config(ctx, true);
        self.log(ctx, BusLine::EpochCollision { with: theirs, epoch });
        self.tell_epoch();
    }

    /// Broadcasts the new epoch once it is saved (`epochs-are-told`).
    fn tell_epoch(&mut self) {
        if self.rules.version.has(Rule::EpochsAreTold) {
            self.todo.add(Todo::TELL_ALL);
        }
    }

    /// Applies an already validated `CLUSTER SET-CONFIG-EPOCH` (§9.16).
    pub(crate) fn assign_epoch(&mut self, ctx: &mut BusCtx<'_>, epoch: Epoch) {
        self.set_config_epoch(ctx, self.myself, epoch);
        self.set_current_epoch(ctx, self.epoch_after(epoch));
        self.todo.add(Todo::UPDATE | Todo::SAVE);
        self.log(ctx, BusLine::EpochAssigned { epoch });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::{Lab, id};
    use crate::wire::packet::MessageType;
    use sim_store::rules::Version;

    #[test]
    fn the_greatest_epoch_counts_everybodys_2_8_1() {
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
        lab.forget_records();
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
        lab.forget_records();
        lab.mislead([Defect::BumpsAreNotSaved]);
        assert!(lab.on_bus(0, |bus, ctx| bus.bump_epoch_without_consensus(ctx)));
        assert!(lab.saves.is_empty());
        lab.kill(0);
        lab.boot(0);
        assert_eq!(lab.node(0).bus.current_epoch, Epoch(3));
    }

    #[test]
    fn no_epoch_is_taken_amid_an_election_of_my_own_replica_if_the_rule_says_so() {
        for (rules, is_taken) in
            [(Version::default(), true), (Version::default().with(Rule::ElectionsComeFirst), false)]
        {
            let mut lab = Lab::formed(3, 1, 3_000);
            lab.follow_version(rules);
            lab.run(300);
            let request = lab.message(3, MessageType::AuthRequest);
            lab.hear(0, 3, &request);
            assert_eq!(lab.on_bus(0, |bus, ctx| bus.bump_epoch_without_consensus(ctx)), is_taken);
        }
    }

    #[test]
    fn no_epoch_is_taken_before_my_replica_says_that_it_is_still_one_if_the_rule_says_so() {
        for is_cut_off in [true, false] {
            let mut lab = Lab::formed(3, 1, 3_000);
            lab.follow_version(Version::default().with(Rule::ElectionsComeFirst));
            lab.run(300);
            let request = lab.message(3, MessageType::AuthRequest);
            lab.hear(0, 3, &request);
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
    fn of_two_masters_with_one_epoch_the_smaller_id_moves_5_11() {
        let mut lab = Lab::formed(2, 0, 3_000);
        lab.run(300);
        for node in [0, 1] {
            let me = lab.node(node).bus.myself;
            lab.node(node).bus.table.peer_mut(me).config_epoch = Epoch(2);
        }
        lab.isolate(0);
        let ping = lab.message(0, MessageType::Ping);
        lab.hear(1, 0, &ping);
        assert_eq!(lab.node(1).bus.current_epoch, Epoch(2), "the node with the greater ID should keep its epoch");
        lab.forget_records();
        let ping = lab.message(1, MessageType::Ping);
        lab.hear(0, 1, &ping);
        assert_eq!(lab.node(0).bus.current_epoch, Epoch(3));
        assert_eq!(lab.saves.first(), Some(&(0, true)));
        let text =
            format!("WARNING: configEpoch collision with node {}. configEpoch set to 3", id(1));
        assert!(lab.logged(0, &text));
    }

    #[test]
    fn two_masters_that_do_not_move_keep_one_epoch_5_11() {
        let mut lab = Lab::formed(2, 0, 3_000);
        lab.run(300);
        lab.mislead([Defect::CollisionsStay]);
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
    fn a_replica_never_moves_its_epoch_5_11() {
        let mut lab = Lab::formed(1, 1, 3_000);
        lab.run(300);
        let me = lab.node(1).bus.myself;
        lab.node(1).bus.table.peer_mut(me).config_epoch = Epoch(1);
        let ping = lab.message(0, MessageType::Ping);
        lab.hear(1, 0, &ping);
        assert_eq!(lab.node(1).bus.current_epoch, Epoch(1));
    }

    #[test]
    fn a_replica_has_an_epoch_of_its_own_that_it_does_not_show_2_8_3() {
        let mut lab = Lab::formed(3, 1, 3_000);
        lab.run(300);
        let me = lab.node(3).bus.myself;
        lab.node(3).bus.table.peer_mut(me).config_epoch = Epoch(9);
        assert!(lab.node(3).bus.info_text().contains("cluster_my_epoch:1\r\n"));
        assert_eq!(lab.message(3, MessageType::Ping).config_epoch, Epoch(1));
        assert_eq!(lab.node(3).bus.max_epoch(), Epoch(9), "the replica's own epoch should count towards the maximum");
    }
}
