//! Replica migration: a spare replica moves to a master that has no working replicas left (§8.7).

use crate::bus::{Bus, BusCtx, BusLine, Decision};
use crate::config::Config;
use crate::effect::Notice;
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use sim_store::rules::Rule;
use sim_store::time::Millis;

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
pub struct ReplicaCountCache {
    key: Option<(u64, Option<PeerIx>)>,
    counts: ReplicaCounts,
}

impl Bus {
    fn working_replicas(&self, master: PeerIx, without: Flags) -> usize {
        let replicas = self.table.replicas(master);
        replicas.iter().filter(|&&ix| !self.table.flags(ix).any(without)).count()
    }

    /// Returns the replica counts, recomputing them only after a topology change.
    fn replica_counts(&mut self) -> ReplicaCounts {
        let of = Some((self.table.topology(), self.my_master()));
        if self.survey.key != of {
            self.survey = ReplicaCountCache { key: of, counts: self.count_replicas() };
        }
        #[cfg(test)]
        self.audit_replica_counts();
        self.survey.counts
    }

    pub(super) fn audit_replica_counts(&self) {
        if self.survey.key == Some((self.table.topology(), self.my_master())) {
            assert_eq!(self.survey.counts, self.count_replicas(), "stale replica counts");
        }
    }

    fn count_replicas(&self) -> ReplicaCounts {
        let mut spares = ReplicaCounts::default();
        let ignored = Flags::MYSELF | Flags::NOADDR | Flags::HANDSHAKE;
        for &ix in self.table.order() {
            let flags = self.table.flags(ix);
            if flags.any(ignored) || !flags.is_master() || flags.any(Flags::FAIL) {
                continue;
            }
            let working = self.working_replicas(ix, Flags::FAIL);
            let serves = self.table.peer(ix).slot_count > 0;
            if working == 0 && serves && flags.any(Flags::MIGRATE_TO) {
                spares.orphaned += 1;
            }
            spares.max_replicas = spares.max_replicas.max(working);
            if self.my_master() == Some(ix) {
                spares.own_master_replicas = working;
            }
        }
        spares
    }

    /// Attempts a replica migration if this replica is a candidate (§7.7).
    pub(super) fn consider_migration(&mut self, ctx: &mut BusCtx<'_>) {
        if self.is_migration_candidate(ctx.config) {
            let most = self.replica_counts().max_replicas;
            self.migration_step(ctx, most);
        }
    }

    /// Returns true if some master is orphaned and this node's master has the most replicas.
    pub(super) fn is_migration_candidate(&mut self, config: &Config) -> bool {
        // A replica can migrate only if its master has at least two working replicas. Check this
        // first, because in most clusters it avoids a scan of all masters.
        let working = |master| self.working_replicas(master, Flags::FAIL);
        let can_be_spared = self.my_master().is_some_and(|master| working(master) >= 2);
        if !config.allow_replica_migration || !can_be_spared {
            return false;
        }
        let spares = self.replica_counts();
        spares.orphaned > 0
            && spares.max_replicas >= 2
            && spares.own_master_replicas == spares.max_replicas
    }

    /// Migrates this replica to an orphaned master if it is the first candidate
    /// (`clusterHandleSlaveMigration`, §8.7).
    fn migration_step(&mut self, ctx: &mut BusCtx<'_>, most: usize) {
        let Some(master) = self.my_master().filter(|_| self.state_ok) else { return };
        let left = self.working_replicas(master, Flags::FAIL | Flags::PFAIL);
        let is_cautious = self.rules.version.has(Rule::DisconnectedReplicasStay);
        let is_cut_off = is_cautious && !ctx.replication().is_connected;
        if left <= ctx.config.migration_barrier as usize || is_cut_off {
            return;
        }
        let (target, before) = self.find_target(ctx, most);
        let skips_dead_replicas = self.rules.version.has(Rule::DeadReplicasDoNotMigrate);
        let Some(target) = target.filter(|_| before == 0 || skips_dead_replicas) else { return };
        // When a partition starts, the link to the master still appears to be up. With
        // `disconnected-replicas-stay`, the migration delay is therefore measured up to the
        // master's last packet instead of the current time.
        let last_packet = self.table.peer(master).data_received;
        let now = if is_cautious { last_packet } else { ctx.now.millis() };
        let orphaned_for = now - self.table.history(target).orphaned_time;
        // A higher-ranked candidate may be alive but unaware of the orphaned master. Each candidate
        // therefore waits one extra node timeout per rank, which is long enough to learn whether
        // another one has migrated (§7.4.3).
        let delay = ctx.config.timing().replica_migration_delay();
        if orphaned_for > delay + ctx.config.node_timeout.times(before) {
            self.log(ctx, BusLine::Migrating { to: self.id_of(ctx.ids, target) });
            let (from, to) = (self.table.node(master), self.table.node(target));
            ctx.out.notice(Notice::Migrated { from, to });
            self.set_my_master(ctx, target);
            ctx.decide(Decision::InvalidateData);
        }
    }

    /// Returns the first orphaned master and this replica's rank among the migration candidates.
    ///
    /// A replica is a candidate if its master has the highest number of replicas, even if the
    /// replica has failed (15.24). Candidates are ordered by node ID.
    fn find_target(&mut self, ctx: &BusCtx<'_>, most: usize) -> (Option<PeerIx>, i64) {
        let now = ctx.now.millis();
        let mut target = None;
        let mut before = 0;
        let my_id = ctx.ids.id(self.table.node(self.myself));
        for index in 0..self.table.len() {
            let ix = self.table.at(index);
            let flags = self.table.flags(ix);
            let mut orphan =
                !flags.any(Flags::REPLICA | Flags::FAIL) && flags.any(Flags::MIGRATE_TO);
            let working =
                if flags.is_master() { self.working_replicas(ix, Flags::FAIL) } else { 0 };
            orphan &= working == 0;
            if orphan && target.is_none() && self.table.peer(ix).slot_count > 0 {
                target = Some(ix);
            }
            let since = self.table.history(ix).orphaned_time;
            if orphan == since.is_never() {
                self.table.history_mut(ix).orphaned_time = if orphan { now } else { Millis::NEVER };
            }
            if working == most {
                let may_be_dead = !self.rules.version.has(Rule::DeadReplicasDoNotMigrate);
                let may_go = |ix: &PeerIx| may_be_dead || !self.table.flags(*ix).is_failing();
                let replicas = self.table.replicas(ix).iter().copied().filter(may_go);
                let is_first = |&ix: &PeerIx| ctx.ids.id(self.table.node(ix)) < my_id;
                before += replicas.filter(is_first).count() as i64;
            }
        }
        (target, before)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::{Lab, id};
    use sim_store::rules::Version;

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
            (Version::default().with(Rule::DeadReplicasDoNotMigrate), &[4]),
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
            node.bus.survey.counts.orphaned += 1;
        });
    }
}
