//! Replays entire recorded sessions of later versions and compares the output of every command.
//!
//! `tests/data/recorded_clusters/versions/VERSION/transcript.txt` has one section per command, with its
//! timestamp and output. Sections titled `note` describe other actions, such as killing a node. The
//! simulated servers receive the same commands at the same times.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use sim_core::text::split_args;
use sim_core::{Release, Seed, Span, Time, Version, Wall, args};
use sim_engine::redis_cli::{CliStatus, ExitCode, Invocation, ShellEnvironment};
use sim_engine::{NodeNo, NodeSetup, ProcessStatus, Setup, Simulation, World};
use sim_node::config::{Config, Mode};

use crate::common;
use crate::support::masking::sort_by_address;
use crate::support::size::sample;
use crate::support::terminal_cluster::run_tool;

/// A recorded command and its output.
struct Section {
    /// The time offset from the first section.
    at: Span,
    title: String,
    text: String,
}

fn sections(version: &str) -> Vec<Section> {
    let path =
        common::path(&format!("tests/data/recorded_clusters/versions/{version}/transcript.txt"));
    let recording = std::fs::read_to_string(path).unwrap();
    let mut sections: Vec<Section> = Vec::new();
    let mut first = None;
    for part in recording.split("=== ").skip(1) {
        let (head, text) = part.split_once('\n').unwrap();
        let (time, title) = head.split_once(' ').unwrap();
        let numbers: Vec<u64> = time.split([':', '.']).map(|part| part.parse().unwrap()).collect();
        let ms = ((numbers[0] * 60 + numbers[1]) * 60 + numbers[2]) * 1_000 + numbers[3];
        let first = *first.get_or_insert(ms);
        sections.push(Section {
            at: Span::millis(ms - first),
            title: title.to_owned(),
            text: text.trim_end().to_owned(),
        });
    }
    sections
}

/// Simulated servers with the same node IDs as the recorded ones.
struct Session {
    stage: Simulation,
    first_port: u16,
    start: Time,
}

/// Maps each recorded node ID to its port.
type Ports = BTreeMap<String, u16>;

impl Session {
    fn new(version: Version, ports: &Ports, seed: Seed, cli_seed: u64) -> Session {
        let first_port = *ports.values().min().unwrap();
        let setup = |port: u16| {
            let mut config = Config { port, ..Config::for_version(version) };
            config.set("cluster-node-timeout", "2000").unwrap();
            let id = ports.iter().find(|(_, node_port)| **node_port == port);
            let mut setup = NodeSetup::new([127, 0, 0, 1].into(), config);
            setup.id = id.map(|(id, _)| id.parse().unwrap());
            setup
        };
        let nodes = (first_port..first_port + 7).map(setup).collect();
        let start = Wall(1_797_786_920_000_000);
        let mut world: World = World::new(Setup { start, ..Setup::new(seed, nodes) });
        for node in 0..6 {
            world.start(NodeNo(node)).unwrap();
        }
        let mut simulation = Simulation::from_world(world, Seed(cli_seed));
        if let Release::Valkey(..) = version.release() {
            // All Valkey sessions were recorded with valkey-cli 8.1.8.
            simulation.cli.install(Release::Valkey(8, 1, 8));
        }
        let start = simulation.now() + Span::millis(600);
        let mut session = Session { stage: simulation, first_port, start };
        session.run_until(start);
        session
    }

    fn run_until(&mut self, time: Time) {
        if time > self.stage.world.now() {
            self.stage.run_until(time).unwrap();
        }
    }

    fn node(&self, port: u16) -> NodeNo {
        NodeNo(u32::from(port - self.first_port))
    }

    /// Runs redis-cli to completion and returns its output.
    fn redis_cli(&mut self, words: &str) -> String {
        self.run_tool(words.split(' ').map(str::to_owned).collect()).0
    }

    /// Runs redis-cli to completion and returns its output and exit code.
    fn run_tool(&mut self, args: Vec<String>) -> (String, u8) {
        let shell = ShellEnvironment::default();
        let invocation = Invocation { args, shell, ..Invocation::default() };
        let tool = self.stage.cli.start(&mut self.stage.world, invocation);
        self.stage.cli.end_input(&mut self.stage.world, tool);
        let limit = self.stage.world.now() + Span::secs(60);
        let status = run_tool(&mut self.stage, tool, limit);
        let CliStatus::Exited(ExitCode(exit)) = status else { panic!("{status:?}") };
        let text = self.stage.cli.with_output(tool, |chunk| {
            chunk.iter().map(|piece| String::from_utf8_lossy(&piece.text)).collect()
        });
        (text, exit)
    }

    /// Performs the action that a note describes.
    fn apply_note(&mut self, note: &str) {
        let port = || note.rsplit(' ').next().unwrap().parse().unwrap();
        if note.starts_with("kill -9 of ") {
            let victim: u16 = port();
            self.stage.world.kill(self.node(victim)).unwrap();
            let gone = format!("127.0.0.1:{victim}@{} master,fail", victim + 10_000);
            self.wait_for("cluster nodes", |text| {
                text.lines().any(|line| line.contains(&gone) && line.ends_with("disconnected"))
            });
        } else if note.contains("healthy") {
            self.wait_for("info replication", |text| !text.contains("master_link_status:down"));
            self.wait_for("info replication", |text| !text.contains("state=wait_bgsave"));
        } else if note.starts_with("restart of ") || note.starts_with("start of ") {
            self.stage.world.start(self.node(port())).unwrap();
            let ready = self.stage.world.now() + Span::millis(500);
            self.run_until(ready);
        } else if note.starts_with("keys ") {
            self.fill();
        }
    }

    /// Waits until the reply of every running node satisfies `is_ready`.
    fn wait_for(&mut self, command: &str, is_ready: impl Fn(&str) -> bool) {
        for port in self.first_port..self.first_port + 6 {
            while self.stage.world.status(self.node(port)) == ProcessStatus::Running
                && !is_ready(&self.redis_cli(&format!("-p {port} {command}")))
            {
                let next = self.stage.world.now() + Span::millis(100);
                self.run_until(next);
            }
        }
    }

    /// Sends every key to every node, so that each is stored by its slot owner.
    fn fill(&mut self) {
        for port in self.first_port..self.first_port + 6 {
            let client = self.stage.world.client_connect([127, 0, 0, 1].into(), port);
            for number in 0..3_000 {
                let set = args(["SET", &format!("key:{number}"), "x"]);
                self.stage.world.client_send(client, set);
            }
            let end = self.stage.world.now() + Span::millis(50);
            self.run_until(end);
            self.stage.world.client_close(client);
        }
    }

    /// Replays a section and returns its output, or `None` for a note.
    fn replay(&mut self, section: &Section) -> Option<String> {
        let at = self.start + section.at;
        let title = section.title.split("  (").next().unwrap().split(" (first").next().unwrap();
        if title == "note" {
            self.run_until(at);
            self.apply_note(&section.text);
            // Shift the remaining sections by however long the action took.
            let late = self.stage.world.now().since(at);
            self.start += late;
            return None;
        }
        if let Some((_, words)) = title.split_once("-cli --cluster ") {
            // The timestamp was recorded when the command finished, so start the command early.
            let elapsed = Span::millis(if words.starts_with("create") { 2_000 } else { 1_200 });
            self.run_until(Time(at.0.saturating_sub(elapsed.as_micros())));
            let printed = self.redis_cli(&format!("--cluster {words}"));
            self.run_until(at);
            return Some(printed);
        }
        self.run_until(at);
        let (_, command) = title.split_once(": ").unwrap_or(("", title));
        if let Some(words) = command.strip_prefix("--cluster ") {
            let first = section.text.split(' ').next().unwrap();
            return Some(self.redis_cli(&format!("--cluster {words} {first}")));
        }
        let (port, words) = match command.split_once(' ') {
            Some((port, words)) if port.parse::<u16>().is_ok() => (port.parse().unwrap(), words),
            _ => {
                let own_line = section.text.lines().find(|line| line.contains("myself")).unwrap();
                (port_in(own_line).unwrap(), command)
            }
        };
        if words.starts_with("nodes.conf") {
            return self.stage.world.nodes_conf(self.node(port));
        }
        Some(self.redis_cli(&format!("-p {port} {}", words.to_lowercase())))
    }
}

/// Masks and sorts the parts of an output that vary between runs.
fn normalise(title: &str, text: &str, ports: &Ports) -> Vec<String> {
    let is_tool = title.contains("--cluster");
    let text = if is_tool { sort_by_address(&listings_sorted(text)) } else { text.to_owned() };
    let mut lines: Vec<String> = text
        .lines()
        .filter(|line| !RACY_COUNTERS.iter().any(|part| line.contains(part)))
        .map(|line| masked(line, ports))
        .filter(|line| !line.chars().all(|c| c == '.'))
        .collect();
    if is_tool {
        // In the recording, stderr comes before stdout.
        lines.sort_by_key(|line| !line.starts_with("Could not connect"));
    } else {
        // Nodes are listed in hash table order.
        lines.sort_unstable();
    }
    if title.ends_with("cluster help") {
        // The recordings omit the descriptions.
        lines.retain(|line| !line.starts_with(' '));
    }
    if TIMES.iter().any(|command| title.contains(command)) {
        lines.retain(|line| line.parse::<u64>().is_err() && !line.starts_with('<'));
        lines.dedup();
    }
    lines
}

/// Message counters whose values depend on which node detects an event first.
const RACY_COUNTERS: [&str; 3] = ["_messages_fail_", "_messages_update_", "_messages_auth-"];

/// Commands whose replies print each timestamp and offset on its own line. The replies also omit
/// replicas whose offset is 0.
const TIMES: [&str; 5] =
    ["cluster slots", "cluster links", "cluster shards", "cluster migration", "getslotmigrations"];

/// Transient states of a slot migration.
const TRANSIENT_STATES: [&str; 9] = [
    "connecting",
    "auth-reply",
    "handshake-reply",
    "syncslots-reply",
    "init-rdbchannel",
    "accumulate-buffer",
    "wait-stream-eof",
    "stream-eof",
    "takeover",
];

/// Prefixes of timing-dependent numbers.
const VOLATILE_PREFIXES: [&str; 5] = [
    ",lag=",
    "master_repl_offset:",
    "repl_backlog_histlen:",
    "repl_backlog_first_byte_offset:",
    ",offset=",
];

/// Returns the port of the first loopback address in a line.
fn port_in(line: &str) -> Option<u16> {
    let (_, rest) = line.split_once("127.0.0.1:")?;
    rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

/// Sorts the entries of each node list by port.
fn listings_sorted(text: &str) -> String {
    let mut sorted = String::new();
    let mut listing: BTreeMap<u16, String> = BTreeMap::new();
    let mut last = 0;
    for line in text.split_inclusive('\n').chain([""]) {
        if line.starts_with("M: ") || line.starts_with("S: ") {
            last = port_in(line).unwrap();
            listing.insert(last, line.to_owned());
        } else if line.starts_with("   ") && !listing.is_empty() {
            listing.get_mut(&last).unwrap().push_str(line);
        } else {
            sorted.extend(std::mem::take(&mut listing).into_values());
            sorted.push_str(line);
        }
    }
    sorted
}

/// Replaces node IDs with ports and masks values that depend on timing.
fn masked(line: &str, ports: &Ports) -> String {
    if let Some((name, number)) = line.split_once(':')
        && ["cluster_stats_", "cluster_current_epoch", "cluster_my_epoch"]
            .iter()
            .any(|counter| name.starts_with(counter))
        && number.bytes().all(|byte| byte.is_ascii_digit())
    {
        return format!("{name}:N");
    }
    if TRANSIENT_STATES.contains(&line) {
        return "on the way".to_owned();
    }
    let mut line = line.to_owned();
    for name in VOLATILE_PREFIXES {
        if let Some((before, after)) = line.split_once(name) {
            let rest = after.trim_start_matches(|c: char| c.is_ascii_digit());
            line = format!("{before}{name}N{rest}");
        }
    }
    let mut text = String::new();
    let mut word = String::new();
    for c in line.trim_end_matches('.').chars().chain(['\n']) {
        if c.is_ascii_alphanumeric() {
            word.push(c);
            continue;
        }
        let is_hex = word.bytes().all(|byte| byte.is_ascii_hexdigit());
        match word.len() {
            40 if is_hex => match ports.get(&word) {
                Some(port) => write!(text, "<{port}>").unwrap(),
                None => text += "<id>",
            },
            8 if is_hex && c == '.' => text += "<id8>",
            13 if word.bytes().all(|byte| byte.is_ascii_digit()) => text += "0",
            _ => text += &word,
        }
        word.clear();
        text.push(c);
    }
    text.trim_end().to_owned()
}

/// Collects the node IDs and ports that appear in a recording.
fn servers(sections: &[Section]) -> Ports {
    let lines = sections.iter().flat_map(|section| section.text.lines());
    let servers = lines.filter_map(|line| {
        let line = line.trim_start_matches("M: ").trim_start_matches("S: ");
        let (id, address) = line.split_once(' ')?;
        (id.len() == 40 && address.starts_with("127.0.0.1:"))
            .then_some((id.to_owned(), port_in(address)?))
    });
    servers.collect()
}

/// Returns the lines of `--cluster create` output that assign replicas to masters.
fn replica_assignment(text: &str) -> Vec<&str> {
    text.lines().filter(|line| line.contains("replicates")).take(3).collect()
}

/// Replays a session and reports the sections whose output differs.
///
/// A recording is one outcome of several races, such as whether a replica's first offset is known
/// before CLUSTER SHARDS. The report is empty if any of a few seeds reproduces all of it.
fn differences(name: &str, version: Version) -> String {
    let report = differences_with_seed(name, version, Seed(1));
    let is_reproduced = report.is_empty()
        || (2..=8).any(|seed| differences_with_seed(name, version, Seed(seed)).is_empty());
    if is_reproduced { String::new() } else { report }
}

fn differences_with_seed(name: &str, version: Version, seed: Seed) -> String {
    let sections = sections(name);
    let ports = servers(&sections);
    // redis-cli assigns replicas randomly, so search for a seed that reproduces the recorded
    // assignment.
    let create = sections.iter().find(|section| section.title.contains("-cli --cluster create"));
    let create = create.unwrap();
    let matches_recording = |cli_seed: &u64| {
        let printed = Session::new(version, &ports, seed, *cli_seed).replay(create).unwrap();
        replica_assignment(&printed) == replica_assignment(&create.text)
    };
    let cli_seed =
        (1..200).find(matches_recording).expect("no seed reproduces the recorded assignment");
    let mut session = Session::new(version, &ports, seed, cli_seed);
    let mut report = String::new();
    for section in &sections {
        let Some(printed) = session.replay(section) else { continue };
        let title = &section.title;
        let mut real = normalise(title, &section.text, &ports);
        let mut ours = normalise(title, &printed, &ports);
        if title.contains("(first and last 12 lines)") {
            real = real.split_off(real.len() - 12);
            ours = ours.split_off(ours.len().saturating_sub(12));
        }
        if real != ours {
            let missing = real.iter().filter(|line| !ours.contains(line));
            let added = ours.iter().filter(|line| !real.contains(line));
            writeln!(report, "=== {title}").unwrap();
            for line in missing {
                writeln!(report, "  real:    {line}").unwrap();
            }
            for line in added {
                writeln!(report, "  virtual: {line}").unwrap();
            }
        }
    }
    report
}

#[test]
#[ignore = "slow"]
fn recorded_sessions_of_later_versions_replay() {
    let mut report = String::new();
    for (name, version) in sample(2, Version::ALL) {
        if common::path(&format!("tests/data/recorded_clusters/versions/{name}/transcript.txt"))
            .exists()
        {
            let differences = differences(name, version);
            if !differences.is_empty() {
                writeln!(report, "\n##### {name}\n{differences}").unwrap();
            }
        }
    }
    assert!(report.is_empty(), "{report}");
}

/// `tests/data/recorded_clusters/versions/VERSION/resp3.txt` contains redis-cli commands and their recorded
/// output.
#[test]
fn resp3_output_matches_each_cli_version() {
    const PORT: u16 = 23_900;
    let mut recordings = 0;
    for (name, version) in Version::ALL {
        let path = common::path(&format!("tests/data/recorded_clusters/versions/{name}/resp3.txt"));
        let Ok(recording) = std::fs::read_to_string(path) else { continue };
        recordings += 1;
        let config = Config { port: PORT, mode: Mode::Standalone, ..Config::for_version(version) };
        let node = NodeSetup::new([127, 0, 0, 1].into(), config);
        let mut world: World = World::new(Setup::new(Seed(1), vec![node]));
        world.start(NodeNo(0)).unwrap();
        let start = world.now() + Span::secs(1);
        world.run_until(start).unwrap();
        let simulation = Simulation::from_world(world, Seed(1));
        let mut session = Session { stage: simulation, first_port: PORT, start };
        let mut replayed = String::new();
        for command in recording.lines().filter_map(|line| line.strip_prefix("$ ")) {
            let words = split_args(command.as_bytes()).unwrap();
            let words = words.into_iter().map(|word| String::from_utf8(word).unwrap());
            let words = ["-p".to_owned(), PORT.to_string()].into_iter().chain(words);
            let (printed, exit) = session.run_tool(words.collect());
            writeln!(replayed, "$ {command}\n{printed}[exit {exit}]").unwrap();
        }
        assert_eq!(replayed, recording, "{name}");
    }
    assert_eq!(recordings, 4);
}
