//! Writes keys to every shard, and finds out which of them survive.

use std::collections::BTreeSet;

use sim_core::{Slot, SlotSet, args};
use sim_engine::{ClientNo, InitialMaster, NodeNo, World};
use sim_node::KeyName;
use sim_scenario::hash_tag;
use sim_scenario::plan::Plan;

const PREFIX: &str = "trial:";
/// The number of keys per shard. They are spread evenly from its first slot to its last.
pub(super) const KEYS_PER_SHARD: usize = 4;

/// What has become of the keys that a shard had before the fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct KeyCount {
    pub written: u32,
    /// The keys that the record of data lists as neither lost nor stranded.
    pub kept: u32,
    /// The keys that only exist elsewhere: on a replica, on a master that does not own the slot, or
    /// on the disk of a stopped node.
    pub stranded: u32,
}

impl KeyCount {
    /// Returns the number of keys of which no copy is left.
    #[must_use]
    pub fn lost(self) -> u32 {
        self.missing() - self.stranded
    }

    /// Returns the number of keys that clients cannot read.
    #[must_use]
    pub fn missing(self) -> u32 {
        self.written - self.kept
    }
}

/// Returns the name of a key in `slot`. If a script sets it before the fault, it is counted along
/// with the keys that the trial writes.
#[must_use]
pub fn key_in(slot: Slot) -> String {
    format!("{PREFIX}{{{}}}", hash_tag(slot))
}

/// Returns the slots in which a shard gets its keys. `slots` must not be empty.
pub fn key_slots(slots: &SlotSet) -> [Slot; KEYS_PER_SHARD] {
    let slots: Vec<Slot> = slots.iter().collect();
    std::array::from_fn(|n| slots[n * (slots.len() - 1) / (KEYS_PER_SHARD - 1)])
}

/// Sends the keys of each shard to its master. Returns the connections.
pub(super) fn write(plan: &Plan, world: &mut World) -> Vec<ClientNo> {
    let mut clients = Vec::new();
    for master in plan.masters.iter().filter(|master| !master.slots.is_empty()) {
        let Some(client) = connect(world, master.node) else { continue };
        for slot in key_slots(&master.slots) {
            world.client_send(client, args(["SET", &key_in(slot), "1"]));
        }
        clients.push(client);
    }
    clients
}

/// Gives every node with save points an RDB file, because the keys stand for data that is older than
/// the last periodic snapshot.
pub(super) fn save(plan: &Plan, world: &mut World) {
    for node in plan.roster.members() {
        if world.node(node).is_some_and(|server| !server.keys.is_empty()) {
            world.write_snapshot(node);
        }
    }
}

fn connect(world: &mut World, node: NodeNo) -> Option<ClientNo> {
    let password = world.node(node)?.config.get("requirepass").filter(|value| !value.is_empty());
    let address = world.address(node);
    let client = world.client_connect(address.ip(), address.port());
    if let Some(password) = password {
        world.client_send(client, args(["AUTH", &password]));
    }
    Some(client)
}

/// The keys that are looked for at the end of a run.
#[derive(Debug, Default)]
pub(super) struct KeyInventory(BTreeSet<Vec<u8>>);

impl KeyInventory {
    /// Adds the trial's keys that any running node has.
    pub(super) fn collect(&mut self, world: &World) {
        let keys = running_nodes(world)
            .filter_map(|node| world.node(node))
            .flat_map(|node| node.keys.iter())
            .map(|(key, _)| key);
        self.0.extend(keys.filter(|key| key.starts_with(PREFIX.as_bytes())).map(<[u8]>::to_vec));
    }

    /// Counts for each shard how many of the trial's keys were written, kept and stranded.
    pub(super) fn count(&self, masters: &[InitialMaster], world: &World) -> Vec<KeyCount> {
        let record = world.data_record();
        let lost = record.lost();
        let mut counts = vec![KeyCount::default(); masters.len()];
        for key in &self.0 {
            let slot = Slot::of_key(key);
            let Some(shard) = masters.iter().position(|master| master.slots.contains(slot)) else {
                continue;
            };

            let count = &mut counts[shard];
            count.written += 1;
            let database = 0;
            let name = KeyName::new(database, key);
            if record.stranded.contains(&name) {
                count.stranded += 1;
            } else if !lost.contains(&name) {
                count.kept += 1;
            }
        }
        counts
    }
}

pub fn running_nodes(world: &World) -> impl Iterator<Item = NodeNo> {
    (0..).map(NodeNo).take(world.node_count()).filter(|node| world.node(*node).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_span_the_slots_of_a_shard() {
        let slots: SlotSet = (0..5).chain(100..105).filter_map(Slot::new).collect();
        assert_eq!(key_slots(&slots).map(Slot::number), [0, 3, 101, 104]);
        for slot in key_slots(&slots) {
            assert_eq!(Slot::of_key(key_in(slot).as_bytes()), slot);
        }
    }
}
