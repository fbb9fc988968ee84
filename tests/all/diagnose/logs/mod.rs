//! `sim diagnose` on server logs.

mod accounting;
pub mod collected;
mod excerpts;
mod final_save;
pub mod incidents;
#[cfg(target_os = "linux")]
mod memory;
mod summary;
mod vocabulary;

use serde_json::Value;

use crate::common;
use crate::diagnose::logs::collected::Grades;
use crate::diagnose::logs::incidents::stage;
use crate::support::project::Project;
use crate::support::size::{sample, scaled};

fn read(path: &str) -> String {
    std::fs::read_to_string(common::path(path)).unwrap()
}

/// Returns the logs of a real stall, those of the master, another master and the replica.
fn samples() -> [String; 3] {
    [7000, 7001, 7003].map(|port| read(&format!("examples/logs/node-{port}.log")))
}

fn incidents(project: &Project, files: &str) -> Vec<Value> {
    let finished = project.sim(&format!("diagnose --format json {files}"));
    let report: Value =
        serde_json::from_str(&finished.stdout).unwrap_or_else(|_| panic!("{finished:?}"));
    report["incidents"].as_array().unwrap().clone()
}

/// Returns the cause and the outcome of each incident, as in `stalled/promoted`.
fn verdicts(project: &Project, files: &str) -> Vec<String> {
    let verdict = |it: &Value| format!("{}/{}", it["cause"], it["outcome"]).replace('"', "");
    incidents(project, files).iter().map(verdict).collect()
}

/// Simulates `steps` on three masters with replicas, and writes `PORT.log` for each node.
fn simulate(settings: &str, steps: &str) -> Project {
    let steps: Vec<&str> = steps.split("; ").collect();
    let scenario = format!(
        "{settings}\nconfig.cluster-node-timeout = 3000\nscript.steps = {steps:?}\n\
         [cluster]\nmasters = 3\nreplicas = 1\nformed = true\nstart = 'cold'\n"
    );
    let project = Project::with(&[("a.toml", &scenario)]);
    for port in 7000..7006 {
        let run = project.sim(&format!("run a.toml --log {port}"));
        run.assert(0, &[]);
        project.write(&format!("{port}.log"), &run.stdout);
    }
    project
}

const ALL: &str = "7000.log 7001.log 7002.log 7003.log 7004.log 7005.log";

#[test]
fn an_excerpt_shows_a_stall_with_its_lines() {
    let project = Project::with(&[("logs.txt", &read("tests/data/logs/stalled_master.txt"))]);
    let expected = [
        "Master cache-0 (7e9437ea…) stalled; it did not crash",
        "Replica cache-3",
        "logs.txt:14 (cache-0)",
    ];
    project.sim("diagnose logs.txt").assert(1, &expected);
    let reason = project.sim("why logs.txt failover");
    reason.assert(2, &["logs.txt is a server log", "sim diagnose"]).assert_lacks("TOML");
}

#[test]
#[ignore = "slow"]
fn random_simulated_incidents_are_right_or_undecided() {
    let versions = ["6.2.3", "redis-7.0", "redis-7.2", "redis-8.10", "valkey-8.1", "valkey-9.1"];
    let (mut complete, mut partial) = (Grades::default(), Grades::default());
    for (seed, version) in (0..scaled(2, 36)).zip(versions.iter().cycle()) {
        let staged = stage(seed);
        let project = Project::with(&[("a.toml", &staged.scenario)]);
        let run = project.sim(&format!("run a.toml --log all --format json --as {version}"));
        complete.add(seed, &staged, &run.stdout, false);
        partial.add(seed, &staged, &run.stdout, true);
    }
    assert!(
        complete.wrong.is_empty() && complete.useful_causes() >= scaled(1, 30),
        "{complete:#?}"
    );
    assert!(partial.wrong.is_empty() && partial.useful_causes() >= scaled(1, 24), "{partial:#?}");
}

#[test]
#[ignore = "slow"]
fn each_missing_step_is_named_and_reproduced() {
    let cases = [
        ("", "kill 7000; wait 1s; start 7000; wait 9s", "crashed/back-too-soon"),
        ("", "kill 7000; lose disk 7000; wait 1s; start 7000; wait 9s", "crashed/stranger"),
        ("", "kill 7001; stop 7000; wait 9s", "stopped/no-quorum"),
        ("", "kill 7003; wait 1s; stop 7000; wait 9s", "stopped/no-replica"),
        ("", "stop 7000; restart 7003; wait 20s", "stopped/data-too-old"),
        ("", "stop 7000; cut 7003 <-> 7001; wait 30s", "stopped/no-votes"),
        ("config.cluster-replica-no-failover = true", "stop 7000; wait 9s", "stopped/no-failover"),
        ("", "isolate 7000; wait 9s; heal; wait 9s", "cut-off/promoted"),
        ("", "failover 7003; wait 2s", "manual/promoted"),
    ];
    for (settings, steps, expected) in sample(1, cases) {
        let project = simulate(settings, &format!("wait 9s; {steps}"));
        let found = verdicts(&project, ALL);
        assert_eq!(found.last().map(String::as_str), Some(expected), "{steps}: {found:?}");
        project.sim(&format!("diagnose {ALL} --scenario b.toml")).assert(1, &["which reproduces"]);
        project.sim("run b.toml").assert(0, &[]);
    }
}

#[test]
#[ignore = "slow"]
fn successive_incidents_are_kept_apart() {
    let steps = "wait 9s; kill 7000; wait 9s; start 7000; wait 20s; pause 7003; wait 12s; resume 7003; \
                 wait 20s; stop 7000; wait 9s";
    let project = simulate("", steps);
    assert_eq!(
        verdicts(&project, ALL),
        ["crashed/promoted", "stalled/promoted", "stopped/promoted"]
    );
}

#[test]
#[ignore = "slow"]
fn a_wiped_shard_is_reported() {
    let project = simulate(
        "config.save = ''\nconfig.repl-diskless-sync = true",
        "wait 9s; kill 7000; wait 1s; start 7000; wait 9s",
    );
    assert_eq!(incidents(&project, ALL)[0]["replica_wiped"], true);
}

#[test]
#[ignore = "slow"]
fn missing_lines_lead_to_no_conclusion() {
    let project = simulate("", "wait 9s; stop 7000; wait 9s");
    assert_eq!(verdicts(&project, ALL), ["stopped/promoted"]);
    assert_eq!(verdicts(&project, "7001.log 7003.log"), ["unknown/promoted"]);
    let log = project.read("7000.log");
    project.write(
        "7000.log",
        &log[..["Received SIG", "User requested"].iter().find_map(|it| log.find(it)).unwrap()],
    );
    assert_eq!(verdicts(&project, ALL), ["unknown/promoted"]);
    project.sim(&format!("diagnose {ALL}")).assert(1, &["7000.log ends in the middle of line"]);
}

#[test]
fn files_may_be_concatenated_interleaved_or_in_utf_16() {
    let logs = samples();
    let mut sorted: Vec<&str> = logs.iter().flat_map(|log| log.split_inclusive('\n')).collect();
    sorted.sort_by_key(|line| line.split(' ').nth(4));
    let with_pid_1 = |line: &str| format!("1:{}\n", line.split_once(':').unwrap().1);
    let containers: String = logs.iter().flat_map(|log| log.lines()).map(with_pid_1).collect();
    let project = Project::with(&[
        ("cat", &logs.concat()),
        ("sorted", &sorted.concat()),
        ("pods", &containers),
    ]);
    let windows = format!("\u{feff}{}", logs.concat().replace('\n', "\r\n"));
    let utf_16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    std::fs::write(project.path("windows"), utf_16).unwrap();
    for file in sample(1, ["cat", "sorted", "pods", "windows"]) {
        assert_eq!(verdicts(&project, file), ["stalled/promoted"], "{file}");
    }
}

#[test]
#[ignore = "slow"]
fn a_listing_beside_logs_is_diagnosed_too() {
    let project = simulate("", "wait 9s; kill 7000; wait 9s; cluster nodes");
    let both = project.read("7001.log");
    project.write("both.txt", &both);
    let finished = project.sim("diagnose both.txt --format json");
    let report: Value =
        serde_json::from_str(&finished.stdout).unwrap_or_else(|_| panic!("{finished:?}"));
    assert_eq!(report["incidents"][0]["node"]["address"], "127.0.0.1:7000");
    assert_eq!(report["nodes"], 6);
}

#[test]
#[ignore = "slow"]
fn foreign_input_is_named() {
    let project = simulate("seed = 1", "wait 9s; kill 7000; wait 9s");
    let failing = simulate("seed = 2", "wait 9s; kill 7001; wait 9s");
    let quiet = simulate("seed = 3", "wait 18s");
    for port in 7000..7006 {
        project.write(&format!("f{port}"), &failing.read(&format!("{port}.log")));
        project.write(&format!("q{port}"), &quiet.read(&format!("{port}.log")));
    }
    for others in ["f7000 f7002", "q7000 q7001 q7002"] {
        project.sim(&format!("diagnose {ALL} {others}")).assert(2, &["two different clusters"]);
    }
    project
        .sim(&format!("diagnose {ALL} q7001"))
        .assert(1, &["could not be matched to any line in q7001"]);
    project.sim("diagnose q7000 q7001").assert(0, &["no failure"]);

    project.write("nginx.log", "2026/05/04 03:12:21 [error] 7#7: *1 connect() failed\n");
    project.write("sentinel.log", "1:X 04 May 2026 03:12:21.410 # +sdown master cache\n");
    project
        .sim("diagnose 7001.log nginx.log")
        .assert(2, &["nginx.log has no line that is recognised"]);
    project.sim("diagnose sentinel.log").assert(2, &["log of a Sentinel"]);
    project.sim("diagnose 7001.log --scenario 7001.log").assert(2, &["is an input"]);
}

#[test]
fn quoted_lines_lose_their_control_characters() {
    let log =
        read("tests/data/logs/stalled_master.txt").replace("new master.", "new\x07 master.\x1b[2J");
    let finished = Project::with(&[("a.log", &log)]).sim("diagnose a.log");
    finished.assert(1, &["I'm the new master."]).assert_lacks("\x07").assert_lacks("[2J");
}
