//! Describes a resolved cluster as a graph whose automorphisms are the cluster's symmetries.
//!
//! Two nodes are interchangeable only if the swap preserves their settings, versions, roles,
//! shards, hosts, zones and workloads, and if the scenario cannot tell them apart (`identity`).

use std::collections::BTreeMap;

use crate::exhaustive::bounds::PartitionUnit;
use crate::exhaustive::symmetry::{LabelledGraph, first_equal};
use crate::exhaustive::{Equivalence, Numbering, identity};
use sim_engine::network::{NodeNo, Site};
use sim_engine::world::FormedMaster;
use sim_node::config::Config;
use sim_scenario::plan::Plan;
use sim_scenario::roster::GroupKind;

/// The nodes of a cluster and the relations between them.
pub(super) struct ClusterLayout {
    /// The groups of running nodes that a partition keeps together.
    pub(super) units: Vec<Vec<NodeNo>>,
    /// The unit of each vertex of the graph, or `None` for a node that is down.
    pub(super) unit_of: Vec<Option<usize>>,
    /// The master of each vertex's shard.
    master_of: Vec<NodeNo>,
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
        numbering: Numbering,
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

        let is_anonymous = !identity::distinguishes_nodes(plan, numbering)
            && unit_of.iter().flatten().count() == members.len();
        let masters = plan.masters.iter().map(|shard| shard.node);
        let classes: BTreeMap<_, _> =
            masters.zip(identity::shard_classes(plan, numbering)).collect();
        let colour = |&(node, shard): &(NodeNo, &FormedMaster)| {
            let own = &plan.nodes[node.index()];
            let is_beside = |site| site == Site::Beside(node) || site == Site::Node(node);
            let workloads = plan.workloads.iter().map(|workload| is_beside(workload.settings.site));
            (
                (!is_anonymous).then_some(node),
                (node == shard.node, members.contains(&node), &classes[&shard.node]),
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
        let master_of = nodes.iter().map(|(_, shard)| shard.node).collect();
        Some(ClusterLayout { units, unit_of, master_of, graph })
    }

    /// Returns the widest kind of swap among the symmetries that change a partition.
    pub(super) fn equivalence(&self, numbering: Numbering) -> Equivalence {
        let mut moves_unit = false;
        let mut moves_shard = false;
        for images in self.graph.automorphisms().generators {
            for (vertex, image) in images.into_iter().enumerate() {
                moves_unit |= self.unit_of[vertex] != self.unit_of[image];
                moves_shard |= self.master_of[vertex] != self.master_of[image];
            }
        }

        match numbering {
            _ if !moves_unit => Equivalence::Nothing,
            _ if !moves_shard => Equivalence::Replicas,
            Numbering::Current => Equivalence::SimilarShards,
            Numbering::Original => Equivalence::ShardsOfAnySize,
        }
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
