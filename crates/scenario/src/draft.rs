//! Generates a starter scenario from an existing cluster, with a script that kills one master.

use crate::diagnostic::Rejected;
use crate::listing::{self, ListedCluster, ListedNode, ListingError};
use crate::located::Located;
use crate::plan::listing_diagnostics;
use crate::source::Source;
use crate::units::plural;
use crate::{reject, text};
use sim_core::majority;

/// Parses the contents of a file as CLUSTER NODES output.
///
/// # Errors
/// Fails if the listing is invalid or incomplete.
pub fn cluster(name: &str, bytes: &[u8]) -> Result<ListedCluster, Box<Rejected>> {
    let files = [(name.to_owned(), bytes.to_vec())];
    read_all(&files, |texts| listing::read(texts[0].1))
}

/// Returns the text of [`text::decode`], for callers that tolerate encoding errors.
#[must_use]
pub fn decode(bytes: &[u8]) -> String {
    text::decode(bytes).0
}

/// Decodes `files`, passes them to `read`, and converts any errors to diagnostics. The `read`
/// callback receives each file's text together with its offset in the combined source.
///
/// # Errors
/// Fails if a file has no usable text, or if the `read` callback fails.
pub fn read_all<T>(
    files: &[(String, Vec<u8>)],
    read: impl FnOnce(&[(usize, &str)]) -> Result<T, Vec<ListingError>>,
) -> Result<T, Box<Rejected>> {
    let texts: Vec<_> = files.iter().map(|(_, bytes)| text::decode(bytes)).collect();

    // Combine the files into one source, in which the first is the main file.
    let mut source = Source::new("", "");
    let mut texts_with_offsets = Vec::new();
    let mut encoding_errors = Vec::new();
    for ((name, _), (text, encoding_error)) in files.iter().zip(&texts) {
        let mut offset = 0;
        if texts_with_offsets.is_empty() {
            source = Source::new(name, text);
        } else {
            offset = source.add(name, text);
        }
        texts_with_offsets.push((offset, text.as_str()));

        if let Some(mut error) = encoding_error.clone() {
            error.span = offset + error.span.start..offset + error.span.end;
            if text.is_empty() {
                return reject(source, vec![error]);
            }
            encoding_errors.push(error);
        }
    }

    read(&texts_with_offsets).or_else(|errors| {
        // Offsets are relative to the start of the first file.
        let start_of_source = Located { span: 0..0, value: String::new() };
        // Invalid bytes are harmless in the text around a listing, but may be why it was rejected.
        encoding_errors.extend(listing_diagnostics(&start_of_source, errors));
        reject(source, encoding_errors)
    })
}

/// Generates a scenario from a file that contains CLUSTER NODES output.
///
/// # Errors
/// Fails if the listing is invalid or incomplete.
pub fn from_listing(name: &str, bytes: &[u8]) -> Result<String, Box<Rejected>> {
    cluster(name, bytes).map(|cluster| generate(&cluster))
}

/// Generates a scenario for `cluster`.
#[must_use]
fn generate(cluster: &ListedCluster) -> String {
    generate_with_version(cluster, None)
}

/// Generates a scenario for `cluster` whose nodes run `version`.
#[must_use]
pub fn generate_with_version(cluster: &ListedCluster, version: Option<&str>) -> String {
    let version_line = version.map_or_else(String::new, |version| {
        format!("version = \"{version}\" # see `sim versions` for the choices\n")
    });
    let nodes = &cluster.nodes;
    let masters = nodes.iter().filter(|node| node.slots().is_some()).count();
    let hosts = cluster.machines();
    let counts = format!("{}, {}", plural(nodes.len(), "node"), plural(hosts.len(), "host"));

    let (title, steps) = match victim(cluster) {
        Some((victim, observer)) => {
            let title = format!("Failover after {} is killed", victim.display_name());
            (title, failover(cluster, victim, observer))
        }
        None => ("Current state of the cluster".to_owned(), inspection_steps(nodes)),
    };
    let steps = steps.join("\n");
    let data = cluster.data().toml_after_config();

    format!(
        "# Generated from CLUSTER NODES: {masters} masters with slots, {counts}.\n\
         # Run this scenario with `sim run FILE`.\n\
         title = \"{title}\"\n\
         seed  = 1 # try other seeds with `sim run FILE --seed 2`\n\n\
         [config] # redis.conf directives for all nodes; adjust these to match your cluster\n\
         cluster-node-timeout = 15000\n{data}\n\
         [cluster] # each master is followed by its replicas\n\
         {version_line}\
         nodes = '''\n{}'''\n\n\
         [test] # `sim test` omits node IDs, times and counters\n\
         stable = true\n\
         deny-warnings = true # fail for every kind of warning, also in `sim run`\n\n\
         [script] # shell commands, faults and assertions\n\
         auto-wait = true # the cluster settles after each fault or operation, unless a wait follows\n\
         steps = '''\n{steps}\n'''\n",
        cluster
    )
}

/// Picks a master whose failure the cluster can survive, and another master to observe the failure.
/// Prefers a master with a replica on another host.
fn victim(cluster: &ListedCluster) -> Option<(&ListedNode, &ListedNode)> {
    let nodes = &cluster.nodes;
    let masters: Vec<&ListedNode> = nodes.iter().filter(|node| node.slots().is_some()).collect();
    let running: Vec<&ListedNode> = masters.iter().copied().filter(|node| node.is_up).collect();

    // A failover needs votes from a majority of the masters.
    let survivors = running.len().saturating_sub(1);
    if survivors < majority(masters.len()) {
        return None;
    }

    let victim = running
        .iter()
        .find(|master| has_remote_replica(nodes, master))
        .or_else(|| running.iter().find(|master| eligible_replicas(nodes, master).count() > 0))?;
    let observer = running.iter().find(|master| master.id != victim.id)?;
    Some((victim, observer))
}

fn has_remote_replica(nodes: &[ListedNode], master: &ListedNode) -> bool {
    eligible_replicas(nodes, master).any(|replica| replica.machine() != master.machine())
}

fn eligible_replicas<'n>(
    nodes: &'n [ListedNode],
    master: &ListedNode,
) -> impl Iterator<Item = &'n ListedNode> {
    let id = master.id;
    nodes.iter().filter(move |node| node.master() == Some(id) && node.is_up && !node.nofailover)
}

/// Returns the steps that kill `victim` and follow the failover from `observer`.
fn failover(cluster: &ListedCluster, victim: &ListedNode, observer: &ListedNode) -> Vec<String> {
    let victim_name = victim.display_name();
    let observer_name = observer.display_name();
    let address = observer.address;
    let mut steps = vec![
        "wait 5s".to_owned(),
        format!("kill {victim_name}"),
        format!("wait until {observer_name} sees {victim_name} fail within 1m"),
        "wait until cluster recovers within 1m".to_owned(),
        "wait until cluster settles".to_owned(),
        format!("redis-cli -h {} -p {} cluster nodes", address.ip(), address.port()),
    ];

    // The new owner can only be predicted if there is a single candidate.
    let replicas: Vec<_> = eligible_replicas(&cluster.nodes, victim).collect();
    if let [replica] = replicas[..]
        && let Some(slots) = victim.slots()
        && let Some((first_slot, _)) = slots.runs().next()
    {
        steps.push(format!("expect slot {first_slot} owner {}", replica.display_name()));
    }
    steps
}

fn inspection_steps(nodes: &[ListedNode]) -> Vec<String> {
    let mut steps = vec!["wait 5s".to_owned()];
    if let Some(ListedNode { address, .. }) = nodes.iter().find(|node| node.is_up) {
        steps.push(format!("redis-cli -h {} -p {} cluster nodes", address.ip(), address.port()));
    }
    steps
}
