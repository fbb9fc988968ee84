//! The clusters, settings and actions that only [wide](super::Breadth::Wide) scenarios have.

use crate::model_check::generate::actions::ScriptAction;
use crate::model_check::generate::script::ScriptGenerator;
use crate::model_check::probes::{BLOCKING_COMMAND, cli_step};
use sim_core::{Since, Span};
use sim_scenario::{Directive, Located, ScenarioFile};

/// Node timeouts in milliseconds. The default is the most frequent.
pub(super) const TIMEOUTS: [u64; 20] = [
    1_000, 1_000, 1_000, 1_000, 2_000, 2_000, 2_000, 2_000, 3_000, 3_000, 5_000, 5_000, 15_000,
    15_000, 15_000, 15_000, 15_000, 15_000, 30_000, 60_000,
];

/// The numbers of masters, and of replicas for each, in the occasional large cluster.
pub(super) const LARGE_SHAPES: [(u32, u32); 6] = [(5, 1), (6, 1), (3, 3), (5, 2), (9, 1), (10, 2)];

pub(super) const PASSWORD: &str = "secret";
const ZONES: [&str; 3] = ["a", "b", "c"];

/// Each kind of action with its relative frequency.
pub(super) const ACTIONS: [(ScriptAction, usize); 15] = [
    (ScriptGenerator::overlapped_migration, 16),
    (ScriptGenerator::failover_during_migration, 16),
    (ScriptGenerator::atomic_migration, 8),
    (ScriptGenerator::change_persistence, 6),
    (ScriptGenerator::change_credentials, 3),
    (ScriptGenerator::zone_fault, 5),
    (ScriptGenerator::kill_two_masters, 3),
    (ScriptGenerator::change_topology_with_delay, 10),
    (ScriptGenerator::repeated_failover, 6),
    (ScriptGenerator::block_client, 4),
    (ScriptGenerator::pause_clients, 2),
    (ScriptGenerator::leave_shard, 2),
    (ScriptGenerator::transaction, 2),
    (ScriptGenerator::expire_key, 2),
    (ScriptGenerator::request_slot_map, 4),
];

impl ScriptGenerator {
    /// Sometimes requires a password from clients and replicas.
    pub(super) fn add_password(&mut self, file: &mut ScenarioFile) {
        self.has_password = self.one_in(4);
        if !self.has_password {
            return;
        }
        for name in ["requirepass", "masterauth"] {
            file.config.0.push(Directive::new(name, PASSWORD));
        }
        self.steps.push(format!("export REDISCLI_AUTH={PASSWORD}"));
    }

    /// Sometimes spreads the cluster over three zones, with a latency for each pair.
    pub(super) fn add_zones(&mut self, file: &mut ScenarioFile) {
        let Some(cluster) = &mut file.cluster else { return };
        self.has_zones = self.one_in(3);
        if !self.has_zones {
            return;
        }

        let names = ZONES.map(|zone| Located::new(zone.to_owned()));
        cluster.value.zones = Some(Located::new(names.to_vec()));
        for (index, zone) in ZONES.iter().enumerate() {
            let next = ZONES[(index + 1) % ZONES.len()];
            let latency = self.one_of(&["1ms", "1ms..3ms", "10ms", "30ms..40ms"]);
            self.steps.push(format!("delay zone {zone} <-> zone {next} {latency}"));
        }
    }

    /// Changes a node's persistence at run time, and restarts it before it can be replaced.
    fn change_persistence(&mut self) {
        let node = self.pick_member();
        for _ in 0..=self.rng.below(3) {
            let command = self.one_of(&[
                "config set appendonly yes",
                "config set appendonly yes",
                "config set appendonly no",
                "config set appendfsync always",
                "config set save '1 1'",
                "config rewrite",
                "bgrewriteaof",
                "save",
            ]);
            self.send(node, command);
            // On virtual time, a real child process takes no time.
            self.wait(Span::millis(300));
            let slot = self.pick_slot();
            self.write(slot);
        }

        let time = self.one_of(&[100, 2_500]);
        self.wait(Span::millis(time));
        if !self.killed.contains(&node) {
            let verb = self.one_of(&["kill", "stop", "power-off"]);
            self.steps.push(format!("{verb} {node} for 130ms"));
        }
    }

    /// Makes a replica reconnect with a wrong password, which is usually corrected later.
    fn change_credentials(&mut self) {
        let replica = self.pick_replica();
        self.send(replica, "config set masterauth wrong");
        self.send(replica, "client kill type master");
        let slot = self.pick_slot();
        self.write(slot);
        self.random_wait();
        if !self.one_in(3) {
            let password = if self.has_password { PASSWORD } else { "" };
            self.send(replica, &format!("config set masterauth '{password}'"));
        }
    }

    fn zone_fault(&mut self) {
        if !self.has_zones {
            return self.partition();
        }
        let zone = self.one_of(&ZONES);
        let verb =
            if self.killed.is_empty() { self.one_of(&["kill", "isolate"]) } else { "isolate" };
        self.fault(&format!("{verb} zone {zone}"));
    }

    fn kill_two_masters(&mut self) {
        let other = self.other_shard();
        for node in [self.master(), self.master_of(other)] {
            if !self.killed.contains(&node) {
                self.fault(&format!("kill {node}"));
            }
        }
    }

    /// Changes the topology while one node gets the shard's messages late, or in another order.
    fn change_topology_with_delay(&mut self) {
        self.intercept_shard_messages();
        self.change_topology();
        if self.one_in(2) {
            self.wait(Span::millis(500));
            self.change_topology();
        }
    }

    /// Keeps a node from hearing one or all members of the current shard.
    pub(super) fn intercept_shard_messages(&mut self) {
        let member = self.pick_member();
        let observer = self.other_node(member);
        let fault = match self.rng.below(4) {
            0 if !self.killed.contains(&observer) => format!("pause {observer}"),
            1 => format!("delay {member} -> {observer} 400ms"),
            _ => format!("cut {member} <-> {observer}"),
        };
        self.fault(&fault);
    }

    fn change_topology(&mut self) {
        let actions: [ScriptAction; 6] = [
            ScriptGenerator::failover,
            ScriptGenerator::failover,
            ScriptGenerator::replace_master,
            ScriptGenerator::replicate,
            ScriptGenerator::migration,
            ScriptGenerator::forget,
        ];
        self.one_of(&actions)(self);
    }

    /// Takes the master away until a replica has replaced it, and usually brings it back.
    pub(super) fn replace_master(&mut self) {
        // The driver's queries let a real server save nodes.conf right after a blocked command.
        self.wait(Span::millis(100));
        let master = self.master();
        self.kill(master);
        self.wait(self.timeout.times(2) + Span::secs(2));
        let successor = self.pick_replica();
        self.promote(successor);
        if !self.one_in(3) {
            self.start("start", master);
        }
    }

    /// Starts manual failovers in quick succession, in one shard or in two.
    fn repeated_failover(&mut self) {
        for _ in 0..2 + self.rng.below(2) {
            self.failover();
            if self.one_in(4) {
                self.shard = self.other_shard();
            } else {
                self.wait(Span::millis(700));
            }
        }
    }

    /// Changes the topology while a client is blocked on one of the shard's slots.
    fn block_client(&mut self) {
        let slot = self.pick_slot();
        let seconds = self.timeout.as_millis() / 1_000 + 2;
        let command = format!("{BLOCKING_COMMAND} {}:queue {seconds}", self.slots[slot].tag);
        self.steps.push(format!("in background: {}", cli_step(self.master(), &command)));
        self.wait(Span::millis(200));
        self.change_topology();
        self.steps.push("wait for redis-cli within 10m".to_owned());
    }

    pub(super) fn pause_clients(&mut self) {
        let node = self.pick_member();
        let time = self.one_of(&[700, 3_300]);
        self.send(node, &format!("client pause {time} write"));
    }

    fn leave_shard(&mut self) {
        if self.supports(Since::valkey(9, 0)) && self.one_in(2) {
            let replica = self.pick_replica();
            return self.send(replica, "cluster replicate no one");
        }

        let master = self.master();
        let other = self.other_shard();
        self.send(master, "flushall");
        self.send(master, "cluster flushslots");
        self.send(master, &format!("cluster replicate {{{}.id}}", self.master_of(other)));
    }

    fn expire_key(&mut self) {
        let slot = self.pick_slot();
        self.write(slot);
        let key = self.slots[slot].keys.last().cloned().unwrap_or_default();
        let time = self.one_of(&[400, 2_300, 86_400_000]);
        self.send(self.master(), &format!("pexpire {key} {time}"));
        self.change_topology();
    }

    /// Lets the shard's nodes cache their reply to CLUSTER SLOTS, which a later change must discard.
    fn request_slot_map(&mut self) {
        for node in self.shards[self.shard].clone() {
            self.send(node, "cluster slots | head -1");
        }
    }

    fn transaction(&mut self) {
        let slot = self.pick_slot();
        let node = self.pick_member();
        self.access_slot(slot, node);
    }
}
