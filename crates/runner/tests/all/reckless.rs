//! Fuzzes nodes with random commands, corrupted nodes.conf files and clock jumps. A simulated node
//! may crash, but the simulator must never panic.

use std::net::{IpAddr, Ipv4Addr};
use std::panic::catch_unwind;

use crate::virtual_cluster::next_event;
use sim_core::text::FileText;
use sim_core::{Millis, Reply, RngPurpose, Seed, SmallRngStream, Span, args};
use sim_engine::{ClientEvent, NodeNo, Setup, World};
use sim_node::Disk;
use sim_node::config::{Config, Mode};

const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
/// Five cluster nodes and one standalone server.
const NODES: u32 = 6;
/// How many times the cluster is restarted from its corrupted files.
const ROUNDS: u32 = 4;
const ACTIONS_PER_ROUND: u32 = 60;

/// Command templates. A word that starts with `#` is replaced with a random value of that kind.
const TEMPLATES: &[&str] = &[
    "#command #any",
    "#command #any #any",
    "#command #any #any #any",
    "#command #any #any #any #any #any",
    "blpop #key #number",
    "brpoplpush #key #key #number",
    "client #any #any",
    "client kill type #word",
    "client pause #number",
    "client pause #number write",
    "client unblock #number",
    "client unpause",
    "cluster #any #any",
    "cluster #any #any #any #any",
    "cluster addslots #slot",
    "cluster addslots #slot #slot #slot",
    "cluster bumpepoch",
    "cluster count-failure-reports #node",
    "cluster countkeysinslot #number",
    "cluster delslots #slot",
    "cluster delslots #slot #slot #slot",
    "cluster failover",
    "cluster failover force",
    "cluster failover takeover",
    "cluster flushslots",
    "cluster forget #node",
    "cluster getkeysinslot #slot #number",
    "cluster info",
    "cluster meet 127.0.0.1 #port",
    "cluster meet 127.0.0.1 #port #port",
    "cluster meet #any #port",
    "cluster nodes",
    "cluster replicas #node",
    "cluster replicate #node",
    "cluster reset",
    "cluster reset hard",
    "cluster saveconfig",
    "cluster set-config-epoch #number",
    "cluster setslot #slot importing #node",
    "cluster setslot #slot migrating #node",
    "cluster setslot #slot node #node",
    "cluster setslot #slot stable",
    "cluster slots",
    "config rewrite",
    "config set #option #any",
    "config set #option #number",
    "debug #any",
    "debug change-repl-id",
    "debug object #key",
    "debug populate 50",
    "debug segfault",
    "debug set-active-expire #number",
    "debug sleep 0.4",
    "decrby #key #number",
    "exec",
    "expire #key #number",
    "expireat #key #number",
    "flushall",
    "getex #key px #number",
    "getrange #key #number #number",
    "hincrby #key #any #number",
    "hset #key #any #any",
    "incrby #key #number",
    "info",
    "lindex #key #number",
    "lpop #key #number",
    "lrange #key #number #number",
    "lrem #key #number #any",
    "ltrim #key #number #number",
    "migrate 127.0.0.1 #port #key 0 #number",
    "multi",
    "pexpire #key #number",
    "pexpireat #key #number",
    "psetex #key #number #any",
    "psync #any #number",
    "replconf #word #number",
    "rpush #key #any #any #any",
    "sadd #key #any #any #any",
    "scan #number count #number",
    "set #key #any",
    "set #key #any ex #number",
    "set #key #any pxat #number",
    "shutdown nosave",
    "shutdown save",
    "slowlog get #number",
    "spop #key #number",
    "replicaof 127.0.0.1 #port",
    "replicaof no one",
    "srandmember #key #number",
    "subscribe #any",
    "wait #number #number",
    "xadd #key #number-#number #any #any",
    "xadd #key maxlen #number * #any #any",
];

/// Boundary values and malformed numbers.
const NUMBERS: &[&str] = &[
    "0",
    "1",
    "2",
    "3",
    "100",
    "2000",
    "16383",
    "16384",
    "55535",
    "55536",
    "65535",
    "65536",
    "2147483647",
    "2147483648",
    "4294967295",
    "4294967296",
    "9223372036854774",
    "9223372036854775",
    "9223372036854775807",
    "9223372036854775808",
    "18446744073709551615",
    "18446744073709551616",
    "-1",
    "-2",
    "-2147483648",
    "-9223372036854775807",
    "-9223372036854775808",
    "-9223372036854775809",
    "0.001",
    "1e300",
    "-inf",
    "nan",
    "007",
    "",
];

const WORDS: &[&str] = &[
    "-",
    "*",
    "?",
    "%",
    "a",
    "[5->-x]",
    "[7-<-1",
    "[",
    "]",
    "3-9",
    "9-3",
    "yes",
    "no",
    "on",
    "off",
    "all",
    "node",
    "stable",
    "force",
    "hard",
    "capa",
    "ack",
    "getack",
    "listening-port",
    "ip-address",
    "psync2",
    "normal",
    "master",
    "replica",
    "pubsub",
    "myself",
    "slave",
    "fail",
    "fail?",
    "noaddr",
    "handshake",
    "nofailover",
    "noflags",
    "myself,master",
    "myself,slave",
    "connected",
    "vars",
    "currentEpoch",
    "::1",
    "127.0.0.1",
    "127.0.0.1:7001@17001",
    "127.0.0.1:99999999999999999999",
    ":0@0",
    "löt",
    "\u{0}\r\n",
];

const KEYS: &[&str] = &["a", "b", "{a}b", "{a}c", "foo", "key:1", "list", "set", "hash"];

/// Generates random commands, using the command names, config options and node IDs that the servers
/// report.
struct Administrator {
    rng: SmallRngStream,
    commands: Vec<String>,
    options: Vec<String>,
    ids: Vec<String>,
}

impl Administrator {
    fn one_in(&mut self, chances: u32) -> bool {
        self.rng.below(chances) == 0
    }

    fn pick(&mut self, words: &[&str]) -> String {
        words[self.rng.below(words.len() as u32) as usize].to_owned()
    }

    fn word(&mut self, word: &str) -> String {
        let learned = |rng: &mut SmallRngStream, words: &[String]| {
            words.get(rng.below(words.len().max(1) as u32) as usize).cloned().unwrap_or_default()
        };
        match word {
            "#command" => learned(&mut self.rng, &self.commands),
            "#option" => learned(&mut self.rng, &self.options),
            "#node" => learned(&mut self.rng, &self.ids),
            "#number" => self.pick(NUMBERS),
            "#number-#number" => format!("{}-{}", self.pick(NUMBERS), self.pick(NUMBERS)),
            "#word" => self.pick(WORDS),
            "#key" => self.pick(KEYS),
            "#slot" if self.one_in(8) => self.pick(NUMBERS),
            "#slot" => [0, 1, 5_460, 5_461, 16_383][self.rng.below(5) as usize].to_string(),
            "#port" if self.one_in(4) => self.pick(NUMBERS),
            "#port" => (7_000 + self.rng.below(NODES + 1)).to_string(),
            "#any" => {
                let kinds = ["#command", "#option", "#node", "#number", "#word", "#key", "#slot"];
                let kind = self.pick(&kinds);
                self.word(&kind)
            }
            plain => plain.to_owned(),
        }
    }

    fn command(&mut self) -> Vec<String> {
        let template = self.pick(TEMPLATES);
        template.split(' ').map(|word| self.word(word)).collect()
    }

    /// Randomly corrupts a few words and lines of a nodes.conf.
    fn edit(&mut self, text: &str) -> String {
        let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
        for _ in 0..self.rng.below(4) {
            let at = self.rng.below(lines.len().max(1) as u32) as usize;
            let Some(line) = lines.get(at).cloned() else { break };
            let mut words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            let word = self.rng.below(words.len() as u32) as usize;
            match self.rng.below(8) {
                0 => lines.insert(0, line),
                1 => drop(lines.remove(at)),
                2 => words.push(self.word("#any")),
                3 => drop(words.remove(word)),
                4 => words[word] = words[self.rng.below(words.len() as u32) as usize].clone(),
                _ => words[word] = self.word("#any"),
            }
            if let Some(line) = lines.get_mut(at) {
                *line = words.join(" ");
            }
        }
        lines.join("\n") + "\n"
    }
}

/// Builds a formed cluster, or one that boots from `disks` if given.
fn world(seed: u64, disks: Option<Vec<Disk>>) -> World {
    let config = Config { port: 7_000, node_timeout: Millis(1_000), ..Config::default() };
    let mut setup = Setup::cluster(Seed(seed), 2, 2, &config);
    // Turn the last replica into the standalone server.
    setup.nodes[NODES as usize - 1].config.mode = Mode::Standalone;
    setup.initial_topology = setup.initial_topology.filter(|_| disks.is_none());
    if let Some(formation) = &mut setup.initial_topology {
        formation.masters[1].replicas.pop();
    }
    for (node, disk) in setup.nodes.iter_mut().zip(disks.into_iter().flatten()) {
        node.disk = disk;
    }
    World::new(Setup { event_budget: 2_000_000, ..setup })
}

/// Starts every stopped node.
fn start_all(world: &mut World) {
    for node in (0..NODES).map(NodeNo) {
        let _ = world.start(node);
    }
}

/// Sends a command and returns the reply, or `None` if there is none within a second.
fn ask(world: &mut World, node: u32, words: &[&str]) -> Option<Reply> {
    let client = world.client_connect(LOCALHOST, 7_000 + node as u16);
    world.client_send(client, args(words.iter().copied()));
    let end = world.now() + Span::secs(1);
    while let Some(event) = next_event(world, client, end).ok()? {
        if let ClientEvent::Reply(reply) = event {
            return Some(reply);
        }
    }
    None
}

fn texts(reply: Option<Reply>) -> Vec<String> {
    match reply {
        Some(Reply::Array(items)) => {
            items.into_iter().flat_map(|item| texts(Some(item)).into_iter().next()).collect()
        }
        Some(reply) => reply.text().map(str::to_owned).into_iter().collect(),
        None => Vec::new(),
    }
}

impl Administrator {
    /// Performs one random action: a clock jump, starting the stopped nodes, or a few commands.
    fn act(&mut self, world: &mut World) {
        let node = NodeNo(self.rng.below(NODES));
        match self.rng.below(12) {
            0 => {
                let far =
                    [1, 3_600, 86_400, 400_000_000, 4_000_000_000][self.rng.below(5) as usize];
                let by = if self.one_in(2) { far } else { -far };
                println!("{} clock {} by {by}s", world.now().0, node.0);
                let _ = world.jump_clock(node, by * 1_000_000);
            }
            1 => {
                println!("{} start all", world.now().0);
                start_all(world);
            }
            _ => {
                let client = world.client_connect(LOCALHOST, 7_000 + node.0 as u16);
                for _ in 0..=self.rng.below(3) {
                    let words = self.command();
                    println!("{} {} {words:?}", world.now().0, 7_000 + node.0);
                    world.client_send(client, args(words.iter().map(String::as_str)));
                }
            }
        }
    }

    /// Returns a copy of each node's disk with a corrupted nodes.conf.
    fn disks(&mut self, world: &World) -> Vec<Disk> {
        let disks = (0..NODES).map(|node| {
            let disk = world.disk(NodeNo(node)).cloned().unwrap_or_default();
            let text: Option<FileText> = disk.nodes_conf.map(|text| self.edit(&text).into());
            if let Some(text) = &text {
                println!("nodes.conf of {}:\n{}", 7_000 + node, &**text);
            }
            Disk { nodes_conf: text, formed: None, ..disk }
        });
        disks.collect()
    }
}

fn run_seed(seed: u64) {
    println!("seed {seed}");
    let mut world = self::world(seed, None);
    start_all(&mut world);
    let _ = world.run_until(world.now() + Span::secs(2));
    let commands = texts(ask(&mut world, 0, &["command"]));
    let options =
        texts(ask(&mut world, 0, &["config", "get", "*"])).into_iter().step_by(2).collect();
    let nodes = texts(ask(&mut world, 0, &["cluster", "nodes"])).concat();
    let ids = nodes.lines().filter_map(|line| Some(line.split_once(' ')?.0.to_owned())).collect();
    let rng = Seed(seed).small_stream(RngPurpose::Schedule, 0, 0);
    let mut administrator = Administrator { rng, commands, options, ids };
    assert!(administrator.commands.len() > 200 && administrator.options.len() > 50);
    assert_eq!(administrator.ids.len() as u32, NODES - 1);
    for node in 0..NODES {
        drop(ask(&mut world, node, &["cluster", "saveconfig"]));
    }
    for round in 1..=ROUNDS {
        for _ in 0..ACTIONS_PER_ROUND {
            administrator.act(&mut world);
            let pause = administrator.rng.span(Span::ZERO, Span::millis(700));
            if world.run_until(world.now() + pause).is_err() {
                break;
            }
        }
        let disks = administrator.disks(&world);
        world = self::world(seed + u64::from(round), Some(disks));
        start_all(&mut world);
        let _ = world.run_until(world.now() + Span::secs(1));
    }
}

/// Runs all seeds, continuing after a panic, and reports the seeds that failed.
fn run_seeds(seeds: impl Iterator<Item = u64>) {
    let failed: Vec<u64> = seeds.filter(|&seed| catch_unwind(|| run_seed(seed)).is_err()).collect();
    assert!(failed.is_empty(), "the simulator panicked with seeds {failed:?}");
}

#[test]
fn random_administration_never_panics() {
    run_seeds(0..6);
}

#[test]
#[ignore = "slow"]
#[allow(
    clippy::disallowed_methods,
    reason = "`SEEDS=1000-9000` selects other seeds for a longer run"
)]
fn long_random_administration_never_panics() {
    let seeds = std::env::var("SEEDS").unwrap_or_default();
    let (first, last) = seeds.split_once('-').unwrap_or(("100", "1000"));
    run_seeds(first.parse().unwrap()..last.parse().unwrap());
}
