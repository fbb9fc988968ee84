//! Slot migrations that overlap a second fault or command.

use crate::generate::pick;
use crate::model_check::generate::actions::Action;
use crate::model_check::generate::script::Script;
use crate::model_check::probes;
use sim_store::rules::Since;
use sim_store::time::Span;

/// The actions that can hit the source's or the target's shard during a migration.
const INTERRUPTIONS: [Action; 14] = [
    Script::failover,
    Script::replace_master,
    Script::interrupt_process,
    Script::restart,
    Script::partition,
    Script::hide_shard,
    Script::hide_shard,
    Script::gain_replica,
    Script::replicate,
    Script::forget,
    Script::bump_epoch,
    Script::config_set,
    Script::save_or_flush,
    Script::pause_clients,
];

#[derive(Debug, Clone, Copy)]
enum Phase {
    Import,
    Export,
    MoveKeys,
    AssignOnTarget,
    AssignOnSource,
}

/// The indices of a slot and of two shards. The shards' masters can change between two phases.
#[derive(Debug, Clone, Copy)]
struct Route {
    slot: usize,
    source: usize,
    target: usize,
}

impl Script {
    pub(super) fn overlapped_migration(&mut self) {
        let interruption = self.one_of(&INTERRUPTIONS);
        self.migrate_with(interruption);
    }

    pub(super) fn failover_during_migration(&mut self) {
        self.migrate_with(|script| {
            if script.one_in(2) {
                script.hide_shard();
            }
            if script.one_in(3) { script.replace_master() } else { script.failover() }
        });
    }

    fn route(&mut self) -> Route {
        // An added shard may own only the first slot, and losing the last slot changes roles.
        let slot = if self.one_in(3) { 0 } else { self.slot() };
        self.shard = self.slots[slot].shard;
        Route { slot, source: self.shard, target: self.other_shard() }
    }

    fn migrate_with(&mut self, interruption: Action) {
        use Phase::{AssignOnSource, AssignOnTarget, Export, Import, MoveKeys};

        let route = self.route();
        let mut phases = vec![Import, Export, MoveKeys];
        phases.extend(self.one_of::<&[Phase]>(&[
            &[AssignOnTarget, AssignOnSource],
            &[AssignOnTarget, AssignOnSource],
            &[AssignOnSource, AssignOnTarget],
            &[AssignOnTarget],
            &[AssignOnSource],
            &[],
        ]));

        let position = self.one_of(&[0, 2, 2, 3, 3, 3, 4]).min(phases.len());
        for &phase in &phases[..position] {
            self.run_phase(route, phase);
        }
        self.interrupt(route, interruption);
        for &phase in &phases[position..] {
            self.run_phase(route, phase);
        }
    }

    fn run_phase(&mut self, route: Route, phase: Phase) {
        let number = self.slots[route.slot].number;
        let source = self.master_of(route.source);
        let target = self.master_of(route.target);
        let setslot = |state, node| format!("cluster setslot {number} {state} {{{node}.id}}");
        match phase {
            Phase::Import => self.send(target, &setslot("importing", source)),
            Phase::Export => self.send(source, &setslot("migrating", target)),
            Phase::MoveKeys => self.send(source, &self.migrate_command(route.slot, target)),
            Phase::AssignOnSource => self.send(source, &setslot("node", target)),
            Phase::AssignOnTarget => {
                self.send(target, &setslot("node", target));
                self.slots[route.slot].shard = route.target;
            }
        }
    }

    /// Runs an action on one of the two shards, and then looks at the slot from both.
    fn interrupt(&mut self, route: Route, interruption: Action) {
        self.shard = self.one_of(&[route.source, route.target]);
        interruption(self);
        let time = self.one_of(&[700, 700, 3_000]);
        self.wait(Span::millis(time));

        for shard in [route.source, route.target] {
            self.shard = shard;
            let node = self.member();
            self.send(node, probes::NODES);
            self.access_slot(route.slot, node);
        }
    }

    /// Starts a slow atomic migration and interrupts it. Older versions migrate key by key instead.
    pub(super) fn atomic_migration(&mut self) {
        if !self.supports(Since::redis(8, 4).and_valkey(9, 0)) {
            return self.overlapped_migration();
        }

        let route = self.route();
        let number = self.slots[route.slot].number;
        let source = self.master_of(route.source);
        let target = self.master_of(route.target);
        self.send(source, "config set rdb-key-save-delay 900000");
        if self.supports(Since::VALKEY) {
            let slots = format!("slotsrange {number} {number}");
            self.send(source, &format!("cluster migrateslots {slots} node {{{target}.id}}"));
        } else {
            self.send(target, &format!("cluster migration import {number} {number}"));
        }
        self.wait(Span::millis(500));
        self.send(source, "config set rdb-key-save-delay 0");
        self.write(route.slot);

        let interruption = self.one_of(&INTERRUPTIONS);
        self.interrupt(route, interruption);
        self.slots[route.slot].shard = route.target;
    }

    /// Moves a replica of another shard to the current one.
    fn gain_replica(&mut self) {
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
