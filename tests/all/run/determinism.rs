//! Tests that the same scenario and seed always produce identical output, and that a different seed
//! changes the timings but not the outcome.

use sim_runner::Summary;
use sim_runner::report::Width;
use sim_scenario::plan::Plan;

use crate::common;
use crate::support::process::sim_command;
use crate::support::size::{sample, scaled};

const SCENARIOS: [&str; 6] = [
    "scenarios/partition.toml",
    "scenarios/tutorial.toml",
    "scenarios/reshard.toml",
    "scenarios/redis-suite/03-failover-loop.toml",
    "scenarios/redis-suite/10-manual-failover.toml",
    "scenarios/minority_with_clients.toml",
];

fn fingerprint(summary: &Summary) -> String {
    sim_runner::report::stats::fingerprint(summary.fingerprint)
}

#[test]
fn runs_are_identical_within_and_across_processes() {
    for name in sample(1, SCENARIOS) {
        let plan = common::load(name, &[]);
        let (text, summary) = common::run_within(Width::default(), &plan);
        let again = common::run_within(Width::default(), &plan);
        assert_eq!(text, again.0, "{name}");
        assert_eq!(fingerprint(&summary), fingerprint(&again.1), "{name}");
        let output = sim_command()
            .args(["run", name, "--stats"])
            .current_dir(common::path(""))
            .output()
            .unwrap();
        assert_eq!(text, String::from_utf8(output.stdout).unwrap(), "{name}");
        let stats = String::from_utf8(output.stderr).unwrap();
        assert!(stats.contains(&fingerprint(&summary)), "{name}: {stats}");
    }
}

#[test]
fn output_options_do_not_change_the_fingerprint() {
    let name = scaled("scenarios/partition.toml", "scenarios/tutorial.toml");
    let (_, summary) = common::run(&common::load(name, &[]));
    for options in [vec!["--quiet"], vec!["--log", "all"], vec!["--format", "json"]] {
        let output = sim_command()
            .args(["run", name, "--stats"])
            .args(&options)
            .current_dir(common::path(""))
            .output()
            .unwrap();
        let stats = String::from_utf8(output.stderr).unwrap();
        assert!(stats.contains(&fingerprint(&summary)), "{options:?}: {stats}");
    }
}

/// Runs a crash-and-restart scenario whose expectations do not depend on timing.
fn crash_and_restart(seed: u64) -> (String, Summary) {
    let text = r#"
        [config]
        cluster-node-timeout = 3000
        [cluster]
        masters = 3
        formed = true
        [script]
        steps = [
          "redis-cli -c -p 7000 set key Hello",
          "segfault 7002",
          "wait until cluster fail",
          "restart 7002",
          "wait until cluster ok",
          "wait until 7000 sees 7002 ok",
          "wait until 7001 sees 7002 ok",
          "expect nodes agree",
          "expect 7000 cluster_slots_ok 16384",
          "expect 7000 cluster_current_epoch 3",
        ]
    "#;
    let overrides = [format!("seed={seed}")];
    let plan: Plan = sim_scenario::load("inline", text.as_bytes(), &overrides).unwrap();
    common::run(&plan)
}

#[test]
fn different_seeds_change_timings_but_not_the_outcome() {
    let runs: Vec<(String, Summary)> = (1..=5).map(crash_and_restart).collect();
    let mut fingerprints: Vec<String> =
        runs.iter().map(|(_, summary)| fingerprint(summary)).collect();
    fingerprints.sort();
    fingerprints.dedup();
    assert_eq!(fingerprints.len(), 5);
    let mut texts: Vec<&String> = runs.iter().map(|(text, _)| text).collect();
    texts.sort();
    texts.dedup();
    assert_eq!(texts.len(), 5, "each seed should print different times");
}
