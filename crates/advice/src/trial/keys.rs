//! Writes keys to every shard, and finds out which of them survive.

use std::collections::BTreeSet;

use sim_engine::network::NodeNo;
use sim_engine::world::data::KeyName;
use sim_engine::world::{ClientNo, FormedMaster, World};
use sim_node::Node;
use sim_scenario::hash_tag::hash_tag;
use sim_scenario::plan::Plan;
use sim_store::resp::args;
use sim_store::slot::{Slot, SlotSet};

const PREFIX: &str = "trial:";
/// The number of keys per shard. They are spread evenly from its first slot to its last.
pub const KEYS_PER_SHARD: usize = 4;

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
pub(crate) fn key_slots(slots: &SlotSet) -> [Slot; KEYS_PER_SHARD] {
    let slots: Vec<Slot> = slots.iter().collect();
    std::array::from_fn(|n| slots[n * (slots.len() - 1) / (KEYS_PER_SHARD - 1)])
}

/// Sends the keys of each shard to its master. Returns the connections.
pub(super) fn write(plan: &Plan, world: &mut World) -> Vec<ClientNo> {
    let masters = plan.masters.iter().filter(|master| !master.slots.is_empty());
    let write = |master: &FormedMaster| {
        let client = connect(world, master.node)?;
        for slot in key_slots(&master.slots) {
            let key = key_in(slot);
            world.client_send(client, args(["SET", &key, "1"]));
        }
        Some(client)
    };
    masters.filter_map(write).collect()
}

/// Sends SAVE to every node that has save points, because the keys stand for data that is older
/// than the last periodic snapshot. Returns the connections.
pub(super) fn save(plan: &Plan, world: &mut World) -> Vec<ClientNo> {
    let save = |node: NodeNo| {
        world.node(node).filter(|it| !it.config.save.is_empty() && !it.keys.is_empty())?;
        let client = connect(world, node)?;
        world.client_send(client, args(["SAVE"]));
        Some(client)
    };
    plan.roster.members().filter_map(save).collect()
}

fn connect(world: &mut World, node: NodeNo) -> Option<ClientNo> {
    let password = world.node(node)?.config.get("requirepass").filter(|it| !it.is_empty());
    let address = world.address(node);
    let client = world.client_connect(address.ip(), address.port());
    if let Some(password) = password {
        world.client_send(client, args(["AUTH", &password]));
    }
    Some(client)
}

/// The keys that are looked for at the end of a run.
#[derive(Debug, Default)]
pub(super) struct KeyCensus(BTreeSet<Vec<u8>>);

impl KeyCensus {
    /// Adds the trial's keys that any running node has.
    pub(super) fn collect(&mut self, world: &World) {
        let keys = running(world).flat_map(|node| node.keys.iter()).map(|(key, _)| key);
        self.0.extend(keys.filter(|key| key.starts_with(PREFIX.as_bytes())).map(<[u8]>::to_vec));
    }

    /// Counts the keys of each of `masters`' shards.
    pub(super) fn count(&self, masters: &[FormedMaster], world: &World) -> Vec<KeyCount> {
        let record = world.data_record();
        let lost = record.lost();
        let mut counts = vec![KeyCount::default(); masters.len()];
        for key in &self.0 {
            let slot = Slot::of_key(key);
            let Some(shard) = masters.iter().position(|it| it.slots.contains(slot)) else {
                continue;
            };
            let count = &mut counts[shard];
            count.written += 1;
            let name = KeyName::new(0, key);
            if record.stranded.contains(&name) {
                count.stranded += 1;
            } else if !lost.contains(&name) {
                count.kept += 1;
            }
        }
        counts
    }
}

fn nodes(world: &World) -> impl Iterator<Item = NodeNo> {
    (0..).map(NodeNo).take(world.node_count())
}

fn running(world: &World) -> impl Iterator<Item = &Node> {
    nodes(world).filter_map(|node| world.node(node))
}
