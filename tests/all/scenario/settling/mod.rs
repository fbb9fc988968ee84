//! `wait until cluster settles`.

pub mod final_state;
mod formed;

use redis_cluster_sim::{Cluster, Seed, Span};
use sim_runner::Summary;
use sim_scenario::plan::Plan;

use crate::scenario::assertions::{plan, run_on_model};
use crate::support::project::Project;
use crate::support::size::sample;

const SETTINGS: &str = "config.cluster-node-timeout = 1000";

/// Scripts that pass only if `SETTLE` waits for all that they begin.
const CASES: &[&str] = &[
    "SETTLE; expect cluster is healthy",
    "kill 7002; SETTLE; expect all see 7005 master; expect 7002 is fail",
    "kill 7002; SETTLE; restart 7002; SETTLE; expect 7002 master_link_status = up; kill 7005; SETTLE; expect 7002 is master",
    "kill 7002 7005; SETTLE; expect cluster is down",
    "kill 7001 7002; SETTLE; expect 7000 sees 7001 pfail",
    "isolate 7000; SETTLE; expect 7000 state fail; expect 7001 sees 7003 master",
    "isolate 7000 for 30s; SETTLE; expect all see 7000 replica of 7003",
    "after 40s kill 7000; SETTLE; expect 7003 is master",
    "failover 7004; SETTLE; expect all see 7001 replica of 7004",
    "on 7000 cluster forget {7005.id}; SETTLE; expect 7000 knows 6",
    "on all config set cluster-node-timeout 9000; kill 7002; SETTLE; expect 7005 is master",
    "cut 7000 <-> 7003; SETTLE; expect 7003 master_link_status = down",
];

pub fn check_cases(stride: usize, run: &dyn Fn(&Plan) -> Summary) {
    for script in CASES.iter().step_by(stride) {
        let script = script.replace("SETTLE", "wait until cluster settles");
        let summary = run(&plan(SETTINGS, &Vec::from_iter(script.split("; "))));
        assert!(summary.failure.is_none(), "{script}: {:?}", summary.failure);
    }
}

fn failure_of(settings: &str, script: &str) -> String {
    let plan = plan(&format!("{settings}\n{SETTINGS}"), &Vec::from_iter(script.split("; ")));
    run_on_model(&plan).failure.map_or(String::new(), |it| format!("{}: {}", it.message, it.label))
}

#[test]
#[ignore = "slow"]
fn it_waits_for_all_that_a_fault_begins() {
    check_cases(1, &run_on_model);
}

#[test]
fn slow_transfers_are_awaited() {
    for (version, command, result) in sample(
        1,
        [
            ("6.2.3", "on 7004 cluster replicate 7000", "7004 master_link_status = up"),
            ("redis-8.10", "on 7001 cluster migration import 0 5000", "slot 0 owner 7001"),
            (
                "valkey-9.1",
                "on 7000 cluster migrateslots slotsrange 0 5000 node {7001.id}",
                "slot 0 owner 7001",
            ),
        ],
    ) {
        let steps = [
            "send 20 times via 7000 set {{b}}{n} 1",
            "send on 7000 config set rdb-key-save-delay 2000000",
            command,
            "wait until cluster settles",
            &format!("expect {result}"),
        ];
        let text = format!(
            "cluster = {{ masters = 3, replicas-per-master = 1, formed = true, version = '{version}' }}\n\
             {SETTINGS}\nconfig.repl-timeout = 30\nscript.steps = {steps:?}"
        );
        let summary = run_on_model(&sim_scenario::load("a.toml", text.as_bytes(), &[]).unwrap());
        assert!(summary.failure.is_none(), "{version}: {:?}", summary.failure);
    }
}

#[test]
#[ignore = "slow"]
fn the_advice_after_a_timeout_is_exact() {
    let run = |within: &str| {
        let scenario = format!(
            "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n{SETTINGS}\n\
             script.steps = ['pause 7005 for 20s', 'wait until cluster settles within {within}']"
        );
        Project::with(&[("a.toml", &scenario)]).sim("run a.toml")
    };
    let failed = run("10s");
    failed.assert(3, &["raise `within`"]);
    let (_, rest) = failed.stderr.split_once("the condition holds ").unwrap();
    let seconds: f64 = rest.split_once("s later").unwrap().0.parse().unwrap();

    let needed_ms = 10_000 + (seconds * 1_000.0).round() as u64;
    run(&format!("{needed_ms}ms")).assert(0, &[]);
    run(&format!("{}ms", needed_ms - 100)).assert(3, &[]);
}

/// Later versions gossip a FORGET, so the nodes would not return.
#[test]
fn different_forgotten_nodes_return() {
    let script = "kill 7004 7005; wait until cluster settles; \
                  on 7000 7002 7003 cluster forget {7004.id}; on 7001 cluster forget {7005.id}; \
                  wait until cluster settles; expect 7000 knows 6";
    assert_eq!(failure_of("", script), "");
}

#[test]
fn a_clock_that_was_set_back_delays_the_end() {
    let script = "kill 7002 7005; wait until cluster is down; clock 7000 -20s; start 7002; \
                  wait until cluster settles; expect 7000 sees 7002 ok";
    assert_eq!(failure_of("", script), "");
}

#[test]
fn the_timeout_limits_the_last_change_and_not_the_quiet_period() {
    assert_eq!(failure_of("", "wait until cluster settles within 1ms"), "");
    assert_eq!(failure_of("", "kill 7002; wait until cluster settles within 4s"), "");

    let failure = failure_of("", "kill 7002; wait until cluster settles within 500ms");
    assert!(
        failure.contains("not settled within 500ms") && failure.contains("7002 gets the flag"),
        "{failure}"
    );
    let failure = failure_of("", "pause 7002 for 1m; wait until cluster settles within 9s");
    assert!(failure.contains("`pause 7002 for 1m` is not over"), "{failure}");
}

#[test]
fn endless_elections_are_named() {
    let settings = "limit = '40s'\nconfig.cluster-replica-validity-factor = 0";
    let script = "kill 7002; wait until 7005 sees 7002 fail; kill 7001; wait until cluster settles";
    let failure = failure_of(settings, script);
    assert!(
        failure.contains("time limit") && failure.contains("currentEpoch becomes"),
        "{failure}"
    );
}

#[test]
fn it_is_only_valid_as_a_wait_of_its_own() {
    let load = |step: &str| {
        let text = format!("cluster = {{ masters = 3, formed = true }}\nscript.steps = ['{step}']");
        let plan = sim_scenario::load("a.toml", text.as_bytes(), &[]);
        plan.map(|plan| plan.steps[0].step.clone())
            .map_err(|error| error.diagnostics[0].message.clone())
    };
    let canonical = load("wait until cluster settles");
    assert!(canonical.is_ok());
    for step in [
        "wait until the cluster is stable",
        "wait until cluster has settled",
        "wait for the cluster to settle",
        "wait until cluster stabilizes",
    ] {
        assert_eq!(load(step), canonical, "{step}");
    }

    for step in [
        "expect cluster settles",
        "expect cluster is stable for 5s",
        "expect always cluster settles",
        "wait until not cluster settles",
        "wait until cluster settles and 7000 is master",
        "wait until 7000 is master or cluster settles",
    ] {
        assert_eq!(
            load(step).unwrap_err(),
            "`cluster settles` only works as a wait of its own",
            "{step}"
        );
    }
}

#[test]
fn the_transcript_separates_the_changes_from_the_quiet_period() {
    let steps = ["wait until cluster settles", "kill 7002", "wait until cluster settles"];
    let scenario = format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\nscript.steps = {steps:?}"
    );
    let finished = Project::with(&[("a.toml", &scenario)]).sim("run a.toml");
    finished.assert(0, &["settles (no change for 16s)", ", then no change for 16s)"]);
}

#[test]
fn it_works_in_the_library() {
    let builder = Cluster::build(Seed(1)).replicas(1).node_timeout(Span::secs(1));
    let mut cluster = builder.start().unwrap();
    cluster.isolate(&[7000]).unwrap();
    cluster.wait_until(Span::secs(90), "cluster settles").unwrap();
    assert!(cluster.cluster_nodes(7001).unwrap().contains("7003@17003 master"));

    cluster.heal().unwrap();
    let error = cluster.wait_until(Span::millis(1), "cluster settles").unwrap_err();
    assert!(error.to_string().contains("has not settled"), "{error}");
}
