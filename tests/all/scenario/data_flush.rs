//! The time that a flush of `[data]` takes, and whom it blocks.

use crate::scenario::data::{assert_passes, outcome, scenario};
use crate::support::project::Project;

/// Takes 8 s to flush, 20 s to load and no time to save.
const DATA: &str = "size = '2000mb', save-speed = '100gb', writes = '400kb'";

/// Returns true if the peers of 7000 flag it while it executes `steps`.
fn is_blocked_by(version: &str, config: &str, steps: &str) -> bool {
    let steps = format!("{steps}; wait until 7000 is fail within 7s");
    outcome(&scenario(version, DATA, config, &steps)).is_ok()
}

#[test]
fn flushall_blocks_unless_a_background_thread_frees_the_data() {
    let lazy = "lazyfree-lazy-user-flush = true";
    let script = "eval \"redis.call('flushall')\" 0";
    let cases = [
        ("redis-7.2", "", "flushall", true),
        ("redis-7.2", "", "flushdb", true),
        ("redis-7.2", "", "flushall async", false),
        ("redis-7.2", lazy, "flushall", false),
        ("redis-7.2", lazy, "flushall sync", true),
        ("redis-7.4", "", "flushall sync", false),
        ("redis-7.4", "", script, true),
        ("valkey-8.1", "", "flushall", false),
        ("valkey-8.1", "", "flushall sync", true),
    ];
    for (version, config, command, blocks) in cases {
        let steps = format!("after 1ms on 7000 {command}");
        assert_eq!(is_blocked_by(version, config, &steps), blocks, "{version} {config} {command}");
    }
}

/// Makes 7003 resync while it has data. A diskless transfer starts after 5 s, and takes no time.
const RESYNC: &str = "kill 7003; wait 15s; start 7003; wait until 7003 is not fail within 40s; \
                      wait until 7000 sync_full = 2 within 10s";

#[test]
#[ignore = "slow"]
fn a_replica_is_silent_during_its_flush_on_some_versions_and_settings() {
    let cases = [
        ("6.2", "", true),
        ("redis-7.2", "", true),
        ("redis-7.2", "replica-lazy-flush = true", false),
        ("redis-7.2", "repl-diskless-load = 'swapdb'", false),
        ("redis-8.2", "", false),
        ("valkey-8.1", "", false),
        ("valkey-8.1", "replica-lazy-flush = false", true),
        ("valkey-9.1", "replica-lazy-flush = false", true),
    ];
    for (version, config, is_silent) in cases {
        let steps = format!("{RESYNC}; wait until 7003 is fail within 25s");
        let result = outcome(&scenario(version, DATA, config, &steps));
        assert_eq!(result.is_ok(), is_silent, "{version} {config}: {result:?}");
    }
}

#[test]
#[ignore = "slow"]
fn the_flush_of_redis_8_lengthens_the_load() {
    for (config, reply) in [("", "LOADING"), ("replica-lazy-flush = true", "master_link_status:up")]
    {
        let steps = format!(
            "{RESYNC}; wait 30s; redis-cli -p 7003 ping; redis-cli -p 7003 info replication"
        );
        let transcript = assert_passes("redis-8.2", DATA, config, &steps);
        assert!(transcript.contains(reply), "{transcript}");
    }
}

#[test]
#[ignore = "slow"]
fn a_flush_that_outlasts_the_replication_timeout_keeps_the_link() {
    let config = "repl-timeout = 4\nrepl-ping-replica-period = 1";
    let steps = format!(
        "{RESYNC}; wait until 7003 master_link_status = up within 40s; wait 10s; \
         expect 7000 sync_full = 2"
    );
    assert_passes("redis-7.2", DATA, config, &steps);
}

#[test]
fn a_timeline_names_the_flush_as_the_cause_of_a_failover() {
    let text = scenario("redis-7.2", DATA, "", "after 1ms on 7000 flushall; wait 12s");
    let timeline = Project::with(&[("flush.toml", &text)]).sim("timeline flush.toml");
    timeline.assert(0, &["7000 spent 8 s blocked by a flush"]).assert_lacks("by a save");
}
