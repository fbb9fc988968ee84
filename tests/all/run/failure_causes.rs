//! Tests for the cause and the advice that follow the error of a failed assertion.

use crate::scenario::sequences::text;
use crate::support::project::Project;
use crate::support::size::sample;

/// Runs steps that are separated by `;`, and returns the error output on one line.
fn error_of(limit: &str, steps: &str) -> String {
    let steps: Vec<&str> = steps.split("; ").collect();
    let project = Project::with(&[("a.toml", &format!("limit = '{limit}'\n{}", text("", &steps)))]);
    let output = project.command("run -q a.toml").output().unwrap();
    std::assert_matches!(output.status.code(), Some(1 | 3), "{output:?}");
    String::from_utf8(output.stderr).unwrap().split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
#[ignore = "slow"]
fn an_acknowledgement_precedes_the_fault_of_the_next_step() {
    let error = error_of("15s", "set foo bar; kill 7002, restart; wait 3s; expect get foo = bar");
    let acknowledgement = error.find("7002 acknowledges the write").expect(&error);
    assert!(error[acknowledgement..].contains("7002 is killed"), "{error}");
}

#[test]
fn a_failed_check_of_the_output_quotes_the_line_with_its_field() {
    let error_for =
        |text| error_of("5s", &format!("on 7000 cluster info; expect output contains {text}"));
    let error = error_for("cluster_state:fail");
    assert!(error.contains("lines, including: cluster_state:ok"), "{error}");

    let error = error_for("no_such_field:1");
    assert!(error.contains("lines, ending with: "), "{error}");
}

#[test]
fn a_failed_assertion_states_its_cause() {
    const NO_QUORUM: &str = "because only 1 of 3 masters flags";
    let cases = [
        ("kill 7000 7001; wait until 7003 is master", NO_QUORUM),
        ("let r = replica of 7000; kill 7000 7001; wait until {r} info role = master", NO_QUORUM),
        (
            "kill 7000, wait 4s, restart, wait 4s; kill 7003 7001; wait until 7000 is master",
            NO_QUORUM,
        ),
        (
            "kill 7003, wait 4s, restart, wait 4s; kill 7003 7000 7001; wait until 7003 is fail",
            NO_QUORUM,
        ),
        (
            "on 7003 cluster replicate 7001; wait 1s, kill 7001 7002; wait until 7003 is master",
            NO_QUORUM,
        ),
        ("set foo bar; kill 7002; expect get foo = bar", "7002 is killed"),
        ("segfault 7002, restart; wait until 7005 is master", "7002 was back after 166 ms"),
        ("kill 7000, expect cluster is ok for 9s", "their master 7000 is marked as FAIL"),
        ("isolate 7000 7003; wait until 7000 is fail", "nor accepted a FAIL message"),
        ("isolate 7004, kill 7000; wait until 7004 sees 7003 master", "has not learned that 7003"),
        ("isolate 7000; wait until slot 0 owner 7003", "accepted the claim of 7003"),
        (
            "isolate 7002; set foo bar; wait 4s, heal, wait 5s; expect via 7000 get foo = bar",
            "7005 was promoted without it",
        ),
    ];
    for (steps, cause) in sample(1, cases) {
        let error = error_of("15s", steps);
        assert!(error.contains(cause) && !error.contains("raise"), "{error}");
    }
}

#[test]
#[ignore = "slow"]
fn an_unrelated_event_is_not_given_as_the_cause() {
    let cases = [
        "expect slot 0 owner 7004",
        "set a b; expect 7000 c = d",
        "kill 7000, wait until 7003 is master, expect slot 0 owner 7003",
    ];
    for steps in sample(1, cases) {
        let error = error_of("15s", steps);
        assert!(!error.contains("cause:"), "{error}");
    }
}

#[test]
#[ignore = "slow"]
fn more_time_is_suggested_only_if_it_helps() {
    let cases = [
        ("kill 7000; wait until 7003 is master", "later; raise `limit`"),
        ("kill 7000; wait until 7003 is master within 500ms", "later; raise `within`"),
        ("kill 7000; expect 7003 is master", "later; write `wait until`"),
        ("kill 7000 7001; expect 7003 is master", "waiting another 90s does not help"),
    ];
    for (steps, advice) in sample(1, cases) {
        let error = error_of("1s", steps);
        assert!(error.contains(advice), "{error}");
    }
    assert!(!error_of("70s", "pause 7000; on 7000 ping").contains("raise"));
}

#[test]
fn sim_test_shows_the_cause_but_does_not_store_it() {
    let failing =
        format!("test.stable = true\n{}", text("", &["kill 7000", "expect 7003 is master"]));
    let project = Project::with(&[("scenarios/a.toml", &failing)]);
    project.sim("test").assert(1, &["cause: 7003 is not a master"]);
    project.sim("test --update --seeds 2..3").assert(1, &["cause: 7003 is not a master"]);

    project.write("scenarios/a.toml", &format!("test.exit-code = 1\n{failing}"));
    project.sim("test --update").assert(0, &[]);
    assert!(!project.read("snapshots/a.snap").contains("cause:"));
}

#[test]
fn a_cause_has_whole_addresses() {
    let scenario = "node = [{ ip = '10.0.0.11', port = 6379 }, { ip = '10.0.0.12', port = 6379 }]\n\
        script.steps = ['start all', 'kill 10.0.0.12:6379', 'expect 10.0.0.12:6379 running']";
    let project = Project::with(&[("a.toml", scenario)]);
    project.sim("run -q a.toml").assert(1, &["cause: 10.0.0.12:6379"]).assert_lacks(" 12:6379");
}

#[test]
fn a_node_that_has_not_joined_is_named() {
    let error = error_of("5s", "on 7005 cluster reset hard; wait until nodes agree");
    assert!(error.contains("7005, which is running but has not joined"), "{error}");
    assert!(!error.contains("cause:"), "{error}");
}

#[test]
#[ignore = "slow"]
fn a_condition_on_cluster_info_is_explained_across_a_restart() {
    let error = error_of("1m", "kill 7000; start 7000; expect 7000 cluster_my_epoch = 99");
    assert!(error.contains("found: 7000 has cluster_my_epoch:1"), "{error}");
}

#[test]
#[ignore = "slow"]
fn the_look_ahead_is_limited() {
    let error = error_of("5s", "slow disk 7000 1000h; wait until cluster settles");
    assert!(error.contains("time limit") && !error.contains("note:"), "{error}");

    let scenario = "cluster = { masters = 1, formed = true }\n\
        config = { cluster-node-timeout = 3600000000, hz = 1 }\n\
        script.steps = ['expect 7000 is replica']";
    let project = Project::with(&[("a.toml", scenario)]);
    project.sim("run -q a.toml").assert(1, &["waiting another 30m does not help"]);
}
