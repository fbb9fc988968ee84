//! The actual roles and slot owners of a simulated cluster.

use std::sync::Arc;

use sim_core::{NodeIx, Owners, SLOTS, SharedSort, Slot};
use sim_engine::{Claimant, NodeNo, ProcessStatus, World, slot_owners};
use sim_node::Bus;

/// A snapshot of the masters and their slots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardLayout {
    /// The masters that have a process and own slots in their own view, by ascending config epoch.
    pub masters: Vec<NodeNo>,
    config_epochs: Vec<u64>,
    owners: Arc<Owners<NodeNo>>,
}

/// Returns the cluster nodes that have a process and have loaded their data.
fn members(world: &World) -> impl Iterator<Item = (NodeNo, &Bus)> {
    (0..world.node_count() as u32).map(NodeNo).filter_map(|node| {
        let server = world.node(node).filter(|server| server.dataset_state().is_serving)?;
        Some((node, server.cluster()?))
    })
}

fn name_of(bus: &Bus) -> NodeIx {
    bus.table.node(bus.myself)
}

fn owner_in_view(bus: &Bus, slot: Slot) -> Option<NodeIx> {
    bus.slots.owner(slot).map(|peer| bus.table.node(peer))
}

fn is_responsive(world: &World, node: NodeNo) -> bool {
    matches!(world.status(node), ProcessStatus::Running | ProcessStatus::Blocked)
}

impl ShardLayout {
    /// Takes the snapshot. If several masters claim a slot, the strongest claim wins.
    #[must_use]
    pub fn of(world: &World) -> ShardLayout {
        let (mut claimants, starting): (Vec<_>, Vec<_>) = world
            .claimants()
            .filter(Claimant::has_slots)
            .partition(|master| master.server.dataset_state().is_serving);
        claimants.shared_sort_by_key(|master| master.priority);

        let masters = claimants.iter().map(|master| master.node).collect();
        let config_epochs = claimants.iter().map(|master| master.priority.config_epoch()).collect();
        let owners = if starting.is_empty() {
            world.slot_owners()
        } else {
            Arc::new(slot_owners(claimants))
        };
        ShardLayout { masters, config_epochs, owners }
    }

    #[must_use]
    pub fn owner(&self, slot: Slot) -> Option<NodeNo> {
        self.owners.owner(slot)
    }

    /// Returns the config epoch of one of the masters, and 0 for any other node.
    pub(super) fn config_epoch(&self, master: NodeNo) -> u64 {
        let index = self.masters.iter().position(|&other| other == master);
        index.map_or(0, |index| self.config_epochs[index])
    }

    /// Returns the running replicas of a master.
    #[must_use]
    pub fn replicas(world: &World, master: NodeNo) -> Vec<NodeNo> {
        let Some((_, master_bus)) = members(world).find(|(node, _)| *node == master) else {
            return Vec::new();
        };
        let name = name_of(master_bus);
        members(world)
            .filter(|(_, bus)| bus.my_master().is_some_and(|peer| bus.table.node(peer) == name))
            .map(|(node, _)| node)
            .collect()
    }

    /// Returns true if every slot has a responsive master, and all responsive nodes report
    /// `cluster_state:ok` and name that master as the owner.
    #[must_use]
    pub fn is_healthy(&self, world: &World) -> bool {
        let slot_ranges = self.owners.runs();
        let covered: usize =
            slot_ranges.iter().map(|range| range.first.up_to(range.last).len()).sum();
        if covered != usize::from(SLOTS) {
            return false;
        }

        // Skip spare nodes that have not joined: they know no master with slots (`size` is 0).
        let nodes: Vec<_> = members(world)
            .filter(|&(node, bus)| is_responsive(world, node) && bus.size > 0)
            .collect();
        if nodes.iter().any(|(_, bus)| !bus.state_ok) {
            return false;
        }

        for range in slot_ranges.iter() {
            let Some((_, owner_bus)) = nodes.iter().find(|(node, _)| *node == range.owner) else {
                return false;
            };
            let owner = Some(name_of(owner_bus));
            for (_, bus) in &nodes {
                if owner_in_view(bus, range.first) != owner
                    || owner_in_view(bus, range.last) != owner
                {
                    return false;
                }
            }
        }
        true
    }
}
