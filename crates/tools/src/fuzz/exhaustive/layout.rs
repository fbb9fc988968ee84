//! Describes a resolved cluster as a graph whose automorphisms are the cluster's symmetries.
//!
//! Two nodes are interchangeable only if the swap preserves their settings, versions, roles,
//! shards, hosts, zones and workloads. Node IDs, addresses, config epochs and slot numbers are
//! treated as arbitrary names.

use crate::fuzz::exhaustive::bounds::PartitionUnit;
use crate::fuzz::exhaustive::symmetry::{LabelledGraph, first_equal};
use sim_engine::network::{NodeNo, Site};
use sim_engine::workload::Settings;
use sim_engine::world::FormedMaster;
use sim_node::config::Config;
use sim_scenario::condition::Condition;
use sim_scenario::plan::Plan;
use sim_scenario::roster::GroupKind;
use sim_scenario::step::Step;
use sim_store::slot::{Slot, SlotSet};

/// The number of keys per workload that are examined to find the shards that it writes to.
const KEYS_MAX: usize = 1_000_000;

/// The nodes of a cluster and the relations between them.
pub(super) struct ClusterLayout {
    /// The groups of running nodes that a partition keeps together.
    pub(super) units: Vec<Vec<NodeNo>>,
    /// The unit of each vertex of the graph, or `None` for a node that is down.
    pub(super) unit_of: Vec<Option<usize>>,
    pub(super) graph: LabelledGraph,
}

impl ClusterLayout {
    /// Describes the cluster of `plan`. `members` are the nodes that run when the faults start.
    ///
    /// Returns `None` if `unit` is a host or zone and some running node has none.
    pub(super) fn of(
        plan: &Plan,
        members: &[NodeNo],
        unit: PartitionUnit,
    ) -> Option<ClusterLayout> {
        // Listing the nodes shard by shard lets the search for symmetries reject candidates early.
        let nodes: Vec<(NodeNo, &FormedMaster)> = (plan.masters.iter())
            .flat_map(|shard| {
                [&shard.node].into_iter().chain(&shard.replicas).map(move |&node| (node, shard))
            })
            .collect();
        let units = units(plan, members, unit)?;
        let unit_of = |&(node, _): &(NodeNo, _)| units.iter().position(|it| it.contains(&node));
        let unit_of: Vec<Option<usize>> = nodes.iter().map(unit_of).collect();

        let is_anonymous =
            plan.steps.iter().all(|step| !step.has_names && is_anonymous(&step.step))
                && unit_of.iter().flatten().count() == members.len();
        let written: Vec<SlotSet> = plan.workloads.iter().map(|it| slots(&it.settings)).collect();
        let colour = |&(node, shard): &(NodeNo, &FormedMaster)| {
            let own = &plan.nodes[node.index()];
            let is_beside = |site| site == Site::Beside(node) || site == Site::Node(node);
            let workloads = plan.workloads.iter().zip(&written).map(|(workload, slots)| {
                let has_keys = shard.slots.iter().any(|slot| slots.contains(slot));
                (has_keys, is_beside(workload.settings.site))
            });
            (
                (!is_anonymous).then_some(node),
                (node == shard.node, members.contains(&node), shard.slots.is_empty()),
                Config { port: 0, lines: Vec::new(), ..own.config.clone() },
                (own.clock_offset, &own.nodes_conf, own.server.as_ref().map(|it| &it.value)),
                workloads.collect::<Vec<_>>(),
            )
        };
        let colours = first_equal(&nodes.iter().map(colour).collect::<Vec<_>>());
        let mut graph = LabelledGraph::new(nodes.len(), |from, to| match from == to {
            true => colours[from] as u32,
            false => u32::from(nodes[from].1.node == nodes[to].1.node),
        });
        if graph.is_searchable() {
            let ip = |vertex: usize| plan.nodes[nodes[vertex].0.index()].address.ip();
            graph = graph.with(|from, to| ip(from) == ip(to));
            graph = graph.with(|from, to| unit_of[from] == unit_of[to]);
            for (_, kind) in GroupKind::ALL {
                graph = graph.with(|from, to| {
                    let has_both = |group: &[NodeNo]| {
                        group.contains(&nodes[from].0) && group.contains(&nodes[to].0)
                    };
                    groups(plan, kind).any(has_both)
                });
            }
        }
        Some(ClusterLayout { units, unit_of, graph })
    }
}

fn groups(plan: &Plan, kind: GroupKind) -> impl Iterator<Item = &[NodeNo]> {
    plan.roster.group_names(kind).map(move |name| plan.roster.group(kind, name))
}

fn units(plan: &Plan, members: &[NodeNo], unit: PartitionUnit) -> Option<Vec<Vec<NodeNo>>> {
    let kind = match unit {
        PartitionUnit::Node => return Some(members.iter().map(|&node| vec![node]).collect()),
        PartitionUnit::Host => GroupKind::Host,
        PartitionUnit::Zone => GroupKind::Zone,
    };
    let group = |node| groups(plan, kind).position(|group| group.contains(node));
    let first = first_equal(&members.iter().map(group).collect::<Option<Vec<_>>>()?);
    let mut units = vec![Vec::new(); members.len()];
    members.iter().zip(first).for_each(|(&node, first)| units[first].push(node));
    units.retain(|unit| !unit.is_empty());
    Some(units)
}

/// Returns the slots of a workload's keys.
fn slots(workload: &Settings) -> SlotSet {
    let keys = (0..workload.clients)
        .flat_map(|client| (0..workload.keys).map(move |key| (client, key)))
        .map(|(client, key)| format!("{}:{client}:{key}", workload.prefix));
    let mut slots = SlotSet::default();
    for key in keys.take(KEYS_MAX) {
        slots.insert(Slot::of_key(key.as_bytes()));
    }
    slots
}

/// Returns true if a step cannot tell one node or shard from another.
fn is_anonymous(step: &Step) -> bool {
    match step {
        Step::Expect(condition) | Step::WaitUntil(condition, _) => is_cluster_wide(condition),
        Step::Wait(_) | Step::ExpectInvariants(_) | Step::Note(_) => true,
        _ => step.is_about_workload(),
    }
}

fn is_cluster_wide(condition: &Condition) -> bool {
    match condition {
        Condition::Cluster(_) | Condition::NodesAgree | Condition::EpochsDiffer => true,
        Condition::Not(inner) => is_cluster_wide(inner),
        Condition::All(parts) => parts.iter().all(is_cluster_wide),
        _ => false,
    }
}
