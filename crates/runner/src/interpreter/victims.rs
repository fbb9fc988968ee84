//! Finds the nodes that are down or cut off, and how far the others have got in detecting that.

use crate::interpreter::conditions::is_cut_from_majority;
use crate::interpreter::{ClusterView, status_name};
use sim_engine::NodeNo;
use sim_node::Flags;
use sim_scenario::plan::Plan;

/// A node that is down or cut off, as the nodes on the other side of the fault see it.
pub(super) struct UnreachableNode {
    pub(super) node: NodeNo,
    pub(super) detection: Detection,
    pub(super) owns_slots: bool,
    pub(super) replicas: Vec<NodeNo>,
    pub(super) observer: NodeNo,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Detection {
    None,
    Pfail,
    Fail,
}

impl UnreachableNode {
    pub(super) fn find_all(plan: &Plan, view: &dyn ClusterView) -> Vec<UnreachableNode> {
        let running: Vec<NodeNo> = plan.roster.members().filter(|&node| view.is_up(node)).collect();
        if running.len() == plan.roster.members().count() && view.paths().all_intact() {
            return Vec::new();
        }

        let mut masters = running.clone();
        masters.retain(|&node| view.myself(node).is_some_and(|myself| myself.slot_count > 0));
        plan.roster
            .members()
            .filter(|&node| !view.is_up(node) || is_cut_from_majority(view, node, &masters))
            .filter_map(|node| UnreachableNode::of(view, node, &running))
            .collect()
    }

    /// Returns `None` if no running node knows this one.
    fn of(view: &dyn ClusterView, node: NodeNo, running: &[NodeNo]) -> Option<UnreachableNode> {
        let id = view.id(node)?;
        let mut victim = None;
        for &observer in running.iter().filter(|&&observer| observer != node) {
            let Some(entry) = view.find(observer, id) else { continue };
            let victim = victim.get_or_insert_with(|| UnreachableNode {
                node,
                detection: Detection::None,
                owns_slots: true,
                replicas: Vec::new(),
                observer,
            });

            // A takeover replaces a master without any failure detection.
            victim.owns_slots &= entry.slot_count > 0;
            if entry.flags.any(Flags::FAIL) {
                victim.detection = Detection::Fail;
            } else if entry.flags.any(Flags::PFAIL) {
                victim.detection = victim.detection.max(Detection::Pfail);
            }
            if view.myself(observer).is_some_and(|myself| myself.master == Some(id)) {
                victim.replicas.push(observer);
            }
        }
        victim
    }

    /// Describes a victim that is not marked as FAIL.
    pub(super) fn describe(&self, plan: &Plan, view: &dyn ClusterView) -> String {
        let name = plan.name(self.node);
        let state =
            if view.is_up(self.node) { "cut off" } else { status_name(view.status(self.node)) };
        format!("{name} is {state}, but no node has marked {name} as failed yet")
    }
}
