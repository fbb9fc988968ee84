//! Tests of delayed and temporary faults, which run concurrently with the script.

use sim_runner::Ending;

use super::{CLUSTER, assert_fails, assert_passes};

#[test]
fn delayed_steps_run_on_time_without_blocking_the_script() {
    assert_passes(
        &CLUSTER,
        &[
            "let victim = owner of slot 0",
            "after 2s kill {victim} for 3s",
            "after 1s pause 7005 for 500ms",
            "wait 900ms",
            "expect {victim} running",
            "wait 200ms",
            "wait 1s",
            "expect {victim} stopped",
            "wait 2800ms",
            "expect {victim} stopped",
            "wait 200ms",
            "expect {victim} running",
            "wait until cluster ok within 1m",
        ],
    );
}

#[test]
fn each_kind_of_fault_ends_by_itself() {
    for fault in [
        "stop 7001",
        "segfault 7001",
        "power-off 7001",
        "partition 7001 | rest",
        "cut 7001 -> 7000 7002",
        "delay 7001 -> 7000 3s",
        "drop 100% 7001 -> 7000",
        "hold PONG 7001 -> 7000",
        "slow disk 7000 100ms",
        "clock 7001 +30s",
        "clock 7001 drift 100ppm",
    ] {
        assert_passes(
            &CLUSTER,
            &[
                &format!("{fault} for 4s"),
                "wait 5s",
                "wait until 7001 running within 1s",
                "wait until cluster ok within 1m",
                "wait until nodes agree within 1m",
                // Injecting the fault again fails unless the first one has expired.
                fault,
                "send on 7000 cluster bumpepoch", // Gives the slow disk something to sync.
                "wait 4s",
            ],
        );
    }
}

#[test]
fn expiring_partition_heals_only_its_own_paths() {
    assert_passes(
        &CLUSTER,
        &[
            "cut 7000 -> 7005",
            "partition 7000 | rest for 1s",
            "wait 2s",
            "heal 7000 -> 7005", // Fails if this path is already healed.
            "expect cluster ok",
        ],
    );
}

#[test]
fn delayed_step_due_after_the_script_ends_fails() {
    assert_fails(
        &["after 5s kill 7000", "wait 4s"],
        Ending::Unexpected,
        "this step never ran: it is due at +5s, but the script ends at +4s at `after 5s kill 7000`",
    );
    assert_fails(
        &["after 1s kill 7000", "after 2s kill 7000", "wait 4s"],
        Ending::Impossible,
        "cannot apply this fault to node 7000: the node is not running at `after 2s kill 7000`",
    );
}

#[test]
fn restart_delay_counts_from_the_crash_point() {
    for (crash, order) in [
        ("crash 7001 before fsync for 3s", "after 2s redis-cli -p 7001 cluster bumpepoch"),
        ("power-off 7001 after save for 3s", "after 2s redis-cli -p 7001 cluster bumpepoch"),
    ] {
        assert_passes(
            &CLUSTER,
            &[
                crash,
                order,
                "wait 1900ms",
                "expect 7001 running",
                "wait 200ms",
                "expect 7001 stopped",
                "wait 2800ms",
                "expect 7001 stopped",
                "wait 200ms",
                "expect 7001 running",
            ],
        );
    }
}

#[test]
fn disarm_cancels_a_pending_crash() {
    let bump = "redis-cli -p 7001 cluster bumpepoch";
    assert_passes(
        &CLUSTER,
        &["crash 7001 before fsync for 3s", "disarm 7001", bump, "wait 4s", "expect 7001 running"],
    );
    assert_fails(
        &[
            "after 1s crash 7001 before fsync",
            "after 2s disarm 7001",
            "after 3s disarm 7001",
            "wait 4s",
        ],
        Ending::Impossible,
        "cannot apply this fault to node 7001: no earlier step is waiting for the node to reach a crash point at `after 3s disarm 7001`",
    );
}

#[test]
fn delayed_redis_cli_can_be_aborted() {
    let reshard = "redis-cli --cluster reshard 127.0.0.1:7001 --cluster-from {7000.id} --cluster-to {7001.id} \
        --cluster-slots 1 --cluster-yes";
    assert_passes(
        &CLUSTER,
        &[
            &format!("after 1s abort after 14: {reshard}"),
            "wait 5s",
            "redis-cli -p 7001 cluster nodes",
            "expect output contains '[0-<-'",
        ],
    );
    assert_fails(
        &["after 1s abort after 99: redis-cli --cluster check 127.0.0.1:7000", "wait 5s"],
        Ending::Unexpected,
        "redis-cli exited before it could be aborted: it sent only 16 requests at \
         `after 1s abort after 99: redis-cli --cluster check 127.0.0.1:7000`",
    );
}
