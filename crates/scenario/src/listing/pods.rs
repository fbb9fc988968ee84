//! Matches the nodes of a listing to Kubernetes pods, workers and zones.

use std::collections::BTreeSet;

use crate::listing::host::{self, ListedHost};
use crate::listing::tables::{Pod, Tables};
use crate::listing::{
    Deployment, Evidence, EvidenceKind, ListedCluster, ListedNode, ListingError, ListingErrorKind,
    NodeListing, is_synthetic,
};

/// Returns the pod and the namespace in a hostname such as `cache-0.cache.prod.svc.cluster.local`.
pub(super) fn pod_from_hostname(name: &str) -> Option<(String, String)> {
    match name.split('.').collect::<Vec<_>>()[..] {
        [pod, _, namespace, "svc", ..] => Some((host::name(pod)?, host::name(namespace)?)),
        _ => None,
    }
}

/// Gives a node that does not know its own address the address of its pod.
pub(super) fn add_own_addresses(
    views: &mut [NodeListing],
    tables: &Tables,
    namespace: Option<&str>,
) {
    for view in views {
        let pod = view.queried_pod.as_ref().and_then(|name| find_by_name(tables, name, namespace));
        if let Some(ip) = pod.and_then(|pod| pod.ip) {
            view.queried_host = Some(ListedHost::Ip(ip));
        }
    }
}

/// Records the pod, worker and zone of each node.
pub(super) fn assign(
    cluster: &mut ListedCluster,
    views: &[NodeListing],
    tables: &Tables,
) -> Result<(), ListingError> {
    for node in &mut cluster.nodes {
        if node.facts.pod.is_none() {
            node.facts.pod = infer_pod_name(node, views);
        }
    }

    let rows = match_rows(cluster, tables)?;
    for (node, row) in cluster.nodes.iter_mut().zip(&rows) {
        if let Some(pod) = row {
            copy_row(node, pod, &rows, tables);
        }
        // The worker's zone takes precedence over any other source.
        if let Some(worker) = &node.facts.worker
            && let Some(Some(zone)) = tables.workers.get(worker)
        {
            node.facts.zone = Some(zone.clone());
        }
    }

    cluster.deployment.unready_pods = unready_siblings(&rows, tables);
    if let Some(kubernetes) = &mut cluster.deployment.kubernetes
        && let Some(namespace) = common_namespace(&rows)
    {
        kubernetes.namespace = Some(namespace.to_owned());
    }
    if let Some(note) = unused_tables(&cluster.nodes, tables) {
        cluster.notes.push(note.to_owned());
    }
    Ok(())
}

/// Returns the pod in which the node was queried, or else the pod in its hostname.
fn infer_pod_name(node: &ListedNode, views: &[NodeListing]) -> Option<String> {
    for view in views {
        if let Some(pod) = &view.queried_pod
            && view.entries.iter().any(|entry| entry.id == node.id && entry.flags.myself)
        {
            return Some(pod.clone());
        }
    }
    let (pod, _namespace) = pod_from_hostname(node.host_name.as_deref()?)?;
    Some(pod)
}

/// Returns each node's row in the pod table. Fails if a table with addresses matches no node.
///
/// Names take precedence over addresses, because a restarted pod usually has a new address and its
/// old one may already belong to another pod.
fn match_rows<'t>(
    cluster: &ListedCluster,
    tables: &'t Tables,
) -> Result<Vec<Option<&'t Pod>>, ListingError> {
    let nodes = &cluster.nodes;
    let namespace = cluster.deployment.namespace();
    let mut rows: Vec<_> = nodes.iter().map(|node| row_by_name(node, tables, namespace)).collect();

    // Running nodes are matched first, because their addresses are current.
    for is_up in [true, false] {
        let taken: Vec<&Pod> = rows.iter().flatten().copied().collect();
        for (node, row) in nodes.iter().zip(&mut rows) {
            if node.is_up == is_up && row.is_none() && node.facts.pod.is_none() {
                *row = row_by_address(node, tables, &taken);
            }
        }
    }

    if rows.iter().all(Option::is_none)
        && let Some(pod) = tables.pods.iter().find(|pod| pod.ip.is_some())
    {
        return Err(ListingError {
            problem: ListingErrorKind::NoPod,
            span: pod.span.clone(),
            related: nodes.first().map(|node| (node.span.clone(), "the first node")),
        });
    }
    Ok(rows)
}

fn row_by_name<'t>(
    node: &ListedNode,
    tables: &'t Tables,
    namespace: Option<&str>,
) -> Option<&'t Pod> {
    let name = node.facts.pod.as_deref().or(short_hostname(node))?;
    if let Some(pod) = find_by_name(tables, name, namespace) {
        return Some(pod);
    }
    // The address tells apart pods of the same name in different namespaces.
    tables.pods.iter().rfind(|pod| pod.name == name && pod.ip == Some(node.address.ip()))
}

/// Finds a pod at the node's address that is not `taken`, preferably a member of a StatefulSet. A
/// node that is down is only matched to a pod with a name like those of the other nodes.
fn row_by_address<'t>(node: &ListedNode, tables: &'t Tables, taken: &[&Pod]) -> Option<&'t Pod> {
    tables
        .pods
        .iter()
        .filter(|pod| pod.ip == Some(node.address.ip()) && !has_finished(pod))
        .filter(|pod| {
            !taken.iter().any(|other| other.name == pod.name && other.namespace == pod.namespace)
        })
        .filter(|pod| node.is_up || taken.iter().any(|other| stem(other) == stem(pod)))
        .max_by_key(|pod| has_ordinal(pod))
}

fn short_hostname(node: &ListedNode) -> Option<&str> {
    node.host_name.as_deref()?.split('.').next()
}

/// Copies the columns of `pod` to the node that it was matched to.
fn copy_row(node: &mut ListedNode, pod: &Pod, rows: &[Option<&Pod>], tables: &Tables) {
    // With `hostNetwork`, the address only identifies the worker.
    let is_matched_by_name = node.facts.pod.is_some() || short_hostname(node) == Some(&pod.name);
    if is_matched_by_name || !is_address_ambiguous(pod, rows, tables) {
        node.facts.pod = Some(pod.name.clone());
        node.facts.pod_status.clone_from(&pod.status);
    }

    let listed_ip = node.address.ip();
    node.facts.pod_ip = pod.ip.filter(|ip| *ip != listed_ip && !is_synthetic(listed_ip));
    node.facts.worker.clone_from(&pod.worker);
    if pod.zone.is_some() {
        node.facts.zone.clone_from(&pod.zone);
    }
}

/// Returns true if several nodes were matched to `pod`, or if a similar pod has the same address.
fn is_address_ambiguous(pod: &Pod, rows: &[Option<&Pod>], tables: &Tables) -> bool {
    let matched_nodes = rows.iter().flatten().filter(|row| row.span == pod.span).count();
    if matched_nodes > 1 {
        return true;
    }
    tables
        .pods
        .iter()
        .filter(|other| other.name != pod.name && !has_finished(other))
        .any(|other| other.ip == pod.ip && has_ordinal(other) == has_ordinal(pod))
}

fn common_namespace<'t>(rows: &[Option<&'t Pod>]) -> Option<&'t str> {
    let namespaces: BTreeSet<&str> =
        rows.iter().flatten().filter_map(|pod| pod.namespace.as_deref()).collect();
    if namespaces.len() == 1 { namespaces.first().copied() } else { None }
}

/// Returns the pods and workers that are not ready or keep restarting, except those known to be
/// unrelated to the cluster.
pub(super) fn signals(
    nodes: &[ListedNode],
    deployment: &Deployment,
    tables: &Tables,
) -> Vec<Evidence> {
    let mut evidences = Vec::new();

    // Unless every node's pod is known, any pod that has not terminated may be one of them.
    let cluster_pods = Vec::from_iter(nodes.iter().filter_map(|node| node.facts.pod.as_ref()));
    let knows_all_pods = !nodes.is_empty() && cluster_pods.len() == nodes.len();
    for pod in tables.current_pods().filter(|pod| may_be_in_namespace(pod, deployment.namespace()))
    {
        let is_related =
            deployment.unready_pods.contains(&pod.name) || cluster_pods.contains(&&pod.name);
        let may_be_related = !knows_all_pods && !has_finished(pod);
        if is_related || may_be_related {
            evidences.extend(pod_signal(pod));
        }
    }

    let cluster_workers =
        Vec::from_iter(nodes.iter().filter_map(|node| node.facts.worker.as_ref()));
    let knows_all_workers = !nodes.is_empty() && cluster_workers.len() == nodes.len();
    for (worker, status) in &tables.worker_statuses {
        let may_be_related = !knows_all_workers || cluster_workers.contains(&worker);
        if may_be_related && !status.starts_with("Ready") {
            let quote = format!("{worker} {status}");
            evidences.push(Evidence::new(EvidenceKind::WorkerNotReady, &quote, None));
        }
    }
    evidences
}

fn pod_signal(pod: &Pod) -> Option<Evidence> {
    if !pod.is_ready() {
        let ready = pod.ready.as_deref().unwrap_or_default();
        let status = pod.status.as_deref().unwrap_or_default();
        let quote = format!("{} {ready} {status}", pod.name);
        return Some(Evidence::new(EvidenceKind::PodNotReady, &quote, None));
    }

    let restarts = pod.restarts.as_ref().filter(|restarts| restarts.are_frequent())?;
    let mut quote = format!("{}: {} restarts", pod.name, restarts.count);
    if let Some(age) = &restarts.pod_age {
        quote += &format!(" in {age}");
    }
    if let Some(last) = &restarts.last {
        quote += &format!(", the last {last} ago");
    }
    Some(Evidence::new(EvidenceKind::PodRestarts, &quote, None))
}

/// Returns false if the pod is known to be in another namespace.
fn may_be_in_namespace(pod: &Pod, namespace: Option<&str>) -> bool {
    match (&pod.namespace, namespace) {
        (Some(actual), Some(expected)) => actual == expected,
        _ => true,
    }
}

/// Returns the last row with this name, unless several namespaces have such a pod.
fn find_by_name<'t>(tables: &'t Tables, name: &str, namespace: Option<&str>) -> Option<&'t Pod> {
    let mut pods = tables
        .pods
        .iter()
        .rev()
        .filter(|pod| pod.name == name && may_be_in_namespace(pod, namespace));
    let last = pods.next()?;
    pods.all(|pod| pod.namespace == last.namespace).then_some(last)
}

/// Returns the unready pods in the StatefulSets of the matched rows. A pending pod is among them,
/// although it has no address and so matches no node.
fn unready_siblings(rows: &[Option<&Pod>], tables: &Tables) -> Vec<String> {
    let sets: Vec<_> = rows.iter().flatten().filter_map(|pod| stateful_set(pod)).collect();
    tables
        .current_pods()
        .filter(|pod| !pod.is_ready())
        .filter(|pod| stateful_set(pod).is_some_and(|set| sets.contains(&set)))
        .map(|pod| pod.name.clone())
        .collect()
}

/// Returns the namespace and the name of the pod's StatefulSet.
fn stateful_set(pod: &Pod) -> Option<(Option<&str>, &str)> {
    let (name, _ordinal) = crate::step::split_pod_name(&pod.name)?;
    Some((pod.namespace.as_deref(), name))
}

/// Returns true if the pod has terminated, in which case its address may have been reused.
fn has_finished(pod: &Pod) -> bool {
    matches!(pod.status.as_deref(), Some("Completed" | "Succeeded" | "Failed" | "Evicted"))
}

fn stem(pod: &Pod) -> (Option<&str>, &Option<String>) {
    (pod.name.split('-').next(), &pod.namespace)
}

/// Returns true if the pod is named like a member of a StatefulSet.
fn has_ordinal(pod: &Pod) -> bool {
    pod.name.rsplit('-').next().is_some_and(|last| last.len() < 5 && last.parse::<u16>().is_ok())
}

/// Returns a note if a table did not provide the information that it was passed for.
fn unused_tables(nodes: &[ListedNode], tables: &Tables) -> Option<&'static str> {
    let has_workers = nodes.iter().any(|node| node.facts.worker.is_some());
    let has_zones = nodes.iter().any(|node| node.facts.zone.is_some());

    if !tables.pods.is_empty() && !has_workers {
        Some("the pod table does not show the nodes' workers; use `kubectl get pods -o wide`")
    } else if tables.workers.is_empty() || has_zones {
        None
    } else if has_workers {
        Some(
            "the node table shows no zone for the nodes' workers; use `kubectl get nodes -L topology.kubernetes.io/zone`",
        )
    } else {
        Some("the node table is ignored without a pod table; add `kubectl get pods -o wide`")
    }
}
