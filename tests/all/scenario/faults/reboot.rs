//! Tests of the `reboot` step, which shuts a machine down cleanly and starts it again later.

use sim_runner::Ending;

use super::{CLUSTER, assert_fails, assert_passes};

#[test]
fn reboot_restarts_the_server_after_three_minutes() {
    assert_passes(
        &CLUSTER,
        &[
            "let master = owner of slot 0",
            "reboot {master}",
            "expect {master} stopped",
            "wait 178s",
            "expect {master} stopped",
            "wait 3s",
            "expect {master} running",
            "wait until cluster ok within 1m",
        ],
    );
}

#[test]
fn reboot_saves_the_dataset() {
    let keys = |fault: &str, expectation: &str| {
        assert_passes(
            "[config]\ncluster-node-timeout = 60000\n[cluster]\nmasters = 3\nformed = true\n[script]\nsteps = ",
            &[
                "send via 7000 set key Hello",
                fault,
                "wait 12s",
                "wait until cluster ok within 1m",
                expectation,
            ],
        );
    };
    keys("reboot 7002 for 10s", "expect 7002 key = \"Hello\"");
    keys("power-off 7002 for 10s", "expect not 7002 key = \"Hello\"");
}

#[test]
fn delayed_reboot_also_restarts_a_paused_server() {
    assert_passes(
        &CLUSTER,
        &[
            "pause 7001",
            "after 5s reboot 7001 7002 for 20s",
            "wait 7s",
            "expect 7001 stopped",
            "expect 7002 stopped",
            "wait 20s",
            "expect 7001 running",
            "expect 7002 running",
        ],
    );
}

#[test]
fn reboot_needs_power_but_no_running_server() {
    assert_passes(&CLUSTER, &["kill 7001", "reboot 7001 for 5s", "wait 6s", "expect 7001 running"]);
    assert_fails(
        &["power-off 7001", "reboot 7001"],
        Ending::Impossible,
        "cannot apply this fault to node 7001: the node's machine is powered off at `reboot 7001`",
    );
}
