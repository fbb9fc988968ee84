//! Skips the parts of `clusterCron` that have nothing to do (§7).
//!
//! Redis scans every peer on every run. Here, a run visits only the peers that may need attention,
//! and `process::idle_cron` shortens or skips the runs of an idle node. A property test checks that
//! the result is the same.

use super::RANDOM_PING_INTERVAL_TICKS;
use crate::bus::{Bus, BusCtx, later};
use crate::config::Config;
use crate::effect::Effect;
use crate::table::PeerIx;
use sim_core::Millis;

impl Bus {
    /// A fast path for `cluster_cron` that only pings and checks peers, used when no other work is
    /// due (§7.1-§7.4).
    pub(crate) fn peers_only_cron(&mut self, ctx: &mut BusCtx<'_>) {
        self.cron_iteration += 1;
        let old_topology = self.table.topology_revision();
        self.pfail_nodes = self.table.counts().pfail;

        let new_pfail = self.probe_peers(ctx);
        if new_pfail || self.table.topology_revision() != old_topology {
            self.end_cluster_cron(ctx, new_pfail);
        }
    }

    /// Has the effect of `connect_missing`, but dials parked peers in bulk (§7.2).
    #[inline]
    pub(super) fn connect_peers(&mut self, ctx: &mut BusCtx<'_>) {
        if self.table.counts().unlinked == 0 {
            return;
        }
        if self.table.parked_count() > 0 {
            if self.table.are_unlinked_peers_parked() {
                return self.redial_parked_peers(ctx);
            }
            let in_flight = self.table.unpark_all(&mut ctx.out.free_connections);
            debug_assert!(in_flight.is_empty(), "the last attempts are still in flight");
        }
        self.connect_missing(ctx);
    }

    #[inline(never)]
    fn redial_parked_peers(&mut self, ctx: &mut BusCtx<'_>) {
        let mut throttle = later::ReconnectThrottle::of(self, ctx);
        let attempts = self.table.redial_parked(ctx.now.millis(), |peer, last_attempt| {
            throttle.admits(last_attempt, self.inbound_links.has_link(peer))
        });
        if attempts > 0 {
            let parked = self.table.parked_count() as u16;
            ctx.out.effects.push(Effect::Redial { parked, attempts: attempts as u16 });
        }
    }

    /// Has the effect of calling `check_peer` for each peer in table order, but skips healthy peers
    /// that have a recent pong. Returns true if any peer was newly flagged as PFAIL (§7.4).
    pub(super) fn check_peers(&mut self, ctx: &mut BusCtx<'_>) -> bool {
        #[cfg(test)]
        if self.naive {
            return tests::check_peers_naively(self, ctx);
        }

        let now = ctx.now.millis();
        let pong_cutoff = now - Bus::ping_interval(ctx.config);

        // The list is borrowed from the outbox, so that the cron does not allocate.
        let mut due_peers = std::mem::take(&mut ctx.out.cron_scratch);
        self.table.collect_silent_peers(pong_cutoff, now - ctx.config.node_timeout, &mut due_peers);
        if let Some(replica) = self.manual_failover_replica() {
            self.table.insert_in_order(&mut due_peers, replica);
        }

        if self.table.is_large() {
            self.prefetch_first_ping(&due_peers);
        }

        let mut new_pfail = false;
        for &peer in &due_peers {
            new_pfail |= self.check_peer(ctx, peer, now);
            self.table.note_checked(peer);
        }

        ctx.out.cron_scratch = due_peers;
        self.table.refresh_earliest_pong(pong_cutoff);
        new_pfail
    }

    /// Prefetches for the first healthy peer in `due_peers`, which is about to be pinged.
    fn prefetch_first_ping(&self, due_peers: &[PeerIx]) {
        // A long list consists of failing peers, and is not worth searching.
        let mut first_peers = due_peers.iter().copied().take(4);
        if let Some(peer) = first_peers.find(|&ix| ix != self.myself && self.table.is_healthy(ix)) {
            self.table.prefetch_heartbeat(self.myself, peer);
        }
    }

    /// Returns how long to wait after a peer's last pong before pinging it again (§7.4.3).
    pub(crate) fn ping_interval(config: &Config) -> Millis {
        config.node_timeout.half() + Millis(1)
    }

    /// Returns true if the next cron run pings a random peer (§7.3).
    #[inline]
    pub(crate) fn is_random_ping_next(&self) -> bool {
        (self.cron_iteration + 1).is_multiple_of(RANDOM_PING_INTERVAL_TICKS)
    }

    /// Increments the iteration counter for a cron run that had no work to do.
    #[inline]
    pub(crate) fn skip_cron(&mut self) {
        self.cron_iteration += 1;
    }

    /// Returns true if this replica has no reason to start an election or to migrate.
    pub(crate) fn is_idle_replica(&mut self, config: &Config) -> bool {
        self.master_to_replace(config).is_none() && !self.is_migration_candidate(config)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::Lab;
    use crate::wire::flags::Flags;
    use crate::wire::packet::MessageType;
    use proptest::prelude::*;
    use proptest::test_runner::TestRunner;

    /// A literal implementation of §7.4 that scans every peer on every run.
    pub(super) fn check_peers_naively(bus: &mut Bus, ctx: &mut BusCtx<'_>) -> bool {
        let mut suspects = false;
        for ix in bus.table.order().to_vec() {
            let now = ctx.now.millis();
            let timeout = ctx.config.node_timeout;
            let ping_sent = bus.table.ping_sent(ix);
            if bus.table.flags(ix).any(Flags::MYSELF | Flags::NOADDR | Flags::HANDSHAKE) {
                continue;
            }
            let ping_delay = now - ping_sent;
            let data_delay = now - bus.table.peer(ix).data_received;
            if bus.table.link(ix).is_some()
                && now - bus.table.link_ctime(ix) > timeout
                && ping_sent.0 != 0
                && ping_delay > timeout.half()
                && data_delay > timeout.half()
            {
                bus.close_link(ctx, ix);
            }
            if let Some(link) = bus.table.link(ix)
                && ping_sent.0 == 0
                && now - bus.table.pong_received(ix) > timeout.half()
            {
                bus.send_heartbeat(ctx, link, Some(ix), MessageType::Ping);
                continue;
            }
            if bus.manual_failover.in_progress()
                && bus.is_master()
                && bus.manual_failover.replica == Some(ix)
                && let Some(link) = bus.table.link(ix)
            {
                bus.send_heartbeat(ctx, link, Some(ix), MessageType::Ping);
                continue;
            }
            if ping_sent.0 == 0 {
                continue;
            }
            if ping_delay.min(data_delay) > timeout
                && !bus.table.flags(ix).any(Flags::PFAIL | Flags::FAIL)
            {
                bus.set_pfail(ctx, ix, ping_delay.min(data_delay));
                suspects = true;
            }
        }
        suspects
    }

    /// Runs a small cluster through `faults` and returns a trace of all packets and log lines.
    fn trace(naive: bool, timeout: i64, faults: &[(usize, u8, u64)]) -> Vec<String> {
        let mut lab = Lab::formed(4, 1, timeout);
        lab.record_debug_lines();
        for node in 0..5 {
            lab.node(node).bus.naive = naive;
        }
        let mut events = Vec::new();
        for &(node, fault, then) in faults {
            match fault {
                0 => lab.kill(node),
                1 if lab.nodes[node].is_none() => {
                    lab.boot(node);
                    lab.node(node).bus.naive = naive;
                }
                2 => lab.isolate(node),
                3 => lab.cut.clear(),
                4 if lab.nodes[node].is_some() => {
                    let shorter = timeout / 2 + 100;
                    lab.ask(node, &format!("CONFIG SET cluster-node-timeout {shorter}"));
                }
                5 => {
                    lab.cut.insert((node, (node + 1) % 5));
                }
                6 if lab.nodes[4].is_some() => {
                    lab.ask(4, "CLUSTER FAILOVER");
                }
                7 if lab.nodes[node].is_some() => {
                    for key in 0..4 {
                        lab.ask(node, &format!("INCR {key}"));
                    }
                }
                _ => {}
            }
            lab.run(then);
            let sent = lab.sent.iter().map(|s| {
                let gossip: Vec<_> = s.packet.gossip.iter().map(|g| (g.node, g.flags)).collect();
                format!("{} -> {}: {:?} {gossip:?}", s.from, s.to, s.packet.kind)
            });
            events.extend(sent);
            events.extend(lab.lines.iter().map(|line| format!("{line:?}")));
            lab.clear_records();
        }
        events
    }

    fn compare_peer_scans(cases: u32) {
        let inputs = (
            prop::sample::select(vec![300_i64, 1_000, 2_001, 5_000]),
            prop::collection::vec((0..5_usize, 0..8_u8, 100..6_000_u64), 1..6),
        );
        let config =
            ProptestConfig { cases, failure_persistence: None, ..ProptestConfig::default() };
        let outcome = TestRunner::new(config).run(&inputs, |(timeout, faults)| {
            let lazy = trace(false, timeout, &faults);
            prop_assert!(!lazy.is_empty());
            prop_assert_eq!(lazy, trace(true, timeout, &faults));
            Ok(())
        });
        outcome.unwrap();
    }

    #[test]
    fn lazy_peer_scan_matches_full_scan_7_4() {
        compare_peer_scans(2);
    }

    #[test]
    #[ignore = "slow"]
    fn lazy_peer_scan_matches_full_scan_on_many_schedules_7_4() {
        compare_peer_scans(24);
    }
}
