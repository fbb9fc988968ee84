//! Compares the logs of simulated nodes with the logs of real ones.
//!
//! `tests/data/recorded_clusters` holds the logs of two sessions on unmodified Redis 6.2.3, with and without
//! AOF. It also holds a scenario that reproduces them. Each simulated node must log the same lines
//! in the same order. [`normalise`] masks the parts that vary between runs.
//!
//! The [`versions`] module covers later versions of Redis and Valkey.

use std::collections::BTreeMap;

use crate::common;

mod versions;

const NODES: [&str; 4] = ["22000", "22001", "22002", "22003"];

/// Log lines by node name.
type Logs = BTreeMap<&'static str, Vec<String>>;

fn recorded(variant: &str) -> Logs {
    NODES
        .into_iter()
        .map(|node| {
            let path =
                common::path(&format!("tests/data/recorded_clusters/{variant}/node-{node}.log"));
            // Crash reports contain raw memory, which may not be valid UTF-8.
            let bytes = std::fs::read(path).unwrap();
            let text = String::from_utf8_lossy(&bytes);
            (node, text.lines().map(str::to_owned).collect())
        })
        .collect()
}

fn simulated(appendonly: &str) -> Logs {
    let pair = format!("config.appendonly={appendonly}");
    let plan = common::load("tests/data/recorded_clusters/session.toml", &[&pair]);
    let (text, _) = common::run(&plan);
    NODES
        .into_iter()
        .map(|node| {
            let command = format!("$ cat {node}/redis.log\n");
            let (_, log) = text.split_once(&command).unwrap();
            let log = log.split("\n\n").next().unwrap();
            (node, log.lines().map(str::to_owned).collect())
        })
        .collect()
}

/// Masks the parts of the logs that vary between runs of the same session.
fn normalise(logs: &Logs) -> Logs {
    let names = names(logs);
    let normal = |lines: &Vec<String>| {
        let lines = without_crash_report(lines);
        lines.iter().filter_map(|line| normal_line(line, &names)).collect()
    };
    logs.iter().map(|(node, lines)| (*node, normal(lines))).collect()
}

/// Returns an (ID, name) pair for each node. The ID is parsed from the node's "I'm ..." log line.
fn names(logs: &Logs) -> Vec<(String, &'static str)> {
    let id = |lines: &Vec<String>| {
        let line = lines.iter().find(|line| line.contains(", I'm ")).unwrap();
        line.rsplit_once("I'm ").unwrap().1.to_owned()
    };
    logs.iter().map(|(node, lines)| (id(lines), *node)).collect()
}

/// Removes the crash report, because a simulated process has no registers or memory to dump.
///
/// The report has no trailing newline, so the restarted server's first log line is joined to the
/// report's last line. We use that log line to find the end of the report.
fn without_crash_report(lines: &[String]) -> Vec<String> {
    let mut kept = Vec::new();
    let mut in_report = false;
    for line in lines {
        let starts = line.contains("Redis is starting");
        in_report = (in_report || line.contains("REDIS BUG REPORT START")) && !starts;
        if starts {
            kept.push(line.trim_start_matches(['.', 'O']).to_owned());
        } else if !in_report || is_simulated_crash_line(line) {
            kept.push(line.clone());
        }
    }
    kept
}

/// Returns true for the crash report lines that simulated nodes also write.
fn is_simulated_crash_line(line: &str) -> bool {
    ["crashed by signal: 11", "Accessing address: 0xffffffffffffffff", CRASHED_AT]
        .iter()
        .any(|part| line.contains(part))
}

/// The text that precedes the instruction address, which changes on every start.
const CRASHED_AT: &str = "Crashed running the instruction at: ";

fn normal_line(line: &str, names: &[(String, &'static str)]) -> Option<String> {
    // Drop the timestamp and PID, which differ between runs.
    let Some((_, role, _, text)) = common::log_line(line) else {
        assert!(line.trim().is_empty(), "not a log line: {line}");
        return None;
    };
    let mut text = text.to_owned();
    for (id, node) in names {
        text = text.replace(id, node);
    }
    if let Some((before, rest)) = text.split_once("pid=") {
        text = format!("{before}pid=PID,{}", rest.split_once(',').unwrap().1);
    }
    if let Some((before, _)) = text.split_once(CRASHED_AT) {
        text = format!("{before}{CRASHED_AT}ADDRESS");
    }
    // Both survivors detect the failure within milliseconds of each other, so either may be the
    // first to broadcast FAIL.
    if let Some((_, rest)) = text.split_once("Marking node ") {
        text = format!("* {} is marked FAIL", rest.split(' ').next().unwrap());
    } else if let Some((_, rest)) =
        text.split_once(" about ").filter(|_| text.contains("FAIL message"))
    {
        text = format!("* {} is marked FAIL", rest.split(' ').next().unwrap());
    }
    Some(format!("{role} {text}"))
}

#[track_caller]
fn assert_same(recorded: &Logs, simulated: &Logs) {
    let (recorded, simulated) = (normalise(recorded), normalise(simulated));
    for node in NODES {
        let (real, virtual_) = (recorded[node].join("\n"), simulated[node].join("\n"));
        assert_eq!(virtual_, real, "node {node}: left is simulated, right is recorded");
        assert!(recorded[node].len() > 10, "the log of node {node} is too short");
    }
}

#[test]
fn virtual_nodes_write_the_same_logs_as_real_ones() {
    assert_same(&recorded("plain"), &simulated("no"));
}

#[test]
fn virtual_nodes_with_an_append_only_file_write_the_same_logs_as_real_ones() {
    assert_same(&recorded("aof"), &simulated("yes"));
}
