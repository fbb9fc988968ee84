//! Tracks which nodes are present, and which of them is the master of each shard.

use sim_core::{SlotSet, Span, Time};
use sim_engine::{InitialMaster, NodeNo, ProcessStatus, World};
use sim_node::{Epoch, Node};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct NodePresence {
    pid: Option<u32>,
    is_present: bool,
    /// A version number of the slot map, if the node is a master that claims slots.
    slot_map_revision: Option<u64>,
}

struct SlotClaims {
    /// For each shard, the claiming member with the highest config epoch.
    highest_claimants: Vec<Option<(Epoch, NodeNo)>>,
    /// The slots that several masters claim.
    contested: SlotSet,
}

/// The masters of one shard since the fault.
#[derive(Debug, Clone, Default)]
pub(super) struct ShardMasterHistory {
    pub(super) is_split: bool,
    pub(super) successors: Vec<(Span, NodeNo)>,
}

/// The masters of every shard since the fault.
#[derive(Debug)]
pub(super) struct ShardRoles<'a> {
    masters: &'a [InitialMaster],
    presences: Vec<NodePresence>,
    pub(super) shards: Vec<ShardMasterHistory>,
    pub(super) down_periods: Vec<(Span, Vec<NodeNo>)>,
}

impl<'a> ShardRoles<'a> {
    pub(super) fn new(masters: &'a [InitialMaster]) -> ShardRoles<'a> {
        let shards = vec![ShardMasterHistory::default(); masters.len()];
        ShardRoles { masters, presences: Vec::new(), shards, down_periods: Vec::new() }
    }

    /// Moves the changes so far to time zero.
    pub(super) fn restart_clock(&mut self) {
        for shard in &mut self.shards {
            for (since, _) in &mut shard.successors {
                *since = Span::ZERO;
            }
        }
        if let Some((_, absent)) = self.down_periods.pop() {
            self.down_periods = vec![(Span::ZERO, absent)];
        }
    }

    /// Records the state of `world`.
    pub(super) fn update(&mut self, world: &World, origin: Time) {
        let mut has_changed = self.presences.is_empty();
        self.presences.resize(world.node_count(), NodePresence::default());
        for (node, known) in (0..).map(NodeNo).zip(&mut self.presences) {
            let mut presence = NodePresence::of(world, node);
            // A restart can take less time than the sampling interval.
            presence.is_present &= known.pid.is_none() || known.pid == presence.pid;
            has_changed |= *known != presence;
            *known = presence;
        }

        if has_changed {
            let now = world.now().since(origin);
            self.record_masters(world, now);
            self.record_down_periods(now);
        }
    }

    fn record_masters(&mut self, world: &World, now: Span) {
        let SlotClaims { highest_claimants, contested } = self.slot_claims(world);
        for (index, master) in self.masters.iter().enumerate() {
            let shard = &mut self.shards[index];
            let previous = shard.successors.last().map_or(master.node, |&(_, node)| node);
            if let Some((_, owner)) = highest_claimants[index]
                && owner != previous
            {
                shard.successors.push((now, owner));
            }
            shard.is_split = !contested.is_empty()
                && master.slots.runs().any(|(first, last)| contested.overlaps_range(first, last));
        }
    }

    /// Compares the slots that each master claims in its own view. Returns the winning claimant of
    /// each shard, and the slots with more than one claim.
    fn slot_claims(&self, world: &World) -> SlotClaims {
        let mut claimed = SlotSet::default();
        let mut contested = SlotSet::default();
        let mut highest_claimants = vec![None; self.masters.len()];

        for (node, _) in self.nodes().filter(|(_, presence)| presence.slot_map_revision.is_some()) {
            let Some(bus) = world.node(node).and_then(Node::cluster) else { continue };
            let epoch = bus.table.peer(bus.myself).config_epoch;

            for (first, last, _) in bus.slots.ranges().filter(|&(_, _, owner)| owner == bus.myself)
            {
                if claimed.overlaps_range(first, last) {
                    for slot in first.up_to(last).filter(|&slot| claimed.contains(slot)) {
                        contested.insert(slot);
                    }
                }
                claimed.insert_run(first, last);

                // Among the members of a shard, the highest config epoch wins.
                for (shard, master) in self.masters.iter().enumerate() {
                    let is_member = master.node == node || master.replicas.contains(&node);
                    if is_member && master.slots.overlaps_range(first, last) {
                        highest_claimants[shard] =
                            highest_claimants[shard].max(Some((epoch, node)));
                    }
                }
            }
        }
        SlotClaims { highest_claimants, contested }
    }

    fn record_down_periods(&mut self, now: Span) {
        let absent: Vec<NodeNo> = self
            .nodes()
            .filter(|(_, presence)| !presence.is_present)
            .map(|(node, _)| node)
            .collect();
        if self.down_periods.last().is_none_or(|(_, known)| *known != absent) {
            self.down_periods.push((now, absent));
        }
    }

    fn nodes(&self) -> impl Iterator<Item = (NodeNo, &NodePresence)> {
        (0..).map(NodeNo).zip(&self.presences)
    }
}

impl NodePresence {
    fn of(world: &World, node: NodeNo) -> NodePresence {
        let Some(process) = world.node(node) else { return NodePresence::default() };
        let is_present = world.status(node) == ProcessStatus::Running && !process.is_loading();
        let owner = process
            .cluster()
            .filter(|bus| bus.is_master() && bus.table.peer(bus.myself).slot_count > 0);
        NodePresence {
            pid: world.pid(node),
            is_present,
            slot_map_revision: owner.map(|bus| bus.slots.revision()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn absences_are_recorded_on_change_and_restart_at_the_fault() {
        let mut roles = ShardRoles::new(&[]);
        roles.presences = vec![NodePresence::default(); 2];
        roles.record_down_periods(Span::secs(1));
        roles.record_down_periods(Span::secs(2));
        roles.presences[0].is_present = true;
        roles.record_down_periods(Span::secs(3));
        assert_eq!(roles.down_periods.len(), 2);

        roles.restart_clock();
        assert_eq!(roles.down_periods, [(Span::ZERO, vec![NodeNo(1)])]);
    }
}
