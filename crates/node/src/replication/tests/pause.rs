//! Tests for the effect of a client pause on replication links (§8.5.3), as observed on Redis
//! 6.2.3.

use super::{converged, log_since, masked, offsets};
use crate::bus::manual_failover::FailoverMode;
use crate::effect::Input;
use crate::lab::{CLIENT, Lab, endpoint};
use crate::replication::upstream::MasterLinkState;
use crate::wire::replication::StreamCommand;
use sim_core::{Reply, args};

/// Returns the value of one `INFO` field.
fn info(lab: &mut Lab, node: usize, name: &str) -> String {
    let Reply::Bulk(text) = lab.ask(node, "INFO everything") else {
        panic!("expected a bulk string")
    };
    let text = String::from_utf8(text).unwrap();
    let mut values = text.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    values.next().unwrap_or_default().to_owned()
}

/// Returns the flags and last command of the master's entry in a replica's `CLIENT LIST`.
fn master_seen(lab: &mut Lab, node: usize) -> (String, String) {
    let Reply::Bulk(text) = lab.ask(node, "CLIENT LIST TYPE master") else {
        panic!("expected a bulk string")
    };
    let text = String::from_utf8(text).unwrap();
    let word = |name| text.split(' ').find_map(|word| word.strip_prefix(name)).unwrap_or_default();
    (word("flags=").to_owned(), word("cmd=").to_owned())
}

fn bytes_of(commands: &[&str]) -> u64 {
    let bytes = |words: &&str| StreamCommand::write(args(words.split(' '))).wire_bytes();
    commands.iter().map(bytes).sum()
}

/// Returns a cluster in which node 3 is paused after replicating `SET {b}0 v` from node 0.
fn paused(how: &str) -> Lab {
    let mut lab = converged();
    lab.ask(0, "SET {b}0 v");
    assert_eq!(lab.ask(3, &format!("CLIENT PAUSE 4000 {how}")), Reply::ok());
    lab
}

#[test]
fn paused_replica_counts_but_defers_first_write_8_5_3() {
    let mut lab = paused("WRITE");
    let before = offsets(&mut lab, &[3])[0];
    lab.ask(0, "SET {b}1 v");
    let first = before + bytes_of(&["SET {b}1 v"]);
    lab.ask(0, "SET {b}2 v");
    assert_eq!(offsets(&mut lab, &[0, 3]), [first + bytes_of(&["SET {b}2 v"]), first]);
    assert_eq!(info(&mut lab, 3, "slave_repl_offset"), first.to_string());
    assert_eq!(lab.ask(3, "DBSIZE"), Reply::Int(1));
    assert_eq!(info(&mut lab, 3, "blocked_clients"), "1");
    assert_eq!(master_seen(&mut lab, 3), ("Mb".to_owned(), "set".to_owned()));
    lab.run(3_800);
    assert_eq!(lab.ask(3, "DBSIZE"), Reply::Int(1), "the pause should last 4 s");
    lab.run(400);
    assert_eq!(lab.ask(3, "DBSIZE"), Reply::Int(3));
    let ends = offsets(&mut lab, &[0, 3]);
    assert_eq!(ends[0], ends[1]);
}

#[test]
fn a_replica_of_a_paused_replica_gets_the_first_write_at_once_8_5_3() {
    let mut lab = converged();
    lab.act(4, |node, ctx| node.set_master(ctx, endpoint(3)));
    lab.run(3_000);
    lab.ask(3, "CLIENT PAUSE 4000 WRITE");
    lab.ask(0, "SET {b}1 v");
    lab.ask(0, "SET {b}2 v");
    let keys = [0, 3, 4].map(|node| lab.node(node).keys.len());
    assert_eq!(keys, [2, 0, 1]);
    lab.ask(3, "CLIENT UNPAUSE");
    let keys = [0, 3, 4].map(|node| lab.node(node).keys.len());
    assert_eq!(keys, [2, 2, 2]);
}

#[test]
fn paused_transaction_counts_only_after_exec_8_5_3() {
    let mut lab = paused("WRITE");
    let before = offsets(&mut lab, &[3]);
    for words in ["MULTI", "SET {b}1 v", "SET {b}2 v", "EXEC"] {
        lab.ask(0, words);
    }
    assert_eq!(offsets(&mut lab, &[3]), before);
    assert_eq!(master_seen(&mut lab, 3), ("Mxb".to_owned(), "set".to_owned()));
    lab.ask(3, "CLIENT UNPAUSE");
    assert_eq!(lab.ask(3, "DBSIZE"), Reply::Int(3));
    let transaction = ["MULTI", "SET {b}1 v", "SET {b}2 v", "EXEC"];
    assert_eq!(offsets(&mut lab, &[3]), [before[0] + bytes_of(&transaction)]);
    assert_eq!(master_seen(&mut lab, 3), ("M".to_owned(), "exec".to_owned()));
}

#[test]
fn only_pause_all_blocks_pings_8_5_3() {
    for (how, delivered) in [("WRITE", 2), ("ALL", 1)] {
        let mut lab = paused(how);
        let before = offsets(&mut lab, &[3])[0];
        for _ in 0..2 {
            lab.act(0, |node, ctx| node.feed(ctx, StreamCommand::Ping));
        }
        let after = offsets(&mut lab, &[3])[0];
        assert_eq!(after - before, delivered * 14, "{how}: the first PING should always count");
    }
}

#[test]
fn link_loss_during_pause_discards_cached_master_8_5_3b() {
    let mut lab = paused("WRITE");
    lab.ask(0, "SET {b}1 v");
    lab.ask(0, "SET {b}2 v");
    let (from, offset) = (lab.lines.len(), offsets(&mut lab, &[3]));
    lab.kill(0);
    assert_eq!(
        lab.node(3).replication.processed_offset(),
        0,
        "the offset used for ranking should be 0"
    );
    assert_eq!(info(&mut lab, 3, "slave_repl_offset"), "1");
    assert_eq!(offsets(&mut lab, &[3]), offset);
    assert_eq!(
        masked(&log_since(&lab, 3, from))[..2],
        ["S Connection with master lost.", "S Reconnecting to MASTER 10.0.0.1:7000"]
    );
    lab.run(9_000);
    assert!(lab.node(3).is_master());
    assert_eq!(lab.ask(3, "DBSIZE"), Reply::Int(1), "the blocked writes should be lost");
}

#[test]
fn link_loss_during_pause_forces_full_resync_8_5_3b() {
    let mut lab = paused("WRITE");
    lab.ask(0, "SET {b}1 v");
    lab.ask(0, "SET {b}2 v");
    assert_eq!(lab.ask(3, "CLIENT KILL TYPE master"), Reply::Int(1));
    lab.run(1_500);
    assert!(lab.logged(3, "Partial resynchronization not possible (no cached master)"));
    assert_eq!(lab.ask(3, "DBSIZE"), Reply::Int(3), "the resync should complete during the pause");
    assert_eq!(master_seen(&mut lab, 3).0, "M");
}

#[test]
fn pause_all_delays_replica_handshake_8_5_3() {
    for (how, waits) in [("WRITE", false), ("ALL", true)] {
        let mut lab = converged();
        lab.ask(0, &format!("CLIENT PAUSE 4000 {how}"));
        lab.act(4, |node, ctx| node.set_master(ctx, endpoint(0)));
        lab.run(3_500);
        let upstream = &lab.node(4).replication.upstream;
        assert_eq!(
            matches!(upstream, MasterLinkState::Handshake { .. }),
            waits,
            "{how}: {upstream:?}"
        );
        assert_eq!(upstream.is_connected(), !waits);
        assert!(
            lab.node(3).replication.upstream.is_connected(),
            "connected replicas should be exempt"
        );
        lab.run(2_500);
        assert!(lab.node(4).replication.upstream.is_connected());
    }
}

#[test]
fn the_pause_of_a_manual_failover_holds_back_the_stream_of_the_new_master_8_5_4() {
    let mut lab = converged();
    lab.on_bus(3, |bus, ctx| bus.start_manual_failover(ctx, FailoverMode::Coordinated, ""));
    lab.run(1_500);
    assert!(lab.node(3).is_master() && lab.node(0).replication.upstream.is_connected());
    let mut acknowledged = Vec::new();
    for _ in 0..2 {
        lab.ask(3, "SET {b}2 v");
        lab.replies.clear();
        lab.input(3, Input::Command(CLIENT, args(["WAIT", "1", "1500"]).into()));
        lab.run(1_700);
        acknowledged.extend(lab.replies.iter().map(|(.., reply)| reply.clone()));
    }
    assert_eq!(acknowledged, [Some(Reply::Int(1)), Some(Reply::Int(0))]);
    assert_eq!(lab.ask(0, "DBSIZE"), Reply::Int(0));
    lab.run(6_000);
    assert_eq!(lab.ask(0, "DBSIZE"), Reply::Int(1));
}

#[test]
fn writes_right_after_a_manual_failover_are_lost_if_the_new_master_dies_8_5_4() {
    let mut lab = converged();
    lab.ask(0, "SET {b}1 old");
    lab.on_bus(3, |bus, ctx| bus.start_manual_failover(ctx, FailoverMode::Coordinated, ""));
    lab.run(1_500);
    for value in ["new", "newer"] {
        assert_eq!(lab.ask(3, &format!("SET {{b}}1 {value}")), Reply::ok());
    }
    lab.run(500);
    lab.kill(3);
    lab.run_until(20_000, |lab| lab.node(0).is_master());
    lab.run(2_000);
    assert_eq!(lab.ask(0, "GET {b}1"), Reply::bulk("old"));
}

#[test]
fn paused_old_master_keeps_expired_keys_8_5_4() {
    let mut lab = converged();
    lab.ask(0, "SET {b}1 v PX 900");
    lab.on_bus(3, |bus, ctx| bus.start_manual_failover(ctx, FailoverMode::Coordinated, ""));
    lab.run(5_000);
    assert_eq!(
        [0, 3].map(|node| lab.node(node).keys.len()),
        [1, 0],
        "the DEL should be blocked by the pause"
    );
    lab.ask(0, "READONLY");
    assert_eq!(lab.ask(0, "GET {b}1"), Reply::Nil);
    lab.run(5_500);
    assert_eq!(lab.node(0).keys.len(), 0);
}
