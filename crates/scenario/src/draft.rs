//! Generates a starter scenario from an existing cluster, with a script that kills one master.

use crate::diagnostic::Rejected;
use crate::listing::{self, ListedCluster, ListedNode, Mistake};
use crate::located::Located;
use crate::plan::listing_mistakes;
use crate::source::Source;
use crate::units::several;
use crate::{reject, text};
use sim_store::rules::majority;

/// Parses the contents of a file as CLUSTER NODES output.
///
/// # Errors
/// Fails if the listing is invalid or incomplete.
pub fn cluster(name: &str, bytes: &[u8]) -> Result<ListedCluster, Box<Rejected>> {
    let files = [(name.to_owned(), bytes.to_vec())];
    read_all(&files, |texts| listing::read(texts[0].1))
}

/// Decodes `files`, passes them to `read`, and converts its errors to diagnostics. `read` receives
/// each text with its offset in the combined source.
///
/// # Errors
/// Returns the errors from `read`.
pub fn read_all<T>(
    files: &[(String, Vec<u8>)],
    read: impl FnOnce(&[(usize, &str)]) -> Result<T, Vec<Mistake>>,
) -> Result<T, Box<Rejected>> {
    let texts: Vec<String> = files.iter().map(|(_, bytes)| text::decode(bytes).0).collect();
    let mut source: Option<Source> = None;
    let mut placed = Vec::new();
    for ((name, _), text) in files.iter().zip(&texts) {
        let start = match &mut source {
            Some(source) => source.add(name.as_str(), text.as_str()),
            None => {
                source = Some(Source::new(name.as_str(), text.as_str()));
                0
            }
        };
        placed.push((start, text.as_str()));
    }
    read(&placed).or_else(|mistakes| {
        // Offsets are relative to the start of the first file.
        let all = Located { span: 0..0, value: String::new() };
        let source = source.unwrap_or_else(|| Source::new("", ""));
        reject(source, listing_mistakes(&all, mistakes))
    })
}

/// Generates a scenario from a file that contains CLUSTER NODES output.
///
/// # Errors
/// Fails if the listing is invalid or incomplete.
pub fn of(name: &str, bytes: &[u8]) -> Result<String, Box<Rejected>> {
    cluster(name, bytes).map(|cluster| written(&cluster))
}

/// Generates a scenario for `cluster`.
#[must_use]
pub fn written(cluster: &ListedCluster) -> String {
    written_as(cluster, None)
}

/// Generates a scenario for `cluster` whose nodes run `version`.
#[must_use]
pub fn written_as(cluster: &ListedCluster, version: Option<&str>) -> String {
    let version = version.map_or_else(String::new, |version| {
        format!("version = \"{version}\" # see `sim versions` for the choices\n")
    });
    let nodes = &cluster.nodes;
    let masters = nodes.iter().filter(|node| node.slots().is_some()).count();
    let mut hosts: Vec<_> = nodes.iter().map(|node| node.address.ip()).collect();
    hosts.sort_unstable();
    hosts.dedup();
    let who = format!("{}, {}", several(nodes.len(), "node"), several(hosts.len(), "host"));
    let (title, steps) = match victim(cluster) {
        Some((victim, witness)) => {
            let title = format!("Failover after {} is killed", victim.called());
            (title, failover(cluster, victim, witness))
        }
        None => ("Current state of the cluster".to_owned(), look(nodes)),
    };
    let steps: String = steps.iter().map(|step| format!("  \"{step}\",\n")).collect();
    format!(
        "# Generated from CLUSTER NODES: {masters} masters with slots, {who}.\n\
         # Run this scenario with `sim run FILE`.\n\
         title = \"{title}\"\n\
         seed  = 1 # try other seeds with `sim run FILE --seed 2`\n\n\
         [config] # redis.conf directives for all nodes; adjust these to match your cluster\n\
         cluster-node-timeout = 15000\n\n\
         [cluster] # each master is followed by its replicas\n\
         {version}\
         nodes = '''\n{}'''\n\n\
         [script] # shell commands, faults and assertions\n\
         steps = [\n{steps}]\n",
        cluster
    )
}

/// Picks a master whose failure the cluster can survive, and another master to observe the failure.
/// Prefers a master with a replica on another host.
fn victim(cluster: &ListedCluster) -> Option<(&ListedNode, &ListedNode)> {
    let nodes = &cluster.nodes;
    let masters: Vec<&ListedNode> = nodes.iter().filter(|node| node.slots().is_some()).collect();
    let alive = masters.iter().filter(|master| master.is_up).count();
    if alive.saturating_sub(1) < majority(masters.len()) {
        return None;
    }
    let heirs = |master: &ListedNode| {
        heirs(nodes, master).map(|heir| heir.address.ip()).collect::<Vec<_>>()
    };
    let is_apart =
        |master: &&&ListedNode| heirs(master).iter().any(|ip| *ip != master.address.ip());
    let has_heir = |master: &&&ListedNode| master.is_up && !heirs(master).is_empty();
    let able = || masters.iter().filter(has_heir);
    let victim = *able().find(is_apart).or_else(|| able().next())?;
    let witness = masters.iter().find(|node| node.is_up && node.id != victim.id)?;
    Some((victim, witness))
}

fn heirs<'n>(nodes: &'n [ListedNode], master: &ListedNode) -> impl Iterator<Item = &'n ListedNode> {
    let id = master.id;
    nodes
        .iter()
        .filter(move |node| node.master() == Some(id) && node.is_up && !node.never_takes_over)
}

fn failover(cluster: &ListedCluster, victim: &ListedNode, witness: &ListedNode) -> Vec<String> {
    let (dead, sees) = (victim.called(), witness.called());
    let asked = witness.address;
    let mut steps = vec![
        "wait 5s".to_owned(),
        format!("kill {dead}"),
        format!("wait until {sees} sees {dead} fail within 1m"),
        "wait until cluster ok within 1m".to_owned(),
        format!("redis-cli -h {} -p {} cluster nodes", asked.ip(), asked.port()),
    ];
    let mut heirs = heirs(&cluster.nodes, victim);
    if let (Some(heir), None, Some(slots)) = (heirs.next(), heirs.next(), victim.slots())
        && let Some((first, _)) = slots.runs().next()
    {
        steps.push(format!("expect slot {first} owner {}", heir.called()));
    }
    steps
}

fn look(nodes: &[ListedNode]) -> Vec<String> {
    let asked = nodes.iter().find(|node| node.is_up).map(|node| node.address);
    let asked = asked.map(|at| format!("redis-cli -h {} -p {} cluster nodes", at.ip(), at.port()));
    std::iter::once("wait 5s".to_owned()).chain(asked).collect()
}
