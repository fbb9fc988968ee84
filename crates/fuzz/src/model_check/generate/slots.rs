//! The slot operations, writes and reads of a sequential script.

use crate::generate::pick;
use crate::model_check::generate::script::ScriptGenerator;
use crate::model_check::generate::wide::PASSWORD;

/// How a generated slot migration is carried out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MigrationVariant {
    Complete,
    Faulty,
}

impl ScriptGenerator {
    pub(super) fn migration(&mut self) {
        let slot = self.pick_slot();
        self.shard = self.slots[slot].shard;
        let target = self.other_shard();
        let migration =
            if self.one_in(3) { MigrationVariant::Complete } else { MigrationVariant::Faulty };
        self.migrate_slot(slot, target, migration);
        if self.one_in(2) {
            self.shard = target;
        }
    }

    /// Moves a slot with the commands that redis-cli uses. A faulty migration omits one of them or
    /// stops early.
    pub(super) fn migrate_slot(
        &mut self,
        slot_index: usize,
        target_shard: usize,
        migration: MigrationVariant,
    ) {
        let number = self.slots[slot_index].number;
        let source = self.master_of(self.slots[slot_index].shard);
        let target = self.master_of(target_shard);

        let setslot = |state, node| format!("cluster setslot {number} {state} {{{node}.id}}");
        let mut commands =
            vec![(target, setslot("importing", source)), (source, setslot("migrating", target))];
        if !self.slots[slot_index].keys.is_empty() {
            commands.push((source, self.migrate_command(slot_index, target)));
        }
        let assignment = (target, setslot("node", target));
        commands.extend([assignment.clone(), (source, setslot("node", target))]);
        if migration == MigrationVariant::Faulty {
            let index = pick(&mut self.rng, commands.len());
            if self.one_in(2) {
                commands.truncate(index.max(1));
            } else {
                commands.remove(index);
            }
        }

        // The slot counts as moved if the target is still going to claim it.
        if commands.contains(&assignment) {
            self.slots[slot_index].shard = target_shard;
        }
        for (node, command) in commands {
            self.send(node, &command);
        }
    }

    /// Returns the MIGRATE command for all keys of a slot.
    pub(super) fn migrate_command(&self, slot: usize, target: u16) -> String {
        let keys = self.slots[slot].keys.join(" ");
        let auth = if self.has_password { format!(" auth {PASSWORD}") } else { String::new() };
        format!("migrate 127.0.0.1 {target} '' 0 1000{auth} keys {keys}")
    }

    /// Sends a SETSLOT that is not part of a migration.
    pub(super) fn stray_setslot(&mut self) {
        let slot = self.pick_slot();
        let shard = self.other_shard();
        let other = if self.one_in(6) { self.any_node() } else { self.master_of(shard) };
        let node = if self.one_in(3) { other } else { self.pick_member() };
        let named = if self.one_in(4) { self.master() } else { other };
        let state = match self.one_of(&["stable", "node", "node", "importing", "migrating"]) {
            "stable" => "stable".to_owned(),
            state => format!("{state} {{{named}.id}}"),
        };
        self.send(node, &format!("cluster setslot {} {state}", self.slots[slot].number));
    }

    /// Sends CLUSTER DELSLOTS for one slot to some nodes, and then usually CLUSTER ADDSLOTS to one.
    pub(super) fn add_or_delete_slot(&mut self) {
        let slot_index = self.pick_slot();
        let shard = self.other_shard();
        let number = self.slots[slot_index].number;
        let other_master = self.master_of(shard);

        let deleting_nodes = match self.rng.below(4) {
            0 => vec![self.pick_member()],
            1 => vec![other_master],
            2 => vec![self.master(), other_master],
            _ => self.nodes(),
        };
        for node in deleting_nodes {
            self.send(node, &format!("cluster delslots {number}"));
        }
        if !self.one_in(3) {
            self.random_wait();
            let node = if self.one_in(3) { self.pick_member() } else { other_master };
            self.send(node, &format!("cluster addslots {number}"));
        }
    }

    pub(super) fn access_data(&mut self) {
        let slot = self.pick_slot();
        let keys = &self.slots[slot].keys;
        let key = keys[pick(&mut self.rng, keys.len())].clone();
        let missing = format!("{}:none", self.slots[slot].tag);
        let node = if self.one_in(4) { self.any_node() } else { self.pick_member() };
        match self.rng.below(10) {
            0..=3 => self.write(slot),
            4 => self.send(node, &format!("get {key}")),
            5 => self.send(node, &format!("mget {key} {missing}")),
            6 => self.send(node, &format!("del {key}")),
            7 => self.session(node, &["readonly", &format!("get {key}")]),
            8 => self.session(node, &["asking", &format!("append {key} +")]),
            _ => self.session(node, &[&format!("append {key} +"), "wait 1 500"]),
        }
    }
}
