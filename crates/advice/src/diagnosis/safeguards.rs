//! Finds the copies that a step can erase.
//!
//! Any copy may be more recent than the one that overwrites it. A step therefore gets a safeguard
//! unless INFO shows that the copy is empty or that its master has the same data.

use std::net::SocketAddr;

use crate::diagnosis::evidence::entries_for;
use crate::diagnosis::history::COLLECTION_SECS;
use crate::diagnosis::shards::BrokenShard;
use crate::diagnosis::{Diagnosis, OpenSlotMove, Problem, Safeguard, SafetyTest};
use crate::remedy::Action;
use sim_scenario::argv;
use sim_scenario::listing::ListedNode;
use sim_store::id::NodeId;
use sim_store::slot::SlotSet;

/// Returns the nodes that cannot reach some of their peers, if `problem` is one of connectivity.
fn ends_of_broken_links(problem: &Problem) -> Option<Vec<NodeId>> {
    match problem {
        Problem::Moved(ids) | Problem::Unreachable(ids) => Some(ids.clone()),
        Problem::CutLink { asked, others: peers } | Problem::Stranger { asked, unknown: peers } => {
            Some(peers.iter().chain(asked).copied().collect())
        }
        _ => None,
    }
}

impl Diagnosis {
    /// Returns the safeguard for the repair of a shard, which keeps only one of its copies.
    pub(super) fn guard_shard(&self, shard: &BrokenShard) -> Safeguard {
        let running: Vec<_> =
            shard.live.iter().map(|replica| replica.address).chain(shard.claimant).collect();
        Safeguard {
            test: SafetyTest::NewestCopy(self.staleness(shard)),
            nodes: shard.copies().map(|node| node.id).collect(),
            slots: shard.slots.clone(),
            checks: self.on_each(
                &running,
                &[argv!["dbsize"], argv!["info", "replication"], argv!["randomkey"]],
            ),
            backups: self.on_each(&running, &[argv!["bgsave"]]),
        }
    }

    /// Returns the safeguards for resolving `problem` with `actions`, or without any command.
    pub(crate) fn safeguards(&self, problem: &Problem, actions: &[Action]) -> Vec<Safeguard> {
        let mut guards = Vec::new();
        let mut resyncing = Vec::new();

        // Once nodes reconnect, replicas resync, slot disputes are settled and elections proceed.
        let reconnecting = ends_of_broken_links(problem);
        if let Some(nodes) = &reconnecting {
            resyncing = self.with_replicas(nodes);
            guards.extend(self.guard_disputes());
            guards.extend(self.guard_elections());
        }

        match problem {
            Problem::OpenSlots(moves) => guards.extend(self.guard_migrations(moves)),
            Problem::LinkDown(ids) => resyncing.clone_from(ids),
            Problem::TwoOwners { .. } => guards.extend(self.guard_disputes()),
            Problem::Unowned(slots) if !actions.is_empty() => {
                let masters = self.ids(|node| node.is_up && node.master().is_none());
                guards.extend(self.guard_slots(&masters, slots));
            }
            _ => {}
        }

        for action in actions {
            match action {
                Action::Replicate { node: address, .. } => {
                    let reassigned = self.ids(|node| node.address == *address);
                    resyncing.extend(self.with_replicas(&reassigned));
                }
                Action::Start(nodes) => guards.extend(self.guard_restarts(nodes)),
                _ => {}
            }
        }

        // A link that is cut silently stays `up` until `repl-timeout`.
        let trusts_link_status = reconnecting.is_none();
        guards.extend(self.guard_resyncs(&resyncing, trusts_link_status));
        guards
    }

    /// Protects the stopped masters that a running replica may replace.
    fn guard_elections(&self) -> Option<Safeguard> {
        let failed = self.ids(|node| !node.is_up && node.slots().is_some() && !self.is_lost(node));
        self.guard(SafetyTest::Election, &failed, &[])
    }

    /// Returns the running masters without slots whose own listing is not in the input.
    pub(crate) fn unqueried_slotless_masters(&self) -> Vec<NodeId> {
        self.ids(|node| {
            let is_master = node.master().is_none() && !node.facts.is_orphan;
            let is_queried = self.entries().any(|entry| entry.id == node.id && entry.flags.myself);
            node.is_up && is_master && node.slots().is_none() && !is_queried
        })
    }

    /// Returns the commands that show whether these nodes have keys or claim slots.
    pub(crate) fn claim_checks(&self, ids: &[NodeId]) -> Vec<String> {
        let nodes = ids.iter().filter_map(|id| self.node(*id));
        let addresses = Vec::from_iter(nodes.map(|node| node.address));
        self.on_each(&addresses, &[argv!["dbsize"], argv!["cluster", "nodes"]])
    }

    fn with_replicas(&self, ids: &[NodeId]) -> Vec<NodeId> {
        self.ids(|node| ids.contains(&node.id) || node.master().is_some_and(|id| ids.contains(&id)))
    }

    /// Masters need no safeguard, because one that has keys refuses CLUSTER REPLICATE.
    fn guard_resyncs(&self, ids: &[NodeId], trusts_link_status: bool) -> Option<Safeguard> {
        let at_risk = self.ids(|node| {
            let info = node.facts.info.as_ref();
            let is_safe = info.is_some_and(|info| {
                let is_in_sync = trusts_link_status && info.is_link_up == Some(true);
                is_in_sync || info.keys == Some(0)
            });
            let is_replica = node.master().is_some() || node.facts.is_orphan;
            ids.contains(&node.id) && node.is_up && is_replica && !is_safe
        });
        self.guard(SafetyTest::InSync, &at_risk, &[argv!["dbsize"], argv!["info", "replication"]])
    }

    /// Protects the masters that give up disputed slots once the nodes agree.
    fn guard_disputes(&self) -> Option<Safeguard> {
        let mut rivals = Vec::new();
        let mut disputed = SlotSet::default();
        for problem in self.disagreements() {
            if let Problem::TwoOwners { slots, claims } = problem {
                let owner = self.owner_of(&slots).map(|node| node.id);
                rivals.extend(claims.iter().map(|(id, _)| *id).filter(|id| Some(*id) != owner));
                disputed.union_with(&slots);
            }
        }
        self.guard_slots(&self.ids(|node| node.is_up && rivals.contains(&node.id)), &disputed)
    }

    fn guard_migrations(&self, moves: &[OpenSlotMove]) -> Option<Safeguard> {
        let shell = self.shell();
        let mut parties = Vec::new();
        let mut checks = Vec::new();
        for open in moves {
            for node in self.owner_of_open(open).into_iter().chain(self.counterparts(open)) {
                parties.push(node.id);
                checks.push(
                    shell.command(node.address, &argv!["cluster", "countkeysinslot", open.slot]),
                );
            }
        }
        let parties = self.ids(|node| parties.contains(&node.id));
        Some(Safeguard { checks, ..self.guard(SafetyTest::OpenSlotCounts, &parties, &[])? })
    }

    fn guard_slots(&self, masters: &[NodeId], slots: &SlotSet) -> Option<Safeguard> {
        let count = argv!["cluster", "countkeysinslot", slots.iter().next()?];
        self.guard(SafetyTest::KeysInSlots, masters, &[count])
    }

    /// Protects the files of stopped nodes, which a resync overwrites once they are started.
    fn guard_restarts(&self, started: &[SocketAddr]) -> Vec<Safeguard> {
        let mut superseded = Vec::new();
        let mut replicas_at_risk = Vec::new();
        let mut masters = Vec::new();
        for node in self.cluster().nodes.iter().filter(|node| started.contains(&node.address)) {
            // After a failover or during a migration, the node may have keys that no master has.
            let Some(master) = self.unchanged_master(node) else {
                superseded.push(node.id);
                continue;
            };
            let master_has_all_keys = self.has_outlived(master, node) && self.has_initial_slots();
            if !master_has_all_keys {
                replicas_at_risk.push(node.id);
                masters.push(master.address);
            }
        }
        masters.sort_unstable();
        masters.dedup();

        let mut guards = Vec::new();
        if let Some(guard) = self.guard(SafetyTest::Files, &superseded, &[]) {
            guards.push(guard);
        }
        if let Some(mut guard) = self.guard(SafetyTest::MasterUptime, &replicas_at_risk, &[]) {
            guard.checks = self.on_each(&masters, &[argv!["info", "server"]]);
            guards.push(guard);
        }
        guards
    }

    /// Returns the master of a stopped replica, unless the shard has failed over since it stopped
    /// or is migrating a slot.
    fn unchanged_master(&self, replica: &ListedNode) -> Option<&ListedNode> {
        let master = self.master_of(replica)?;
        if !master.is_up || master.slots().is_none() {
            return None;
        }

        let has_failed_over =
            entries_for(&self.views, replica.id).any(|entry| entry.master != Some(master.id));
        let is_migrating = entries_for(&self.views, master.id).any(|entry| !entry.open.is_empty());
        if has_failed_over || is_migrating {
            return None;
        }
        Some(master)
    }

    /// Returns true if INFO shows that `master` has been running since before `replica` stopped.
    fn has_outlived(&self, master: &ListedNode, replica: &ListedNode) -> bool {
        let uptime = master.facts.info.as_ref().and_then(|info| info.uptime_seconds);
        match (uptime, self.silent_seconds(replica.id)) {
            (Some(uptime), Some(silence)) => uptime > silence + COLLECTION_SECS,
            _ => false,
        }
    }

    /// Returns true if the slots are divided as in a new cluster, with one equal range per master.
    /// Otherwise, a stopped replica may have keys of a slot that its master has since given up.
    fn has_initial_slots(&self) -> bool {
        let share = SlotSet::full().len() / self.shards().count().max(1) as u16;
        let mut ranges = self.shards().filter_map(ListedNode::slots);
        ranges.all(|slots| slots.runs().count() == 1 && (share..=share + 1).contains(&slots.len()))
    }

    fn guard(&self, test: SafetyTest, ids: &[NodeId], checks: &[Vec<String>]) -> Option<Safeguard> {
        if ids.is_empty() {
            return None;
        }
        let running = ids.iter().filter_map(|id| self.node(*id)).filter(|node| node.is_up);
        let running: Vec<SocketAddr> = running.map(|node| node.address).collect();
        Some(Safeguard {
            test,
            nodes: ids.to_vec(),
            slots: SlotSet::default(),
            checks: self.on_each(&running, checks),
            backups: self.on_each(&running, &[argv!["bgsave"]]),
        })
    }

    fn on_each(&self, nodes: &[SocketAddr], commands: &[Vec<String>]) -> Vec<String> {
        let shell = self.shell();
        let mut lines = Vec::new();
        for node in nodes {
            lines.extend(commands.iter().map(|words| shell.command(*node, words)));
        }
        lines
    }
}
