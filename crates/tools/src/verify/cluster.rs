//! The nodes of a scenario as real servers.

mod faults;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use crate::real::allowlist::{Allowlist, is_set_by_the_run};
use crate::real::checked::{CheckedCli, CheckedClient, ServerFiles, prepare_server};
use crate::real::group::ProcessGroup;
use crate::real::network::ProxyNetwork;
use crate::real::program::{Brand, ServerProgram};
use crate::real::server::{LOG, Server};
use crate::real::{GLANCE, RealError, ports};
use crate::verify::Verification;
use crate::verify::addresses::AddressBook;
use crate::verify::impossible::{is_slow, needs_proxies};
use crate::verify::view::NodeSnapshot;
use sim_engine::network::graph::{Delay, Paths};
use sim_engine::network::{NodeNo, Site};
use sim_engine::world::{ProcessStatus, Start, World};
use sim_node::config::Mode;
use sim_node::wire::flags::Flags;
use sim_runner::runner::setup;
use sim_scenario::files::DocumentFile;
use sim_scenario::listing::NodeLine;
use sim_scenario::plan::Plan;
use sim_scenario::step::RedisCli;
use sim_store::id::NodeId;
use sim_store::resp::{Reply, args};
use sim_store::time::Wall;

/// How long a node may take to answer a question.
const ANSWER: Duration = Duration::from_secs(1);
/// How long a cluster may take to be well before the script begins.
const PATIENCE: Duration = Duration::from_secs(60);
/// How long a settled cluster has been well when the script begins.
const CALM: Duration = Duration::from_secs(2);

/// Real servers that stand for the nodes of a scenario.
#[derive(Debug)]
pub(super) struct RealCluster<'a> {
    pub(super) plan: &'a Plan,
    pub(super) program: &'a ServerProgram,
    client: &'a Path,
    pub(super) addresses: AddressBook,
    pub(super) allowlist: Allowlist,
    network: Option<ProxyNetwork>,
    texts: Vec<InitialTexts>,
    servers: Vec<Server>,
    /// The state of each process at the last [`poll`](RealCluster::poll), and since when it has been so.
    phases: Vec<(ProcessStatus, Instant)>,
    /// A paused node cannot answer, and its state does not change. This is its state just before the pause.
    paused: BTreeMap<NodeNo, NodeSnapshot>,
    // Behind the servers, which write into its folder.
    pub(super) group: ProcessGroup,
}

impl<'a> RealCluster<'a> {
    /// Prepares the servers. None is started. Their files are kept in `keep`, if that is given.
    pub(super) fn new(job: &Verification<'a>, keep: Option<&Path>) -> Result<Self, RealError> {
        let Verification { plan, program, client, .. } = *job;
        let has_proxies = needs_proxies(plan);
        let count = plan.nodes.len();
        let ports = ports::free(if has_proxies { 2 * count } else { count })?;
        let (announced, real) = (&ports[..count], &ports[ports.len() - count..]);
        let addresses = AddressBook::new(&plan.roster, announced);
        let allowlist = Allowlist::loopback(ports.iter().copied());
        let group = ProcessGroup::new(keep)?;
        let both: Vec<(u16, u16)> = announced.iter().copied().zip(real.iter().copied()).collect();
        let network = has_proxies.then(|| ProxyNetwork::new(&both));
        if let Some(network) = network.as_ref().filter(|_| is_slow(plan)) {
            let latency = &plan.header.network;
            let delay = Delay { low: latency.latency_low, high: latency.latency_high };
            network.change(|paths| slow_down(paths, plan, delay));
        }
        let files = InitialFiles::of(plan, announced);
        let texts: Vec<InitialTexts> =
            plan.roster.all().map(|node| files.texts(plan, node)).collect();
        let servers = plan.roster.all().map(|node| {
            let (announced, real) = both[node.index()];
            let mut settings = usual_settings(plan, node, program);
            if has_proxies {
                settings.extend(announcing(announced));
            }
            let nodes_conf = files.nodes_conf(plan, node, &addresses);
            let files = ServerFiles {
                name: &plan.name(node),
                config: &texts[node.index()].written,
                nodes_conf: nodes_conf.as_deref(),
            };
            prepare_server(&allowlist, &group, &program.path, real, files, settings)
        });
        let servers = servers.collect::<Result<Vec<Server>, RealError>>()?;
        Ok(RealCluster {
            plan,
            program,
            client,
            addresses,
            allowlist,
            network,
            texts,
            servers,
            phases: vec![(ProcessStatus::Down, Instant::now()); count],
            paused: BTreeMap::new(),
            group,
        })
    }

    /// Starts what runs before the script begins, and waits until it is well.
    pub(super) fn settle(&mut self) -> Result<(), RealError> {
        let Some(formation) = self.plan.formation else { return Ok(()) };
        let begun = Instant::now();
        let running: Vec<NodeNo> =
            self.plan.roster.all().take(formation.nodes() as usize).collect();
        running.iter().try_for_each(|&node| self.launch(node))?;
        running.iter().try_for_each(|node| self.servers[node.index()].wait_until_ready())?;
        self.poll()?;
        let absent = self.plan.absent();
        if absent.is_empty() {
            self.wait("a cluster that serves", |cluster| cluster.is_healthy(&running))?;
        } else {
            // It finds out which nodes are missing, and replaces the masters that it can.
            self.wait("the failure of missing nodes", |cluster| {
                cluster.all_miss(&running, &absent)
            })?;
        }
        if formation.start == Start::Settled {
            self.wait("replicas with their data", |cluster| cluster.is_copied(&running))?;
            // Masters ping their replicas every ten seconds. The script begins at any moment between two pings.
            let has_replicas = self.plan.masters.iter().any(|master| !master.replicas.is_empty());
            let lot = Duration::from_nanos(u64::from(begun.elapsed().subsec_nanos()) * 10);
            thread::sleep(CALM + if has_replicas { lot } else { Duration::ZERO });
        }
        Ok(())
    }

    fn wait(
        &mut self,
        what: &str,
        mut holds: impl FnMut(&mut RealCluster<'a>) -> bool,
    ) -> Result<(), RealError> {
        let begin = Instant::now();
        while !holds(self) {
            if let Some(dead) = self.servers.iter_mut().find_map(|server| {
                (server.pid().is_some() && !server.is_running()).then_some(server)
            }) {
                return Err(RealError::Died { last: dead.last_words() });
            }
            if begin.elapsed() > PATIENCE {
                return Err(RealError::InVain { what: what.to_owned(), waited: PATIENCE });
            }
            thread::sleep(GLANCE * 4);
        }
        Ok(())
    }

    fn is_healthy(&self, nodes: &[NodeNo]) -> bool {
        let bad = Flags::PFAIL | Flags::FAIL | Flags::HANDSHAKE | Flags::NOADDR;
        let is_ok = |line: &NodeLine| line.is_connected && !line.flags.any(bad);
        let mut members = nodes.iter().filter(|&&node| self.plan.roster.is_member(node));
        members.all(|&node| {
            self.snapshot(node).is_some_and(|it| it.state_ok() && it.lines.iter().all(is_ok))
        })
    }

    fn all_miss(&self, nodes: &[NodeNo], absent: &[NodeNo]) -> bool {
        let is_absent = |port| absent.iter().any(|&node| self.addresses.port(node) == port);
        let is_known = |line: &NodeLine| !is_absent(line.port) || line.flags.any(Flags::FAIL);
        nodes
            .iter()
            .all(|&node| self.snapshot(node).is_some_and(|it| it.lines.iter().all(is_known)))
    }

    fn is_copied(&mut self, nodes: &[NodeNo]) -> bool {
        nodes.iter().all(|&node| {
            let info =
                self.connect(node).and_then(|mut it| it.call(&args(["INFO", "replication"])).ok());
            let info = info.as_ref().and_then(Reply::text).unwrap_or_default();
            info.contains("role:master") || info.contains("master_link_status:up")
        })
    }

    /// The port on which the server itself listens.
    pub(super) fn direct_port(&self, node: NodeNo) -> u16 {
        self.servers[node.index()].port()
    }

    /// Connects to a running server directly, not through its proxy.
    pub(super) fn connect(&self, node: NodeNo) -> Option<CheckedClient> {
        let runs = self.status(node) == ProcessStatus::Running;
        let address = runs.then(|| self.servers[node.index()].address())?;
        CheckedClient::connect(&self.allowlist, address, ANSWER).ok()
    }

    /// Returns the cluster state of a node that runs or is paused.
    pub(super) fn snapshot(&self, node: NodeNo) -> Option<NodeSnapshot> {
        match self.status(node) {
            ProcessStatus::Paused => self.paused.get(&node).cloned(),
            _ => NodeSnapshot::take(&mut self.connect(node)?),
        }
    }

    /// Returns the ID in a node's nodes.conf.
    pub(super) fn saved_id(&self, node: NodeNo) -> Option<NodeId> {
        let text = fs::read_to_string(self.path(node, DocumentFile::Nodes)).ok()?;
        text.lines().find(|line| line.contains("myself"))?.split(' ').next()?.parse().ok()
    }

    pub(super) fn paths(&self) -> Paths {
        let intact = || Paths::new(self.servers.len() as u32);
        self.network.as_ref().map_or_else(intact, ProxyNetwork::paths)
    }

    pub(super) fn last_log_line(&self, node: NodeNo) -> String {
        self.servers[node.index()].last_words().pop().unwrap_or_default()
    }

    /// The lines of a node's log, with the addresses of the scenario.
    pub(super) fn log(&self, node: NodeNo) -> Vec<String> {
        let text = self.file(node, DocumentFile::Log).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    /// Starts the real redis-cli at a terminal of its own.
    pub(super) fn start_client(&self, cli: &RedisCli) -> Result<CheckedCli, RealError> {
        let is_piped = !cli.filters.is_empty();
        CheckedCli::start(&self.allowlist, &self.group, self.client, &cli.words, is_piped)
    }

    /// A file of a node, with the addresses of the scenario.
    pub(super) fn file(&self, node: NodeNo, file: DocumentFile) -> Option<String> {
        let text = String::from_utf8_lossy(&fs::read(self.path(node, file)).ok()?).into_owned();
        let InitialTexts { shown, written, has_id_only } = &self.texts[node.index()];
        match file {
            // As long as no CONFIG REWRITE has changed it.
            DocumentFile::Config if text == *written => Some(shown.clone()),
            // The file that only gives the node its id is no part of the scenario.
            DocumentFile::Nodes
                if *has_id_only && self.servers[node.index()].was_never_started() =>
            {
                None
            }
            _ => Some(self.addresses.text(&text)),
        }
    }

    fn path(&self, node: NodeNo, file: DocumentFile) -> PathBuf {
        self.servers[node.index()].file(match file {
            DocumentFile::Config => "redis.conf",
            DocumentFile::Nodes => "nodes.conf",
            DocumentFile::Log => LOG,
        })
    }
}

/// The texts of a node's files before it was started.
#[derive(Debug)]
struct InitialTexts {
    /// redis.conf as the scenario has it.
    shown: String,
    /// The same without what belongs to another machine.
    written: String,
    /// Its nodes.conf says only which id it has.
    has_id_only: bool,
}

/// What every server is told besides what the scenario says.
fn usual_settings(plan: &Plan, node: NodeNo, program: &ServerProgram) -> Vec<String> {
    let mode = plan.nodes[node.index()].config.mode;
    let enabled = if mode == Mode::Cluster { "yes" } else { "no" };
    let mut settings = vec!["--cluster-enabled", enabled, "--protected-mode", "no"];
    let is_old = program.brand == Brand::Redis && program.version.starts_with("6.");
    if !is_old {
        // Scenarios may use DEBUG, which later versions allow only if they are told to.
        settings.extend(["--enable-debug-command", "yes"]);
    }
    settings.into_iter().map(str::to_owned).collect()
}

/// A node is reached through its proxies.
fn announcing(port: u16) -> Vec<String> {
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

/// Everything takes longer, in each direction.
fn slow_down(paths: &mut Paths, plan: &Plan, delay: Delay) {
    let sites = || plan.roster.all().map(Site::Node).chain([Site::Clients]);
    for (from, to) in sites().flat_map(|from| sites().map(move |to| (from, to))) {
        paths.change(from, to, |path| path.delay = delay);
    }
}

/// The files with which the virtual nodes begin, which real ones understand as well.
struct InitialFiles(World);

impl InitialFiles {
    fn of(plan: &Plan, ports: &[u16]) -> InitialFiles {
        let mut setup = setup::of(plan, plan.header.seed);
        for (node, &port) in setup.nodes.iter_mut().zip(ports) {
            node.ip = sim_scenario::roster::HOME;
            node.config.port = port;
            node.config.announce_ip = None;
        }
        InitialFiles(World::new(setup))
    }

    fn texts(&self, plan: &Plan, node: NodeNo) -> InitialTexts {
        let its = &plan.nodes[node.index()];
        InitialTexts {
            shown: its.config.lines.iter().map(|line| format!("{line}\n")).collect(),
            written: self.config(node),
            has_id_only: its.nodes_conf.is_none() && self.0.nodes_conf(node).is_none(),
        }
    }

    /// redis.conf, without what belongs to another machine.
    fn config(&self, node: NodeNo) -> String {
        let lines = self.0.config_lines(node).iter().filter(|line| !is_set_by_the_run(line));
        lines.map(|line| format!("{line}\n")).collect()
    }

    fn nodes_conf(&self, plan: &Plan, node: NodeNo, addresses: &AddressBook) -> Option<String> {
        let its = &plan.nodes[node.index()];
        if let Some(text) = &its.nodes_conf {
            return Some(addresses.nodes_conf(text));
        }
        let only_me = |id| {
            format!(
                "{id} :0@0 myself,master - 0 0 0 connected\nvars currentEpoch 0 lastVoteEpoch 0\n"
            )
        };
        self.0.nodes_conf(node).or_else(|| its.id.map(only_me))
    }
}

/// The present time.
pub(super) fn wall() -> Wall {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    Wall(now.map_or(0, |now| u64::try_from(now.as_micros()).unwrap_or(u64::MAX)))
}
