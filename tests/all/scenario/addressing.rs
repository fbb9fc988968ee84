//! The node that a command goes to, if it names none or names `localhost`.

use crate::common;
use crate::support::project::Project;
use crate::support::size::sample;

fn scenario(cluster: &str, steps: &[&str]) -> String {
    format!(
        "cluster = {{ {cluster} }}\nconfig.cluster-node-timeout = 1000\nscript.steps = {steps:?}"
    )
}

#[track_caller]
fn transcript(cluster: &str, steps: &[&str]) -> String {
    let text = scenario(cluster, steps);
    common::run(&sim_scenario::load("a.toml", text.as_bytes(), &[]).unwrap()).0
}

#[test]
fn a_command_without_a_node_skips_a_removed_one() {
    let steps = [
        "set foo bar",
        "failover 7003",
        "wait until cluster settles",
        "cluster myid",
        "redis-cli --cluster del-node 127.0.0.1:7001 {7000.id}",
        "cluster info",
        "expect output contains cluster_known_nodes:5",
        "get foo",
        "expect output contains bar",
    ];
    let text = transcript("masters = 3, replicas-per-master = 1, formed = true", &steps);
    assert!(
        text.contains("-p 7000 cluster myid") && text.contains("-p 7001 cluster info"),
        "{text}"
    );
}

#[test]
fn a_command_without_a_node_goes_to_one_that_has_yet_to_join() {
    let steps = ["start all", "on 7001 cluster meet 127.0.0.1 7002", "wait 2s", "cluster info"];
    assert!(transcript("nodes = 3", &steps).contains("-p 7000 cluster info"));
}

const CREATE: &str =
    "redis-cli --cluster create localhost:7000 localhost:7001 localhost:7002 --cluster-yes";

#[test]
#[ignore = "slow"]
fn redis_cli_resolves_localhost_since_redis_7() {
    let steps = [
        "start all",
        CREATE,
        "wait until cluster settles",
        "redis-cli --cluster add-node localhost:7003 localhost:7000",
        "wait until 7003 joined",
        "set {2}a 1",
        "redis-cli --cluster reshard localhost:7000 --cluster-from {7001.id} --cluster-to {7000.id} \
         --cluster-slots 200 --cluster-yes",
        "expect 7000 '{2}a' = 1",
    ];
    for version in sample(1, ["redis-7.0", "redis-8.10", "valkey-9.1"]) {
        transcript(&format!("nodes = 4, version = '{version}'"), &steps);
    }
}

#[test]
fn the_hint_for_localhost_on_redis_6_names_the_address() {
    let text =
        scenario("nodes = 3, version = '6.2.14'", &["start all", CREATE, "expect 7000 running"]);
    let hint = "write `127.0.0.1` instead of `localhost`";
    let finished = Project::with(&[("a.toml", &text)]).sim("run a.toml");
    finished.assert(0, &["ERR Invalid node address specified: localhost:7000", hint]);
}
