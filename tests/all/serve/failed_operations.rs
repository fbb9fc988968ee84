//! Tests that an operation that fails is an error reply of the control port.

use sim_runner::Ending;

use crate::support::served::{assert_error, assert_ok, assert_replays, serve};

#[test]
fn a_refused_operation_is_an_error_and_the_session_replays() {
    let mut served = serve(&["--speed", "step"]);
    let master = served.port;
    let unknown_id = "0".repeat(40);
    for line in [
        format!("failover {master}"),
        format!("on {master} cluster failover"),
        format!("redis-cli -p {master} config set appendonly maybe"),
        format!("redis-cli --cluster del-node 127.0.0.1:{master} {unknown_id}"),
    ] {
        assert_error(&served.sim(&line), "FAILED the step `");
    }
    assert_ok(&served.sim("expect output contains 'No such node ID'"));
    assert_eq!(served.sim(&format!("failover {}", master + 3)).error(), None);
    assert_replays(&mut served, Ending::Done);
}

#[test]
fn a_refusal_ends_a_sequence_unless_the_next_step_checks_it() {
    let mut served = serve(&["--speed", "step"]);
    let master = served.port;
    assert_error(&served.sim(&format!("failover {master}, kill {master}")), "FAILED");
    assert_ok(&served.sim(&format!("expect {master} is running")));

    let checked = served.sim(&format!("failover {master}, expect output contains ERR"));
    assert_eq!(checked.error(), None);
    assert_error(&served.sim(&format!("failover {master}, expect output contains OK")), "UNMET");
}

#[test]
fn a_client_command_returns_its_error_as_output() {
    let mut served = serve(&["--speed", "step"]);
    served.sim("set a text");
    let reply = served.sim("incr a");
    assert!(
        reply.error().is_none() && reply.text().unwrap().contains("not an integer"),
        "{reply:?}"
    );
}

#[test]
fn a_background_command_fails_its_wait_and_a_scheduled_one_no_other_step() {
    let mut served = serve(&["--speed", "step"]);
    let master = served.port;
    assert_ok(&served.sim(&format!("after 10ms failover {master}")));
    assert_eq!(served.sim("wait 50ms").error(), None);

    let removal = format!("redis-cli --cluster del-node 127.0.0.1:{master} {}", "0".repeat(40));
    for pause in ["wait 1us", "wait 100ms"] {
        assert_eq!(served.sim(&format!("in background: {removal}")).error(), None);
        assert_eq!(served.sim(pause).error(), None);
        assert_error(&served.sim("wait for redis-cli"), "FAILED");
    }
}

#[test]
#[ignore = "slow"]
fn a_stalled_rollout_is_an_error() {
    let mut served = serve(&["--speed", "step", "--set", "config.cluster-node-timeout=1000"]);
    let replicas = format!("{} {}", served.port + 4, served.port + 5);
    let sound = format!("rolling restart {replicas} readiness cluster-ok");
    assert_eq!(served.sim(&sound).error(), None);

    let stalling = format!("rolling restart {replicas} without volume readiness cluster-ok");
    assert_error(&served.sim(&stalling), "FAILED");
    assert_ok(&served.sim("reset"));
    assert_ok(&served.sim(&format!("after 1ms {stalling}")));
    assert_error(&served.sim("wait for pods"), "FAILED");
}
