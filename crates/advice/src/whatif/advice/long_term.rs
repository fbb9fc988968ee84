//! Topology or configuration changes that would reduce the impact if the fault happened again.

use std::net::{IpAddr, SocketAddr};

use crate::remedy::Action;
use crate::whatif::advice::immediate::AOF;
use crate::whatif::advice::{Advice, Advisor, actions};
use crate::whatif::names;
use crate::whatif::question::Mitigation;
use sim_engine::network::NodeNo;
use sim_scenario::listing::{ListedNode, ListedRole};
use sim_store::id::NodeId;
use sim_store::rules::majority;
use sim_store::slot::{SLOTS, Slot};

/// The delay that lets a change propagate before the fault is injected.
const SETTLE_WAIT: Action = Action::Sleep(10);

impl Advisor<'_> {
    /// Tries rebalancing slots onto the empty masters, since only masters with slots can vote.
    pub(super) fn spread_slots(&self) -> Option<Advice> {
        let mut question = self.question.clone();
        let masters = question.cluster.nodes.iter_mut().filter(|node| node.is_up);
        let mut masters: Vec<&mut ListedNode> =
            masters.filter(|it| it.master().is_none()).collect();
        let entry_node = masters.iter().find(|node| node.slots().is_some())?.address;
        masters.iter().find(|node| node.slots().is_none())?;
        // Split the slots evenly. `redis-cli --cluster rebalance` would give each master the same
        // number of slots, although in different ranges.
        let (count, all) = (masters.len(), usize::from(SLOTS));
        for (number, master) in masters.iter_mut().enumerate() {
            let range = all * number / count..all * (number + 1) / count;
            let slots = range.filter_map(|slot| Slot::new(u16::try_from(slot).ok()?));
            master.role = ListedRole::Master(Box::new(slots.collect()));
        }
        let trial = self.attempt_on(&question, &Mitigation::default())?;
        let entry_node = self.plan().roster.at(entry_node)?;
        trial.always_recovered().then_some(Advice::SpreadSlots(entry_node))
    }

    /// Tries failing over as few masters as possible in advance, so that the cluster keeps its
    /// quorum during the fault. Does not apply if only one master fails.
    pub(super) fn move_masters(&self, of: usize) -> Option<Advice> {
        let hit = self.answer.hit.iter().map(|&shard| &self.plan().masters[shard]);
        let dead = hit.clone().filter(|master| self.is_down(master.node)).count();
        let too_many = majority(of).checked_sub(of - dead).filter(|_| dead > 1)?;
        let candidates = hit.filter(|master| self.is_down(master.node)).filter_map(|master| {
            master.replicas.iter().copied().find(|&replica| self.may_take_over(replica))
        });
        let replicas: Vec<NodeNo> = candidates.take(too_many).collect();
        if replicas.len() < too_many || replicas.is_empty() {
            return None;
        }
        let command = |&node: &NodeNo| actions::switch_over(self.plan(), node);
        let before = replicas.iter().map(command).chain([SETTLE_WAIT]).collect();
        let trial = self.attempt(&Mitigation { before, ..Mitigation::default() })?;
        self.is_safe(&trial).then_some(Advice::MoveMasters(replicas))
    }

    /// Tries placing a replica of the master on an unaffected host, either by moving an existing
    /// replica or by adding a new one.
    pub(super) fn relocate_replica(&self, masters: &[NodeNo]) -> Option<Advice> {
        let &[master] = masters else { return None };
        let host = self.least_loaded_host()?;
        let shard = self.plan().masters.iter().find(|shard| shard.node == master)?;
        let mut question = self.question.clone();
        let nodes = &mut question.cluster.nodes;
        let port = (6_379..).find(|&port| {
            let address = SocketAddr::new(host, port);
            nodes.iter().all(|node| node.address != address)
        })?;
        let place = nodes.iter().find(|node| node.address.ip() == host)?.facts.clone();
        let advice = match shard.replicas.first() {
            Some(&replica) => {
                let address = self.plan().roster.address(replica);
                let moved = nodes.iter_mut().find(|node| node.address == address)?;
                moved.address = SocketAddr::new(host, port);
                (moved.facts.worker, moved.facts.zone) = (place.worker, place.zone);
                Advice::MoveReplica(replica, host)
            }
            None => {
                let address = self.plan().roster.address(master);
                let master_id = nodes.iter().find(|node| node.address == address)?.id;
                nodes.push(replica(master_id, SocketAddr::new(host, port))?);
                Advice::AddReplica(master, host)
            }
        };
        let trial = self.attempt_on(&question, &Mitigation::default())?;
        self.is_safe(&trial).then_some(advice)
    }

    /// Returns the unaffected host with the fewest nodes.
    fn least_loaded_host(&self) -> Option<IpAddr> {
        let machine = |ip: IpAddr| names::machine(self.plan(), ip);
        let of_node = |node| machine(self.plan().roster.address(node).ip());
        let machines: Vec<String> = self.plan().roster.all().map(of_node).collect();
        let is_hit = |name: &str| self.answer.down.iter().any(|it| machines[it.index()] == name);
        let hosts = self.question.hosts().into_iter().map(|ip| (machine(ip), ip));
        let load = |name: &String| machines.iter().filter(|other| *other == name).count();
        hosts.filter(|it| !is_hit(&it.0)).min_by_key(|it| load(&it.0)).map(|it| it.1)
    }

    /// Tries enabling AOF. Without it, a restarted master can only load its last RDB snapshot.
    pub(super) fn append_only(&self) -> Option<Advice> {
        let before = self.answer.trial.lost().median();
        let loses_keys = !self.answer.trial.shards_losing_keys().is_empty();
        if (before == 0 || self.answer.cut.is_some()) && !loses_keys {
            return None;
        }
        let trial =
            self.attempt(&Mitigation { set: vec![AOF.to_owned()], ..Mitigation::default() })?;
        let lost = trial.lost();
        let is_better =
            trial.shards_losing_keys().is_empty() && (loses_keys || lost.median() * 2 < before);
        (trial.always_recovered() && is_better).then_some(Advice::AppendOnly { lost })
    }

    /// Tries `min-replicas-to-write`, which makes an isolated master reject writes.
    pub(super) fn min_replicas(&self) -> Option<Advice> {
        let before = self.answer.trial.lost().median();
        if before == 0 {
            return None;
        }
        let set = ["config.min-replicas-to-write=1", "config.min-replicas-max-lag=2"];
        let set = set.map(str::to_owned).into();
        let trial = self.attempt(&Mitigation { set, ..Mitigation::default() })?;
        let lost = trial.lost();
        (self.is_safe(&trial) && lost.median() * 2 < before).then_some(Advice::MinReplicas { lost })
    }
}

/// Creates the listing entry for a new replica of `master`.
fn replica(master: NodeId, address: SocketAddr) -> Option<ListedNode> {
    Some(ListedNode {
        id: "f".repeat(40).parse().ok()?,
        address,
        host_name: None,
        role: ListedRole::ReplicaOf(master),
        config_epoch: 0,
        is_up: true,
        never_takes_over: false,
        place: 0..0,
        facts: sim_scenario::listing::NodeFacts::default(),
    })
}
