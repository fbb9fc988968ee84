//! Generates failovers, reshards and other administrative commands.

use std::num::NonZeroU32;

use crate::generate::schedule::{ACTION_GAP, ScheduleBuilder};
use crate::generate::{choose, one_in};
use sim_core::Span;
use sim_scenario::argv;
use sim_scenario::step::{CliRunMode, RedisCli};

/// Returns the number of requests that `redis-cli` sends before a reshard opens its first slot: one
/// INFO to the entry node, and two CLUSTER NODES to every node.
pub(crate) fn reshard_setup_requests(nodes: u32) -> u32 {
    1 + 2 * nodes
}

impl ScheduleBuilder<'_> {
    pub(super) fn takeover(&mut self) {
        let replica = self.pick_replica();
        self.emit(self.command(replica, argv!["cluster", "failover", "takeover"]));
    }

    pub(super) fn replicate(&mut self) {
        let replica = self.pick_replica();
        let master = self.pick_other_master();
        self.emit(self.command(replica, argv!["cluster", "replicate", self.nodes.id_of(master)]));
    }

    pub(super) fn manual_failover(&mut self, command: Vec<String>) {
        let replica = self.pick_replica();
        let rival = self
            .concurrent_replicas
            .as_mut()
            .and_then(|rivals| rivals.pick(&self.nodes, self.shard));
        for node in std::iter::once(replica).chain(rival) {
            self.emit(self.command(node, command.clone()));
        }
    }

    pub(super) fn reshard(&mut self) {
        let slots = choose(self.rng, &[1, 5, 20, 100]);
        let to = self.pick_other_master();
        self.emit(self.reshard_from_to(self.shard, to, slots));
        // Allow for a few round trips per slot.
        self.extend_by(Span::secs(2 + u64::from(slots) / 10));
    }

    pub(super) fn reshard_from_to(&self, from: u32, to: u32, slots: u32) -> RedisCli {
        let mut command = argv!["reshard", self.nodes.address(to)];
        let [from, to] = [from, to].map(|node| self.nodes.id_of(node));
        command.extend(argv!["--cluster-from", from, "--cluster-to", to]);
        command.extend(argv!["--cluster-slots", slots, "--cluster-yes"]);
        RedisCli::cluster_manager(command)
    }

    /// Starts a reshard and kills `redis-cli` after a random number of requests. Half of the time,
    /// `--cluster fix` is run afterwards.
    pub(super) fn abort_reshard(&mut self) {
        let target = self.pick_other_master();
        let slots = 1 + self.rng.below(3);

        // Moving a slot takes two SETSLOT requests to open it, one GETKEYSINSLOT, and one SETSLOT
        // NODE per master.
        let move_requests = slots * (3 + self.nodes.masters);
        let setup_requests = reshard_setup_requests(self.nodes.members().len() as u32);
        let completed_requests = setup_requests + self.rng.below(move_requests);

        let mut reshard = self.reshard_from_to(self.shard, target, slots);
        reshard.mode = CliRunMode::Aborted(NonZeroU32::MIN.saturating_add(completed_requests));
        self.emit(reshard);

        if one_in(self.rng, 2) {
            let delay = Span::secs(1) + self.pick_duration();
            let fix = RedisCli::cluster_manager(argv!["fix", self.nodes.address(target)]);
            self.emit_later(delay, fix);
            self.extend_by(delay + Span::secs(2));
        }
    }

    /// Sends CLUSTER SETSLOT NODE in the order that the Redis documentation recommends: the target,
    /// the source, then the other masters.
    pub(super) fn set_slot(&mut self) {
        let from = self.shard;
        let to = self.pick_other_master();
        let slot = self.nodes.slots(from).map_or(0, |(first, _)| first);
        let others = (0..self.nodes.masters).filter(|&other| other != from && other != to);
        for (index, node) in [to, from].into_iter().chain(others).enumerate() {
            let assign = argv!["cluster", "setslot", slot, "node", self.nodes.id_of(to)];
            self.emit_later(ACTION_GAP.times(index as u64), self.command(node, assign));
        }
    }

    /// Kills a node permanently and sends CLUSTER FORGET to all other nodes.
    pub(super) fn forget(&mut self, node: u32) {
        self.kill_permanently(node);

        // If the cluster cannot spare `node`, forget the node that died last instead.
        let Some(last_death) = self.permanent_kills.last() else { return };
        let victim = if self.is_dead(node) { node } else { last_death.node };
        for other in self.nodes.members().into_iter().filter(|&other| other != victim) {
            let forget = argv!["cluster", "forget", self.nodes.id_of(victim)];
            self.emit_later(ACTION_GAP, self.command(other, forget));
        }
    }

    /// Resets a replica and adds it back with CLUSTER MEET.
    pub(super) fn reset(&mut self) {
        let replica = self.pick_replica();
        let master = self.pick_other_master();
        self.emit(self.command(replica, argv!["cluster", "reset", "hard"]));
        self.emit_later(ACTION_GAP, self.meet(replica, master));
        self.joining.insert(replica);
    }
}
