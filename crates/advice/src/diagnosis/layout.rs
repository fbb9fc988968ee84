//! Detects stale nodes and layouts that cannot tolerate another failure.

use std::collections::{BTreeMap, BTreeSet};

use crate::diagnosis::{Diagnosis, Problem};
use sim_scenario::listing::ListedNode;
use sim_store::id::NodeId;
use sim_store::rules::majority;

/// The minimum number of masters needed to keep a quorum when one master fails.
pub(super) const MIN_MASTERS: usize = 3;

impl Diagnosis {
    pub(super) fn layout(&self) -> Vec<Problem> {
        let located = Vec::from_iter(self.cluster().nodes.iter().filter(|it| self.has_host(it)));
        let hosts: BTreeSet<String> = located.iter().map(|node| node.machine()).collect();
        // A loopback address may stand for the same host as any of the other addresses.
        let is_ambiguous =
            self.uses_loopback() && located.iter().any(|it| !it.address.ip().is_loopback());
        let mut troubles = match (located.first(), hosts.len()) {
            // The nodes of a managed service may share the address of a load balancer.
            (_, 1) if self.cluster().deployment.managed.is_some() => Vec::new(),
            (Some(node), 1) => vec![Problem::OneHost(node.address.ip())],
            _ if is_ambiguous && self.shards().count() >= MIN_MASTERS => Vec::new(),
            _ => self.masters_on_one_host().into_iter().collect(),
        };
        let ids =
            |nodes: Vec<&ListedNode>| nodes.iter().map(|node| node.id).collect::<Vec<NodeId>>();
        let bare = self.shards().filter(|master| self.replicas(master.id).next().is_none());
        // Skip the replicas of a shard that is completely down, since they are reported with their
        // master.
        let is_named = |node: &ListedNode| {
            let master = node.master().and_then(|master| self.node(master));
            master.is_some_and(|master| {
                master.slots().is_some()
                    && self.is_lost(master)
                    && !self.survey.lost.contains(&master.id)
            })
        };
        let is_down = |node: &&ListedNode| !node.is_up && node.slots().is_none() && !is_named(node);
        let down = self.cluster().nodes.iter().filter(is_down);
        let is_empty =
            |node: &&ListedNode| node.is_up && node.master().is_none() && node.slots().is_none();
        let empty = self.cluster().nodes.iter().filter(is_empty);
        let (bare, down, empty) = (ids(bare.collect()), ids(down.collect()), ids(empty.collect()));
        troubles.extend((!bare.is_empty()).then_some(Problem::NoReplica(bare)));
        let cannot_fail_over = |master: &&ListedNode| {
            let mut replicas = self.replicas(master.id);
            master.is_up
                && !self.held_back(&[master.id]).is_empty()
                && replicas.all(|it| it.never_takes_over)
        };
        let no_failover = ids(self.shards().filter(cannot_fail_over).collect());
        troubles.extend((!no_failover.is_empty()).then_some(Problem::NoFailover(no_failover)));
        if hosts.len() > 1 && !is_ambiguous {
            let of_one_host = self.shards().filter(|master| {
                let mut hosts = self.replicas(master.id).map(ListedNode::machine).peekable();
                hosts.peek().is_some() && hosts.all(|host| host == master.machine())
            });
            troubles.extend(of_one_host.map(|master| Problem::ReplicasOnItsHost(master.id)));
        }
        troubles.extend(self.zone_problems());
        troubles.extend((!down.is_empty()).then_some(Problem::Down(down)));
        troubles.extend((!empty.is_empty()).then_some(Problem::Empty(empty)));
        let leftovers = self.survey.leftovers.clone();
        troubles.extend((!leftovers.is_empty()).then_some(Problem::Leftovers(leftovers)));
        troubles
    }

    /// Returns true if several members have a loopback address. A single one may only be the
    /// address that the operator passed to `--cluster check`.
    pub(crate) fn uses_loopback(&self) -> bool {
        let nodes = self.cluster().nodes.iter();
        nodes.filter(|it| self.has_host(it) && it.address.ip().is_loopback()).count() > 1
    }

    /// Returns false if the node's host is a placeholder, which is no evidence of its placement.
    pub(crate) fn has_host(&self, node: &ListedNode) -> bool {
        let is_alone = self.cluster().nodes.len() == 1;
        is_alone || !node.facts.is_address_unknown && !self.survey.lost.contains(&node.id)
    }

    /// Finds a host whose failure would leave the masters without a quorum.
    fn masters_on_one_host(&self) -> Option<Problem> {
        let of = self.shards().count();
        let mut by_host: BTreeMap<String, Vec<NodeId>> = BTreeMap::new();
        self.shards().for_each(|node| by_host.entry(node.machine()).or_default().push(node.id));
        let masters = by_host.into_values().max_by_key(Vec::len)?;
        let host = self.node(*masters.first()?)?.address.ip();
        if of < MIN_MASTERS {
            return Some(Problem::FewMasters(self.shards().map(|node| node.id).collect()));
        }
        (of - masters.len() < majority(of)).then_some(Problem::MastersOnOneHost {
            host,
            masters,
            of,
        })
    }
}
