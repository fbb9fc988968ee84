//! Finds the copies that a step can erase.
//!
//! Any copy may be more recent than the one that overwrites it. A step therefore gets a safeguard
//! unless INFO shows that the copy is empty or that its master has the same data.

use std::net::SocketAddr;

use crate::diagnosis::history::COLLECTION_SECS;
use crate::diagnosis::shards::BrokenShard;
use crate::diagnosis::{Diagnosis, OpenSlotMove, Problem, Safeguard, SafetyTest};
use crate::remedy::Action;
use sim_scenario::argv;
use sim_scenario::listing::ListedNode;
use sim_store::id::NodeId;
use sim_store::slot::SlotSet;

impl Diagnosis {
    /// Returns the safeguard for the repair of a shard, which keeps only one of its copies.
    pub(super) fn guard_shard(&self, shard: &BrokenShard) -> Safeguard {
        let running: Vec<_> =
            shard.live.iter().map(|it| it.address).chain(shard.claimant).collect();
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
        let mut trusts_link_status = true;
        match problem {
            Problem::Moved(ids)
            | Problem::Unreachable(ids)
            | Problem::CutLink { others: ids, .. }
            | Problem::Stranger { unknown: ids, .. } => {
                let mut ends = ids.clone();
                if let Problem::CutLink { asked, .. } | Problem::Stranger { asked, .. } = problem {
                    ends.extend(asked);
                }
                resyncing = self.with_replicas(&ends);
                // A link that is cut silently stays `up` until `repl-timeout`.
                trusts_link_status = false;
                guards.extend(self.guard_disputes());
                let failed = self.ids(|it| !it.is_up && it.slots().is_some() && !self.is_lost(it));
                guards.extend(self.guard(SafetyTest::Election, &failed, &[]));
            }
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
                Action::Replicate { node, .. } => {
                    resyncing.extend(self.with_replicas(&self.ids(|it| it.address == *node)));
                }
                Action::Start(nodes) => guards.extend(self.guard_restarts(nodes)),
                _ => {}
            }
        }
        guards.extend(self.guard_resyncs(&resyncing, trusts_link_status));
        guards
    }

    /// Returns the running masters without slots whose own listing is not in the input.
    pub(crate) fn unqueried_slotless_masters(&self) -> Vec<NodeId> {
        self.ids(|node| {
            let is_master = node.master().is_none() && !node.facts.is_orphan;
            let is_queried = self.entries().any(|it| it.id == node.id && it.flags.myself);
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
        self.ids(|node| ids.contains(&node.id) || node.master().is_some_and(|it| ids.contains(&it)))
    }

    /// Masters need no safeguard, because one that has keys refuses CLUSTER REPLICATE.
    fn guard_resyncs(&self, ids: &[NodeId], trusts_link_status: bool) -> Option<Safeguard> {
        let at_risk = self.ids(|node| {
            let info = node.facts.info.as_ref();
            let is_safe = info.is_some_and(|it| {
                (trusts_link_status && it.is_link_up == Some(true)) || it.keys == Some(0)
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
                rivals.extend(claims.iter().map(|it| it.0).filter(|id| Some(*id) != owner));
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

    fn guard_restarts(&self, started: &[SocketAddr]) -> Vec<Safeguard> {
        let mut superseded = Vec::new();
        let mut replicas = Vec::new();
        let mut masters = Vec::new();
        for node in self.cluster().nodes.iter().filter(|it| started.contains(&it.address)) {
            match self.unchanged_master(node) {
                None => superseded.push(node.id),
                Some(master) if self.has_outlived(master, node) && self.has_initial_slots() => {}
                Some(master) => {
                    replicas.push(node.id);
                    masters.push(master.address);
                }
            }
        }
        masters.sort_unstable();
        masters.dedup();

        let mut guards = Vec::from_iter(self.guard(SafetyTest::Files, &superseded, &[]));
        if let Some(guard) = self.guard(SafetyTest::MasterUptime, &replicas, &[]) {
            let checks = self.on_each(&masters, &[argv!["info", "server"]]);
            guards.push(Safeguard { checks, ..guard });
        }
        guards
    }

    /// Returns the master of a stopped replica, unless the shard has failed over since it stopped
    /// or is migrating a slot.
    fn unchanged_master(&self, replica: &ListedNode) -> Option<&ListedNode> {
        let master = self.node(replica.master()?)?;
        let mut entries = self.entries().filter(|entry| entry.id == replica.id);
        let is_direct = entries.all(|entry| entry.master == Some(master.id));
        let is_migrating =
            self.entries().any(|entry| entry.id == master.id && !entry.open.is_empty());
        (is_direct && !is_migrating && master.is_up && master.slots().is_some()).then_some(master)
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
