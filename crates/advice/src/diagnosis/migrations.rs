//! Reproduces and reopens interrupted slot migrations.
//!
//! A replica that replaces the target has the moved keys, but in Redis not the importing mark. Newer
//! versions then count no keys in the slot, so `--cluster fix` alone would leave them behind. It can
//! also lose the owner's keys if the target has more, so all keys are moved to one master first.

use crate::diagnosis::evidence::{entries_for, queried_node};
use crate::diagnosis::setup::HistorySetup;
use crate::diagnosis::{Diagnosis, OpenSlotMove};
use crate::remedy::{Action, OPEN_SLOT_KEYS};
use sim_analysis::trial;
use sim_core::NodeId;
use sim_scenario::argv;
use sim_scenario::listing::ListedNode;

impl Diagnosis {
    /// Returns the masters other than the owner that may have keys of the slot.
    pub(super) fn migration_peers(&self, open: &OpenSlotMove) -> Vec<&ListedNode> {
        let owner = self.owner_of_slot(open.slot).map(|node| node.id);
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

    fn has_migration_mark(&self, node: &ListedNode, open: &OpenSlotMove) -> bool {
        let mut marks = entries_for(&self.views, node.id).flat_map(|entry| &entry.open_slots);
        marks.any(|mark| mark.slot == open.slot)
    }

    /// Returns the master that gets all keys of an open slot. The migration is completed if the
    /// owner may be redirecting clients to a known target, and is otherwise undone.
    pub(super) fn destination(&self, open: &OpenSlotMove) -> Option<&ListedNode> {
        let owner = self.owner_of_slot(open.slot)?;
        match self.migration_peers(open)[..] {
            [target] if self.may_have_migration_mark(owner, open) && open.to != Some(owner.id) => {
                Some(target)
            }
            _ => Some(owner),
        }
    }

    fn may_have_migration_mark(&self, node: &ListedNode, open: &OpenSlotMove) -> bool {
        self.has_migration_mark(node, open) || !self.has_listing(node)
    }

    /// Returns the failed node that an importer still lists as the owner. An importer ignores claims
    /// on the slot, so it misses the failover of the source, and then refuses even MIGRATE.
    fn outdated_owner(&self, node: &ListedNode, open: &OpenSlotMove) -> Option<NodeId> {
        let view = self.views.iter().find(|view| queried_node(view) == Some(node.id))?;
        let listed = view.entries.iter().find(|entry| entry.slots.contains(open.slot))?;
        (!self.node(listed.id)?.is_up).then_some(listed.id)
    }

    /// Returns the actions that restore the marks of an open slot, and move its keys to one master.
    pub(super) fn gather_keys(&self, open: &OpenSlotMove) -> Option<Vec<Action>> {
        let owner = self.owner_of_slot(open.slot)?;
        let destination = self.destination(open)?;
        let slot = open.slot;
        let mut actions = Vec::new();
        for node in self.migration_peers(open) {
            if self.outdated_owner(node, open).is_some() {
                actions.extend([Action::SetOwner(node.address, slot, owner.id), Action::Sleep(1)]);
            }
            if !self.has_migration_mark(node, open) {
                actions.push(Action::Import { node: node.address, slot, from: owner.id });
            }
        }

        let to = destination.address;
        if destination.id != owner.id {
            if !self.has_migration_mark(owner, open) || open.to != Some(destination.id) {
                actions.push(Action::Migrate { node: owner.address, slot, to: destination.id });
            }
            actions.push(Action::MoveKeys { from: owner.address, to, slot });
            return Some(actions);
        }

        if self.may_have_migration_mark(owner, open) {
            actions.push(Action::SetSlotStable(owner.address, slot));
        }
        for node in self.migration_peers(open) {
            actions.push(Action::MoveKeys { from: node.address, to, slot });
        }
        Some(actions)
    }

    /// Stages a migration that stopped after `moved_keys` keys had left the slot's owner.
    pub(super) fn interrupt_migration(
        &self,
        setup: &mut HistorySetup,
        open: &OpenSlotMove,
        moved_keys: usize,
    ) {
        let possible_targets = self.migration_peers(open);
        let Some(owner) = self.owner_of_slot(open.slot) else { return };
        // If there are several possible targets, vary the target along with the number of keys.
        let Some(&target) = possible_targets.iter().cycle().nth(moved_keys) else { return };
        let slot = open.slot;

        setup.send(&[target.address], &argv!["cluster", "setslot", slot, "importing", owner.id]);
        setup.send(&[owner.address], &argv!["cluster", "setslot", slot, "migrating", target.id]);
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
            setup.send(&[owner.address], &migrate);
        }

        if let Some(id) = self.outdated_owner(target, open) {
            setup.send(&[target.address], &argv!["cluster", "setslot", slot, "node", id]);
        }

        // Clear the marks that the listings do not show.
        for node in [owner, target] {
            if !self.has_migration_mark(node, open) {
                setup.send(&[node.address], &argv!["cluster", "setslot", slot, "stable"]);
            }
        }
    }
}
