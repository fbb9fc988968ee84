//! `sim diagnose` understands the lines that the model logs.

use std::collections::BTreeMap;

use rayon::prelude::*;
use serde_json::Value;
use sim_core::Version;

use crate::common;
use crate::support::project::Project;
use crate::support::size::extended;

/// Creates a cluster, and then has a failover, resyncs, saves, a migration and a shutdown.
const LIFE_CYCLE: &str = r#"config = { cluster-node-timeout = 1000, appendonly = true }
cluster = { masters = 3, replicas-per-master = 1, formed = true, start = "cold" }
script.auto-wait = true
script.steps = [
  "set b 1",
  "kill 7000 for 5s",
  "wait 7s",
  "on 7000 cluster failover",
  "on 7001 bgsave",
  "on 7002 bgrewriteaof",
  "partition 7001 | rest for 5s",
  "wait 7s",
  "restart 7005",
  "segfault 7003",
]
"#;

/// Returns the log lines of a run. A run that fails has logged them too.
fn logged_lines(project: &Project, arguments: &[&str]) -> Vec<String> {
    let output = project.command("run --log all").args(arguments).output().unwrap();
    let transcript = common::without_names(&String::from_utf8_lossy(&output.stdout));
    transcript.lines().filter(|line| common::log_line(line).is_some()).map(str::to_owned).collect()
}

/// Returns the lines that are not understood. Of those that differ only in numbers, it reads one.
fn unknown_lines(lines: impl IntoIterator<Item = String>) -> Vec<String> {
    let shape =
        |line: &str| common::log_line(line).unwrap().3.replace(|c: char| c.is_ascii_hexdigit(), "");
    let distinct = BTreeMap::from_iter(lines.into_iter().map(|line| (shape(&line), line + "\n")));
    assert!(distinct.len() > 40, "{distinct:?}");

    let project = Project::with(&[("a.log", &String::from_iter(distinct.into_values()))]);
    let finished = project.sim("diagnose a.log --format json");
    let report: Value = serde_json::from_str(&finished.assert(1, &[]).stdout).unwrap();
    let groups = report["log_lines_not_understood"]["groups"].as_array().into_iter().flatten();
    groups.map(|group| group["text"].as_str().unwrap().to_owned()).collect()
}

fn versions() -> Vec<&'static str> {
    Version::all_with_patches().map(|(name, _)| name).collect()
}

#[test]
fn the_life_cycle_of_each_version_is_understood() {
    let project = Project::with(&[("a.toml", LIFE_CYCLE)]);
    let on_version = |version| logged_lines(&project, &["a.toml", "--as", version]);
    let mut lines: Vec<String> = versions().into_par_iter().flat_map(on_version).collect();
    assert_eq!(unknown_lines(lines.clone()), [""; 0]);

    lines.push("1:M 03 Mar 2026 08:00:00.000 * Shard 1 has drifted".to_owned());
    assert_eq!(unknown_lines(lines), ["Shard 1 has drifted"]);
}

/// Each scenario runs on its own version and on one other, or on all in an extended run.
#[test]
#[ignore = "slow"]
fn the_logs_of_all_scenarios_are_understood() {
    let versions = versions();
    let mut scenarios = common::files_below("scenarios", "toml");
    scenarios.retain(|(_, text)| common::is_scenario(text) && !text.contains("ignore"));

    let mut runs = Vec::new();
    for (index, (path, _)) in scenarios.iter().enumerate() {
        let path = path.to_str().unwrap();
        runs.push(vec![path]);
        let others = versions.iter().cycle().skip(index).take(extended(1, versions.len()));
        runs.extend(others.map(|version| vec![path, "--as", version]));
    }

    let project = Project::with(&[]);
    let lines: Vec<String> = runs.par_iter().flat_map(|run| logged_lines(&project, run)).collect();
    assert_eq!(unknown_lines(lines), [""; 0]);
}
