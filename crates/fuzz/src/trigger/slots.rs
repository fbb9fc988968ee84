//! Detects the triggers that concern slot ownership and migrations.

use std::collections::{BTreeMap, BTreeSet};

use crate::trigger::WeaknessTrigger as Trigger;
use crate::trigger::history::ClusterState;
use sim_engine::network::NodeNo;
use sim_node::effect::Notice;
use sim_node::effect::notice::{AdminCommand, NodeRole};
use sim_store::id::NodeIx;
use sim_store::rules::majority;
use sim_store::slot::{Slot, SlotSet};
use sim_store::time::{Span, Time};

/// How long the source of an atomic migration pauses writes.
const WRITE_PAUSE: Span = Span::secs(10);
/// A migration counts as running for this long after each of its steps.
const STEP_INTERVAL: Span = Span::secs(1);

/// The two masters of a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Route {
    source: NodeNo,
    target: NodeNo,
}

#[derive(Debug, Clone, Copy)]
struct SlotTransfer {
    route: Route,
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
    routes: BTreeMap<Route, Time>,
    /// The start of the latest atomic migration from each source.
    started: BTreeMap<NodeIx, Time>,
    /// The nodes that have raised their config epoch during the run.
    bumped: BTreeSet<NodeNo>,
    /// The masters that each node has seen step down in its current batch of notices.
    demoted: BTreeSet<(NodeNo, NodeIx)>,
    /// The nodes whose current batch of notices comes from a command or an atomic migration.
    commanded: BTreeSet<NodeNo>,
    /// The slots that each master has lost to other nodes.
    lost: BTreeMap<NodeNo, SlotSet>,
}

impl MigrationHistory {
    /// Detects a master that regains a slot without having been a replica in between.
    fn track_lost_slots(&mut self, cluster: &mut ClusterState, node: NodeNo, notice: &Notice) {
        match *notice {
            Notice::Slots { first, last, from, to: to @ Some(_) } => {
                let myself = cluster.view.node(node).id();
                if from == myself && !cluster.is_replica(node) {
                    self.lost.entry(node).or_default().insert_run(first, last);
                } else if to == myself
                    && let Some(lost) = self.lost.get(&node)
                    && lost.overlaps_range(first, last)
                {
                    cluster.fire_everywhere(Trigger::SlotRegained);
                }
            }
            Notice::Role { node: of, role: NodeRole::Replica(_) }
                if cluster.view.node(node).id() == Some(of) =>
            {
                self.lost.remove(&node);
            }
            _ => {}
        }
    }

    /// Tracks the slot migrations in a notice from `node`, and records the known weaknesses that
    /// they trigger.
    pub(super) fn notice(&mut self, cluster: &mut ClusterState, node: NodeNo, notice: &Notice) {
        self.track_lost_slots(cluster, node, notice);
        self.track_demotions(cluster, node, notice);
        self.track_stale_imports(cluster, node, notice);

        match *notice {
            Notice::AdminCommandSucceeded(command) => self.on_command(cluster, node, command),
            Notice::SlotMigration { from, is_start: true, .. } => {
                self.started.insert(from, cluster.now);
            }
            Notice::SlotsImported { from, first, .. } => {
                self.on_atomic_import(cluster, node, from, first)
            }
            Notice::Promoted { old_master, .. } => self.on_promotion(cluster, node, old_master),
            Notice::ConfigEpoch { node: of, epoch } if cluster.view.node(node).id() == Some(of) => {
                self.bumped.insert(node);
                // The new epoch may outrank a node to which this one has migrated slots.
                for &route in self.routes.keys().filter(|route| route.source == node) {
                    if epoch >= cluster.view.node(route.target).config_epoch() {
                        fire_on(cluster, Trigger::OldOwnerHasHigherEpoch, route);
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
    fn track_stale_imports(&mut self, cluster: &mut ClusterState, node: NodeNo, notice: &Notice) {
        match *notice {
            Notice::AdminCommandReceived(_)
            | Notice::SlotsImported { .. }
            | Notice::Promoted { .. } => {
                self.commanded.insert(node);
            }
            Notice::EndOfBatch => {
                self.commanded.remove(&node);
            }
            Notice::Slots { first, last, to, .. } if to == cluster.view.node(node).id() => {
                let is_claimed = |slot| {
                    let mut others = cluster.owners().into_iter().filter(|&owner| owner != node);
                    others.any(|owner| owner_seen_by(cluster, owner, slot) == Some(owner))
                };
                let mut imports = self.imports.range((first, NodeNo(0))..=(last, NodeNo(u32::MAX)));
                let is_taken =
                    imports.any(|&(slot, importer)| importer == node && is_claimed(slot));
                if is_taken && !self.commanded.contains(&node) {
                    cluster.fire_everywhere(Trigger::StaleImportCompletes);
                }
            }
            _ => {}
        }
    }

    /// Checks whether `node` hands the slots of a demoted master over to its successor.
    fn track_demotions(&mut self, cluster: &mut ClusterState, node: NodeNo, notice: &Notice) {
        let view = cluster.view.node(node);
        match *notice {
            Notice::Role { node: old_master, role: NodeRole::Replica(Some(successor)) } => {
                let needs_handover = view.role_of(successor) == NodeRole::Master
                    && view.owns_slots(old_master)
                    && cluster.is_replica_id(old_master);
                if needs_handover {
                    self.demoted.insert((node, old_master));
                }
            }
            // The batch of notices is complete, so any handover has happened by now.
            Notice::EndOfBatch => {
                let is_skipped = self
                    .demoted
                    .iter()
                    .any(|&(observer, old_master)| observer == node && view.owns_slots(old_master));
                if is_skipped {
                    cluster.fire_everywhere(Trigger::HandoverSkipped);
                }
                self.demoted.retain(|&(observer, _)| observer != node);
            }
            Notice::Slots { from: Some(old_owner), to: None, .. } => {
                if matches!(view.role_of(old_owner), NodeRole::Replica(_)) {
                    cluster.fire_everywhere(Trigger::DemotionUnassignsSlots);
                }
            }
            _ => {}
        }
    }

    /// Tracks a command that changes slots on `node`, and records the weaknesses that it triggers.
    fn on_command(&mut self, cluster: &mut ClusterState, node: NodeNo, command: AdminCommand) {
        // A replica executes SETSLOT only to mirror its master.
        let is_replica = cluster.is_replica(node);
        match command {
            AdminCommand::ChangeSlots if is_replica => {
                cluster.fire_everywhere(Trigger::ReplicaChangesSlots);
            }
            AdminCommand::Import(slot) if !is_replica => {
                self.imports.insert((slot, node));
                if let Some(source) = owner_seen_by(cluster, node, slot) {
                    let route = Route { source, target: node };
                    self.record_step(cluster, slot, SlotTransfer { route, is_assigned: false });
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
        cluster: &mut ClusterState,
        node: NodeNo,
        slot: Slot,
        target_id: NodeIx,
    ) {
        let Some(target) = cluster.view.named(target_id) else { return };
        let seen_role = cluster.view.node(node).role_of(target_id);
        if cluster.is_replica(target) || matches!(seen_role, NodeRole::Replica(_)) {
            cluster.fire_everywhere(Trigger::SlotGivenToReplica);
        }

        // Usually, the command completes the slot's latest migration.
        if let Some(transfer) = self.transfers.get(&slot)
            && transfer.route.target == target
        {
            self.record_assignment(cluster, node, slot, transfer.route);
            return;
        }

        // Otherwise, it takes the slot directly from its owner.
        let Some(source) = owner_seen_by(cluster, node, slot) else { return };
        if source == target {
            return;
        }
        let route = Route { source, target };
        if !self.imports.contains(&(slot, target)) && !target_has_higher_epoch(cluster, route) {
            fire_on(cluster, Trigger::SlotGivenWithoutImport, route);
        }
        self.record_assignment(cluster, node, slot, route);
    }

    /// Examines the completion of an atomic migration on its target.
    fn on_atomic_import(
        &mut self,
        cluster: &mut ClusterState,
        target: NodeNo,
        source_id: NodeIx,
        first_slot: Slot,
    ) {
        let Some(source) = cluster.view.named(source_id) else { return };
        let route = Route { source, target };

        if let Some(&started) = self.started.get(&source_id)
            && cluster.now.since(started) >= WRITE_PAUSE
        {
            fire_on(cluster, Trigger::SlowAtomicMigration, route);
        }
        self.record_assignment(cluster, target, first_slot, route);
    }

    /// Checks whether a change of owner returns migrated slots to the shard that they came from.
    fn on_new_owner(&self, cluster: &mut ClusterState, first: Slot, last: Slot, owner_id: NodeIx) {
        let Some(owner) = cluster.view.named(owner_id) else { return };
        for (_, transfer) in self.transfers.range(first..=last) {
            let route = transfer.route;
            let is_back_in_source_shard = transfer.is_assigned
                && owner != route.target
                && cluster.shard(owner) == cluster.shard(route.source);
            if !is_back_in_source_shard {
                continue;
            }

            if owner != route.source {
                fire_on(cluster, Trigger::MigratedSlotHandedOver, route);
            } else if self.bumped.contains(&owner) {
                fire_on(cluster, Trigger::ImportedSlotReverts, route);
            }
        }
    }

    /// Records a step of a migration.
    fn record_step(&mut self, cluster: &mut ClusterState, slot: Slot, transfer: SlotTransfer) {
        let route = transfer.route;
        for (&other, &last_step) in &self.routes {
            if other != route && cluster.now.since(last_step) <= STEP_INTERVAL {
                fire_on(cluster, Trigger::ConcurrentMigrations, route);
                fire_on(cluster, Trigger::ConcurrentMigrations, other);
            }
        }

        if cluster.is_replaced(route.source) || cluster.is_replica(route.source) {
            fire_on(cluster, Trigger::MigrationFromReplaced, route);
        }
        if cluster.is_replaced(route.target) {
            fire_on(cluster, Trigger::MigrationToReplaced, route);
        }

        self.routes.insert(route, cluster.now);
        self.transfers.insert(slot, transfer);
    }

    /// Records that `node` has assigned a slot to the target of `route`.
    fn record_assignment(
        &mut self,
        cluster: &mut ClusterState,
        node: NodeNo,
        slot: Slot,
        route: Route,
    ) {
        self.record_step(cluster, slot, SlotTransfer { route, is_assigned: true });

        let owners = cluster.owners();
        let reachable = owners.iter().filter(|&&owner| cluster.are_connected(node, owner)).count();
        if reachable < majority(owners.len()) {
            fire_on(cluster, Trigger::MigrationInMinority, route);
        }
        if !target_has_higher_epoch(cluster, route) {
            fire_on(cluster, Trigger::OldOwnerHasHigherEpoch, route);
        }
    }

    /// Records a trigger for each slot migration of the master `replaced` that is unfinished, or
    /// whose outcome the promoted `node` has missed.
    fn on_promotion(&self, cluster: &mut ClusterState, node: NodeNo, replaced: NodeIx) {
        let Some(old_master) = cluster.view.named(replaced) else { return };
        for (&slot, &SlotTransfer { route, is_assigned }) in &self.transfers {
            let inherits_slot = cluster.view.node(node).slots().owner(slot) == Some(replaced);

            // After a completed migration, the source's successor must not inherit the slot.
            if route.source == old_master {
                if !is_assigned || inherits_slot {
                    fire_on(cluster, Trigger::FailoverAfterMigration, route);
                }
                if is_assigned && inherits_slot {
                    fire_on(cluster, Trigger::MigrationFromReplaced, route);
                }
            }

            // The target's successor must inherit it.
            if route.target == old_master {
                if !is_assigned || !inherits_slot {
                    fire_on(cluster, Trigger::FailoverAfterMigration, route);
                }
                if !inherits_slot {
                    fire_on(cluster, Trigger::MigrationToReplaced, route);
                }
            }
        }
    }
}

/// Records a trigger in the shards of the source and the target.
fn fire_on(cluster: &mut ClusterState, trigger: Trigger, route: Route) {
    cluster.fire(trigger, route.source);
    cluster.fire(trigger, route.target);
}

fn owner_seen_by(cluster: &ClusterState, node: NodeNo, slot: Slot) -> Option<NodeNo> {
    let owner = cluster.view.node(node).slots().owner(slot)?;
    cluster.view.named(owner)
}

fn target_has_higher_epoch(cluster: &ClusterState, route: Route) -> bool {
    cluster.view.node(route.target).config_epoch() > cluster.view.node(route.source).config_epoch()
}
