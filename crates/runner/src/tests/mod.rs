//! Tests for the messages printed when a wait returns immediately or times out, and for related
//! step behaviour.

mod written;

use std::ops::ControlFlow;

use crate::execution::run;
use crate::options::Options;
use crate::record::{Ending, Record, RecordEvent, Sink, Summary};
use sim_scenario::load;

/// A sink that collects step annotations and program output.
#[derive(Default)]
struct CollectingSink {
    already: Vec<String>,
    printed: String,
}

impl Sink for CollectingSink {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        match &record.what {
            RecordEvent::Step(_, elapsed) => self.already.extend(elapsed.already.clone()),
            RecordEvent::Output(_, _, text) => self.printed += text,
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

const FORMED: &str = "[config]\ncluster-node-timeout = 2000\n[cluster]\nmasters = 3\nformed = true";
const APART: &str = "[cluster]\nmasters = 3";

/// Runs the steps on the given cluster definition.
fn outcome(cluster: &str, steps: &[&str]) -> (Summary, CollectingSink) {
    let steps = toml::Value::from(steps.to_vec());
    let text = format!("limit = \"5m\"\n{cluster}\n[script]\nsteps = {steps}\n");
    let plan =
        load("test.toml", text.as_bytes(), &[]).unwrap_or_else(|bad| panic!("{}", bad.render()));
    let mut sink = CollectingSink::default();
    let finished = run(&plan, &Options::default(), &mut sink);
    (finished.summary, sink)
}

/// Runs steps that must fail, and returns the error's message, label and hint.
#[track_caller]
fn failure(cluster: &str, steps: &[&str]) -> [String; 3] {
    let failure = outcome(cluster, steps).0.failure.expect("the run fails");
    [failure.message, failure.label, failure.hint.unwrap_or_default()]
}

#[track_caller]
fn already(steps: &[&str]) -> Vec<String> {
    let (summary, witness) = outcome(FORMED, steps);
    assert_eq!(summary.ending, Ending::Done, "{:?}", summary.failure);
    witness.already
}

#[test]
fn immediate_wait_is_annotated() {
    let steps = [
        "wait until cluster ok",
        "wait until 7000 info role = master within 5s",
        "in background: redis-cli -p 7000 ping",
        "wait 1s",
        "wait for redis-cli",
    ];
    assert_eq!(already(&steps), ["already true", "already true", "already exited"]);
    assert!(already(&["wait until 7000 cluster_stats_messages_sent > 1000"]).is_empty());
}

#[test]
fn wait_for_ok_warns_of_undetected_failure() {
    let killed = ["kill 7002", "wait until cluster ok within 1m"];
    assert_eq!(already(&killed), ["already true: no node has marked 7002 as failed yet"]);
    let cut = ["partition 7000 | rest", "wait until cluster ok", "wait 1s"];
    assert_eq!(already(&cut), ["already true: no node has detected the partition yet"]);
    let detected = ["kill 7002", "wait until 7000 state fail", "wait until cluster fail"];
    assert!(already(&detected).iter().all(|already| already == "already true"));
}

#[test]
fn unjoined_nodes_get_a_hint() {
    let [message, found, hint] = failure(APART, &["start all", "wait until cluster ok"]);
    assert!(message.contains("the run reached its time limit of 5m"), "{message}");
    assert_eq!(found, "found: 7000, 7001, 7002 report fail: they do not know each other");
    assert!(hint.contains("--cluster create") && hint.contains("formed = true"), "{hint}");
    let [.., found, _] = failure(APART, &["start 7000", "expect 7000 state ok"]);
    assert_eq!(found, "found: 7000 reports fail: it knows no other node");
}

#[test]
fn failure_explains_cluster_state_fail() {
    let wait = "wait until cluster ok within 30s";
    let [message, found, hint] = failure(FORMED, &["kill 7002", "wait until cluster fail", wait]);
    assert_eq!(message, "timed out after 30s");
    let taken_over = "7002 has failed, and no other master has taken over 5461 slots";
    assert_eq!(found, format!("found: 7000, 7001 report fail: {taken_over}"));
    assert_eq!(hint, "not running: 7002");
    let cut = ["partition 7000 | 7001 7002", "wait until cluster fail", wait];
    let [_, found, hint] = failure(FORMED, &cut);
    let minority =
        "found: 7000 reports fail: only 1 of 3 masters are reachable, which is not a majority";
    assert!(found.starts_with(minority), "{found}");
    assert_eq!(hint, "the network is partitioned; `heal` restores it");
    let del = ["redis-cli -p 7000 cluster delslots 0", "wait until 7000 state ok within 5s"];
    let [_, found, _] = failure(FORMED, &del);
    assert_eq!(found, "found: 7000 reports fail: 1 slot is unassigned");
}

#[test]
fn short_wait_hints_at_node_timeout() {
    let steps = ["kill 7002", "wait until 7000 sees 7002 fail within 1s"];
    let [_, found, hint] = failure(FORMED, &steps);
    assert!(found.contains("ok"), "{found}");
    assert!(hint.ends_with("cluster-node-timeout, which is 2s"), "{hint}");
}

#[test]
fn disagreement_names_the_slot() {
    let steps = ["redis-cli -p 7000 cluster delslots 5", "expect nodes agree"];
    let [_, found, _] = failure(FORMED, &steps);
    assert_eq!(found, "found: slot 5: 7000 reports none; 7001, 7002 report 7000");
}

#[test]
fn redis_cli_output_is_shown_if_the_run_ends_first() {
    let create =
        "redis-cli --cluster create 127.0.0.1:7000 127.0.0.1:7001 127.0.0.1:7002 --cluster-yes";
    let background = format!("in background: {create}");
    let cut = ["start all", "partition 7000 | 7001 | 7002"];
    for steps in [
        vec![create],
        vec![&background, "wait for redis-cli"],
        vec![&background, "wait 20s", "expect 7000 knows 3", "wait for redis-cli"],
    ] {
        let (summary, witness) = outcome(APART, &[&cut[..], &steps].concat());
        assert!(
            witness.printed.contains("Waiting for the cluster to join\n"),
            "{}",
            witness.printed
        );
        let failure = summary.failure.unwrap();
        if summary.ending == Ending::Limit {
            let reason =
                "waiting for the nodes to join: 7000 cannot reach the bus ports of 7001, 7002";
            assert!(failure.label.ends_with(reason), "{}", failure.label);
        } else {
            assert_eq!(summary.ending, Ending::Unexpected);
        }
    }
}

#[test]
fn input_is_optional_if_redis_cli_never_prompts() {
    let steps = [
        "start 7000 7001",
        "redis-cli --cluster create 127.0.0.1:7000 127.0.0.1:7001",
        "expect output contains 'Redis Cluster requires at least 3 master nodes'",
        "redis-cli --cluster reshard 127.0.0.1:7000",
        "expect output contains 'Please fix your cluster problems before resharding'",
    ];
    let (summary, witness) = outcome(APART, &steps);
    assert_eq!(summary.ending, Ending::Done, "{:?}\n{}", summary.failure, witness.printed);
}

#[test]
fn connection_failures_do_not_fail_the_run() {
    let steps = [
        "redis-cli -p 7002 ping",
        "expect output contains 'Could not connect'",
        "start all",
        "kill 7001",
        "redis-cli -p 7001 ping",
        "stop 7000",
        "move 7000 to 10.0.0.9",
        "redis-cli -p 7000 ping",
        "redis-cli -h 10.0.0.9 -p 7000 ping",
    ];
    assert_eq!(outcome(APART, &steps).0.ending, Ending::Done);
}

#[test]
fn client_beside_a_node_is_partitioned_with_it() {
    let steps = [
        "partition 7000 | rest",
        "after 1ms beside 7000: redis-cli -p 7000 ping",
        "after 1ms beside 7000: redis-cli -p 7001 ping",
        "after 1ms redis-cli -p 7001 ping",
        "wait 1s",
        "heal",
        "wait 5s",
    ];
    let (summary, witness) = outcome(FORMED, &steps[..5]);
    assert_eq!(summary.ending, Ending::Done, "{:?}", summary.failure);
    assert_eq!(witness.printed, "PONG\nPONG\n", "the second one gets no answer");
    assert_eq!(outcome(FORMED, &steps).1.printed, "PONG\nPONG\nPONG\n");
}

#[test]
fn replica_can_lag_while_the_bus_is_healthy() {
    let cluster = FORMED.replace("masters = 3", "masters = 3\nreplicas-per-master = 1");
    let steps = [
        "redis-cli -p 7000 set b old",
        "wait 2s",
        "hold REPLICATION 7000 -> 7003",
        "redis-cli -p 7000 set b new",
        "wait 5s",
        "expect 7003 b = old",
        "expect all sees 7000 ok",
        "release 7000 -> 7003",
        "wait 1s",
        "expect 7003 b = new",
    ];
    let (summary, _) = outcome(&cluster, &steps);
    assert_eq!(summary.ending, Ending::Done, "{:?}", summary.failure);
}

#[test]
fn hold_ends_after_its_duration() {
    let cluster = FORMED.replace("masters = 3", "masters = 3\nreplicas-per-master = 1");
    let steps = [
        "hold REPLICATION 7000 -> 7003 7004 for 2s",
        "redis-cli -p 7000 set b new",
        "wait 3s",
        "redis-cli -p 7004 cluster replicate {7000.id}",
        "wait 10s",
        "expect 7004 b = new",
    ];
    let (summary, _) = outcome(&cluster, &steps);
    assert_eq!(summary.ending, Ending::Done, "{:?}", summary.failure);

    let [message, label, _] = failure(FORMED, &["hold FAIL 7000 -> 7001 for 1s", "wait 2s"]);
    assert_eq!(message, "this fault had no effect");
    assert_eq!(label, "no such message was sent");
}
