//! Tests of what stays on disk after a kill, a power loss or a restore from a snapshot.

use sim_runner::Ending;

use super::{assert_fails, assert_passes, run};
use crate::common;

/// Returns a scenario header for three masters with one replica each, with AOF enabled and the
/// given fsync policy.
fn cluster(appendfsync: &str, disk: &str) -> String {
    let config = format!("appendonly = true\nappendfsync = '{appendfsync}'\nsave = ''");
    common::three_masters(2_000, &config) + &format!("[disk]\n{disk}\n[script]\nsteps = ")
}

/// Writes three keys, cuts the power, and returns the number of keys that survive.
fn surviving_writes(appendfsync: &str, disk: &str) -> usize {
    let printed = assert_passes(
        &cluster(appendfsync, disk),
        &[
            "send via 7000 set {06S}first v",
            "wait 2500ms",
            "send via 7000 set {06S}second v",
            "send via 7000 set {06S}third v",
            "power-off 7000 7003",
            "start 7000",
            "redis-cli -p 7000 dbsize",
        ],
    );
    let size = printed.lines().find_map(|line| line.strip_prefix("(integer) "));
    size.unwrap().parse().unwrap()
}

#[test]
fn power_loss_drops_unsynced_aof_writes() {
    assert_eq!(surviving_writes("always", ""), 3);
    assert_eq!(surviving_writes("everysec", ""), 2, "the last write should not be synced yet");
    assert_eq!(surviving_writes("no", ""), 0);
}

#[test]
fn disk_options_control_what_a_power_loss_drops() {
    assert_eq!(surviving_writes("no", "loses-unsynced = false"), 3);
    assert_eq!(surviving_writes("always", "syncs = false"), 0);
}

#[test]
fn a_kill_loses_nothing_of_the_append_only_file() {
    assert_passes(
        &cluster("no", ""),
        &["send via 7000 set {06S}k v", "kill 7000", "start 7000", "expect 7000 {06S}k = v"],
    );
}

/// Steps in which 7001 loses power after writing its vote to nodes.conf, but before the fsync.
const POWER_FAILS: [&str; 5] = [
    "send on 7001 cluster saveconfig",
    "power-off 7001 before fsync",
    "kill 7000",
    "wait until 7001 stopped within 20s",
    "start 7001",
];

#[test]
fn a_torn_write_is_found_at_the_next_start() {
    assert_passes(&cluster("always", ""), &POWER_FAILS);
    let (ending, printed, failure) = run(&cluster("always", "torn-writes = true"), &POWER_FAILS);
    assert_eq!(ending, Ending::Impossible, "{printed}");
    assert!(failure.contains("corrupted cluster config file"), "{failure}");
}

#[test]
fn vote_is_sent_before_fsync_without_save_first_0_1_2() {
    let won = |disk: &str| {
        let steps = [&POWER_FAILS[1..4], &["wait 1s", "log 7003"]].concat();
        let printed = assert_passes(&cluster("always", disk), &steps);
        printed.contains("Failover election won")
    };
    assert!(!won("save-first = true"), "7001 should die before sending its vote");
    assert!(won("save-first = false"), "the vote should be sent before it is synced");
}

#[test]
fn all_disks_may_be_slow_from_the_beginning() {
    let promoted = |disk: &str| {
        assert_passes(
            &cluster("everysec", disk),
            &["kill 7000", "wait until 7001 sees 7000 fail", "wait until 7003 info role = master"],
        )
    };
    let fast = promoted("");
    let slow = promoted("sync-takes = \"300ms\"");
    let elapsed = |printed: &str| {
        let line = printed.lines().find(|line| line.contains("role = master")).unwrap().to_owned();
        line.rsplit_once('(').unwrap().1.trim_end_matches("s)").parse::<f64>().unwrap()
    };
    assert!(elapsed(&slow) > elapsed(&fast) + 0.3, "{fast}{slow}");
}

#[test]
fn slow_disk_0ms_restores_the_default_sync_time() {
    let steps = |takes: &[&str]| -> Vec<String> {
        let save = "send on 7000 cluster saveconfig".to_owned();
        let slow = |takes: &&str| [format!("slow disk 7000 {takes}"), save.clone()];
        [save.clone()].into_iter().chain(takes.iter().flat_map(slow)).collect()
    };
    let elapsed = |disk: &str, takes: &[&str]| -> Vec<u64> {
        let steps = steps(takes);
        let steps: Vec<&str> = steps.iter().map(String::as_str).collect();
        let printed = assert_passes(&cluster("everysec", disk), &steps);
        let saves = printed.lines().filter(|line| line.contains("saveconfig"));
        let millis = |line: &str| {
            let elapsed =
                line.rsplit_once('(').and_then(|(_, elapsed)| elapsed.strip_suffix("ms)"));
            elapsed.map_or(0, |elapsed| elapsed.parse::<u64>().unwrap())
        };
        // Round down to 10 ms to discard the network latency.
        saves.map(|line| millis(line) / 10 * 10).collect()
    };
    assert_eq!(elapsed("", &["200ms", "0ms"]), [0, 200, 0]);
    let default = "sync-takes = \"50ms\"";
    assert_eq!(elapsed(default, &["200ms", "0ms", "90ms"]), [50, 200, 50, 90]);

    let assert_redundant = |disk: &str, takes: &[&str], already: &str| {
        let steps = steps(takes);
        let steps: Vec<&str> = steps.iter().map(String::as_str).collect();
        let (ending, printed, failure) = run(&cluster("everysec", disk), &steps);
        let last = takes.last().unwrap();
        let expected = format!(
            "this step has no effect: a disk sync on node 7000 already takes {already} at `slow disk 7000 {last}`"
        );
        assert_eq!((ending, failure), (Ending::Impossible, expected), "{printed}");
    };
    assert_redundant("", &["0ms"], "about 1ms");
    assert_redundant("", &["200ms", "200ms"], "200ms");
    assert_redundant(default, &["0ms"], "50ms");
    assert_redundant(default, &["50ms"], "50ms");
}

#[test]
fn a_write_that_is_always_synced_waits_for_a_slow_disk() {
    let elapsed = |appendfsync: &str| {
        let steps = [
            "slow disk 7000 300ms",
            "send via 7000 set {06S}k v",
            "send on 7000 cluster saveconfig",
        ];
        let printed = assert_passes(&cluster(appendfsync, ""), &steps);
        let line = printed.lines().find(|line| line.contains("send via")).unwrap().to_owned();
        line.rsplit_once('(').is_some_and(|(_, elapsed)| elapsed.starts_with("30"))
    };
    assert!(elapsed("always"));
    assert!(!elapsed("everysec"));
}

#[test]
fn a_node_starts_again_with_the_data_of_an_old_snapshot() {
    assert_passes(
        &cluster("always", ""),
        &[
            "send via 7000 set {06S}k old",
            "snapshot 7000",
            "send via 7000 set {06S}k new",
            "kill 7000 7003",
            "restore 7000",
            "start 7000",
            "expect 7000 {06S}k = old",
            "start 7003",
            "wait until 7003 {06S}k = old within 20s",
        ],
    );
}

#[test]
fn restored_node_corrects_its_stale_view() {
    let printed = assert_passes(
        &cluster("always", ""),
        &[
            "send on 7000 cluster saveconfig",
            "snapshot 7000",
            "kill 7000",
            "wait until 7003 info role = master within 20s",
            "start 7000",
            "wait until 7000 info role = slave within 20s",
            "kill 7000",
            "cat 7000/nodes.conf",
            "restore 7000",
            "cat 7000/nodes.conf",
            "start 7000",
            "wait until 7000 info role = slave within 20s",
            "wait until nodes agree within 10s",
        ],
    );
    let roles: Vec<&str> = printed
        .lines()
        .filter_map(|line| line.split(' ').find(|word| word.starts_with("myself,")))
        .collect();
    assert_eq!(roles, ["myself,slave", "myself,master"]);
}

#[test]
fn node_with_an_empty_disk_has_no_peers_or_keys() {
    assert_passes(
        &cluster("always", ""),
        &[
            "send via 7000 set {06S}k v",
            "kill 7000",
            "lose disk 7000",
            "start 7000",
            "expect 7000 knows 1",
            "expect on 7000 dbsize = 0",
        ],
    );
}

#[test]
fn redundant_restore_or_lose_disk_is_an_error() {
    let cannot = "cannot apply this fault to node 7000: ";
    assert_fails(
        &["snapshot 7000", "kill 7000", "restore 7000"],
        Ending::Impossible,
        &format!("{cannot}the node's disk has not changed since the snapshot at `restore 7000`"),
    );
    assert_fails(
        &["kill 7000", "lose disk 7000", "lose disk 7000"],
        Ending::Impossible,
        &format!("{cannot}the node's disk is already empty at `lose disk 7000`"),
    );
}
