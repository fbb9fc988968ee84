//! The roles, syncs and memberships of a cluster at one moment.

use std::collections::BTreeSet;

use sim_core::{NodeId, majority};
use sim_engine::{ActivityCounter, ChangeScope, NodeNo, World};
use sim_runner::WorldView;
use sim_runner::interpreter::ClusterView;
use sim_scenario::NodeDirectory;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Layout {
    /// By node number. `None` for a node that is down, or that knows no other node.
    members: Vec<Option<LayoutMember>>,
    /// Whether the tables of all members have the same size.
    member_counts_agree: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct LayoutMember {
    id: NodeId,
    master: Option<NodeId>,
    has_slots: bool,
    is_synced: bool,
    has_atomic_migration: bool,
}

impl LayoutMember {
    /// Returns a member with the size of its table.
    fn of(view: &WorldView<'_>, node: NodeNo) -> (Option<LayoutMember>, Option<usize>) {
        let size = view.known_nodes(node).filter(|&size| size > 1 && view.is_up(node));
        let member = size.and_then(|_| view.myself(node)).map(|myself| LayoutMember {
            id: myself.id,
            master: myself.master,
            has_slots: myself.slot_count > 0,
            is_synced: view.has_master_link(node),
            has_atomic_migration: view.migrates_atomically(node),
        });
        (member, size)
    }
}

/// Follows the layout from event to event, and reads only the node that has run.
#[derive(Default)]
pub(crate) struct LayoutWatch {
    activity: Option<ActivityCounter>,
    nodes: Vec<(Option<LayoutMember>, Option<usize>)>,
}

impl LayoutWatch {
    /// Returns the layout, unless it is certain to be that of the last call.
    pub(crate) fn poll(&mut self, world: &World, directory: &NodeDirectory) -> Option<Layout> {
        let view = WorldView(world);
        let earlier = self.activity.replace(world.activity());
        match earlier.map(|earlier| world.activity().changes_since(earlier)) {
            Some(ChangeScope::None) => return None,
            Some(ChangeScope::Node(node))
                if self.nodes[node.index()] == LayoutMember::of(&view, node) =>
            {
                return None;
            }
            _ => {}
        }
        self.nodes = directory.all().map(|node| LayoutMember::of(&view, node)).collect();
        Some(Layout::of(world, directory))
    }
}

impl Layout {
    pub(crate) fn of(world: &World, directory: &NodeDirectory) -> Layout {
        let view = WorldView(world);
        let mut layout =
            Layout { members: Vec::with_capacity(directory.len()), member_counts_agree: true };
        let mut first_size = None;
        for node in directory.all() {
            let (member, size) = LayoutMember::of(&view, node);
            layout.members.push(member);
            first_size = first_size.or(size);
            layout.member_counts_agree &= size.is_none() || size == first_size;
        }
        layout
    }

    fn members(&self) -> impl Iterator<Item = (NodeNo, &LayoutMember)> {
        let numbered = (0..).map(NodeNo).zip(&self.members);
        numbered.filter_map(|(node, member)| Some((node, member.as_ref()?)))
    }

    pub(crate) fn size(&self) -> usize {
        self.members().count()
    }

    /// Returns the members among the nodes of a domain, unless it has none or all of them.
    pub(crate) fn affected_members(&self, domain: &[NodeNo]) -> Option<Vec<NodeNo>> {
        let mut nodes = domain.to_vec();
        nodes.retain(|node| self.members[node.index()].is_some());
        (1..self.size()).contains(&nodes.len()).then_some(nodes)
    }

    /// Returns the masters that have slots.
    pub(crate) fn slot_owners(&self) -> impl Iterator<Item = NodeNo> {
        self.members().filter(|(_, member)| member.has_slots).map(|(node, _)| node)
    }

    pub(crate) fn synced_replicas(&self, master: NodeNo) -> impl Iterator<Item = NodeNo> {
        let id = self.members[master.index()].map(|master| master.id);
        let replicas =
            self.members().filter(move |(_, member)| id.is_some() && member.master == id);
        replicas.filter(|(_, member)| member.is_synced).map(|(node, _)| node)
    }

    /// Returns each running master, followed by its replicas.
    pub(crate) fn shards(&self) -> Vec<Vec<NodeNo>> {
        let mut shards = Vec::new();
        for (node, master) in self.members().filter(|(_, member)| member.master.is_none()) {
            let replicas = self.members().filter(|(_, member)| member.master == Some(master.id));
            shards.push(std::iter::once(node).chain(replicas.map(|(node, _)| node)).collect());
        }
        shards
    }

    /// Returns the state of a member, apart from its ID and that of its master.
    pub(crate) fn state_of(&self, node: NodeNo) -> Option<impl PartialEq + use<>> {
        let member = self.members[node.index()]?;
        Some((member.has_slots, member.is_synced, member.has_atomic_migration))
    }

    /// Returns a node that replicates a replica of `master`, together with that replica.
    pub(crate) fn chained_replica(&self, master: NodeNo) -> Option<(NodeNo, NodeNo)> {
        let mut chains = self.members().filter_map(|(node, _)| Some((node, self.master_of(node)?)));
        chains.find(|&(_, between)| self.master_of(between) == Some(master))
    }

    /// Returns a replica that `master` had in the `earlier` layout, with the other master that it has now.
    pub(crate) fn departed_replica(
        &self,
        earlier: &Layout,
        master: NodeNo,
    ) -> Option<(NodeNo, NodeNo)> {
        let mut replicas =
            self.members().filter_map(|(node, _)| Some((node, self.master_of(node)?)));
        replicas.find(|&(node, other)| {
            earlier.master_of(node) == Some(master)
                && other != master
                && earlier.slot_owners().any(|owner| owner == other)
        })
    }

    /// Returns true if a replica has the same master in both layouts.
    pub(crate) fn has_same_master(&self, other: &Layout, replica: NodeNo) -> bool {
        let master = |layout: &Layout| layout.members[replica.index()]?.master;
        master(self).is_some() && master(self) == master(other)
    }

    /// Returns the master of a replica, if both are running.
    fn master_of(&self, replica: NodeNo) -> Option<NodeNo> {
        let id = self.members[replica.index()]?.master?;
        self.members().find(|(_, member)| member.id == id).map(|(node, _)| node)
    }

    pub(crate) fn has_atomic_migration(&self) -> bool {
        self.members().any(|(_, member)| member.has_atomic_migration)
    }

    /// Returns the nodes whose loss may have another result than in `earlier`: those of the shards
    /// that have changed, and all masters if their number has.
    pub(crate) fn nodes_affected_since(&self, earlier: &Layout) -> Vec<NodeNo> {
        let mut nodes = self.nodes_of_changed_shards(earlier);
        nodes.extend(earlier.nodes_of_changed_shards(self));
        if self.slot_owners().count() != earlier.slot_owners().count() {
            nodes.extend(self.slot_owners());
        }
        nodes
    }

    /// Returns the nodes of the shards that differ from `earlier`.
    pub(crate) fn nodes_of_changed_shards(&self, earlier: &Layout) -> Vec<NodeNo> {
        let shard = |member: &LayoutMember| member.master.unwrap_or(member.id);
        let mut shards = BTreeSet::new();
        for (now, before) in self.members.iter().zip(&earlier.members) {
            if now != before {
                shards.extend(now.iter().chain(before).map(shard));
            }
        }
        let changed = self.members().filter(|(_, member)| shards.contains(&shard(member)));
        changed.map(|(node, _)| node).collect()
    }
}

/// The layout of the running nodes, and the IDs of all masters that own slots.
#[derive(Debug, Clone)]
pub(crate) struct LayoutSnapshot {
    pub(crate) layout: Layout,
    /// The masters with slots, including those that are down.
    masters: Vec<NodeId>,
}

/// Why the other nodes cannot replace some lost ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RedundancyGap {
    /// This master has no synced replica.
    NoReplica(NodeNo),
    /// All synced replicas of this master are lost with it.
    NoOtherReplica(NodeNo),
    /// The master of this replica is down, and has no other.
    LastReplica(NodeNo),
    NoMajority,
}

/// The masters with slots before a loss.
pub(crate) struct QuorumCounts {
    pub(crate) total: usize,
    pub(crate) down: usize,
    pub(crate) lost: usize,
}

impl LayoutSnapshot {
    pub(crate) fn of(world: &World, directory: &NodeDirectory) -> LayoutSnapshot {
        let layout = Layout::of(world, directory);
        let view = WorldView(world);
        let mut masters = Vec::new();
        if let Some(node) = layout.slot_owners().next() {
            let peers = (0..).map_while(|index| view.entry(node, index));
            masters.extend(peers.filter(|peer| peer.slot_count > 0).map(|peer| peer.id));
        }
        LayoutSnapshot { layout, masters }
    }

    pub(crate) fn count_masters(&self, lost: &[NodeNo]) -> QuorumCounts {
        // For a moment after a failover, both the old and the new master claim the slots.
        let total = self.masters.len();
        QuorumCounts {
            total,
            down: total.saturating_sub(self.layout.slot_owners().count()),
            lost: self.layout.slot_owners().filter(|master| lost.contains(master)).count(),
        }
    }

    /// Returns true if the running masters outside `lost` are too few, and `lost` has one.
    pub(crate) fn lacks_majority_without(&self, lost: &[NodeNo]) -> bool {
        let count = self.count_masters(lost);
        count.lost > 0 && self.layout.slot_owners().count() - count.lost < majority(count.total)
    }

    /// Returns the reason why the cluster needs one of the nodes in `lost`, if there is one.
    pub(crate) fn redundancy_gap(&self, lost: &[NodeNo]) -> Option<RedundancyGap> {
        let layout = &self.layout;
        for master in layout.slot_owners().filter(|master| lost.contains(master)) {
            if layout.synced_replicas(master).next().is_none() {
                return Some(RedundancyGap::NoReplica(master));
            }
            if layout.synced_replicas(master).all(|replica| lost.contains(&replica)) {
                return Some(RedundancyGap::NoOtherReplica(master));
            }
        }
        if self.lacks_majority_without(lost) {
            return Some(RedundancyGap::NoMajority);
        }

        for &master in &self.masters {
            let is_running = layout.members().any(|(_, member)| member.id == master);
            let replicas = layout.members().filter(|(_, member)| member.master == Some(master));
            let replicas = Vec::from_iter(replicas.map(|(node, _)| node));
            if !is_running && !replicas.is_empty() && replicas.iter().all(|one| lost.contains(one))
            {
                return Some(RedundancyGap::LastReplica(replicas[0]));
            }
        }
        None
    }
}
