//! Tests of the delayed steps from which the playground builds its terminal.

use super::names::{UNNAMED, assert_refused, plan, printed, text};
use crate::common;
use crate::support::project::Project;

const WITH_SPARE: &str =
    "cluster = { masters = 3, replicas-per-master = 1, formed = true }\nnode = [{ port = 7006 }]";

#[track_caller]
fn assert_in_order(transcript: &str, parts: &[&str]) {
    let mut rest = transcript;
    for part in parts {
        let Some((_, after)) = rest.split_once(part) else {
            panic!("no `{part}` in:\n{transcript}")
        };
        rest = after;
    }
}

#[test]
fn a_session_keeps_its_connection_between_delayed_lines() {
    let steps = [
        "after 1s interactive: redis-cli -c -p 7002",
        "after 2s > multi",
        "after 3s > set key \"a, b | c\"",
        "after 4s on 7002 exists key",
        "after 5s > exec",
        "after 6s > get b",
        "wait 7s",
    ];
    let expected = ["QUEUED", "(integer) 0", "exec\n1) OK", "Redirected to slot [3300]", "7000> "];
    assert_in_order(&printed(UNNAMED, &steps), &expected);
}

#[test]
fn a_reshard_waits_for_each_answer_and_an_id_is_read_when_it_is_due() {
    let steps = [
        "after 1s redis-server 7006/redis.conf",
        "after 2s redis-cli --cluster add-node 127.0.0.1:7006 127.0.0.1:7000",
        "after 10s interactive: redis-cli --cluster reshard 127.0.0.1:7000",
        "after 11s > 2",
        "after 12s > {7006.id}",
        "after 13s > {7000.id}",
        "after 14s > done",
        "after 16s > yes",
        "wait 15s",
        "expect slot 1 owner 7000",
        "wait 2s",
        "expect slot 1 owner 7006",
    ];
    assert_in_order(&printed(WITH_SPARE, &steps), &["16384)? 2\n", "(yes/no)? yes\nMoving slot 0"]);
}

#[test]
fn ctrl_c_ends_a_reshard_and_another_command_lets_it_finish() {
    let owner_after = |later: &str, owner: &str| {
        let reshard = "after 1s interactive: redis-cli --cluster reshard 127.0.0.1:7000 --cluster-yes \
                       --cluster-from {7000.id} --cluster-to {7001.id} --cluster-slots 100";
        let expectation = format!("expect slot 99 owner {owner}");
        printed(UNNAMED, &[reshard, later, "wait 5s", "expect slot 0 owner 7001", &expectation])
    };
    assert!(owner_after("after 1100ms > ^C", "7000").contains("^C\n"));
    owner_after("after 1100ms interactive: redis-cli -p 7000", "7001");
}

#[test]
fn input_without_a_reader_fails_the_run() {
    let steps = [
        "after 1s interactive: redis-cli -p 7000",
        "after 2s > exit",
        "after 3s > ping",
        "wait 4s",
    ];
    let (_, summary) = common::try_run(&plan(UNNAMED, &steps));
    assert_eq!(summary.failure.unwrap().message, "nothing reads this input");

    assert_refused(UNNAMED, &["interactive: redis-cli -p 7000"], "needs a start time");
    assert_refused(UNNAMED, &["at +1s > ping"], "input cannot have `at`");
    assert_refused(UNNAMED, &["after 1s > monitor", "wait 2s"], "would never return");
}

#[test]
fn an_idle_session_neither_delays_settling_nor_causes_events() {
    let steps = [
        "after 1ms interactive: redis-cli -p 7003",
        "wait 1s",
        "on 7003 cluster failover",
        "wait until cluster settles within 1m",
    ];
    let project = Project::with(&[("a.toml", &text(UNNAMED, &steps))]);
    project.sim("run a.toml").assert(0, &[]);
    project.sim("timeline a.toml").assert(0, &["100%  redis-cli -p 7003 cluster\n"]);
}

#[test]
fn a_delayed_command_may_name_a_node_that_a_later_step_starts() {
    let steps =
        ["after 2s redis-cli -p 7006 ping", "after 3s cat 7006/redis.log", "start 7006", "wait 4s"];
    assert_in_order(&printed(WITH_SPARE, &steps), &["PONG", "Ready to accept connections"]);
    assert_refused(WITH_SPARE, &["after 2s redis-cli -p 7006 ping", "wait 3s"], "never started");
}

#[test]
fn only_the_terminal_follows_a_node_to_its_new_id() {
    let steps = [
        "after 1s on 7003 cluster reset hard",
        "after 2s on 7000 echo {7003.id}",
        "after 3s interactive: redis-cli -p 7000",
        "after 4s > echo {7003.id}",
        "on 7003 cluster myid",
        "wait 5s",
        "on 7003 cluster myid",
    ];
    let transcript = printed(UNNAMED, &steps);
    let ids = Vec::from_iter(transcript.lines().filter(|line| line.starts_with('"')));
    let [old, delayed, typed, new] = ids[..] else { panic!("{transcript}") };
    assert_ne!(old, new);
    assert_eq!([delayed, typed], [old, new]);
}

#[test]
fn a_typed_password_is_not_shared() {
    let steps = [
        "after 1s interactive: redis-cli -p 7000 --askpass",
        "after 2s kill 7001",
        "after 3s > hunter2",
        "after 4s > auth hunter3",
        "wait 5s",
    ];
    let shared = sim_scenario::for_sharing(&text(UNNAMED, &steps)).unwrap();
    assert!(!shared.contains("hunter"), "{shared}");
}

#[test]
fn only_clients_have_the_client_latency() {
    let nodes = format!("{UNNAMED}\nnetwork = {{ latency = '300ms', client-latency = '1ms' }}");
    let steps = ["redis-cli -p 7000", "> set b 1", "> wait 1 0"];
    // redis-cli prints the duration of a command that takes half a second or more.
    let transcript = printed(&nodes, &steps);
    assert_in_order(&transcript, &["set b 1\nOK\n127.0.0.1:7000> wait 1 0\n(integer) 1\n(0.5"]);
}
