//! The driver: advances virtual time, gives nodes their turns and injects faults.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use rustix::process::Signal;

use crate::real::allowlist::Allowlist;
use crate::real::group::ProcessGroup;
use crate::real::lockstep::clients::Clients;
use crate::real::lockstep::node::Node;
use crate::real::lockstep::probe::probe;
use crate::real::lockstep::process::install_library;
use crate::real::lockstep::{Exit, LockstepError, NodeSetup};
use crate::real::server::LOG;
use sim_engine::network::graph::Paths;
use sim_engine::network::streams::Streams;
use sim_engine::network::{NetworkConfig, NodeNo, Site};
use sim_engine::world::fingerprint::Fingerprint;
use sim_store::rng::Seed;
use sim_store::time::{Span, Time, Wall};

/// The inputs of a run.
#[derive(Debug, Clone)]
pub struct Setup {
    pub seed: Seed,
    /// The wall-clock time of every node at the start of the run.
    pub start: Wall,
    pub network: NetworkConfig,
    pub nodes: Vec<NodeSetup>,
}

/// Real servers on a simulated network. Dropping it kills them and removes their files.
///
/// Methods that take a [`NodeNo`] panic if it is not an index into [`Setup::nodes`]. Faults have no
/// effect on a node that is not running, except for clock jumps.
#[derive(Debug)]
pub struct Cluster {
    // Declared first so that the processes are killed before their directory is removed.
    nodes: Vec<Node>,
    _directory: ProcessGroup,
    library: PathBuf,
    seed: Seed,
    now: Time,
    pub(super) net: Streams,
    pub(super) clients: Clients,
    exits: Vec<Exit>,
    fingerprint: Fingerprint,
    turns: u64,
}

impl Cluster {
    /// Checks the programs and writes the nodes' files. No node is started.
    ///
    /// # Errors
    /// Fails if an address or a file is not allowed, or if a program cannot run on virtual time.
    pub fn new(setup: &Setup) -> Result<Cluster, LockstepError> {
        let addresses: Vec<SocketAddr> = setup.nodes.iter().map(|node| node.address).collect();
        check_addresses(&addresses, setup.network.client_ip)?;
        let allowlist = Allowlist::new(addresses.iter().copied());
        let group = ProcessGroup::new(None)?;
        let library = install_library(group.directory())?;
        let (mut programs, mut nodes) = (BTreeMap::new(), Vec::new());
        for (node, number) in setup.nodes.iter().zip(0..) {
            if !programs.contains_key(&node.program) {
                programs.insert(&node.program, probe(&node.program, &library, group.directory())?);
            }
            let program = programs[&node.program].clone();
            nodes.push(Node::new(NodeNo(number), node, program, setup.start, &allowlist, &group)?);
        }
        Ok(Cluster {
            nodes,
            _directory: group,
            library,
            seed: setup.seed,
            now: Time::ZERO,
            net: Streams::new(setup.network.clone(), setup.seed, &addresses),
            clients: Clients::new(allowlist),
            exits: Vec::new(),
            fingerprint: Fingerprint::default(),
            turns: 0,
        })
    }

    #[must_use]
    pub fn now(&self) -> Time {
        self.now
    }

    /// Returns a hash of every turn so far: its time, its node, and the node's socket calls, sent
    /// bytes, next deadline and exit status.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        self.fingerprint.value()
    }

    /// Returns the number of turns so far. Each costs two context switches.
    #[must_use]
    pub fn turns(&self) -> u64 {
        self.turns
    }

    #[must_use]
    pub fn exits(&self) -> &[Exit] {
        &self.exits
    }

    /// Returns a node's log, across all its restarts.
    #[must_use]
    pub fn log(&self, node: NodeNo) -> String {
        String::from_utf8_lossy(&self.nodes[node.index()].read(LOG)).into_owned()
    }

    /// Returns the real process ID of a node's program, or `None` if it is not running.
    #[must_use]
    pub fn pid(&self, node: NodeNo) -> Option<u32> {
        self.nodes[node.index()].running.as_ref().map(|running| running.process.pid())
    }

    /// Starts or restarts a node with the files that it has. Does nothing if it is running.
    ///
    /// # Errors
    /// Fails if the program cannot be run. A server that rejects its configuration is an [`Exit`].
    pub fn start(&mut self, node: NodeNo) -> Result<(), LockstepError> {
        let node = &mut self.nodes[node.index()];
        if node.running.is_some() { Ok(()) } else { node.start(self.now, self.seed, &self.library) }
    }

    /// Kills a node's server and its children with SIGKILL.
    pub fn kill(&mut self, node: NodeNo) {
        self.nodes[node.index()].kill(self.now, &mut self.net);
    }

    /// Sends SIGTERM, which the server handles in its next turn.
    pub fn terminate(&mut self, node: NodeNo) {
        self.nodes[node.index()].signal(Signal::TERM);
    }

    /// Sends SIGSEGV, which makes the server write a crash report.
    pub fn crash(&mut self, node: NodeNo) {
        self.nodes[node.index()].signal(Signal::SEGV);
    }

    /// Stops a node's server and its children. Its kernel still accepts connections and data.
    pub fn pause(&mut self, node: NodeNo) {
        self.set_paused(node, true);
    }

    pub fn resume(&mut self, node: NodeNo) {
        self.set_paused(node, false);
    }

    fn set_paused(&mut self, node: NodeNo, is_paused: bool) {
        if let Some(running) = &mut self.nodes[node.index()].running {
            running.is_paused = is_paused;
        }
    }

    /// Moves a node's wall clock, but not before 1970. Its monotonic clock is not affected.
    pub fn jump_clock(&mut self, node: NodeNo, micros: i64) {
        let offset = &mut self.nodes[node.index()].wall_offset;
        *offset = offset.saturating_add(micros).max(-(self.now.0 as i64));
    }

    /// Cuts, heals, delays or adds loss to paths.
    pub fn change_paths(&mut self, change: impl FnOnce(&mut Paths)) {
        self.net.change_paths(self.now, change);
    }

    /// Advances virtual time.
    ///
    /// # Errors
    /// See [`Cluster::step`].
    pub fn run_for(&mut self, span: Span) -> Result<(), LockstepError> {
        let until = self.now + span;
        while self.step(until)? {}
        Ok(())
    }

    /// Processes one network event or one turn. If neither is due by `until`, advances the time to
    /// `until` and returns false.
    ///
    /// # Errors
    /// Fails if a server hangs or makes an unsupported call. That server is killed.
    pub fn step(&mut self, until: Time) -> Result<bool, LockstepError> {
        // Network events sort first, so that one turn handles everything that arrives at once.
        let turns = self.nodes.iter().enumerate();
        let turns = turns.filter_map(|(index, node)| Some((node.next_turn()?, Some(index))));
        let all = turns.chain(self.net.next_time().map(|at| (at, None)));
        let next = all.map(|(at, index)| (at.max(self.now), index)).min();
        let Some((at, index)) = next.filter(|&(at, _)| at <= until) else {
            self.now = self.now.max(until);
            return Ok(false);
        };
        self.now = at;
        match index {
            Some(index) => self.run_turn(index)?,
            None => self.step_network(),
        }
        Ok(true)
    }

    fn run_turn(&mut self, index: usize) -> Result<(), LockstepError> {
        self.turns += 1;
        self.fingerprint.absorb(self.now.0);
        self.fingerprint.absorb(index as u64);
        let node = &mut self.nodes[index];
        let result = node.run_turn(self.now, &mut self.net, &mut self.fingerprint);
        self.exits.extend(result.inspect_err(|_| node.kill(self.now, &mut self.net))?);
        Ok(())
    }

    fn step_network(&mut self) {
        let Some((link, event)) = self.net.step() else { return };
        let Some(Site::Node(node)) = self.net.site(link) else {
            return self.clients.deliver(link, event);
        };
        if let Some(running) = &mut self.nodes[node.index()].running {
            running.sockets.deliver(self.now, &mut self.net, link, event);
        }
    }
}

fn check_addresses(nodes: &[SocketAddr], client_ip: IpAddr) -> Result<(), LockstepError> {
    if client_ip.is_ipv6() {
        return Err(LockstepError::InvalidAddress(SocketAddr::new(client_ip, 0)));
    }
    let mut seen = BTreeSet::new();
    let is_invalid = |it: &&SocketAddr| {
        !(it.is_ipv4() && it.ip().is_loopback() && it.port() != 0 && seen.insert(**it))
    };
    nodes.iter().find(is_invalid).map_or(Ok(()), |it| Err(LockstepError::InvalidAddress(*it)))
}
