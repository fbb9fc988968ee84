//! Detects the triggers that concern slot ownership and migrations.

use std::collections::{BTreeMap, BTreeSet};

use crate::trigger::IssueTrigger as Trigger;
use crate::trigger::history::DetectorContext;
use sim_core::{NodeIx, Slot, SlotSet, Span, Time, majority};
use sim_engine::NodeNo;
use sim_node::{AdminCommand, NodeRole, Notice};

/// How long the source of an atomic migration pauses writes.
const WRITE_PAUSE: Span = Span::secs(10);
/// A migration counts as running for this long after each of its steps.
const STEP_INTERVAL: Span = Span::secs(1);

/// The two masters of a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct MigrationEndpoints {
    source: NodeNo,
    target: NodeNo,
}

#[derive(Debug, Clone, Copy)]
struct SlotTransfer {
    endpoints: MigrationEndpoints,
    /// True once a node has assigned the slot to the target.
    is_assigned: bool,
}

#[derive(Default)]
pub(super) struct MigrationHistory {
    /// The latest migration of each slot. An atomic migration is listed under its first slot.
    transfers: BTreeMap<Slot, SlotTransfer>,
    /// The slots that each node has been told to import. Concurrent migrations can share a slot.
    imports: BTreeSet<(Slot, NodeNo)>,
    /// The time of the latest step on each route.
    last_step_at: BTreeMap<MigrationEndpoints, Time>,
    /// The start of the latest atomic migration from each source.
    atomic_started_at: BTreeMap<NodeIx, Time>,
    /// The nodes that have raised their config epoch during the run.
    bumped_nodes: BTreeSet<NodeNo>,
    /// The masters that each node has seen step down in its current batch of notices.
    demoted_masters: BTreeSet<(NodeNo, NodeIx)>,
    /// The nodes whose current batch of notices comes from a command or an atomic migration.
    nodes_executing_command: BTreeSet<NodeNo>,
    /// The slots that each master has lost to other nodes.
    lost_slots: BTreeMap<NodeNo, SlotSet>,
}

impl MigrationHistory {
    /// Detects a master that regains a slot without having been a replica in between.
    fn track_lost_slots(&mut self, cluster: &mut DetectorContext, node: NodeNo, notice: &Notice) {
        match *notice {
            Notice::Slots { first, last, from, to: to @ Some(_) } => {
                let myself = cluster.view.node(node).id();
                if from == myself && !cluster.is_replica(node) {
                    self.lost_slots.entry(node).or_default().insert_run(first, last);
                } else if to == myself
                    && let Some(lost) = self.lost_slots.get(&node)
                    && lost.overlaps_range(first, last)
                {
                    cluster.fire_cluster_wide(Trigger::SlotRegained);
                }
            }
            Notice::Role { node: of, role: NodeRole::Replica(_) }
                if cluster.view.node(node).id() == Some(of) =>
            {
                self.lost_slots.remove(&node);
            }
            _ => {}
        }
    }

    /// Tracks the slot migrations in a notice from `node`, and records the known weaknesses that
    /// they trigger.
    pub(super) fn on_notice(
        &mut self,
        cluster: &mut DetectorContext,
        node: NodeNo,
        notice: &Notice,
    ) {
        self.track_lost_slots(cluster, node, notice);
        self.track_demotions(cluster, node, notice);
        self.track_stale_imports(cluster, node, notice);

        match *notice {
            Notice::AdminCommandSucceeded(command) => self.on_command(cluster, node, command),
            Notice::SlotMigration { from, is_start: true, .. } => {
                self.atomic_started_at.insert(from, cluster.now);
            }
            Notice::SlotsImported { from, first, .. } => {
                self.on_atomic_import(cluster, node, from, first)
            }
            Notice::Promoted { old_master, .. } => self.on_promotion(cluster, node, old_master),
            Notice::ConfigEpoch { node: of, epoch } if cluster.view.node(node).id() == Some(of) => {
                self.bumped_nodes.insert(node);
                // The new epoch may outrank a node to which this one has migrated slots.
                for &endpoints in
                    self.last_step_at.keys().filter(|endpoints| endpoints.source == node)
                {
                    if epoch >= cluster.view.node(endpoints.target).config_epoch() {
                        fire_in_both_shards(cluster, Trigger::OldOwnerHasHigherEpoch, endpoints);
                    }
                }
            }
            Notice::Slots { first, last, to: Some(owner), .. } => {
                self.on_new_owner(cluster, first, last, owner);
            }
            _ => {}
        }
    }

    /// Detects a node that completes an import without SETSLOT while another master owns the slot.
    fn track_stale_imports(
        &mut self,
        cluster: &mut DetectorContext,
        node: NodeNo,
        notice: &Notice,
    ) {
        match *notice {
            Notice::AdminCommandReceived(_)
            | Notice::SlotsImported { .. }
            | Notice::Promoted { .. } => {
                self.nodes_executing_command.insert(node);
            }
            Notice::EndOfBatch => {
                self.nodes_executing_command.remove(&node);
            }
            Notice::Slots { first, last, to, .. } if to == cluster.view.node(node).id() => {
                let is_claimed = |slot| {
                    let mut others =
                        cluster.slot_owners().into_iter().filter(|&owner| owner != node);
                    others.any(|owner| owner_seen_by(cluster, owner, slot) == Some(owner))
                };
                let mut imports = self.imports.range((first, NodeNo(0))..=(last, NodeNo(u32::MAX)));
                let is_taken =
                    imports.any(|&(slot, importer)| importer == node && is_claimed(slot));
                if is_taken && !self.nodes_executing_command.contains(&node) {
                    cluster.fire_cluster_wide(Trigger::StaleImportCompletes);
                }
            }
            _ => {}
        }
    }

    /// Checks whether `node` hands the slots of a demoted master over to its successor.
    fn track_demotions(&mut self, cluster: &mut DetectorContext, node: NodeNo, notice: &Notice) {
        let view = cluster.view.node(node);
        match *notice {
            Notice::Role { node: old_master, role: NodeRole::Replica(Some(successor)) } => {
                let needs_handover = view.role_of(successor) == NodeRole::Master
                    && view.owns_slots(old_master)
                    && cluster.is_replica_id(old_master);
                if needs_handover {
                    self.demoted_masters.insert((node, old_master));
                }
            }
            // The batch of notices is complete, so any handover has happened by now.
            Notice::EndOfBatch => {
                let is_skipped = self
                    .demoted_masters
                    .iter()
                    .any(|&(observer, old_master)| observer == node && view.owns_slots(old_master));
                if is_skipped {
                    cluster.fire_cluster_wide(Trigger::HandoverSkipped);
                }
                self.demoted_masters.retain(|&(observer, _)| observer != node);
            }
            Notice::Slots { from: Some(old_owner), to: None, .. } => {
                if matches!(view.role_of(old_owner), NodeRole::Replica(_)) {
                    cluster.fire_cluster_wide(Trigger::DemotionUnassignsSlots);
                }
            }
            _ => {}
        }
    }

    /// Tracks a command that changes slots on `node`, and records the weaknesses that it triggers.
    fn on_command(&mut self, cluster: &mut DetectorContext, node: NodeNo, command: AdminCommand) {
        // A replica executes SETSLOT only to mirror its master.
        let is_replica = cluster.is_replica(node);
        match command {
            AdminCommand::ChangeSlots if is_replica => {
                cluster.fire_cluster_wide(Trigger::ReplicaChangesSlots);
            }
            AdminCommand::Import(slot) if !is_replica => {
                self.imports.insert((slot, node));
                if let Some(source) = owner_seen_by(cluster, node, slot) {
                    let endpoints = MigrationEndpoints { source, target: node };
                    self.record_step(cluster, slot, SlotTransfer { endpoints, is_assigned: false });
                }
            }
            AdminCommand::SetSlotNode(slot, target) if !is_replica => {
                self.on_set_slot_node(cluster, node, slot, target);
            }
            _ => {}
        }
    }

    /// Examines a CLUSTER SETSLOT NODE that the master `node` has executed.
    fn on_set_slot_node(
        &mut self,
        cluster: &mut DetectorContext,
        node: NodeNo,
        slot: Slot,
        target_id: NodeIx,
    ) {
        // An ID that no process has cannot be importing the slot.
        let Some(target) = cluster.view.named(target_id) else {
            if let Some(source) = owner_seen_by(cluster, node, slot) {
                cluster.fire(Trigger::SlotAssignedWithoutImport, source);
            }
            return;
        };
        let seen_role = cluster.view.node(node).role_of(target_id);
        if cluster.is_replica(target) || matches!(seen_role, NodeRole::Replica(_)) {
            cluster.fire_cluster_wide(Trigger::SlotAssignedToReplica);
        }

        // Usually, the command completes the slot's latest migration.
        if let Some(transfer) = self.transfers.get(&slot)
            && transfer.endpoints.target == target
        {
            self.record_assignment(cluster, node, slot, transfer.endpoints);
            return;
        }

        // Otherwise, it takes the slot directly from its owner.
        let Some(source) = owner_seen_by(cluster, node, slot) else { return };
        if source == target {
            return;
        }
        let endpoints = MigrationEndpoints { source, target };
        if !self.imports.contains(&(slot, target)) && !target_has_higher_epoch(cluster, endpoints) {
            fire_in_both_shards(cluster, Trigger::SlotAssignedWithoutImport, endpoints);
        }
        self.record_assignment(cluster, node, slot, endpoints);
    }

    /// Examines the completion of an atomic migration on its target.
    fn on_atomic_import(
        &mut self,
        cluster: &mut DetectorContext,
        target: NodeNo,
        source_id: NodeIx,
        first_slot: Slot,
    ) {
        let Some(source) = cluster.view.named(source_id) else { return };
        let endpoints = MigrationEndpoints { source, target };

        if let Some(&started) = self.atomic_started_at.get(&source_id)
            && cluster.now.since(started) >= WRITE_PAUSE
        {
            fire_in_both_shards(cluster, Trigger::SlowAtomicMigration, endpoints);
        }
        self.record_assignment(cluster, target, first_slot, endpoints);
    }

    /// Checks whether a change of owner returns migrated slots to the shard that they came from.
    fn on_new_owner(
        &self,
        cluster: &mut DetectorContext,
        first: Slot,
        last: Slot,
        owner_id: NodeIx,
    ) {
        let Some(owner) = cluster.view.named(owner_id) else { return };
        for (_, transfer) in self.transfers.range(first..=last) {
            let endpoints = transfer.endpoints;
            let is_back_in_source_shard = transfer.is_assigned
                && owner != endpoints.target
                && cluster.shard(owner) == cluster.shard(endpoints.source);
            if !is_back_in_source_shard {
                continue;
            }

            if owner != endpoints.source {
                fire_in_both_shards(cluster, Trigger::MigratedSlotHandedOver, endpoints);
            } else if self.bumped_nodes.contains(&owner) {
                fire_in_both_shards(cluster, Trigger::ImportedSlotReverts, endpoints);
            }
        }
    }

    /// Records a step of a migration.
    fn record_step(&mut self, cluster: &mut DetectorContext, slot: Slot, transfer: SlotTransfer) {
        let endpoints = transfer.endpoints;
        for (&other, &last_step) in &self.last_step_at {
            if other != endpoints && cluster.now.since(last_step) <= STEP_INTERVAL {
                fire_in_both_shards(cluster, Trigger::ConcurrentMigrations, endpoints);
                fire_in_both_shards(cluster, Trigger::ConcurrentMigrations, other);
            }
        }

        if cluster.is_replaced(endpoints.source) || cluster.is_replica(endpoints.source) {
            fire_in_both_shards(cluster, Trigger::MigrationFromReplacedMaster, endpoints);
        }
        if cluster.is_replaced(endpoints.target) {
            fire_in_both_shards(cluster, Trigger::MigrationToReplacedMaster, endpoints);
        }

        self.last_step_at.insert(endpoints, cluster.now);
        self.transfers.insert(slot, transfer);
    }

    /// Records that `node` has assigned a slot to the target of `endpoints`.
    fn record_assignment(
        &mut self,
        cluster: &mut DetectorContext,
        node: NodeNo,
        slot: Slot,
        endpoints: MigrationEndpoints,
    ) {
        self.record_step(cluster, slot, SlotTransfer { endpoints, is_assigned: true });

        let owners = cluster.slot_owners();
        let reachable = owners.iter().filter(|&&owner| cluster.are_connected(node, owner)).count();
        if reachable < majority(owners.len()) {
            fire_in_both_shards(cluster, Trigger::MigrationInMinority, endpoints);
        }
        if !target_has_higher_epoch(cluster, endpoints) {
            fire_in_both_shards(cluster, Trigger::OldOwnerHasHigherEpoch, endpoints);
        }
    }

    /// Records a trigger for each slot migration of the master `replaced` that is unfinished, or
    /// whose outcome the promoted `node` has missed.
    fn on_promotion(&self, cluster: &mut DetectorContext, node: NodeNo, replaced: NodeIx) {
        let Some(old_master) = cluster.view.named(replaced) else { return };
        for (&slot, &SlotTransfer { endpoints, is_assigned }) in &self.transfers {
            let inherits_slot = cluster.view.node(node).slots().owner(slot) == Some(replaced);

            // After a completed migration, the source's successor must not inherit the slot.
            if endpoints.source == old_master {
                if !is_assigned || inherits_slot {
                    fire_in_both_shards(cluster, Trigger::FailoverAfterMigration, endpoints);
                }
                if is_assigned && inherits_slot {
                    fire_in_both_shards(cluster, Trigger::MigrationFromReplacedMaster, endpoints);
                }
            }

            // The target's successor must inherit it.
            if endpoints.target == old_master {
                if !is_assigned || !inherits_slot {
                    fire_in_both_shards(cluster, Trigger::FailoverAfterMigration, endpoints);
                }
                if !inherits_slot {
                    fire_in_both_shards(cluster, Trigger::MigrationToReplacedMaster, endpoints);
                }
            }
        }
    }
}

/// Records a trigger in the shards of the source and the target.
fn fire_in_both_shards(
    cluster: &mut DetectorContext,
    trigger: Trigger,
    endpoints: MigrationEndpoints,
) {
    cluster.fire(trigger, endpoints.source);
    cluster.fire(trigger, endpoints.target);
}

fn owner_seen_by(cluster: &DetectorContext, node: NodeNo, slot: Slot) -> Option<NodeNo> {
    let owner = cluster.view.node(node).slots().owner(slot)?;
    cluster.view.named(owner)
}

fn target_has_higher_epoch(cluster: &DetectorContext, endpoints: MigrationEndpoints) -> bool {
    cluster.view.node(endpoints.target).config_epoch()
        > cluster.view.node(endpoints.source).config_epoch()
}
