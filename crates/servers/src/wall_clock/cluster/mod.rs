//! Sets up a real server for each node of a scenario.

mod faults;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use crate::process::allowlist::Allowlist;
use crate::process::checked::{CheckedCli, CheckedClient, ServerFiles, prepare_server};
use crate::process::group::ProcessGroup;
use crate::process::network::ProxyNetwork;
use crate::process::program::{ServerProduct, ServerProgram};
use crate::process::server::{LOG_FILE, Server};
use crate::process::{POLL_INTERVAL, RealServerError, bus_protection, ports};
use crate::virtual_time::initial_files::InitialFiles;
use crate::wall_clock::addresses::AddressMap;
use crate::wall_clock::unsupported::{is_slow, needs_proxies};
use crate::wall_clock::view::NodeSnapshot;
use sim_core::{Wall, args};
use sim_engine::{Delay, NodeNo, Paths, ProcessStatus, Site, StartState};
use sim_node::Flags;
use sim_node::config::Mode;
use sim_runner::setup;
use sim_scenario::NodeFile;
use sim_scenario::listing::NodeLine;
use sim_scenario::plan::Plan;
use sim_scenario::step::RedisCli;

/// The timeout for a query to a node.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to wait for the cluster to become healthy before starting the script.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The minimum time that a settled cluster stays idle before the script starts.
const QUIET_PERIOD: Duration = Duration::from_secs(2);

/// The real servers of one run, with their proxies and files.
#[derive(Debug)]
pub(crate) struct RealCluster<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) program: &'a ServerProgram,
    client: &'a Path,
    pub(crate) addresses: AddressMap,
    pub(crate) allowlist: Allowlist,
    network: Option<ProxyNetwork>,
    initial_files: Vec<InitialFiles>,
    servers: Vec<Server>,
    /// The state of each process at the last [`poll`](RealCluster::poll).
    phases: Vec<ProcessPhase>,
    /// Snapshots taken just before each pause, since a paused node cannot be queried.
    paused_snapshots: BTreeMap<NodeNo, NodeSnapshot>,
    // Declared after `servers`, so that the servers are killed before their directory is removed.
    pub(crate) group: ProcessGroup,
}

#[derive(Debug, Clone, Copy)]
struct ProcessPhase {
    status: ProcessStatus,
    since: Instant,
}

impl<'a> RealCluster<'a> {
    /// Writes the servers' files without starting them. The files go into `keep` if it is given.
    pub(crate) fn new(
        plan: &'a Plan,
        program: &'a ServerProgram,
        client: &'a Path,
        keep: Option<&Path>,
    ) -> Result<Self, RealServerError> {
        // Behind a proxy, a server announces the proxy's port and listens on another one.
        let has_proxies = needs_proxies(plan);
        let count = plan.nodes.len();
        let ports = ports::find_free(if has_proxies { 2 * count } else { count })?;
        let announced_ports = &ports[..count];
        let real_ports = if has_proxies { &ports[count..] } else { announced_ports };

        let addresses = AddressMap::new(&plan.roster, announced_ports);
        let allowlist = Allowlist::loopback(ports.iter().copied());
        let group = ProcessGroup::new(keep)?;
        let network = has_proxies.then(|| proxy_network(plan, announced_ports, real_ports));
        let texts = initial_files(plan, announced_ports, &addresses);

        let protects_bus = bus_protection::is_default(program)?;
        let mut servers = Vec::new();
        for node in plan.roster.all() {
            let mut settings = base_arguments(plan, node, program);
            if protects_bus && !bus_protection::is_set_in(&texts[node.index()].config) {
                settings.extend(bus_protection::OPT_OUT_ARGUMENTS.map(str::to_owned));
            }
            if has_proxies {
                settings.extend(announce_arguments(announced_ports[node.index()]));
            }
            let files = ServerFiles {
                name: &plan.name(node),
                config: &texts[node.index()].config,
                nodes_conf: texts[node.index()].nodes_conf.as_deref(),
            };
            let port = real_ports[node.index()];
            servers.push(prepare_server(&allowlist, &group, &program.path, port, files, settings)?);
        }

        let down = ProcessPhase { status: ProcessStatus::Down, since: Instant::now() };
        Ok(RealCluster {
            plan,
            program,
            client,
            addresses,
            allowlist,
            network,
            initial_files: texts,
            servers,
            phases: vec![down; count],
            paused_snapshots: BTreeMap::new(),
            group,
        })
    }

    /// Starts the initial nodes and waits for the cluster to converge.
    pub(crate) fn start_and_settle(&mut self) -> Result<(), RealServerError> {
        let Some(topology) = self.plan.initial_cluster else { return Ok(()) };
        let begun = Instant::now();
        let running: Vec<NodeNo> = self.plan.roster.all().take(topology.nodes() as usize).collect();

        for &node in &running {
            self.launch(node)?;
        }
        for node in &running {
            self.servers[node.index()].wait_until_ready()?;
        }
        self.poll()?;

        let absent = self.plan.absent();
        if absent.is_empty() {
            self.wait("the cluster to become healthy", |cluster| cluster.is_healthy(&running))?;
        } else {
            // Wait until every running node has marked the absent nodes as FAIL.
            self.wait("the absent nodes to be marked as FAIL", |cluster| {
                cluster.all_marked_failed(&running, &absent)
            })?;
        }

        if topology.start == StartState::Converged {
            self.wait("the replicas to finish syncing", |cluster| cluster.is_synced(&running))?;

            // Masters ping their replicas every ten seconds. Start the script at a random point in
            // that cycle, which the fraction of the current second provides.
            let has_replicas = self.plan.masters.iter().any(|master| !master.replicas.is_empty());
            let jitter = Duration::from_nanos(u64::from(begun.elapsed().subsec_nanos()) * 10);
            thread::sleep(QUIET_PERIOD + if has_replicas { jitter } else { Duration::ZERO });
        }
        Ok(())
    }

    /// Polls until a condition holds. Fails after a timeout, or if a server exits.
    fn wait(
        &mut self,
        description: &str,
        mut holds: impl FnMut(&mut RealCluster<'a>) -> bool,
    ) -> Result<(), RealServerError> {
        let started = Instant::now();
        while !holds(self) {
            for server in &mut self.servers {
                let was_launched = server.pid().is_some();
                if was_launched && !server.is_running() {
                    return Err(RealServerError::ExitedAtStartup {
                        log_tail: server.last_output(),
                    });
                }
            }

            if started.elapsed() > SETTLE_TIMEOUT {
                return Err(RealServerError::TimedOut {
                    condition: description.to_owned(),
                    waited: SETTLE_TIMEOUT,
                });
            }
            thread::sleep(POLL_INTERVAL * 4);
        }
        Ok(())
    }

    fn is_healthy(&self, nodes: &[NodeNo]) -> bool {
        let mut members = nodes.iter().filter(|&&node| self.plan.roster.is_member(node));
        members.all(|&node| {
            let Some(snapshot) = self.snapshot(node) else { return false };
            snapshot.state_ok() && snapshot.lines.iter().all(is_healthy_peer)
        })
    }

    fn all_marked_failed(&self, nodes: &[NodeNo], absent: &[NodeNo]) -> bool {
        let absent_ports: Vec<u16> = absent.iter().map(|&node| self.addresses.port(node)).collect();
        nodes.iter().all(|&node| {
            let Some(snapshot) = self.snapshot(node) else { return false };
            snapshot
                .lines
                .iter()
                .filter(|line| absent_ports.contains(&line.port))
                .all(|line| line.flags.any(Flags::FAIL))
        })
    }

    fn is_synced(&mut self, nodes: &[NodeNo]) -> bool {
        nodes.iter().all(|&node| {
            let Some(mut client) = self.connect(node) else { return false };
            let Ok(reply) = client.call(&args(["INFO", "replication"])) else { return false };
            let info = reply.text().unwrap_or_default();
            info.contains("role:master")
                || info.contains("master_link_status:up")
                || self.plan.cannot_sync(node)
        })
    }

    /// Returns the port that the server itself listens on, as opposed to its proxy.
    pub(crate) fn direct_port(&self, node: NodeNo) -> u16 {
        self.servers[node.index()].port()
    }

    /// Connects to a running server directly, not through its proxy.
    pub(crate) fn connect(&self, node: NodeNo) -> Option<CheckedClient> {
        if self.status(node) != ProcessStatus::Running {
            return None;
        }
        let address = self.servers[node.index()].address();
        CheckedClient::connect(&self.allowlist, address, QUERY_TIMEOUT).ok()
    }

    /// Returns the cluster state of a running or paused node.
    pub(crate) fn snapshot(&self, node: NodeNo) -> Option<NodeSnapshot> {
        match self.status(node) {
            ProcessStatus::Paused => self.paused_snapshots.get(&node).cloned(),
            _ => NodeSnapshot::fetch(&mut self.connect(node)?),
        }
    }

    pub(crate) fn paths(&self) -> Paths {
        match &self.network {
            Some(network) => network.paths(),
            None => Paths::new(self.servers.len() as u32),
        }
    }

    pub(crate) fn has_failed(&self, node: NodeNo) -> bool {
        self.servers[node.index()].has_failed()
    }

    pub(crate) fn last_log_line(&self, node: NodeNo) -> String {
        self.servers[node.index()].last_output().pop().unwrap_or_default()
    }

    /// Returns the lines of a node's log, translated to the scenario's addresses.
    pub(crate) fn log(&self, node: NodeNo) -> Vec<String> {
        let text = self.file(node, NodeFile::Log).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    /// Starts the real redis-cli on a pseudo-terminal.
    pub(crate) fn start_client(&self, cli: &RedisCli) -> Result<CheckedCli, RealServerError> {
        let is_piped = !cli.prints_to_terminal();
        CheckedCli::start(&self.allowlist, &self.group, self.client, &cli.words, is_piped)
    }

    /// Reads one of a node's files, translated to the scenario's addresses.
    pub(crate) fn file(&self, node: NodeNo, file: NodeFile) -> Option<String> {
        let text = String::from_utf8_lossy(&fs::read(self.path(node, file)).ok()?).into_owned();
        let initial = &self.initial_files[node.index()];
        match file {
            NodeFile::Config => {
                initial.unchanged_config(&text).or_else(|| Some(self.addresses.text(&text)))
            }
            // Hide the stub nodes.conf that only exists to set the node's ID.
            NodeFile::Nodes
                if initial.has_id_only && self.servers[node.index()].was_never_started() =>
            {
                None
            }
            _ => Some(self.addresses.text(&text)),
        }
    }

    pub(crate) fn path(&self, node: NodeNo, file: NodeFile) -> PathBuf {
        self.servers[node.index()].file(match file {
            NodeFile::Config => "redis.conf",
            NodeFile::Nodes => "nodes.conf",
            NodeFile::Log => LOG_FILE,
        })
    }
}

/// Returns the command-line arguments that every server gets in addition to the scenario's
/// configuration.
fn base_arguments(plan: &Plan, node: NodeNo, program: &ServerProgram) -> Vec<String> {
    let mode = plan.nodes[node.index()].config.mode;
    let enabled = if mode == Mode::Cluster { "yes" } else { "no" };
    let mut settings = vec!["--cluster-enabled", enabled, "--protected-mode", "no"];
    let is_old = program.product == ServerProduct::Redis && program.version.starts_with("6.");
    if !is_old {
        // Scenarios may use DEBUG, which is disabled by default since Redis 7.
        settings.extend(["--enable-debug-command", "yes"]);
    }
    settings.into_iter().map(str::to_owned).collect()
}

/// Returns the arguments that make a server announce its proxy's ports.
fn announce_arguments(port: u16) -> Vec<String> {
    let bus = port + ports::BUS_OFFSET;
    [
        ("--cluster-announce-ip", "127.0.0.1".to_owned()),
        ("--cluster-announce-port", port.to_string()),
        ("--cluster-announce-bus-port", bus.to_string()),
        ("--replica-announce-port", port.to_string()),
    ]
    .into_iter()
    .flat_map(|(name, value)| [name.to_owned(), value])
    .collect()
}

/// Creates the proxies, with the scenario's latency if that is noticeable.
fn proxy_network(plan: &Plan, announced_ports: &[u16], real_ports: &[u16]) -> ProxyNetwork {
    let port_pairs: Vec<(u16, u16)> =
        announced_ports.iter().copied().zip(real_ports.iter().copied()).collect();
    let network = ProxyNetwork::new(&port_pairs);

    if is_slow(plan) {
        network.update_paths(|paths| delay_all_paths(paths, plan));
    }
    network
}

/// Applies the scenario's latency to every path, in both directions.
fn delay_all_paths(paths: &mut Paths, plan: &Plan) {
    let config = &plan.header.network;
    let node_delay = Delay { low: config.latency_low, high: config.latency_high };
    let client_delay = config.client_latency.map_or(node_delay, |(low, high)| Delay { low, high });

    let sites: Vec<Site> = plan.roster.all().map(Site::Node).chain([Site::Clients]).collect();
    for &from in &sites {
        for &to in &sites {
            let has_client = from == Site::Clients || to == Site::Clients;
            let delay = if has_client { client_delay } else { node_delay };
            paths.change(from, to, |path| path.delay = delay);
        }
    }
}

fn is_healthy_peer(line: &NodeLine) -> bool {
    let unhealthy = Flags::PFAIL | Flags::FAIL | Flags::HANDSHAKE | Flags::NOADDR;
    line.is_connected && !line.flags.any(unhealthy)
}

/// Generates the initial files for servers that announce these loopback ports.
fn initial_files(plan: &Plan, ports: &[u16], addresses: &AddressMap) -> Vec<InitialFiles> {
    let mut setup = setup::of(plan, plan.header.seed);
    for (node, &port) in setup.nodes.iter_mut().zip(ports) {
        node.ip = sim_scenario::DEFAULT_IP;
        node.config.port = port;
        node.config.announce_ip = None;
        let given = node.disk.nodes_conf.as_deref();
        node.disk.nodes_conf = given.map(|text| addresses.nodes_conf(text).into());
    }
    InitialFiles::generate_all(plan, setup)
}

/// Returns the current wall-clock time.
pub(crate) fn wall_time() -> Wall {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    Wall(now.map_or(0, |now| u64::try_from(now.as_micros()).unwrap_or(u64::MAX)))
}
