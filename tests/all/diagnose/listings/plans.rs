//! Tests the order of a plan, and the input that gets none.

use serde_json::Value;

use super::safeguards::{assert_report, diagnosis, report};
use crate::support::project::Project;

const UNSYNCED: &str = include_str!("../../../data/diagnose/unsynced-replicas.txt");
const TWO_DEAD: &str = include_str!("../../../data/diagnose/two-dead-masters.txt");
const SAVED: &str = include_str!("../../../data/diagnose/saved-tables.txt");
const PAIRS: &str = include_str!("../../../data/diagnose/shards-on-one-host-each.txt");

/// Returns the first command and its six entries.
fn bare(text: &str) -> String {
    text.split_inclusive('\n').take(7).collect()
}

fn without(text: &str, patterns: &[&str]) -> String {
    let lines = text.split_inclusive('\n');
    lines.filter(|line| patterns.iter().all(|pattern| !line.contains(pattern))).collect()
}

#[test]
#[ignore = "slow"]
fn a_manual_failover_needs_evidence_or_a_check_of_the_link() {
    let failover = "26113 cluster failover";
    assert_report(
        &diagnosis(UNSYNCED),
        &["Do not promote it", "advice on 2"],
        &["cluster failover"],
    );

    let checks = ["--cluster check", "`master_link_status:up`", "26113 info replication", failover];
    assert_report(&diagnosis(&bare(UNSYNCED)), &checks, &[]);

    let synced = UNSYNCED.replace("master_link_status:down", "master_link_status:up");
    assert_report(&diagnosis(&synced), &[failover], &["Stop"]);
}

#[test]
#[ignore = "slow"]
fn every_shard_is_protected_before_the_first_is_repaired() {
    let phases = [
        "26323 bgsave",
        "26324 bgsave",
        "127.0.0.12:26323 (100 keys; link down for 37 s)",
        "127.0.0.13:26324 (1004 keys; link down for 21 s)",
        "26323 config set cluster-replica-no-failover yes",
        "26324 config set cluster-replica-no-failover yes",
        "127.0.0.11:26320, 127.0.0.11:26321",
        "26323 cluster failover takeover",
        "26324 cluster failover takeover",
        "no longer flags its master",
        "26323 config set cluster-replica-no-failover no",
    ];
    assert_report(&diagnosis(TWO_DEAD), &phases, &["26323 info", "persistence"]);
}

#[test]
#[ignore = "slow"]
fn the_order_of_the_lines_does_not_matter() {
    for listing in [bare(TWO_DEAD).replace("fail?", "fail"), bare(UNSYNCED), PAIRS.to_owned()] {
        let expected = report(&diagnosis(&listing));

        let mut lines: Vec<&str> = listing.lines().collect();
        for shift in 0..6 {
            lines[1..].reverse();
            lines[1..].rotate_left(shift);
            assert_eq!(report(&diagnosis(&(lines.join("\n") + "\n"))), expected);
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_failed_connection_confirms_a_suspicion() {
    let mut input = bare(TWO_DEAD);
    assert_report(&diagnosis(&input), &["cluster nodes"], &["takeover"]);

    for port in [26_320, 26_321] {
        input += &format!(
            "$ redis-cli -h 127.0.0.11 -p {port} cluster nodes\n\
             Could not connect to Redis at 127.0.0.11:{port}: Connection refused\n"
        );
    }
    assert_report(&diagnosis(&input), &["no quorum", "takeover"], &[]);
}

#[test]
#[ignore = "slow"]
fn replicas_that_may_migrate_to_a_promoted_master_are_checked_first() {
    let sibling = format!(
        "{} 127.0.0.14:26326@26826 slave 0c586fc18c291c469e154b4b9e2ca734a22a2d81 0 1 3 connected\n",
        "1".repeat(40)
    );
    let listing = bare(TWO_DEAD).replace("fail?", "fail");
    assert_report(&diagnosis(&listing), &["takeover"], &["26325 info"]);
    let expected = ["26325 info", "26326 info", "only if you chose it", "takeover"];
    assert_report(&diagnosis(&(listing + &sibling)), &expected, &[]);
}

#[test]
#[ignore = "slow"]
fn slots_are_only_given_up_after_a_check_for_moved_keys() {
    let listing = without(PAIRS, &["26315"]).replace("26812 master", "26812 master,fail");
    let expected = ["--cluster check", "cluster addslots", "cluster bumpepoch"];
    assert_report(&diagnosis(&listing), &expected, &["countkeysinslot", "Choose"]);

    let source = &listing.lines().find(|line| line.contains("fail")).unwrap()[..40];
    let importing = listing.replace("0-5460", &format!("0-5460 [11000-<-{source}]"));
    assert_report(&diagnosis(&importing), &["countkeysinslot 11000", "cluster addslots"], &[]);
}

#[test]
fn one_rotation_separates_all_masters_from_their_replicas() {
    let expected = [
        "26313 cluster replicate",
        "26314 cluster replicate",
        "26315 cluster replicate",
        "also fix 2 and 3",
    ];
    assert_report(&diagnosis(PAIRS), &expected, &["no tested fix", "dbsize"]);
}

#[test]
fn saved_tables_are_neither_compared_nor_repaired() {
    assert_report(&diagnosis(SAVED), &["cluster nodes"], &["is missing", "meet", "replicate"]);
}

#[test]
fn an_excerpt_gets_a_request_instead_of_a_repair() {
    let excerpt = without(&bare(TWO_DEAD), &["7223e058", "8beadbd9"]);
    let repairs = ["addslots", "--cluster"];
    assert_report(&diagnosis(&excerpt), &["may be an excerpt", "26322 cluster info"], &repairs);

    let contradicted =
        excerpt + "cluster_state:ok\ncluster_slots_assigned:16384\ncluster_known_nodes:6\n";
    assert_report(&diagnosis(&contradicted), &["full output of CLUSTER NODES"], &repairs);
}

#[test]
fn a_managed_service_gets_no_commands() {
    let mut listing = without(PAIRS, &["redis-cli", "slave"]);
    for host in 11..=13 {
        let name = format!("cache-00{host}-001.abc123.0001.use1.cache.amazonaws.com");
        listing = listing.replace(&format!("127.0.0.{host}"), &name);
    }
    assert_report(&diagnosis(&listing), &["no replicas", "ElastiCache"], &["redis-cli", "Fix for"]);
}

#[test]
fn an_error_reply_in_json_form_is_a_concern() {
    let input = format!("{SAVED}$ redis-cli --json get a\nerror:\"ERR unknown\"\n");
    assert_report(&diagnosis(&input), &["ERR unknown"], &[]);
}

#[test]
fn json_has_a_format_version() {
    let run = Project::with(&[("nodes.txt", SAVED)]).sim("diagnose nodes.txt --format json");
    assert_eq!(serde_json::from_str::<Value>(&run.stdout).unwrap()["v"], 1);
}
