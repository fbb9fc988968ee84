//! Skips the parts of `clusterCron` that have nothing to do (§7).
//!
//! Redis scans every peer on every run. Here, a run visits only the peers that may need attention,
//! and `process::idle_cron` skips the runs that have nothing to do. A property test checks that
//! the result is the same.

use super::RANDOM_PING_INTERVAL_TICKS;
use crate::bus::{Bus, BusCtx, later};
use crate::config::Config;
use crate::effect::Effect;
use crate::table::{PeerCounts, PeerIx};
use crate::wire::flags::Flags;
use sim_core::Millis;

impl Bus {
    /// Returns true if only the peers, the clock and the cluster state can give the cron work. That lasts
    /// until the topology changes, or the node gets an input other than a heartbeat.
    pub(crate) fn is_settled(&mut self, config: &Config) -> bool {
        self.table.counts().handshakes == 0
            && !self.manual_failover.in_progress()
            && (self.is_master() || self.is_idle_replica(config))
    }

    /// Completes a cron run of a [settled](Bus::is_settled) bus if it has no effects, and returns true.
    /// Otherwise it makes only changes that the ordinary run would make too.
    #[inline(always)]
    pub(crate) fn try_skip_cron(&mut self, config: &Config, now: Millis) -> bool {
        let has_work = self.is_random_ping_next()
            || self.has_deferred_work()
            || self.table.needs_peer_checks(now, config.node_timeout)
            || (self.table.counts().unlinked > 0 && self.may_dial(config, now))
            || (self.is_meet_scan_due(now) && !self.peers_to_meet_again(config, now).is_empty())
            || (!self.state_ok && !self.stays_down(config, now));
        if !has_work {
            self.count_cron_run();
            self.refresh_earliest_pong(config, now);
        }
        !has_work
    }

    #[inline(always)]
    fn is_random_ping_next(&self) -> bool {
        (self.cron_iteration + 1).is_multiple_of(RANDOM_PING_INTERVAL_TICKS)
    }

    /// Postpones the scan for missing inbound links while every peer is healthy and has replied. The time
    /// of the scan decides whether a peer gets a MEET after a partition, so snapshots depend on this.
    #[inline(never)]
    pub(crate) fn postpone_meet_scan_if_idle(&mut self, config: &Config, now: Millis) {
        let is_idle = self.state_ok
            && !self.has_deferred_work()
            && !self.is_random_ping_next()
            && self.table.counts() == PeerCounts::default()
            && self.table.all_replied_since(pong_cutoff(config, now));
        if is_idle {
            self.inbound_links.postpone_scan(now);
        }
    }

    /// Keeps the bound current that [`postpone_meet_scan_if_idle`](Bus::postpone_meet_scan_if_idle) reads.
    #[inline(always)]
    fn refresh_earliest_pong(&mut self, config: &Config, now: Millis) {
        if later::repeats_meet(self) {
            self.table.refresh_earliest_pong(pong_cutoff(config, now));
        }
    }

    /// Returns false if every peer without a link has to wait for its next attempt.
    #[inline(never)]
    fn may_dial(&self, config: &Config, now: Millis) -> bool {
        let mut throttle = later::ReconnectThrottle::of(self, config, now);
        if !throttle.is_active() || self.table.parked_count() > 0 {
            return true;
        }
        let mut unlinked = self.table.order().iter().filter(|&&peer| self.table.needs_link(peer));
        unlinked.any(|&peer| {
            throttle.admits(self.table.link_ctime(peer), self.inbound_links.has_link(peer))
        })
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
        let mut throttle = later::ReconnectThrottle::of(self, ctx.config, ctx.now.millis());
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
    #[inline]
    pub(super) fn check_peers(&mut self, ctx: &mut BusCtx<'_>) -> bool {
        #[cfg(test)]
        if self.naive {
            return tests::check_peers_naively(self, ctx);
        }

        let is_due = self.table.needs_peer_checks(ctx.now.millis(), ctx.config.node_timeout);
        if is_due || self.manual_failover.in_progress() {
            return self.check_silent_peers(ctx);
        }
        self.refresh_earliest_pong(ctx.config, ctx.now.millis());
        false
    }

    #[inline(never)]
    fn check_silent_peers(&mut self, ctx: &mut BusCtx<'_>) -> bool {
        let now = ctx.now.millis();
        let timeout = ctx.config.node_timeout;
        let pong_cutoff = pong_cutoff(ctx.config, now);

        // The list is borrowed from the outbox, so that the cron does not allocate.
        let mut due_peers = std::mem::take(&mut ctx.out.cron_scratch);
        self.table.collect_silent_peers(pong_cutoff, now - timeout, &mut due_peers);
        if let Some(replica) = self.manual_failover_replica() {
            self.table.insert_in_order(&mut due_peers, replica);
        }

        if self.table.is_large() {
            self.prefetch_first_ping(&due_peers);
        }

        self.table.reset_silence(now, timeout);
        let mut new_pfail = false;
        for &peer in &due_peers {
            new_pfail |= self.check_peer(ctx, peer, now);
            self.table.note_checked(peer);
            self.table.note_silence(self.silence_start(peer, timeout));
        }

        ctx.out.cron_scratch = due_peers;
        self.table.refresh_earliest_pong(pong_cutoff);
        self.table.note_silence_of_others(pong_cutoff);
        new_pfail
    }

    /// Returns a time such that `check_peer` does nothing until half a node timeout later.
    #[inline(always)]
    fn silence_start(&self, peer: PeerIx, timeout: Millis) -> Millis {
        const NO_CHECK: Millis = Millis(i64::MAX);

        let table = &self.table;
        let flags = table.flags(peer);
        if flags.any(Flags::MYSELF | Flags::NOADDR | Flags::HANDSHAKE) {
            return NO_CHECK;
        }
        let has_link = table.link(peer).is_some();
        let ping_sent = table.ping_sent(peer);
        if ping_sent.is_never() {
            return if has_link { table.pong_received(peer) } else { NO_CHECK };
        }

        let second_half = timeout - timeout.half();
        let last_contact = ping_sent.max(table.peer(peer).data_received);
        let stuck = last_contact.min(ping_sent + second_half);
        let close =
            if has_link { stuck.max(table.link_ctime(peer) + second_half) } else { NO_CHECK };
        if flags.is_failing() { close } else { close.min(last_contact + second_half) }
    }

    /// Prefetches for the first healthy peer in `due_peers`, which is about to be pinged.
    fn prefetch_first_ping(&self, due_peers: &[PeerIx]) {
        // A long list consists of failing peers, and is not worth searching.
        let mut first_peers = due_peers.iter().copied().take(4);
        if let Some(peer) = first_peers.find(|&ix| ix != self.myself && self.table.is_healthy(ix)) {
            self.table.prefetch_heartbeat(self.myself, peer);
        }
    }

    /// Returns true if this replica has no reason to start an election or to migrate.
    fn is_idle_replica(&mut self, config: &Config) -> bool {
        self.master_to_replace(config).is_none() && !self.is_migration_candidate(config)
    }
}

/// Returns the latest time of a pong after which another ping is due (§7.4.3).
#[inline(always)]
fn pong_cutoff(config: &Config, now: Millis) -> Millis {
    now - config.node_timeout.half() - Millis(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::Lab;
    use crate::wire::packet::MessageType;
    use proptest::prelude::*;
    use proptest::test_runner::TestRunner;
    use sim_core::{Rule, Version};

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
            let gives_up_ping =
                bus.rules.version.has(Rule::ReconnectOnPingTimeout) && ping_delay > timeout;
            if bus.table.link(ix).is_some()
                && now - bus.table.link_ctime(ix) > timeout
                && ping_sent.0 != 0
                && ping_delay > timeout.half()
                && (data_delay > timeout.half() || gives_up_ping)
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
    fn trace(
        naive: bool,
        version: Version,
        timeout: i64,
        faults: &[(usize, u8, u64)],
    ) -> Vec<String> {
        let mut lab = Lab::formed(4, 1, timeout);
        lab.set_version(version);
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
                8 if lab.nodes[node].is_some() => {
                    lab.ask(node, "CONFIG SET appendonly yes");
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
        let versions = vec![
            Version::default(),
            Version::default().with(Rule::ReconnectOnPingTimeout),
            // Only the fast path postpones the search for missing inbound links.
            Version::named("valkey-9.1").unwrap().without(Rule::RetryMeet),
        ];
        let inputs = (
            prop::sample::select(versions),
            prop::sample::select(vec![300_i64, 1_000, 2_001, 5_000]),
            prop::collection::vec((0..5_usize, 0..9_u8, 100..6_000_u64), 1..6),
        );
        let config =
            ProptestConfig { cases, failure_persistence: None, ..ProptestConfig::default() };
        let outcome = TestRunner::new(config).run(&inputs, |(version, timeout, faults)| {
            let lazy = trace(false, version, timeout, &faults);
            prop_assert!(!lazy.is_empty());
            prop_assert_eq!(lazy, trace(true, version, timeout, &faults));
            Ok(())
        });
        outcome.unwrap();
    }

    #[test]
    fn most_cron_runs_are_skipped_during_an_outage_and_with_an_append_only_file() {
        let mut lab = Lab::formed(3, 0, 5_000);
        lab.run(3_000);
        lab.ask(0, "CONFIG SET appendonly yes");
        lab.isolate(0);
        lab.run(10_000);
        assert!(!lab.node(0).bus.state_ok);

        let mut skipped = 0;
        for _ in 0..100 {
            lab.run(100);
            let mut copy = lab.nodes[0].clone().unwrap();
            skipped += u32::from(copy.try_skip_cron(lab.now.millis() + Millis(100)));
        }
        // The random ping and the replication cron each need one run in ten.
        assert!((51..=80).contains(&skipped), "{skipped}");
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
