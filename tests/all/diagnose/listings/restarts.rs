//! Tests the advice for stopped nodes whose shard has a master, each danger beside a harmless twin.

use super::safeguards::{assert_report, diagnosis};
use crate::support::size::sample;

const EMPTY_SUCCESSOR: &str = include_str!("../../../data/diagnose/empty-successor.txt");
const EMPTY_MASTER: &str = include_str!("../../../data/diagnose/empty-master-stopped-replica.txt");
const IMPORTER_DIED: &str = include_str!("../../../data/diagnose/importer-died.txt");

/// Returns the cluster of `EMPTY_SUCCESSOR` after the promotion of a replica that had synced.
fn synced_successor(keys: u32) -> String {
    EMPTY_SUCCESSOR
        .replace("second_repl_offset:1\n", "second_repl_offset:500\n")
        .replace("keys=19,", &format!("keys={keys},"))
}

fn assert_withheld(input: &str, figures: &str) {
    let expected = ["Keep 10.0.26.", "Back up", "Do not restart", figures, "5000 copy keys"];
    assert_report(&diagnosis(input), &expected, &["Restart 10."]);
}

fn assert_plain_restart(input: &str) {
    let expected =
        ["Back up: copy the data directory of 10.0.26.1:23000", "Restart 10.0.26.1:23000"];
    assert_report(&diagnosis(input), &expected, &["Do not restart", "Stop if the data"]);
}

#[test]
fn a_master_whose_successor_was_empty_stays_stopped() {
    let expected = [
        "All slots are served. Keep 10.0.26.1:23000 stopped",
        "copy the data directory of 10.0.26.1:23000",
        "Do not restart 10.0.26.1:23000: 10.0.26.4:23000 has 19 keys in 5461 slots and was promoted \
         or restarted at offset 0, while 10.0.26.3:23000 has 1016 keys in 5461 slots",
        "redis-server --dir COPY",
        "migrate 10.0.26.4 23000 '' 0 5000 copy keys",
        "Keep 10.0.26.1:23000 stopped while",
        "gone for good",
    ];
    assert_report(&diagnosis(EMPTY_SUCCESSOR), &expected, &["Restart 10."]);
}

#[test]
#[ignore = "slow"]
fn either_sign_of_an_empty_successor_is_enough() {
    assert_withheld(&synced_successor(19), "has 19 keys in 5461 slots, while");

    let refilled = EMPTY_SUCCESSOR.replace("keys=19,", "keys=600,");
    assert_withheld(&refilled, "600 keys in 5461 slots and was promoted or restarted at offset 0.");
}

#[test]
fn keys_that_an_aof_has_restored_at_offset_zero_only_need_a_check() {
    let loaded = EMPTY_SUCCESSOR.replace("keys=19,", "keys=1005,");
    assert_report(&diagnosis(&loaded), &["Stop if the data", "Restart 10."], &["Do not restart"]);
    assert_withheld(&loaded.replace("aof_enabled:1", "aof_enabled:0"), "at offset 0");
}

#[test]
#[ignore = "slow"]
fn uneven_keys_do_not_prevent_a_restart() {
    assert_plain_restart(&synced_successor(150));
    // One other shard is crowded, or almost empty.
    assert_plain_restart(&synced_successor(1_000).replace("keys=1020,", "keys=900000,"));
    assert_plain_restart(&synced_successor(1_000).replace("keys=1020,", "keys=2,"));
}

#[test]
fn few_keys_in_few_slots_do_not_prevent_a_restart() {
    let input = synced_successor(19).replace(" 0-5460", " 0-199").replace(" 5461-", " 200-");
    assert_plain_restart(&input);
}

#[test]
#[ignore = "slow"]
fn the_replica_of_an_empty_master_stays_stopped() {
    let expected = [
        "All slots are served. Keep 10.0.26.4:23000 stopped",
        "copy the data directory of 10.0.26.4:23000",
        "10.0.26.1:23000 has 0 keys in 5461 slots, while 10.0.26.3:23000 has 991 keys",
        "valkey-server --dir COPY",
        "migrate 10.0.26.1 23000",
    ];
    assert_report(&diagnosis(EMPTY_MASTER), &expected, &["Restart 10."]);

    // In a cluster with so few keys, a shard can be empty by chance.
    let tiny = EMPTY_MASTER.replace("keys=991,", "keys=3,").replace("keys=1004,", "keys=4,");
    assert_report(&diagnosis(&tiny), &["Stop if the data", "Restart 10."], &["Do not restart"]);
}

#[test]
#[ignore = "slow"]
fn a_stopped_replica_is_backed_up_whatever_its_master_reports() {
    let backup = "Back up: copy the data directory of 10.0.26.4:23000";
    let restart = "Restart 10.0.26.4:23000";
    let restarted =
        EMPTY_MASTER.replacen("# Keyspace\n", "# Keyspace\ndb0:keys=1005,expires=0\n", 1);
    let with_uptimes = |master: u32, others: u32| {
        restarted
            .replace("uptime_in_seconds:20", &format!("uptime_in_seconds:{others}"))
            .replace("uptime_in_seconds:13", &format!("uptime_in_seconds:{master}"))
    };
    // The replica was last seen 11 s ago.
    let unbroken = with_uptimes(3_600, 86_400);
    for input in sample(1, [&unbroken, &with_uptimes(60, 60)]) {
        assert_report(&diagnosis(input), &[backup, restart], &["Stop"]);
    }

    let promoted = unbroken.replacen("second_repl_offset:-1", "second_repl_offset:4711", 1);
    for input in sample(1, [with_uptimes(13, 13), with_uptimes(60, 86_400), promoted]) {
        let expected = [backup, "Stop if the data of 10.0.26.4:23000", "info keyspace", restart];
        assert_report(&diagnosis(&input), &expected, &["Do not restart"]);
    }
}

#[test]
fn without_info_one_command_shows_whether_a_replica_needs_a_closer_look() {
    let listing: String = EMPTY_MASTER.split_inclusive('\n').take(7).collect();
    let expected = ["Back up", "Stop if the master", "-h 10.0.26.1 -p 23000 info", "Restart 10."];
    assert_report(&diagnosis(&listing), &expected, &["Stop if the data"]);
}

#[test]
#[ignore = "slow"]
fn the_opening_does_not_advise_a_restart_that_a_check_can_forbid() {
    let mut input = diagnosis(IMPORTER_DIED);
    input.set_version("valkey-9.0");
    let expected = ["depends on a check", "1. ", "has an importing mark", "Restart 127.0.0.1:7001"];
    assert_report(&input, &expected, &["then restart"]);
}
