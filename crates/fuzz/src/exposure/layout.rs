//! The roles, syncs and memberships of a cluster at one moment.

use std::collections::BTreeSet;

use crate::exhaustive::domains::FailureDomain;
use sim_engine::network::NodeNo;
use sim_engine::world::World;
use sim_runner::runner::WorldView;
use sim_runner::runner::interpreter::ClusterView;
use sim_scenario::roster::Roster;
use sim_store::id::NodeId;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Layout {
    /// By node number. `None` for a node that is down, or that knows no other node.
    members: Vec<Option<Member>>,
    /// Whether the tables of all members have the same size.
    is_agreed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Member {
    id: NodeId,
    master: Option<NodeId>,
    has_slots: bool,
    is_synced: bool,
    migrates_atomically: bool,
}

impl Layout {
    pub(super) fn of(world: &World, roster: &Roster) -> Layout {
        let view = WorldView(world);
        let mut layout = Layout { members: Vec::with_capacity(roster.len()), is_agreed: true };
        let mut first_size = None;
        for node in roster.all() {
            let size = view.known_nodes(node).filter(|&size| size > 1 && view.is_up(node));
            let myself = size.and_then(|_| view.myself(node));
            layout.members.push(myself.map(|myself| Member {
                id: myself.id,
                master: myself.master,
                has_slots: myself.slot_count > 0,
                is_synced: view.has_master_link(node),
                migrates_atomically: view.migrates_atomically(node),
            }));

            first_size = first_size.or(size);
            layout.is_agreed &= size.is_none() || size == first_size;
        }
        layout
    }

    fn members(&self) -> impl Iterator<Item = (NodeNo, &Member)> {
        let numbered = (0..).map(NodeNo).zip(&self.members);
        numbered.filter_map(|(node, member)| Some((node, member.as_ref()?)))
    }

    pub(super) fn size(&self) -> usize {
        self.members().count()
    }

    /// Returns the members in a domain, unless it has none or all of them.
    pub(super) fn victims(&self, domain: &FailureDomain) -> Option<Vec<NodeNo>> {
        let mut nodes = domain.nodes.clone();
        nodes.retain(|node| self.members[node.index()].is_some());
        (1..self.size()).contains(&nodes.len()).then_some(nodes)
    }

    /// Returns the masters that have slots.
    pub(super) fn owners(&self) -> impl Iterator<Item = NodeNo> {
        self.members().filter(|(_, member)| member.has_slots).map(|(node, _)| node)
    }

    pub(super) fn synced_replicas(&self, master: NodeNo) -> impl Iterator<Item = NodeNo> {
        let id = self.members[master.index()].map(|master| master.id);
        let replicas =
            self.members().filter(move |(_, member)| id.is_some() && member.master == id);
        replicas.filter(|(_, member)| member.is_synced).map(|(node, _)| node)
    }

    pub(super) fn migrates_atomically(&self) -> bool {
        self.members().any(|(_, member)| member.migrates_atomically)
    }

    /// Returns the nodes of the shards that differ from `earlier`.
    pub(super) fn changed_shards(&self, earlier: &Layout) -> Vec<NodeNo> {
        let shard = |member: &Member| member.master.unwrap_or(member.id);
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
