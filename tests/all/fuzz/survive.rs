//! `--survive`, and the rule that no search passes by leaving a fault out.

use crate::support::project::Project;
use crate::support::size::extended;

const OUTAGE: &str = "expect workload app longest-outage-ms < 8000";
const NO_LOSS: &str = "expect workload app lost = 0";
const RANDOM_KILLS: &str = "fuzz a.toml --profile kills.toml --seeds 0..7 --fail-on promises";

fn project(cluster: &str, promises: &[&str]) -> Project {
    let text = format!(
        "cluster = {{ formed = true, {cluster} }}\nconfig.cluster-node-timeout = 1000\n\
         workload = [{{ name = 'app', rate = 10, keys = 30, started = true }}]\n\
         script.steps = {promises:?}"
    );
    Project::with(&[("a.toml", &text), ("kills.toml", "faults = ['kill-for-good']\nsteps = 1")])
}

#[test]
fn a_value_without_an_equals_sign_gets_a_hint() {
    let project = project("masters = 3", &[OUTAGE]);
    project.sim("fuzz a.toml --survive zone").assert(2, &["`--survive=zone`"]);
    project.sim("fuzz --survive node,host a.toml").assert(2, &["`--survive=node,host`"]);
    project.sim("fuzz --survive zone.toml").assert(2, &["zone.toml"]).assert_lacks("--survive=");
}

#[test]
#[ignore = "slow"]
fn a_zone_with_most_masters_is_named_and_replays() {
    let project = project("masters = 3, replicas-per-master = 1, zones = ['a', 'b']", &[OUTAGE]);
    let finished = project.sim("fuzz a.toml --survive=zone,host");
    insta::assert_snapshot!(finished.assert(1, &[]).stdout);

    let id =
        finished.stdout.split_whitespace().skip_while(|&word| word != "--show").nth(1).unwrap();
    project.write(
        "b.toml",
        &project.sim(&format!("fuzz a.toml --survive=zone,host --show {id}")).stdout,
    );
    project.sim("run b.toml").assert(1, &["an outage had not ended"]);
}

#[test]
#[ignore = "slow"]
fn without_a_promise_the_cluster_must_recover() {
    let sound = project("masters = 3, replicas-per-master = 1", &[]);
    let harm = "LOSES WRITES if a master restarts at once, but no promise is broken";
    sound.sim("fuzz a.toml --survive").assert(0, &[harm, "longest outage"]);
    sound.sim("fuzz a.toml --survive --runs 1 --set config.appendonly=yes").assert(0, &["PASSED"]);
    sound.sim("fuzz a.toml --survive=zone").assert(2, &["not spread over several zones"]);

    for script in [
        &[][..],
        &["expect all running", "expect nodes agree"],
        &["expect cluster is ok"],
        &["kill 7000", "wait 5s"],
    ] {
        project("masters = 3", script)
            .sim("fuzz a.toml --survive")
            .assert(1, &["No replica: 7000"]);
    }
}

#[test]
#[ignore = "slow"]
fn data_survives_if_a_copy_does() {
    let two_masters = project("masters = 2, replicas-per-master = 1", &[NO_LOSS]);
    let finished = two_masters
        .sim("fuzz a.toml --survive --set workload.app.wait=1 --set config.appendonly=yes");
    finished.assert(0, &["However, not all slots are served again", "partitions"]);
    finished.assert(0, &["Also, WAIT confirms no write to some slots after the loss of node 7002"]);

    let no_replicas = project("masters = 3", &[NO_LOSS]);
    no_replicas.sim("fuzz a.toml --survive").assert(1, &["No replica: 7000"]);
    no_replicas.sim(RANDOM_KILLS).assert(1, &["confirmed write"]);
}

#[test]
#[ignore = "slow"]
fn shards_merge_into_the_same_report() {
    let project = project("masters = 2, replicas-per-master = 1", &[OUTAGE]);
    for shard in 0..2 {
        project.sim(&format!("fuzz a.toml --survive --shard {shard}/2 --out part{shard}"));
    }
    let whole = project.sim("fuzz a.toml --survive --out whole --junit a.xml");
    let merged = project.sim("fuzz merge part0 part1 --out merged");
    assert_eq!(merged.assert(1, &[]).stdout.replace("merged", "whole"), whole.stdout);
    assert!(project.read("a.xml").contains("only 1 of 2 masters"));
}

#[test]
#[ignore = "slow"]
fn a_listed_fault_is_injected_whatever_the_promises() {
    // A shard does not look for a remedy, which would take most of the time.
    let failing = format!("{RANDOM_KILLS} {}", extended("--shard 0/2", ""));
    project("masters = 3", &[OUTAGE]).sim(&failing).assert(1, &["kill 700"]);
    project("masters = 2, replicas-per-master = 1", &[OUTAGE]).sim(&failing).assert(1, &[]);

    let usual = project("masters = 3, replicas-per-master = 1", &[OUTAGE, "expect cluster is ok"]);
    usual.sim(RANDOM_KILLS).assert(0, &["held in 8"]);
    usual.sim(&format!("{failing} --set config.min-replicas-to-write=1")).assert(1, &[]);

    usual.write("kills.toml", "faults = ['kill-for-good', 'pause']\nsteps = 1\ndead-for-good = 0");
    usual
        .sim(RANDOM_KILLS)
        .assert(4, &["`kill-for-good` was never injected", "longest temporary fault"]);
}

#[test]
#[ignore = "slow"]
fn a_refresh_after_clusterdown_finds_the_new_master() {
    let project = project(
        "masters = 3, replicas-per-master = 1",
        &["wait 1s", "isolate 7000", "wait 15s", OUTAGE],
    );
    project.sim("run a.toml").assert(1, &["an outage had not ended"]);
    project.sim("run a.toml --set workload.app.refresh-on-clusterdown=true").assert(0, &[]);
}

#[test]
fn a_node_without_a_zone_is_an_error() {
    let project = project("masters = 3", &[OUTAGE]);
    project.write(
        "b.toml",
        &(project.read("a.toml") + "\nnode = [{ port = 7000, member = true, zone = 'a' }]"),
    );
    project.sim("fuzz b.toml --survive").assert(2, &["not assigned"]);
}
