//! Tests of the fault steps in scenarios and their effects on a cluster.

mod background;
mod composed;
mod delayed;
mod disks;
mod intervals;
mod loading;
mod measured;
mod pods;
mod reboot;

use std::sync::LazyLock;

use sim_runner::Ending;

use crate::common;

/// A scenario header with one master in each of the zones `a`, `b` and `c`. Each master has a
/// replica in the next zone.
static CLUSTER: LazyLock<String> = LazyLock::new(|| {
    common::three_masters(2_000, "") + "zones = ['a', 'b', 'c']\n[script]\nsteps = "
});

/// Runs a script and returns its ending, its transcript and its failure message (empty on success).
fn run(head: &str, steps: &[&str]) -> (Ending, String, String) {
    let text = format!("{head}{steps:?}\n");
    let plan = sim_scenario::load("faults.toml", text.as_bytes(), &[])
        .unwrap_or_else(|rejected| panic!("{}", rejected.render()));
    let (printed, summary) = common::try_run(&plan);
    let failure = summary.failure.map(|failure| {
        let place = plan.source.text(&failure.span).to_owned();
        format!("{}: {} at `{place}`", failure.message, failure.label)
    });
    (summary.ending, common::without_names(&printed), failure.unwrap_or_default())
}

#[track_caller]
fn assert_passes(head: &str, steps: &[&str]) -> String {
    let (ending, printed, failure) = run(head, steps);
    assert_eq!(ending, Ending::Done, "{printed}\n{failure}");
    printed
}

#[track_caller]
fn assert_fails(steps: &[&str], expected: Ending, failure: &str) {
    let (ending, printed, actual) = run(&CLUSTER, steps);
    assert_eq!((ending, actual.as_str()), (expected, failure), "{printed}");
}

#[test]
fn zone_selects_its_nodes_and_separates_replicas_from_masters() {
    assert_passes(
        &CLUSTER,
        &[
            "kill zone a",
            "expect 7000 stopped",
            "expect 7005 stopped", // Replica of 7002, whose zone is c.
            "expect 7003 running", // Replica of 7000, placed in zone b.
            "wait until 7003 info role = master within 10s",
            "wait until cluster ok within 10s",
        ],
    );
    assert_passes(
        &CLUSTER,
        &[
            "partition zone a | zone b zone c",
            "wait until 7001 sees 7000 fail within 10s",
            "expect 7001 sees 7005 fail",
            "expect 7001 sees 7002 ok",
            "heal",
            "wait until cluster ok within 1m",
        ],
    );
}

#[test]
fn a_host_dies_with_all_its_nodes() {
    let nodes: String = (7000..7006)
        .map(|port| format!("[[node]]\nport = {port}\nhost = \"h{}\"\n", (port - 7000) / 2))
        .collect();
    let head = format!("{nodes}\n[script]\nsteps = ");
    assert_passes(
        &head,
        &[
            "start all",
            "kill host h1",
            "expect 7002 stopped",
            "expect 7003 stopped",
            "expect 7004 running",
        ],
    );
}

#[test]
fn power_loss_does_not_close_connections() {
    let timeline = |verb: &str| {
        assert_passes(
            &CLUSTER,
            &[
                verb,
                "wait 500ms",
                "expect 7001 sees 7000 connected",
                "wait until 7001 sees 7000 fail",
            ],
        )
    };
    timeline("power-off 7000");
    let (ending, _, _) =
        run(&CLUSTER, &["kill 7000", "wait 500ms", "expect 7001 sees 7000 connected"]);
    assert_eq!(
        ending,
        Ending::Unexpected,
        "the kernel should close the sockets of a killed process"
    );
}

#[test]
fn heal_restores_a_single_path() {
    assert_passes(
        &CLUSTER,
        &[
            "cut 7001 7002 -> 7000",
            "cut 7000 -> 7001 7002",
            "wait until 7001 sees 7000 pfail within 10s",
            "heal 7001 -> 7000",
            "heal 7000 -> 7001",
            "wait until 7001 sees 7000 ok within 1m",
            "heal 7002 -> 7000", // Fails if this path is already healed.
            "heal 7000 -> 7002",
        ],
    );
}

#[test]
fn a_clock_that_jumps_or_drifts_shows_in_the_log() {
    let steps = [
        "clock 7001 +1h",
        "clock 7002 drift 100000ppm",
        "wait 100s",
        "stop 7000 7001 7002",
        "log 7000 7001 7002",
    ];
    let text = format!("seed = 1\nstart = 2021-05-27T00:00:00Z\n{}", *CLUSTER);
    let printed = assert_passes(&text, &steps);
    let times: Vec<&str> = printed
        .lines()
        .filter(|line| line.contains("User requested shutdown"))
        .map(|line| line.split_whitespace().nth(4).unwrap())
        .collect();
    let [right, jumped, drifted] = times[..] else { panic!("{printed}") };
    assert_eq!((&right[..4], &jumped[..4]), ("00:0", "01:0"));
    let seconds = |time: &str| {
        let parts: Vec<f64> = time.split(':').map(|part| part.parse().unwrap()).collect();
        parts[0] * 3600.0 + parts[1] * 60.0 + parts[2]
    };
    let gained = seconds(drifted) - seconds(right);
    assert!((9.8..10.3).contains(&gained), "expected a drift of 10% of 100 s, got {gained}");
}

#[test]
fn redundant_faults_are_errors() {
    let impossible =
        |steps: &[&str], failure: &str| assert_fails(steps, Ending::Impossible, failure);
    impossible(
        &["cut 7000 -> 7001", "wait 1s", "cut 7000 -> 7001"],
        "this step has no effect: all these paths are already cut at `cut 7000 -> 7001`",
    );
    impossible(
        &["partition zone a | rest", "wait 1s", "partition zone a | rest"],
        "this step has no effect: all these paths are already cut at `partition zone a | rest`",
    );
    impossible(
        &["partition zone a | rest", "wait 1s", "heal 7001 -> 7002"],
        "this step has no effect: none of these paths is cut at `heal 7001 -> 7002`",
    );
    impossible(
        &["delay 7000 -> 7001 0ms"],
        "this step has no effect: these paths already have this setting at `delay 7000 -> 7001 0ms`",
    );
    impossible(
        &["drop 0% 7000 -> 7001"],
        "this step has no effect: these paths already have this setting at `drop 0% 7000 -> 7001`",
    );
    impossible(
        &["clock 7000 drift 0ppm"],
        "this step has no effect: the clock of node 7000 already has this drift at `clock 7000 drift 0ppm`",
    );
}

#[test]
fn fault_that_affects_no_traffic_fails_the_run() {
    let idle =
        "this fault had no effect: nothing was sent on these paths while the fault was active at ";
    assert_fails(
        &["kill 7000 7001", "wait 30s", "cut 7000 -> 7001", "wait 30s"],
        Ending::Unexpected,
        &format!("{idle}`cut 7000 -> 7001`"),
    );
    assert_fails(
        &["partition zone a | rest", "heal"],
        Ending::Unexpected,
        &format!("{idle}`partition zone a | rest`"),
    );
    assert_fails(
        &["drop 5% 7000 -> 7001"],
        Ending::Unexpected,
        &format!("{idle}`drop 5% 7000 -> 7001`"),
    );
    assert_passes(&CLUSTER, &["drop 7000 -> 7001 5%", "wait 3s"]);
}

#[test]
fn dropped_fail_message_delays_fail_on_the_receiver() {
    let mut steps = vec![
        "kill 7000",
        "wait until 7001 sees 7000 fail within 10s",
        "wait 10ms",
        "expect 7004 sees 7000 fail",
    ];
    assert_passes(&CLUSTER, &steps);
    steps.splice(0..0, ["drop 1 FAIL 7001 7002 7003 7005 -> 7004"]);
    let (ending, printed, failure) = run(&CLUSTER, &steps);
    assert_eq!(ending, Ending::Unexpected, "{printed}");
    assert!(failure.contains("`expect 7004 sees 7000 fail`"), "{failure}");
}

#[test]
fn a_held_message_is_released_once() {
    assert_passes(&CLUSTER, &["hold PING 7001 -> 7002", "wait 3s", "release 7001 -> 7002"]);
    assert_fails(
        &["hold PING 7001 -> 7002", "wait 3s", "release 7001 -> 7002", "release 7001 -> 7002"],
        Ending::Impossible,
        "this step has no effect: no messages are held on this path at `release 7001 -> 7002`",
    );
}

#[test]
fn fault_that_never_triggers_is_reported_with_its_location() {
    let no = "this fault had no effect";
    assert_fails(
        &["drop 3 FAIL 7001 -> 7002", "wait 5s"],
        Ending::Unexpected,
        &format!("{no}: 3 of these messages were never sent at `drop 3 FAIL 7001 -> 7002`"),
    );
    assert_fails(
        &["hold AUTH-REQ 7001 -> 7002", "wait 5s"],
        Ending::Unexpected,
        &format!("{no}: no such message was sent at `hold AUTH-REQ 7001 -> 7002`"),
    );
    assert_fails(
        &["crash 7001 after vote", "wait 5s"],
        Ending::Unexpected,
        &format!("{no}: the node never reached this point at `crash 7001 after vote`"),
    );
    assert_fails(
        &["slow disk 7001 50ms", "wait 5s"],
        Ending::Unexpected,
        &format!("{no}: the node never synced to disk during the fault at `slow disk 7001 50ms`"),
    );
    assert_fails(
        &["drop 3 PING 7001 -> 7002", "drop 1 PING 7001 -> 7002"],
        Ending::Impossible,
        "cannot apply this fault to node 7001: an earlier step is already waiting for these messages at \
         `drop 1 PING 7001 -> 7002`",
    );
    assert_fails(
        &["crash 7001 after vote", "crash 7001 before save"],
        Ending::Impossible,
        "cannot apply this fault to node 7001: an earlier step is already waiting for the node to \
         reach a crash point at `crash 7001 before save`",
    );
}

#[test]
fn cluster_recovers_after_flap_and_swizzle() {
    assert_passes(
        &CLUSTER,
        &[
            "flap zone a | rest every 3s for 11s",
            "wait until cluster ok within 1m",
            "swizzle 7000 7001 7002 every 2s",
            "wait until cluster ok within 1m",
            "wait until nodes agree within 1m",
        ],
    );
}

/// Starts an election to replace 7000, and uses `fault` to kill the voter 7001 partway through.
/// Returns the `lastVoteEpoch` in 7001's nodes.conf.
fn last_vote_after(fault: &str) -> String {
    let printed = assert_passes(
        &CLUSTER,
        &[
            "send on 7001 cluster saveconfig",
            fault,
            "kill 7000",
            "wait until 7001 stopped within 20s",
            "cat 7001/nodes.conf",
            "start 7001",
            "wait until 7003 info role = master within 1m",
        ],
    );
    let line = printed.lines().find(|line| line.starts_with("vars")).unwrap_or_default();
    line.split(' ').next_back().unwrap().to_owned()
}

#[test]
#[ignore = "slow"]
fn crash_point_decides_whether_a_vote_persists_0_1_2() {
    assert_eq!(last_vote_after("crash 7001 after vote"), "0", "the vote is not written yet");
    assert_eq!(last_vote_after("crash 7001 before fsync"), "7", "the vote is in the page cache");
    assert_eq!(last_vote_after("power-off 7001 before fsync"), "0", "the page cache is lost");
    assert_eq!(last_vote_after("power-off 7001 before send AUTH-ACK"), "7", "the vote is synced");
}

#[test]
fn a_vote_waits_for_a_slow_disk_0_1_2() {
    let promoted_after = |faults: &[&str]| {
        let mut steps = faults.to_vec();
        steps.extend(["kill 7000", "wait until 7001 sees 7000 fail within 10s"]);
        steps.extend(["wait until 7003 info role = master within 20s", "log 7001 7003"]);
        let printed = assert_passes(&CLUSTER, &steps);
        let at = |text: &str| {
            let line = printed.lines().find(|line| line.contains(text)).unwrap();
            let time = line.split_whitespace().nth(4).unwrap();
            let seconds: f64 = time.rsplit_once(':').unwrap().1.parse().unwrap();
            (seconds * 1_000.0) as u64
        };
        at("Failover election won") - at("Failover auth granted")
    };
    assert!(promoted_after(&[]) < 10);
    let slow = promoted_after(&["slow disk 7001 7002 300ms"]);
    assert!((300..320).contains(&slow), "{slow}");
}

#[test]
fn node_without_nodes_conf_gets_a_new_id() {
    let printed = assert_passes(
        &CLUSTER,
        &[
            "redis-cli -p 7000 cluster saveconfig",
            "redis-cli -p 7000 cluster myid",
            "kill 7000",
            "lose nodes.conf 7000",
            "start 7000",
            "redis-cli -p 7000 cluster myid",
            "expect 7000 knows 1",
        ],
    );
    let ids: Vec<&str> =
        printed.lines().filter(|line| line.starts_with('"') || line.len() == 40).collect();
    assert!(ids.len() == 2 && ids[0] != ids[1], "{printed}");
}

#[test]
fn a_node_with_a_torn_nodes_conf_refuses_to_start() {
    let (ending, printed, failure) = run(
        &CLUSTER,
        &["send on 7000 cluster saveconfig", "kill 7000", "tear nodes.conf 7000", "start 7000"],
    );
    assert_eq!(ending, Ending::Impossible, "{printed}");
    assert!(failure.contains("Unrecoverable error: corrupted cluster config file"), "{failure}");
}

#[test]
fn a_node_that_was_moved_is_found_at_its_new_address() {
    assert_passes(
        &CLUSTER,
        &[
            "kill 7003",
            "move 7003 to 10.0.0.9",
            "start 7003",
            "wait until on 7001 cluster nodes contains 10.0.0.9:7003 within 20s",
            "wait until 7001 sees 7003 connected within 1s",
            "expect on 7003 ping = PONG",
        ],
    );
    assert_fails(
        &["kill 7003 7004", "move 7004 to 127.0.0.1:7003", "start 7004", "start 7003"],
        Ending::Impossible,
        "cannot apply this fault to node 7003: the address is in use by another running node at `start 7003`",
    );
    assert_fails(
        // Validation cannot detect this conflict, because 7001 is started by a delayed step.
        &["kill 7001 7003", "after 1s start 7001", "wait 3s", "move 7003 to 127.0.0.1:7001"],
        Ending::Impossible,
        "cannot apply this fault to node 7003: the address is in use by another running node at `move 7003 to \
         127.0.0.1:7001`",
    );
}
