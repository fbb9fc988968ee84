//! Detects quiescence. A cluster is quiescent once the effects of all earlier faults have played
//! out.

use fixedbitset::FixedBitSet;

use crate::network::NodeNo;
use crate::simulation::Simulation;
use crate::world::{BudgetSpent, ProcessStatus, World};
use sim_core::{Millis, NodeIx, Slot, Span, Time, Timing};
use sim_node::config::Config;
use sim_node::{Bus, Flags, Node};

/// The polling interval for quiescence checks.
const POLL_INTERVAL: Span = Span::millis(250);

impl Simulation {
    /// Returns true if the cluster is quiescent.
    ///
    /// This means that no faults or actors are active, the running nodes are healthy and agree on
    /// the slot map, and every stopped node is marked FAIL and owns no slots. Once a cluster has
    /// been quiescent for the [settling time](Simulation::settling_time), it stays quiescent.
    #[must_use]
    pub fn is_quiescent(&self) -> bool {
        self.is_idle() && self.world.is_quiescent(self.ignores_non_members)
    }

    /// Returns true if the preconditions for stability hold. The cluster must then also stay
    /// unchanged for [`Simulation::max_idle_interval`].
    ///
    /// The preconditions are that no faults or actors are active and that no blacklisted node can
    /// rejoin. A cluster that then stays unchanged for the interval will never change again, even
    /// if it is unhealthy. A redis-cli process that is waiting for nodes to join only polls them,
    /// so it does not count as active.
    pub fn may_be_stable(&self) -> bool {
        self.has_only_cli_actors()
            && self.cli.all_waiting_for_join()
            && self.world.is_steady()
            && !self.world.has_blacklisted_members()
    }

    /// Like [`Simulation::may_be_stable`], but for a network in which some paths are cut for good.
    pub fn may_be_stable_despite_cuts(&self) -> bool {
        let paths = self.world.graph();
        self.is_idle()
            && !paths.all_intact()
            && paths.impaired().all(|(.., path)| path.is_closed())
            && self.world.has_only_network_faults()
            && self.world.has_steady_processes()
            && !self.world.has_blacklisted_members()
    }

    /// Returns the longest the cluster can stay idle before it retries an election (§8.2.4) or
    /// migrates a replica (§8.7).
    pub fn max_idle_interval(&self) -> Span {
        self.max_setting(|config| basic_timing(config).max_idle_interval())
    }

    /// Returns true if there are no active clients, running tools or pending faults.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.has_only_cli_actors() && !self.cli.any_running()
    }

    /// Returns true if no actors other than redis-cli are active and no faults are pending.
    fn has_only_cli_actors(&self) -> bool {
        self.workloads.is_idle()
            && self.external.is_empty()
            && self.has_no_exit_actions()
            && self.next_fault().is_none()
    }

    /// Like [`Simulation::is_quiescent`], but ignores running workloads.
    #[must_use]
    pub fn is_quiescent_ignoring_workloads(&self) -> bool {
        self.has_only_workloads()
            && self.next_fault().is_none()
            && self.world.is_quiescent(self.ignores_non_members)
    }

    /// Runs until the cluster has been quiescent for the settling time, or until `limit`. Returns
    /// whether it is quiescent.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    pub fn run_until_quiescent(&mut self, limit: Time) -> Result<bool, BudgetSpent> {
        let mut quiescent_since = None;
        loop {
            let now = self.now();
            if self.is_quiescent() {
                let since = *quiescent_since.get_or_insert(now);
                if now.elapsed_since(since) >= self.settling_time() {
                    return Ok(true);
                }
            } else {
                quiescent_since = None;
            }

            if now >= limit {
                return Ok(quiescent_since.is_some());
            }
            self.run_until(limit.min(now + POLL_INTERVAL))?;
        }
    }

    /// Returns the time it takes for all failure reports to expire, which is twice the node timeout
    /// (§6.4).
    #[must_use]
    pub fn settling_time(&self) -> Span {
        self.max_setting(|config| basic_timing(config).report_validity())
    }

    /// Returns the largest `cluster-node-timeout` among the running nodes.
    #[must_use]
    pub fn node_timeout(&self) -> Span {
        self.max_setting(|config| config.node_timeout)
    }

    /// Returns the largest value of a duration setting among the running nodes.
    fn max_setting(&self, setting: impl Fn(&Config) -> Millis) -> Span {
        let values = self.world.running_nodes().map(|node| setting(&node.config));
        values.max().unwrap_or(Millis(0)).span()
    }
}

/// Returns the delays that follow from the node timeout. [`Config::timing`] also looks up directives
/// by name, which is too slow for a poll.
fn basic_timing(config: &Config) -> Timing {
    Timing::new(config.version, config.node_timeout)
}

impl World {
    /// Returns true if no fault is active and every process is either running or down.
    fn is_steady(&self) -> bool {
        self.has_no_active_faults() && self.has_steady_processes()
    }

    fn has_steady_processes(&self) -> bool {
        let mut nodes = (0..self.node_count() as u32).map(NodeNo);
        nodes.all(|node| matches!(self.status(node), ProcessStatus::Running | ProcessStatus::Down))
    }

    /// Returns true if a blacklisted node is still known to some other node. In that case, gossip
    /// can bring the node back when its ban expires (§2.9). This is the only way for it to rejoin,
    /// because its own pings are ignored.
    pub(super) fn has_blacklisted_members(&self) -> bool {
        self.running_nodes()
            .filter_map(Node::cluster)
            .flat_map(|bus| bus.blacklist.keys())
            .any(|&name| self.is_known_as_peer(name))
    }

    fn is_known_as_peer(&self, name: NodeIx) -> bool {
        let mut members = self.running_nodes().filter_map(Node::cluster);
        members.any(|bus| bus.table.find(name).is_some_and(|peer| peer != bus.myself))
    }

    fn running_nodes(&self) -> impl Iterator<Item = &Node> {
        (0..self.node_count() as u32).filter_map(|number| self.node(NodeNo(number)))
    }

    fn is_quiescent(&self, ignores_non_members: bool) -> bool {
        if !self.is_steady() || self.running_nodes().any(|node| node.replication.lacks_master()) {
            return false;
        }

        let mut members: Vec<&Bus> = self.running_nodes().filter_map(Node::cluster).collect();
        if ignores_non_members {
            members.retain(|bus| !self.is_non_member(bus));
        }
        let Some(first) = members.first() else { return false };
        if !members.iter().all(|bus| bus.state_ok && !bus.manual_failover.in_progress()) {
            return false;
        }

        let mut alive = FixedBitSet::new();
        for bus in &members {
            alive.grow_and_insert(bus.table.node(bus.myself).0 as usize);
        }
        if !members.iter().all(|bus| has_accurate_view(bus, &alive)) {
            return false;
        }

        let expected = Vec::from_iter(slot_map(first));
        members.iter().all(|bus| slot_map(bus).eq(expected.iter().copied()))
    }

    /// Returns true for a node that has no slots, knows no other node, and is known to none.
    fn is_non_member(&self, bus: &Bus) -> bool {
        bus.table.order().len() == 1
            && bus.slots.assigned() == 0
            && !self.is_known_as_peer(bus.table.node(bus.myself))
    }
}

/// Returns true if a node's view of every peer matches reality. `alive` has the running nodes.
fn has_accurate_view(bus: &Bus, alive: &FixedBitSet) -> bool {
    let known = bus.table.order();
    if known.len() < alive.count_ones(..) {
        return false;
    }

    known.iter().all(|&peer| {
        let flags = bus.table.flags(peer);
        if alive.contains(bus.table.node(peer).0 as usize) {
            let is_connected = peer == bus.myself || bus.table.link(peer).is_some();
            is_connected && !flags.is_failing()
        } else {
            flags.any(Flags::FAIL) && bus.table.peer(peer).slot_count == 0
        }
    })
}

/// Returns the first slot, last slot and owner of each range in a node's view.
fn slot_map(bus: &Bus) -> impl Iterator<Item = (Slot, Slot, NodeIx)> {
    bus.slots.ranges().map(|(first, last, owner)| (first, last, bus.table.node(owner)))
}
