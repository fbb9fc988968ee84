//! Converts a `ToyCluster` into simulated nodes by generating a nodes.conf for each of them.

use std::net::{IpAddr, Ipv4Addr};

use sim_core::{Args, Millis, Reply, SLOTS, Seed, Slot, SlotSet, Span, Time, args};
use sim_engine::redis_cli::{CliStatus, Invocation, ShellEnvironment};
use sim_engine::{CliId, ClientEvent, FaultError, NodeNo, NodeSetup, Setup, Simulation, World};
use sim_node::config::Config;

use super::toy_cluster::{ToyCluster, ToyNode, Typed};

/// The number of seeds to try when searching for a particular CLUSTER NODES order.
const SEEDS: u64 = 4_000;

/// The virtual time limit for one redis-cli run.
const TIMEOUT: Span = Span::secs(600);

/// Runs until a tool exits or blocks on input, or until `limit`. Returns its status.
pub fn run_tool(simulation: &mut Simulation, tool: CliId, limit: Time) -> CliStatus {
    while simulation.cli.status(tool) == CliStatus::Running && simulation.step(limit).unwrap() {}
    simulation.cli.status(tool)
}

/// A simulated cluster and a terminal for running redis-cli against it.
pub struct TerminalCluster {
    pub stage: Simulation,
    addresses: Vec<(IpAddr, u16)>,
}

impl TerminalCluster {
    /// Builds a simulated cluster in the same state as `toy`. `cli_seed` seeds the RNG of redis-cli.
    pub fn from_toy(toy: &ToyCluster, seed: u64, cli_seed: u64) -> TerminalCluster {
        let healthy = healed(toy);
        let needs_damage = healthy.is_some();
        let start = healthy.as_ref().unwrap_or(toy);
        let mut cluster = TerminalCluster::new(start, seed, cli_seed);
        for number in 0..toy.nodes.len() {
            let started = cluster.stage.world.start(NodeNo(number as u32));
            // If the recording repeats an address, the duplicate node fails to start, which is
            // harmless.
            std::assert_matches!(started, Ok(()) | Err(FaultError::AddressInUse));
        }
        cluster.run(Span::secs(6));
        cluster.fill(start, toy);
        cluster.run(Span::secs(1));
        if needs_damage {
            cluster.damage(toy);
        }
        for (number, node) in toy.nodes.iter().enumerate() {
            // The password is set last, so that the commands above need no AUTH.
            if let Some(password) = &node.password {
                cluster.call_ok(number, &[args(["CONFIG", "SET", "requirepass", password])]);
            }
            if !node.alive {
                cluster.stage.world.kill(NodeNo(number as u32)).unwrap();
            }
        }
        if toy.nodes.iter().any(|node| !node.alive) {
            cluster.run(Span::secs(10));
        }
        cluster
    }

    fn new(toy: &ToyCluster, seed: u64, cli_seed: u64) -> TerminalCluster {
        let addresses: Vec<(IpAddr, u16)> =
            toy.nodes.iter().map(|node| split(&node.address)).collect();
        let setups = toy.nodes.iter().zip(&addresses).map(|(node, &(ip, port))| {
            let mut config = Config {
                port,
                node_timeout: Millis(3_000),
                require_full_coverage: toy.full_coverage,
                ..Config::default()
            };
            if !node.in_cluster_mode {
                config.set("cluster-enabled", "no").unwrap();
            }
            let mut setup = NodeSetup::new(ip, config);
            setup.id = Some(node.id.parse().expect("an id"));
            if !node.peers.is_empty() || !node.slots.is_empty() {
                setup.disk.nodes_conf = Some(nodes_conf(toy, node).into());
            }
            setup
        });
        let world = World::new(Setup::new(Seed(seed), setups.collect()));
        TerminalCluster { stage: Simulation::from_world(world, Seed(cli_seed)), addresses }
    }

    pub fn run(&mut self, span: Span) {
        let until = self.stage.world.now() + span;
        self.stage.run_until(until).unwrap();
    }

    /// Returns the addresses of a node's peers in CLUSTER NODES order.
    fn order(&mut self, number: usize) -> Vec<String> {
        let replies = self.call(number, &[args(["CLUSTER", "NODES"])]);
        let text = replies[0].text().expect("a list of nodes");
        let others = text.lines().filter(|line| !line.contains("myself"));
        let address = |line: &str| line.split([' ', '@']).nth(1).expect("an address").to_owned();
        others.map(address).collect()
    }

    /// Sends commands to a node without following redirections.
    pub fn call(&mut self, number: usize, commands: &[Args]) -> Vec<Reply> {
        let (ip, port) = self.addresses[number];
        let client = self.stage.world.client_connect(ip, port);
        for command in commands {
            self.stage.world.client_send(client, command.clone());
        }
        let mut replies = Vec::new();
        while replies.len() < commands.len() {
            self.run(Span::millis(1));
            while let Some(event) = self.stage.world.take_client_event(client) {
                match event {
                    ClientEvent::Reply(reply) => replies.push(reply),
                    ClientEvent::Connected => {}
                    other => panic!("{other:?}"),
                }
            }
        }
        self.stage.world.client_close(client);
        replies
    }

    /// Loads the keys of `toy` into the nodes, including keys in slots that a node does not own.
    /// `current` describes the current slot assignment.
    fn fill(&mut self, current: &ToyCluster, toy: &ToyCluster) {
        for (number, node) in toy.nodes.iter().enumerate() {
            // A replica gets its keys from its master.
            if !node.alive || node.master.is_some() {
                continue;
            }
            if !node.in_cluster_mode {
                for (key, value) in node.keys.pairs() {
                    self.call_ok(number, &[vec![b"SET".to_vec(), key.clone(), value.clone()]]);
                }
                continue;
            }
            let state = &current.nodes[number];
            let other = &toy.nodes[(number + 1) % toy.nodes.len()].id;
            for slot in node.keys.slots() {
                let is_owned = state.slots.contains(Slot::new(slot).unwrap());
                let foreign = !is_owned && !state.open.contains_key(&slot);
                if foreign {
                    self.call_ok(number, &[set_slot(slot, &["IMPORTING", other])]);
                }
                let pairs = node.keys.pairs().filter(|(key, _)| Slot::of_key(key).number() == slot);
                for (key, value) in pairs {
                    let set = vec![b"SET".to_vec(), key.clone(), value.clone()];
                    self.call_ok(number, &[args(["ASKING"]), set]);
                }
                if foreign {
                    self.call_ok(number, &[set_slot(slot, &["STABLE"])]);
                }
            }
        }
    }

    /// Unassigns and opens slots to match `toy`.
    fn damage(&mut self, toy: &ToyCluster) {
        let covered: SlotSet = toy.nodes.iter().flat_map(|node| node.slots.iter()).collect();
        for slot in Slot::all().filter(|&slot| !covered.contains(slot)) {
            let rumoured = toy.nodes.iter().position(|node| node.stale_slots.contains(slot));
            let delete = args(["CLUSTER", "DELSLOTS", &slot.to_string()]);
            for number in 0..toy.nodes.len() {
                if rumoured.is_none_or(|owner| owner == number) {
                    self.call_ok(number, std::slice::from_ref(&delete));
                }
            }
        }
        for (number, node) in toy.nodes.iter().enumerate() {
            for (slot, (arrow, other)) in &node.open {
                let state = if *arrow == "->-" { "MIGRATING" } else { "IMPORTING" };
                self.call_ok(number, &[set_slot(*slot, &[state, other])]);
            }
        }
    }

    fn call_ok(&mut self, number: usize, commands: &[Args]) {
        for reply in self.call(number, commands) {
            assert_eq!(reply.error(), None, "{commands:?}");
        }
    }

    /// Runs redis-cli to completion and returns its terminal output and exit code.
    pub fn run_tool(
        &mut self,
        words: &[String],
        shell: &ShellEnvironment,
        typed: &Typed,
    ) -> (String, u8) {
        let text = match typed {
            Typed::Pipe(bytes) => bytes.clone(),
            Typed::Lines(lines) => lines.iter().flatten().copied().collect(),
        };
        let stdin_lines = String::from_utf8(text).unwrap().lines().map(str::to_owned).collect();
        let invocation = Invocation {
            args: words.to_vec(),
            shell: shell.clone(),
            stdin_lines,
            kill_after_requests: None,
        };
        let tool = self.stage.cli.start(&mut self.stage.world, invocation);
        self.stage.cli.end_input(&mut self.stage.world, tool);
        let limit = self.stage.world.now() + TIMEOUT;
        let status = run_tool(&mut self.stage, tool, limit);
        let text = self.stage.cli.with_output(tool, |chunk| {
            chunk.iter().map(|piece| String::from_utf8_lossy(&piece.text)).collect::<String>()
        });
        match status {
            CliStatus::Exited(code) => (text, code.0),
            other => panic!("{other:?} after\n{text}"),
        }
    }
}

fn set_slot(slot: u16, state: &[&str]) -> Args {
    let slot = slot.to_string();
    args([&["CLUSTER", "SETSLOT", &slot], state].concat())
}

/// Finds a seed that makes the entry node list its peers in the same order as `toy`. Falls back to
/// seed 1 if there are too many nodes.
pub fn seed_for_order(toy: &ToyCluster) -> u64 {
    let first = toy.order.first();
    let reference = first.and_then(|first| toy.nodes.iter().position(|n| n.address == *first));
    let reference = reference.unwrap_or(0);
    let mut minimal = ToyCluster::new(toy.nodes.clone());
    for node in &mut minimal.nodes {
        // Only the entry node's peers affect the order, so drop everything else to speed up the
        // search.
        node.slots = SlotSet::default();
        node.stale_slots = SlotSet::default();
        node.peers.clear();
    }
    let known: Vec<String> = if toy.order.is_empty() {
        toy.nodes[reference].peers.clone()
    } else {
        toy.order.iter().filter(|place| **place != toy.nodes[reference].address).cloned().collect()
    };
    if known.is_empty() {
        return 1;
    }
    minimal.nodes[reference].peers.clone_from(&known);
    let has_order = |seed: &u64| {
        let mut cluster = TerminalCluster::new(&minimal, *seed, 1);
        cluster.stage.world.start(NodeNo(reference as u32)).unwrap();
        cluster.run(Span::millis(20));
        let mut order = cluster.order(reference);
        order.retain(|place| known.contains(place));
        order == known
    };
    let tries = if known.len() <= 5 { SEEDS } else { 1 };
    (1..=tries).find(has_order).unwrap_or(1)
}

/// Returns a copy of `toy` with every slot assigned and stable, or `None` if the setup does not
/// need one. For example, keys can only be written to a slot while it is still assigned.
fn healed(toy: &ToyCluster) -> Option<ToyCluster> {
    let covered: SlotSet = toy.nodes.iter().flat_map(|node| node.slots.iter()).collect();
    let has_keys = toy.nodes.iter().any(|node| node.keys.slots().next().is_some());
    let opened = |slot: u16| toy.nodes.iter().any(|node| node.open.contains_key(&slot));
    let needed = has_keys && covered.len() < SLOTS
        || toy.nodes.iter().any(|node| node.keys.slots().any(opened))
        || toy.nodes.iter().any(|node| !node.stale_slots.is_empty());
    if !needed || toy.nodes.iter().any(|node| !node.alive) {
        return None;
    }
    let mut healthy = ToyCluster::new(toy.nodes.clone());
    healthy.full_coverage = toy.full_coverage;
    for node in &mut healthy.nodes {
        node.open.clear();
    }
    for slot in Slot::all().filter(|&slot| !covered.contains(slot)) {
        let rumoured = toy.nodes.iter().position(|node| node.stale_slots.contains(slot));
        let holds = |node: &ToyNode| node.keys.slots().any(|held| held == slot.number());
        let owner = rumoured.or_else(|| toy.nodes.iter().position(holds)).unwrap_or(0);
        healthy.nodes[owner].slots.insert(slot);
    }
    Some(healthy)
}

fn split(address: &str) -> (IpAddr, u16) {
    let (host, port) = address.rsplit_once(':').unwrap();
    (host.parse().unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST)), port.parse().unwrap())
}

fn nodes_conf(toy: &ToyCluster, me: &ToyNode) -> String {
    let epoch = |node: &ToyNode| {
        let master = node.master.as_ref().and_then(|id| toy.nodes.iter().position(|n| n.id == *id));
        let own = toy.nodes.iter().position(|n| n.id == node.id).unwrap();
        master.unwrap_or(own) + 1
    };
    let mut text = String::new();
    for node in &toy.nodes {
        let is_myself = node.id == me.id;
        if !is_myself && !me.peers.contains(&node.address) {
            continue;
        }
        let (ip, port) = split(&node.address);
        let master = node.master.as_deref().unwrap_or("-");
        let role = if node.master.is_some() { "slave" } else { "master" };
        let myself = if is_myself { "myself," } else { "" };
        text += &format!(
            "{} {ip}:{port}@{} {myself}{role} {master} 0 0 {} connected",
            node.id,
            port + 10_000,
            epoch(node)
        );
        for (first, last) in node.slots_in_view(is_myself).runs() {
            text += &if first == last { format!(" {first}") } else { format!(" {first}-{last}") };
        }
        for (slot, (arrow, other)) in node.open.iter().filter(|_| is_myself) {
            text += &format!(" [{slot}{arrow}{other}]");
        }
        text.push('\n');
    }
    text + &format!("vars currentEpoch {} lastVoteEpoch 0\n", toy.nodes.len())
}
