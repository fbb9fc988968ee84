//! The restarts and partial cuts of `--survive`, and verdicts that must not depend on chance.

use serde_json::Value;

use crate::common;
use crate::support::project::{Finished, Project, unwrapped};
use crate::support::size::extended;

/// Returns a project with a file from `tests/data/survive` as `a.toml`.
pub fn project(name: &str) -> Project {
    let path = common::path(&format!("tests/data/survive/{name}.toml"));
    Project::with(&[("a.toml", &std::fs::read_to_string(path).unwrap())])
}

fn survive(project: &Project, args: &str) -> Finished {
    unwrapped(project.sim(&format!("fuzz a.toml --survive {args}")))
}

pub fn summary(project: &Project, args: &str) -> Value {
    let finished = project.sim(&format!("fuzz a.toml --survive {args} --format json"));
    serde_json::from_str(finished.stdout.lines().last().expect(&finished.stderr)).unwrap()
}

#[test]
#[ignore = "slow"]
fn a_master_that_restarts_empty_loses_confirmed_writes() {
    let project = project("quick_restart");
    let runs = extended("--runs 1", "");
    survive(&project, runs).assert(
        1,
        &[
            "FAILED: a restart of node 7000 breaks a promise",
            "restarted at once 3 fail 7000, 7001, 7002",
            "Remedy: `appendonly yes` on every node",
        ],
    );
    survive(&project, &format!("--set config.appendonly=yes {runs}")).assert(
        0,
        &[
            "no write lost (clients on both sides)",
            "Not tried: two faults in a row",
            "Wider search: sim fuzz a.toml --set config.appendonly=yes --profile incidents",
        ],
    );
}

#[test]
#[ignore = "slow"]
fn an_outage_during_a_partial_cut_fails_only_if_its_shape_is_named() {
    let project = project("partial_partition");
    let runs = extended("--runs 1", "");
    let survive = |project: &Project, args: &str| survive(project, &format!("{args} {runs}"));
    let reason = "reaches only 2 of 4 masters, and the quorum is 3";
    let reported = [reason, "To fail for that, add `--shapes bridged`", "no promise is broken"];
    survive(&project, "").assert(0, &reported);
    survive(&project, "--shapes one-way").assert(0, &reported);
    survive(&project, "--shapes bridged").assert(1, &["FAILED: a bridged cut of", reason]);

    // No promise of the scenario sees this outage, because it ends with the cut.
    for steps in ["[]", "[\"expect cluster is ok\"]"] {
        let with_steps = project.read("a.toml").replace("script.steps =", "# ");
        let other = Project::with(&[("a.toml", &format!("{with_steps}script.steps = {steps}"))]);
        survive(&other, "--shapes bridged").assert(1, &["expect slots are served"]);
    }

    let three_masters = "--set cluster.masters=3 --set cluster.zones=['a','b','c']";
    survive(&project, &format!("{three_masters} --shapes one-way,bridged"))
        .assert(0, &["partly cut off ok"])
        .assert_lacks("does not return");
}

#[test]
#[ignore = "slow"]
fn every_shard_has_a_write_before_the_fault() {
    let project = project("unwritten_shard");
    for settings in ["workload.shop.rate=1", "network.latency=40ms"] {
        let finished =
            project.sim(&format!("fuzz a.toml --survive=host --runs 1 --set {settings}"));
        unwrapped(finished).assert(
            1,
            &["loss of host h3", "neither does its only replica", "moving the replica 7028"],
        );
    }

    let few_keys = "fuzz a.toml --survive=host --runs 1 --set workload.shop.keys=1";
    assert!(unwrapped(project.sim(few_keys)).stdout.contains("shop has no key in 14 shards"));
}

#[test]
#[ignore = "slow"]
fn the_measured_outage_does_not_depend_on_the_write_rate() {
    let project = project("unlucky_client");
    for rate in extended(vec![1, 16], vec![1, 5, 16, 18, 100]) {
        let summary = summary(&project, &format!("--set workload.app.rate={rate}"));
        let domains = summary["domains"].as_array().unwrap();
        let outages = domains.iter().map(|domain| domain["longest_outage_ms"].as_u64().unwrap());

        // Detection takes up to 1.5 node timeouts, and the election and the client's retry follow.
        let longest = outages.max().unwrap();
        assert!((20_000..27_000).contains(&longest), "{longest} ms at rate {rate}");
        assert_eq!(summary["verdict"], "passed");
    }
}

/// The search stops its clients early, and `sim run` does not.
#[test]
#[ignore = "slow"]
fn a_test_case_gives_the_same_result_in_its_replay() {
    let project = project("unlucky_client");
    let settings = "--runs 1 --set config.cluster-node-timeout=8000 \
                    --set config.min-replicas-to-write=2";
    for (promise, limit) in [("longest-outage-ms", 9_000), ("refused", 20), ("lost", 5)] {
        let text = project.read("a.toml");
        let step = format!("{promise} < {limit}");
        let other = Project::with(&[("a.toml", &text.replace("longest-outage-ms < 30000", &step))]);
        let summary = summary(&other, settings);

        let mut failing = 0;
        for seed in 0..summary["cases"].as_u64().unwrap() {
            let shown = other.sim(&format!("fuzz a.toml --survive {settings} --show {seed}"));
            other.write("b.toml", &shown.stdout.replace("\"expect invariants hold\",", ""));
            failing += u64::from(other.sim("run b.toml").code != Some(0));
        }
        assert!(failing > 0);
        assert_eq!(summary["promises"][0]["failed"], failing, "{step}");
    }
}

#[test]
#[ignore = "slow"]
fn a_lost_majority_is_not_blamed_on_a_bug() {
    let project = project("masters_gather");
    let search =
        "fuzz a.toml --exhaustive 2 --between hosts --shapes two-way --gaps 5T --durations 10T";
    let reason = "7005 cannot replace 7002: it reaches only 1 of 3 masters";
    for form in ["", "--full"] {
        unwrapped(project.sim(&format!("{search} {form}")))
            .assert(1, &[reason, "1 not attributed to a bug"])
            .assert_lacks("Resembles");
    }
    project.write("p.toml", "base = 'partitions'\ntime-scales = ['3s']");
    unwrapped(project.sim("fuzz a.toml --profile p.toml"))
        .assert(1, &["7004 cannot replace 7001: it reaches only 0 of 3 masters"])
        .assert_lacks("Resembles");
}

#[test]
#[ignore = "slow"]
fn a_failure_that_does_not_recur_gets_no_remedy() {
    // With a few seeds, this client keeps sending to nodes that are cut off.
    let project = project("unlucky_client");
    let unlucky = "started = true, reuse-connections = false, write-each-shard = '24h'";
    let text = project.read("a.toml").replace("started = true", unlucky).replace("30000", "25000");
    project.write("a.toml", &text);
    unwrapped(project.sim("fuzz a.toml --survive=zone --runs 20"))
        .assert(1, &["the failure does not recur with fresh seeds"])
        .assert_lacks("replicas-per-master");
}

#[test]
#[ignore = "slow"]
fn a_limit_on_lost_writes_is_tested_at_the_given_rate() {
    let text = "cluster = { masters = 6, replicas-per-master = 1, formed = true }\n\
                config = { cluster-node-timeout = 2000, appendonly = true }\n\
                workload = [{ name = 'app', rate = 1, started = true }]\n\
                script.steps = ['expect workload app lost <= 5']";
    let project = Project::with(&[("a.toml", text)]);
    let shown = project.sim("fuzz a.toml --survive --show 0").stdout;
    project.write("b.toml", &shown.replace("lost <= 5", "writes < 25"));
    project.sim("run b.toml").assert(0, &[]);
}

#[test]
#[ignore = "slow"]
fn an_outage_of_clients_that_stay_with_their_master_is_named() {
    let project = project("unlucky_client");
    let search = "fuzz a.toml --exhaustive 1 --between zones --shapes two-way --durations 5T \
                  --runs 1 --fail-on promises";
    unwrapped(project.sim(search)).assert(1, &["the clients stayed with the old one", "0 new"]);
    project.sim(&format!("{search} --set workload.app.refresh-on-clusterdown=true")).assert(0, &[]);
}
