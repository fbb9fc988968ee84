//! A first scenario of a cluster that there is: its nodes, and a master that dies.

use crate::diagnostic::Rejected;
use crate::listing::{self, ListedCluster, ListedNode, Mistake};
use crate::located::Located;
use crate::plan::listing_mistakes;
use crate::source::Source;
use crate::units::several;
use crate::{reject, text};
use sim_store::rules::majority;

/// Reads the listing of a cluster from a file.
///
/// # Errors
/// If that is no listing, or not whole.
pub fn cluster(name: &str, bytes: &[u8]) -> Result<ListedCluster, Box<Rejected>> {
    let files = [(name.to_owned(), bytes.to_vec())];
    read_all(&files, |texts| listing::read(texts[0].1))
}

/// Reads files with names, and shows where in them a mistake is. `read` gets each text, and the place where its
/// first byte counts from.
///
/// # Errors
/// If `read` finds mistakes.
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
        // Places count from the first byte of the first file.
        let all = Located { span: 0..0, value: String::new() };
        let source = source.unwrap_or_else(|| Source::new("", ""));
        reject(source, listing_mistakes(&all, mistakes))
    })
}

/// The text of a scenario with the cluster that CLUSTER NODES has listed in a file.
///
/// # Errors
/// If that is no listing, or not whole.
pub fn of(name: &str, bytes: &[u8]) -> Result<String, Box<Rejected>> {
    cluster(name, bytes).map(|cluster| written(&cluster))
}

/// The text of a scenario with this cluster.
#[must_use]
pub fn written(cluster: &ListedCluster) -> String {
    written_as(cluster, None)
}

/// The same with nodes of this version.
#[must_use]
pub fn written_as(cluster: &ListedCluster, version: Option<&str>) -> String {
    let version = version.map_or_else(String::new, |version| {
        format!("version = \"{version}\" # which server: `sim versions` lists them\n")
    });
    let nodes = &cluster.nodes;
    let masters = nodes.iter().filter(|node| node.slots().is_some()).count();
    let mut hosts: Vec<_> = nodes.iter().map(|node| node.address.ip()).collect();
    hosts.sort_unstable();
    hosts.dedup();
    let who = format!("{}, {}", several(nodes.len(), "node"), several(hosts.len(), "host"));
    let (title, steps) = match victim(cluster) {
        Some((victim, witness)) => {
            let title = format!("{} dies. Who takes over, and when?", victim.called());
            (title, failover(cluster, victim, witness))
        }
        None => ("A cluster as it is".to_owned(), look(nodes)),
    };
    let steps: String = steps.iter().map(|step| format!("  \"{step}\",\n")).collect();
    format!(
        "# A cluster as its nodes have listed it: {masters} masters with slots, {who}.\n\
         # `sim run FILE` runs this. Change something, and run it again.\n\
         title = \"{title}\"\n\
         seed  = 1 # another one is another run: `sim run FILE --seed 2`\n\n\
         [config] # as in redis.conf, for all nodes: is this yours?\n\
         cluster-node-timeout = 15000\n\n\
         [cluster] # each master, and its replicas behind it\n\
         {version}\
         nodes = '''\n{}'''\n\n\
         [script] # commands as at a terminal, and what no terminal can do\n\
         steps = [\n{steps}]\n",
        cluster
    )
}

/// A master that can die without taking the cluster with it, best with a replica on another host, and a node that
/// sees it.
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
