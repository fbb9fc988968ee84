//! Recognises the placeholder keys of a shard's `[data]` among lost or stranded keys.

use std::collections::BTreeSet;

use crate::trace::format::{approx_bytes, slots_phrase};
use sim_core::SlotSet;
use sim_node::KeyName;
use sim_scenario::plan::Plan;
use sim_scenario::units::plural;

/// The shards whose whole initial data is in a set of keys.
pub(super) struct ShardDatasets {
    count: usize,
    slots: SlotSet,
    bytes: u64,
    /// The number of keys that do not stand for the data of these shards.
    other_keys: usize,
}

impl ShardDatasets {
    /// Returns `None` unless `all` includes all keys that stand for the data of a shard.
    pub(super) fn among(all: &BTreeSet<&KeyName>, plan: &Plan) -> Option<ShardDatasets> {
        let mut shards =
            ShardDatasets { count: 0, slots: SlotSet::default(), bytes: 0, other_keys: all.len() };
        for shard in &plan.masters {
            let data = plan.nodes[shard.node.index()].data;
            let names = data.key_names(&shard.slots);
            let is_included = |name: &String| all.contains(&&KeyName::new(0, name.as_bytes()));
            if names.is_empty() || !names.iter().all(is_included) {
                continue;
            }
            shards.count += 1;
            shards.slots.union_with(&shard.slots);
            shards.bytes += data.ballast.bytes;
            shards.other_keys -= names.len();
        }
        (shards.count > 0).then_some(shards)
    }

    /// Returns a clause such as "the data of 1 shard (20 GB in slots 0-5460) was lost".
    pub(super) fn describe(&self, predicate: &str) -> String {
        let shards = plural(self.count, "shard");
        let (size, slots) = (approx_bytes(self.bytes), slots_phrase(&self.slots));
        let mut text = format!("the data of {shards} ({size} in {slots}) {predicate}");
        if self.other_keys > 0 {
            text += &format!(", along with {}", plural(self.other_keys, "other key"));
        }
        text
    }
}
