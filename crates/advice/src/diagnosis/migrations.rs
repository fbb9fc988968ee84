//! Reproduces and reopens interrupted slot migrations.
//!
//! A replica that replaces the target has the moved keys, but in Redis not the importing mark. Newer
//! versions then count no keys in the slot, so `--cluster fix` alone would leave them behind.

use crate::diagnosis::evidence::entries_for;
use crate::diagnosis::staging::Staging;
use crate::diagnosis::{Diagnosis, OpenSlotMove};
use crate::remedy::Action;
use crate::trial;
use sim_scenario::argv;
use sim_scenario::listing::ListedNode;

/// The suffixes of the keys in an open slot.
pub(super) const OPEN_SLOT_KEYS: [&str; 3] = ["", "b", "c"];
/// The numbers of moved keys that `--cluster fix` handles. With two, redis-cli gives the slot to the
/// target, and the owner may delete its last key before that key is moved. A check rules that out.
pub(super) const MOVED_KEYS: [usize; 3] = [0, 1, 3];

impl Diagnosis {
    pub(super) fn owner_of_open(&self, open: &OpenSlotMove) -> Option<&ListedNode> {
        self.owner_of_slot(open.slot)
    }

    /// Returns the masters other than the owner that may have keys of the slot.
    pub(super) fn counterparts(&self, open: &OpenSlotMove) -> Vec<&ListedNode> {
        let owner = self.owner_of_open(open).map(|node| node.id);
        let other_end = if open.to == owner { open.from } else { open.to };

        // If the other end has become a replica, its master has the keys.
        if let Some(node) = other_end.and_then(|id| self.node(id)) {
            let shard = node.master().unwrap_or(node.id);
            if Some(shard) != owner
                && let Some(master) = self.running_masters().find(|master| master.id == shard)
            {
                return vec![master];
            }
        }

        // The listings do not show which master has replaced a node that is still down.
        self.shards().filter(|master| master.is_up && Some(master.id) != owner).collect()
    }

    fn has_mark(&self, node: &ListedNode, open: &OpenSlotMove) -> bool {
        let mut marks = entries_for(&self.views, node.id).flat_map(|entry| &entry.open);
        marks.any(|mark| mark.slot == open.slot)
    }

    /// Returns the CLUSTER SETSLOT commands that restore the missing importing and migrating marks
    /// of an open slot, so that `--cluster fix` finds all of its keys.
    pub(super) fn reopen(&self, open: &OpenSlotMove) -> Vec<Action> {
        let Some(owner) = self.owner_of_open(open) else { return Vec::new() };
        let slot = open.slot;
        let possible_targets = self.counterparts(open);
        let mut actions = Vec::new();
        for node in &possible_targets {
            if !self.has_mark(node, open) {
                actions.push(Action::Import { node: node.address, slot, from: owner.id });
            }
        }

        // Redirect the owner's mark if it still names a target that has been replaced.
        if let [target] = possible_targets[..]
            && open.from == Some(owner.id)
            && open.to != Some(target.id)
        {
            actions.push(Action::Migrate { node: owner.address, slot, to: target.id });
        }
        actions
    }

    /// Stages a migration that stopped after `moved_keys` keys had left the slot's owner.
    pub(super) fn interrupt_migration(
        &self,
        staging: &mut Staging,
        open: &OpenSlotMove,
        moved_keys: usize,
    ) {
        let possible_targets = self.counterparts(open);
        let Some(owner) = self.owner_of_open(open) else { return };
        // If there are several possible targets, vary the target along with the number of keys.
        let Some(&target) = possible_targets.iter().cycle().nth(moved_keys) else { return };
        let slot = open.slot;

        staging.send(&[target.address], &argv!["cluster", "setslot", slot, "importing", owner.id]);
        staging.send(&[owner.address], &argv!["cluster", "setslot", slot, "migrating", target.id]);
        let database = 0;
        let timeout_ms = 5_000;
        for suffix in &OPEN_SLOT_KEYS[..moved_keys] {
            let key = trial::key_in(slot) + suffix;
            let migrate = argv![
                "migrate",
                target.address.ip(),
                target.address.port(),
                key,
                database,
                timeout_ms
            ];
            staging.send(&[owner.address], &migrate);
        }

        // Clear the marks that the listings do not show.
        for node in [owner, target] {
            if !self.has_mark(node, open) {
                staging.send(&[node.address], &argv!["cluster", "setslot", slot, "stable"]);
            }
        }
    }
}
