//! Formats redis-cli commands for the place where a cluster runs.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use sim_analysis::unknowns::MasterAccess;
use sim_core::{NodeId, Slot};
use sim_runner::report::shell;
use sim_scenario::argv;
use sim_scenario::listing::{Deployment, Kubernetes, ListedCluster, ListedNode, is_synthetic};

/// The port that redis-cli uses without `-p`.
const DEFAULT_PORT: u16 = 6_379;

/// The distance between the client port and the bus port that CLUSTER MEET assumes.
const BUS_PORT_OFFSET: u16 = 10_000;

/// The socket of the standalone server that loads a copy of a stopped node's files. A port could
/// belong to a server that is in use.
const COPY_SOCKET: &str = "/tmp/copy.sock";

/// Passes the keys that redis-cli lists to a command, a hundred at a time. redis-cli prints an empty
/// line if there are none.
const FOR_EACH_KEY: &str = r"grep -a . | tr '\n' '\0' | xargs -0rn100";

/// Takes the place of a value that was made up for the simulation. It does not contain the value,
/// so no command can print it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AssumedValue;

/// An argument of a command. IDs and addresses stay typed, because only a [`CommandFormatter`] can decide
/// whether they come from the input.
#[derive(Debug, Clone)]
pub(super) enum CliArgument {
    Text(String),
    Id(NodeId),
    /// The address and ports in CLUSTER MEET.
    Peer(SocketAddr),
}

/// How an operator reaches a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NodeAccess {
    /// An IP address, a hostname, or a placeholder such as `NEW-HOST`.
    pub(crate) host: String,
    /// The client port, or 0 if it is unknown.
    pub(crate) port: u16,
    pub(crate) pod: Option<String>,
}

/// Translates simulated addresses into commands that an operator can paste.
#[derive(Debug, Clone)]
pub(crate) struct CommandFormatter {
    endpoints: BTreeMap<SocketAddr, NodeAccess>,
    bus_ports: BTreeMap<SocketAddr, u16>,
    /// The IDs that the input shows in full.
    listed_ids: BTreeSet<NodeId>,
    deployment: Deployment,
}

fn port_argument(port: u16) -> String {
    if port == 0 { "PORT".to_owned() } else { port.to_string() }
}

impl CommandFormatter {
    /// Collects the addresses, pods and node IDs that printed commands may use for `cluster`.
    #[must_use]
    pub(crate) fn of(cluster: &ListedCluster) -> CommandFormatter {
        let mut formatter = CommandFormatter {
            endpoints: BTreeMap::new(),
            bus_ports: BTreeMap::new(),
            listed_ids: BTreeSet::new(),
            deployment: cluster.deployment.clone(),
        };

        for node in &cluster.nodes {
            let ListedNode { address, facts, .. } = node;

            // Values that were made up for the simulation must not appear in a command.
            let host = if facts.is_host_assumed { "ADDRESS".to_owned() } else { node.host() };
            let port = if facts.is_port_assumed { 0 } else { address.port() };
            formatter.alias(*address, NodeAccess { host, port, pod: facts.pod.clone() });
            if !facts.is_id_assumed {
                formatter.allow_id(node.id);
            }

            // CLUSTER MEET only needs a bus port that differs from the default.
            if let Some(port) = facts.bus_port
                && Some(port) != address.port().checked_add(BUS_PORT_OFFSET)
            {
                formatter.bus_ports.insert(*address, port);
            }
        }
        formatter
    }

    /// Lets commands contain an ID that the input shows in full.
    pub(crate) fn allow_id(&mut self, id: NodeId) {
        self.listed_ids.insert(id);
    }

    /// Records that the node listed at `from` has moved, and keeps its bus port.
    pub(crate) fn relocate(&mut self, from: SocketAddr, to: SocketAddr, endpoint: NodeAccess) {
        if let Some(port) = self.bus_ports.get(&from).copied() {
            self.bus_ports.insert(to, port);
        }
        self.alias(to, endpoint);
    }

    /// Sets how the node at a simulated address is reached.
    pub(crate) fn alias(&mut self, address: SocketAddr, endpoint: NodeAccess) {
        self.endpoints.insert(address, endpoint);
    }

    /// Returns the command line that sends `words` to a node.
    #[must_use]
    pub(crate) fn command(&self, node: SocketAddr, words: &[String]) -> String {
        let NodeAccess { host, port, pod } = self.endpoint(node);
        let target = match (&pod, port) {
            (Some(_), DEFAULT_PORT) => Vec::new(),
            (Some(_), _) => argv!["-p", port_argument(port)],
            (None, _) => argv!["-h", host, "-p", port_argument(port)],
        };
        self.line(pod.as_deref(), false, [&target, words].concat())
    }

    /// Returns a pipeline that passes the keys of a slot to MIGRATE, a hundred at a time.
    pub(super) fn move_keys(&self, from: SocketAddr, to: SocketAddr, slot: Slot) -> String {
        let NodeAccess { host, port, .. } = self.endpoint(to);
        let list = self.command(from, &argv!["cluster", "getkeysinslot", slot, 1_000_000]);
        let words = argv!["migrate", host, port_argument(port), "", 0, 5_000, "keys"];
        let migrate = self.command(from, &words);
        format!("{list} | {FOR_EACH_KEY} {migrate}")
    }

    /// Returns the commands that load a copy of a data directory, and count its keys.
    pub(crate) fn inspect_copy(version: &str) -> [String; 2] {
        let server = if version.starts_with("valkey") { "valkey-server" } else { "redis-server" };
        [
            format!(
                "{server} --dir COPY --appendonly YES-OR-NO --port 0 --unixsocket {COPY_SOCKET} &"
            ),
            format!("redis-cli -s {COPY_SOCKET} info keyspace"),
        ]
    }

    /// Returns a pipeline that sends the keys of the [loaded copy](Self::inspect_copy) to a master.
    pub(crate) fn restore_keys(&self, master: SocketAddr) -> String {
        let NodeAccess { host, port, .. } = self.endpoint(master);
        let host = host.replace(char::is_control, "");
        let migrate =
            shell::join(argv!["migrate", host, port_argument(port), "", 0, 5_000, "copy"]);
        let auth = if self.deployment.needs_password { " auth PASSWORD" } else { "" };
        let cli = format!("redis-cli -s {COPY_SOCKET}");
        format!("{cli} --scan | {FOR_EACH_KEY} {cli} {migrate}{auth} keys")
    }

    /// Returns the command line for `redis-cli --cluster NAME`.
    pub(crate) fn cluster_manager_command(
        &self,
        name: &str,
        nodes: &[SocketAddr],
        options: &[String],
        is_interactive: bool,
    ) -> String {
        let endpoints: Vec<NodeAccess> = nodes.iter().map(|node| self.endpoint(*node)).collect();
        let mut arguments = argv!["--cluster", name];
        for endpoint in &endpoints {
            arguments.push(format!("{}:{}", endpoint.host, port_argument(endpoint.port)));
        }
        arguments.extend_from_slice(options);

        let pod = endpoints.last().and_then(|endpoint| endpoint.pod.as_deref());
        self.line(pod, is_interactive, arguments)
    }

    /// Returns the words that the operator types for `arguments`.
    pub(super) fn format_arguments(
        &self,
        arguments: &[CliArgument],
    ) -> Result<Vec<String>, AssumedValue> {
        let mut words = Vec::new();
        for argument in arguments {
            match argument {
                CliArgument::Text(text) => words.push(text.clone()),
                CliArgument::Id(id) => {
                    words.push(self.listed_ids.get(id).ok_or(AssumedValue)?.to_string())
                }
                CliArgument::Peer(node) => {
                    // CLUSTER MEET does not accept a hostname.
                    let NodeAccess { host, port, .. } = self.endpoint(*node);
                    let ip = if is_synthetic(node.ip()) { format!("IP-OF-{host}") } else { host };
                    words.extend(argv![ip, port_argument(port)]);
                    words.extend(self.bus_ports.get(node).map(u16::to_string));
                }
            }
        }
        Ok(words)
    }

    fn endpoint(&self, node: SocketAddr) -> NodeAccess {
        match self.endpoints.get(&node) {
            Some(endpoint) => endpoint.clone(),
            None => NodeAccess { host: node.ip().to_string(), port: node.port(), pod: None },
        }
    }

    /// Returns the command line that runs redis-cli, inside `pod` if one is given.
    fn line(&self, pod: Option<&str>, is_interactive: bool, arguments: Vec<String>) -> String {
        let mut words = Vec::new();
        if let Some(pod) = pod {
            let kubernetes = self.deployment.kubernetes.clone().unwrap_or_default();
            words.extend(argv!["kubectl", "exec"]);
            if is_interactive {
                words.push("-it".to_owned());
            }
            if let Some(namespace) = &kubernetes.namespace {
                words.extend(argv!["-n", namespace]);
            }
            words.push(pod.to_owned());
            if let Some(container) = &kubernetes.container {
                words.extend(argv!["-c", container]);
            }
            words.push("--".to_owned());
        }

        words.push("redis-cli".to_owned());
        if self.deployment.is_tls {
            words.push("--tls".to_owned());
        }
        words.extend(arguments);

        // Host and pod names come from the input.
        for word in &mut words {
            word.retain(|c| !c.is_control());
        }
        shell::join(words)
    }
}

/// Returns the commands that reach the master at `address`, or else the first running master.
#[must_use]
pub fn master_access(cluster: &ListedCluster, address: Option<SocketAddr>) -> MasterAccess {
    let running = cluster.slot_owners().filter(|node| node.is_up);
    let Some(master) = running.min_by_key(|node| Some(node.address) != address) else {
        return MasterAccess { cli: "redis-cli".to_owned(), log: None };
    };

    let mut log = None;
    if let Some(pod) = &master.facts.pod {
        let Kubernetes { namespace, container } =
            cluster.deployment.kubernetes.clone().unwrap_or_default();
        let mut words = argv!["kubectl", "logs", pod];
        words.extend(namespace.into_iter().flat_map(|name| argv!["-n", name]));
        words.extend(container.into_iter().flat_map(|name| argv!["-c", name]));
        log = Some(shell::join(words));
    }
    MasterAccess { cli: CommandFormatter::of(cluster).command(master.address, &[]), log }
}
