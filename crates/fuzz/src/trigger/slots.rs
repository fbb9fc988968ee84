//! Detects the triggers that concern slot ownership and migrations.

use std::collections::{BTreeMap, BTreeSet};

use crate::trigger::WeaknessTrigger as Trigger;
use crate::trigger::history::ClusterState;
use sim_engine::network::NodeNo;
use sim_node::effect::Notice;
use sim_node::effect::notice::{AdminCommand, NodeRole};
use sim_store::id::NodeIx;
use sim_store::slot::{Slot, SlotSet};
use sim_store::time::{Span, Time};

/// How long the source of an atomic migration pauses writes.
const WRITE_PAUSE: Span = Span::secs(10);
/// A migration counts as running for this long after each of its steps.
const STEP_INTERVAL: Span = Span::secs(1);

/// The source and the target of a migration.
type Route = (NodeNo, NodeNo);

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
    /// The slots that each master has lost to other nodes.
    lost: BTreeMap<NodeNo, SlotSet>,
}

impl MigrationHistory {
    fn track_lost_slots(&mut self, cluster: &mut ClusterState, node: NodeNo, notice: &Notice) {
        match *notice {
            Notice::Slots { first, last, from, to: to @ Some(_) } => {
                let myself = cluster.view.node(node).name();
                if from == myself && !cluster.is_replica(node) {
                    self.lost.entry(node).or_default().insert_run(first, last);
                } else if to == myself {
                    let is_back =
                        self.lost.get(&node).is_some_and(|lost| lost.touches(first, last));
                    cluster.fire_everywhere(Trigger::SlotRegained, is_back);
                }
            }
            Notice::Role { of, role: NodeRole::Replica(_) }
                if cluster.view.node(node).name() == Some(of) =>
            {
                self.lost.remove(&node);
            }
            _ => {}
        }
    }

    pub(super) fn notice(&mut self, cluster: &mut ClusterState, node: NodeNo, notice: &Notice) {
        self.track_lost_slots(cluster, node, notice);
        let view = cluster.view.node(node);
        let owner = |slot| view.slots().owner(slot).and_then(|name| cluster.view.named(name));
        // A replica executes SETSLOT only to mirror its master.
        let is_replica = cluster.is_replica(node);
        match *notice {
            Notice::Obeyed(AdminCommand::ChangeSlots) => {
                cluster.fire_everywhere(Trigger::ReplicaChangesSlots, is_replica);
            }
            Notice::Obeyed(AdminCommand::Import(slot)) if !is_replica => {
                self.imports.insert((slot, node));
                if let Some(from) = owner(slot) {
                    self.step(
                        cluster,
                        slot,
                        SlotTransfer { route: (from, node), is_assigned: false },
                    );
                }
            }
            Notice::Obeyed(AdminCommand::GiveSlot(slot, name)) if !is_replica => {
                let Some(to) = cluster.view.named(name) else { return };
                let open =
                    self.transfers.get(&slot).map(|it| it.route).filter(|route| route.1 == to);
                let route = open.or(owner(slot).filter(|&from| from != to).map(|from| (from, to)));
                let to_replica =
                    cluster.is_replica(to) || matches!(view.role_of(name), NodeRole::Replica(_));
                cluster.fire_everywhere(Trigger::SlotGivenToReplica, to_replica);
                let Some(route) = route else { return };
                let [old, new] = [route.0, route.1].map(|it| cluster.view.node(it).config_epoch());
                let is_imported = open.is_some() || self.imports.contains(&(slot, to));
                let is_outranked = !is_imported && old >= new;
                fire_on(cluster, Trigger::SlotGivenWithoutImport, route, is_outranked);
                self.assign(cluster, node, slot, route);
            }
            Notice::SlotMigration { from, begins: true, .. } => {
                self.started.insert(from, cluster.now);
            }
            Notice::Imported { from: name, first, .. } => {
                let Some(from) = cluster.view.named(name) else { return };
                let is_slow =
                    self.started.get(&name).is_some_and(|&at| cluster.now.since(at) >= WRITE_PAUSE);
                fire_on(cluster, Trigger::SlowAtomicMigration, (from, node), is_slow);
                self.assign(cluster, node, first, (from, node));
            }
            Notice::Promoted { over, .. } => self.promote(cluster, node, over),
            Notice::ConfigEpoch { of, epoch } if view.name() == Some(of) => {
                self.bumped.insert(node);
                for &(from, to) in self.routes.keys().filter(|(from, _)| *from == node) {
                    let is_higher = epoch >= cluster.view.node(to).config_epoch();
                    fire_on(cluster, Trigger::OldOwnerHasHigherEpoch, (from, to), is_higher);
                }
            }
            Notice::Role { of, role: NodeRole::Replica(Some(successor)) }
                if view.role_of(successor) == NodeRole::Master
                    && view.owns_slots(of)
                    && cluster.view.named(of).is_some_and(|old| cluster.is_replica(old)) =>
            {
                self.demoted.insert((node, of));
            }
            Notice::AllTold => {
                let keeps =
                    self.demoted.iter().any(|&(by, old)| by == node && view.owns_slots(old));
                self.demoted.retain(|&(by, _)| by != node);
                cluster.fire_everywhere(Trigger::HandoverSkipped, keeps);
            }
            Notice::Slots { from: Some(old), to: None, .. } => {
                let is_demoted = matches!(view.role_of(old), NodeRole::Replica(_));
                cluster.fire_everywhere(Trigger::DemotionUnassignsSlots, is_demoted);
            }
            Notice::Slots { first, last, to: Some(name), .. } => {
                let Some(new) = cluster.view.named(name) else { return };
                for (_, &SlotTransfer { route, is_assigned }) in self.transfers.range(first..=last)
                {
                    if is_assigned && new != route.1 && cluster.shard(new) == cluster.shard(route.0)
                    {
                        let reverts = new == route.0 && self.bumped.contains(&new);
                        fire_on(cluster, Trigger::ImportedSlotReverts, route, reverts);
                        fire_on(cluster, Trigger::MigratedSlotHandedOver, route, new != route.0);
                    }
                }
            }
            _ => {}
        }
    }

    /// Records a step of a migration.
    fn step(&mut self, cluster: &mut ClusterState, slot: Slot, transfer: SlotTransfer) {
        let route @ (from, to) = transfer.route;
        for (&other, &at) in &self.routes {
            let overlaps = other != route && cluster.now.since(at) <= STEP_INTERVAL;
            fire_on(cluster, Trigger::ConcurrentMigrations, route, overlaps);
            fire_on(cluster, Trigger::ConcurrentMigrations, other, overlaps);
        }
        let is_replaced = |node| cluster.node(node).successor.is_some() || cluster.is_replica(node);
        let (from_replaced, to_replaced) =
            (is_replaced(from), cluster.node(to).successor.is_some());
        fire_on(cluster, Trigger::MigrationFromReplaced, route, from_replaced);
        fire_on(cluster, Trigger::MigrationToReplaced, route, to_replaced);
        self.routes.insert(route, cluster.now);
        self.transfers.insert(slot, transfer);
    }

    /// Records that `node` has assigned a slot to the target of `route`.
    fn assign(&mut self, cluster: &mut ClusterState, node: NodeNo, slot: Slot, route: Route) {
        self.step(cluster, slot, SlotTransfer { route, is_assigned: true });
        let owners = cluster.owners();
        let reachable = owners.iter().filter(|&&owner| cluster.are_connected(node, owner)).count();
        fire_on(cluster, Trigger::MigrationInMinority, route, reachable * 2 <= owners.len());
        let [old, new] = [route.0, route.1].map(|node| cluster.view.node(node).config_epoch());
        fire_on(cluster, Trigger::OldOwnerHasHigherEpoch, route, old >= new);
    }

    fn promote(&self, cluster: &mut ClusterState, node: NodeNo, over: NodeIx) {
        let Some(old) = cluster.view.named(over) else { return };
        for (&slot, &SlotTransfer { route, is_assigned }) in &self.transfers {
            let inherits = cluster.view.node(node).slots().owner(slot) == Some(over);
            let (is_source, is_target) = (route.0 == old, route.1 == old);
            let is_unfinished =
                is_source && (inherits || !is_assigned) || is_target && !(inherits && is_assigned);
            fire_on(cluster, Trigger::FailoverAfterMigration, route, is_unfinished);
            fire_on(
                cluster,
                Trigger::MigrationFromReplaced,
                route,
                is_source && is_assigned && inherits,
            );
            fire_on(cluster, Trigger::MigrationToReplaced, route, is_target && !inherits);
        }
    }
}

/// Records a trigger in the shards of the source and the target.
fn fire_on(cluster: &mut ClusterState, trigger: Trigger, route: Route, condition: bool) {
    cluster.fire(trigger, route.0, condition);
    cluster.fire(trigger, route.1, condition);
}
