//! Generates steps that add and remove cluster nodes.

use crate::generate::choose;
use crate::generate::schedule::ScheduleBuilder;
use sim_core::Span;
use sim_scenario::argv;
use sim_scenario::step::{ProcessAction, RedisCli};

/// An upper bound on the time until a new server accepts connections.
const STARTUP_TIME: Span = Span::millis(100);
/// The time allowed for `add-node` to finish and for all nodes to learn about the new node.
const JOIN_TIME: Span = Span::secs(2);
/// The timeout for `del-node`, which sends several requests to every node.
const DEL_NODE_TIME: Span = Span::secs(4);

impl ScheduleBuilder<'_> {
    /// Adds a replica to the original master of the current shard.
    pub(super) fn add_replica(&mut self) {
        self.add_node(argv![
            "--cluster-slave",
            "--cluster-master-id",
            self.nodes.id_of(self.shard)
        ]);
    }

    /// Adds a master and, once it has joined, moves some of the current shard's slots to it.
    pub(super) fn add_master(&mut self) {
        let Some(node) = self.add_node(Vec::new()) else { return };

        let slots = choose(self.rng, &[1, 5, 20]);
        let reshard_delay = JOIN_TIME + self.pick_duration();
        self.nodes.assign_slots(node, slots);
        self.emit_later(reshard_delay, self.reshard_from_to(self.shard, node, slots));
        self.start_maintenance(reshard_delay + JOIN_TIME);
    }

    fn add_node(&mut self, options: Vec<String>) -> Option<u32> {
        if self.in_maintenance() {
            return None;
        }
        let node = self.nodes.add(self.shard)?;
        let entry_node = self.pick_other_master();
        self.emit(self.process_step(ProcessAction::Start, node));
        let add = argv!["add-node", self.nodes.address(node), self.nodes.address(entry_node)];
        self.emit_later(STARTUP_TIME, RedisCli::cluster_manager([add, options].concat()));
        self.start_maintenance(STARTUP_TIME + JOIN_TIME);
        self.joining.insert(node);
        Some(node)
    }

    /// Sends CLUSTER MEET to each joining node once all faults are over, as an operator would after a
    /// failed join. A node that stays outside the cluster would break a promise about all nodes.
    pub(super) fn retry_joins(&mut self, node_timeout: Span) {
        let joining = std::mem::take(&mut self.joining);
        let Some(member) = (0..self.nodes.count()).find(|node| !joining.contains(node)) else {
            return;
        };

        // A node may still be restarting, or waiting for its first handshake to time out.
        self.now = self.end + node_timeout + JOIN_TIME;
        for node in joining {
            self.emit(self.meet(node, member));
        }
    }

    /// Removes a replica, or a master that was added earlier. A master's slots are moved back
    /// first. The last live node of a shard is never removed.
    pub(super) fn remove_node(&mut self) {
        if self.in_maintenance() {
            return;
        }
        // A shard has the same index as its original master.
        let master = self.shard;
        let node = self.pick_replica();
        if node == master || self.live_member_except(self.shard, node).is_none() {
            return;
        }

        let slots = self.nodes.assigned_slots(node);
        let mut delay = Span::ZERO;
        if slots > 0 {
            self.emit(self.reshard_from_to(node, master, slots));
            delay = JOIN_TIME + self.pick_duration();
        }

        let entry_node = self.pick_other_master();
        let remove = argv!["del-node", self.nodes.address(entry_node), self.nodes.id_of(node)];
        self.emit_later(delay, RedisCli::cluster_manager(remove));
        self.start_maintenance(delay + DEL_NODE_TIME);
        self.nodes.remove(node);
    }
}
