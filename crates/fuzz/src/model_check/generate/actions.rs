//! The faults and admin commands of a sequential script.

use crate::model_check::generate::SETTINGS;
use crate::model_check::generate::script::ScriptGenerator;
use crate::model_check::probes;
use sim_core::{Span, Version};
use sim_node::config::Config;

pub(super) type ScriptAction = fn(&mut ScriptGenerator);

/// Each kind of action with its relative frequency.
pub(super) const ACTIONS: [(ScriptAction, usize); 19] = [
    (ScriptGenerator::interrupt_process, 8),
    (ScriptGenerator::kill_permanently, 2),
    (ScriptGenerator::restart, 3),
    (ScriptGenerator::shutdown, 2),
    (ScriptGenerator::partition, 5),
    (ScriptGenerator::impair_path, 4),
    (ScriptGenerator::failover, 8),
    (ScriptGenerator::replicate, 4),
    (ScriptGenerator::forget, 3),
    (ScriptGenerator::meet, 1),
    (ScriptGenerator::reset, 3),
    (ScriptGenerator::bump_epoch, 2),
    (ScriptGenerator::config_set, 3),
    (ScriptGenerator::save_or_flush, 1),
    (ScriptGenerator::inspect, 2),
    (ScriptGenerator::migration, 7),
    (ScriptGenerator::stray_setslot, 3),
    (ScriptGenerator::add_or_delete_slot, 3),
    (ScriptGenerator::access_data, 3),
];

impl ScriptGenerator {
    pub(super) fn interrupt_process(&mut self) {
        let node = self.pick_member();
        let verb = self.one_of(&["kill", "kill", "stop", "pause", "pause", "power-off"]);
        if self.killed.contains(&node) {
            return self.start("start", node);
        }
        let duration = self.fault(&format!("{verb} {node}"));
        if duration > self.timeout.times(2) {
            self.await_failover(node);
        }
    }

    fn kill_permanently(&mut self) {
        let node = self.pick_member();
        self.kill(node);
        self.await_failover(node);
    }

    pub(super) fn kill(&mut self, node: u16) {
        if self.killed.insert(node) {
            self.steps.push(format!("kill {node}"));
        }
    }

    /// Adds a `start` or `restart` step.
    pub(super) fn start(&mut self, verb: &str, node: u16) {
        self.killed.remove(&node);
        self.steps.push(format!("{verb} {node}"));
    }

    /// Usually waits until a replica has replaced `node`, if that node is a master.
    fn await_failover(&mut self, node: u16) {
        if node == self.master() && !self.one_in(3) {
            self.wait(self.timeout.times(2) + Span::secs(1));
            let successor = self.pick_replica();
            self.promote(successor);
        }
    }

    pub(super) fn restart(&mut self) {
        let node = self.pick_member();
        // On virtual time, a real server would be back before any peer has been refused.
        if self.is_wide && !self.killed.contains(&node) {
            self.steps.push(format!("stop {node}"));
            self.wait(Span::millis(130));
        }
        self.start("restart", node);
    }

    fn shutdown(&mut self) {
        let node = self.pick_member();
        let option = self.one_of(&["", " save", " nosave", " now", " failover"]);
        self.send(node, &format!("shutdown{option}"));
        self.wait(Span::millis(200));
        self.random_wait();
        self.start("start", node);
    }

    pub(super) fn partition(&mut self) {
        let node = self.pick_member();
        let is_alone = self.one_in(2);
        let all_nodes = self.nodes();
        let mut group = Vec::new();
        for &other in &all_nodes {
            if other == node || (!is_alone && self.one_in(3)) {
                group.push(other);
            }
        }

        // The other side of the partition must not be empty.
        if group.len() == all_nodes.len() {
            group = vec![node];
        }
        let group: Vec<String> = group.iter().map(u16::to_string).collect();
        self.fault(&format!("partition {} | rest", group.join(" ")));
    }

    fn impair_path(&mut self) {
        let node = self.pick_member();
        let other = if self.one_in(2) { self.pick_replica() } else { node };
        let other = if other == node { self.other_node(node) } else { other };
        let fault = match self.rng.below(5) {
            0 => format!("cut {node} <-> {other}"),
            1 => format!("cut {node} -> {other}"),
            2 => format!("cut {other} -> {node}"),
            3 => format!("delay {node} -> {other} {}ms", self.one_of(&[50, 200, 800])),
            _ => format!("drop 20% {node} -> {other}"),
        };
        self.fault(&fault);
    }

    pub(super) fn failover(&mut self) {
        let node = if self.one_in(10) { self.master() } else { self.pick_replica() };
        let option = self.one_of(&["", "", " force", " takeover"]);
        self.send(node, &format!("cluster failover{option}"));
        self.promote(node);
    }

    pub(super) fn replicate(&mut self) {
        let node = if self.one_in(5) { self.master() } else { self.pick_replica() };
        let shard = if self.one_in(5) { self.shard } else { self.other_shard() };
        let master = if self.one_in(8) { self.any_node() } else { self.shards[shard][0] };
        self.send(node, &format!("cluster replicate {{{master}.id}}"));
        if node != self.master() && master == self.shards[shard][0] {
            self.shards[self.shard].retain(|&member| member != node);
            self.shards[shard].push(node);
        }
    }

    pub(super) fn forget(&mut self) {
        let node = self.pick_member();
        if self.one_in(3) {
            self.kill(node);
            self.random_wait();
        }
        let mut others = self.nodes();
        others.retain(|&other| other != node);
        if self.one_in(2) {
            others = vec![self.any_node()];
        }
        for other in others {
            self.send(other, &format!("cluster forget {{{node}.id}}"));
        }
        // Sometimes outlast the ban of 60 seconds.
        if self.one_in(8) {
            self.remaining_fault_time = self.remaining_fault_time.max(Span::secs(60));
        }
    }

    fn meet(&mut self) {
        let node = self.pick_member();
        self.meet_from(node);
    }

    fn meet_from(&mut self, node: u16) {
        let other = self.other_node(node);
        let (from, to) = if self.one_in(2) { (node, other) } else { (other, node) };
        self.send(from, &format!("cluster meet 127.0.0.1 {to}"));
    }

    fn reset(&mut self) {
        let node = self.pick_member();
        // A master with keys refuses the command.
        if node == self.master() && !self.one_in(4) {
            self.send(node, "flushall");
        }
        let mode = self.one_of(&["soft", "hard"]);
        self.send(node, &format!("cluster reset {mode}"));
        if !self.one_in(3) {
            self.random_wait();
            self.meet_from(node);
        }
    }

    pub(super) fn bump_epoch(&mut self) {
        let node = self.pick_member();
        self.send(node, "cluster bumpepoch");
    }

    pub(super) fn config_set(&mut self) {
        let node = self.pick_member();
        let (name, values) = self.one_of(&SETTINGS);
        let mut values = values.to_vec();
        values.dedup();
        let value = self.one_of(&values);
        let config = Config::for_version(Version::named(self.version).unwrap_or_default());
        if config.get(name).is_none() || self.one_in(6) {
            let timeout = self.timeout.as_millis() * self.one_of(&[1, 4]) / 2;
            self.send(node, &format!("config set cluster-node-timeout {timeout}"));
        } else {
            self.send(node, &format!("config set {name} '{value}'"));
        }
    }

    pub(super) fn save_or_flush(&mut self) {
        let node = self.pick_member();
        let command = self.one_of(&["save", "bgsave", "flushall"]);
        self.send(node, command);
    }

    /// Reads a node's state in the middle of the script, which also compares timing.
    fn inspect(&mut self) {
        let node = if self.one_in(2) { self.pick_member() } else { self.any_node() };
        let command = self.one_of(&[
            probes::NODES_COMMAND,
            probes::NODES_COMMAND,
            probes::REPLICATION_INFO_COMMAND,
        ]);
        self.send(node, command);
    }
}
