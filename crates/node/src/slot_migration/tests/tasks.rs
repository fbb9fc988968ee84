//! Tests for Redis migration tasks. The expected logs and replies were recorded from Redis 8.10.2.

use super::{KEYS, cluster, keys_at, listed, slow_down};
use crate::lab::{Lab, id};
use sim_core::Reply;

const IMPORT: &str = "CLUSTER MIGRATION IMPORT 3300 3300";

/// Returns a cluster in the middle of a slow snapshot transfer.
fn slow() -> Lab {
    let mut lab = cluster("redis-8.10");
    slow_down(&mut lab);
    lab.ask(1, IMPORT);
    lab.run(300);
    assert_eq!(states(&mut lab, 0), ["send-bulk-and-stream"]);
    assert_eq!(states(&mut lab, 1), ["accumulate-buffer"]);
    lab
}

/// Returns the value of the field `name` for each task on a node.
fn fields(lab: &mut Lab, node: usize, name: &str) -> Vec<String> {
    listed(lab, node, "CLUSTER MIGRATION STATUS ALL", name)
}

fn states(lab: &mut Lab, node: usize) -> Vec<String> {
    fields(lab, node, "state")
}

/// Returns a node's log lines about the migration, with the task ID masked.
fn logged(lab: &Lab, node: usize, task: &str) -> Vec<String> {
    let own = lab.lines.iter().filter(|line| line.node == node);
    let words =
        ["task", "ource", "BGSAVE", "RDB", "stream", "STREAM", "offset", "trim", "configEpoch set"];
    let about = own.filter(|line| words.iter().any(|word| line.text.contains(word)));
    about.map(|line| line.text.replace(task, "ID")).collect()
}

#[test]
fn an_import_gets_a_slot_with_all_its_keys() {
    let mut lab = cluster("redis-8.10");
    let task = lab.ask(1, IMPORT).text().expect("the reply should be a task ID").to_owned();
    lab.run(500);
    assert_eq!(keys_at(&mut lab, [0, 3, 1, 4]), [0, 0, KEYS, KEYS]);
    let reply = lab.ask(0, "GET {b}1");
    assert_eq!(reply.error(), Some("MOVED 3300 10.0.0.2:7000"));
    for (node, operation) in [(0, "migrate"), (1, "import")] {
        assert_eq!(states(&mut lab, node), ["completed"]);
        assert_eq!(fields(&mut lab, node, "operation"), [operation]);
        assert_eq!(fields(&mut lab, node, "slots"), ["3300-3300"]);
    }
    let (source, destination) = (id(0), id(1));
    let created = format!("created: src={source}, dest={destination}, slots=3300-3300");
    assert_eq!(
        logged(&lab, 1, &task),
        [
            &format!("Import task ID {created}"),
            "Import task ID started for slots: 3300-3300, source address: 10.0.0.1:7000",
            "Source node replied to AUTH command, syncslots can continue...",
            "Source node replied to SYNCSLOTS CONF command, syncslots can continue...",
            "Source node replied to SYNCSLOTS SYNC, syncslots can continue...",
            &format!(
                "RDB channel connection to source node {source} established, waiting for AUTH reply..."
            ),
            "Source node replied to AUTH command, syncslots rdb channel operation can continue...",
            "Source node replied to SLOTSSNAPSHOT, syncing slots snapshot can continue...",
            "RDB channel snapshot transfer completed for the import task.",
            "Starting to stream accumulated buffer for the import task (0 bytes)",
            "Successfully streamed accumulated buffer for the import task, applied offset: 0",
            "CLUSTER SYNCSLOTS STREAM-EOF received when waiting for STREAM-EOF",
            "Import task ID is ready to takeover slots: 3300-3300",
            "New configEpoch set to 4",
            "Import task ID completed for slots: 3300-3300 (imported 10 keys)",
        ]
    );
    let mut source = logged(&lab, 0, &task);
    // Ignore the lines that depend on the child's PID and on when it is reaped.
    source.retain(|line| !line.contains("terminated") && !line.contains("started by pid"));
    assert_eq!(
        source,
        [
            &format!("Migrate task ID {created}"),
            "Migrate task ID started for slots: 3300-3300, destination address: 10.0.0.2:7000, \
             (number of keys at start: 10)",
            "Starting BGSAVE for SYNC with target: slot migration destination socket (rdb-channel)",
            "Fork CoW for RDB: current 0 MB, peak 0 MB, average 0 MB",
            "The applied offset lag 0 is less than the threshold 1048576, pausing writes for slot \
             handoff",
            "Migrate task ID preparing to handoff for slots: 3300-3300",
            "Slot migration command stream drained, sending STREAM-EOF to the destination",
            "Migrate task ID completed for slots: 3300-3300 (migrated 10 keys)",
            "Background trim started for slots: 3300-3300 to trim 10 keys.",
        ]
    );
}

#[test]
fn writes_during_an_import_are_not_lost() {
    let mut lab = slow();
    for words in ["SET {b}1 new", "DEL {b}2", "RPUSH {b}list a b", "SET {b}3 mortal PX 60000"] {
        assert!(lab.ask(0, words).error().is_none(), "{words}");
    }
    assert_eq!(lab.ask(1, "GET {b}1").error(), Some("MOVED 3300 10.0.0.1:7000"));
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
    assert_eq!(lab.ask(1, "LLEN {b}list"), Reply::Int(2));
    std::assert_matches!(lab.ask(1, "PTTL {b}3"), Reply::Int(50_000..60_000));
}

#[test]
fn a_slot_stays_with_the_source_if_the_destination_dies() {
    let mut lab = slow();
    lab.kill(1);
    lab.run(8_000);
    assert_eq!(states(&mut lab, 0), ["failed"]);
    assert!(fields(&mut lab, 0, "last_error")[0].starts_with("Main and RDB channel clients are"));
    assert_eq!(lab.ask(0, "GET {b}1"), Reply::bulk("old"));
    assert_eq!(keys_at(&mut lab, [0, 3, 4, 4]), [KEYS, KEYS, 0, 0]);
    let left = "Detected keys in slots that do not belong to this node. Scheduling trim for 2 keys in \
                slots: 3300-3300";
    assert!(lab.logged(4, left), "the promoted replica should trim the keys");
}

#[test]
fn import_retries_from_promoted_replica() {
    let mut lab = slow();
    lab.kill(0);
    lab.run(12_000);
    assert_eq!(states(&mut lab, 1), ["completed"]);
    assert_eq!(fields(&mut lab, 1, "source"), [id(3).to_string()]);
    assert_eq!(keys_at(&mut lab, [3, 3, 1, 4]), [0, 0, KEYS, KEYS]);
}

#[test]
fn a_manual_failover_ends_the_task_of_the_old_master_only() {
    let mut lab = slow();
    lab.ask(3, "CLUSTER FAILOVER");
    lab.run(200);
    assert_eq!(states(&mut lab, 0), ["canceled"]);
    let error = &fields(&mut lab, 0, "last_error")[0];
    assert!(error.starts_with("Cancelled due to manual failover (state: send-bulk"), "{error}");
    lab.run(5_000);
    assert_eq!(states(&mut lab, 1), ["completed"]);
    assert_eq!(keys_at(&mut lab, [0, 3, 1, 4]), [0, 0, KEYS, KEYS]);
}

#[test]
fn a_task_that_is_cancelled_leaves_nothing_behind() {
    let mut lab = slow();
    assert_eq!(lab.ask(1, "CLUSTER MIGRATION CANCEL ID 12"), Reply::Int(0));
    assert_eq!(lab.ask(1, "CLUSTER MIGRATION CANCEL ALL"), Reply::Int(1));
    lab.run(3_000);
    assert_eq!(
        (states(&mut lab, 0), states(&mut lab, 1)),
        (vec!["failed".into()], vec!["canceled".into()])
    );
    assert_eq!(keys_at(&mut lab, [0, 3, 1, 4]), [KEYS, KEYS, 0, 0]);
}

#[test]
fn source_unpauses_if_handoff_times_out() {
    let mut lab = slow();
    lab.run(200);
    lab.cut.extend([(0, 1), (1, 0)]);
    let main = lab
        .node(0)
        .slot_migration
        .task
        .as_ref()
        .and_then(|task| task.main_link)
        .expect("the task should have a link");
    lab.act(0, |node, ctx| node.handle_destination_ack(ctx, main, 0));
    lab.clear_records();
    lab.run(9_900);
    assert!(lab.node(0).clients.paused_for_migration, "writes should be paused");
    lab.run(300);
    assert!(!lab.node(0).clients.paused_for_migration);
    let error = &fields(&mut lab, 0, "last_error")[0];
    assert!(error.starts_with("Write pause timeout during slot handoff"), "{error}");
}

#[test]
fn invalid_import_is_rejected() {
    let mut lab = cluster("redis-8.10");
    let arity = "ERR wrong number of arguments for 'cluster|migration' command";
    for (node, words, error) in [
        (0, "IMPORT 100 199", "ERR this node is already the owner of the slot range"),
        (1, "IMPORT 5 3", "ERR start slot number 5 is greater than end slot number 3"),
        (1, "IMPORT 5", arity),
        (1, "IMPORT a b", "ERR Invalid or out of range slot"),
        (1, "IMPORT 0 16384", "ERR Invalid or out of range slot"),
        (1, "IMPORT 0 6000", "ERR slots belong to different source nodes"),
        (1, "IMPORT 1 5 4 9", "ERR Slot 4 specified multiple times"),
        (4, "IMPORT 0 5", "ERR slot migration not allowed on replica."),
        (1, "FOO", arity),
        (1, "FOO 1", "ERR unknown argument"),
        (1, "STATUS ALL x", arity),
        (1, "STATUS ID", arity),
    ] {
        let reply = lab.ask(node, &format!("CLUSTER MIGRATION {words}"));
        assert_eq!(reply.error(), Some(error), "{words}");
    }
    lab.ask(1, &format!("CLUSTER SETSLOT 5 IMPORTING {}", id(0)));
    let open = "ERR all slot states must be STABLE to start a slot migration task.";
    assert_eq!(lab.ask(1, IMPORT).error(), Some(open));
}

#[test]
fn slot_in_task_rejects_other_migrations() {
    let mut lab = slow();
    let refused = lab.ask(0, "CLUSTER SETSLOT 3300 STABLE");
    let begins = "ERR Slot 3300 is currently in an active atomic slot migration.";
    assert!(refused.error().is_some_and(|error| error.starts_with(begins)), "{refused:?}");
    let busy = Some("ERR another ASM task is already in progress");
    assert_eq!(lab.ask(1, "CLUSTER MIGRATION IMPORT 1 1").error(), busy);
}

#[test]
fn admin_commands_cancel_conflicting_task() {
    for (words, reason) in [
        ("CLUSTER DELSLOTS 3300".to_owned(), "slots configuration updated"),
        (format!("CLUSTER FORGET {}", id(1)), "node deleted"),
        ("FLUSHALL".to_owned(), "flush"),
    ] {
        let mut lab = slow();
        assert_eq!(lab.ask(0, &words), Reply::ok(), "{words}");
        let error = &fields(&mut lab, 0, "last_error")[0];
        assert!(error.starts_with(&format!("Cancelled due to {reason} (")), "{error}");
    }
}
