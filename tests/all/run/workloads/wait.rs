//! Tests that a write which WAIT does not confirm counts as failed, in every command.

use serde_json::Value;

use crate::support::project::{Project, unwrapped};

const REASON: &str = "because WAIT confirmed no write";
const CUT: &str = "wait 1s; isolate 7003 for 6s; wait 9s; stop workload app; expect workload app longest-outage-ms < 1000";

/// Returns a project whose workload uses `WAIT 1`. The steps are separated by semicolons.
fn project(replicas: u32, steps: &str) -> Project {
    let text = format!(
        "cluster = {{ masters = 3, replicas-per-master = {replicas}, formed = true, version = 'redis-8.10' }}\n\
         config = {{ cluster-node-timeout = 1000, appendonly = true }}\n\
         workload = [{{ name = 'app', rate = 20, wait = 1, started = true }}]\n\
         script.steps = \"\"\"\n{}\n\"\"\"",
        steps.replace("; ", "\n")
    );
    Project::with(&[("a.toml", &text)])
}

#[test]
fn a_shard_that_confirms_nothing_has_an_outage() {
    let project = project(1, CUT);
    project.sim("run a.toml").assert(1, &["slots 0-5460: ", REASON]);

    let records = project.sim("run a.toml --format json").stdout;
    let mut records = records.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let outage = records.find_map(|record| record["outages"].get(0).cloned()).unwrap();
    assert!(
        (5_500_000..8_000_000).contains(&outage["unconfirmed_us"].as_u64().unwrap()),
        "{outage}"
    );
}

#[test]
fn a_cut_is_harmless_without_wait_or_with_a_spare_replica() {
    project(2, CUT).sim("run a.toml").assert(0, &[]).assert_lacks("WAIT confirmed");

    let project = project(1, CUT);
    project.write("a.toml", &project.read("a.toml").replace("wait = 1, ", ""));
    project.sim("run a.toml").assert(0, &[]).assert_lacks(REASON);
}

#[test]
fn the_explanations_name_wait_and_the_replica() {
    let project = project(1, CUT);
    let cause = "because the replica 7003 was cut off from 7000";
    for command in ["timeline a.toml", "why a.toml 'why was there an outage?'"] {
        let explained = unwrapped(project.sim_quoted(command));
        for text in ["WAIT 1 confirmed no write of workload app to slots 0-5460", cause] {
            assert!(explained.stdout.contains(text), "{command}: {}", explained.stdout);
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_loss_of_any_node_ends_the_confirmations_of_a_shard_with_one_replica() {
    let promise = "expect workload app longest-outage-ms < 15000";
    let command = "fuzz a.toml --survive=node --runs 1";
    unwrapped(project(1, promise).sim(command))
        .assert(1, &["each of 6 nodes 6 fail", "WAIT 1 confirmed no write", "had no replica"])
        .assert_lacks("longest phase");
    unwrapped(project(2, promise).sim(command)).assert(0, &["each of 9 nodes ok"]);
}

#[test]
#[ignore = "slow"]
fn a_comparison_shows_the_cost_of_waiting_for_every_replica() {
    let command = "fuzz a.toml --profile partitions --seeds 0..74 --vary workload.app.wait=1,2";
    let project = project(2, "");
    project.write("a.toml", project.read("a.toml").split("script").next().unwrap());
    let report = project.sim(command).assert(0, &[]).stdout.clone();
    let row = report.lines().find(|line| line.contains("a replica cut off")).expect(&report);
    assert!(row.contains("at least") && row.ends_with("never"), "{report}");
}

#[test]
#[ignore = "slow"]
fn a_procedure_fails_if_wait_has_a_long_outage_or_loses_its_spare_replica() {
    // Replica migration would give a master a new replica.
    let command = "fuzz a.toml --survive=node --runs 1 --set config.cluster-migration-barrier=9";
    let search = |replicas, steps| unwrapped(project(replicas, steps).sim(command));

    let slow_restart = "stop 7004; wait 4s; start 7004; wait until cluster settles";
    search(1, slow_restart).assert(1, &["OUTAGE of", "because WAIT confirms no write"]);
    search(2, slow_restart).assert(0, &[]).assert_lacks("WAIT");

    let removal =
        "redis-cli --cluster del-node 127.0.0.1:7000 {7004.id}; wait until cluster settles";
    search(2, removal).assert(1, &["after the script, WAIT confirms no write to some slots after"]);
}
