//! Compares the logs of later Redis and Valkey versions with real ones, line by line.
//!
//! `tests/data/recorded_clusters/versions` holds one recorded session per version, and a scenario that
//! reproduces it. Six servers form a cluster, and then a master is killed and restarted after the
//! failover. Each simulated node must log the same lines at the same levels as the real one. Order
//! only matters among lines with the same [`Subject`].

use std::collections::BTreeMap;

use super::{Logs, names, normal_line};
use crate::common;

/// A session recorded on real servers.
struct Recording {
    version: &'static str,
    /// The port of the first server. The others use consecutive ports.
    first_port: u16,
    /// A seed that reproduces the recorded replica assignment, which redis-cli picks at random.
    seed: u64,
}

const NODES: [&str; 6] = ["A", "B", "C", "D", "E", "F"];

/// The subject of a log line. Lines with different subjects are triggered by different processes,
/// so they can appear in any order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    /// The node's own actions, including replication with its master and replicas.
    Itself,
    /// Cluster state changes. Their timing also depends on the node's uptime.
    State,
    /// Output of a forked child process.
    Child,
    /// A role or shard change announced by the given peer.
    PeerUpdate(char),
    /// The given peer is reachable again. This line is triggered by a PONG from the peer, whereas
    /// role changes are announced in PINGs.
    PeerRecovered(char),
}

impl Subject {
    fn of(line: &str) -> Subject {
        let contains_any = |parts: &[&str]| parts.iter().any(|part| line.contains(part));
        let node = || line.split("ode ").nth(1).and_then(|rest| rest.chars().next()).unwrap();
        if contains_any(&["Cluster state changed", "Cluster is currently down"]) {
            Subject::State
        } else if contains_any(&["Fork CoW", "BGSAVE done"]) {
            Subject::Child
        } else if contains_any(&["Clear FAIL state"]) {
            Subject::PeerRecovered(node())
        } else if contains_any(&[
            " is now part of ",
            " is now a replica of ",
            " is no longer ",
            "Reconfiguring node ",
            "Mismatch in topology",
            "A failover occurred",
        ]) {
            Subject::PeerUpdate(node())
        } else {
            Subject::Itself
        }
    }
}

/// Lines that a simulated node may omit, or log at a different time.
const IGNORED: [&str; 8] = [
    // These depend on the host and the build.
    "monotonic clock",
    "WARNING Memory overcommit",
    "Missing implement of connection type",
    // Depending on which peers were pinged, a node may or may not log PFAIL or a failure report
    // before it receives FAIL.
    "possibly failing.",
    " as not reachable.",
    " is back online.",
    // This line follows a failed connection to the master; see `FAILED_ATTEMPT`.
    "did not respond to command during SYNC handshake",
    // A node may receive a packet from a replica before any packet from its master.
    "diverges from existing primary shard id",
];

/// Prefixes of the numbers that vary between sessions.
const NUMBER_PREFIXES: [&str; 15] = [
    // Properties of the build and the host.
    "commit=",
    "modified=",
    "RDB memory usage when created ",
    "keys skipped, ",
    "started by pid ",
    // Values that depend on timing: the cron phase, random delays, and the number of PINGs and
    // votes so far.
    "RDB age ",
    "delayed for ",
    ", offset ",
    "up to offset: ",
    "from master: ID:",
    "from primary: ID:",
    "received so far: ",
    // Details of a client connection.
    "'id=",
    " addr=127.0.0.1:",
    " fd=",
];

/// Errors logged when a connection to a dead master fails. A replica retries every second, so their
/// number depends on timing. Right after the kill, the kernel may still accept the connection.
const FAILED_ATTEMPT: [&str; 2] =
    ["Error condition on socket for SYNC", "Failed to read response from the server"];

fn recorded(of: &Recording) -> Logs {
    let read = |node: usize| {
        let folder = format!("tests/data/recorded_clusters/versions/{}", of.version);
        let text = std::fs::read_to_string(common::path(&format!("{folder}/node-{node}.log")));
        text.unwrap().lines().map(str::to_owned).collect()
    };
    NODES.into_iter().enumerate().map(|(node, name)| (name, read(node))).collect()
}

const SIMULATED_PORT: u16 = 24_000;

fn simulated(of: &Recording) -> Logs {
    let version = format!("cluster.version=\"{}\"", of.version);
    let seed = format!("seed={}", of.seed);
    let plan =
        common::load("tests/data/recorded_clusters/versions/session.toml", &[&version, &seed]);
    let (text, _) = common::run(&plan);
    let read = |node: u16| {
        let command = format!("$ cat {}/redis.log\n", SIMULATED_PORT + node);
        let (_, log) = text.split_once(&command).unwrap();
        log.split("\n\n").next().unwrap().lines().map(str::to_owned).collect()
    };
    (0..).zip(NODES).map(|(node, name)| (name, read(node))).collect()
}

/// Masks the parts of each log that vary between runs, and groups its lines by subject.
fn normalise(logs: &Logs, first_port: u16) -> BTreeMap<&'static str, String> {
    let names = names(logs);
    let normal = |lines: &[String]| {
        let mut kept: Vec<(Subject, String)> = Vec::new();
        for line in lines.iter().filter_map(|line| normal_line(line, &names)) {
            if IGNORED.iter().any(|part| line.contains(part)) {
                continue;
            }
            if FAILED_ATTEMPT.iter().any(|part| line.contains(part)) {
                forget_attempt(&mut kept);
                continue;
            }
            let line = masked(&line, first_port);
            let subject = Subject::of(&line);
            // Keep the role letter only for `Subject::Itself`. Other lines may be logged before or
            // after the node becomes a replica.
            let text = if subject == Subject::Itself { &line } else { &line[2..] };
            kept.push((subject, text.to_owned()));
        }
        kept.sort_by_key(|(subject, _)| *subject);
        kept.iter().map(|(subject, line)| format!("{subject:?}: {line}\n")).collect()
    };
    logs.iter().map(|(node, lines)| (*node, normal(lines))).collect()
}

/// Removes the lines of the most recent attempt to connect to the master.
fn forget_attempt(kept: &mut Vec<(Subject, String)>) {
    const ATTEMPT: [&str; 3] = ["onnecting to ", "REPLICA sync started", "Non blocking connect"];
    let begins = kept.iter().rposition(|(_, line)| line.contains(ATTEMPT[0])).unwrap();
    let belongs = |(_, line): &(Subject, String)| ATTEMPT.iter().any(|part| line.contains(part));
    let others = kept.split_off(begins).into_iter().filter(|entry| !belongs(entry));
    kept.extend(others);
}

fn masked(line: &str, first_port: u16) -> String {
    let is_id = |word: &str| word.len() == 40 && word.contains(|digit| digit != '0');
    let mut text = String::new();
    for word in line.split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
        let bare = word.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
        text += &if is_id(bare) { word.replace(bare, "ID") } else { word.to_owned() };
    }
    for words in NUMBER_PREFIXES {
        if let Some((before, rest)) = text.split_once(words) {
            let rest = rest.trim_start_matches(|c: char| c.is_ascii_hexdigit() || c == '.');
            text = format!("{before}{words}N{rest}");
        }
    }
    for (port, node) in (first_port..).zip(NODES) {
        text = text.replace(&port.to_string(), node);
    }
    // The reason given for clearing FAIL depends on which packets arrived first.
    if let Some((before, rest)) = text.split_once("Clear FAIL state for node ") {
        text = format!("{before}Clear FAIL state for node {}", &rest[..1]);
    }
    // Two servers in the Redis 7.0 recording had to be started twice.
    text.replace("No cluster configuration found", "Node configuration loaded")
}

#[track_caller]
fn assert_same(of: &Recording) {
    let real = normalise(&recorded(of), of.first_port);
    let virtual_ = normalise(&simulated(of), SIMULATED_PORT);
    for node in NODES {
        assert_eq!(virtual_[node], real[node], "node {node}: left is simulated, right is recorded");
        assert!(real[node].lines().count() > 15, "the log of node {node} is too short");
    }
}

#[test]
fn nodes_of_redis_8_10_write_the_same_logs_as_real_ones() {
    assert_same(&Recording { version: "redis-8.10", first_port: 24_010, seed: 2 });
}

#[test]
#[ignore = "slow"]
fn nodes_of_redis_8_2_write_the_same_logs_as_real_ones() {
    assert_same(&Recording { version: "redis-8.2", first_port: 24_010, seed: 3 });
}

#[test]
fn nodes_of_redis_7_0_write_the_same_logs_as_real_ones() {
    assert_same(&Recording { version: "redis-7.0", first_port: 24_090, seed: 3 });
}

#[test]
#[ignore = "slow"]
fn nodes_of_valkey_9_1_write_the_same_logs_as_real_ones() {
    assert_same(&Recording { version: "valkey-9.1", first_port: 24_000, seed: 3 });
}

#[test]
fn nodes_of_valkey_8_1_write_the_same_logs_as_real_ones() {
    assert_same(&Recording { version: "valkey-8.1", first_port: 24_000, seed: 1 });
}
