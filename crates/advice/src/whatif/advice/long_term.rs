//! Topology or configuration changes that would reduce the impact if the fault happened again.

use std::net::{IpAddr, SocketAddr};

use crate::remedy::Action;
use crate::whatif::advice::immediate::AOF;
use crate::whatif::advice::{Advice, Advisor, actions};
use crate::whatif::names;
use crate::whatif::question::Mitigation;
use sim_core::{NodeId, SLOTS, Slot, majority};
use sim_engine::NodeNo;
use sim_scenario::listing::{ListedNode, ListedRole, NodeFacts, NodeInfo};

/// The delay that lets a change propagate before the fault is injected.
const SETTLE_WAIT: Action = Action::Sleep(10);

impl Advisor<'_> {
    /// Tries rebalancing slots onto the empty masters, since only masters with slots can vote.
    pub(super) fn spread_slots(&self) -> Option<Advice> {
        let mut question = self.question.clone();
        let running = question.cluster.nodes.iter_mut().filter(|node| node.is_up);
        let mut masters: Vec<&mut ListedNode> =
            running.filter(|node| node.master().is_none()).collect();
        let entry_address = masters.iter().find(|node| node.slots().is_some())?.address;
        if masters.iter().all(|node| node.slots().is_some()) {
            return None;
        }

        // Split the slots evenly. `redis-cli --cluster rebalance` would give each master the same
        // number of slots, although in different ranges.
        let count = masters.len();
        for (index, master) in masters.iter_mut().enumerate() {
            let start = usize::from(SLOTS) * index / count;
            let end = usize::from(SLOTS) * (index + 1) / count;
            let slots = (start..end).filter_map(|slot| Slot::new(u16::try_from(slot).ok()?));
            master.role = ListedRole::Master(Box::new(slots.collect()));
        }

        let trial = self.simulate_on(&question, &Mitigation::default())?;
        let entry_node = self.plan().roster.at(entry_address)?;
        self.recovers(&trial).then_some(Advice::SpreadSlots(entry_node))
    }

    /// Tries failing over as few masters as possible in advance, so that the cluster keeps its
    /// quorum during the fault. Does not apply if only one master fails.
    pub(super) fn move_masters(&self, all_masters: usize) -> Option<Advice> {
        let affected =
            self.prediction.affected_masters.iter().map(|&shard| &self.plan().masters[shard]);
        let failed: Vec<_> = affected.filter(|master| self.is_down(master.node)).collect();
        let surviving = all_masters - failed.len();
        let quorum = majority(all_masters);
        if failed.len() <= 1 || surviving >= quorum {
            return None;
        }

        let missing_votes = quorum - surviving;
        let candidates = failed.iter().filter_map(|master| {
            master.replicas.iter().copied().find(|&replica| self.may_take_over(replica))
        });
        let replicas: Vec<NodeNo> = candidates.take(missing_votes).collect();
        if replicas.len() < missing_votes {
            return None;
        }

        let mut in_advance: Vec<Action> =
            replicas.iter().map(|&replica| actions::switch_over(self.plan(), replica)).collect();
        in_advance.push(SETTLE_WAIT);
        let trial = self.simulate(&Mitigation { in_advance, ..Mitigation::default() })?;
        self.is_safe(&trial).then_some(Advice::MoveMasters(replicas))
    }

    /// Tries placing a replica of the master on an unaffected host, either by moving an existing
    /// replica or by adding a new one.
    ///
    /// Returns `None` unless `masters` has exactly one element and the change works in simulation.
    pub(super) fn relocate_replica(&self, masters: &[NodeNo]) -> Option<Advice> {
        let &[master] = masters else { return None };
        let host = self.least_loaded_host()?;
        let shard = self.plan().masters.iter().find(|shard| shard.node == master)?;

        let mut question = self.question.clone();
        let nodes = &mut question.cluster.nodes;
        let new_address = unused_address(nodes, host)?;
        let host_facts = nodes.iter().find(|node| node.address.ip() == host)?.facts.clone();

        let advice = if let Some(&replica) = shard.replicas.first() {
            let old_address = self.plan().roster.address(replica);
            let moved = nodes.iter_mut().find(|node| node.address == old_address)?;
            moved.address = new_address;
            moved.facts.worker = host_facts.worker;
            moved.facts.zone = host_facts.zone;
            if self.prediction.disconnection(replica).is_none() {
                // The master's INFO only has the old address.
                moved.facts.info.get_or_insert_default().is_link_up = Some(true);
            }
            Advice::MoveReplica(replica, host)
        } else {
            let master_address = self.plan().roster.address(master);
            let master_id = nodes.iter().find(|node| node.address == master_address)?.id;
            nodes.push(replica(master_id, new_address)?);
            Advice::AddReplica(master, host)
        };

        let trial = self.simulate_on(&question, &Mitigation::default())?;
        self.is_safe(&trial).then_some(advice)
    }

    /// Returns the unaffected host with the fewest nodes.
    fn least_loaded_host(&self) -> Option<IpAddr> {
        let plan = self.plan();
        let node_ips = plan.roster.all().map(|node| plan.roster.address(node).ip());
        let node_machines: Vec<String> = node_ips.map(|ip| names::machine(plan, ip)).collect();

        let mut unaffected = Vec::new();
        for host in self.question.hosts() {
            let machine = names::machine(plan, host);
            let is_affected =
                self.prediction.down.iter().any(|node| node_machines[node.index()] == machine);
            if !is_affected {
                let load = node_machines.iter().filter(|other| **other == machine).count();
                unaffected.push((host, load));
            }
        }
        unaffected.into_iter().min_by_key(|&(_, load)| load).map(|(host, _)| host)
    }

    /// Tries enabling AOF. Without it, a restarted master can only load its last RDB snapshot.
    pub(super) fn append_only(&self) -> Option<Advice> {
        let before = self.prediction.trial.lost_writes().median();
        let loses_keys = !self.prediction.trial.shards_losing_keys().is_empty();
        let loses_writes_without_partition =
            before > 0 && self.prediction.assumed_partition_time.is_none();
        if !loses_keys && !loses_writes_without_partition {
            return None;
        }

        let trial = self
            .simulate(&Mitigation { overrides: vec![AOF.to_owned()], ..Mitigation::default() })?;
        let lost = trial.lost_writes();
        let is_better =
            trial.shards_losing_keys().is_empty() && (loses_keys || lost.median() * 2 < before);
        (trial.always_recovered() && is_better).then_some(Advice::AppendOnly { lost })
    }

    /// Tries `min-replicas-to-write`, which makes an isolated master reject writes.
    pub(super) fn min_replicas(&self) -> Option<Advice> {
        let before = self.prediction.trial.lost_writes().median();
        if before == 0 {
            return None;
        }
        let set = ["config.min-replicas-to-write=1", "config.min-replicas-max-lag=2"];
        let overrides = set.map(str::to_owned).into();
        let trial = self.simulate(&Mitigation { overrides, ..Mitigation::default() })?;
        let lost = trial.lost_writes();
        (self.is_safe(&trial) && lost.median() * 2 < before).then_some(Advice::MinReplicas { lost })
    }
}

fn unused_address(nodes: &[ListedNode], host: IpAddr) -> Option<SocketAddr> {
    const DEFAULT_PORT: u16 = 6379;
    (DEFAULT_PORT..)
        .map(|port| SocketAddr::new(host, port))
        .find(|&address| nodes.iter().all(|node| node.address != address))
}

/// Creates the listing entry for a new replica of `master`.
fn replica(master: NodeId, address: SocketAddr) -> Option<ListedNode> {
    let info = NodeInfo { is_link_up: Some(true), ..NodeInfo::default() };
    Some(ListedNode {
        id: "f".repeat(40).parse().ok()?,
        address,
        host_name: None,
        role: ListedRole::ReplicaOf(master),
        config_epoch: 0,
        is_up: true,
        nofailover: false,
        span: 0..0,
        facts: NodeFacts { info: Some(info), ..NodeFacts::default() },
    })
}
