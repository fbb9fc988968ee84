//! The nodes of a scenario as real servers.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::real::allowlist::{Allowlist, is_set_by_the_run};
use crate::real::checked::{CheckedCli, CheckedClient, ServerFiles, prepare_server};
use crate::real::group::ProcessGroup;
use crate::real::network::ProxyNetwork;
use crate::real::program::{Brand, ServerProgram};
use crate::real::server::{LOG, Server};
use crate::real::{GLANCE, RealError, ports};
use crate::verify::addresses::AddressBook;
use crate::verify::impossible::is_slow;
use crate::verify::nodes::{NodeLine, field};
use sim_engine::network::graph::{Delay, Paths};
use sim_engine::network::{NodeNo, Site};
use sim_engine::world::schedule::Ground;
use sim_engine::world::{Fault, Start, World};
use sim_node::config::Mode;
use sim_runner::runner::setup;
use sim_scenario::condition::Sight;
use sim_scenario::files::DocumentFile;
use sim_scenario::plan::Plan;
use sim_scenario::step::RedisCli;
use sim_store::resp::{Reply, args};
use sim_store::time::Wall;

/// How long a node may take to answer a question.
const ANSWER: Duration = Duration::from_secs(1);
/// How long a cluster may take to be well before the script begins.
const PATIENCE: Duration = Duration::from_secs(60);
/// How long a settled cluster has been well when the script begins.
const CALM: Duration = Duration::from_secs(2);

/// What a cluster is made of.
#[derive(Debug, Clone, Copy)]
pub(super) struct Materials<'a> {
    pub(super) plan: &'a Plan,
    pub(super) program: &'a ServerProgram,
    pub(super) client: &'a Path,
    /// Where its files are kept, if they are.
    pub(super) keep: Option<&'a Path>,
    /// Whether the script breaks the network.
    pub(super) has_proxies: bool,
}

/// Real servers that stand for the nodes of a scenario.
#[derive(Debug)]
pub(super) struct RealCluster<'a> {
    plan: &'a Plan,
    program: &'a ServerProgram,
    client: &'a Path,
    pub(super) addresses: AddressBook<'a>,
    pub(super) allowlist: Allowlist,
    network: Option<ProxyNetwork>,
    texts: Vec<InitialTexts>,
    servers: Vec<Server>,
    // Behind the servers, which write into its folder.
    pub(super) group: ProcessGroup,
}

impl<'a> RealCluster<'a> {
    /// Prepares the servers. None is started.
    pub(super) fn new(materials: Materials<'a>) -> Result<RealCluster<'a>, RealError> {
        let Materials { plan, program, client, keep, has_proxies } = materials;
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
        running.iter().try_for_each(|&node| self.wait_until_ready(node))?;
        let absent = self.plan.absent();
        if absent.is_empty() {
            self.wait("a cluster that serves", |cluster| cluster.is_well(&running))?;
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

    fn is_well(&mut self, nodes: &[NodeNo]) -> bool {
        nodes.iter().all(|&node| {
            !self.plan.roster.is_member(node)
                || self.info(node).is_some_and(|info| field(&info, "cluster_state") == Some("ok"))
                    && self.nodes(node).is_some_and(|lines| {
                        lines.iter().all(|line| line.is_connected && line.looks(Sight::Ok))
                    })
        })
    }

    fn all_miss(&mut self, nodes: &[NodeNo], absent: &[NodeNo]) -> bool {
        let missing: Vec<String> =
            absent.iter().map(|&node| format!("127.0.0.1:{}", self.addresses.port(node))).collect();
        nodes.iter().all(|&node| {
            self.nodes(node).is_some_and(|lines| {
                lines.iter().all(|line| !missing.contains(&line.address) || line.has("fail"))
            })
        })
    }

    fn is_copied(&mut self, nodes: &[NodeNo]) -> bool {
        nodes.iter().all(|&node| {
            let info = self.ask(node, "INFO replication");
            let info = info.as_ref().and_then(Reply::text).unwrap_or_default();
            info.contains("role:master") || info.contains("master_link_status:up")
        })
    }

    /// Starts a process and does not wait for it.
    pub(super) fn launch(&mut self, node: NodeNo) -> Result<(), RealError> {
        self.servers[node.index()].launch(&self.group)
    }

    pub(super) fn wait_until_ready(&mut self, node: NodeNo) -> Result<(), RealError> {
        let ready = self.servers[node.index()].wait_until_ready();
        if let Some(network) = self.network.as_mut().filter(|_| ready.is_ok()) {
            network.open(node)?;
        }
        ready
    }

    /// Whether a node's process exists and does not stand still.
    pub(super) fn is_up(&mut self, node: NodeNo) -> bool {
        let server = &mut self.servers[node.index()];
        server.is_running() && !server.is_paused()
    }

    pub(super) fn server(&mut self, node: NodeNo) -> &mut Server {
        &mut self.servers[node.index()]
    }

    /// The port on which the server itself listens.
    pub(super) fn direct_port(&self, node: NodeNo) -> u16 {
        self.servers[node.index()].port()
    }

    /// What is cut, for faults that end by themselves.
    pub(super) fn ground(&self) -> Ground {
        let paths = self.network.as_ref().map(ProxyNetwork::paths);
        let cut = paths.iter().flat_map(Paths::impaired).filter(|(_, _, path)| path.cut);
        let cut = cut.filter_map(|(from, to, _)| Some((from.node()?, to.node()?))).collect();
        let nodes = u32::try_from(self.servers.len()).unwrap_or(u32::MAX);
        Ground { begin: sim_store::time::Time::ZERO, nodes, cut }
    }

    /// Brings a fault about.
    pub(super) fn apply(&mut self, fault: &Fault) -> Result<(), RealError> {
        match *fault {
            Fault::Start(node) => return self.launch(node),
            Fault::Kill(node) => self.servers[node.index()].kill(),
            Fault::Terminate(node) => self.servers[node.index()].signal(Signal::TERM),
            Fault::Crash(node) => self.servers[node.index()].signal(Signal::SEGV),
            Fault::Pause(node) => self.servers[node.index()].signal(Signal::STOP),
            Fault::Resume(node) => self.servers[node.index()].signal(Signal::CONT),
            Fault::LoseConfig(node) => self.remove(node, "nodes.conf"),
            Fault::LoseDisk(node) => {
                for file in ["nodes.conf", "dump.rdb", "appendonly.aof", "appendonlydir"] {
                    self.remove(node, file);
                }
            }
            _ => {
                if let Some(network) = &self.network {
                    network.change(|paths| change(paths, fault));
                }
            }
        }
        self.close_ports_of_the_dead();
        Ok(())
    }

    fn remove(&self, node: NodeNo, file: &str) {
        let path = self.servers[node.index()].file(file);
        // It need not be there.
        let _ = fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path));
    }

    /// Connections to servers that have ended are refused.
    pub(super) fn close_ports_of_the_dead(&mut self) {
        let Some(network) = &mut self.network else { return };
        for (node, server) in (0..).map(NodeNo).zip(&mut self.servers) {
            if !server.is_running() {
                network.close(node);
            }
        }
    }

    /// Sends a command to the server itself, written in words.
    pub(super) fn ask(&self, node: NodeNo, command: &str) -> Option<Reply> {
        let address = self.servers[node.index()].address();
        let mut client = CheckedClient::connect(&self.allowlist, address, ANSWER).ok()?;
        client.call(&args(command.split(' '))).ok()
    }

    /// What a node itself holds at a key.
    pub(super) fn read_key(&self, node: NodeNo, key: &str) -> Option<Reply> {
        let address = self.servers[node.index()].address();
        let mut client = CheckedClient::connect(&self.allowlist, address, ANSWER).ok()?;
        client.call(&args(["READONLY"])).ok()?;
        client.call(&args(["GET", key])).ok()
    }

    /// The lines of CLUSTER NODES, if the node answers.
    pub(super) fn nodes(&self, node: NodeNo) -> Option<Vec<NodeLine>> {
        Some(NodeLine::read(self.ask(node, "CLUSTER NODES")?.text()?))
    }

    /// CLUSTER INFO, if the node answers.
    pub(super) fn info(&self, node: NodeNo) -> Option<String> {
        Some(self.ask(node, "CLUSTER INFO")?.text()?.to_owned())
    }

    /// A node's id: what it says, or what its nodes.conf says.
    pub(super) fn id(&mut self, node: NodeNo) -> Option<String> {
        if self.is_up(node)
            && let Some(reply) = self.ask(node, "CLUSTER MYID")
        {
            return reply.text().map(str::to_owned);
        }
        let text = fs::read_to_string(self.servers[node.index()].file("nodes.conf")).ok()?;
        let myself = text.lines().find(|line| line.contains("myself"))?;
        myself.split(' ').next().map(str::to_owned)
    }

    /// What each known id is called.
    pub(super) fn names(&mut self) -> BTreeMap<String, String> {
        let all = self.plan.roster.all();
        let name = |node| Some((self.id(node)?, self.plan.name(node)));
        all.collect::<Vec<_>>().into_iter().filter_map(name).collect()
    }

    /// What a node says of itself.
    pub(super) fn myself(&mut self, node: NodeNo) -> Option<NodeLine> {
        let lines = if self.is_up(node) { self.nodes(node)? } else { return None };
        lines.into_iter().find(|line| line.has("myself"))
    }

    /// The lines of a node's log, with the addresses of the scenario.
    pub(super) fn log(&self, node: NodeNo) -> Vec<String> {
        let text = self.file(node, DocumentFile::Log).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    /// Where the server's program is.
    pub(super) fn program(&self) -> &Path {
        &self.program.path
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

fn change(paths: &mut Paths, fault: &Fault) {
    match fault {
        Fault::Partition(groups) => paths.partition(groups),
        Fault::Heal => paths.heal(),
        Fault::Cut(ways) => {
            ways.iter().for_each(|&(from, to)| paths.change(from, to, |path| path.cut = true));
        }
        Fault::Mend(ways) => {
            ways.iter().for_each(|&(from, to)| paths.change(from, to, |path| path.cut = false));
        }
        Fault::Delay(from, to, delay) => paths.change(*from, *to, |path| path.delay = *delay),
        // Nothing else is about paths, or it was refused.
        _ => {}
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

    fn nodes_conf(&self, plan: &Plan, node: NodeNo, addresses: &AddressBook<'_>) -> Option<String> {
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
