//! The anti-affinity cost of a replica assignment (cli §5.5).
//!
//! Nodes and node IDs are interned as integers, and a swap only recomputes the groups it touches.

use std::collections::BTreeMap;

use crate::admin::cluster::hash_order::{HashOrder, hash};
use crate::admin::cluster::model::NodeName;

/// The cost of a replica that shares a host with its master.
pub(super) const SAME_AS_MASTER: usize = 10_000;

/// The assignment of replicas to masters and of nodes to hosts.
#[derive(Debug)]
pub(super) struct Layout {
    names: Vec<NodeName>,
    /// The hash of each entry in `names`.
    hashes: Vec<u64>,
    nodes: Vec<PlacedNode>,
    /// The indices of all replicas, in ascending order.
    replicas: Vec<usize>,
    hosts: Vec<HostLoad>,
    cost: usize,
}

/// A node, represented by the indices of its host, its ID and its master's ID.
#[derive(Debug, Clone, Copy)]
struct PlacedNode {
    host: usize,
    name: usize,
    master: Option<usize>,
}

impl PlacedNode {
    /// Returns the interned ID of this node's master, or the node's own interned ID if it is a
    /// master.
    fn group(self) -> usize {
        self.master.unwrap_or(self.name)
    }
}

#[derive(Debug)]
struct HostLoad {
    nodes: Vec<usize>,
    /// The groups on this host, keyed by the interned ID of their master.
    groups: BTreeMap<usize, Group>,
    /// A cache of the groups that violate anti-affinity, in redis-cli's hash table order. `None` if
    /// stale.
    offending: Option<Vec<usize>>,
}

/// The nodes of a shard that run on the same host, in ascending order.
#[derive(Debug, Default)]
struct Group {
    masters: Vec<usize>,
    replicas: Vec<usize>,
}

impl Group {
    fn cost(&self) -> usize {
        match (self.masters.len(), self.replicas.len()) {
            (0, 0 | 1) => 0,
            (0, replicas) => replicas,
            (masters, replicas) => SAME_AS_MASTER * (masters + replicas - 1),
        }
    }

    fn has_offender(&self) -> bool {
        self.cost() > 0 && !self.replicas.is_empty()
    }

    /// Returns the group's first node and a flag for whether it has a badly placed replica. The
    /// cached list of offending groups depends only on these two values.
    fn cache_key(&self) -> (Option<usize>, bool) {
        let first = self.masters.first().into_iter().chain(self.replicas.first()).min();
        (first.copied(), self.has_offender())
    }
}

impl Layout {
    /// Creates a layout. `hosts` lists the nodes on each host, and `nodes` yields each node's ID
    /// along with its master's ID.
    pub(super) fn new<'a>(
        hosts: Vec<Vec<usize>>,
        nodes: impl Iterator<Item = (&'a NodeName, Option<&'a NodeName>)>,
    ) -> Layout {
        let mut names: Vec<NodeName> = Vec::new();
        let mut numbers = BTreeMap::new();
        let mut number = |name: &'a NodeName| {
            *numbers.entry(name.as_str()).or_insert_with(|| {
                names.push(name.clone());
                names.len() - 1
            })
        };
        let number_both = |(name, master): (_, Option<_>)| (number(name), master.map(&mut number));
        let numbered: Vec<(usize, Option<usize>)> = nodes.map(number_both).collect();
        let mut nodes: Vec<PlacedNode> =
            numbered.iter().map(|&(name, master)| PlacedNode { host: 0, name, master }).collect();
        for (host, members) in hosts.iter().enumerate() {
            members.iter().for_each(|&node| nodes[node].host = host);
        }
        let host = |nodes| HostLoad { nodes, groups: BTreeMap::new(), offending: None };
        let mut layout = Layout {
            hashes: names.iter().map(|name| hash(name.as_str())).collect(),
            names,
            replicas: (0..nodes.len()).filter(|&node| nodes[node].master.is_some()).collect(),
            hosts: hosts.into_iter().map(host).collect(),
            nodes,
            cost: 0,
        };
        (0..layout.nodes.len()).for_each(|node| layout.join(node));
        layout
    }

    pub(super) fn cost(&self) -> usize {
        self.cost
    }

    pub(super) fn master(&self, node: usize) -> Option<NodeName> {
        self.nodes[node].master.map(|master| self.names[master].clone())
    }

    pub(super) fn replicas(&self) -> &[usize] {
        &self.replicas
    }

    /// Returns the replica at index `number`, skipping over `first`.
    pub(super) fn other_replica(&self, first: usize, number: usize) -> usize {
        let skipped = self.replicas.partition_point(|&node| node < first) <= number;
        self.replicas[number + usize::from(skipped)]
    }

    /// Returns the number of groups that contain a replica and have a non-zero cost.
    pub(super) fn count_offenders(&mut self) -> usize {
        let Layout { hosts, nodes, hashes, .. } = self;
        hosts.iter_mut().map(|host| host.offending(nodes, hashes).len()).sum()
    }

    /// Returns the first replica of the offending group at index `number`. The index runs across
    /// all hosts.
    pub(super) fn offender(&mut self, mut number: usize) -> usize {
        let Layout { hosts, nodes, hashes, .. } = self;
        for host in hosts {
            let offending = host.offending(nodes, hashes);
            let (group, count) = (offending.get(number).copied(), offending.len());
            if let Some(group) = group {
                return host.groups[&group].replicas[0];
            }
            number -= count;
        }
        unreachable!("offender index out of range")
    }

    /// Swaps the masters of two replicas, and undoes the swap if it raises the cost.
    pub(super) fn swap_unless_worse(&mut self, first: usize, second: usize) {
        let before = self.cost;
        let outdated = self.swap(first, second);
        if self.cost > before {
            self.swap(first, second);
            for (host, offending) in outdated.into_iter().flatten() {
                self.hosts[host].offending = offending;
            }
        }
    }

    /// Swaps the masters of two replicas and returns the cache entries that the swap invalidated.
    fn swap(&mut self, first: usize, second: usize) -> [Option<(usize, Option<Vec<usize>>)>; 2] {
        let nodes = [first, second];
        let groups = nodes.map(|node| self.nodes[node].group());
        let hosts = nodes.map(|node| self.nodes[node].host);
        let marks = |layout: &Layout, host: usize| {
            let groups = groups.map(|group| layout.hosts[host].groups.get(&group));
            groups.map(|group| group.map_or((None, false), Group::cache_key))
        };
        let before = hosts.map(|host| marks(self, host));
        nodes.iter().for_each(|&node| self.leave(node));
        let masters = nodes.map(|node| self.nodes[node].master);
        (self.nodes[first].master, self.nodes[second].master) = (masters[1], masters[0]);
        nodes.iter().for_each(|&node| self.join(node));
        [0, 1].map(|at| {
            let host = hosts[at];
            let is_outdated = marks(self, host) != before[at] && !(at == 1 && hosts[0] == host);
            is_outdated.then(|| (host, self.hosts[host].offending.take()))
        })
    }

    fn join(&mut self, node: usize) {
        self.change(node, |members| {
            let index = members.partition_point(|&other| other < node);
            members.insert(index, node);
        });
    }

    fn leave(&mut self, node: usize) {
        self.change(node, |members| members.retain(|&other| other != node));
    }

    fn change(&mut self, node: usize, change: impl FnOnce(&mut Vec<usize>)) {
        let placed = self.nodes[node];
        let group = self.hosts[placed.host].groups.entry(placed.group()).or_default();
        self.cost -= group.cost();
        change(if placed.master.is_none() { &mut group.masters } else { &mut group.replicas });
        self.cost += group.cost();
    }
}

impl HostLoad {
    /// Returns the groups that contain a badly placed replica, in the order of redis-cli's hash
    /// table.
    ///
    /// The order is reproduced by replaying one lookup and one insertion per node.
    fn offending(&mut self, nodes: &[PlacedNode], hashes: &[u64]) -> &[usize] {
        let HostLoad { nodes: members, groups, offending } = self;
        offending.get_or_insert_with(|| {
            let (mut order, mut keys) = (HashOrder::default(), Vec::new());
            for &node in &*members {
                let group = nodes[node].group();
                order.look_up();
                if groups[&group].cache_key().0 == Some(node) {
                    order.add(hashes[group]);
                    keys.push(group);
                } else {
                    order.replace();
                }
            }
            let groups = order.iter().map(|key| keys[key]).filter(|key| groups[key].has_offender());
            groups.collect()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::cluster::hash_order::HashOrdered;
    use proptest::prelude::*;

    /// Builds a layout with ten masters followed by replicas given as `(host, master)` pairs.
    fn layout(replicas: &[(usize, usize)], hosts: usize) -> Layout {
        let name = |node: usize| NodeName::new(format!("{node:040x}"));
        let masters = (0..10).map(|node| (node, None));
        let all: Vec<(usize, Option<usize>)> =
            masters.chain(replicas.iter().map(|&(host, master)| (host, Some(master)))).collect();
        let names: Vec<_> = (0..all.len()).map(name).collect();
        let at = |host| (0..all.len()).filter(|&node| all[node].0 % hosts == host).collect();
        let masters = all.iter().map(|(_, master)| master.map(|master| &names[master]));
        Layout::new((0..hosts).map(at).collect(), names.iter().zip(masters))
    }

    fn swap_within_one_host(swaps: usize) {
        let replicas: Vec<(usize, usize)> = (0..300).map(|node| (0, node % 10)).collect();
        let mut layout = layout(&replicas, 1);
        assert_eq!(layout.count_offenders(), 10);
        for number in 0..swaps {
            let first = layout.offender(number % 10);
            let second = layout.other_replica(first, number % 299);
            layout.swap_unless_worse(first, second);
            assert!(layout.hosts[0].offending.is_some(), "the cached order should still be valid");
        }
        assert_eq!(layout.cost(), 300 * SAME_AS_MASTER);
    }

    #[test]
    fn swap_within_one_host_keeps_the_cached_order() {
        swap_within_one_host(3_000);
    }

    #[test]
    #[ignore = "slow"]
    fn many_swaps_within_one_host_keep_the_cached_order() {
        swap_within_one_host(150_000);
    }

    /// A naive reference implementation that computes the cost and finds the badly placed replicas
    /// (cli §5.5).
    fn naive_cost(layout: &Layout) -> (usize, Vec<usize>) {
        let (mut cost, mut offenders) = (0, Vec::new());
        for host in &layout.hosts {
            let mut groups: HashOrdered<(bool, usize)> = HashOrdered::new();
            for &node in &host.nodes {
                let node = layout.nodes[node];
                let key = layout.names[node.group()].as_str();
                let (has_master, count) = groups.find(key).map_or((false, 0), |group| *group);
                groups.insert(key, (has_master || node.master.is_none(), count + 1));
            }
            for (key, &(has_master, count)) in groups.iter() {
                let costs = match has_master {
                    true => SAME_AS_MASTER * (count - 1),
                    false => {
                        if count > 1 {
                            count
                        } else {
                            0
                        }
                    }
                };
                cost += costs;
                let is_one =
                    |&node: &usize| layout.master(node).is_some_and(|it| it.as_str() == key);
                offenders.extend(host.nodes.iter().copied().find(is_one).filter(|_| costs > 0));
            }
        }
        (cost, offenders)
    }

    proptest! {
        #[test]
        fn incremental_cost_matches_naive_cost_5_5(
            replicas in prop::collection::vec((0..12_usize, 0..10_usize), 2..40),
            hosts in 1..5_usize,
            swaps in prop::collection::vec((any::<usize>(), any::<usize>()), 1..30),
        ) {
            let mut layout = layout(&replicas, hosts);
            for (first, second) in swaps {
                let (cost, offenders) = naive_cost(&layout);
                prop_assert_eq!(layout.cost(), cost);
                let found: Vec<_> =
                    (0..layout.count_offenders()).map(|number| layout.offender(number)).collect();
                prop_assert_eq!(&found, &offenders);
                let first = offenders.get(first % offenders.len().max(1)).copied().unwrap_or(10);
                let others: Vec<_> =
                    layout.replicas.iter().copied().filter(|&node| node != first).collect();
                let second = second % others.len();
                prop_assert_eq!(layout.other_replica(first, second), others[second]);
                layout.swap_unless_worse(first, others[second]);
                prop_assert!(layout.cost() <= cost);
            }
        }
    }
}
