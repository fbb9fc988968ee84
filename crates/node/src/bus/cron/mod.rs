//! `clusterCron`, which runs every 100 ms (§7).
//!
//! 1. **Housekeeping.** The node applies changes to its configuration, counts its PFAIL peers for
//!    gossip, and drops handshakes that have timed out (§7.1, §7.2).
//! 2. **Every peer without an outbound link is dialled** (§7.2).
//! 3. **Once a second, a random peer is pinged**: of five draws, the one with the oldest pong
//!    (§7.3).
//! 4. **Each peer is checked** (`check_peer`, §7.4). It is pinged if its last pong is older than
//!    half the node timeout. If the peer then stays silent for half the node timeout, its link is
//!    closed, provided that the link is older than the node timeout. Step 2 of the next run reopens
//!    it. After a whole node timeout of silence, the peer is flagged as PFAIL.
//! 5. **A replica advances its failover**, and considers migrating to an orphaned master
//!    (§7.5-§7.7).
//! 6. **The cluster state is updated** after a new PFAIL, and for as long as it is `fail` (§7.8).
//!
//! Most runs have nothing to do for most peers. `fast_paths` skips that work.
//!
//! This file follows Redis 6.2.3. In that release, every call into `later` (newer releases),
//! `defect` (injected bugs) or `proposed` (unreleased fixes) returns `false` or `None`, or has no
//! effect on the protocol.

mod fast_paths;

use crate::bus::{Bus, BusCtx, BusLine, Decision, Todo, later};
use crate::config::Config;
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::MessageType;
use sim_core::Millis;

/// The number of cron runs between pings to a random peer (§1.1).
const RANDOM_PING_INTERVAL_TICKS: u64 = 10;
/// The number of peers sampled for a random ping. The one with the oldest pong is chosen (§1.1).
const RANDOM_PING_SAMPLES: u32 = 5;

impl Bus {
    /// Runs `clusterCron` once (§7).
    pub(crate) fn cluster_cron(&mut self, ctx: &mut BusCtx<'_>) {
        self.sync_announced_ip(ctx);
        later::sync_announced_names(self, ctx.config);
        self.sync_nofailover(ctx.config);
        self.cron_with_same_config(ctx);
    }

    /// Runs the part of `clusterCron` that follows the changes to the configuration (§7.2-§7.8).
    pub(crate) fn cron_with_same_config(&mut self, ctx: &mut BusCtx<'_>) {
        self.count_cron_run();
        self.expire_handshakes(ctx);

        let new_pfail = self.probe_peers(ctx);
        self.end_cluster_cron(ctx, new_pfail);
    }

    #[inline]
    fn count_cron_run(&mut self) {
        self.cron_iteration += 1;
        self.pfail_nodes = self.table.counts().pfail;
    }

    /// Opens missing links, sends the pings that are due and checks for timeouts (§7.2-§7.4).
    /// Returns true if any peer was newly flagged as PFAIL.
    #[inline]
    fn probe_peers(&mut self, ctx: &mut BusCtx<'_>) -> bool {
        // Resend MEETs first, because an attempt to connect to a dead peer would look like a link.
        if self.is_meet_scan_due(ctx.now.millis()) {
            self.resend_meets(ctx);
        }
        self.connect_peers(ctx);

        if self.cron_iteration.is_multiple_of(RANDOM_PING_INTERVAL_TICKS) {
            self.ping_random_peer(ctx);
        }
        self.check_peers(ctx)
    }

    /// Runs the replication, failover and state update steps that follow the peer checks
    /// (§7.5-§7.8).
    fn end_cluster_cron(&mut self, ctx: &mut BusCtx<'_>, new_pfail: bool) {
        self.follow_known_master(ctx);
        self.after_decisions(ctx, Bus::time_out_manual_failover);
        self.after_decisions(ctx, |bus, ctx| {
            if !bus.is_master() {
                bus.manual_failover_step(ctx);
                bus.failover_step(ctx);
                bus.after_decisions(ctx, Bus::consider_migration);
            }
        });
        self.after_decisions(ctx, move |bus, ctx| {
            if new_pfail || !bus.state_ok {
                bus.update_state(ctx);
            }
        });
    }

    /// Copies `cluster-replica-no-failover` into this node's flags (§7.1).
    pub(super) fn sync_nofailover(&mut self, config: &Config) {
        let changed = self.set_nofailover(self.myself, config.replica_no_failover);
        if changed {
            self.todo.add(Todo::SAVE | Todo::UPDATE);
        }
    }

    /// Samples a few peers and pings the one with the oldest pong (§7.3).
    fn ping_random_peer(&mut self, ctx: &mut BusCtx<'_>) {
        let Some(ix) = self.pick_ping_target() else { return };
        let Some(link) = self.table.link(ix) else { return };
        let node = self.id_of(ctx.ids, ix);
        self.log(ctx, BusLine::Pinging { node });
        self.send_heartbeat(ctx, link, Some(ix), MessageType::Ping);
    }

    /// Checks one peer and, if necessary, pings it, closes its link or flags it as PFAIL
    /// (§7.4.2-§7.4.6). Returns true if PFAIL was set.
    fn check_peer(&mut self, ctx: &mut BusCtx<'_>, peer: PeerIx, now: Millis) -> bool {
        let flags = self.table.flags(peer);
        if flags.any(Flags::MYSELF | Flags::NOADDR | Flags::HANDSHAKE) {
            return false;
        }
        let timeout = ctx.config.node_timeout;

        // A replica that has requested a manual failover is pinged on every run (§7.4.4).
        let is_taking_over = self.manual_failover_replica() == Some(peer);

        // Without a pending ping, nothing can time out. Send one if it is due (§7.4.3, §7.4.5).
        let ping_sent = self.table.ping_sent(peer);
        if ping_sent.is_never() {
            if is_taking_over || now - self.table.pong_received(peer) > timeout.half() {
                self.ping(ctx, peer);
            }
            return false;
        }

        // A peer that is already flagged needs nothing until its link is old enough to be closed.
        let is_link_old = now - self.table.link_ctime(peer) > timeout;
        if flags.is_failing() && !is_link_old && !is_taking_over {
            return false;
        }

        // Any packet shows that the peer is alive, even if the PONG is still missing.
        let ping_age = now - ping_sent;
        let silence = ping_age.min(now - self.table.peer(peer).data_received);

        // Only the link may be broken, so close it and let the next run reconnect (§7.4.2).
        let is_stuck =
            silence > timeout.half() || later::reconnects_on_ping_timeout(self, ping_age, timeout);
        if is_stuck && is_link_old {
            self.close_link(ctx, peer);
        }

        if is_taking_over && self.table.link(peer).is_some() {
            self.ping(ctx, peer);
            return false;
        }

        if silence <= timeout || flags.is_failing() {
            return false;
        }
        self.set_pfail(ctx, peer, silence);
        true
    }

    /// Pings a peer if there is a link to it.
    fn ping(&mut self, ctx: &mut BusCtx<'_>, peer: PeerIx) {
        if let Some(link) = self.table.link(peer) {
            self.send_heartbeat(ctx, link, Some(peer), MessageType::Ping);
        }
    }

    /// Starts replication if this node is a replica with no master configured and the master's
    /// address is known. This is how replication resumes after a restart (§7.5).
    fn follow_known_master(&mut self, ctx: &mut BusCtx<'_>) {
        if self.is_master() || ctx.replication().has_master {
            return;
        }
        if let Some(master) = self.my_master()
            && !self.table.flags(master).any(Flags::NOADDR)
        {
            ctx.push_decision(Decision::UpdateMasterAddress(
                ctx.ids.endpoint(self.table.endpoint(master)),
            ));
        }
    }

    /// Samples a few nodes and returns the one with the oldest pong. Skips nodes that have no link
    /// or already have a ping pending (§7.3).
    fn pick_ping_target(&mut self) -> Option<PeerIx> {
        let mut sampler = self.table.sampler(&mut self.gossip_rng);
        let mut oldest: Option<(Millis, PeerIx)> = None;
        for _ in 0..RANDOM_PING_SAMPLES {
            let peer = sampler.draw();
            let can_ping = self.table.link(peer).is_some() && self.table.ping_sent(peer).is_never();
            if !can_ping || self.table.flags(peer).any(Flags::MYSELF | Flags::HANDSHAKE) {
                continue;
            }

            let pong = self.table.pong_received(peer);
            if oldest.is_none_or(|(oldest_pong, _)| pong < oldest_pong) {
                oldest = Some((pong, peer));
            }
        }
        oldest.map(|(_, peer)| peer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::{Lab, endpoint, id, ip};
    use sim_core::{Rule, Version};

    #[test]
    fn unanswered_ping_closes_link_to_active_peer() {
        let version = Version::default();
        for (version, is_open) in
            [(version, true), (version.with(Rule::ReconnectOnPingTimeout), false)]
        {
            let mut lab = Lab::formed(2, 0, 1_000);
            lab.run(4_000);
            lab.set_version(version);
            let (peer, now) = (lab.peer(0, 1), lab.now.millis());
            let table = &mut lab.node(0).bus.table;
            table.set_ping_sent(peer, now - Millis(1_500));
            table.set_data_received(peer, now);
            lab.on_bus(0, |bus, ctx| bus.check_peers(ctx));
            assert_eq!(lab.node(0).bus.table.link(peer).is_some(), is_open);
        }
    }

    #[test]
    fn a_silent_link_is_recycled_and_reopened_one_cron_later_3_7() {
        let mut lab = Lab::formed(2, 0, 1_000);
        lab.run(3_000);
        lab.isolate(1);
        let peer = lab.peer(0, 1);
        let link = lab.node(0).bus.table.link(peer);
        let waited = lab.run_until(5_000, |lab| lab.node(0).bus.table.link(peer).is_none());
        let age = lab.now.millis() - lab.node(0).bus.table.ping_sent(peer);
        assert!(
            (501..=601).contains(&age.0),
            "closed {age} ms after the ping, {waited} ms after the partition"
        );
        lab.run(100);
        assert!(lab.node(0).bus.table.link(peer).is_some_and(|new| Some(new) != link));
        let waited = lab.run_until(5_000, |lab| lab.node(0).bus.table.link(peer).is_none());
        assert!(
            (1_000..1_102).contains(&waited),
            "the link should be recycled at most once per timeout, but took {waited} ms"
        );
    }

    #[test]
    fn a_node_is_pinged_half_a_timeout_after_its_last_answer_7_4_3() {
        let mut lab = Lab::formed(2, 0, 4_000);
        lab.run(3_000);
        let peer = lab.peer(0, 1);
        for _ in 0..20 {
            lab.run(100);
            let silence = lab.now.millis() - lab.node(0).bus.table.pong_received(peer);
            assert!(silence <= Millis(2_101), "{silence}");
        }
    }

    #[test]
    fn a_fresh_link_carries_two_pings_15_3() {
        let mut lab = Lab::alone(3);
        lab.act(0, |node, ctx| node.bus.start_handshake(ctx, endpoint(1)));
        lab.act(1, |node, ctx| node.bus.start_handshake(ctx, endpoint(2)));
        let met = lab.run_until(5_000, |lab| lab.find(0, 2).is_some());
        lab.clear_records();
        lab.run(101);
        assert_eq!(lab.count(0, 2, MessageType::Ping), 2, "met after {met} ms");
    }

    #[test]
    fn manual_failover_replica_is_pinged_every_cron_7_4_4() {
        let mut lab = Lab::formed(3, 1, 4_000);
        lab.run(6_000);
        lab.cut.insert((0, 3));
        lab.ask(3, "CLUSTER FAILOVER");
        assert!(lab.node(0).bus.manual_failover.in_progress());
        let successor = lab.peer(0, 3);
        for pinged_just_now in [false, true, false] {
            lab.clear_records();
            lab.now = lab.now + sim_core::Span::millis(100);
            let now = lab.now.millis();
            lab.act(0, |node, ctx| {
                if pinged_just_now {
                    node.bus.table.set_ping_sent(successor, now);
                }
                node.bus.cron_iteration = 1;
                node.with_bus(ctx, |bus, ctx| bus.cluster_cron(ctx));
            });
            assert_eq!(lab.count(0, 3, MessageType::Ping), 1);
        }
    }

    #[test]
    fn state_updates_on_new_pfail_and_while_down_7_8() {
        let mut lab = Lab::formed(3, 0, 1_000);
        lab.run(4_000);
        lab.isolate(0);
        // An isolated node finds itself in a minority as soon as it flags the others as PFAIL.
        lab.run_until(3_000, |lab| !lab.node(0).bus.state_ok);
        let (one, other) = (lab.peer(0, 1), lab.peer(0, 2));
        let table = &lab.node(0).bus.table;
        assert!([one, other].iter().all(|&ix| table.flags(ix).any(Flags::PFAIL)));
        // No packets arrive from here on, so only the cron can restore the `ok` state.
        lab.act(0, |node, _| {
            node.bus.table.clear_flags(one, Flags::PFAIL);
            node.bus.table.clear_flags(other, Flags::PFAIL);
            let now = node.process.cached_time;
            for ix in [one, other] {
                node.bus.table.set_ping_sent(ix, Millis::NEVER);
                node.bus.table.set_pong_received(ix, now + Millis(60_000));
            }
        });
        lab.run_until(6_000, |lab| lab.node(0).bus.state_ok);
    }

    #[test]
    fn random_ping_every_tenth_cron_7_3() {
        let mut lab = Lab::formed(6, 0, 1_000_000);
        lab.record_debug_lines();
        lab.run(901);
        lab.clear_records();
        lab.run(10_000);
        let pings = lab.sent.iter().filter(|s| s.from == 0 && s.packet.kind == MessageType::Ping);
        assert_eq!(pings.count(), 10);
        let pinging = lab.lines.iter().filter(|line| line.text.starts_with("Pinging node"));
        assert_eq!(pinging.filter(|line| line.node == 0).count(), 10);
    }

    #[test]
    fn random_ping_prefers_oldest_pong_7_3() {
        let mut lab = Lab::formed(3, 0, 1_000_000);
        lab.run(300);
        let (old, young) = (lab.peer(0, 1), lab.peer(0, 2));
        let bus = &mut lab.node(0).bus;
        bus.table.set_pong_received(old, Millis(1_000));
        bus.table.set_pong_received(young, Millis(2_000));
        let picks: Vec<Option<PeerIx>> = (0..500).map(|_| bus.pick_ping_target()).collect();
        let count = |peer| picks.iter().filter(|&&pick| pick == peer).count();
        assert!(
            count(Some(old)) > 3 * count(Some(young)),
            "the oldest peer should usually be among the five samples"
        );
        bus.table.set_ping_sent(old, Millis(5));
        let picks: Vec<Option<PeerIx>> = (0..500).map(|_| bus.pick_ping_target()).collect();
        assert!(!picks.contains(&Some(old)), "a peer with a pending ping should be skipped");
        assert!(picks.contains(&None), "all five samples can be unusable (15.35)");
    }

    #[test]
    fn pfail_count_updates_at_next_cron_7_2() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(3_000);
        let peer = lab.peer(0, 1);
        lab.node(0).bus.table.set_flags(peer, Flags::PFAIL);
        assert_eq!(lab.node(0).bus.pfail_nodes, 0);
        lab.isolate(0);
        lab.run(100);
        assert_eq!(lab.node(0).bus.pfail_nodes, 1);
    }

    #[test]
    fn nofailover_flag_follows_config_7_1() {
        let mut lab = Lab::formed(1, 1, 15_000);
        lab.run(300);
        lab.clear_records();
        lab.node(1).config.replica_no_failover = true;
        lab.run(100);
        assert!(lab.line(1, 1).contains(" myself,slave,nofailover "));
        assert!(lab.saves.contains(&(1, false)));
        let ping = lab.message(1, MessageType::Ping);
        lab.deliver(0, 1, &ping);
        assert!(
            lab.line(0, 1).contains(" slave,nofailover "),
            "peers should copy the flag (§5.6.1)"
        );
        lab.node(1).config.replica_no_failover = false;
        lab.run(100);
        let ping = lab.message(1, MessageType::Ping);
        lab.deliver(0, 1, &ping);
        assert!(lab.line(0, 1).contains(" slave "));
    }

    #[test]
    fn announced_ip_change_is_applied_7_1() {
        let mut lab = Lab::formed(2, 0, 15_000);
        lab.run(300);
        lab.node(0).config.announce_ip = Some(ip(30));
        lab.run(100);
        assert!(lab.line(0, 0).contains(" 10.0.0.31:7000@17000 "));
        let ping = lab.message(0, MessageType::Ping);
        lab.deliver(1, 0, &ping);
        let text = format!("Address updated for node {}, now 10.0.0.31:7000", id(0));
        assert!(lab.logged(1, &text));
    }

    #[test]
    fn a_restarted_replica_begins_to_replicate_at_its_first_cron_7_5() {
        let mut lab = Lab::formed(1, 1, 15_000);
        assert_eq!(lab.node(1).replication.master, None);
        lab.run(110);
        assert!(lab.node(1).replication.master.is_some());
    }
}
