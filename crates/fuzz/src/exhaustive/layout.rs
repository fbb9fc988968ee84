//! Describes a resolved cluster as a graph whose automorphisms are the cluster's symmetries.
//!
//! Two nodes are interchangeable only if the swap preserves their settings, versions, roles,
//! shards, hosts, zones and workloads, and if the scenario cannot tell them apart (`identity`).

use std::collections::BTreeMap;

use crate::exhaustive::equivalence::ShardClass;
use crate::exhaustive::symmetry::LabelledGraph;
use crate::exhaustive::{Equivalence, equivalence};
use sim_analysis::domains::{DomainKind, named_groups, named_hosts};
use sim_analysis::equivalence::{first_occurrence_indices, node_classes};
use sim_engine::{NodeNo, Site};
use sim_scenario::GroupKind;
use sim_scenario::plan::Plan;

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
    pub(super) fn of(plan: &Plan, members: &[NodeNo], unit: DomainKind) -> Option<ClusterLayout> {
        let units = group_by_unit(plan, members, unit)?;

        // Listing the nodes shard by shard lets the search for symmetries reject candidates early.
        let mut vertices = Vec::new();
        for shard in &plan.masters {
            for &node in std::iter::once(&shard.node).chain(&shard.replicas) {
                let unit = units.iter().position(|unit| unit.contains(&node));
                vertices.push(Vertex { node, master: shard.node, unit });
            }
        }

        let colours = vertex_colours(plan, &vertices, members);
        Some(ClusterLayout {
            units,
            unit_of: vertices.iter().map(|vertex| vertex.unit).collect(),
            master_of: vertices.iter().map(|vertex| vertex.master).collect(),
            graph: placement_graph(plan, &vertices, &colours),
        })
    }

    /// Returns which nodes the search treats as interchangeable: none, the replicas within a shard,
    /// or whole shards. A unit is a group of nodes that a partition never separates.
    pub(super) fn equivalence(&self) -> Equivalence {
        let mut moves_unit = false;
        let mut moves_shard = false;
        for permutation in self.graph.automorphisms().generators {
            for (vertex, image) in permutation.into_iter().enumerate() {
                moves_unit |= self.unit_of[vertex] != self.unit_of[image];
                moves_shard |= self.master_of[vertex] != self.master_of[image];
            }
        }

        if !moves_unit {
            return Equivalence::None;
        }
        if !moves_shard {
            return Equivalence::Replicas;
        }
        Equivalence::SimilarShards
    }
}

/// A node of the cluster that is formed when the plan starts.
struct Vertex {
    node: NodeNo,
    master: NodeNo,
    /// `None` if the node is down.
    unit: Option<usize>,
}

/// The properties that two nodes must share to be interchangeable.
#[derive(PartialEq)]
struct NodeTraits<'a> {
    /// The node itself, if no two nodes are alike.
    unique_node: Option<NodeNo>,
    is_master: bool,
    is_running: bool,
    shard_class: &'a ShardClass,
    node_class: usize,
    /// For each workload, whether its clients run at this node.
    has_clients: Vec<bool>,
}

/// Colours the vertices for the symmetry search. A colour is the index of the first vertex whose
/// node has the same traits, and only nodes of one colour can be swapped.
fn vertex_colours(plan: &Plan, vertices: &[Vertex], members: &[NodeNo]) -> Vec<usize> {
    // A member that joins during the setup has no vertex, so no symmetry can be trusted.
    let running = vertices.iter().filter(|vertex| vertex.unit.is_some()).count();
    let all_differ = equivalence::distinguishes_nodes(plan) || running != members.len();

    let masters = plan.masters.iter().map(|shard| shard.node);
    let classes: BTreeMap<_, _> = masters.zip(equivalence::shard_classes(plan)).collect();
    let node_classes = node_classes(plan);

    let mut traits = Vec::new();
    for &Vertex { node, master, .. } in vertices {
        let client_sites = plan.workloads.iter().map(|workload| workload.settings.site);
        traits.push(NodeTraits {
            unique_node: all_differ.then_some(node),
            is_master: node == master,
            is_running: members.contains(&node),
            shard_class: &classes[&master],
            node_class: node_classes[node.index()],
            has_clients: client_sites
                .map(|site| site == Site::Beside(node) || site == Site::Node(node))
                .collect(),
        });
    }
    first_occurrence_indices(&traits)
}

/// Builds the graph whose edges record which nodes share a shard, IP address, unit, host or zone.
fn placement_graph(plan: &Plan, vertices: &[Vertex], colours: &[usize]) -> LabelledGraph {
    // The label of a loop is the colour of its vertex.
    let mut graph = LabelledGraph::new(vertices.len(), |from, to| {
        if from == to {
            colours[from] as u32
        } else {
            u32::from(vertices[from].master == vertices[to].master)
        }
    });
    if !graph.is_searchable() {
        return graph;
    }

    // Each `with` adds one more relation to the edge labels.
    let ip = |vertex: usize| plan.nodes[vertices[vertex].node.index()].address.ip();
    graph = graph.with_relation(|from, to| ip(from) == ip(to));
    graph = graph.with_relation(|from, to| vertices[from].unit == vertices[to].unit);
    for (_, kind) in GroupKind::ALL {
        graph = graph.with_relation(|from, to| {
            share_group(plan, kind, vertices[from].node, vertices[to].node)
        });
    }
    graph
}

fn share_group(plan: &Plan, kind: GroupKind, node: NodeNo, peer: NodeNo) -> bool {
    node_groups(plan, kind).any(|group| group.contains(&node) && group.contains(&peer))
}

fn node_groups(plan: &Plan, kind: GroupKind) -> impl Iterator<Item = &[NodeNo]> {
    plan.roster.group_names(kind).map(move |name| plan.roster.group(kind, name))
}

/// Groups `members` by `unit`. Returns `None` if one of them has no such host or zone.
fn group_by_unit(plan: &Plan, members: &[NodeNo], unit: DomainKind) -> Option<Vec<Vec<NodeNo>>> {
    let groups = match unit {
        DomainKind::Node => return Some(members.iter().map(|&node| vec![node]).collect()),
        DomainKind::Host => named_hosts(plan),
        DomainKind::Zone => named_groups(plan, GroupKind::Zone),
    };

    let mut group_indices = Vec::new();
    for node in members {
        group_indices.push(groups.iter().position(|(_, nodes)| nodes.contains(node))?);
    }

    // Collect each group at the index of its first member, which keeps the members' order.
    let mut units = vec![Vec::new(); members.len()];
    for (&node, first_member) in members.iter().zip(first_occurrence_indices(&group_indices)) {
        units[first_member].push(node);
    }
    units.retain(|unit| !unit.is_empty());
    Some(units)
}
