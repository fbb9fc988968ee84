//! Determines slot ownership from the state of all nodes.

use std::collections::BTreeMap;

use crate::network::NodeNo;
use crate::world::World;
use crate::world::claims::ClaimPriority;
use sim_core::{NodeIx, Slot, SlotSet};
use sim_node::{Bus, Node};

/// Returns the slots that a node claims for itself.
pub(super) fn own_slots(bus: &Bus) -> &SlotSet {
    &bus.table.peer(bus.myself).slots
}

/// Returns the slots claimed by masters that have a higher config epoch than this node. Their
/// claims take precedence over this node's claims (§5.8.3).
pub(super) fn claimed_by_newer_masters(world: &World, bus: &Bus) -> SlotSet {
    let epoch = bus.table.peer(bus.myself).config_epoch.0;
    let mut slots = SlotSet::default();
    for (_, newer, _) in masters(world).filter(|&(_, _, claim)| claim.config_epoch() > epoch) {
        slots.union_with(own_slots(newer));
    }
    slots
}

/// Finds the running node with the given ID.
pub(super) fn find_by_id(world: &World, name: NodeIx) -> Option<(NodeNo, &Node)> {
    let nodes = (0..world.node_count() as u32).map(NodeNo);
    let mut running = nodes.filter_map(|node| Some((node, world.node(node)?)));
    running
        .find(|(_, server)| server.cluster().is_some_and(|bus| bus.table.node(bus.myself) == name))
}

fn masters(world: &World) -> impl Iterator<Item = (NodeNo, &Bus, ClaimPriority)> {
    world.claimants().map(|master| (master.node, master.bus, master.priority))
}

/// Returns the masters that are importing each slot.
pub(super) fn importers(world: &World) -> BTreeMap<Slot, Vec<NodeNo>> {
    let mut importers: BTreeMap<Slot, Vec<NodeNo>> = BTreeMap::new();
    for (node, bus, _) in masters(world) {
        for &slot in bus.slots.importing.keys() {
            importers.entry(slot).or_default().push(node);
        }
    }
    importers
}

/// Returns true if a node has the slot in the importing state.
pub(super) fn imports(world: &World, node: NodeNo, slot: Slot) -> bool {
    let bus = world.node(node).and_then(Node::cluster);
    bus.is_some_and(|bus| bus.slots.importing.contains_key(&slot))
}
