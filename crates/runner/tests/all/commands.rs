//! Tests of commands that need a whole cluster: persistence, replication and blocking.

use std::fs;
use std::path::Path;

use crate::virtual_cluster::{Cluster, Plan};
use sim_core::{Reply, Span};
use sim_engine::{ClientEvent, NodeNo};
use sim_node::config::Config;

/// Returns a converged cluster of three masters with one replica each. Node 0 owns the key `{b}`,
/// node 1 owns `k`, and node 2 owns `{a}`.
fn cluster(configure: fn(&mut Config)) -> Cluster {
    let mut cluster = Plan { configure, ..Plan::default() }.form();
    cluster.run(Span::secs(5));
    cluster
}

fn plain() -> Cluster {
    cluster(|_| {})
}

fn crash_and_restart(cluster: &mut Cluster, node: u32) {
    cluster.world.kill(NodeNo(node)).unwrap();
    cluster.run(Span::millis(10));
    cluster.world.start(NodeNo(node)).unwrap();
    cluster.run(Span::secs(3));
}

#[test]
fn config_rewrite_survives_a_restart() {
    let mut cluster = plain();
    cluster.command(0, "CONFIG SET cluster-node-timeout 2500");
    cluster.command(0, "CONFIG SET cluster-migration-barrier 3");
    cluster.command(0, "CONFIG REWRITE");
    cluster.command(0, "CONFIG SET cluster-migration-barrier 4");
    crash_and_restart(&mut cluster, 0);
    let get = |cluster: &mut Cluster, name: &str| {
        let Reply::Array(pair) = cluster.command(0, &format!("CONFIG GET {name}")) else {
            panic!()
        };
        pair[1].text().unwrap().to_owned()
    };
    assert_eq!(get(&mut cluster, "cluster-node-timeout"), "2500");
    assert_eq!(
        get(&mut cluster, "cluster-migration-barrier"),
        "3",
        "a change after CONFIG REWRITE should be lost"
    );
}

#[test]
fn keys_survive_a_crash_only_with_aof() {
    for (configure, left) in [
        ((|_| {}) as fn(&mut Config), Reply::Nil),
        (|config| config.appendonly = true, Reply::bulk("v")),
    ] {
        let mut cluster = Plan { configure, replicas_each: 0, ..Plan::default() }.form();
        cluster.run(Span::secs(5));
        assert_eq!(cluster.command(0, "SET {b} v"), Reply::ok());
        crash_and_restart(&mut cluster, 0);
        assert_eq!(cluster.command(0, "GET {b}"), left);
    }
}

#[test]
fn debug_sleep_blocks_all_clients() {
    let mut cluster = plain();
    let (sleeper, other) = (cluster.connect(0), cluster.connect(0));
    cluster.send(sleeper, "DEBUG SLEEP 0.7");
    cluster.run(Span::millis(10));
    cluster.send(other, "PING");
    assert_eq!(cluster.next(other, Span::millis(600)), None);
    let pong = ClientEvent::Reply(Reply::Status("PONG".to_owned()));
    assert_eq!(cluster.next(other, Span::millis(200)), Some(pong));
    assert_eq!(cluster.next(sleeper, Span::millis(1)), Some(ClientEvent::Reply(Reply::ok())));
}

#[test]
fn migrate_moves_a_key_over_the_network_11_16() {
    let mut cluster = plain();
    let id = |cluster: &mut Cluster, node| {
        cluster.command(node, "CLUSTER MYID").text().unwrap().to_owned()
    };
    let (from, to) = (id(&mut cluster, 0), id(&mut cluster, 1));
    cluster.command(0, "SET {b} v");
    cluster.command(1, &format!("CLUSTER SETSLOT 3300 IMPORTING {from}"));
    cluster.command(0, &format!("CLUSTER SETSLOT 3300 MIGRATING {to}"));
    assert_eq!(cluster.command(0, "MIGRATE 127.0.0.1 7001 {b} 0 1000"), Reply::ok());
    let asked = cluster.command(0, "GET {b}");
    assert_eq!(asked.error(), Some("ASK 3300 127.0.0.1:7001"));
    let client = cluster.connect(1);
    cluster.call(client, "ASKING");
    assert_eq!(cluster.call(client, "GET {b}"), Reply::bulk("v"));
    cluster.run(Span::secs(1));
    let digest = |cluster: &mut Cluster, node| cluster.command(node, "DEBUG DIGEST");
    assert_eq!(
        digest(&mut cluster, 0),
        digest(&mut cluster, 3),
        "the source's replica should delete the key"
    );
    assert_eq!(
        digest(&mut cluster, 1),
        digest(&mut cluster, 4),
        "the target's replica should have the key"
    );
}

#[test]
fn migrate_reports_write_and_read_errors_11_16() {
    let mut cluster = plain();
    cluster.command(0, "SET {b} v");
    let refused = cluster.command(0, "MIGRATE 127.0.0.1 9999 {b} 0 100");
    assert_eq!(refused.error(), Some("IOERR error or timeout writing to target instance"));
    cluster.world.pause(NodeNo(1)).unwrap();
    let silent = cluster.command(0, "MIGRATE 127.0.0.1 7001 {b} 0 100");
    assert_eq!(silent.error(), Some("IOERR error or timeout reading to target instance"));
    assert_eq!(cluster.command(0, "EXISTS {b}"), Reply::Int(1));
}

#[test]
fn migrate_tries_once_more_when_the_connection_breaks_11_16() {
    let mut cluster = plain();
    cluster.command(0, "SET {b} v");
    cluster.world.pause(NodeNo(1)).unwrap();
    let client = cluster.connect(0);
    cluster.send(client, "MIGRATE 127.0.0.1 7001 {b} 0 1000");
    cluster.run(Span::millis(100));
    cluster.world.kill(NodeNo(1)).unwrap();
    // The retry finds that the target is no longer listening.
    let event = cluster.next(client, Span::millis(100));
    let Some(ClientEvent::Reply(reply)) = event else { panic!("{event:?}") };
    assert_eq!(reply.error(), Some("IOERR error or timeout writing to target instance"));
    assert_eq!(cluster.command(0, "EXISTS {b}"), Reply::Int(1));
}

#[test]
fn migrate_waits_twice_for_a_target_that_cannot_be_reached_11_16() {
    let mut cluster = plain();
    cluster.command(0, "SET {b} v");
    cluster.world.cut(NodeNo(0), NodeNo(1));
    let client = cluster.connect(0);
    cluster.send(client, "MIGRATE 127.0.0.1 7001 {b} 0 300");
    assert_eq!(cluster.next(client, Span::millis(590)), None);
    let event = cluster.next(client, Span::millis(30));
    let Some(ClientEvent::Reply(reply)) = event else { panic!("{event:?}") };
    assert_eq!(reply.error(), Some("IOERR error or timeout writing to target instance"));
}

#[test]
fn publish_reaches_subscribers_on_other_nodes_4_7() {
    let mut cluster = plain();
    let listener = cluster.connect(5);
    cluster.call(listener, "SUBSCRIBE news");
    assert_eq!(cluster.command(0, "PUBLISH news hi"), Reply::Int(0));
    let message = Reply::Array(["message", "news", "hi"].map(Reply::bulk).to_vec());
    assert_eq!(cluster.next(listener, Span::secs(1)), Some(ClientEvent::Reply(message)));
}

#[test]
fn expired_key_is_deleted_on_the_replica() {
    let mut cluster = plain();
    cluster.command(0, "SET {b} v PX 1000");
    cluster.run(Span::millis(100));
    let reader = cluster.connect(3);
    cluster.call(reader, "READONLY");
    assert_eq!(cluster.call(reader, "GET {b}"), Reply::bulk("v"));
    cluster.run(Span::secs(2));
    assert_eq!(cluster.call(reader, "GET {b}"), Reply::Nil);
    assert_eq!(
        cluster.call(reader, "DBSIZE"),
        Reply::Int(0),
        "the master should propagate the deletion"
    );
}

#[test]
fn disconnected_replica_can_refuse_to_serve_stale_data() {
    let mut cluster = plain();
    let client = cluster.connect(3);
    cluster.call(client, "CONFIG SET replica-serve-stale-data no");
    cluster.call(client, "READONLY");
    assert_eq!(cluster.call(client, "GET {b}"), Reply::Nil);
    cluster.world.kill(NodeNo(0)).unwrap();
    cluster.run(Span::millis(100));
    let refusal =
        "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.";
    assert_eq!(cluster.call(client, "GET {b}").error(), Some(refusal));
    assert_eq!(cluster.call(client, "PING").text(), Some("PONG"));
    cluster.call(client, "MULTI");
    assert_eq!(cluster.call(client, "DBSIZE").error(), Some(refusal));
    assert!(cluster.call(client, "EXEC").error().unwrap().starts_with("EXECABORT"));
}

/// Returns the recorded commands that operate on keys, in order, skipping commands with quoted
/// arguments. All of the keys hash to the same slot.
fn changes() -> Vec<String> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/data/replies");
    let mut changes = Vec::new();
    for file in ["strings", "keys", "lists", "sets", "hashes"] {
        let recording = fs::read_to_string(folder.join(file).with_extension("txt")).unwrap();
        let commands = recording.lines().filter_map(|line| line.strip_prefix("> "));
        changes.extend(commands.filter(|line| !line.contains('"')).map(str::to_owned));
    }
    changes
}

#[test]
fn replica_matches_master_after_recorded_commands() {
    let mut cluster = Plan { masters: 1, ..Plan::default() }.form();
    cluster.run(Span::secs(5));
    let (master, replica) = (cluster.connect(0), cluster.connect(1));
    let mut compared = 0;
    for (number, command) in changes().iter().enumerate() {
        cluster.call(master, command);
        if number % 10 == 0 {
            cluster.run(Span::millis(5));
            let (own, other) =
                (cluster.call(master, "DEBUG DIGEST"), cluster.call(replica, "DEBUG DIGEST"));
            assert_eq!(own, other, "after `{command}`");
            compared += 1;
        }
    }
    assert!(compared > 50, "{compared}");
}
