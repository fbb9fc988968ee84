//! Describes the placement of nodes on hosts and in zones, and what is unknown about it.

use crate::diagnosis::{Diagnosis, ZoneProblem, ZoneRisk};
use crate::report::words::join_names;
use sim_analysis::domains::DomainKind;
use sim_scenario::listing::{ListedCluster, ListedNode};

/// The maximum number of nodes to name in a caveat.
const NAMES_MAX: usize = 3;

/// Returns the limits of any conclusion about the cluster's hosts, zones and settings.
#[must_use]
pub fn caveats(cluster: &ListedCluster) -> Vec<String> {
    placement_caveats(cluster).into_iter().chain(settings_caveat(cluster)).collect()
}

pub(super) fn settings_caveat(cluster: &ListedCluster) -> Option<String> {
    let names = cluster.deployment.unknown_settings.join(", ");
    (!names.is_empty()).then(|| {
        format!("Settings that were not understood, so neither checked nor simulated: {names}.")
    })
}

/// Returns warnings about the hosts and zones that the input does not show reliably.
fn placement_caveats(cluster: &ListedCluster) -> Vec<String> {
    if let Some(service) = cluster.deployment.managed {
        return vec![format!(
            "This looks like {service}. The results assume self-managed servers. The provider \
             controls failover and placement, so timings and hosts may differ, and no commands \
             are suggested."
        )];
    }
    let mut caveats = Vec::new();
    let private = cluster.nodes.iter().find(|node| node.facts.has_private_own_address);
    if let Some(node) = private.filter(|node| node.facts.worker.is_none()) {
        caveats.push(format!(
            "Placement is partly unknown: the private address {} counts as a separate host, but \
             may belong to one of the public ones.",
            node.host()
        ));
    } else if !cluster.is_placement_known() && cluster.nodes.len() > 1 {
        let kubernetes = cluster.deployment.kubernetes.as_ref();
        let namespace = kubernetes.and_then(|kubernetes| kubernetes.namespace.as_ref());
        let namespace_flag = namespace.map_or_else(String::new, |name| format!(" -n {name}"));
        let suggestion = format!("add the output of `kubectl get pods{namespace_flag} -o wide`");
        caveats.push(match name_nodes_without(cluster, |node| node.facts.worker.is_some()) {
            Some(names) => format!(
                "Placement is partly unknown: no pod table shows the worker of {names}, so each \
                 such address counts as a separate host. To check, {suggestion}."
            ),
            None if kubernetes.is_some() => format!(
                "Placement is unknown: each pod address counts as a host, but pods may share a \
                 worker. To check, {suggestion}."
            ),
            None => format!(
                "Placement is unknown: each address counts as a host, but the nodes may share a \
                 machine. On Kubernetes, {suggestion}."
            ),
        });
    }
    let zoneless = name_nodes_without(cluster, |node| node.facts.zone.is_some());
    caveats.extend(zoneless.map(|names| format!("The zone of {names} is unknown (see --zone).")));
    caveats
}

/// Names the running nodes that lack a property, if any other node has it.
fn name_nodes_without(cluster: &ListedCluster, has: fn(&ListedNode) -> bool) -> Option<String> {
    let nodes = cluster.nodes.iter().filter(|node| node.is_up && !has(node));
    let mut names: Vec<String> = nodes.map(ListedNode::display_name).collect();
    if names.len() > NAMES_MAX + 1 {
        let others = names.split_off(NAMES_MAX).len();
        names.push(format!("{others} other nodes"));
    }
    (!names.is_empty() && cluster.nodes.iter().any(has)).then(|| join_names(&names))
}

/// Describes where the replicas of a cluster without placement problems are.
pub(super) fn summary(diagnosis: &Diagnosis) -> &'static str {
    let cluster = diagnosis.cluster();
    if cluster.nodes.iter().all(|node| node.facts.zone.is_some()) {
        "each with a replica in another zone"
    } else if cluster.is_placement_known() {
        "each with a replica on another host"
    } else {
        "each with a replica at another address"
    }
}

/// Returns the stable identifier of a problem, as used in JSON output.
pub(super) fn kind(problem: &ZoneProblem) -> &'static str {
    match problem.kind {
        ZoneRisk::AllNodes => "one-zone",
        ZoneRisk::Quorum => "masters-in-one-zone",
        ZoneRisk::WholeShards => "replicas-in-its-zone",
    }
}

pub(super) fn text(diagnosis: &Diagnosis, problem: &ZoneProblem) -> String {
    let ZoneProblem { kind, zone, masters } = problem;
    match kind {
        ZoneRisk::AllNodes => {
            format!("All nodes are in zone {zone}: if it fails, the whole cluster goes down.")
        }
        ZoneRisk::Quorum => format!(
            "{} of {} slot-owning masters are in zone {zone}: if it fails, the cluster loses \
             quorum and cannot fail over.",
            masters.len(),
            diagnosis.shards().count()
        ),
        ZoneRisk::WholeShards => {
            let names: Vec<String> = masters.iter().map(|id| diagnosis.name(*id)).collect();
            let possessive = if names.len() == 1 { "its" } else { "their" };
            format!(
                "{} and all of {possessive} replicas are in zone {zone}: if it fails, {possessive} slots \
                 will be unavailable.",
                join_names(&names)
            )
        }
    }
}

/// States the requirement that the layout violates.
pub(super) fn advice(problem: &ZoneProblem) -> String {
    let need = match problem.kind {
        ZoneRisk::AllNodes | ZoneRisk::Quorum => {
            "a cluster needs at least three zones, each with fewer than half of the masters"
        }
        ZoneRisk::WholeShards => "each master needs a replica in another zone",
    };
    format!("To survive the loss of a zone, {need}.")
}

/// Returns the name of the machine that a node runs on.
pub(super) fn machine(diagnosis: &Diagnosis, id: Option<&sim_core::NodeId>) -> String {
    let first = diagnosis.cluster().nodes.iter().find(|node| diagnosis.has_host(node));
    let node = id.and_then(|id| diagnosis.node(*id)).or(first);
    node.map_or_else(String::new, ListedNode::machine)
}

pub(super) fn spare_replica_advice(unit: DomainKind) -> String {
    let place = if unit == DomainKind::Zone { "in another zone" } else { "on another host" };
    format!(
        "Add a replica {place} to each such shard. Or lower `min-replicas-to-write`, which lets a \
         partitioned master accept more writes that are then lost."
    )
}
