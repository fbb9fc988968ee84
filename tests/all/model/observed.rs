//! Outcomes that were observed on real servers. `real_nodes::observed` runs the same scenarios there.

use crate::support::project::Project;
use crate::support::size::sample;

const WRITE_OLD: &str = "set b old; wait 2s";
const RESTART: &str = "kill 7000; start 7000; wait 3s";
const AOF_ON: &str = "on 7000 config set appendonly yes";
const AOF_OFF: &str = "on 7000 config set appendonly no";
const REWRITE_CONFIG: &str = "on 7000 config rewrite";
const SLOW_FSYNC: &str = "wait 2s; slow disk 7000 10s; set b old";
const POWER_CYCLE: &str = "power-off 7000; slow disk 7000 0ms; start 7000; wait 3s";
const IS_EMPTY: &str = "expect on 7000 dbsize = 0";
const HAS_OLD: &str = "expect on 7000 get b = old";
const HAS_NEW: &str = "expect on 7000 get b = new";

/// The initial value of `appendonly`, and a script for a single master.
const DATA_FILES: &[(bool, &[&str])] = &[
    // The config file selects the data file.
    (false, &[AOF_ON, WRITE_OLD, RESTART, IS_EMPTY]),
    (false, &[AOF_ON, WRITE_OLD, REWRITE_CONFIG, RESTART, HAS_OLD]),
    (true, &[WRITE_OLD, AOF_OFF, "set b new; on 7000 save", RESTART, HAS_OLD]),
    // The other file outlives a process that does not load it.
    (
        true,
        &[
            WRITE_OLD,
            "on 7000 save; set b new",
            RESTART,
            HAS_NEW,
            AOF_OFF,
            REWRITE_CONFIG,
            RESTART,
            HAS_OLD,
        ],
    ),
    // A rewrite replaces the AOF only when it ends, but also while the AOF is disabled.
    (
        true,
        &[
            WRITE_OLD,
            AOF_OFF,
            "set b new; on 7000 config set rdb-key-save-delay 900000",
            AOF_ON,
            RESTART,
            HAS_OLD,
        ],
    ),
    (
        true,
        &[WRITE_OLD, AOF_OFF, "set b new; on 7000 bgrewriteaof; wait 1s; del b", RESTART, HAS_NEW],
    ),
    // A slow fsync delays durability, and postpones writes to the file for up to 2 s.
    (true, &[SLOW_FSYNC, "wait 3s", POWER_CYCLE, IS_EMPTY]),
    (true, &[SLOW_FSYNC, "wait 3s; set b new; wait 9s", POWER_CYCLE, HAS_OLD]),
    (true, &[SLOW_FSYNC, "wait 2s; set b new; wait 500ms; slow disk 7000 0ms", RESTART, HAS_OLD]),
    (true, &[SLOW_FSYNC, "wait 2s; set b new; wait 3s; slow disk 7000 0ms", RESTART, HAS_NEW]),
    (
        true,
        &[SLOW_FSYNC, "wait 2s; on 7000 config set appendfsync no; wait 1s", POWER_CYCLE, IS_EMPTY],
    ),
    (
        true,
        &[
            SLOW_FSYNC,
            "wait 2s; set b new; on 7000 bgrewriteaof; wait 500ms",
            POWER_CYCLE,
            "expect not on 7000 get b = new",
        ],
    ),
];

/// Builds a scenario from a script whose steps are separated by semicolons.
pub fn scenario(settings: &str, [masters, replicas]: [u32; 2], script: &str) -> String {
    let steps: Vec<&str> = script.split(';').map(str::trim).collect();
    format!(
        "cluster = {{ masters = {masters}, replicas-per-master = {replicas}, formed = true }}\n\
         config.save = ''\nconfig.repl-diskless-sync-delay = 0\n{settings}\nscript.steps = {steps:?}"
    )
}

/// Returns scenarios that pass on every version.
pub fn restarts() -> Vec<String> {
    let mut scenarios = Vec::new();
    for (has_aof, script) in DATA_FILES {
        scenarios.push(scenario(
            &format!("config.appendonly = {has_aof}"),
            [1, 0],
            &script.join(";"),
        ));
    }

    let first_sync =
        "wait 20s; kill 7000 7001; start 7001; wait 500ms; expect 7001 info master_repl_offset = 0";
    scenarios.push(scenario("", [1, 1], first_sync));
    scenarios
}

/// Returns scenarios that pass on Valkey 9.1.
pub fn on_valkey() -> Vec<String> {
    let scripts = [
        // A peer's zone is saved.
        "send on 7001 config set availability-zone east; wait 2s; kill 7001; restart 7000;
         expect on 7000 cluster shards contains east",
        // The reports about a FAIL node are not refreshed.
        "kill 7002; wait until 7002 is fail; wait 4s;
         expect on 7000 cluster count-failure-reports {7002.id} = 0",
        // The first sync is followed by a PING.
        "start 7003; on 7003 cluster meet 127.0.0.1 7000; wait 2s; on 7003 cluster replicate {7000.id};
         wait 3s; expect 7003 info master_repl_offset = 14",
        // A node without an address is listed without a port.
        "on 7002 cluster reset hard; wait 2s; redis-cli -p 7000 cluster shards | grep -c port;
         expect output contains 2",
        // A write pause on a replica holds a replicated SETSLOT, but not the initial SELECT.
        "start 7003; on 7003 cluster meet 127.0.0.1 7000; wait 2s; on 7003 cluster replicate {7000.id};
         wait 7s; on 7003 client pause 5000 write; expect on 7000 cluster setslot 5 stable = OK;
         expect on 7000 cluster setslot 5 stable contains NOREPLICAS",
        // A write pause on the target holds an atomic import.
        "set b v; on 7000 config set rdb-key-save-delay 500000;
         on 7000 cluster migrateslots slotsrange 3300 3300 node {7001.id}; wait 200ms;
         on 7001 client pause 2000 write; expect slot 3300 owner 7000 for 1500ms;
         wait until slot 3300 owner 7001 within 2s; expect on 7001 get b = v",
        // A child keeps the configuration that it had at the fork.
        "send 3 times on 7000 set {b}{n} v; on 7000 config set rdb-key-save-delay 900000;
         on 7000 cluster migrateslots slotsrange 3300 3300 node {7001.id}; wait 500ms;
         on 7000 config set rdb-key-save-delay 0; expect slot 3300 owner 7000 for 1500ms;
         wait until slot 3300 owner 7001 within 3s",
    ];
    let settings = "config.cluster-node-timeout = 1000\nconfig.repl-ping-replica-period = 1000\n\
                    node = [{ port = 7003 }]";
    scripts.iter().map(|script| scenario(settings, [3, 0], script)).collect()
}

fn assert_exit_code(text: &str, version: &str, code: i32) {
    println!("{version}\n{text}");
    Project::with(&[("a.toml", text)]).sim(&format!("run a.toml --as {version}")).assert(code, &[]);
}

#[test]
#[ignore = "slow"]
fn a_restart_loads_the_same_data_as_a_real_server() {
    for version in sample(1, ["6.2.3", "redis-7.0", "redis-8.10", "valkey-9.1"]) {
        for text in restarts() {
            assert_exit_code(&text, version, 0);
        }
    }
}

#[test]
fn valkey_behaves_as_observed() {
    for text in sample(2, on_valkey()) {
        assert_exit_code(&text, "valkey-9.1", 0);
    }
}

#[test]
fn valkey_8_does_not_broadcast_a_demotion_by_setslot() {
    let script = "start 7002; on 7002 cluster meet 127.0.0.1 7000; wait 10s;
        on 7002 cluster setslot 0 importing {7000.id}; on 7002 7000 cluster setslot 0 node {7002.id};
        wait 1s; on 7002 cluster setslot 0 node {7000.id};
        wait until 7000,7001 see 7002 replica within 60ms";
    let text = scenario("node = [{ port = 7002 }]", [2, 0], script);
    assert_exit_code(&text, "valkey-9.1", 0);
    assert_exit_code(&text, "valkey-8.1", 3);
}

#[test]
fn setslot_waits_only_for_replicas_that_can_execute_it() {
    for (version, code) in [("redis-7.2", 0), ("valkey-8.1", 1)] {
        let settings = format!("node = [{{ port = 7001, member = true, version = '{version}' }}]");
        let text = scenario(&settings, [1, 1], "pause 7001; send on 7000 cluster setslot 5 stable");
        Project::with(&[("a.toml", &text)])
            .sim("run a.toml --set cluster.version=valkey-8.1")
            .assert(code, &[]);
    }
}

#[test]
fn a_full_resync_reaches_the_aof_only_after_a_rewrite() {
    for (wait, keys) in [("2s", 0), ("9s", 8)] {
        let script = format!(
            "on 7001 config set rdb-key-save-delay 1000000; cut 7000 <-> 7001;
             on 7000 debug change-repl-id; on 7001 client kill type master;
             send 8 times on 7000 set {{b}}{{n}} v; heal; wait until on 7001 dbsize = 8 within 10s;
             wait {wait}; kill 7000 7001; start 7001; wait 1s; expect on 7001 dbsize = {keys}"
        );
        assert_exit_code(&scenario("config.appendonly = true", [1, 1], &script), "6.2.3", 0);
    }
}

#[test]
fn a_loss_names_the_missing_config_rewrite() {
    let text = scenario("", [1, 0], &[AOF_ON, WRITE_OLD, RESTART].join(";"));
    Project::with(&[("a.toml", &text)]).sim("timeline a.toml").assert(0, &["REWRITE"]);

    // Here, neither file has the key.
    let text =
        scenario("config.appendonly = true", [1, 0], &[AOF_OFF, WRITE_OLD, RESTART].join(";"));
    Project::with(&[("a.toml", &text)])
        .sim("timeline a.toml")
        .assert(0, &["saved"])
        .assert_lacks("REWRITE");
}

#[test]
#[ignore = "slow"]
fn the_links_of_a_settled_start_are_closed_on_reconnection() {
    let script = "partition 7001 | rest; wait 10s; heal; wait 2s; kill 7004; wait until 7001 is master within 60s";
    let text = scenario("config.cluster-node-timeout = 5000", [3, 1], script);
    assert_exit_code(&text, "redis-7.0", 0);
    assert_exit_code(&text, "6.2.3", 3);
}

#[test]
#[ignore = "slow"]
fn only_valkey_9_leaves_a_replication_cycle() {
    let settings = "config.cluster-node-timeout = 2000\nnode = [{ port = 7003 }, { port = 7004 }]";
    let script = "start 7003 7004; send on 7003 7004 cluster meet 127.0.0.1 7000; wait 10s;
        cut 7003 <-> 7004 for 300ms; on 7003 cluster replicate {7004.id};
        on 7004 cluster replicate {7003.id}; wait 8s; expect 7003 7004 info role different";
    assert_exit_code(&scenario(settings, [3, 0], script), "valkey-9.1", 0);
    assert_exit_code(&scenario(settings, [3, 0], script), "valkey-8.1", 1);
}

/// The expected values are means of Valkey 9.1.2, as released and built without the throttle.
#[test]
#[ignore = "slow"]
fn throttled_reconnections_delay_a_failover_at_the_default_timeout() {
    let script = "wait 3s..5s; kill 7000; wait until 7003 is master within 60s";
    let project = Project::with(&[("a.toml", &scenario("", [3, 1], script))]);
    for (rules, real) in [("[]", 22.0), ("[\"-throttle-reconnections\"]", 19.1)] {
        let csv = project.sim(&format!(
            "sweep a.toml --as valkey-9.1 --seeds 1..100 --measure promotion --format csv --set cluster.rules={rules}"
        ));
        let runs = csv.stdout.lines().filter(|line| line.starts_with("run,"));
        let micros: f64 =
            runs.map(|line| line.rsplit(',').next().unwrap().parse::<f64>().unwrap()).sum();
        let mean = micros / 100.0 / 1e6;
        assert!((mean / real - 1.0).abs() < 0.05, "{rules}: {mean}\n{}", csv.stderr);
    }
}
