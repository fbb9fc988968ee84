//! Covers each hazard with evidence from the input, or else with a printed safeguard.

use std::net::SocketAddr;

use crate::diagnosis::evidence::{author, entries_for};
use crate::diagnosis::history::COLLECTION_SECS;
use crate::diagnosis::safety::hazards::Hazard;
use crate::diagnosis::safety::{NO_FAILOVER, SafetyReview, UnsafeStep};
use crate::diagnosis::shards::BrokenShard;
use crate::diagnosis::{Diagnosis, Problem, Safeguard, SafetyTest, is_slotless_master};
use crate::remedy::Action;
use sim_scenario::argv;
use sim_scenario::listing::ListedNode;
use sim_store::id::NodeId;
use sim_store::slot::SlotSet;

fn key_count(node: &ListedNode) -> Option<u64> {
    node.facts.info.as_ref()?.keys
}

fn is_link_up(node: &ListedNode) -> Option<bool> {
    node.facts.info.as_ref()?.is_link_up
}

impl SafetyReview<'_> {
    /// Returns the safeguards against `hazard`. There are none if the input rules it out.
    pub(super) fn cover(&self, hazard: &Hazard) -> Result<Vec<Safeguard>, UnsafeStep> {
        let mut guards =
            match hazard {
                Hazard::ChoiceOfCopy(index) => {
                    let shard = &self.broken[*index];
                    vec![self.guard_shard(shard), self.guard_other_holders(shard)]
                }
                Hazard::Elections => vec![self.guard_elections()],
                Hazard::Handover(replica) => vec![self.guard_handover(*replica)?],
                Hazard::Resync(ids) => {
                    vec![self.guard_resyncs(|node| {
                        ids.contains(&node.id) && is_link_up(node) != Some(true)
                    })]
                }
                // A link that is cut silently stays `up` until `repl-timeout`.
                Hazard::ResyncOverRestoredLinks => {
                    let ids = self.layout.with_replicas(&self.input.ends_of_broken_links());
                    vec![self.guard_resyncs(|node| ids.contains(&node.id))]
                }
                Hazard::Rejoin(ids) => ids.iter().flat_map(|id| self.guard_restart(*id)).collect(),
                Hazard::DisputedSlots => self.guard_disputes(),
                Hazard::Claims(master) => {
                    let unlisted =
                        self.input.ids(|node| node.id == *master && !self.input.has_listing(node));
                    vec![self.guard(SafetyTest::Claims, unlisted, &[argv!["cluster", "nodes"]])]
                }
                Hazard::Assignment { slots, to } => self.guard_assignment(slots, *to),
                Hazard::SlotlessMasters => {
                    let masters = self.layout.ids(|node| {
                        node.is_up && is_slotless_master(node) && key_count(node) != Some(0)
                    });
                    vec![self.guard(SafetyTest::NoKeys, masters, &[argv!["info", "keyspace"]])]
                }
                Hazard::OpenSlots => {
                    vec![self.guard_unlisted_marks(self.open_slots()), self.guard_open_slots()]
                }
                Hazard::MigrationMarks(id) => vec![self.guard_marks(*id)?],
                Hazard::Unknown => return Err(UnsafeStep),
            };
        guards.retain(|guard| !guard.nodes.is_empty());
        Ok(guards)
    }

    fn guard_shard(&self, shard: &BrokenShard) -> Safeguard {
        let test = SafetyTest::NewestCopy(self.input.staleness(shard));
        let mut guard = self.guard(test, shard.copies().map(|node| node.id).collect(), &[]);
        guard.slots = shard.slots.clone();

        // A replica that was recently moved may still have the keys of another shard.
        for replica in shard.live.iter().filter(|replica| key_count(replica) != Some(0)) {
            if key_count(replica).is_none() || is_link_up(replica).is_none() {
                guard.checks.push(self.shell.command(replica.address, &argv!["info"]));
            }
            guard.checks.push(self.shell.command(replica.address, &argv!["randomkey"]));
        }

        // The claimant is the master under a new ID.
        if let (Some(address), Some(claim)) = (shard.claimant, &shard.claim) {
            guard.nodes[0] = claim.id;
            guard.checks.push(self.shell.command(address, &argv!["info"]));
            guard.backups.push(self.shell.command(address, &argv!["bgsave"]));
        }
        guard
    }

    /// Names the nodes that are not listed in the shard, but may have belonged to it.
    fn guard_other_holders(&self, shard: &BrokenShard) -> Safeguard {
        let mut holders = self.input.ids(|node| {
            let shard_master = self.input.master_of(node).unwrap_or(node);
            is_slotless_master(shard_master)
                && key_count(node) != Some(0)
                && self.broken.iter().flat_map(BrokenShard::copies).all(|copy| copy.id != node.id)
        });
        for entry in self.input.outsiders.iter().flat_map(|view| &view.entries) {
            let is_claimant = shard.claim.as_ref().is_some_and(|claim| claim.id == entry.id);
            if !is_claimant && !entry.slots.intersection(&shard.slots).is_empty() {
                holders.push(entry.id);
            }
        }

        // A claimant may also be a former replica, while the master is still stopped.
        if shard.claimant.is_some() {
            holders.extend(self.input.node(shard.master.id).map(|master| master.id));
        }
        self.guard(SafetyTest::OtherHolders, holders, &[argv!["info", "keyspace"]])
    }

    fn guard_elections(&self) -> Safeguard {
        let mut guard = Safeguard::new(SafetyTest::Election, Vec::new());
        for replica in &self.candidates {
            let set = |value: &str| {
                self.shell.command(replica.address, &argv!["config", "set", NO_FAILOVER, value])
            };
            guard.nodes.push(replica.id);
            guard.holds.push(set("yes"));
            guard.releases.push(set("no"));
        }
        guard
    }

    fn guard_handover(&self, id: NodeId) -> Result<Safeguard, UnsafeStep> {
        // A node that the plan has only just added cannot be named.
        let (Some(_), Some(replica)) = (self.input.node(id), self.layout.node(id)) else {
            return Err(UnsafeStep);
        };
        let unverified = match is_link_up(replica) {
            Some(false) => return Err(UnsafeStep),
            Some(true) => Vec::new(),
            None => vec![id],
        };
        Ok(self.guard(SafetyTest::LinkUp, unverified, &[argv!["info", "replication"]]))
    }

    /// Masters need no safeguard, because one that has keys refuses CLUSTER REPLICATE.
    fn guard_resyncs(&self, may_differ: impl Fn(&ListedNode) -> bool) -> Safeguard {
        let at_risk = self.layout.ids(|node| {
            let is_replica = node.master().is_some() || node.facts.is_orphan;
            node.is_up && is_replica && key_count(node) != Some(0) && may_differ(node)
        });
        self.guard(SafetyTest::InSync, at_risk, &[argv!["dbsize"], argv!["info", "replication"]])
    }

    fn guard_restart(&self, id: NodeId) -> Vec<Safeguard> {
        let Some(node) = self.input.node(id) else { return Vec::new() };

        // After a failover or during a migration, the node may have keys that no master has.
        let Some(master) = self.input.unchanged_master(node) else {
            let mut guards = vec![Safeguard::new(SafetyTest::Files, vec![id])];
            if node.master().is_none() {
                guards.insert(0, Safeguard::new(SafetyTest::SavedClaims, vec![id]));
            }
            return guards;
        };
        if self.input.has_outlived(master, node) && self.input.has_initial_slots() {
            return Vec::new();
        }

        let mut guard = Safeguard::new(SafetyTest::MasterUptime, vec![id]);
        guard.checks.push(self.shell.command(master.address, &argv!["info", "server"]));
        vec![guard]
    }

    /// Protects each claimant that can lose, either by its epoch or because the owner's is bumped.
    fn guard_disputes(&self) -> Vec<Safeguard> {
        let mut guards = Vec::new();
        for problem in self.input.disagreements() {
            let Problem::TwoOwners { slots, claims } = problem else { continue };
            let rivals: Vec<_> = claims.iter().filter_map(|(id, _)| self.input.node(*id)).collect();
            let certain_winner = self.input.owner_of(&slots).filter(|owner| {
                rivals
                    .iter()
                    .all(|rival| rival.id == owner.id || rival.config_epoch < owner.config_epoch)
            });

            let losers =
                rivals.iter().filter(|rival| rival.is_up && Some(**rival) != certain_winner);
            guards.push(self.guard_slots(losers.map(|rival| rival.id).collect(), &slots));
        }
        guards
    }

    /// Any master may have keys of an unowned slot. Those of a failed owner's slot can only have
    /// arrived through a migration.
    fn guard_assignment(&self, slots: &SlotSet, to: Option<SocketAddr>) -> Vec<Safeguard> {
        let mut shared = self.open_slots();
        shared.union_with(&self.input.survey.unowned);
        let others = self
            .layout
            .running_masters()
            .filter(|master| Some(master.address) != to && key_count(master) != Some(0));

        let mut guards = Vec::new();
        if !slots.without(&shared).is_empty() {
            guards.push(self.guard_unlisted_marks(self.open_slots()));
        }
        let others = others.map(|master| master.id).collect();
        guards.push(self.guard_slots(others, &shared.intersection(slots)));
        guards
    }

    fn guard_slots(&self, masters: Vec<NodeId>, slots: &SlotSet) -> Safeguard {
        let Some(first) = slots.iter().next() else {
            return Safeguard::new(SafetyTest::KeysInSlots, Vec::new());
        };
        let count = argv!["cluster", "countkeysinslot", first];
        Safeguard { slots: slots.clone(), ..self.guard(SafetyTest::KeysInSlots, masters, &[count]) }
    }

    fn guard_open_slots(&self) -> Safeguard {
        let mut parties = Vec::new();
        let mut checks = Vec::new();
        for open in &self.input.open_slots_of_masters() {
            let count = argv!["cluster", "countkeysinslot", open.slot];
            for node in
                self.input.owner_of_open(open).into_iter().chain(self.input.counterparts(open))
            {
                parties.push(node.id);
                checks.push(self.shell.command(node.address, &count));
            }
        }
        let parties = self.input.ids(|node| parties.contains(&node.id));
        Safeguard { checks, ..self.guard(SafetyTest::OpenSlotCounts, parties, &[]) }
    }

    /// Only a new listing can show that a migration has ended.
    fn guard_marks(&self, id: NodeId) -> Result<Safeguard, UnsafeStep> {
        for open in &self.input.open_slots_of_masters() {
            let mut holders =
                self.input.owner_of_open(open).into_iter().chain(self.input.counterparts(open));
            if open.from == Some(id) || open.to == Some(id) || holders.any(|node| node.id == id) {
                return Err(UnsafeStep);
            }
        }
        Ok(self.guard_unlisted_marks(self.open_slots()))
    }

    /// A node only lists its own marks, so those of a master without a listing are unknown. So are
    /// those of a master that the plan starts, and those that an interrupted rebalance leaves.
    fn guard_unlisted_marks(&self, listed: SlotSet) -> Safeguard {
        let may_have_moved =
            self.earlier.iter().any(|action| matches!(action, Action::Rebalance(_)));
        let mut unlisted = self.input.ids(|node| {
            node.is_up
                && node.master().is_none()
                && (may_have_moved || !self.input.has_listing(node))
        });
        if self.broken.len() > 1 {
            unlisted.extend(self.broken.iter().map(|shard| shard.master.id));
        }

        let mut guard = Safeguard::new(SafetyTest::NoOtherOpenSlots, unlisted);
        guard.slots = listed;
        guard.checks.extend(self.input.entry_point().map(|via| self.shell.cluster_check(via)));
        guard
    }

    fn open_slots(&self) -> SlotSet {
        self.input.open_slots_of_masters().iter().map(|open| open.slot).collect()
    }

    /// Returns a safeguard that runs `checks` on each running node of `ids`, and backs it up.
    fn guard(&self, test: SafetyTest, ids: Vec<NodeId>, checks: &[Vec<String>]) -> Safeguard {
        let mut guard = Safeguard::new(test, ids);
        for node in guard.nodes.iter().filter_map(|id| self.layout.node(*id)) {
            if node.is_up {
                guard
                    .checks
                    .extend(checks.iter().map(|words| self.shell.command(node.address, words)));
                guard.backups.push(self.shell.command(node.address, &argv!["bgsave"]));
            }
        }
        guard
    }
}

impl Diagnosis {
    /// Returns true if the input has the node's own, current listing.
    fn has_listing(&self, node: &ListedNode) -> bool {
        self.views.iter().any(|view| {
            view.has_epochs() && view.shows_current_state() && author(view) == Some(node.id)
        })
    }

    /// Returns the nodes that cannot reach some of their peers. Gossip can restore all such links
    /// once one of them is repaired.
    fn ends_of_broken_links(&self) -> Vec<NodeId> {
        let mut ends = [self.moved(), self.unreachable()].concat();
        for problem in self.suspicions().into_iter().chain(self.disagreements()) {
            if let Problem::CutLink { asked, others: peers }
            | Problem::Suspected { asked, suspects: peers }
            | Problem::Stranger { asked, unknown: peers } = problem
            {
                ends.extend(peers.into_iter().chain(asked));
            }
        }
        ends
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
}
