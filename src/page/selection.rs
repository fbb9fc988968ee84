//! Selects the nodes and the period to display. For a large cluster, only the shards with activity are shown.

use std::collections::BTreeSet;

use crate::page::NODES_MAX;
use sim_analysis::trace::{EventKind, Shard, Timeline, Trace, TraceEvent};
use sim_engine::{Fault, NodeNo};
use sim_node::{FailEvidence, Notice};

#[derive(Debug, Default)]
pub(super) struct ShownNodes(BTreeSet<NodeNo>);

impl ShownNodes {
    /// Selects whole shards, up to `NODES_MAX` nodes. If `chosen` is not empty, only the shards of
    /// those nodes are selected.
    pub(super) fn of(trace: &Trace<'_>, timeline: &Timeline, chosen: &[NodeNo]) -> ShownNodes {
        let directory = &trace.plan.roster;
        if chosen.is_empty() && directory.members().count() <= NODES_MAX {
            return ShownNodes(directory.members().collect());
        }

        let mut wanted =
            if chosen.is_empty() { active_nodes(trace, timeline) } else { chosen.to_vec() };
        // Remove duplicates but keep the order, which decides the shards that still fit.
        let mut seen = BTreeSet::new();
        wanted.retain(|&node| seen.insert(node));

        let mut selected = ShownNodes::default();
        for node in wanted {
            // A standalone server does not belong to any shard.
            let shard = timeline
                .shards
                .iter()
                .find(|shard| shard.master == node || shard.replicas.contains(&node));
            if let Some(shard) = shard {
                selected.add(shard);
            }
        }

        // Fall back to as many shards as fit.
        if selected.0.is_empty() {
            for shard in &timeline.shards {
                selected.add(shard);
            }
        }
        selected
    }

    fn add(&mut self, shard: &Shard) {
        let nodes = [shard.master].into_iter().chain(shard.replicas.iter().copied());
        if self.0.contains(&shard.master) || self.0.len() + nodes.clone().count() <= NODES_MAX {
            self.0.extend(nodes);
        }
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = NodeNo> {
        self.0.iter().copied()
    }

    pub(super) fn contains(&self, node: NodeNo) -> bool {
        self.0.contains(&node)
    }
}

/// Returns the nodes involved in the run, most relevant first. Nodes that fail, start or take over
/// come before those that only detect a failure.
fn active_nodes(trace: &Trace<'_>, timeline: &Timeline) -> Vec<NodeNo> {
    let mut affected = Vec::new();
    let mut detectors = Vec::new();
    for event in trace
        .events
        .iter()
        .filter(|event| event.at >= timeline.time_origin && !event.is_loaded_state)
    {
        affected.extend(acting_node(trace, event));
        match &event.kind {
            EventKind::Fault(Fault::Partition(groups)) => affected.extend(interleave(groups)),
            EventKind::Fault(fault) => affected.extend(fault.nodes()),
            EventKind::Notice(
                node,
                Notice::Fail { peer, evidence: FailEvidence::Majority { .. } },
            ) => {
                affected.extend(trace.node(*peer));
                detectors.push(*node);
            }
            _ => {}
        }
    }
    affected.into_iter().chain(detectors).collect()
}

/// Returns the node that starts, stops, changes role or gains slots in this event.
fn acting_node(trace: &Trace<'_>, event: &TraceEvent) -> Option<NodeNo> {
    match event.kind {
        EventKind::Started(node, _) | EventKind::Crashed(node) | EventKind::Exited(node, _) => {
            Some(node)
        }
        EventKind::Notice(node, notice) => match notice {
            Notice::ElectionScheduled { .. }
            | Notice::Promoted { .. }
            | Notice::WritesPaused(_)
            | Notice::SlotMigration { .. }
            | Notice::ReplicaMigrated { .. } => Some(node),
            Notice::Slots { to: Some(to), .. } => trace.node(to).filter(|&to| to == node),
            _ => None,
        },
        _ => None,
    }
}

/// Interleaves the groups of a partition so that every side is represented on the page.
fn interleave(groups: &[Vec<NodeNo>]) -> impl Iterator<Item = NodeNo> {
    let longest = groups.iter().map(Vec::len).max().unwrap_or(0);
    (0..longest).flat_map(|at| groups.iter().filter_map(move |group| group.get(at).copied()))
}
