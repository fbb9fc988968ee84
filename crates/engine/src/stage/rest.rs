//! When a cluster is at rest: nothing was done to it that is still to show.

use std::collections::BTreeSet;

use crate::network::NodeNo;
use crate::stage::Stage;
use crate::world::{BudgetSpent, ProcessStatus, World};
use sim_node::bus::Bus;
use sim_node::config::Config;
use sim_node::wire::flags::Flags;
use sim_store::id::NodeIx;
use sim_store::time::{Millis, Span, Time};

/// How often it is looked at whether a cluster is at rest.
const LOOKS: Span = Span::millis(250);

impl Stage {
    /// Whether all nodes that run serve, know each other and agree, all that do not run have failed for them and own
    /// nothing, no fault is in force, and nothing acts on the cluster. What has been so for the [settling
    /// time](Stage::settling_time) stays so.
    #[must_use]
    pub fn is_at_rest(&self) -> bool {
        self.is_left_alone() && self.world.is_at_rest()
    }

    /// Whether nothing is under way in the cluster that takes longer than its [longest pause](Stage::longest_pause):
    /// nothing acts on it, no fault is in force, and no node that others know is kept out for a while. If such a
    /// cluster tells nothing new for that time, it stays as it is, whether it is well or not. A redis-cli that waits
    /// until nodes have found each other only asks them, and then waits for ever.
    pub fn may_stay_as_it_is(&self) -> bool {
        self.only_tools_act()
            && self.tools.only_await_joins()
            && self.world.is_steady()
            && !self.world.keeps_members_out()
    }

    /// The longest time between two things that a cluster does by itself: until a replica that was not elected tries again
    /// (§8.2.4), or until one goes to another master (§8.7).
    pub fn longest_pause(&self) -> Span {
        self.longest(|config| {
            let timing = config.timing();
            let election =
                timing.election_retry() + timing.election_delay() + timing.election_jitter();
            election.max(timing.migration_patience() + Millis(1_000))
        })
    }

    /// Whether nothing acts on the cluster any more: no client, no tool, and no fault that is still to come.
    #[must_use]
    pub fn is_left_alone(&self) -> bool {
        self.only_tools_act() && !self.tools.are_at_work()
    }

    /// Whether nothing acts on the cluster any more but runs of redis-cli.
    fn only_tools_act(&self) -> bool {
        self.crew.is_idle()
            && self.external.is_empty()
            && self.nothing_waits_for_an_end()
            && self.next_fault().is_none()
    }

    /// The same of a cluster whose clients go on.
    #[must_use]
    pub fn rests_but_for_clients(&self) -> bool {
        self.only_workloads_act() && self.next_fault().is_none() && self.world.is_at_rest()
    }

    /// Lets time pass until the cluster has been at rest for the settling time, but not beyond `limit`. Says
    /// whether it is at rest.
    ///
    /// # Errors
    /// When the world's budget of events is used up.
    pub fn run_until_rest(&mut self, limit: Time) -> Result<bool, BudgetSpent> {
        let mut since = None;
        loop {
            let now = self.now();
            since = if self.is_at_rest() { since.or(Some(now)) } else { None };
            if now >= limit || since.is_some_and(|since| now.since(since) >= self.settling_time()) {
                return Ok(since.is_some());
            }
            // A fault that has yet to come, or a cluster that has yet to settle, is looked at now and then.
            self.run_until(limit.min(now + LOOKS))?;
        }
    }

    /// Two node timeouts, in which every report of a failure expires (§6.4).
    #[must_use]
    pub fn settling_time(&self) -> Span {
        self.longest(|config| config.timing().report_validity())
    }

    /// The longest `cluster-node-timeout` of all nodes that run.
    #[must_use]
    pub fn node_timeout(&self) -> Span {
        self.longest(|config| config.node_timeout)
    }

    /// The longest of a time that each node that runs has.
    fn longest(&self, time: impl Fn(&Config) -> Millis) -> Span {
        let nodes =
            (0..self.world.node_count() as u32).filter_map(|no| self.world.node(NodeNo(no)));
        nodes.map(|node| time(&node.config)).max().unwrap_or(Millis(0)).span()
    }
}

impl World {
    /// Whether no fault is in force, and every process runs or is down.
    fn is_steady(&self) -> bool {
        let mut nodes = (0..self.node_count() as u32).map(NodeNo);
        let is_steady =
            |node| matches!(self.status(node), ProcessStatus::Running | ProcessStatus::Down);
        self.is_undisturbed() && nodes.all(is_steady)
    }

    /// Whether a node that was forgotten may come back later, because another one still knows it (§2.9). It cannot
    /// introduce itself: what it says is ignored.
    pub(super) fn keeps_members_out(&self) -> bool {
        let nodes = || (0..self.node_count() as u32).filter_map(|no| self.node(NodeNo(no)));
        let members = || nodes().filter_map(|node| node.cluster());
        let is_known = |&name: &NodeIx| {
            members().any(|bus| bus.table.find(name).is_some_and(|peer| peer != bus.myself))
        };
        members().flat_map(|bus| bus.blacklist.keys()).any(is_known)
    }

    fn is_at_rest(&self) -> bool {
        if !self.is_steady() {
            return false;
        }
        let nodes = (0..self.node_count() as u32).map(NodeNo);
        let running: Vec<_> = nodes.filter_map(|node| self.node(node)).collect();
        let members: Vec<&Bus> = running.iter().filter_map(|node| node.cluster()).collect();
        let Some(first) = members.first() else { return false };
        let alive: BTreeSet<NodeIx> =
            members.iter().map(|bus| bus.table.node(bus.myself)).collect();
        if running.iter().any(|node| node.replication.lacks_master())
            || !members.iter().all(|bus| is_content(bus, &alive))
        {
            return false;
        }
        let owners = |bus: &Bus| {
            let name = |(first, last, owner)| (first, last, bus.table.node(owner));
            bus.slots.runs().map(name).collect::<Vec<_>>()
        };
        let agreed = owners(first);
        members.iter().all(|bus| owners(bus) == agreed)
    }
}

/// Whether a node serves, and believes of each other one what is so.
fn is_content(bus: &Bus, alive: &BTreeSet<NodeIx>) -> bool {
    let knows = |&peer: &_| {
        let flags = bus.table.flags(peer);
        match alive.contains(&bus.table.node(peer)) {
            true => !flags.is_failing() && (peer == bus.myself || bus.table.link(peer).is_some()),
            false => flags.any(Flags::FAIL) && bus.table.peer(peer).slot_count == 0,
        }
    };
    let known = bus.table.order();
    bus.state_ok
        && !bus.manual_failover.runs()
        && known.len() >= alive.len()
        && known.iter().all(knows)
}
