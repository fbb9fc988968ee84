//! The size and the write rate of `[data]` move with the slots, and the size counts towards
//! `maxmemory`.

use crate::scenario::data::{assert_passes, outcome, scenario};

/// Moves 1,000 of the 5,461 slots of 7000, which is 1 GB and 10 kB/s.
const DATA: &str = "size = '5461mb', writes = '54610'";
const RESHARD: &str = "redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from {7000.id} \
                       --cluster-to {7001.id} --cluster-slots 1000 --cluster-yes";
const MEGABYTE: u64 = 1 << 20;

/// Returns the steps that compare the `used_memory` of nodes with a size, plus the server's own.
fn expect_megabytes(ports: &[u16], size: u64) -> String {
    let least = size * MEGABYTE;
    let most = least + 3 * MEGABYTE;
    let checks = ports.iter().map(|port| {
        format!("expect {port} used_memory > {least}; expect {port} used_memory < {most}")
    });
    Vec::from_iter(checks).join("; ")
}

#[test]
fn the_size_moves_to_the_target_and_its_replica() {
    let sizes = [expect_megabytes(&[7000, 7003], 4_461), expect_megabytes(&[7001, 7004], 6_461)];
    let checks = format!("wait 2s; {}", sizes.join("; "));

    // The last two migrate atomically.
    assert_passes("redis-7.4", DATA, "", &format!("{RESHARD}; {checks}"));
    assert_passes("redis-8.10", DATA, "", &format!("{RESHARD}; {checks}"));
    let job = "on 7000 cluster migrateslots slotsrange 0 999 node {7001.id}";
    assert_passes("valkey-9.1", DATA, "", &format!("{job}; {checks}"));
}

#[test]
fn a_source_that_has_lost_its_data_moves_none() {
    let steps = format!("on 7000 flushall; {RESHARD}; {}", expect_megabytes(&[7001], 5_461));
    assert_passes("redis-7.4", DATA, "", &steps);
}

#[test]
fn the_write_rate_follows_the_slots() {
    let job = "on 7000 cluster migrateslots slotsrange 0 3999 node {7001.id}";
    // Ten seconds of 14.6, 94.6 and 54.6 kB/s, after a little of the former rates.
    let steps = format!(
        "{job}; wait 10s; expect 7000 master_repl_offset < 200000; \
         expect 7002 master_repl_offset < 560000; expect 7002 master_repl_offset > 480000; \
         expect 7001 master_repl_offset > 850000"
    );
    assert_passes("valkey-9.1", "writes = '54610'", "", &steps);
}

#[test]
fn a_migration_stops_when_the_target_is_full() {
    let steps = format!("{RESHARD}; expect output contains 'OOM command not allowed'");
    let run = |limit: &str| {
        let config = format!("maxmemory = '{limit}'");
        outcome(&scenario("redis-7.4", DATA, &config, &steps))
    };
    let transcript = run("6000mb").unwrap();
    assert!(
        transcript.contains("Moving slot 537 from 127")
            && !transcript.contains("slot 538 from 127")
    );
    assert!(run("6500mb").is_err());
}

#[test]
fn an_atomic_migration_into_a_full_target_fails_on_valkey_and_overfills_redis() {
    let config = "maxmemory = '6000mb'";
    let job = "on 7000 cluster migrateslots slotsrange 0 999 node {7001.id}; wait 2s";
    let unchanged = expect_megabytes(&[7000, 7001, 7003, 7004], 5_461);
    assert_passes("valkey-9.1", DATA, config, &format!("{job}; {unchanged}"));

    let write = "redis-cli -p 7001 set c 1; expect output contains OOM";
    assert_passes("redis-8.10", DATA, config, &format!("{RESHARD}; {write}"));
}

#[test]
fn a_slot_with_data_cannot_be_given_away() {
    let give = "redis-cli -p 7000 cluster setslot 7 node {7001.id}";
    assert_passes("redis-7.4", DATA, "", &format!("{give}; expect output contains 'still hold'"));
    assert_passes("redis-7.4", "writes = 0", "", &format!("{give}; expect output contains OK"));
}

#[test]
fn the_size_behind_a_loading_time_does_not_count_towards_maxmemory() {
    let steps = "delete pod 7003 loading 10s; redis-cli -p 7000 set b 1; expect output contains OK";
    assert_passes("redis-7.4", "writes = 0", "maxmemory = '100mb'", steps);
}
