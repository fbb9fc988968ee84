//! Replica migration: a spare replica moves to a master that has no working replicas left (§8.7).

use crate::bus::{Bus, BusCtx, BusLine, Decision, proposed};
use crate::config::Config;
use crate::effect::Notice;
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use sim_core::Millis;

/// A summary of the replica counts of all masters (§7.4.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct ReplicaCounts {
    /// The number of masters with slots that have lost all their replicas.
    orphaned: u32,
    /// The highest number of working replicas of any master (`max_slaves`).
    max_replicas: usize,
    /// The number of working replicas of this node's master (`this_slaves`).
    own_master_replicas: usize,
}

/// Cached replica counts, keyed by the table's topology counter and this node's master.
#[derive(Debug, Clone, Default)]
pub(crate) struct ReplicaCountCache {
    key: Option<(u64, Option<PeerIx>)>,
    counts: ReplicaCounts,
}

impl Bus {
    fn count_replicas_without(&self, master: PeerIx, excluded_flags: Flags) -> usize {
        let replicas = self.table.replicas(master);
        replicas.iter().filter(|&&ix| !self.table.flags(ix).any(excluded_flags)).count()
    }

    /// Returns the replica counts, recomputing them only after a topology change.
    fn replica_counts(&mut self) -> ReplicaCounts {
        let of = Some((self.table.topology_revision(), self.my_master()));
        if self.replica_counts.key != of {
            self.replica_counts = ReplicaCountCache { key: of, counts: self.count_replicas() };
        }
        #[cfg(test)]
        self.audit_replica_counts();
        self.replica_counts.counts
    }

    pub(super) fn audit_replica_counts(&self) {
        if self.replica_counts.key == Some((self.table.topology_revision(), self.my_master())) {
            assert_eq!(self.replica_counts.counts, self.count_replicas(), "stale replica counts");
        }
    }

    /// Counts the orphaned masters, which own slots but have no working replica left, and finds the
    /// replica counts of the best-covered master and of this node's master.
    fn count_replicas(&self) -> ReplicaCounts {
        let mut counts = ReplicaCounts::default();
        let ignored = Flags::MYSELF | Flags::NOADDR | Flags::HANDSHAKE | Flags::FAIL;
        for &peer in self.table.order() {
            let flags = self.table.flags(peer);
            if !flags.is_master() || flags.any(ignored) {
                continue;
            }

            let replicas = self.count_replicas_without(peer, Flags::FAIL);
            let has_slots = self.table.peer(peer).slot_count > 0;
            if replicas == 0 && has_slots && flags.any(Flags::MIGRATE_TO) {
                counts.orphaned += 1;
            }

            counts.max_replicas = counts.max_replicas.max(replicas);
            if self.my_master() == Some(peer) {
                counts.own_master_replicas = replicas;
            }
        }
        counts
    }

    /// Attempts a replica migration if this replica is a candidate (§7.7).
    pub(super) fn consider_migration(&mut self, ctx: &mut BusCtx<'_>) {
        if self.is_migration_candidate(ctx.config) {
            let max_replicas = self.replica_counts().max_replicas;
            self.migration_step(ctx, max_replicas);
        }
    }

    /// Returns true if some master is orphaned and this node's master has the most replicas.
    pub(super) fn is_migration_candidate(&mut self, config: &Config) -> bool {
        // A replica can migrate only if its master has at least two working replicas. Check this
        // first, because in most clusters it avoids a scan of all masters.
        let Some(master) = self.my_master() else { return false };
        if !config.allow_replica_migration || self.count_replicas_without(master, Flags::FAIL) < 2 {
            return false;
        }

        let counts = self.replica_counts();
        counts.orphaned > 0
            && counts.max_replicas >= 2
            && counts.own_master_replicas == counts.max_replicas
    }

    /// Migrates this replica to an orphaned master if it is the first candidate
    /// (`clusterHandleSlaveMigration`, §8.7).
    fn migration_step(&mut self, ctx: &mut BusCtx<'_>, max_replicas: usize) {
        let Some(master) = self.my_master() else { return };
        if !self.state_ok {
            return;
        }

        // The master must be left with at least `cluster-migration-barrier` healthy replicas.
        let healthy_replicas = self.count_replicas_without(master, Flags::FAIL | Flags::PFAIL);
        if healthy_replicas <= ctx.config.migration_barrier as usize {
            return;
        }
        if proposed::migration_requires_link(self) && !ctx.replication().is_connected {
            return;
        }

        let (target, rank) = self.scan_orphaned_masters(ctx, max_replicas);
        let Some(target) = target else { return };
        if !self.is_migration_due(ctx, master, target, rank) {
            return;
        }

        self.log(ctx, BusLine::Migrating { to: self.id_of(ctx.ids, target) });
        let from = self.table.node(master);
        ctx.out.notice(Notice::ReplicaMigrated { from, to: self.table.node(target) });
        self.set_my_master(ctx, target);
        ctx.push_decision(Decision::InvalidateData);
    }

    /// Returns true if `target` has been orphaned for long enough for this replica to leave
    /// `master` for it. `rank` is the number of candidates that go before this replica.
    fn is_migration_due(
        &self,
        ctx: &BusCtx<'_>,
        master: PeerIx,
        target: PeerIx,
        rank: i64,
    ) -> bool {
        let mut delay = ctx.config.timing().replica_migration_delay();
        if proposed::migrates_as_fallback(self) {
            // One node timeout per rank is long enough to learn whether an earlier candidate has
            // migrated (§7.4.3).
            delay = delay + ctx.config.node_timeout.times(rank);
        } else if rank > 0 {
            return false;
        }

        let waited_until = if proposed::migration_requires_link(self) {
            // When a partition starts, the link still appears to be up, so only count the time up
            // to the master's last packet.
            self.table.peer(master).data_received
        } else {
            ctx.now.millis()
        };
        waited_until - self.table.history(target).orphaned_time > delay
    }

    /// Records when each master became orphaned. Returns the first orphaned master
    /// with slots, and this replica's rank among the migration candidates.
    fn scan_orphaned_masters(
        &mut self,
        ctx: &BusCtx<'_>,
        max_replicas: usize,
    ) -> (Option<PeerIx>, i64) {
        let mut target = None;
        let mut rank = 0;
        for position in 0..self.table.len() {
            let peer = self.table.at(position);
            let flags = self.table.flags(peer);
            let replicas =
                if flags.is_master() { self.count_replicas_without(peer, Flags::FAIL) } else { 0 };

            let accepts_replicas =
                flags.any(Flags::MIGRATE_TO) && !flags.any(Flags::REPLICA | Flags::FAIL);
            let is_orphaned = accepts_replicas && replicas == 0;
            self.update_orphaned_time(peer, is_orphaned, ctx.now.millis());
            if is_orphaned && target.is_none() && self.table.peer(peer).slot_count > 0 {
                target = Some(peer);
            }

            // The candidates are the replicas of the masters that have the most.
            if replicas == max_replicas {
                rank += self.count_lower_id_replicas(ctx, peer);
            }
        }
        (target, rank)
    }

    fn update_orphaned_time(&mut self, master: PeerIx, is_orphaned: bool, now: Millis) {
        let was_orphaned = !self.table.history(master).orphaned_time.is_never();
        if is_orphaned != was_orphaned {
            self.table.history_mut(master).orphaned_time =
                if is_orphaned { now } else { Millis::NEVER };
        }
    }

    /// Counts the replicas of `master` with a smaller ID than this node, even failed ones (§15.24).
    fn count_lower_id_replicas(&self, ctx: &BusCtx<'_>, master: PeerIx) -> i64 {
        let my_id = self.id_of(ctx.ids, self.myself);
        let mut count = 0;
        for &replica in self.table.replicas(master) {
            if proposed::migrates_as_fallback(self) && self.table.flags(replica).is_failing() {
                continue;
            }
            if self.id_of(ctx.ids, replica) < my_id {
                count += 1;
            }
        }
        count
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::{Lab, id};
    use sim_core::{Rule, Version};

    /// Returns a converged cluster with three masters. Nodes 3 and 6 replicate node 0, nodes 4 and
    /// 7 replicate node 1, and node 5 replicates node 2.
    fn converged() -> Lab {
        let mut lab = Lab::formed(3, 5, 1_000);
        lab.run(4_000);
        lab
    }

    fn migrated(lab: &Lab) -> Vec<usize> {
        let start = format!("Migrating to orphaned master {}", id(2));
        lab.lines.iter().filter(|line| line.text == start).map(|line| line.node).collect()
    }

    #[test]
    fn smallest_id_migrates_to_orphan_after_5_s_8_7() {
        let mut lab = converged();
        lab.kill(5);
        lab.run_until(4_000, |lab| {
            let dead = lab.peer(3, 5);
            lab.node(3).bus.table.flags(dead).any(Flags::FAIL)
        });
        let failed = lab.now.millis();
        lab.run_until(6_000, |lab| !migrated(lab).is_empty());
        let waited = (lab.now.millis() - failed).0;
        assert!((5_000..=5_200).contains(&waited), "{waited}");
        assert_eq!(migrated(&lab), [3]);
        assert_eq!(lab.node(3).bus.my_master(), lab.find(3, 2));
        lab.run(20_000);
        assert_eq!(migrated(&lab), [3], "only one replica should migrate");
        let orphan = lab.peer(2, 2);
        let moved = lab.peer(2, 3);
        assert!(lab.node(2).bus.table.replicas(orphan).contains(&moved));
    }

    #[test]
    fn migration_barrier_prevents_migration_8_7_1() {
        let mut lab = converged();
        for node in [3, 4, 6, 7] {
            lab.node(node).config.migration_barrier = 2;
        }
        lab.kill(5);
        lab.run(12_000);
        assert!(migrated(&lab).is_empty());
    }

    #[test]
    fn config_disables_migration_7_7() {
        let mut lab = converged();
        for node in [3, 4, 6, 7] {
            lab.node(node).config.allow_replica_migration = false;
        }
        lab.kill(5);
        lab.run(12_000);
        assert!(migrated(&lab).is_empty());
    }

    #[test]
    fn a_dead_replica_with_a_smaller_id_blocks_the_migration_15_24() {
        let mut lab = converged();
        lab.kill(5);
        lab.kill(3);
        lab.run(12_000);
        assert_eq!(migrated(&lab), [4], "master 1 has the most replicas");

        // Repeat, but with the dead node 3 also listed as a replica of master 1.
        let mut lab = converged();
        lab.kill(5);
        lab.kill(3);
        lab.run(3_000);
        for node in [4, 6, 7] {
            let (dead, rich) = (lab.peer(node, 3), lab.peer(node, 1));
            lab.node(node).bus.add_replica(rich, dead);
        }
        lab.run(12_000);
        assert!(migrated(&lab).is_empty());
    }

    #[test]
    fn next_replica_migrates_if_first_is_unaware() {
        for (rules, expected) in [
            (Version::default(), &[][..]),
            (Version::default().with(Rule::ReplicaMigrationFallback), &[4]),
        ] {
            let mut lab = converged();
            lab.set_version(rules);
            let orphan = lab.peer(3, 2);
            lab.kill(5);
            for _ in 0..150 {
                lab.node(3).bus.table.clear_flags(orphan, Flags::MIGRATE_TO);
                lab.run(100);
            }
            assert_eq!(migrated(&lab), expected);
        }
    }

    #[test]
    fn stale_orphaned_time_skips_delay_15_24() {
        let mut lab = converged();
        let orphan = lab.peer(3, 2);
        let long_ago = lab.now.millis() - Millis(60_000);
        lab.node(3).bus.table.history_mut(orphan).orphaned_time = long_ago;
        lab.kill(5);
        lab.run_until(4_000, |lab| {
            let dead = lab.peer(3, 5);
            lab.node(3).bus.table.flags(dead).any(Flags::FAIL)
        });
        lab.run(110);
        assert_eq!(migrated(&lab), [3], "the replica should not wait");
    }

    #[test]
    fn master_that_never_had_replicas_is_not_orphaned_8_7_2() {
        let mut lab = converged();
        for node in 0..8 {
            let never = lab.peer(node, 2);
            lab.node(node).bus.table.clear_flags(never, Flags::MIGRATE_TO);
        }
        lab.kill(5);
        lab.run(12_000);
        assert!(migrated(&lab).is_empty());
    }

    #[test]
    fn audit_detects_stale_replica_counts() {
        let mut lab = Lab::converged();
        lab.assert_audit_detects(0, "stale replica counts", |node| {
            node.bus.replica_counts();
            node.bus.replica_counts.counts.orphaned += 1;
        });
    }
}
