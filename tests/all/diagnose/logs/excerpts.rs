//! Short excerpts, as people paste them, get a true explanation and a next step.

use serde_json::{Value, json};

use crate::diagnose::logs::accounting::{ID, READY, START, log, problems, report};
use crate::support::size::sample;

const OTHER: &str = "0b5c1d7e9a3f4c6d8e2b1a0f9e8d7c6b5a493827";
const NEW_ID: &str = "M * No cluster configuration found, I'm <id>";
const OK: &str = "M * Cluster state changed: ok";
const EPOCH: &str = "M * configEpoch set to 2 via CLUSTER SET-CONFIG-EPOCH";
const SETUP: &str = "redis-cluster 08:00:00.00 INFO  ==> ** Starting Redis setup **";
const CRASH: &str = "M # Redis 7.4.0 crashed by signal: 11, si_code: 1";
const FAIL: &str = "M * Marking node <id> as failing (quorum reached).";

fn diagnose(lines: &[&str]) -> Value {
    report(&log(lines).replace("<other>", OTHER), 1)
}

#[test]
fn a_crash_is_only_a_masters_after_the_startup() {
    let loading = "M * Node configuration loaded, I'm <id>";
    let cases: [(&[&str], Value); 3] = [
        (&[CRASH], Value::Null),
        (&[loading, CRASH], Value::Null),
        (&[READY, OK, CRASH], json!("master")),
    ];
    for (lines, role) in cases {
        let incident = &diagnose(lines)["incidents"][0];
        assert_eq!(incident["cause"], "crashed");
        assert_eq!(incident["role"], role, "{lines:?}");
    }
}

#[test]
fn a_stack_trace_names_the_functions_of_the_reporting_thread() {
    let found = diagnose(&[
        CRASH,
        "------ STACK TRACE ------",
        "8 bio_aof",
        "redis-server(bioProcessBackgroundJobs+0x1)[0x10]",
        "1 redis-server *",
        "redis-server(sigsegvHandler+0x1)[0x20]",
        "/lib/libc.so.6(+0x1)[0x30]",
        "redis-server(clusterLoadConfig+0x1)[0x40]",
        "redis-server(main+0x1)[0x50]",
    ]);
    let trace = &found["log_stack_traces"][0];
    assert_eq!(trace["functions"], json!(["clusterLoadConfig", "main"]));
    assert!(trace["text"].as_str().unwrap().contains("nodes.conf"));
}

#[test]
fn a_vote_and_a_return_without_slots_show_a_promotion() {
    let vote = "M * Failover auth granted to <other> for epoch 7";
    let cases = [
        (vote, "master without slots is reachable again.", "promoted"),
        (vote, "replica is reachable again.", "promoted"),
        (vote, "is reachable again and nobody is serving its slots after some time.", "unknown"),
        (vote, "is reach", "unknown"),
        ("", "replica is reachable again.", "unknown"),
    ];
    for (vote, reason, outcome) in sample(2, cases) {
        let clear = format!("M * Clear FAIL state for node <id>: {reason}");
        assert_eq!(diagnose(&[FAIL, vote, &clear])["incidents"][0]["outcome"], outcome, "{reason}");
    }
}

#[test]
fn a_link_only_counts_as_open_without_reconnects_or_omitted_lines() {
    let saved = "S * Background saving terminated with success";
    let flag = FAIL.replace("M *", "S *");
    let cases = [
        ("", json!(["stalled", "cut-off", "crashed"])),
        ("S * Connecting to MASTER 10.0.0.1:6379", Value::Null),
        ("...", Value::Null),
    ];
    for (line, causes) in cases {
        let found =
            diagnose(&[saved, line, &flag, "S # Failover election won: I'm the new master."]);
        assert_eq!(found["incidents"][0]["possible_causes"], causes, "{line}");
    }
}

#[test]
fn repeated_and_joint_failures_are_pointed_out() {
    let clear = "M * Clear FAIL state for node <id>: replica is reachable again.";
    let repeated = diagnose(&[FAIL, clear, FAIL])["log_next_steps"].to_string();
    assert!(repeated.contains("FAIL 2 times") && !repeated.contains("common cause"));
    let joint = diagnose(&[FAIL, &FAIL.replace("<id>", OTHER)])["log_next_steps"].to_string();
    assert!(joint.contains("2 nodes were flagged") && !joint.contains("recurring"));
}

#[test]
fn the_own_id_is_compared_with_the_listing() {
    for (listed, is_reported) in [(OTHER, true), (ID, false)] {
        let entry = format!("{listed} 10.0.0.1:6379@16379 myself,master - 0 0 1 connected 0-16383");
        let found =
            diagnose(&[START, NEW_ID, READY, &entry, "vars currentEpoch 1 lastVoteEpoch 0"]);
        assert_eq!(problems(&found).contains(&"unlisted-id"), is_reported);
    }
}

#[test]
fn the_reason_in_a_line_selects_the_advice() {
    let cases = [
        ("M # Can't open the append-only file: Permission denied", "fsGroup"),
        ("C # Write error saving DB on disk: No space left on device", "volume is full"),
        ("C # Failed opening the RDB file x (in server root dir /var/spool/cron)", "attack"),
        ("S # Error condition on socket for SYNC: No route to host", "CLUSTER MEET"),
        (
            "M # Error accepting a client connection: SSL routines::wrong version number",
            "plain text",
        ),
    ];
    for (line, expected) in cases {
        let text = diagnose(&[line])["log_messages"][0]["text"].to_string();
        for (_, advice) in cases {
            assert_eq!(text.contains(advice), advice == expected, "{text}");
        }
    }
}

#[test]
fn excerpts_are_explained_without_leftovers() {
    let cases: [(&[&str], &[&str]); 10] = [
        (&["ACL_MODE is not true, skipping ACL file modification", START], &["not-ready"]),
        (&["S \\* Connecting to MASTER 10.0.0.1:6379"], &["sync-unfinished"]),
        (
            &["Reading the configuration file, at line 2", ">>> 'port x'", "not an integer"],
            &["bad-config"],
        ),
        (
            &[
                "M # Can't handle RDB format version 11",
                "M # Error reading the RDB base file a, AOF loading aborted",
            ],
            &["rdb-version", "load-failed"],
        ),
        (&[NEW_ID, READY, EPOCH], &["creation-unfinished"]),
        (&[SETUP], &["setup-unfinished"]),
        (&[SETUP, START], &["not-ready"]),
        (&[NEW_ID, READY, EPOCH, "M * Replica a:1 asks for synchronization"], &["not-serving"]),
        (&[OK, "-----", START, NEW_ID, READY], &["lost-id", "unclean-restart", "not-joined"]),
        (
            &[
                READY,
                "S * Connection with master lost.",
                "S * Trying a partial resynchronization (request <id>:900).",
                "S * Full resync from master: <other>:0",
            ],
            &["master-link-lost", "history-restarted", "sync-unfinished"],
        ),
    ];
    for (lines, kinds) in sample(2, cases) {
        let found = diagnose(lines);
        assert_eq!(problems(&found), kinds);
        assert_eq!(found["incidents"], json!([]), "{kinds:?}");
        assert_eq!(found["log_lines_not_understood"]["count"], 0, "{kinds:?}");
    }
}

#[test]
fn a_wait_during_the_creation_only_counts_until_it_ends() {
    let planned = format!("M: {ID} 10.0.0.1:6379");
    let lines = [
        "Node cache-1 not ready, waiting for all the nodes to be ready...",
        ">>> Performing hash slots allocation on 3 nodes...",
        &planned,
        "   slots:[0-16383] (16384 slots) master",
        ">>> Nodes configuration updated",
        "Waiting for the cluster to join",
        OK,
        EPOCH,
        "Cluster correctly created",
    ];
    assert_eq!(problems(&diagnose(&lines[..1])), ["peer-not-ready"]);
    let stuck = diagnose(&[&lines[..6], &["M * Ready to accept connections"]].concat());
    assert_eq!(problems(&stuck), ["join-pending"]);
    assert_eq!(stuck["nodes"], Value::Null);
    assert_eq!(report(&log(&lines), 0)["logs_all_clear"], true);
}

#[test]
fn messages_with_a_common_start_keep_their_own_meanings() {
    let cases: [(&str, &[&str]); 6] = [
        ("M . Freeing cluster link for node: <id>:outbound", &[]),
        (
            "M # Freeing cluster link(to node <id>) due to exceeding send buffer memory limit.",
            &["bus-buffer"],
        ),
        ("M . I/O error reading from node link: Connection refused", &["bus-unreachable"]),
        ("M . I/O error reading from node link: connection closed", &["bus-closed"]),
        ("S # Failed trying to load the MASTER synchronization DB from disk", &["sync-load"]),
        ("S # Failed trying to sync the temp DB to disk", &["sync-storage"]),
    ];
    for (line, topics) in sample(3, cases) {
        let found = report(&log(&[line]), i32::from(!topics.is_empty()));
        assert_eq!(problems(&found), topics, "{line}");
    }
}

#[test]
fn shutdowns_during_a_load_are_no_part_of_the_crash_before_them() {
    let log = include_str!("../../../data/logs/probe_loop.log");
    let advice = "The signal arrived while data was loading";
    assert!(report(log, 1).to_string().contains(advice));

    let (crash, _) = log.split_once("1:signal-handler").unwrap();
    assert!(!report(crash, 1).to_string().contains(advice));
}
