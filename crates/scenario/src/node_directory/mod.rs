//! Maps the node names used in steps to node numbers and addresses.

mod new_pods;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use crate::files::FileNames;
use crate::pod_options::PodOptions;
use crate::source::Source;
use crate::suggest;
use crate::table_hints::AS_TOML;
pub(crate) use new_pods::NewPods;
use sim_engine::NodeNo;
use sim_node::config::{Config, Mode};

/// The default IP address of a node.
pub const DEFAULT_IP: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// The port that redis-cli uses without `-p`.
pub(crate) const DEFAULT_PORT: u16 = 6379;

/// The addresses, names, zones and hosts of all nodes.
///
/// Unless the scenario gives it a name, a node is named by its port (`7000`), or by address and port
/// (`10.0.0.1:6379`) if several nodes share the port.
#[derive(Debug, Clone, Default)]
pub struct NodeDirectory {
    addresses: Vec<SocketAddr>,
    by_address: BTreeMap<SocketAddr, NodeNo>,
    by_port: BTreeMap<u16, Vec<NodeNo>>,
    /// Hostname aliases, such as `cache-1:6379`.
    by_name: BTreeMap<String, NodeNo>,
    /// The names that the scenario declares.
    declared_names: BTreeMap<NodeNo, String>,
    /// The display names of nodes whose IP address is synthetic.
    display_names: BTreeMap<NodeNo, String>,
    pods: BTreeMap<NodeNo, String>,
    workers: BTreeMap<NodeNo, String>,
    groups: BTreeMap<(GroupKind, String), Vec<NodeNo>>,
    /// The addresses that the script moves nodes to.
    future_addresses: Vec<SocketAddr>,
    pub(crate) new_pods: NewPods,
    /// The nodes that are not in cluster mode.
    standalone: BTreeSet<NodeNo>,
    files: FileNames,
    /// Whether the script is a runbook, which it is if `[cluster]` has `addresses`. A port on localhost
    /// then leads to the only node that has it, and every command is read like one in a container.
    pub is_runbook: bool,
    /// Whether the input has only steps, so that hints cannot refer to its tables.
    pub(crate) is_steps_only: bool,
    /// Whether the listing or a Helm chart shows that the nodes run on Kubernetes.
    pub has_pods: bool,
    /// The options that a Helm chart gives the pods, which are the defaults of pod steps.
    pub chart: Option<PodOptions>,
    /// The pods that the pod table shows as not ready, including those that match no node.
    pub unready_pods: Vec<String>,
}

/// A kind of failure domain, which lets a step target several nodes at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupKind {
    /// A part of the network, such as a data centre or a rack.
    Zone,
    Host,
}

impl GroupKind {
    /// All kinds with their keywords.
    pub const ALL: [(&'static str, GroupKind); 2] =
        [("zone", GroupKind::Zone), ("host", GroupKind::Host)];

    /// Returns the keyword used in steps.
    #[must_use]
    pub(crate) const fn keyword(self) -> &'static str {
        match self {
            GroupKind::Zone => "zone",
            GroupKind::Host => "host",
        }
    }
}

/// The error for a name that does not identify exactly one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeLookupError {
    Unknown,
    /// Several nodes have this port or IP address.
    Ambiguous,
}

impl NodeDirectory {
    /// Returns an empty directory for the nodes of the scenario in `source`.
    pub(crate) fn for_source(source: &Source) -> NodeDirectory {
        NodeDirectory { is_steps_only: source.is_steps_only(), ..NodeDirectory::default() }
    }

    /// Adds a node. If the address is taken, returns the existing node as the error.
    ///
    /// # Panics
    /// Panics if there are more than `u32::MAX` nodes.
    pub fn add(&mut self, address: SocketAddr) -> Result<NodeNo, NodeNo> {
        // The file size and the number of nodes per table are both limited, so this cannot
        // overflow.
        let fresh = NodeNo(u32::try_from(self.addresses.len()).expect("fewer than 2^32 nodes"));
        if let Some(&taken) = self.by_address.get(&address) {
            return Err(taken);
        }
        self.addresses.push(address);
        self.by_address.insert(address, fresh);
        self.by_port.entry(address.port()).or_default().push(fresh);
        Ok(fresh)
    }

    /// Adds an alias such as `cache-1:6379`. If `replaces_address` is true, output shows the alias
    /// instead of the address.
    pub(crate) fn add_alias(&mut self, node: NodeNo, name: &str, replaces_address: bool) {
        self.by_name.insert(name.to_owned(), node);
        if replaces_address {
            self.display_names.insert(node, name.to_owned());
        }
    }

    /// Names a node in steps and in output. Unless a listing shows its pod, the pod has that name too.
    pub(crate) fn set_name(&mut self, node: NodeNo, name: &str) {
        if self.pods.get(&node) == self.declared_names.get(&node) {
            self.pods.insert(node, name.to_owned());
        }
        self.add_alias(node, name, false);
        self.declared_names.insert(node, name.to_owned());
    }

    /// Returns true if `word` is the name or an alias of a node.
    pub(crate) fn has_name(&self, word: &str) -> bool {
        self.by_name.contains_key(word)
    }

    /// Looks up a node by a hostname, which may continue with a domain, as that of a pod does.
    pub(crate) fn find_host(&self, host: &str, port: u16) -> Option<NodeNo> {
        let label = host.split('.').next().unwrap_or(host);
        let names = [&format!("{host}:{port}"), host, label];
        names.into_iter().find_map(|name| self.by_name.get(name).copied())
    }

    /// Returns the node at another address to which this port of the loopback address leads.
    pub(crate) fn forwarded_node(&self, port: u16) -> Option<NodeNo> {
        let &[node] = self.by_port.get(&port)?.as_slice() else { return None };
        (self.is_runbook && self.address(node).ip() != DEFAULT_IP).then_some(node)
    }

    /// Returns the hint for a name that no node has. It shows a range from `first_number`, if the
    /// name fits into one.
    pub(crate) fn naming_hint(&self, name: &str, first_number: usize) -> String {
        if !self.pods.is_empty() {
            let names: Vec<String> = self.pods.values().cloned().collect();
            return format!(
                "{}; a node has one name, so write that, or declare another node",
                suggest::known_nodes(&names)
            );
        }

        let stem = name.trim_end_matches(|c: char| c.is_ascii_digit());
        let digits = &name[stem.len()..];
        let width = if digits.starts_with('0') { digits.len() } else { 0 };
        let first_port = self.addresses.first().map_or(0, |address| address.port().into());
        let first = digits.parse::<usize>().ok().and_then(|number| {
            let firsts = [first_number, 0, first_port];
            firsts.into_iter().find(|&first| (first..first + self.len()).contains(&number))
        });
        let names = match first {
            Some(first) => {
                format!("\"{stem}{{{first:0width$}..{:0width$}}}\"", first + self.len() - 1)
            }
            None => format!("[\"{name}\", …]"),
        };
        if self.is_steps_only {
            return format!("pass `--set 'cluster.names={names}'` to `sim run`, {AS_TOML}");
        }
        format!("add `names = {names}` to `[cluster]`, or `name = \"{name}\"` to its `[[node]]`")
    }

    /// Records a node's Kubernetes pod, whose name becomes an alias of the node.
    pub(crate) fn set_pod(&mut self, node: NodeNo, pod: &str) {
        self.add_alias(node, pod, false);
        self.pods.insert(node, pod.to_owned());
    }

    /// Returns the name of a node's Kubernetes pod, if the listing shows it or the node has a name.
    #[must_use]
    pub fn pod(&self, node: NodeNo) -> Option<&str> {
        self.pods.get(&node).map(String::as_str)
    }

    /// Records a node's Kubernetes worker, which steps can then use as a host.
    pub(crate) fn set_machine(&mut self, node: NodeNo, worker: &str) {
        if !self.group(GroupKind::Host, worker).contains(&node) {
            self.add_to_group(GroupKind::Host, worker, node);
        }
        self.workers.insert(node, worker.to_owned());
    }

    /// Returns the name of a node's Kubernetes worker, if the listing shows it.
    #[must_use]
    pub fn machine(&self, node: NodeNo) -> Option<&str> {
        self.workers.get(&node).map(String::as_str)
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.addresses.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.addresses.is_empty()
    }

    pub fn all(&self) -> impl Iterator<Item = NodeNo> + use<> {
        (0..self.addresses.len() as u32).map(NodeNo)
    }

    /// Returns the nodes that are in cluster mode. `all` in a command refers to these nodes.
    pub fn members(&self) -> impl Iterator<Item = NodeNo> {
        self.all().filter(|&node| self.is_member(node))
    }

    /// Returns true if the node is in cluster mode.
    #[must_use]
    pub fn is_member(&self, node: NodeNo) -> bool {
        !self.standalone.contains(&node)
    }

    #[must_use]
    pub(crate) fn files(&self) -> &FileNames {
        &self.files
    }

    /// Records a node's file names and cluster mode from its configuration.
    pub(crate) fn configure(&mut self, node: NodeNo, config: &Config) {
        self.files.add(node, config);
        if config.mode == Mode::Standalone {
            self.set_standalone(node);
        }
    }

    fn set_standalone(&mut self, node: NodeNo) {
        self.standalone.insert(node);
    }

    #[must_use]
    pub fn address(&self, node: NodeNo) -> SocketAddr {
        self.addresses[node.index()]
    }

    /// Records an address that the script will move a node to.
    pub fn add_future_address(&mut self, address: SocketAddr) {
        self.future_addresses.push(address);
    }

    /// Returns all initial addresses and all addresses that nodes are moved to.
    pub fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.addresses.iter().chain(&self.future_addresses).copied()
    }

    /// Returns the declared name of a node, or else its shortest unambiguous one.
    #[must_use]
    pub fn name(&self, node: NodeNo) -> String {
        if let Some(name) = self.declared_names.get(&node) {
            return name.clone();
        }
        let address = self.address(node);
        match self.by_port.get(&address.port()).map_or(0, Vec::len) {
            1 => address.port().to_string(),
            _ => self.display_names.get(&node).cloned().unwrap_or_else(|| address.to_string()),
        }
    }

    #[must_use]
    pub fn at(&self, address: SocketAddr) -> Option<NodeNo> {
        self.by_address.get(&address).copied()
    }

    /// Looks up a node by port, IP address, both, or an alias.
    ///
    /// # Errors
    /// Fails if no node or more than one node matches.
    pub fn find(&self, word: &str) -> Result<NodeNo, NodeLookupError> {
        if let Ok(address) = word.parse::<SocketAddr>() {
            return self.at(address).ok_or(NodeLookupError::Unknown);
        }
        if let Some(&node) = self.by_name.get(word) {
            return Ok(node);
        }
        if let Some((name, port)) = word.rsplit_once(':')
            && let Some(&node) = self.by_name.get(name)
            && port.parse() == Ok(self.address(node).port())
        {
            return Ok(node);
        }

        // An IP address or a port alone is enough if only one node has it.
        if let Ok(ip) = word.parse::<IpAddr>() {
            let mut nodes = self.all().filter(|&node| self.address(node).ip() == ip);
            return match (nodes.next(), nodes.next()) {
                (Some(node), None) => Ok(node),
                (Some(_), Some(_)) => Err(NodeLookupError::Ambiguous),
                (None, _) => Err(NodeLookupError::Unknown),
            };
        }
        let nodes = word.parse::<u16>().ok().and_then(|port| self.by_port.get(&port));
        match nodes.map(Vec::as_slice) {
            Some(&[node]) => Ok(node),
            Some(_) => Err(NodeLookupError::Ambiguous),
            None => Err(NodeLookupError::Unknown),
        }
    }

    pub(crate) fn add_to_group(&mut self, kind: GroupKind, name: &str, node: NodeNo) {
        self.groups.entry((kind, name.to_owned())).or_default().push(node);
    }

    /// Removes a node from its zone or host.
    pub(crate) fn remove_from_group(&mut self, kind: GroupKind, node: NodeNo) {
        self.groups.retain(|(group_kind, _), nodes| {
            if *group_kind == kind {
                nodes.retain(|&other| other != node);
            }
            !nodes.is_empty()
        });
    }

    /// Returns the nodes in a zone or on a host. The slice is empty if the name is unknown.
    #[must_use]
    pub fn group(&self, kind: GroupKind, name: &str) -> &[NodeNo] {
        self.groups.get(&(kind, name.to_owned())).map_or(&[], Vec::as_slice)
    }

    /// Returns the names of all zones or hosts, for use in hints.
    pub fn group_names(&self, kind: GroupKind) -> impl Iterator<Item = &str> + Clone {
        self.groups.keys().filter(move |(of, _)| *of == kind).map(|(_, name)| name.as_str())
    }

    /// Returns the names of all nodes, for use in hints.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.all().map(|node| self.name(node)).collect()
    }
}

/// Returns the hint for an address on another machine that no node has.
pub(crate) fn declaration_hint(address: SocketAddr) -> Option<String> {
    if address.ip() == DEFAULT_IP {
        return None;
    }
    Some(format!("to declare it, list it in `[cluster]`: `addresses = [\"{address}\", …]`"))
}

/// Returns true if `word` is probably the name of a container or pod, rather than a keyword.
pub(crate) fn looks_like_name(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_alphabetic())
        && word.contains(|c: char| c.is_ascii_digit() || matches!(c, '-' | '_'))
        && word.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'))
}

/// Returns true if `name` is valid for a zone, a host or a server label.
#[must_use]
pub fn is_group_name(name: &str) -> bool {
    let is_word = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.');
    !name.is_empty() && name.chars().all(is_word)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn roster(addresses: &[&str]) -> NodeDirectory {
        let mut directory = NodeDirectory::default();
        for address in addresses {
            directory.add(address.parse().unwrap()).unwrap();
        }
        directory
    }

    #[test]
    fn node_is_named_by_port_if_unique() {
        let directory = roster(&["127.0.0.1:7000", "10.0.0.1:6379", "10.0.0.2:6379"]);
        assert_eq!(directory.find("7000"), Ok(NodeNo(0)));
        assert_eq!(directory.find("6379"), Err(NodeLookupError::Ambiguous));
        assert_eq!(directory.find("10.0.0.2:6379"), Ok(NodeNo(2)));
        assert_eq!(directory.find("7001"), Err(NodeLookupError::Unknown));
        assert_eq!(directory.find("all"), Err(NodeLookupError::Unknown));
        assert_eq!(directory.names(), ["7000", "10.0.0.1:6379", "10.0.0.2:6379"]);
    }

    #[test]
    fn standalone_server_is_not_a_member() {
        let mut directory = roster(&["127.0.0.1:7000", "127.0.0.1:7001", "127.0.0.1:7002"]);
        directory.set_standalone(NodeNo(1));
        assert_eq!(directory.members().collect::<Vec<_>>(), [NodeNo(0), NodeNo(2)]);
        assert_eq!(directory.all().count(), 3);
    }

    #[test]
    fn duplicate_address_is_rejected() {
        let mut directory = roster(&["127.0.0.1:7000"]);
        assert_eq!(directory.add("127.0.0.1:7000".parse().unwrap()), Err(NodeNo(0)));
        assert_eq!(directory.len(), 1);
    }
}
