//! Tests that overlapping faults all take effect, and that ending one fault leaves the others in
//! place.

use sim_runner::Ending;

use super::{CLUSTER, assert_fails, assert_passes};

#[test]
fn faults_of_all_kinds_at_once_leave_a_cluster_that_recovers() {
    assert_passes(
        &CLUSTER,
        &[
            "delay 7000 -> 7001 5ms..20ms",
            "drop 5% 7001 -> 7000",
            "drop 2 PONG 7002 -> 7000",
            "hold PING 7002 -> 7001",
            "slow disk 7003 50ms",
            "clock 7004 +10s",
            "clock 7005 drift 200ppm",
            "pause 7002",
            "wait 100ms",
            "resume 7002",
            "partition 7000 | rest",
            "crash 7001 after vote",
            "wait 1s",
            "release 7002 -> 7001",
            "wait until 7001 stopped within 20s",
            "restart 7001",
            "heal",
            "wait until cluster ok within 1m",
            "wait until nodes agree within 1m",
        ],
    );
}

#[test]
fn temporary_fault_does_not_heal_another_cut() {
    for temporary in [
        "flap 7000 | rest every 1s for 3s",
        "swizzle 7000 7001 every 1s",
        "swizzle 7000 7001 7002 7003 7004 7005 every 1s",
        "random partitions every 1s for 1s until 20s",
    ] {
        assert_passes(
            &CLUSTER,
            &[
                "cut 7000 -> 7005",
                "cut 7005 -> 7000",
                temporary,
                "heal 7000 -> 7005", // Fails if this path is already healed.
                "heal 7005 -> 7000",
                "wait until cluster ok within 1m",
                "wait until 7000 sees 7005 connected within 1m",
            ],
        );
    }
}

#[test]
fn swizzling_an_isolated_node_is_an_error() {
    assert_fails(
        &["partition 7000 | rest", "wait 3s", "swizzle 7000 every 1s"],
        Ending::Impossible,
        "this step has no effect: all these paths are already cut at `swizzle 7000 every 1s`",
    );
}

#[test]
fn partitions_that_affect_no_traffic_fail_the_run() {
    assert_fails(
        &["kill all", "wait 30s", "random partitions every 1s for 1s until 1m"],
        Ending::Unexpected,
        "this fault had no effect: nothing was sent on these paths while the fault was active at `random \
         partitions every 1s for 1s until 1m`",
    );
}

#[test]
fn multi_node_fault_needs_to_affect_only_one_node() {
    assert_passes(
        &CLUSTER,
        &["slow disk 7001 7002 7003 50ms", "send on 7001 cluster saveconfig", "wait 1s"],
    );
    assert_passes(
        &CLUSTER,
        &["hold PUBLISH 7001 -> zone a zone c", "send on 7001 publish news x", "wait 1s"],
    );
    assert_fails(
        &["slow disk 7001 7002 50ms", "wait 1s"],
        Ending::Unexpected,
        "this fault had no effect: the node never synced to disk during the fault at `slow disk 7001 7002 50ms`",
    );
}

#[test]
fn paused_node_handles_sigterm_on_resume() {
    assert_passes(
        &CLUSTER,
        &[
            "pause 7000",
            "wait 1s",
            "stop 7000",
            "wait 1s",
            "resume 7000",
            "wait until 7000 stopped",
        ],
    );
}

#[test]
fn zero_length_pause_fails_the_run() {
    assert_fails(
        &["pause 7000", "resume 7000"],
        Ending::Unexpected,
        "this fault had no effect: no time passed while the node was paused at `pause 7000`",
    );
    assert_passes(&CLUSTER, &["pause 7000", "wait 1ms", "resume 7000", "wait 1s"]);
}

#[test]
fn clock_cannot_be_set_before_1970() {
    assert_fails(
        // Use a variable, so that the error is detected at run time instead of during validation.
        &["let old = owner of slot 0", "clock {old} -1000000h"],
        Ending::Impossible,
        "the clock would be out of range: the date must be between the years 1970 and 2099 at \
         `clock {old} -1000000h`",
    );
}

#[test]
fn node_reclaims_its_address_after_another_used_it() {
    let back = [
        "kill 7003 7004",
        "move 7004 to 127.0.0.1:7003",
        "start 7004",
        "wait 5s",
        "kill 7004",
        "move 7004 to 127.0.0.1:7004",
        "start 7003 7004",
        "wait until 7000 sees 7003 connected within 30s",
        "wait until 7001 sees 7004 connected within 30s",
    ];
    assert_passes(&CLUSTER, &back);
    let cut_off = ["partition 7003 | rest", "wait until 7000 sees 7003 fail within 20s"];
    assert_passes(&CLUSTER, &[&back[..], &cut_off[..]].concat());
}

#[test]
fn node_at_a_reused_address_is_not_mistaken_for_the_old_one() {
    assert_passes(
        &CLUSTER,
        &[
            "kill 7003 7004",
            "wait until 7000 sees 7003 fail within 20s",
            "move 7004 to 127.0.0.1:7003",
            "start 7004",
            "wait until 7000 sees 7004 connected within 30s",
            "expect 7000 sees 7003 fail",
        ],
    );
}

#[test]
fn end_of_a_partition_leaves_an_overlapping_one_in_place() {
    for [first, second] in [
        ["partition 7000 7004 | rest for 1s", "partition 7000 | rest"],
        ["partition 7000 7003 | rest for 500ms", "isolate 7000 for 60s"],
        ["isolate 7000 for 500ms", "isolate 7000 for 60s"],
        ["after 1ms flap 7000 7004 | rest every 300ms for 1s", "isolate 7000"],
        ["after 1ms swizzle 7000 7004 every 150ms", "isolate 7000"],
        ["after 1ms random partitions every 20ms for 500ms until 1s", "isolate 7000"],
        ["pause 7000 for 500ms", "pause 7000 for 60s"],
    ] {
        for [first, second] in [[first, second], [second, first]] {
            let steps = [first, "wait 200ms", second, "wait 10s", "expect 7003 is master"];
            assert_passes(&CLUSTER, &steps);
        }
    }
}

#[test]
fn end_of_a_hold_releases_only_its_own_messages() {
    for other in ["hold PUBLISH 7000 -> 7003 for 200ms", "hold REPLICATION 7000 -> 7003 for 200ms"]
    {
        assert_passes(
            &CLUSTER,
            &[
                "listen on 7003 subscribe news",
                other,
                "hold REPLICATION 7000 -> 7003 for 800ms",
                "send on 7000 set b 1",
                "send on 7000 publish news hello",
                "wait 500ms",
                "expect listeners heard 'hello'",
                "expect on 7003 dbsize = 0",
                "wait 500ms",
                "expect on 7003 dbsize = 1",
            ],
        );
    }
}

#[test]
fn suspended_slow_disk_is_not_reported_as_having_no_effect() {
    let slow = "slow disk 7001 200ms";
    let other = "slow disk 7001 50ms for 1s";
    let sync = "send on 7001 cluster saveconfig";
    assert_passes(&CLUSTER, &[slow, other, "wait 2s", sync]);
    assert_passes(&CLUSTER, &[slow, sync, other, sync, "wait 2s"]);
}

#[test]
fn disarmed_crash_point_does_not_restart_a_killed_node() {
    assert_passes(
        &CLUSTER,
        &[
            "crash 7003 after vote for 1s",
            "kill 7003",
            "disarm 7003",
            "wait 3s",
            "expect 7003 stopped",
        ],
    );
}
