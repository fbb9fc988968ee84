//! The initial conditions of a simulation.

use std::net::{IpAddr, Ipv4Addr};

use crate::network::NetworkConfig;
use crate::world::disk::DiskConfig;
use crate::world::initial_topology::InitialTopology;
use sim_core::{Endpoint, NodeId, Seed, Span, Wall};
use sim_node::config::Config;
use sim_node::{DEFAULT_MEMORY_BUDGET, Disk, HostProperties};
use sim_store::keys::Keyspace;

/// The complete initial state of a run.
#[derive(Debug, Clone)]
pub struct Setup {
    /// The seed for all randomness.
    pub seed: Seed,
    /// The wall-clock time at the start of the run, without any clock skew.
    pub start: Wall,
    pub network: NetworkConfig,
    /// The nodes, indexed by `NodeNo`.
    pub nodes: Vec<NodeSetup>,
    /// A preformed cluster, whose members the engine starts automatically.
    pub initial_topology: Option<InitialTopology>,
    /// The time that a crashing process spends writing its crash report. During this time, the
    /// process is unresponsive but its sockets stay open.
    pub crash_report: Span,
    /// The time that a process takes to handle each queued message.
    pub input_cost: Span,
    pub disks: DiskConfig,
    /// The maximum number of events to process.
    pub event_budget: u64,
    /// The combined memory limit for all nodes, in bytes. Commands that would exceed the limit fail
    /// with an `OOM` error.
    pub memory_budget: u64,
}

/// The initial state of one node's machine.
#[derive(Debug, Clone)]
pub struct NodeSetup {
    /// The address that the server binds to.
    pub ip: IpAddr,
    /// The contents of redis.conf.
    pub config: Config,
    /// The node ID to use if there is no nodes.conf, or `None` to generate one.
    pub id: Option<NodeId>,
    /// The PIDs to assign to the node's first few processes. Later processes get random PIDs.
    pub pids: Vec<u32>,
    /// The initial contents of the disk.
    pub disk: Disk,
    /// The data of the node's shard, if the node is a member of a preformed cluster.
    pub dataset: Option<Keyspace>,
    pub host: HostProperties,
    /// The clock's offset from true time, in microseconds.
    pub clock_offset: i64,
}

impl Setup {
    /// Creates a setup with stopped nodes and a healthy network.
    #[must_use]
    pub fn new(seed: Seed, nodes: Vec<NodeSetup>) -> Setup {
        Setup {
            seed,
            start: Wall(1_600_000_000_000_000),
            network: NetworkConfig::default(),
            nodes,
            initial_topology: None,
            crash_report: Span::millis(166),
            input_cost: Span::micros(40),
            disks: DiskConfig::default(),
            event_budget: u64::MAX,
            memory_budget: DEFAULT_MEMORY_BUDGET,
        }
    }

    /// Creates a preformed cluster on 127.0.0.1. Every node uses `config`, with consecutive ports
    /// starting at `config.port`.
    #[must_use]
    pub fn cluster(seed: Seed, masters: u16, replicas_per_master: u16, config: &Config) -> Setup {
        let node_count = masters.saturating_mul(1 + replicas_per_master);
        let mut nodes = Vec::with_capacity(node_count.into());
        for number in 0..node_count {
            let mut config = config.clone();
            config.port = config.port.saturating_add(number);
            nodes.push(NodeSetup::new(Ipv4Addr::LOCALHOST.into(), config));
        }

        let initial_topology =
            Some(InitialTopology::evenly_split(masters.into(), replicas_per_master.into()));
        Setup { initial_topology, ..Setup::new(seed, nodes) }
    }
}

impl NodeSetup {
    /// Creates a node with an empty disk and an accurate clock.
    #[must_use]
    pub fn new(ip: IpAddr, config: Config) -> NodeSetup {
        NodeSetup {
            ip,
            config,
            id: None,
            pids: Vec::new(),
            disk: Disk::default(),
            dataset: None,
            host: HostProperties::default(),
            clock_offset: 0,
        }
    }

    pub(super) fn bus_port(&self) -> u16 {
        self.config.port.saturating_add(Endpoint::BUS_PORT_OFFSET)
    }
}
