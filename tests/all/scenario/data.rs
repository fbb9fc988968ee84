//! `[data]`: shards that have a size and a write rate.
//!
//! The expected outcomes were observed on Redis 7.4.7, Redis 8.10.2 and Valkey 9.1.2, with saves and
//! loads stretched to 11 s by `rdb-key-save-delay` and `key-load-delay`.

use sim_runner::Ending;

use crate::common;
use crate::support::project::Project;

const VERSIONS: [&str; 3] = ["redis-7.4", "redis-8.10", "valkey-9.1"];
/// Takes 11 s to save, and as long to load.
const SLOW: &str = "size = '1100mb'";
const SLOW_SAVE: &str = "size = '1100mb', load-speed = '10gb'";
const SLOW_LOAD: &str = "size = '1100mb', save-speed = '10gb'";

pub(super) fn scenario(version: &str, data: &str, config: &str, steps: &str) -> String {
    format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true, version = '{version}' }}\n\
         data = {{ {data} }}\nscript.steps = '''\n{}\n'''\n\
         [config]\ncluster-node-timeout = 2000\n{config}\n",
        steps.replace("; ", "\n")
    )
}

/// Runs a scenario, and returns its transcript or its failure.
pub(super) fn outcome(text: &str) -> Result<String, String> {
    let plan = sim_scenario::load("data.toml", text.as_bytes(), &[])
        .unwrap_or_else(|rejected| panic!("{}", rejected.render()));
    let (printed, summary) = common::try_run(&plan);
    match summary.failure {
        None if summary.ending == Ending::Done => Ok(printed),
        failure => Err(format!("{text}\n{printed}\n{failure:?}")),
    }
}

#[track_caller]
pub(super) fn assert_passes(version: &str, data: &str, config: &str, steps: &str) -> String {
    outcome(&scenario(version, data, config, steps)).unwrap_or_else(|error| panic!("{error}"))
}

#[track_caller]
fn assert_passes_everywhere(data: &str, config: &str, steps: &str) {
    for version in VERSIONS {
        assert_passes(version, data, config, steps);
    }
}

/// Starts a full resync of 7003, whose transfer begins after 5 s.
const RESYNC: &str = "kill 7003; wait 15s; start 7003";
/// Leaves 7003 without a file, so that it returns empty and needs no time to start.
const NO_FILES: &str = "save = ''\nrdb-del-sync-files = true";

#[test]
#[ignore = "slow"]
fn a_master_that_loads_slowly_is_replaced_and_needs_a_full_resync() {
    let steps = "wait 2s; restart 7000; wait until 7003 is master within 6s; wait 17s; \
                 expect 7003 sync_full = 1; wait 15s; expect 7000 master_link_status = up";
    assert_passes_everywhere(SLOW_LOAD, "", steps);
    assert_passes_everywhere("size = '50mb'", "", "restart 7000; wait 30s; expect 7000 is master");
}

#[test]
#[ignore = "slow"]
fn a_master_that_saves_slowly_is_replaced_before_it_exits() {
    let steps = "wait 2s; after 1ms stop 7000; wait until 7003 is master within 7s; wait 3s; \
                 expect not 7000 stopped; wait until 7000 stopped within 6s";
    assert_passes_everywhere(SLOW_SAVE, "", steps);
    assert_passes_everywhere(SLOW_SAVE, "save = ''", "stop 7000; expect 7003 is replica of 7000");
}

#[test]
#[ignore = "slow"]
fn a_crash_loses_the_writes_since_the_snapshot_only_if_the_load_is_short() {
    let crash = "set b new; wait 1s; kill 7000, start; wait 15s";
    let rolled_back =
        "expect 7000 is master; expect via 7000 exists b = 0; expect on 7000 dbsize = 3";
    assert_passes_everywhere("size = '40mb'", "", &format!("{crash}; {rolled_back}"));
    let replaced = "expect 7003 is master; expect via 7001 get b = new";
    assert_passes_everywhere(SLOW_LOAD, "", &format!("{crash}; {replaced}"));
}

#[test]
#[ignore = "slow"]
fn a_restarted_replica_resyncs_partially_only_if_the_backlog_covers_its_absence() {
    let restart = "wait 2s; restart 7003; wait until on 7003 ping = PONG within 13s; wait 2s";
    let partial = "expect 7003 master_link_status = up; expect 7000 sync_partial_ok = 1";
    // The backlog has 1 MB, or 10 MB on Valkey.
    assert_passes_everywhere(
        &format!("{SLOW_LOAD}, writes = '50kb'"),
        "",
        &format!("{restart}; {partial}"),
    );
    let full = "expect 7003 master_link_status = down; wait 20s; \
                expect 7003 master_link_status = up; expect 7000 sync_partial_ok = 0";
    assert_passes_everywhere(
        &format!("{SLOW_LOAD}, writes = '1mb'"),
        "",
        &format!("{restart}; {full}"),
    );
}

#[test]
#[ignore = "slow"]
fn a_replica_that_has_not_synced_since_its_start_is_never_promoted() {
    let steps = format!(
        "{RESYNC}; wait 10s; kill 7000; wait 40s; expect 7003 is replica of 7000; expect cluster is down"
    );
    assert_passes_everywhere(SLOW, NO_FILES, &steps);
}

#[test]
#[ignore = "slow"]
fn a_disconnected_replica_is_promoted_with_its_old_data() {
    let steps = "cut 7000 <-> 7003; on 7000 client kill type replica; on 7003 client kill type master; \
                 set b new; wait 2s; heal; wait 9s; expect 7003 master_sync_in_progress = 1; \
                 kill 7000; wait until 7003 is master within 8s; wait until cluster ok within 5s; \
                 expect via 7003 exists b = 0; expect on 7003 dbsize = 3";
    assert_passes_everywhere(&format!("{SLOW}, writes = '10mb'"), "", steps);
}

#[test]
#[ignore = "slow"]
fn a_manual_failover_during_a_transfer_times_out_and_force_erases_the_shard() {
    let manual = "wait 7s; on 7003 cluster failover; wait 30s; expect 7003 is replica of 7000";
    assert_passes_everywhere(SLOW, NO_FILES, &format!("{RESYNC}; {manual}"));
    let forced = "wait 7s; on 7003 cluster failover force; wait 20s; expect 7000 is replica of 7003; \
                  expect on 7000 dbsize = 0; expect 7000 info used_memory < 10000000";
    assert_passes_everywhere(SLOW, NO_FILES, &format!("{RESYNC}; {forced}"));
}

#[test]
#[ignore = "slow"]
fn only_redis_8_keeps_the_writes_since_the_fork_if_the_master_dies_during_the_load() {
    for (version, survivors) in VERSIONS.into_iter().zip([0, 2, 0]) {
        let steps = format!(
            "kill 7003; wait 15s; start 7003; wait until 7000 rdb_bgsave_in_progress = 1; wait 1s; \
             set {{b}}1 transfer; wait until 7003 info loading = 1; wait 2s; set {{b}}2 load; wait 1s; \
             kill 7000; wait until 7003 is master within 60s; wait until cluster ok; \
             expect via 7003 exists {{b}}1 {{b}}2 = {survivors}"
        );
        assert_passes(version, &format!("{SLOW}, writes = '1mb'"), "", &steps);
    }
}

#[test]
#[ignore = "slow"]
fn a_resync_loops_once_the_writes_overflow_the_output_buffer() {
    // The sync takes 12 s.
    let config = "client-output-buffer-limit = 'replica 16mb 0 0'";
    let loops_on = [("1mb", [false; 3]), ("2.4mb", [true, false, true]), ("4.5mb", [true; 3])];
    for (writes, loops) in loops_on {
        for (version, loops) in VERSIONS.into_iter().zip(loops) {
            let check = if loops {
                "expect 7000 client_output_buffer_limit_disconnections >= 3; log 7000; \
                 expect output contains 'overcoming of output buffer limits'"
            } else {
                "expect 7000 sync_full = 2; expect 7003 master_link_status = up"
            };
            let data = format!("size = '600mb', writes = '{writes}'");
            assert_passes(version, &data, config, &format!("{RESYNC}; wait 80s; {check}"));
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_soft_limit_needs_its_time_and_an_assumed_rate_overflows_nothing() {
    let drops = |data: &str, limit: &str, count: &str| {
        // The stretched servers had too little data for a flush to take time.
        let config =
            format!("client-output-buffer-limit = 'replica {limit}'\nreplica-lazy-flush = true");
        let check = format!("expect 7000 client_output_buffer_limit_disconnections {count}");
        assert_passes("redis-7.4", data, &config, &format!("{RESYNC}; wait 60s; {check}"));
    };
    let stated = format!("{SLOW}, writes = '100kb'");
    drops(&stated, "0 1mb 5", ">= 1");
    drops(&stated, "0 1mb 15", "= 0");
    drops(SLOW, "0 1mb 5", "= 0");
}

#[test]
fn an_assumed_rate_does_not_exempt_the_writes_of_the_script() {
    let config = "client-output-buffer-limit = 'replica 8mb 0 0'";
    for (writes, drops) in [(20, 1), (5, 0)] {
        let steps = format!(
            "pause 7003; on 7000 eval \"for i=1,{writes} do redis.call('set',KEYS[1],\
             string.rep('x',1000000)) end\" 1 b; wait 50s; \
             expect 7000 client_output_buffer_limit_disconnections = {drops}"
        );
        assert_passes("redis-7.4", "size = '1gb'", config, &steps);
    }
}

#[test]
#[ignore = "slow"]
fn the_setting_for_a_second_channel_decides_whether_a_resync_loops() {
    let cases = [
        ("valkey-9.1", "dual-channel-replication-enabled = true", "= 0"),
        ("valkey-9.1", "dual-channel-replication-enabled = false", ">= 3"),
        ("redis-8.10", "repl-rdb-channel = true", "= 0"),
        ("redis-8.10", "repl-rdb-channel = false", ">= 3"),
    ];
    for (version, setting, drops) in cases {
        let config = format!("client-output-buffer-limit = 'replica 16mb 0 0'\n{setting}");
        let check = format!("expect 7000 client_output_buffer_limit_disconnections {drops}");
        let steps = format!("{RESYNC}; wait 80s; {check}");
        assert_passes(version, "size = '600mb', writes = '2mb'", &config, &steps);
    }
}

#[test]
fn info_shows_how_long_a_shutdown_still_waits_for_replicas() {
    let steps = "redis-cli -p 7000 info server; expect not output contains 'shutdown_in'; \
                 pause 7003; wait 2s; after 1ms stop 7000; wait 3s; \
                 expect 7000 shutdown_in_milliseconds > 6500; \
                 expect 7000 shutdown_in_milliseconds < 7500";
    assert_passes("redis-7.4", "writes = '1kb'", "", steps);
}

#[test]
fn a_replica_that_stops_reading_overflows_its_buffer() {
    let config = "client-output-buffer-limit = 'replica 2mb 0 0'";
    let steps = "wait 5s; expect 7000 connected_slaves = 1; pause 7003; wait 4s; \
                 expect 7000 connected_slaves = 1; wait 4s; expect 7000 connected_slaves = 0";
    assert_passes("redis-7.4", "writes = '1mb'", config, steps);
}

#[test]
fn a_master_takes_no_background_writes_while_it_refuses_writes() {
    let steps = "wait 3s; expect 7000 master_repl_offset > 200000; failover 7003; \
                 wait until 7003 is master within 1s; wait 1s; expect 7003 sync_full = 0";
    assert_passes("redis-7.4", "writes = '150kb'", "", steps);
    let steps = "wait 3s; expect 7000 master_repl_offset < 100";
    assert_passes("redis-7.4", "writes = '150kb'", "min-replicas-to-write = 2", steps);
}

#[test]
fn a_flush_deletes_the_data_and_a_node_overrides_its_shard() {
    let text = scenario(
        "redis-7.4",
        "size = '20 GB', writes = 0",
        "[[node]]\nport = 7004\nmember = true\ndata.size = '1.5gb'",
        "expect 7003 info used_memory_human = 20.00G; expect 7001 info used_memory_human = 1.50G; \
         on 7000 flushall; wait 100ms; expect 7003 info used_memory < 10000000; \
         restart 7000; expect 7000 info loading = 0",
    );
    outcome(&text).unwrap();
}

#[test]
#[ignore = "slow"]
fn a_rollout_of_large_pods_needs_a_probe_that_awaits_the_sync() {
    let rollout = "rolling restart 7003 7000 same address prestop failover readiness";
    let data = "size = '100gb', writes = '10kb'";
    let printed = assert_passes("redis-7.4", data, "", &format!("{rollout} ping"));
    assert!(printed.contains("has no connected replica for its preStop hook"), "{printed}");

    // This takes longer than the usual time limit.
    let steps =
        format!("{rollout} synced; expect 7003 is master; expect 7000 master_link_status = up");
    let printed = assert_passes("redis-7.4", data, "", &steps);
    assert!(printed.contains("# 01:") && !printed.contains("stalled"), "{printed}");
}

#[test]
fn a_clock_may_step_back_during_a_save_or_a_load() {
    let operations = [
        ("kill 7000 for 1s", 7000),
        ("on 7000 bgsave", 7000),
        ("on 7000 bgrewriteaof", 7000),
        ("on 7000 config set appendonly yes", 7000),
        ("kill 7003 for 1s", 7003),
    ];
    for (operation, node) in operations {
        let steps = format!(
            "{operation}; wait 3s; clock {node} -60s; on {node} info; wait 40s; on {node} info; \
             expect {node} running"
        );
        assert_passes("redis-7.4", SLOW, "hz = 1", &steps);
    }
}

#[test]
fn invalid_data_gets_a_located_error() {
    let formed = "cluster = { masters = 3, formed = true }\nscript.steps = ['wait 1s']\n";
    let unformed = "cluster = { masters = 3, formed = false }\nscript.steps = ['start all']\n";
    for (head, line, problem) in [
        (formed, "data.size = 'large'", "not a number of bytes"),
        (formed, "data.size = '20 gigs'", "unknown unit `gigs`"),
        (formed, "data.size = 20", "the unit is missing"),
        (formed, "data.size = '20'", "write `\"20gb\"` or `\"20mb\"`"),
        (formed, "data.size = '5000gb'", "must be at most `4096gb`"),
        (formed, "data.size = '99999999999999999999gb'", "too large"),
        (formed, "data.load-speed = 0", "must be at least `100kb`"),
        (formed, "node = [{ port = 7005, data.size = '1gb' }]", "in no shard"),
        (unformed, "data.size = '1gb'", "only a formed cluster starts with data"),
    ] {
        let project = Project::with(&[("a.toml", &format!("{head}{line}\n"))]);
        project.sim("run a.toml").assert(2, &["a.toml:3:", problem]);
    }
}
