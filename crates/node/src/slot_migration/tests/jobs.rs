//! Tests for Valkey migration jobs. The expected logs and replies were recorded from Valkey 9.1.2.

use super::{KEYS, cluster, keys_at, listed, slow_down};
use crate::lab::{Lab, id};
use sim_core::Reply;

fn migrate_slot(lab: &mut Lab) -> Reply {
    lab.ask(0, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3300 NODE {}", id(1)))
}

/// Returns a cluster in the middle of a slow snapshot transfer.
fn slow() -> Lab {
    let mut lab = cluster("valkey-9.1");
    slow_down(&mut lab);
    assert_eq!(migrate_slot(&mut lab), Reply::ok());
    lab.run(300);
    assert_eq!(states(&mut lab, 0), ["snapshotting"]);
    assert_eq!(states(&mut lab, 1), ["receiving-snapshot"]);
    assert_eq!(states(&mut lab, 4), ["occurring-on-primary"]);
    lab
}

fn fields(lab: &mut Lab, node: usize, name: &str) -> Vec<String> {
    listed(lab, node, "CLUSTER GETSLOTMIGRATIONS", name)
}

fn states(lab: &mut Lab, node: usize) -> Vec<String> {
    fields(lab, node, "state")
}

/// Returns a node's log lines about the job, with the job description elided.
fn logged(lab: &Lab, node: usize) -> Vec<String> {
    let own = lab.lines.iter().filter(|line| line.node == node);
    let about = own.filter(|line| {
        ["lot migration", "lot import", "SLOT", "Slot mig", "configEpoch set"]
            .iter()
            .any(|word| line.text.contains(word))
    });
    let brief = |text: &str| match (text.find('{'), text.find('}')) {
        (Some(from), Some(to)) => format!("{}…{}", &text[..from], &text[to + 1..]),
        _ => text.to_owned(),
    };
    about.map(|line| brief(&line.text)).collect()
}

#[test]
fn job_moves_slot_with_its_keys() {
    let mut lab = cluster("valkey-9.1");
    assert_eq!(migrate_slot(&mut lab), Reply::ok());
    lab.run(1_000);
    assert_eq!(keys_at(&mut lab, [0, 3, 1, 4]), [0, 0, KEYS, KEYS]);
    for node in [0, 1, 4] {
        assert_eq!(states(&mut lab, node), ["success"], "{node}");
    }
    assert_eq!(fields(&mut lab, 0, "operation"), ["EXPORT"]);
    assert_eq!(
        logged(&lab, 1),
        [
            "New slot import job created: ….",
            "Slot migration … state transition: waiting-for-ack -> receiving-snapshot",
            "Slot migration … successfully received slot snapshot. Beginning incremental stream...",
            "Slot migration … state transition: receiving-snapshot -> waiting-for-paused",
            "Slot migration … state transition: waiting-for-paused -> failover-requested",
            "Slot migration … state transition: failover-requested -> failover-granted",
            "New configEpoch set to 4",
            "Slot migration … completed successfully. This node is now the owner of the slots",
            "Slot migration … state transition: failover-granted -> success",
            "Slot migration … finished. State: success, Message: ",
        ]
    );
    let mut source = logged(&lab, 0);
    // Ignore the lines that depend on the child's PID and on when it is reaped.
    source.retain(|line| !line.contains("child") && !line.contains("transfer terminated"));
    assert_eq!(
        source[1..],
        [
            "Connecting slot migration … (ip: 10.0.0.2, port 7000)",
            "Slot migration … connection established.",
            "Slot migration … state transition: connecting -> sending-establish-command",
            "Slot migration … state transition: sending-establish-command -> \
             reading-establish-response",
            "Slot migration … state transition: reading-establish-response -> waiting-to-snapshot",
            "Beginning snapshot of slot migration ….",
            "Slot migration … state transition: waiting-to-snapshot -> snapshotting",
            "Fork CoW for Slot migration: current 0 MB, peak 0 MB, average 0 MB",
            "Slot migration … state transition: snapshotting -> replicating",
            "Slot migration … snapshot finished, starting streaming.",
            "Pausing writes (remaining_repl_size is 0) to allow slot migration … to finalize failover.",
            "Slot migration … state transition: replicating -> failover-paused",
            "Slot migration … state transition: failover-paused -> failover-granted",
            "Slot migration … connection lost",
            "Slot migration … slots are now owned by target node.",
            "Slot migration … state transition: failover-granted -> success",
            "Slot migration … finished. State: success, Message: ",
        ]
    );
}

#[test]
fn writes_during_a_job_are_not_lost() {
    let mut lab = slow();
    for words in ["SET {b}1 new", "DEL {b}2", "SADD {b}set a b"] {
        assert!(lab.ask(0, words).error().is_none(), "{words}");
    }
    for node in [1, 4] {
        assert_eq!(
            lab.ask(node, "DBSIZE"),
            Reply::Int(0),
            "importing keys should be hidden from clients"
        );
        assert_eq!(lab.ask(node, "KEYS *"), Reply::Array(Vec::new()));
    }
    lab.run(1_500);
    assert_eq!(keys_at(&mut lab, [0, 3, 1, 4]), [0, 0, KEYS, KEYS]);
    assert_eq!(lab.ask(1, "GET {b}1"), Reply::bulk("new"));
    assert_eq!(lab.ask(1, "GET {b}2"), Reply::Nil);
    assert_eq!(lab.ask(1, "SCARD {b}set"), Reply::Int(2));
}

#[test]
fn job_is_not_retried_if_target_dies() {
    let mut lab = slow();
    lab.kill(1);
    lab.run(8_000);
    assert_eq!(states(&mut lab, 0), ["failed"]);
    assert!(fields(&mut lab, 0, "message")[0].starts_with("Connection lost to target."));
    assert_eq!(keys_at(&mut lab, [0, 3, 4, 4]), [KEYS, KEYS, 0, 0]);
    assert_eq!(states(&mut lab, 4), ["failed"], "the promoted replica should fail the job");
}

#[test]
fn promoted_replica_keeps_slot_if_source_dies() {
    let mut lab = slow();
    lab.kill(0);
    lab.run(12_000);
    assert_eq!(states(&mut lab, 1), ["failed"]);
    assert!(fields(&mut lab, 1, "message")[0].starts_with("Connection lost to source."));
    assert_eq!(keys_at(&mut lab, [3, 3, 1, 4]), [KEYS, KEYS, 0, 0]);
}

#[test]
fn a_manual_failover_of_the_source_ends_a_job() {
    let mut lab = slow();
    lab.ask(3, "CLUSTER FAILOVER");
    lab.run(500);
    assert_eq!(fields(&mut lab, 0, "message"), ["Slots are no longer owned by myself"]);
    assert_eq!(fields(&mut lab, 1, "message"), ["Slots are no longer owned by source node"]);
    assert_eq!(
        (states(&mut lab, 0), states(&mut lab, 1)),
        (vec!["failed".into()], vec!["failed".into()])
    );
    assert_eq!(keys_at(&mut lab, [0, 3, 1, 4]), [KEYS, KEYS, 0, 0]);
}

#[test]
fn a_job_that_is_cancelled_leaves_nothing_behind() {
    let mut lab = slow();
    assert_eq!(lab.ask(0, "CLUSTER CANCELSLOTMIGRATIONS"), Reply::ok());
    lab.run(500);
    assert_eq!(
        (states(&mut lab, 0), states(&mut lab, 1)),
        (vec!["cancelled".into()], vec!["failed".into()])
    );
    assert_eq!(keys_at(&mut lab, [0, 3, 1, 4]), [KEYS, KEYS, 0, 0]);
    let none = lab.ask(0, "CLUSTER CANCELSLOTMIGRATIONS");
    assert_eq!(none.error(), Some("ERR No migrations ongoing"));
}

#[test]
fn invalid_migrateslots_is_rejected() {
    let mut lab = cluster("valkey-9.1");
    let (me, other, third) = (id(0), id(1), id(2));
    for (words, error) in [
        ("slotsrange 1 2".to_owned(), "ERR syntax error"),
        ("slotsrange 1 2 node abc".to_owned(), "ERR Invalid node name: abc"),
        (format!("slotsrange 1 2 node {me}"), "ERR Target node can not be this node."),
        (format!("slotsrange 12000 12001 node {other}"), "ERR Slots are not served by this node."),
        (
            format!("slotsrange 5 3 node {other}"),
            "ERR Start slot number 5 is greater than end slot number 3.",
        ),
        (format!("slotsrange 5 node {other}"), "ERR Invalid or out of range slot"),
        (
            format!("slotsrange 5 6 6 7 node {other}"),
            "ERR Slot range 6-7 overlaps with previous range 5-6.",
        ),
        (format!("slotsrange node {other}"), "ERR No slot ranges specified"),
        (format!("slotsrange 0 12000 node {other}"), "ERR Requested slots span multiple shards"),
        (
            format!("slotsrange 7 7 node {other} slotsrange 7 8 node {third}"),
            "ERR Slot ranges in migrations overlap",
        ),
    ] {
        let reply = lab.ask(0, &format!("CLUSTER MIGRATESLOTS {words}"));
        assert_eq!(reply.error(), Some(error), "{words}");
    }
    let refused = lab.ask(3, &format!("CLUSTER MIGRATESLOTS slotsrange 1 2 node {other}"));
    let masters_only = "ERR Slot migration can only be used on primary nodes.";
    assert_eq!(refused.error(), Some(masters_only));
}
