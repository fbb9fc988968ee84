//! Tests each hazard on output from real servers, and on the same cluster without the danger.

use sim_scenario::{Directive, Directives};

use super::safeguards::{assert_report, diagnosis, report};
use crate::support::project::{Finished, Project};
use crate::support::size::sample;

const MOVED: &str = include_str!("../../../data/diagnose/moved-intact.txt");
const EMPTY_MASTER: &str = include_str!("../../../data/diagnose/moved-empty-master.txt");
const AFTER_MEETS: &str = include_str!("../../../data/diagnose/after-the-meets.txt");
const SMALL_REPLICA: &str = include_str!("../../../data/diagnose/small-replica.txt");
const DEAD_HOST: &str = include_str!("../../../data/diagnose/host-may-return.txt");
const FAILOVER: &str = include_str!("../../../data/diagnose/plain-failover.txt");
const DEAD_SOURCE: &str = include_str!("../../../data/diagnose/source-crashed.txt");
const SWAP: &str = include_str!("../../../data/diagnose/replica-swap.txt");
const NEVER_CONNECTED: &str = include_str!("../../../data/diagnose/never-connected.txt");
const NOADDR: &str = include_str!("../../../data/diagnose/one-noaddr.txt");

#[test]
#[ignore = "slow"]
fn intact_nodes_are_reconnected_without_a_warning() {
    let expected =
        ["no slot is served", "Back up", "cluster meet", "14 -p 22500 cluster replicate"];
    let absent = ["Stop", "LOST", "takeover", "Take both again"];
    assert_report(&diagnosis(MOVED), &expected, &absent);

    assert_report(&diagnosis(&MOVED.replace("10.0.25.", "127.0.25.")), &expected, &absent);

    // A master drops expired keys when it loads them, and a replica does not.
    let expired =
        MOVED.replacen("keys=1005", "keys=900", 1).replace("1005,expires=0", "1005,expires=105");
    assert_report(&diagnosis(&expired), &expected, &absent);
}

#[test]
#[ignore = "slow"]
fn an_empty_master_is_replaced_before_the_first_meet() {
    let expected = [
        "has 1005 keys",
        "has 0 keys",
        "14 -p 22500 cluster failover takeover",
        "cluster meet",
        "11 -p 22500 cluster replicate",
    ];
    assert_report(&diagnosis(EMPTY_MASTER), &expected, &["Stop"]);
}

#[test]
fn a_master_that_is_behind_is_not_reconnected() {
    let reset = MOVED.replacen("master_repl_offset:30795", "master_repl_offset:0", 1);
    assert_report(&diagnosis(&reset), &["Stop if a master has restarted", "cluster meet"], &[]);

    let behind = reset.replacen("keys=1005", "keys=900", 1);
    // A restart from an AOF can reset both offsets.
    for input in sample(1, [behind.replace(":30795", ":0"), behind]) {
        assert_report(
            &diagnosis(&input),
            &["Stop here", "1005 keys", "900 keys"],
            &["cluster meet"],
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_replica_with_an_outdated_address_is_redirected() {
    let expected = ["15 -p 22520 cluster replicate", "16 -p 22520 cluster replicate"];
    assert_report(&diagnosis(AFTER_MEETS), &expected, &["Stop", "masterauth", "Take both again"]);
}

#[test]
#[ignore = "slow"]
fn a_replica_is_only_promoted_if_its_data_fits() {
    let expected = ["10.0.25.3:22524 uses", "`maxmemory` is 8388608"];
    assert_report(&diagnosis(SMALL_REPLICA), &expected, &["cluster failover"]);

    let roomy = SMALL_REPLICA.replace("8388608", "67108864");
    let full_cache = roomy.replace("67108864", "22500000");
    for twin in [roomy, full_cache] {
        assert_report(&diagnosis(&twin), &["cluster failover"], &["Stop"]);
    }

    let outage = DEAD_HOST.replace("maxmemory:0", "maxmemory:1000");
    assert_report(&diagnosis(&outage), &["`maxmemory` is 1000"], &["cluster failover"]);
}

#[test]
#[ignore = "slow"]
fn restarts_are_prevented_before_the_backup_and_the_inspection() {
    let expected = ["Prevent automatic restarts", "1. Slots", "Back up", "Choose", "takeover"];
    assert_report(&diagnosis(DEAD_HOST), &expected, &[]);
}

#[test]
fn a_completed_failover_gets_a_short_answer() {
    let text = report(&diagnosis(FAILOVER));
    assert!(text.starts_with("All slots are served. Restart 127.0.25.1:22510."), "{text}");
    assert!(text.split_whitespace().count() <= 165 && !text.contains("Stop"), "{text}");
    assert!(text.contains("if it hangs, each node's INFO"), "{text}");
}

#[test]
fn a_moved_replica_cannot_be_elected_until_it_has_synced() {
    let expected = [
        "26.3 -p 23001 bgsave",
        "26.1 -p 23001 bgsave",
        "26.3 -p 23001 config set cluster-replica-no-failover yes",
        "26.1 -p 23001 config set cluster-replica-no-failover yes",
        "cluster replicate",
        "once its INFO has `master_link_status:up`",
        "26.3 -p 23001 config set cluster-replica-no-failover no",
        "26.1 -p 23001 config set cluster-replica-no-failover no",
    ];
    assert_report(&diagnosis(SWAP), &expected, &[]);
}

#[test]
#[ignore = "slow"]
fn a_replica_whose_move_may_be_unfinished_is_not_chosen_for_its_key_count() {
    let held = NEVER_CONNECTED.replace("slave 08c2", "slave,nofailover 08c2");
    assert_report(&diagnosis(&held), &["Do not choose 10.0.26.4:23000 if it was just moved"], &[]);
}

#[test]
fn a_spare_replica_keeps_its_own_failover_setting() {
    let input = uneven_replicas("master");
    let expected = ["no-failover yes", "Use spare nodes", "no-failover no"];
    assert_report(&diagnosis(&input), &expected, &["Back up"]);

    let held = input.replacen(" slave ", " slave,nofailover ", 1);
    assert_report(&diagnosis(&held), &["0.0.4 -p 6379 cluster replicate"], &["no-failover"]);
}

#[test]
fn no_failover_is_awaited_from_a_replica_that_has_never_connected() {
    let expected = ["10.0.26.4:23000 will not be elected", "(1005 keys; link never up)", "force"];
    let absent = ["Wait for the failover", "normally elected", "not understood"];
    // Redis 6.2 reports the Unix time instead of -1.
    for age in sample(1, ["-1", "1798846318"]) {
        let input =
            NEVER_CONNECTED.replace("down_since_seconds:-1", &format!("down_since_seconds:{age}"));
        assert_report(&diagnosis(&input), &expected, &absent);
    }
}

#[test]
#[ignore = "slow"]
fn a_failover_is_awaited_if_the_age_of_the_link_allows_it() {
    let recent =
        diagnosis(&NEVER_CONNECTED.replace("down_since_seconds:-1", "down_since_seconds:3"));
    let mut unlimited = diagnosis(NEVER_CONNECTED);
    unlimited.set_directives(Directives(vec![
        Directive::new("cluster-node-timeout", "2000"),
        Directive::new("cluster-replica-validity-factor", "0"),
    ]));
    for twin in [recent, unlimited] {
        assert_report(&twin, &["Wait for the failover"], &["will not be elected"]);
    }
}

#[test]
fn a_warning_about_an_unknown_master_needs_a_failed_one_in_the_listing() {
    let warning = "*** WARNING: 10.0.26.1:23001 claims to be slave of unknown node ID \
                   04e40c21a8b3eb8b6834862bd7f17689d35314a4.";
    let input = diagnosis(&format!("{SWAP}{warning}\n"));
    assert_eq!(input.concerns(&input.problems()).len(), 1);
}

#[test]
fn every_master_without_a_replica_is_told_to_get_one() {
    let input = uneven_replicas("master");
    let masters: String = input.split_inclusive('\n').take(3).collect();
    let expected = ["Add a replica to each master", "Repeat this for each master", "add-node"];
    assert_report(&diagnosis(&masters), &expected, &["hangs"]);
}

#[test]
#[ignore = "slow"]
fn an_importer_learns_the_new_owner_before_its_keys_move() {
    let expected = [
        "CLUSTERDOWN from 10.0.25.2:22550",
        "cluster setslot 1 node d0dbc629",
        "migrate 10.0.25.4 22550",
        "--cluster fix",
    ];
    assert_report(&diagnosis(DEAD_SOURCE), &expected, &[]);
}

#[test]
#[ignore = "slow"]
fn one_noaddr_entry_needs_a_second_listing() {
    assert_report(&diagnosis(NOADDR), &["cluster nodes"], &["unavailable", "cluster failover"]);
    let confirmed = NOADDR.replace("master,noaddr", "master,fail,noaddr");
    assert_report(&diagnosis(&confirmed), &["unavailable", "cluster failover"], &[]);
}

#[test]
fn the_nodes_conf_of_a_replaced_master_is_only_checked_after_a_reshard() {
    let resharded = FAILOVER.replace("0-5460", "0-5460 16383").replace("-16383", "-16382");
    assert_report(&diagnosis(&resharded), &["has an importing mark", "Restart"], &[]);
}

#[test]
#[ignore = "slow"]
fn keys_in_another_database_keep_redis_cli_from_closing_a_slot() {
    let with_line =
        |line| diagnosis(&DEAD_SOURCE.replace("# Keyspace", &format!("# Keyspace\n{line}")));
    assert_report(&with_line("db1:keys=5"), &["has keys outside db0"], &["--cluster fix"]);
    assert_report(&with_line("db0_distrib_strings_sizes:1=5"), &["--cluster fix"], &["db0"]);
}

/// Returns a listing in which the first master has both replicas, and the last has `flags`.
fn uneven_replicas(flags: &str) -> String {
    let [first, second, third, replica, spare] = ["a", "b", "c", "d", "e"].map(|id| id.repeat(40));
    format!(
        "{first} 10.0.0.1:6379@16379 myself,master - 0 0 1 connected 0-5460\n\
         {second} 10.0.0.2:6379@16379 master - 0 0 2 connected 5461-10922\n\
         {third} 10.0.0.3:6379@16379 {flags} - 0 0 3 connected 10923-16383\n\
         {replica} 10.0.0.4:6379@16379 slave {first} 0 0 1 connected\n\
         {spare} 10.0.0.5:6379@16379 slave {first} 0 0 1 connected\n"
    )
}

#[test]
#[ignore = "slow"]
fn no_spare_replica_replaces_a_master_that_is_listed_without_one() {
    let with_third_replica = |flags| {
        let replica = format!("{} 10.0.0.6:6379@16379 slave {}", "f".repeat(40), "b".repeat(40));
        format!("{}{replica} 0 0 2 connected\n", uneven_replicas(flags))
    };
    let outage = diagnosis(&with_third_replica("master,fail"));
    assert_report(&outage, &["Start 10.0.0.3:6379"], &["no safe repair"]);

    let project = Project::with(&[("nodes.txt", &with_third_replica("master"))]);
    let text =
        Finished::of(project.command("whatif nodes.txt --runs 1").arg("kill 10.0.0.3:6379")).stdout;
    assert!(text.replace('\n', " ").contains("Redis does NOT recover"), "{text}");
}

#[test]
#[ignore = "slow"]
fn a_stopped_master_remains_a_choice_if_a_lone_node_claims_its_slots() {
    let input = format!(
        "{}$ redis-cli -h 10.0.0.9 cluster nodes\n\
         {} :6379@16379 myself,master - 0 0 0 connected 10923\n",
        uneven_replicas("master,fail"),
        "9".repeat(40)
    );
    let expected = ["10.0.0.3:6379 (down)", "Start ", "If you chose the lone node"];
    assert_report(&diagnosis(&input), &expected, &["no safe repair"]);
}

#[test]
#[ignore = "slow"]
fn a_repair_allows_for_min_replicas_to_write() {
    let with_minimum = |input: &str, count| {
        let mut diagnosis = diagnosis(input);
        diagnosis.set_directives(Directives(vec![
            Directive::new("cluster-node-timeout", "2000"),
            Directive::new("min-replicas-to-write", count),
        ]));
        diagnosis
    };
    let input = uneven_replicas("master");
    assert_report(&with_minimum(&input, "1"), &["Use spare nodes", "refuses writes until"], &[]);
    assert_report(&with_minimum(&input, "2"), &["Start an empty node"], &["Use spare nodes"]);

    let expected = ["set `min-replicas-to-write` to 0", "migrate 10.0.25.4"];
    assert_report(&with_minimum(DEAD_SOURCE, "1"), &expected, &[]);
}
