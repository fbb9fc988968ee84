//! Tests for atomic slot migration under a write workload.

use crate::common;
use crate::support::size::{extended, sample};

/// Runs the steps under a workload, asserts that no acknowledged write is lost, and returns the
/// transcript.
fn printed(version: &str, steps: &[&str]) -> String {
    let steps: String = steps.iter().map(|step| format!("  {step:?},\n")).collect();
    let text = format!(
        "{}version = {version:?}\n[[workload]]\nname = \"shop\"\nrate = 300\nstarted = true\n[script]\nsteps = [\n  \
         \"wait 5s\",\n{steps}  \"stop workload shop\",\n  \"expect workload shop lost = 0\",\n  \
         \"expect cluster ok\",\n]\n",
        common::three_masters(3_000, "")
    );
    let plan = sim_scenario::load("moves", text.as_bytes(), &[]);
    common::run(&plan.unwrap_or_else(|error| panic!("{}", error.render()))).0
}

/// Returns `count` lines, starting at the first one with the prefix `begin`. Task IDs are stripped.
fn lines_from<'t>(text: &'t str, begin: &str, count: usize) -> Vec<&'t str> {
    let brief = |line: &'t str| line.split_once(" task ").map_or(line, |(begin, _)| begin);
    text.lines().skip_while(|line| !line.starts_with(begin)).take(count).map(brief).collect()
}

#[test]
#[ignore = "slow"]
fn redis_cli_8_10_starts_one_task_per_source() {
    // The expected output was recorded with redis-cli 8.10.2.
    let text = printed(
        "redis-8.10",
        &[
            "redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from {7000.id},{7002.id} --cluster-to \
             {7001.id} --cluster-slots 900 --cluster-yes",
            "redis-cli --cluster rebalance 127.0.0.1:7000",
            "expect slot 0 owner 7000",
        ],
    );
    assert_eq!(
        lines_from(&text, "Moving 450", 4),
        [
            "Moving 450 slots from 127.0.0.1:7000 to 127.0.0.1:7001",
            "Waiting for migration",
            "Moving 450 slots from 127.0.0.1:7002 to 127.0.0.1:7001",
            "Waiting for migration",
        ]
    );
    let (hashes, back) =
        ("#".repeat(451), "Moving 451 slots from 127.0.0.1:7001 to 127.0.0.1:7000");
    assert_eq!(lines_from(&text, "Moving 451", 2), [back, &hashes]);
}

#[test]
#[ignore = "slow"]
fn valkey_cli_9_1_migrates_atomically_on_request() {
    let reshard = "redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from {7000.id},{7002.id} --cluster-to \
        {7001.id} --cluster-slots 6 --cluster-yes";
    let atomic = format!("{reshard} --cluster-use-atomic-slot-migration");
    let rebalance = "redis-cli --cluster rebalance 127.0.0.1:7000 --cluster-threshold 0.01 \
        --cluster-use-atomic-slot-migration";
    let text = printed("valkey-9.1", &[&atomic, "expect slot 0 owner 7001", reshard, rebalance]);
    assert!(text.contains("\n    Moving slot range 0-2 from "), "{text}");
    assert!(text.contains("\n    Moving slot range 10923-10925 from "), "{text}");
    let moved =
        "Moving slot range 0-2 from 127.0.0.1:7000 to 127.0.0.1:7001 via atomic slot migration";
    assert!(text.contains(moved), "{text}");
    assert!(text.contains("\n#Moving slot 4 from 127.0.0.1:7000 to 127.0.0.1:7001"), "{text}");
    assert!(
        text.contains("\nMoving 8 slots from 127.0.0.1:7001 to 127.0.0.1:7000\n########\n"),
        "{text}"
    );
}

#[test]
fn keys_of_importing_slots_are_hidden() {
    let text = printed(
        "redis-8.10",
        &[
            "redis-cli -p 7000 set {bar}1 v",
            "redis-cli -p 7000 config set rdb-key-save-delay 1000000",
            "redis-cli -p 7001 cluster migration import 0 5460",
            "redis-cli -p 7001 scan 0 match {bar}* count 1000000",
            "redis-cli -p 7001 keys {bar}*",
        ],
    );
    assert!(!text.contains("\"{bar}"), "{text}");
}

/// Runs the steps on two masters without a workload.
fn assert_passes(version: &str, steps: &[&str]) {
    let text = format!(
        "cluster = {{ masters = 2, formed = true, version = {version:?} }}\nscript.steps = {steps:?}"
    );
    let plan = sim_scenario::load("moves", text.as_bytes(), &[]);
    common::run(&plan.unwrap_or_else(|error| panic!("{}", error.render())));
}

/// Runs a redis-cli command that migrates the key `b`, which takes `seconds`. Expects the given text
/// in its output, and the key on `owner` afterwards.
fn assert_slow_migration(version: &str, command: &str, seconds: u32, output: &str, owner: u16) {
    assert_passes(
        version,
        &[
            "send on 7000 set b v",
            &format!("send on 7000 config set rdb-key-save-delay {seconds}000000"),
            &format!("redis-cli --cluster {command}"),
            &format!("expect output contains '{output}'"),
            &format!("wait {seconds}s"),
            &format!("expect on {owner} get b = v"),
        ],
    );
}

const RESHARD: &str = "reshard 127.0.0.1:7000 --cluster-from {7000.id} --cluster-to {7001.id} \
    --cluster-slots 3301 --cluster-yes";

#[test]
fn redis_cli_cancels_a_task_that_exceeds_the_cluster_timeout() {
    // The messages were recorded with redis-cli 8.10.2.
    let error = "clusterManagerAtomicMoveSlots: timed out after 1500 ms, task ";
    let reshard = format!("{RESHARD} --cluster-timeout 1500");
    assert_slow_migration("redis-8.10", &reshard, 3, error, 7000);

    let rebalance = "rebalance 127.0.0.1:7000 --cluster-weight {7000.id}=0 --cluster-timeout 1500";
    assert_slow_migration("redis-8.10", rebalance, 3, &format!("*** {error}"), 7000);
}

#[test]
fn a_task_completes_within_the_cluster_timeout_or_without_one() {
    for option in ["--cluster-timeout 5000", "--cluster-timeout 0"] {
        assert_slow_migration("redis-8.10", &format!("{RESHARD} {option}"), 3, "Waiting", 7001);
    }
}

#[test]
fn valkey_cli_ignores_the_cluster_timeout_in_an_atomic_migration() {
    let reshard = format!("{RESHARD} --cluster-use-atomic-slot-migration --cluster-timeout 1500");
    assert_slow_migration("valkey-9.1", &reshard, 3, "via atomic slot migration", 7001);
}

#[test]
fn a_target_without_jobs_refuses_migrateslots() {
    for (target, error) in
        [("valkey-8.1", "unknown subcommand"), ("redis-8.10", "internal clients")]
    {
        assert_passes(
            "valkey-9.1",
            &[
                &format!("upgrade 7001 to {target}"),
                "kill 7001, restart",
                "send on 7000 cluster migrateslots slotsrange 0 0 node {7001.id}",
                &format!(
                    "wait until on 7000 cluster getslotmigrations contains '{error}' within 1s"
                ),
            ],
        );
    }
}

#[test]
fn redis_does_not_expire_keys_during_their_import() {
    assert_passes(
        "redis-8.10",
        &[
            "send on 7000 set b v px 500",
            "send on 7000 config set rdb-key-save-delay 1000000",
            "send on 7001 cluster migration import 3300 3300",
            "wait 300ms",
            "send on 7000 persist b",
            "wait until slot 3300 owner 7001 within 5s",
            "expect on 7001 get b = v",
        ],
    );
}

#[test]
fn a_redis_import_completes_despite_client_kill_on_the_source() {
    assert_passes(
        "redis-8.10",
        &[
            "send on 7000 set b v",
            "send on 7000 config set rdb-key-save-delay 1000000",
            "send on 7001 cluster migration import 3300 3300",
            "wait 300ms",
            "send on 7000 client kill user default",
            "wait until slot 3300 owner 7001 within 10s",
            "expect on 7001 get b = v",
        ],
    );
}

#[test]
fn older_versions_migrate_slot_by_slot() {
    let text = printed(
        "redis-8.2",
        &[
            "redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from {7000.id} --cluster-to {7001.id} \
           --cluster-slots 2 --cluster-yes",
        ],
    );
    assert!(text.contains("\nMoving slot 1 from 127.0.0.1:7000 to 127.0.0.1:7001: "), "{text}");
}

#[test]
fn no_write_is_lost_if_the_target_dies_before_handoff() {
    for (version, command) in sample(
        1,
        [
            ("redis-8.10", "redis-cli -p 7001 cluster migration import 0 5460"),
            (
                "valkey-9.1",
                "redis-cli -p 7000 cluster migrateslots slotsrange 0 5460 node {7001.id}",
            ),
        ],
    ) {
        let text = printed(
            version,
            &[
                "redis-cli -p 7000 config set rdb-key-save-delay 10000",
                command,
                "wait 500ms",
                "kill 7001",
                "wait until 7004 info role = master within 30s",
                "wait until cluster ok within 30s",
                "expect slot 0 owner 7000",
                "cat 7000/redis.log | grep 'failed'",
            ],
        );
        assert!(text.contains("igrat"), "{text}");
    }
}

/// Returns the command that migrates slots 0-2000 from 7000 to 7001.
fn command(version: &str) -> &'static str {
    match version {
        "redis-8.10" => "redis-cli -p 7001 cluster migration import 0 2000",
        _ => "redis-cli -p 7000 cluster migrateslots slotsrange 0 2000 node {7001.id}",
    }
}

/// Crashes and restarts one side of a migration under a workload with `appendfsync always`. No
/// write may be lost, whether or not the migration completes.
fn assert_crash_loses_no_write(version: &str, fault: [&str; 2], seeds: std::ops::Range<u64>) {
    let [before, after] = fault;
    let text = format!(
        "{}version = {version:?}\n[[workload]]\nname = \"shop\"\nkeys = 500\nrate = 100\nstarted = true\n\
         [script]\nsteps = [\n\"redis-cli -p 7000 config set rdb-key-save-delay 10000\",\n\"wait 2s\",\n\
         {before:?},\n{:?},\n{after:?},\n\"wait 1s\",\n\"wait until cluster ok within 30s\",\n\
         \"wait 30s\",\n\"expect nodes agree\",\n\"stop workload shop\",\n\
         \"expect workload shop lost = 0\",\n\"expect invariants hold\"]\n",
        common::three_masters(3_000, "appendonly = true\nappendfsync = \"always\"\n"),
        command(version)
    );
    for seed in seeds {
        let plan = sim_scenario::load("moves", text.as_bytes(), &[format!("seed={seed}")]);
        common::run(&plan.unwrap_or_else(|error| panic!("{}", error.render())));
    }
}

/// The migration states of the source and the target, named as in upstream. `send-stream` never
/// occurs at this write rate, because the target catches up before the source's child process
/// exits.
const STATES: [(&str, u16, &[&str]); 4] = [
    (
        "redis-8.10",
        7001,
        &[
            "connecting",
            "auth-reply",
            "handshake-reply",
            "syncslots-reply",
            "init-rdbchannel",
            "accumulate-buffer",
            "ready-to-stream",
            "wait-stream-eof",
            "takeover",
            "completed",
        ],
    ),
    (
        "redis-8.10",
        7000,
        &[
            "wait-rdbchannel",
            "wait-bgsave-start",
            "send-bulk-and-stream",
            "handoff",
            "stream-eof",
            "completed",
        ],
    ),
    (
        "valkey-9.1",
        7000,
        &[
            "connecting",
            "sending-establish-command",
            "reading-establish-response",
            "waiting-to-snapshot",
            "snapshotting",
            "replicating",
            "failover-paused",
            "success",
        ],
    ),
    (
        "valkey-9.1",
        7001,
        &[
            "waiting-for-ack",
            "receiving-snapshot",
            "waiting-for-paused",
            "failover-requested",
            "failover-granted",
            "success",
        ],
    ),
];

fn crash_in_each_state(seeds: std::ops::Range<u64>) {
    for (version, node, states) in STATES {
        for state in states {
            let crash = format!("crash {node} at {state} for 1s");
            assert_crash_loses_no_write(version, [&crash, "wait 1s"], seeds.clone());
        }
    }
}

#[test]
#[ignore = "slow"]
fn crash_during_migration_loses_no_write() {
    let cases = [("redis-8.10", 7000), ("redis-8.10", 7001), ("valkey-9.1", 7001)];
    for (version, node) in cases {
        let kill = format!("kill {node} for 200ms");
        assert_crash_loses_no_write(version, ["wait 0ms..1s", &kill], 0..1);
    }
    assert_crash_loses_no_write(
        "valkey-9.1",
        ["crash 7001 at failover-granted for 1s", "wait 1s"],
        0..1,
    );
}

#[test]
#[ignore = "slow"]
fn crash_in_any_migration_state_loses_no_write() {
    crash_in_each_state(0..extended(2, 10));
}

/// Kills or fails over a node in the middle of migrating 60,000 keys. The expected outcomes were
/// observed on real servers.
#[test]
#[ignore = "slow"]
fn interrupted_migration_matches_real_servers() {
    for (version, fault, owner, outcome) in [
        ("redis-8.10", "kill 7001", 7000, "failed"),
        // The source's promoted replica completes the handoff.
        ("redis-8.10", "kill 7000", 7001, "completed"),
        ("redis-8.10", "redis-cli -p 7003 cluster failover", 7001, "completed"),
        ("valkey-9.1", "kill 7001", 7000, "failed"),
        ("valkey-9.1", "kill 7000", 7003, "failed"),
        ("valkey-9.1", "redis-cli -p 7003 cluster failover", 7003, "failed"),
    ] {
        let status = match version {
            "redis-8.10" => "migration status all",
            _ => "getslotmigrations",
        };
        // Only 19,979 of the keys belong to the first shard. A Redis replica hides the others, and
        // a Valkey replica deletes them when it is promoted.
        let synced = if version == "redis-8.10" { 19_979 } else { 60_000 };
        let kept = if version == "valkey-9.1" && owner == 7003 { 19_979 } else { 60_000 };
        let queried = if fault == "kill 7001" { 7000 } else { 7001 };
        let text = format!(
            "{}version = {version:?}\n[script]\nsteps = [\n\"redis-cli -p 7000 debug populate 60000 key 100\",\n\
             \"redis-cli -p 7000 debug change-repl-id\",\n\
             \"kill 7003 for 1s\",\n\"wait 20s\",\n\"expect on 7003 dbsize = {synced}\",\n\
             \"redis-cli -p 7000 config set rdb-key-save-delay 100\",\n{:?},\n\"wait 500ms\",\n\
             {fault:?},\n\"wait 20s\",\n\"expect slot 0 owner {owner}\",\n\
             \"redis-cli -p {queried} cluster {status}\",\n\"expect output contains '{outcome}'\",\n\
             \"redis-cli --cluster info 127.0.0.1:7002\",\n\
             \"expect output contains '{kept} keys in 3 '\",\n\"expect invariants hold\"]\n",
            common::three_masters(3_000, ""),
            command(version)
        );
        let plan = sim_scenario::load("moves", text.as_bytes(), &[]);
        common::run(&plan.unwrap_or_else(|error| panic!("{}", error.render())));
    }
}

/// Uses five masters so that a quorum remains after two of them are killed.
#[test]
#[ignore = "slow"]
fn source_replica_keeps_the_slots_if_both_sides_die() {
    // The first shard owns 11,993 of the keys; see the test above.
    for (version, synced, kept) in [("redis-8.10", 11_993, 60_000), ("valkey-9.1", 60_000, 11_993)]
    {
        for duration in ["", " for 5s"] {
            let text = format!(
                "[config]\ncluster-node-timeout = 3000\nappendonly = true\n[cluster]\nmasters = 5\n\
                 replicas-per-master = 1\nformed = true\nversion = {version:?}\n[script]\nsteps = [\n\
                 \"redis-cli -p 7000 debug populate 60000 key 100\",\n\
                 \"redis-cli -p 7000 debug change-repl-id\",\n\"kill 7005 for 1s\",\n\"wait 20s\",\n\
                 \"expect on 7005 dbsize = {synced}\",\n\
                 \"redis-cli -p 7000 config set rdb-key-save-delay 100\",\n{:?},\n\"wait 500ms\",\n\
                 \"kill 7000 7001{duration}\",\n\"wait 40s\",\n\"expect cluster ok\",\n\"expect nodes agree\",\n\
                 \"expect slot 0 owner 7005\",\n\"redis-cli --cluster info 127.0.0.1:7002\",\n\
                 \"expect output contains '{kept} keys in 5 '\",\n\"expect invariants hold\"]\n",
                command(version)
            );
            let plan = sim_scenario::load("moves", text.as_bytes(), &[]);
            common::run(&plan.unwrap_or_else(|error| panic!("{}", error.render())));
        }
    }
}

/// Observed on Valkey 9.1.2. This is not in the conformance suite, because 9.1.0 allows the copy.
#[test]
fn copy_in_an_open_slot_checks_every_db_option() {
    let text = "cluster = { masters = 2, formed = true, version = 'valkey-9.1' }
        config.cluster-databases = 2
        script.steps = [
            'send on 7000 mset b 1 {b}2 2',
            'send on 7000 cluster setslot 3300 migrating {7001.id}',
            'expect on 7000 copy b {b}2 replace db 1 contains TRYAGAIN',
            'expect on 7000 copy b {b}2 db 0 db 1 contains TRYAGAIN',
            'expect on 7000 copy b {b}2 replace db 0 = 1',
        ]";
    let plan = sim_scenario::load("copy", text.as_bytes(), &[]);
    common::run(&plan.unwrap_or_else(|error| panic!("{}", error.render())));
}
