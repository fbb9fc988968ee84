//! Gives each hazard one of three outcomes: no safeguard if the input rules it out, a failed one if
//! the input shows it, and otherwise a check that passes on a harmless cluster.
//!
//! Only a node's own listing or INFO counts as evidence, so there is none for a stopped node. A check
//! must stay true while the operator pauses and clients write. Keys are counted with INFO, because
//! DBSIZE omits other databases and, on newer replicas, imported keys.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::diagnosis::evidence::queried_node;
use crate::diagnosis::safety::copies::{ReplicaPosition, info, key_count, lacks_memory, position};
use crate::diagnosis::safety::hazards::Hazard;
use crate::diagnosis::safety::restarts::{is_replaced_master, uptime};
use crate::diagnosis::safety::{NO_FAILOVER, SafetyReview, UnsafeStep};
use crate::diagnosis::shards::BrokenShard;
use crate::diagnosis::{Diagnosis, Problem, Safeguard, SafetyTest, is_slotless_master};
use crate::remedy::{Action, CommandFormatter};
use sim_core::{NodeId, SLOTS, SlotSet, Version};
use sim_scenario::argv;
use sim_scenario::listing::ListedNode;
use sim_store::keys::CLUSTER_HAS_DATABASES;

/// With more masters than this, one command checks all of them.
const INDIVIDUAL_CHECKS_MAX: usize = 10;

fn is_link_up(node: &ListedNode) -> Option<bool> {
    info(node)?.is_link_up
}

fn failed_safeguard(test: SafetyTest, nodes: Vec<NodeId>) -> Safeguard {
    Safeguard { has_failed: true, ..Safeguard::new(test, nodes) }
}

/// Returns false if INFO shows a version that has only database 0 in cluster mode.
fn may_have_databases(node: &ListedNode) -> bool {
    let origin = node.facts.info.as_ref().and_then(|info| info.origin);
    let version = origin.and_then(|origin| Version::named(origin.version()));
    version.is_none_or(|version| CLUSTER_HAS_DATABASES.is_in(version.release()))
}

impl SafetyReview<'_> {
    /// Returns the safeguards against `hazard`. There are none if the input rules it out.
    pub(super) fn safeguards_for(&self, hazard: &Hazard) -> Result<Vec<Safeguard>, UnsafeStep> {
        let mut guards = match hazard {
            Hazard::CopySelection(index) => {
                let shard = &self.broken_shards[*index];
                let holders = self.guard_copies_outside_shard(shard);
                let copies = shard.copies().map(|node| node.id).chain(holders.nodes.clone());
                vec![self.guard_shard(shard), holders, self.backup(copies.collect())]
            }
            Hazard::Elections => {
                vec![self.block_failover(SafetyTest::FailoverDisabled, &self.candidates)]
            }
            Hazard::ShardChange(replica) => self.guard_move(*replica),
            Hazard::Handover(replica) => vec![self.guard_handover(*replica)?],
            Hazard::Eviction(address) => vec![failed_safeguard(
                SafetyTest::FitsMaxmemory,
                self.input.matching_ids(|node| {
                    node.address == *address && lacks_memory(node, self.input.master_of(node))
                }),
            )],
            Hazard::Resync(ids) => {
                self.guard_resyncs(|node| ids.contains(&node.id) && is_link_up(node) != Some(true))
            }
            Hazard::ReplicaMigration { gaining } => self.guard_replica_migration(gaining),
            Hazard::RestoredLinks => self.guard_restored_links(),
            Hazard::Rejoin(ids) => self.guard_rejoin(ids),
            Hazard::DisputedSlots => self.guard_disputed_slots(),
            Hazard::SlotClaims(master) => vec![self.guard_claims(&[*master])],
            Hazard::ForeignClaims(index) => {
                Vec::from_iter(self.guard_foreign_claims(&self.broken_shards[*index])?)
            }
            Hazard::SlotAssignment { slots, to } => self.guard_assignment(slots, *to),
            Hazard::SlotlessMaster(address, id) => {
                Vec::from_iter(self.guard_empty_node(*address, *id))
            }
            Hazard::OtherDatabases => Vec::from_iter(self.guard_databases()),
            Hazard::OpenSlots => self.guard_open_slots(),
            Hazard::UnmovedKeys => self.guard_unmoved_keys(),
            Hazard::MigrationMarks(id) => vec![self.guard_migration_marks(*id)?],
            Hazard::Unknown => return Err(UnsafeStep::default()),
        };
        guards.retain(|guard| !guard.nodes.is_empty());
        Ok(guards)
    }

    fn guard_shard(&self, shard: &BrokenShard) -> Safeguard {
        let test = SafetyTest::NewestCopy(self.input.staleness(shard));
        let mut guard = self.guard(test, shard.copies().map(|node| node.id).collect(), &[]);
        guard.slots = shard.slots.clone();

        for replica in shard.live_replicas.iter().filter(|replica| key_count(replica).is_none()) {
            guard.checks.push(self.formatter.command(replica.address, &argv!["info"]));
        }

        if let (Some(address), Some(claim)) = (shard.claimant, &shard.claimant_entry) {
            guard.nodes.retain(|id| *id != shard.master.id || shard.may_restart_master());
            guard.nodes.insert(0, claim.id);
            guard.checks.push(self.formatter.command(address, &argv!["info"]));
            guard.backups.push(self.formatter.command(address, &argv!["bgsave"]));
        }
        guard
    }

    /// Names the nodes that are not listed in the shard, but may have belonged to it.
    fn guard_copies_outside_shard(&self, shard: &BrokenShard) -> Safeguard {
        let mut holders = self.input.matching_ids(|node| {
            let shard_master = self.input.master_of(node).unwrap_or(node);
            is_slotless_master(shard_master)
                && key_count(node) != Some(0)
                && self
                    .broken_shards
                    .iter()
                    .flat_map(BrokenShard::copies)
                    .all(|copy| copy.id != node.id)
        });
        for entry in self.input.non_members.iter().flat_map(|view| &view.entries) {
            let is_claimant =
                shard.claimant_entry.as_ref().is_some_and(|claim| claim.id == entry.id);
            if !is_claimant && !entry.slots.intersection(&shard.slots).is_empty() {
                holders.push(entry.id);
            }
        }

        // A claimant may also be a former replica, while the master is still stopped.
        if !shard.may_restart_master() {
            holders.extend(self.input.node(shard.master.id).map(|master| master.id));
        }
        self.guard(SafetyTest::NoCopyOutsideShard, holders, &[argv!["info", "keyspace"]])
    }

    /// A shard whose only replica moves away depends on its master until another one has synced.
    fn guard_move(&self, id: NodeId) -> Vec<Safeguard> {
        let Some(replica) = self.layout.node(id) else { return Vec::new() };
        let mut guards = Vec::new();
        if replica.master().is_some_and(|master| self.layout.live_replicas(master).count() == 1) {
            guards.push(self.backup(vec![id]));
        }
        if !replica.nofailover {
            guards.push(self.block_failover(SafetyTest::NoFailoverBeforeSync, &[replica]));
        }
        guards
    }

    /// Returns a safeguard that disables automatic failover on `replicas` during the step.
    fn block_failover(&self, test: SafetyTest, replicas: &[&ListedNode]) -> Safeguard {
        let mut guard = Safeguard::new(test, Vec::new());
        for replica in replicas {
            let set = |value: &str| {
                self.formatter.command(replica.address, &argv!["config", "set", NO_FAILOVER, value])
            };
            guard.nodes.push(replica.id);
            guard.election_blocks.push(set("yes"));
            guard.election_unblocks.push(set("no"));
        }
        guard
    }

    fn guard_handover(&self, id: NodeId) -> Result<Safeguard, UnsafeStep> {
        // A node that the plan has only just added cannot be named.
        let (Some(_), Some(replica)) = (self.input.node(id), self.layout.node(id)) else {
            return Err(UnsafeStep::default());
        };
        if self.input.unsynced_replicas().contains(&id) {
            return Err(UnsafeStep::default());
        }
        let unverified = if is_link_up(replica) == Some(true) { Vec::new() } else { vec![id] };
        Ok(self.guard(SafetyTest::LinkUp, unverified, &[argv!["info", "replication"]]))
    }

    fn guard_resyncs(&self, may_differ: impl Fn(&ListedNode) -> bool) -> Vec<Safeguard> {
        let mut guards = Vec::new();
        for node in self.layout.cluster().nodes.iter().filter(|node| node.is_up) {
            let is_replica = node.master().is_some() || node.facts.has_unknown_master;
            if !is_replica || key_count(node) == Some(0) || !may_differ(node) {
                continue;
            }

            let ids = vec![node.id];
            let Some(master) = self.layout.master_of(node).filter(|master| master.is_up) else {
                guards.extend([self.backup(ids.clone()), self.guard_files(ids)]);
                continue;
            };
            let successor = self.successors.iter().find(|other| other.master() == node.master());
            guards.push(match position(node, successor.unwrap_or(&master)) {
                _ if successor == Some(&node) => self.backup(ids),
                Some(ReplicaPosition::NotAhead) => continue,
                Some(ReplicaPosition::Ahead) => failed_safeguard(SafetyTest::InSync, ids),
                Some(ReplicaPosition::Inconclusive) => Safeguard::new(SafetyTest::NoRollback, ids),
                None => self.guard(SafetyTest::InSync, vec![node.id, master.id], &[argv!["info"]]),
            });
        }
        guards
    }

    /// A stopped node is always backed up, because no input shows what its files have.
    fn guard_rejoin(&self, ids: &[NodeId]) -> Vec<Safeguard> {
        let replaced =
            self.input.matching_ids(|node| ids.contains(&node.id) && is_replaced_master(node));
        let successors = self.input.matching_ids(|node| {
            !replaced.is_empty() && node.slots().is_some() && !self.input.has_replicas(node.id)
        });

        let mut guards = vec![self.backup([ids, &successors].concat())];
        let stopped = ids.iter().filter_map(|id| self.input.node(*id));
        guards.extend(stopped.filter_map(|node| self.guard_stopped_node(node)));
        if !self.input.disagreements().is_empty() {
            guards.push(Safeguard::new(SafetyTest::NoSavedSlotClaims, ids.to_vec()));
        } else if self.input.shows_resharding() {
            guards.push(Safeguard::new(SafetyTest::NoSavedSlotClaims, replaced));
        }
        guards
    }

    /// Protects the writes that only a stopped node may have.
    fn guard_stopped_node(&self, node: &ListedNode) -> Option<Safeguard> {
        let evidences = self.input.key_loss_evidence(node);
        if !evidences.is_empty() {
            let masters = evidences.iter().map(|evidence| evidence.master.address);
            return Some(Safeguard {
                test: SafetyTest::MissingKeys,
                restores: masters.map(|master| self.formatter.restore_keys(master)).collect(),
                ..self.guard_files(vec![node.id])
            });
        }

        // The master's INFO is much easier to get than a look at the files.
        if let Some(master) = self.input.master_of(node)
            && master.is_up
            && uptime(master).is_none()
        {
            let checks = vec![self.formatter.command(master.address, &argv!["info"])];
            let guard = Safeguard::new(SafetyTest::MasterUnchanged, vec![node.id]);
            return Some(Safeguard { checks, ..guard });
        }
        self.input.may_be_ahead(node).then(|| self.guard_files(vec![node.id]))
    }

    /// Counts the keys of running nodes in place, and those of stopped ones in a standalone server.
    fn guard_files(&self, ids: Vec<NodeId>) -> Safeguard {
        let has_stopped_nodes = self.layout.running_nodes(&ids).count() < ids.len();
        let mut guard =
            self.guard(SafetyTest::NoNewerDataOnDisk, ids, &[argv!["info", "keyspace"]]);
        if has_stopped_nodes {
            guard.checks.extend(CommandFormatter::inspect_copy(self.input.version()));
        }
        guard
    }

    /// The replicas of a broken shard are covered by the choice of its copy.
    fn guard_replica_migration(&self, gaining: &[NodeId]) -> Vec<Safeguard> {
        let mut replica_counts: BTreeMap<NodeId, usize> = BTreeMap::new();
        let listed = self.layout.cluster().nodes.iter().filter_map(ListedNode::master);
        for master in listed.chain(gaining.iter().copied()) {
            *replica_counts.entry(master).or_default() += 1;
        }
        replica_counts.retain(|id, _| self.layout.node(*id).is_some_and(|master| master.is_up));

        self.guard_resyncs(|node| {
            let count = node.master().and_then(|master| replica_counts.get(&master));
            count > Some(&1) && is_link_up(node) != Some(true)
        })
    }

    fn guard_restored_links(&self) -> Vec<Safeguard> {
        let ends = self.layout.with_replicas(&self.input.nodes_with_broken_links());
        let replicas = self.layout.matching_ids(|node| {
            node.is_up
                && ends.contains(&node.id)
                && self.layout.master_of(node).is_some_and(|master| master.is_up)
        });

        // A link that is cut silently stays `up` until `repl-timeout`.
        let mut guards = self.guard_resyncs(|node| replicas.contains(&node.id));
        guards.push(Safeguard::new(
            SafetyTest::NodesStopped,
            self.input.matching_ids(|node| !node.is_up),
        ));
        guards.extend([self.guard_claims(&ends), self.backup(replicas)]);
        guards
    }

    fn guard_claims(&self, ids: &[NodeId]) -> Safeguard {
        let unlisted = self.input.matching_ids(|node| {
            node.is_up && ids.contains(&node.id) && !self.input.has_listing(node)
        });
        self.guard(SafetyTest::NoExtraSlotClaims, unlisted, &[argv!["cluster", "nodes"]])
    }

    fn guard_empty_node(&self, address: SocketAddr, id: NodeId) -> Option<Safeguard> {
        if let Some(keys) = self.layout.node(id).and_then(key_count) {
            return (keys > 0).then(|| failed_safeguard(SafetyTest::NoKeys, vec![id]));
        }
        let checks = vec![self.formatter.command(address, &argv!["info", "keyspace"])];
        Some(Safeguard { checks, ..Safeguard::new(SafetyTest::NoKeys, vec![id]) })
    }

    fn guard_databases(&self) -> Option<Safeguard> {
        let has_others = |node: &ListedNode| info(node)?.has_other_databases;
        let shown = self
            .input
            .matching_ids(|node| node.master().is_none() && has_others(node) == Some(true));
        if !shown.is_empty() {
            return Some(failed_safeguard(SafetyTest::OnlyDatabaseZero, shown));
        }

        let masters = self.input.running_masters();
        let masters = masters.filter(|node| has_others(node).is_none() && may_have_databases(node));
        let mut guard =
            Safeguard::new(SafetyTest::OnlyDatabaseZero, masters.map(|node| node.id).collect());
        let via = self.input.entry_point()?;
        guard.checks.push(self.formatter.cluster_manager_command(
            "call",
            &[via],
            &argv!["info", "keyspace"],
            false,
        ));
        Some(guard)
    }

    /// Protects each claimant that can lose, either by its epoch or because a rival's is bumped.
    fn guard_disputed_slots(&self) -> Vec<Safeguard> {
        let mut guards = Vec::new();
        for problem in self.input.disagreements() {
            let Problem::ConflictingOwners { slots, claims } = problem else { continue };
            let rivals: Vec<_> = claims.iter().filter_map(|(id, _)| self.input.node(*id)).collect();
            let certain_winner = self.input.owner_of(&slots).filter(|owner| {
                self.broken_shards.is_empty()
                    && rivals.iter().all(|rival| {
                        rival.id == owner.id || rival.config_epoch < owner.config_epoch
                    })
            });

            let losers = self.input.matching_ids(|node| {
                rivals.contains(&node)
                    && node.is_up
                    && Some(node) != certain_winner
                    && key_count(node) != Some(0)
            });
            guards.push(self.backup(losers.clone()));
            guards.push(Safeguard { slots, ..Safeguard::new(SafetyTest::DisputedWrites, losers) });
        }
        guards
    }

    fn guard_foreign_claims(&self, shard: &BrokenShard) -> Result<Option<Safeguard>, UnsafeStep> {
        let Some(claim) = &shard.claimant_entry else { return Ok(None) };
        let slots = claim.slots.without(&shard.slots);
        if slots.is_empty() {
            return Ok(None);
        }

        // A node that has lost its nodes.conf has epoch 0, so normally only its own keys are at stake.
        let mut owners = slots.iter().filter_map(|slot| self.input.owner_of_slot(slot));
        if owners.any(|owner| !owner.is_up || owner.config_epoch <= claim.config_epoch) {
            return Err(UnsafeStep::default());
        }

        let guard = Safeguard::new(SafetyTest::DisputedWrites, vec![claim.id]);
        Ok(Some(Safeguard { slots: slots.clone(), ..guard }))
    }

    /// Any master may have keys of a slot that it does not own, including one that the plan brings
    /// back for another shard.
    fn guard_assignment(&self, slots: &SlotSet, to: Option<SocketAddr>) -> Vec<Safeguard> {
        // While a slot has an owner, only a migration puts its keys elsewhere.
        let mut exposed: SlotSet =
            self.input.open_slots_of_masters().iter().map(|open| open.slot).collect();
        exposed.union_with(&self.input.merged.unowned);
        let exposed = exposed.intersection(slots);
        let Some(first) = exposed.iter().next() else { return vec![self.guard_unlisted_marks()] };

        let others = self
            .layout
            .running_masters()
            .filter(|master| Some(master.address) != to && key_count(master) != Some(0));
        let repaired =
            self.broken_shards.iter().filter(|shard| shard.slots.intersection(slots).is_empty());
        let masters = others.chain(repaired.map(|shard| &shard.master));
        let masters = Vec::from_iter(masters.map(|master| master.id));

        let test =
            if to.is_some() { SafetyTest::NoKeysInOtherSlots } else { SafetyTest::KeysOnOneMaster };
        let checks = [argv!["cluster", "countkeysinslot", first], argv!["info", "keyspace"]];
        vec![Safeguard { slots: exposed.clone(), ..self.guard_masters(test, masters, &checks) }]
    }

    /// redis-cli gives an open slot to the master with the most keys in it, whatever the marks are.
    fn guard_unmoved_keys(&self) -> Vec<Safeguard> {
        let mut guards = Vec::new();
        for open in &self.input.open_slots_of_masters() {
            let destination = self.input.destination(open);
            let others = self.input.running_masters().filter(|node| Some(*node) != destination);
            let count = [argv!["cluster", "countkeysinslot", open.slot]];
            let others = others.map(|master| master.id).collect();
            guards.push(self.guard_masters(SafetyTest::OpenSlotCounts, others, &count));
        }
        guards
    }

    /// Protects the moved keys that redis-cli cannot see, because their master is down. A master
    /// without slots gets no failover, so its replicas may still have them.
    fn guard_open_slots(&self) -> Vec<Safeguard> {
        let moves = self.input.open_slots_of_masters();
        let absent = self
            .input
            .matching_ids(|node| !node.is_up && moves.iter().any(|open| open.to == Some(node.id)));

        let mut holders = Vec::new();
        for open in &moves {
            let masters = self.input.migration_peers(open).into_iter();
            holders.extend(masters.chain(self.input.owner_of_slot(open.slot)).map(|node| node.id));
        }
        let unseen = self.input.with_replicas(&absent);
        vec![
            self.backup(self.input.matching_ids(|node| holders.contains(&node.id))),
            self.guard_files(unseen),
            self.guard_unlisted_marks(),
        ]
    }

    /// Only a new listing can show that a migration has ended.
    fn guard_migration_marks(&self, id: NodeId) -> Result<Safeguard, UnsafeStep> {
        for open in &self.input.open_slots_of_masters() {
            let mut holders = self
                .input
                .owner_of_slot(open.slot)
                .into_iter()
                .chain(self.input.migration_peers(open));
            if open.from == Some(id) || open.to == Some(id) || holders.any(|node| node.id == id) {
                return Err(UnsafeStep::default());
            }
        }
        Ok(self.guard_unlisted_marks())
    }

    /// A node only lists its own marks, so those of a master without a listing are unknown. So are
    /// those that an interrupted rebalance leaves.
    fn guard_unlisted_marks(&self) -> Safeguard {
        let may_have_moved =
            self.earlier_actions.iter().any(|action| matches!(action, Action::Rebalance(_)));
        let unlisted = self.input.matching_ids(|node| {
            node.is_up
                && node.master().is_none()
                && (may_have_moved || !self.input.has_listing(node))
        });

        let mut guard = Safeguard::new(SafetyTest::NoOtherOpenSlots, unlisted);
        guard.slots = self.input.open_slots_of_masters().iter().map(|open| open.slot).collect();
        guard.checks.extend(
            self.input
                .entry_point()
                .map(|via| self.formatter.cluster_manager_command("check", &[via], &[], false)),
        );
        guard
    }

    /// Like [`guard`](Self::guard), but addresses many masters with one command.
    fn guard_masters(
        &self,
        test: SafetyTest,
        ids: Vec<NodeId>,
        checks: &[Vec<String>],
    ) -> Safeguard {
        let Some(via) = self.input.entry_point().filter(|_| ids.len() > INDIVIDUAL_CHECKS_MAX)
        else {
            return self.guard(test, ids, checks);
        };
        let on_all = |words: &Vec<String>| {
            let options = [words.clone(), argv!["--cluster-only-masters"]].concat();
            self.formatter.cluster_manager_command("call", &[via], &options, false)
        };

        let mut guard = Safeguard::new(test, ids);
        guard.checks.extend(checks.iter().map(on_all));
        guard
    }

    /// Returns a safeguard that runs `checks` on each running node of `ids`.
    fn guard(&self, test: SafetyTest, ids: Vec<NodeId>, checks: &[Vec<String>]) -> Safeguard {
        let mut commands = Vec::new();
        for node in self.layout.running_nodes(&ids) {
            commands.extend(checks.iter().map(|words| self.formatter.command(node.address, words)));
        }
        Safeguard { checks: commands, ..Safeguard::new(test, ids) }
    }

    /// The backup precedes the whole plan, so only the nodes that are running now can save.
    fn backup(&self, ids: Vec<NodeId>) -> Safeguard {
        let backups = self
            .input
            .running_nodes(&ids)
            .map(|node| self.formatter.command(node.address, &argv!["bgsave"]));
        Safeguard { backups: backups.collect(), ..Safeguard::new(SafetyTest::BackupOnly, ids) }
    }
}

impl Diagnosis {
    /// Returns true if the input has the node's own, current listing.
    pub(in crate::diagnosis) fn has_listing(&self, node: &ListedNode) -> bool {
        self.views.iter().any(|view| {
            view.has_epochs() && view.shows_current_state() && queried_node(view) == Some(node.id)
        })
    }

    /// Returns true unless the slots are still divided as `--cluster create` divides them.
    fn shows_resharding(&self) -> bool {
        let share = usize::from(SLOTS) / self.shards().count().max(1);
        let mut owned = self.shards().filter_map(ListedNode::slots);
        !self.open_slots().is_empty()
            || owned.any(|slots| slots.runs().count() > 1 || share.abs_diff(slots.len().into()) > 1)
    }

    /// Returns the nodes that cannot reach some of their peers. Gossip can restore all such links
    /// once one of them is repaired.
    fn nodes_with_broken_links(&self) -> Vec<NodeId> {
        let mut ends = [self.moved_nodes(), self.unreachable_nodes()].concat();
        for problem in self.suspicions().into_iter().chain(self.disagreements()) {
            if let Problem::BrokenBusLink { queried, others: peers }
            | Problem::Suspected { queried, suspects: peers }
            | Problem::MissingPeers { queried, unknown: peers } = problem
            {
                ends.extend(peers.into_iter().chain(queried));
            }
        }
        ends
    }
}
