//! Tests of the `reboot` step, which shuts a machine down cleanly and starts it again later.

use redis_cluster_sim::runner::record::Ending;

use super::{CLUSTER, fails, goes_well};

#[test]
fn a_machine_that_reboots_is_silent_until_its_server_starts_by_itself_three_minutes_later() {
    goes_well(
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
fn a_server_has_saved_its_keys_when_its_machine_reboots() {
    let keys = |fault: &str, there: &str| {
        goes_well(
            "[config]\ncluster-node-timeout = 60000\n[cluster]\nmasters = 3\nformed = true\n[script]\nsteps = ",
            &[
                "send via 7000 set key Hello",
                fault,
                "wait 12s",
                "wait until cluster ok within 1m",
                there,
            ],
        );
    };
    keys("reboot 7002 for 10s", "expect 7002 key = \"Hello\"");
    keys("power-off 7002 for 10s", "expect not 7002 key = \"Hello\"");
}

#[test]
fn a_reboot_is_done_beside_the_script_and_wakes_a_paused_server() {
    goes_well(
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
fn a_machine_whose_server_has_died_can_be_rebooted_and_one_without_power_cannot() {
    goes_well(&CLUSTER, &["kill 7001", "reboot 7001 for 5s", "wait 6s", "expect 7001 running"]);
    fails(
        &["power-off 7001", "reboot 7001"],
        Ending::Impossible,
        "cannot apply this fault to node 7001: the node's machine is powered off at `reboot 7001`",
    );
}
