//! Slot migrations that overlap a second fault or command.

use crate::generate::pick;
use crate::model_check::generate::actions::ScriptAction;
use crate::model_check::generate::script::ScriptGenerator;
use crate::model_check::probes;
use sim_core::{Since, Span};

/// The actions that can hit the source's or the target's shard during a migration.
const INTERRUPTIONS: [ScriptAction; 14] = [
    ScriptGenerator::failover,
    ScriptGenerator::replace_master,
    ScriptGenerator::interrupt_process,
    ScriptGenerator::restart,
    ScriptGenerator::partition,
    ScriptGenerator::intercept_shard_messages,
    ScriptGenerator::intercept_shard_messages,
    ScriptGenerator::move_replica_to_shard,
    ScriptGenerator::replicate,
    ScriptGenerator::forget,
    ScriptGenerator::bump_epoch,
    ScriptGenerator::config_set,
    ScriptGenerator::save_or_flush,
    ScriptGenerator::pause_clients,
];

#[derive(Debug, Clone, Copy)]
enum SlotMigrationPhase {
    SetImporting,
    SetMigrating,
    MoveKeys,
    AssignOnTarget,
    AssignOnSource,
}

/// The indices of a slot and of two shards. The shards' masters can change between two phases.
#[derive(Debug, Clone, Copy)]
struct SlotMovePlan {
    slot: usize,
    source: usize,
    target: usize,
}

impl ScriptGenerator {
    pub(super) fn overlapped_migration(&mut self) {
        let interruption = self.one_of(&INTERRUPTIONS);
        self.migrate_with_interruption(interruption);
    }

    pub(super) fn failover_during_migration(&mut self) {
        self.migrate_with_interruption(|script| {
            if script.one_in(2) {
                script.intercept_shard_messages();
            }
            if script.one_in(3) { script.replace_master() } else { script.failover() }
        });
    }

    fn pick_slot_move(&mut self) -> SlotMovePlan {
        // An added shard may own only the first slot, and losing the last slot changes roles.
        let slot = if self.one_in(3) { 0 } else { self.pick_slot() };
        self.shard = self.slots[slot].shard;
        SlotMovePlan { slot, source: self.shard, target: self.other_shard() }
    }

    fn migrate_with_interruption(&mut self, interruption: ScriptAction) {
        use SlotMigrationPhase::{
            AssignOnSource, AssignOnTarget, MoveKeys, SetImporting, SetMigrating,
        };

        let plan = self.pick_slot_move();
        let mut phases = vec![SetImporting, SetMigrating, MoveKeys];
        phases.extend(self.one_of::<&[SlotMigrationPhase]>(&[
            &[AssignOnTarget, AssignOnSource],
            &[AssignOnTarget, AssignOnSource],
            &[AssignOnSource, AssignOnTarget],
            &[AssignOnTarget],
            &[AssignOnSource],
            &[],
        ]));

        let position = self.one_of(&[0, 2, 2, 3, 3, 3, 4]).min(phases.len());
        for &phase in &phases[..position] {
            self.run_phase(plan, phase);
        }
        self.interrupt(plan, interruption);
        for &phase in &phases[position..] {
            self.run_phase(plan, phase);
        }
    }

    fn run_phase(&mut self, plan: SlotMovePlan, phase: SlotMigrationPhase) {
        let number = self.slots[plan.slot].number;
        let source = self.master_of(plan.source);
        let target = self.master_of(plan.target);
        let setslot = |state, node| format!("cluster setslot {number} {state} {{{node}.id}}");
        match phase {
            SlotMigrationPhase::SetImporting => self.send(target, &setslot("importing", source)),
            SlotMigrationPhase::SetMigrating => self.send(source, &setslot("migrating", target)),
            SlotMigrationPhase::MoveKeys => {
                self.send(source, &self.migrate_command(plan.slot, target))
            }
            SlotMigrationPhase::AssignOnSource => self.send(source, &setslot("node", target)),
            SlotMigrationPhase::AssignOnTarget => {
                self.send(target, &setslot("node", target));
                self.slots[plan.slot].shard = plan.target;
            }
        }
    }

    /// Runs an action on one of the two shards, and then looks at the slot from both.
    fn interrupt(&mut self, plan: SlotMovePlan, interruption: ScriptAction) {
        self.shard = self.one_of(&[plan.source, plan.target]);
        interruption(self);
        let time = self.one_of(&[700, 700, 3_000]);
        self.wait(Span::millis(time));

        for shard in [plan.source, plan.target] {
            self.shard = shard;
            let node = self.pick_member();
            self.send(node, probes::NODES_COMMAND);
            self.access_slot(plan.slot, node);
        }
    }

    /// Starts a slow atomic migration and interrupts it. Older versions migrate key by key instead.
    pub(super) fn atomic_migration(&mut self) {
        if !self.supports(Since::redis(8, 4).and_valkey(9, 0)) {
            return self.overlapped_migration();
        }

        let plan = self.pick_slot_move();
        let number = self.slots[plan.slot].number;
        let source = self.master_of(plan.source);
        let target = self.master_of(plan.target);
        self.send(source, "config set rdb-key-save-delay 900000");
        if self.supports(Since::VALKEY) {
            let slots = format!("slotsrange {number} {number}");
            self.send(source, &format!("cluster migrateslots {slots} node {{{target}.id}}"));
        } else {
            self.send(target, &format!("cluster migration import {number} {number}"));
        }
        self.wait(Span::millis(500));
        self.send(source, "config set rdb-key-save-delay 0");
        self.write(plan.slot);

        let interruption = self.one_of(&INTERRUPTIONS);
        self.interrupt(plan, interruption);
        self.slots[plan.slot].shard = plan.target;
    }

    /// Moves a replica of another shard to the current one.
    fn move_replica_to_shard(&mut self) {
        let other = self.other_shard();
        let [_, .., replica] = self.shards[other][..] else { return };
        self.send(replica, &format!("cluster replicate {{{}.id}}", self.master()));
        self.shards[other].pop();
        self.shards[self.shard].push(replica);
    }

    /// Sends commands whose routing depends on the state of the slot and on the node's role.
    pub(super) fn access_slot(&mut self, slot: usize, node: u16) {
        let keys = &self.slots[slot].keys;
        let key = &keys[pick(&mut self.rng, keys.len())];
        let missing = format!("{}:none", self.slots[slot].tag);
        let get = format!("get {key}");
        let get_missing = format!("get {missing}");
        let get_both = format!("mget {key} {missing}");

        let mode = self.one_of(&["readonly", "readonly", "readwrite"]);
        let mut commands = vec![mode, &get, &get_both, "asking", &get_both];
        if self.one_in(2) {
            commands.extend(["asking", "multi", &get, &get_missing, "exec"]);
        }
        self.session(node, &commands);
    }
}
