//! The anti-affinity cost of a replica assignment (cli §5.5).
//!
//! Nodes and node IDs are interned as integers, and a swap only recomputes the groups it touches.

use std::collections::BTreeMap;

use crate::redis_cli::cluster::hash_order::{HashOrder, hash};
use crate::redis_cli::cluster::model::NodeName;

/// The cost of a replica that shares a host with its master.
pub(super) const SAME_HOST_AS_MASTER_COST: usize = 10_000;

/// The assignment of replicas to masters and of nodes to hosts.
#[derive(Debug)]
pub(super) struct ReplicaAssignment {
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
    groups: BTreeMap<usize, HostGroup>,
    /// A cache of the groups that violate anti-affinity, in redis-cli's hash table order. `None` if
    /// stale.
    offending: Option<Vec<usize>>,
}

/// The nodes of a shard that run on the same host, in ascending order.
#[derive(Debug, Default)]
struct HostGroup {
    masters: Vec<usize>,
    replicas: Vec<usize>,
}

impl HostGroup {
    fn cost(&self) -> usize {
        match (self.masters.len(), self.replicas.len()) {
            (0, 0 | 1) => 0,
            (0, replicas) => replicas,
            (masters, replicas) => SAME_HOST_AS_MASTER_COST * (masters + replicas - 1),
        }
    }

    fn has_offender(&self) -> bool {
        self.cost() > 0 && !self.replicas.is_empty()
    }

    /// Returns the group's first node and a flag for whether it has a badly placed replica. The
    /// cached list of offending groups depends only on these two values.
    fn cache_key(&self) -> (Option<usize>, bool) {
        (self.first_node(), self.has_offender())
    }

    fn first_node(&self) -> Option<usize> {
        self.masters.first().into_iter().chain(self.replicas.first()).min().copied()
    }
}

/// Assigns consecutive numbers to node IDs.
#[derive(Default)]
struct NameInterner<'a> {
    names: Vec<NodeName>,
    numbers: BTreeMap<&'a str, usize>,
}

impl<'a> NameInterner<'a> {
    fn intern(&mut self, name: &'a NodeName) -> usize {
        let next = self.names.len();
        let number = *self.numbers.entry(name.as_str()).or_insert(next);
        if number == next {
            self.names.push(name.clone());
        }
        number
    }
}

/// A host's cache from before a swap. It is valid again if the swap is undone.
struct EvictedCache {
    host: usize,
    offending: Option<Vec<usize>>,
}

impl ReplicaAssignment {
    /// Creates a layout. `hosts` lists the nodes on each host, and `nodes` yields each node's ID
    /// along with its master's ID.
    pub(super) fn new<'a>(
        hosts: Vec<Vec<usize>>,
        nodes: impl Iterator<Item = (&'a NodeName, Option<&'a NodeName>)>,
    ) -> ReplicaAssignment {
        let mut interner = NameInterner::default();
        let mut placed = Vec::new();
        for (name, master) in nodes {
            let name = interner.intern(name);
            let master = master.map(|master| interner.intern(master));
            placed.push(PlacedNode { host: 0, name, master });
        }

        let mut loads = Vec::new();
        for (host, members) in hosts.into_iter().enumerate() {
            for &node in &members {
                placed[node].host = host;
            }
            loads.push(HostLoad { nodes: members, groups: BTreeMap::new(), offending: None });
        }

        let mut assignment = ReplicaAssignment {
            hashes: interner.names.iter().map(|name| hash(name.as_str())).collect(),
            names: interner.names,
            replicas: (0..placed.len()).filter(|&node| placed[node].master.is_some()).collect(),
            hosts: loads,
            nodes: placed,
            cost: 0,
        };

        // Joining builds the groups and adds up the cost.
        for node in 0..assignment.nodes.len() {
            assignment.join_group(node);
        }
        assignment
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
        let ReplicaAssignment { hosts, nodes, hashes, .. } = self;
        hosts.iter_mut().map(|host| host.offending(nodes, hashes).len()).sum()
    }

    /// Returns the first replica of the offending group at index `number`. The index runs across
    /// all hosts.
    pub(super) fn offender(&mut self, mut number: usize) -> usize {
        let ReplicaAssignment { hosts, nodes, hashes, .. } = self;
        for host in hosts {
            let offending = host.offending(nodes, hashes);
            if let Some(&group) = offending.get(number) {
                return host.groups[&group].replicas[0];
            }
            number -= offending.len();
        }
        unreachable!("offender index out of range")
    }

    /// Swaps the masters of two replicas, and undoes the swap if it raises the cost.
    pub(super) fn swap_unless_worse(&mut self, first: usize, second: usize) {
        let before = self.cost;
        let outdated = self.swap(first, second);
        if self.cost > before {
            self.swap(first, second);
            for EvictedCache { host, offending } in outdated.into_iter().flatten() {
                self.hosts[host].offending = offending;
            }
        }
    }

    /// Swaps the masters of two replicas and returns the cache entries that the swap invalidated.
    fn swap(&mut self, first: usize, second: usize) -> [Option<EvictedCache>; 2] {
        let old_first = self.nodes[first];
        let old_second = self.nodes[second];
        let groups = [old_first.group(), old_second.group()];
        let first_keys = self.hosts[old_first.host].cache_keys(groups);
        let second_keys = self.hosts[old_second.host].cache_keys(groups);

        self.leave_group(first);
        self.leave_group(second);
        self.nodes[first].master = old_second.master;
        self.nodes[second].master = old_first.master;
        self.join_group(first);
        self.join_group(second);

        let mut evicted = [None, None];
        if self.hosts[old_first.host].cache_keys(groups) != first_keys {
            evicted[0] = Some(self.evict_cache(old_first.host));
        }
        let is_same_host = old_first.host == old_second.host;
        if !is_same_host && self.hosts[old_second.host].cache_keys(groups) != second_keys {
            evicted[1] = Some(self.evict_cache(old_second.host));
        }
        evicted
    }

    fn evict_cache(&mut self, host: usize) -> EvictedCache {
        EvictedCache { host, offending: self.hosts[host].offending.take() }
    }

    fn join_group(&mut self, node: usize) {
        self.update_group(node, |members| {
            let index = members.partition_point(|&other| other < node);
            members.insert(index, node);
        });
    }

    fn leave_group(&mut self, node: usize) {
        self.update_group(node, |members| members.retain(|&other| other != node));
    }

    fn update_group(&mut self, node: usize, change: impl FnOnce(&mut Vec<usize>)) {
        let placed = self.nodes[node];
        let group = self.hosts[placed.host].groups.entry(placed.group()).or_default();
        self.cost -= group.cost();
        change(if placed.master.is_none() { &mut group.masters } else { &mut group.replicas });
        self.cost += group.cost();
    }
}

impl HostLoad {
    fn cache_keys(&self, groups: [usize; 2]) -> [(Option<usize>, bool); 2] {
        groups.map(|group| self.groups.get(&group).map_or((None, false), HostGroup::cache_key))
    }

    /// Returns the groups that contain a badly placed replica, in the order of redis-cli's hash
    /// table.
    ///
    /// The order is reproduced by replaying one lookup and one insertion per node.
    fn offending(&mut self, nodes: &[PlacedNode], hashes: &[u64]) -> &[usize] {
        let HostLoad { nodes: members, groups, offending } = self;
        offending.get_or_insert_with(|| {
            let mut order = HashOrder::default();
            let mut keys = Vec::new();
            for &node in &*members {
                let group = nodes[node].group();
                order.look_up();
                if groups[&group].first_node() == Some(node) {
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
    use crate::redis_cli::cluster::hash_order::HashOrderedMap;
    use proptest::prelude::*;

    /// Builds a layout with ten masters followed by replicas given as `(host, master)` pairs.
    fn layout(replicas: &[(usize, usize)], hosts: usize) -> ReplicaAssignment {
        let name = |node: usize| NodeName::new(format!("{node:040x}"));
        let masters = (0..10).map(|node| (node, None));
        let all: Vec<(usize, Option<usize>)> =
            masters.chain(replicas.iter().map(|&(host, master)| (host, Some(master)))).collect();
        let names: Vec<_> = (0..all.len()).map(name).collect();
        let at = |host| (0..all.len()).filter(|&node| all[node].0 % hosts == host).collect();
        let masters = all.iter().map(|(_, master)| master.map(|master| &names[master]));
        ReplicaAssignment::new((0..hosts).map(at).collect(), names.iter().zip(masters))
    }

    fn swap_within_one_host(swaps: usize) {
        let replicas: Vec<(usize, usize)> = (0..300).map(|node| (0, node % 10)).collect();
        let mut assignment = layout(&replicas, 1);
        assert_eq!(assignment.count_offenders(), 10);
        for number in 0..swaps {
            let first = assignment.offender(number % 10);
            let second = assignment.other_replica(first, number % 299);
            assignment.swap_unless_worse(first, second);
            assert!(
                assignment.hosts[0].offending.is_some(),
                "the cached order should still be valid"
            );
        }
        assert_eq!(assignment.cost(), 300 * SAME_HOST_AS_MASTER_COST);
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
    fn naive_cost(assignment: &ReplicaAssignment) -> (usize, Vec<usize>) {
        let (mut cost, mut offenders) = (0, Vec::new());
        for host in &assignment.hosts {
            let mut groups: HashOrderedMap<(bool, usize)> = HashOrderedMap::new();
            for &node in &host.nodes {
                let node = assignment.nodes[node];
                let key = assignment.names[node.group()].as_str();
                let (has_master, count) = groups.find(key).map_or((false, 0), |group| *group);
                groups.insert(key, (has_master || node.master.is_none(), count + 1));
            }
            for (key, &(has_master, count)) in groups.iter() {
                let costs = if has_master {
                    SAME_HOST_AS_MASTER_COST * (count - 1)
                } else if count > 1 {
                    count
                } else {
                    0
                };
                cost += costs;
                let is_one =
                    |&node: &usize| assignment.master(node).is_some_and(|it| it.as_str() == key);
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
