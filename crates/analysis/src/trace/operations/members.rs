//! Finds the nodes that join or leave a cluster, or get another master.

use std::collections::{BTreeMap, BTreeSet};

use crate::trace::operations::{ClusterChange, NodeChange, OperationLog, UnfinishedOperation};
use sim_core::NodeIx;
use sim_engine::NodeNo;
use sim_node::{AdminCommand, NodeRole, Notice, SwitchCause};

#[derive(Default)]
pub(super) struct MembershipTracker {
    /// The nodes that have known another one at any time.
    nodes_with_peers: BTreeSet<NodeNo>,
    /// The IDs that have been recorded as new members, and have not left since.
    joined: BTreeSet<NodeIx>,
    /// The targets of CLUSTER FORGET.
    removals: BTreeMap<NodeIx, Removal>,
    /// The nodes that have received CLUSTER REPLICATE, and whose role has not changed since.
    reassigned: BTreeSet<NodeNo>,
    last_meet: Option<usize>,
}

#[derive(Default)]
struct Removal {
    /// The nodes that have forgotten the ID, each with the event in which it did.
    forgotten_by: BTreeMap<NodeNo, usize>,
    /// The position of the operation, unless the node has returned since.
    position: Option<usize>,
}

impl MembershipTracker {
    pub(super) fn has_never_had_peers(&self, node: NodeNo) -> bool {
        !self.nodes_with_peers.contains(&node)
    }

    /// Processes a notice. `is_loaded` is true for the state that a starting node reports.
    pub(super) fn record(
        &mut self,
        log: &mut OperationLog<'_>,
        node: NodeNo,
        notice: Notice,
        is_loaded: bool,
    ) {
        if let Notice::NodeAdded(id) = notice
            && log.trace.node(id) != Some(node)
        {
            self.nodes_with_peers.insert(node);
            self.nodes_with_peers.extend(log.trace.node(id));
        }
        if is_loaded || log.is_creating() {
            return;
        }

        match notice {
            Notice::NodeAdded(id) => self.record_meet(log, node, id),
            Notice::Forgotten(id) => self.record_forget(log, node, id),
            Notice::AdminCommandReceived(AdminCommand::Meet) => self.last_meet = Some(log.index),
            Notice::AdminCommandReceived(AdminCommand::Forget(id)) => {
                self.removals.entry(id).or_default();
            }
            Notice::AdminCommandReceived(AdminCommand::Replicate) => {
                self.reassigned.insert(node);
            }
            Notice::AdminCommandSucceeded(AdminCommand::Reset) => self.record_reset(log, node),
            Notice::Role { node: of, role: role @ NodeRole::Replica(Some(master)) } => {
                let own = log.view.node(node);
                if own.id() == Some(of) && own.role() != role && self.reassigned.contains(&node) {
                    self.reassigned.remove(&node);
                    record_new_master(log, node, master);
                }
            }
            // A refused CLUSTER REPLICATE does not explain a later change of role.
            Notice::MasterSwitched(cause) if cause != SwitchCause::Reassigned => {
                self.reassigned.remove(&node);
            }
            Notice::ReplicaMigrated { to, .. } => {
                self.reassigned.remove(&node);
                if let Some(master) = log.trace.node(to) {
                    log.push_for(node, NodeChange::Migrated(master));
                }
            }
            _ => {}
        }
    }

    /// Notes the IDs that should have left the tables by the end of the run, but have not.
    pub(super) fn finish(&self, log: &mut OperationLog<'_>) {
        for (&id, &node) in &log.trace.node_by_id {
            let current_id = log.view.node(node).id();
            let position = self.removals.get(&id).and_then(|removal| removal.position);
            if position.is_none() && current_id.is_none_or(|current| current == id) {
                continue;
            }

            let members =
                log.view.nodes().filter(|&(other, view)| other != node && view.is_running());
            let knowing =
                Vec::from_iter(members.filter(|(_, view)| view.knows(id)).map(|(other, _)| other));
            match position.map(|position| log.change_mut(position)) {
                Some(ClusterChange::Node(_, NodeChange::Removed { still_known_by, .. })) => {
                    *still_known_by = knowing;
                }
                None if !knowing.is_empty() => {
                    log.operations.unfinished.push(UnfinishedOperation::OldId(node))
                }
                _ => {}
            }
        }
    }

    /// Handles the addition of `id` to the table of `node`.
    fn record_meet(&mut self, log: &mut OperationLog<'_>, node: NodeNo, id: NodeIx) {
        let Some(peer) = log.trace.node(id).filter(|&peer| peer != node) else { return };
        let Some(own_id) = log.view.node(node).id() else { return };
        let is_peer_alone = log.view.named(id).is_some() && is_alone(log, peer);
        let has_slots = |node, id| log.view.node(node).owns_slots(id);

        let mut new_nodes = Vec::new();
        if is_peer_alone && !self.joined.contains(&id) {
            new_nodes.push((peer, id));
        }
        if is_alone(log, node) && !self.joined.contains(&own_id) {
            new_nodes.push((node, own_id));
        }

        // Of two nodes that were alone, one with slots is the cluster that the other joins.
        if let [(one, one_id), (other, other_id)] = new_nodes[..]
            && has_slots(one, one_id) != has_slots(other, other_id)
        {
            self.joined.extend([one_id, other_id]);
            new_nodes.retain(|&(node, id)| !has_slots(node, id));
        }
        if new_nodes.is_empty() {
            return self.record_cluster_merge(log, node, id);
        }

        let is_forming = new_nodes.len() == 2
            || matches!(
                log.operations.completed.last().map(|last| &last.change),
                Some(ClusterChange::Node(_, NodeChange::Formed))
            );
        for (new_node, id) in new_nodes {
            self.joined.insert(id);
            let removal = self.removals.remove(&id);
            let removed_at = removal.and_then(|removal| removal.forgotten_by.into_values().min());
            let change = if removed_at.is_some() && self.last_meet < removed_at {
                NodeChange::Rejoined
            } else if is_forming {
                NodeChange::Formed
            } else {
                NodeChange::Joined(None)
            };
            log.push_for(new_node, change);
        }
    }

    /// Handles a meeting of two nodes that both have peers.
    fn record_cluster_merge(&mut self, log: &mut OperationLog<'_>, node: NodeNo, id: NodeIx) {
        let Some(peer) = log.view.named(id) else { return };
        if let Some(removal) = self.removals.get_mut(&id)
            && let Some(forgotten) = removal.forgotten_by.remove(&node)
        {
            // The first node that learns of it again stands for all of them.
            if removal.position.is_some() {
                removal.position = None;
                let is_met = self.last_meet.is_some_and(|meet| meet > forgotten);
                let change = if is_met { NodeChange::Joined(None) } else { NodeChange::Rejoined };
                log.push_for(peer, change);
            }
            return;
        }

        let (own, other) = (log.view.node(node), log.view.node(peer));
        let are_disjoint = other.known().all(|known| !own.knows(known))
            && own.id().is_some_and(|own_id| !other.knows(own_id));
        let last_change = log.operations.completed.last().map(|last| &last.change);
        let is_repeat = matches!(last_change, Some(ClusterChange::Merged(..)));
        if are_disjoint && !is_alone(log, node) && !is_alone(log, peer) && !is_repeat {
            log.push(ClusterChange::Merged(node.min(peer), node.max(peer)));
        }
    }

    fn record_forget(&mut self, log: &mut OperationLog<'_>, node: NodeNo, id: NodeIx) {
        let Some(target) = log.trace.node(id) else { return };
        let Some(removal) = self.removals.get_mut(&id) else { return };
        if removal.position.is_none() {
            removal.forgotten_by.clear();
        }
        removal.forgotten_by.insert(node, log.index);

        let is_still_known = log.view.nodes().any(|(other, view)| {
            other != node && view.id() != Some(id) && view.is_running() && view.knows(id)
        });
        let change = if is_still_known {
            NodeChange::Forgotten(removal.forgotten_by.keys().copied().collect())
        } else {
            self.joined.remove(&id);
            let current_id = log.view.node(target).id();
            let is_old_id = current_id.is_some_and(|current| current != id);
            NodeChange::Removed { is_old_id, still_known_by: Vec::new() }
        };
        match removal.position {
            Some(position) => *log.change_mut(position) = ClusterChange::Node(target, change),
            None => removal.position = Some(log.push_for(target, change)),
        }
    }

    fn record_reset(&mut self, log: &mut OperationLog<'_>, node: NodeNo) {
        if let Some(id) = log.view.node(node).id() {
            self.joined.remove(&id);
        }
        // `del-node` resets the node that it has removed.
        if !matches!(log.last_change_mut(node), Some(NodeChange::Removed { .. })) {
            log.push_for(node, NodeChange::Reset);
        }
    }
}

fn record_new_master(log: &mut OperationLog<'_>, node: NodeNo, master: NodeIx) {
    let Some(master) = log.trace.node(master) else { return };
    if let Some(ClusterChange::Node(last, NodeChange::Joined(first_master @ None))) =
        log.operations.completed.last_mut().map(|last| &mut last.change)
        && *last == node
    {
        *first_master = Some(master);
        return;
    }
    log.push_for(node, NodeChange::MasterChanged(master));
}

/// Returns true if a node knows no other one. A handshake does not count.
fn is_alone(log: &OperationLog<'_>, node: NodeNo) -> bool {
    let view = log.view.node(node);
    view.known().all(|id| Some(id) == view.id() || log.trace.node(id).is_none())
}
