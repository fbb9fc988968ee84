//! Nodes that an administrator adds to the cluster, and removes from it.

use crate::fuzz::draw::lines::PlanWriter;
use crate::fuzz::draw::pick;
use sim_scenario::argv;
use sim_scenario::step::{ProcessAction, RedisCli};
use sim_store::time::Span;

/// How long a server takes until it accepts clients, at most.
const STARTED: Span = Span::millis(100);
/// How long redis-cli and the nodes take until all know a new one.
const JOINED: Span = Span::secs(2);
/// How long redis-cli takes to make all nodes forget one: it asks each of them several things.
const FORGOTTEN: Span = Span::secs(4);

impl PlanWriter<'_> {
    /// A new node that replicates the first master of the shard.
    pub(super) fn add_replica(&mut self) {
        self.add_node(argv!["--cluster-slave", "--cluster-master-id", self.cast.id_of(self.shard)]);
    }

    /// A new master that gets some slots of the shard as soon as all nodes know it.
    pub(super) fn add_master(&mut self) {
        let Some(node) = self.add_node(Vec::new()) else { return };
        let slots = [1, 5, 20][pick(self.draws, 3)];
        let known = JOINED + self.duration();
        self.cast.give_slots(node, slots);
        self.emit_later(known, self.reshard_from_to(self.shard, node, slots));
        self.maintain(known + JOINED);
    }

    fn add_node(&mut self, options: Vec<String>) -> Option<u32> {
        if self.is_maintained() {
            return None;
        }
        let node = self.cast.add(self.shard)?;
        let known = self.other_master();
        self.emit(self.process(ProcessAction::Start, node));
        let add = argv!["add-node", self.cast.address(node), self.cast.address(known)];
        self.emit_later(STARTED, RedisCli::cluster_manager([add, options].concat()));
        self.maintain(STARTED + JOINED);
        Some(node)
    }

    /// A replica, or an added master, which has to give its slots back first. The shard keeps another node.
    pub(super) fn remove_node(&mut self) {
        if self.is_maintained() {
            return;
        }
        let node = self.replica();
        let is_left = |&other: &u32| other != node && !self.is_dead(other);
        if node == self.shard || !self.cast.shard(self.shard).iter().any(is_left) {
            return;
        }
        let slots = self.cast.given_slots(node);
        let mut later = Span::ZERO;
        if slots > 0 {
            self.emit(self.reshard_from_to(node, self.shard, slots));
            later = JOINED + self.duration();
        }
        let known = self.other_master();
        let remove = argv!["del-node", self.cast.address(known), self.cast.id_of(node)];
        self.emit_later(later, RedisCli::cluster_manager(remove));
        self.maintain(later + FORGOTTEN);
        self.cast.remove(node);
    }
}
