//! Computes `cluster_state`, as in `clusterUpdateState` (§6.6).
//!
//! The state is `ok` if a majority of the masters with slots is reachable and, with
//! `cluster-require-full-coverage`, every slot has an owner that is not marked FAIL. A master
//! delays the switch to `ok` after a restart and after being in a minority, so that it can learn of
//! a failover before it accepts writes.

use crate::bus::{Bus, BusCtx, BusLine, Todo, defect, later, observe};
use crate::config::Config;
use crate::effect::admission::DownReason;
use crate::effect::notice::Coverage;
use crate::table::OwnerCounts;
use crate::wire::flags::Flags;
use sim_core::{Millis, SLOTS, majority};

/// The counts of slot owners at the last state update, if there has been one.
#[derive(Debug, Clone, Default)]
pub(crate) struct MasterCountCache(Option<OwnerCounts>);

impl Bus {
    /// Returns true if this node does not have a complete view of the masters yet.
    pub(super) fn has_incomplete_view(&self) -> bool {
        self.masters.0.is_none()
            || self.slots.assigned() < SLOTS
            || self.size < self.table.owners().masters
    }

    /// Returns true if a majority of the masters with slots has responded recently
    /// (`reject-forget-of-slot-owner`, `setslot-requires-quorum`).
    pub(crate) fn reaches_majority(&self, now: Millis, node_timeout: Millis) -> bool {
        let mut masters: usize = 0;
        let mut responsive = 0;
        for &peer in self.table.order() {
            if !self.owns_slots(peer) {
                continue;
            }
            masters += 1;

            let ping_sent = self.table.ping_sent(peer);
            let is_overdue = !ping_sent.is_never() && (now - ping_sent).times(2) >= node_timeout;
            if !self.table.flags(peer).is_failing() && !is_overdue {
                responsive += 1;
            }
        }
        responsive >= majority(masters)
    }

    /// Returns why the cluster was up or down at the last state update.
    pub(super) fn coverage(&self) -> Coverage {
        let OwnerCounts { masters, reachable, .. } = self.masters.0.unwrap_or_default();
        let table = &self.table;
        let mut owners = table.order().iter().filter(|&&ix| table.peer(ix).slot_count > 0);
        let unassigned = SLOTS - self.slots.assigned();
        if reachable < self.quorum() {
            Coverage::Minority { reachable, masters }
        } else if self.state_ok {
            Coverage::Served { reachable, masters }
        } else if let Some(&failed) = owners.find(|&&ix| table.flags(ix).any(Flags::FAIL)) {
            Coverage::OwnerFailed(table.node(failed))
        } else {
            Coverage::Unassigned(unassigned)
        }
    }

    /// Returns true if the cluster state should be `ok` (§6.6). Also updates `size`, `down_reason`
    /// and, if this node is in a minority partition, `among_minority_time`.
    fn evaluate_state(&mut self, config: &Config, now: Millis) -> bool {
        let owners = self.table.owners();
        self.masters = MasterCountCache(Some(owners));
        self.size = owners.masters;

        if owners.reachable < self.quorum() {
            self.among_minority_time = now;
            if !defect::serves_in_minority(self) {
                self.down_reason = DownReason::Minority;
                return false;
            }
        }

        let is_covered = self.slots.assigned() == SLOTS && owners.failed == 0;
        if config.require_full_coverage && !is_covered {
            self.down_reason = DownReason::Coverage;
            return false;
        }

        // The caller may still keep the cluster down, during a master's startup or rejoin delay.
        self.down_reason = DownReason::Delay;
        true
    }

    /// Recomputes the cluster state and logs any change (§6.6).
    pub(super) fn update_state(&mut self, ctx: &mut BusCtx<'_>) {
        let now = ctx.now.millis();
        self.todo.clear(Todo::UPDATE);
        if self.first_state_check.is_never() {
            self.first_state_check = now;
        }

        // After a restart or a partition, a master may have been replaced. It waits before it
        // serves clients, so that it can learn of the failover first.
        if !self.state_ok && self.is_in_startup_delay(ctx.config, now) {
            return;
        }
        let is_ok = self.evaluate_state(ctx.config, now);
        later::abandon_unwinnable_election(self, ctx);
        if is_ok == self.state_ok || (is_ok && self.is_in_rejoin_delay(ctx.config, now)) {
            return;
        }

        self.state_ok = is_ok;
        self.log_state_change(ctx);
        observe::cluster_state(self, ctx);
    }

    /// Re-evaluates the state. Returns true if the cluster is still down, for the same reason.
    #[inline(never)]
    pub(super) fn stays_down(&mut self, config: &Config, now: Millis) -> bool {
        if self.is_in_startup_delay(config, now) {
            return true;
        }
        if later::may_abandon_election(self) {
            return false;
        }
        let reason = self.down_reason;
        let is_down = !self.evaluate_state(config, now) || self.is_in_rejoin_delay(config, now);
        is_down && self.down_reason == reason
    }

    /// Returns true if this node is a master that has only just started (§6.6.2).
    fn is_in_startup_delay(&self, config: &Config, now: Millis) -> bool {
        self.is_master()
            && now - self.first_state_check < config.timing().writable_delay()
            && !defect::skips_startup_delay(self)
    }

    /// Returns true if this node is a master that has only just left a minority (§6.6.6).
    fn is_in_rejoin_delay(&self, config: &Config, now: Millis) -> bool {
        self.is_master()
            && now - self.among_minority_time < config.timing().rejoin_delay()
            && !defect::skips_rejoin_delay(self)
    }

    fn log_state_change(&self, ctx: &mut BusCtx<'_>) {
        if self.state_ok {
            self.log(ctx, BusLine::ClusterUp);
            return;
        }

        self.log(ctx, BusLine::ClusterDown);
        if later::logs_why_cluster_is_down(self) {
            let reason = match self.coverage() {
                Coverage::Minority { .. } => BusLine::DownMinority,
                _ => BusLine::DownUncovered,
            };
            self.log(ctx, reason);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Node;
    use crate::effect::Notice;
    use crate::lab::{Lab, slot};
    use crate::table::PeerIx;
    use crate::wire::packet::MessageType;
    use sim_core::Defect;

    #[test]
    fn restarted_master_waits_two_seconds_6_6() {
        let mut lab = Lab::formed(3, 0, 15_000);
        let waited = lab.run_until(3_000, |lab| lab.node(0).bus.state_ok);
        assert!((2_000..2_210).contains(&waited), "{waited} ms");
        assert!(lab.logged(0, "Cluster state changed: ok"));
        let reason = Coverage::Served { reachable: 3, masters: 3 };
        assert!(lab.notices.contains(&(0, Notice::State { ok: true, reason })));
    }

    #[test]
    fn size_is_one_during_writable_delay_6_6() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(1_500);
        assert_eq!(lab.node(0).bus.size, 1);
        lab.run(1_000);
        assert_eq!(lab.node(0).bus.size, 3);
    }

    #[test]
    fn a_replica_is_ok_at_once_6_6() {
        let mut lab = Lab::formed(1, 1, 15_000);
        let waited = lab.run_until(300, |lab| lab.node(1).bus.state_ok);
        assert!(waited <= 110, "{waited} ms");
    }

    #[test]
    fn an_unassigned_slot_makes_the_cluster_fail_if_coverage_is_required_6_6() {
        for required in [true, false] {
            let mut lab = Lab::formed(3, 0, 3_000);
            lab.run(3_000);
            lab.node(0).config.require_full_coverage = required;
            lab.act(0, |node, ctx| {
                node.bus.del_slot(slot(9_999));
                node.with_bus(ctx, |bus, ctx| bus.update_state(ctx));
            });
            assert_eq!(lab.node(0).bus.state_ok, !required);
        }
    }

    #[test]
    fn only_fail_breaks_slot_coverage_6_6() {
        for (flag, ok) in [(Flags::PFAIL, true), (Flags::FAIL, false)] {
            let mut lab = Lab::formed(3, 0, 3_000);
            lab.run(3_000);
            let other = lab.peer(0, 1);
            lab.node(0).bus.table.set_flags(other, flag);
            lab.on_bus(0, |bus, ctx| bus.update_state(ctx));
            assert_eq!(lab.node(0).bus.state_ok, ok);
        }
    }

    #[test]
    fn a_minority_is_not_ok_even_without_coverage_6_6() {
        let mut lab = Lab::formed(3, 0, 3_000);
        lab.run(3_000);
        lab.node(0).config.require_full_coverage = false;
        for other in [1, 2] {
            let peer = lab.peer(0, other);
            lab.node(0).bus.table.set_flags(peer, Flags::PFAIL);
        }
        lab.on_bus(0, |bus, ctx| bus.update_state(ctx));
        assert!(!lab.node(0).bus.state_ok);
        assert_ne!(lab.node(0).bus.among_minority_time, Millis::NEVER);
    }

    #[test]
    fn a_master_waits_after_a_minority_6_6() {
        for (timeout, delay) in [(200, 500), (1_000, 1_000), (15_000, 5_000)] {
            let mut lab = Lab::formed(3, 0, 15_000);
            lab.run(3_000);
            lab.isolate(0);
            lab.node(0).config.node_timeout = Millis(timeout);
            let peers = [1, 2].map(|other| lab.peer(0, other));
            for &ix in &peers {
                lab.node(0).bus.table.set_flags(ix, Flags::FAIL);
            }
            lab.on_bus(0, |bus, ctx| bus.update_state(ctx));
            lab.node(0).config.node_timeout = Millis(1_000_000);
            for &ix in &peers {
                lab.node(0).bus.table.clear_flags(ix, Flags::FAIL);
            }
            lab.node(0).config.node_timeout = Millis(timeout);
            let minority = lab.node(0).bus.among_minority_time;
            let check = |lab: &mut Lab| lab.on_bus(0, |bus, ctx| bus.update_state(ctx));
            lab.now = sim_core::Wall((minority.0 as u64 + delay - 1) * 1_000);
            check(&mut lab);
            assert!(!lab.node(0).bus.state_ok, "{timeout}");
            lab.now = sim_core::Wall((minority.0 as u64 + delay) * 1_000);
            check(&mut lab);
            assert!(lab.node(0).bus.state_ok, "{timeout}");
        }
    }

    #[test]
    fn half_of_the_masters_is_a_minority_6_6() {
        let with_defect = [(4, Defect::HalfIsAMajority), (3, Defect::MinoritiesServe)];
        let without_defect = with_defect.map(|(masters, _)| (masters, None));
        for (masters, defect) in
            without_defect.into_iter().chain(with_defect.map(|(m, defect)| (m, Some(defect))))
        {
            let mut lab = Lab::formed(masters, 0, 3_000);
            lab.run(3_000);
            lab.inject_defects(defect);
            for other in [1, 2] {
                let peer = lab.peer(0, other);
                lab.node(0).bus.table.set_flags(peer, Flags::PFAIL);
            }
            lab.on_bus(0, |bus, ctx| bus.update_state(ctx));
            assert_eq!(lab.node(0).bus.state_ok, defect.is_some(), "{defect:?}");
        }
    }

    #[test]
    fn defect_skips_writable_delay_6_6() {
        for inject in [false, true] {
            let mut lab = Lab::formed(3, 0, 15_000);
            lab.run(3_000);
            lab.inject_defects(inject.then_some(Defect::RestartedMastersServeAtOnce));
            lab.kill(0);
            lab.boot(0);
            lab.run(300);
            assert_eq!(lab.node(0).bus.state_ok, inject);
        }
    }

    #[test]
    fn defect_skips_rejoin_delay_6_6() {
        for inject in [false, true] {
            let mut lab = Lab::formed(3, 0, 15_000);
            lab.run(3_000);
            lab.inject_defects(inject.then_some(Defect::RejoiningMastersServeAtOnce));
            let peers = [1, 2].map(|other| lab.peer(0, other));
            let mut change = |change: fn(&mut Node, PeerIx)| {
                lab.act(0, |node, ctx| {
                    for &ix in &peers {
                        change(node, ix);
                    }
                    node.with_bus(ctx, |bus, ctx| bus.update_state(ctx));
                });
                lab.node(0).bus.state_ok
            };
            assert!(!change(|node, ix| node.bus.table.set_flags(ix, Flags::PFAIL)));
            assert_eq!(change(|node, ix| node.bus.table.clear_flags(ix, Flags::PFAIL)), inject);
        }
    }

    #[test]
    fn a_lone_master_without_slots_is_always_in_a_minority_6_6() {
        let mut lab = Lab::alone(1);
        lab.run(8_000);
        let node = lab.node(0);
        assert!(!node.bus.state_ok);
        assert_eq!(node.bus.size, 0);
        assert!(node.process.cached_time - node.bus.among_minority_time < Millis(200));
    }

    #[test]
    fn header_carries_cluster_state_4_2() {
        let mut lab = Lab::formed(3, 0, 3_000);
        assert!(!lab.message(0, MessageType::Ping).state_ok);
        lab.run(3_000);
        assert!(lab.message(0, MessageType::Ping).state_ok);
    }
}
