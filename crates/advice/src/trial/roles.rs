//! Tracks which nodes are present, and which of them is the master of each shard.

use sim_engine::network::NodeNo;
use sim_engine::world::{FormedMaster, ProcessStatus, World};
use sim_node::Node;
use sim_store::slot::SlotSet;
use sim_store::time::{Span, Time};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct NodePresence {
    pid: Option<u32>,
    is_present: bool,
    /// A version number of the slot map, if the node is a master that claims slots.
    claims: Option<u64>,
}

/// The masters of one shard since the fault.
#[derive(Debug, Clone, Default)]
pub(super) struct ShardHistory {
    pub(super) is_split: bool,
    pub(super) successors: Vec<(Span, NodeNo)>,
}

/// The masters of every shard since the fault.
#[derive(Debug)]
pub(super) struct ShardRoles<'a> {
    masters: &'a [FormedMaster],
    presences: Vec<NodePresence>,
    pub(super) shards: Vec<ShardHistory>,
    pub(super) absences: Vec<(Span, Vec<NodeNo>)>,
}

impl<'a> ShardRoles<'a> {
    pub(super) fn new(masters: &'a [FormedMaster]) -> ShardRoles<'a> {
        let shards = vec![ShardHistory::default(); masters.len()];
        ShardRoles { masters, presences: Vec::new(), shards, absences: Vec::new() }
    }

    /// Moves the changes so far to time zero.
    pub(super) fn restart_clock(&mut self) {
        for shard in &mut self.shards {
            shard.successors.iter_mut().for_each(|(since, _)| *since = Span::ZERO);
        }
        self.absences = self.absences.pop().map(|it| (Span::ZERO, it.1)).into_iter().collect();
    }

    /// Records the state of `world`.
    pub(super) fn update(&mut self, world: &World, origin: Time) {
        let mut has_changed = self.presences.is_empty();
        self.presences.resize(world.node_count(), NodePresence::default());
        for (node, known) in (0..).map(NodeNo).zip(&mut self.presences) {
            let mut presence = NodePresence::of(world, node);
            // A restart can take less time than the sampling interval.
            presence.is_present &= known.pid.is_none() || known.pid == presence.pid;
            has_changed |= std::mem::replace(known, presence) != presence;
        }
        if has_changed {
            self.record(world, world.now().since(origin));
        }
    }

    fn record(&mut self, world: &World, now: Span) {
        let mut claimed = SlotSet::default();
        let mut contested = SlotSet::default();
        let mut owners = vec![None; self.masters.len()];
        let nodes = || (0..).map(NodeNo).zip(&self.presences);
        for (node, _) in nodes().filter(|(_, presence)| presence.claims.is_some()) {
            let Some(bus) = world.node(node).and_then(Node::cluster) else { continue };
            for (first, last, _) in bus.slots.runs().filter(|run| run.2 == bus.myself) {
                if claimed.touches(first, last) {
                    let twice = first.up_to(last).filter(|&slot| claimed.contains(slot));
                    twice.for_each(|slot| contested.insert(slot));
                }
                claimed.insert_run(first, last);
                let epoch = bus.table.peer(bus.myself).config_epoch;
                for (master, owner) in self.masters.iter().zip(&mut owners) {
                    let is_member = master.node == node || master.replicas.contains(&node);
                    if is_member && master.slots.touches(first, last) {
                        *owner = (*owner).max(Some((epoch, node)));
                    }
                }
            }
        }
        for ((master, shard), owner) in self.masters.iter().zip(&mut self.shards).zip(owners) {
            let known = shard.successors.last().map_or(master.node, |it| it.1);
            shard.successors.extend(owner.filter(|it| it.1 != known).map(|it| (now, it.1)));
            shard.is_split = !contested.is_empty()
                && master.slots.runs().any(|(first, last)| contested.touches(first, last));
        }
        let absent: Vec<NodeNo> = nodes().filter(|it| !it.1.is_present).map(|it| it.0).collect();
        if self.absences.last().is_none_or(|(_, known)| *known != absent) {
            self.absences.push((now, absent));
        }
    }
}

impl NodePresence {
    fn of(world: &World, node: NodeNo) -> NodePresence {
        let Some(process) = world.node(node) else { return NodePresence::default() };
        let is_present = world.status(node) == ProcessStatus::Running && !process.is_loading();
        let owner = process.cluster().filter(|bus| {
            !bus.table.is_empty() && bus.is_master() && bus.table.peer(bus.myself).slot_count > 0
        });
        NodePresence {
            pid: world.pid(node),
            is_present,
            claims: owner.map(|bus| bus.slots.changes()),
        }
    }
}
