//! Tests for replication between a few nodes.

mod auth;
mod cut;
mod diskless;
mod full;
mod mixed;
mod pause;

use crate::Node;
use crate::bus::manual_failover::FailoverMode;
use crate::lab::{Lab, ip};
use crate::replication::upstream::MasterLinkState;
use crate::wire::replication::StreamCommand;
use sim_core::text::Level;
use sim_core::{Reply, args};

/// Returns three masters with one synced replica each. Node 3 replicates node 0.
fn converged() -> Lab {
    let mut lab = Lab::formed(3, 3, 2_000);
    lab.run(4_000);
    assert!(lab.node(3).replication.upstream.is_connected());
    lab
}

/// Returns a node's log lines at `notice` level or above, starting at line index `from`. Each line
/// is prefixed with the role character.
fn log_since(lab: &Lab, node: usize, from: usize) -> Vec<String> {
    lab.lines[from..]
        .iter()
        .filter(|line| line.node == node && line.level >= Level::Notice)
        .map(|line| format!("{} {}", line.role.letter(), line.text))
        .collect()
}

fn write(lab: &mut Lab, node: usize, words: &str) {
    lab.act(node, |node, ctx| node.propagate(ctx, args(words.split(' '))));
}

fn offsets(lab: &mut Lab, nodes: &[usize]) -> Vec<u64> {
    nodes.iter().map(|&node| lab.node(node).replication.history.offset).collect()
}

/// Masks replication IDs and child PIDs, which vary between runs.
fn masked(lines: &[String]) -> Vec<String> {
    let mask_word = |word: &str| {
        let hex = word.trim_matches(|c: char| !c.is_ascii_alphanumeric());
        let hex = hex.split(':').next().unwrap_or_default();
        if hex.len() == 40 && hex != sim_store::keys::ReplicationId::NONE {
            word.replace(hex, "ID")
        } else {
            word.to_owned()
        }
    };
    let mask = |line: &String| {
        let line = line.split(' ').map(mask_word).collect::<Vec<_>>().join(" ");
        match line.split_once("by pid ") {
            Some((start, _)) => format!("{start}by pid N"),
            None => line,
        }
    };
    lines.iter().map(mask).collect()
}

#[test]
fn write_is_preceded_by_select_and_advances_offset_a3() {
    let mut lab = converged();
    write(&mut lab, 0, "SET key Hello");
    let set = "*3\r\n$3\r\nSET\r\n$3\r\nkey\r\n$5\r\nHello\r\n".len() as u64;
    assert_eq!(offsets(&mut lab, &[0, 3]), [23 + set, 23 + set]);
    write(&mut lab, 0, "SET key Hello");
    assert_eq!(
        offsets(&mut lab, &[0, 3]),
        [23 + 2 * set, 23 + 2 * set],
        "SELECT should be sent only once"
    );
    assert_eq!(lab.node(3).replication.processed_offset(), 23 + 2 * set);
}

#[test]
fn offset_stays_zero_without_replicas_15_27() {
    let mut lab = Lab::formed(3, 0, 2_000);
    lab.run(3_000);
    write(&mut lab, 0, "SET key Hello");
    assert_eq!(offsets(&mut lab, &[0]), [0]);
}

#[test]
fn master_pings_replicas_every_ten_seconds_a4() {
    let mut lab = converged();
    let before = offsets(&mut lab, &[0, 3]);
    lab.run(60_500);
    let after = offsets(&mut lab, &[0, 3]);
    assert_eq!(after[0] - before[0], 6 * 14);
    assert_eq!(after[0], after[1]);
}

#[test]
fn reconnected_replica_resyncs_partially_a8() {
    let mut lab = converged();
    write(&mut lab, 0, "SET key 1");
    let link = lab.node(3).replication.upstream.link().unwrap();
    let from = lab.lines.len();
    lab.act(0, |node, ctx| {
        let link = node.replication.replicas[0].link;
        node.drop_replica(ctx, link);
        node.propagate(ctx, args(["SET", "key", "2"]));
    });
    assert_ne!(lab.node(3).replication.upstream.link(), Some(link));
    let missed = StreamCommand::write(args(["SET", "key", "2"])).wire_bytes();
    let offset = offsets(&mut lab, &[0])[0];
    assert_eq!(
        masked(&log_since(&lab, 3, from)),
        [
            "S Connection with master lost.",
            "S Caching the disconnected master state.",
            "S Reconnecting to MASTER 10.0.0.1:7000",
            "S MASTER <-> REPLICA sync started",
            "S Non blocking connect for SYNC fired the event.",
            "S Master replied to PING, replication can continue...",
            &format!("S Trying a partial resynchronization (request ID:{}).", offset - missed + 1),
            "S Successful partial resynchronization with master.",
            "S MASTER <-> REPLICA sync: Master accepted a Partial Resynchronization.",
        ]
    );
    assert_eq!(
        log_since(&lab, 0, from)[2..],
        [format!(
            "M Partial resynchronization request from 10.0.0.4:7000 accepted. Sending {missed} \
             bytes of backlog starting from offset {}.",
            offset - missed + 1
        )]
    );
    assert_eq!(offsets(&mut lab, &[3]), [offset]);
}

#[test]
fn old_master_resyncs_partially_if_not_ahead_15_26() {
    let mut lab = converged();
    write(&mut lab, 0, "SET key 1");
    let from = lab.lines.len();
    lab.on_bus(3, |bus, ctx| bus.start_manual_failover(ctx, FailoverMode::Takeover, ""));
    lab.run(3_000);
    assert_eq!(lab.node(0).bus.my_master(), lab.find(0, 3));
    let lines = masked(&log_since(&lab, 0, from));
    assert!(lines.contains(&"S Successful partial resynchronization with master.".to_owned()));
    assert!(lines.contains(&"S Master replication ID changed to ID".to_owned()));
    assert_eq!(offsets(&mut lab, &[0]), offsets(&mut lab, &[3]));
}

#[test]
fn diverged_old_master_needs_full_resync_15_26() {
    let mut lab = converged();
    lab.isolate(0);
    // The isolated master still considers its replica connected, so it keeps adding PINGs to the
    // stream.
    lab.run(8_000);
    assert!(lab.node(3).bus.is_master());
    assert_eq!(offsets(&mut lab, &[0]), [14]);
    let from = lab.lines.len();
    lab.cut.clear();
    lab.run(8_000);
    let limit = "M Partial resynchronization not accepted: Requested offset for second ID was 15, \
                 but I can reply up to 1";
    assert!(
        log_since(&lab, 3, from).iter().any(|line| line == limit),
        "{:#?}",
        log_since(&lab, 3, from)
    );
    assert!(
        log_since(&lab, 0, from).iter().any(|line| line.starts_with("S Full resync from master"))
    );
}

#[test]
fn replica_retries_dead_master_every_second_a7() {
    let mut lab = converged();
    lab.kill(0);
    let from = lab.lines.len();
    lab.run(1_000);
    assert_eq!(
        log_since(&lab, 3, from),
        [
            "S Connecting to MASTER 10.0.0.1:7000",
            "S MASTER <-> REPLICA sync started",
            "S Error condition on socket for SYNC: Connection refused",
        ]
    );
}

#[test]
fn silent_master_times_out_after_60_s_a4() {
    let mut lab = converged();
    lab.isolate(0);
    for node in [1, 2] {
        lab.isolate(node);
    }
    let from = lab.lines.len();
    let text = "MASTER timeout: no data nor PING received...";
    let waited = lab.run_until_logged(80_000, 3, text);
    assert!((56_000..=63_000).contains(&waited), "{waited}");
    assert!(
        log_since(&lab, 3, from).contains(&"S Reconnecting to MASTER 10.0.0.1:7000".to_owned())
    );
    lab.run_until_logged(70_000, 3, "Timeout connecting to the MASTER...");
    let text = "S Reconnecting to MASTER 10.0.0.1:7000 after failure";
    assert!(log_since(&lab, 3, from).contains(&text.to_owned()));
}

#[test]
fn silent_replica_times_out_after_60_s_a4() {
    let mut lab = converged();
    lab.isolate(3);
    let text = format!("Disconnecting timedout replica (streaming sync): {}:7000", ip(3));
    let waited = lab.run_until_logged(80_000, 0, &text);
    assert!((60_000..=63_000).contains(&waited), "{waited}");
    assert!(lab.node(0).replication.replicas.is_empty());
}

#[test]
fn disconnected_replica_refuses_psync_a8() {
    let mut lab = converged();
    let (to, master) = (crate::lab::endpoint(3), crate::lab::endpoint(0));
    lab.kill(0);
    lab.run(100);
    lab.act(4, |node, ctx| node.set_master(ctx, to));
    let text = "Master is currently unable to PSYNC but should be in the future: -NOMASTERLINK \
                Can't SYNC while not connected with my master";
    assert!(lab.logged(4, text));
    assert_eq!(
        lab.node(4).replication.upstream,
        MasterLinkState::Waiting,
        "the replica should retry in a second"
    );
    assert_eq!(lab.node(3).replication.master, Some(master));
}

#[test]
fn a_replica_passes_the_stream_on_unchanged_a3() {
    let mut lab = converged();
    let to = crate::lab::endpoint(3);
    lab.act(4, |node, ctx| node.set_master(ctx, to));
    lab.run(2_000);
    assert!(lab.node(4).replication.upstream.is_connected());
    write(&mut lab, 0, "SET key Hello");
    lab.run(11_000);
    let all = offsets(&mut lab, &[0, 3, 4]);
    assert!(all[0] > 50 && all.iter().all(|offset| *offset == all[0]), "{all:?}");
    let positions: Vec<_> =
        [0, 3, 4].map(|node| lab.node(node).replication.history.position()).to_vec();
    assert!(positions.iter().all(|position| *position == positions[0]));
}

#[test]
fn backlog_ttl_expiry_changes_replication_id_a4() {
    let mut lab = converged();
    lab.node(0).config.repl_backlog_ttl = 30;
    let id = lab.node(0).replication.history.id;
    lab.kill(3);
    let from = lab.lines.len();
    lab.run(33_000);
    let text = "M Replication backlog freed after 30 seconds without connected replicas.";
    assert!(log_since(&lab, 0, from).contains(&text.to_owned()));
    assert_ne!(lab.node(0).replication.history.id, id);
    assert!(lab.node(0).replication.history.backlog.is_none());
}

#[test]
fn a_promoted_replica_logs_as_a_master_once_its_address_is_cleared_13_1() {
    let mut lab = converged();
    let from = lab.lines.len();
    lab.on_bus(3, |bus, ctx| bus.start_manual_failover(ctx, FailoverMode::Takeover, ""));
    let lines = masked(&log_since(&lab, 3, from));
    assert_eq!(
        lines[..6],
        [
            "S Taking over the master (user request).",
            "S New configEpoch set to 4",
            "M Connection with master lost.",
            "M Caching the disconnected master state.",
            "M Discarding previously cached master state.",
            "M Setting secondary replication ID to ID, valid up to offset: 1. New replication ID \
             is ID",
        ]
    );
}

#[test]
fn old_link_is_logged_with_master_role_13_1() {
    let mut lab = converged();
    let from = lab.lines.len();
    let other = lab.peer(3, 1);
    lab.on_bus(3, |bus, ctx| bus.set_my_master(ctx, other));
    let lines = masked(&log_since(&lab, 3, from));
    assert_eq!(
        lines[..4],
        [
            "M Connection with master lost.",
            "M Caching the disconnected master state.",
            "S Connecting to MASTER 10.0.0.2:7000",
            "S MASTER <-> REPLICA sync started",
        ]
    );
    let text = "S Trying a partial resynchronization (request ID:1).";
    assert!(
        lines.contains(&text.to_owned()),
        "PSYNC should use the old master's position: {lines:#?}"
    );
}

#[test]
fn info_has_its_fields_in_order_a2() {
    let mut lab = converged();
    lab.run(7_000);
    let names = |text: String| -> Vec<String> {
        text.lines().map(|line| line.split(':').next().unwrap().to_owned()).collect()
    };
    let replica = names(lab.node(3).replication_info());
    assert_eq!(
        replica[..10],
        [
            "role",
            "master_host",
            "master_port",
            "master_link_status",
            "master_last_io_seconds_ago",
            "master_sync_in_progress",
            "slave_repl_offset",
            "slave_priority",
            "slave_read_only",
            "replica_announced",
        ]
    );
    let info = lab.node(0).replication_info();
    assert!(info.contains("slave0:ip=10.0.0.4,port=7000,state=online,offset=14,lag="), "{info}");
    assert!(info.contains("connected_slaves:1\r\n") && info.contains("role:master\r\n"));
    assert!(info.contains("repl_backlog_first_byte_offset:1\r\nrepl_backlog_histlen:14\r\n"));
    lab.kill(0);
    let info = lab.node(3).replication_info();
    assert!(info.contains("master_link_status:down\r\nmaster_last_io_seconds_ago:-1\r\n"));
    assert!(info.contains("master_link_down_since_seconds:0\r\n"), "{info}");
}

#[test]
fn role_shows_link_state_a1() {
    let mut lab = converged();
    let Reply::Array(role) = lab.node(3).role_reply().into_resp2() else {
        panic!("expected an array")
    };
    assert_eq!(role[0], Reply::bulk("slave"));
    assert_eq!(role[3..], [Reply::bulk("connected"), Reply::Int(0)]);
    lab.kill(0);
    let Reply::Array(role) = lab.node(3).role_reply().into_resp2() else {
        panic!("expected an array")
    };
    assert_eq!(role[3..], [Reply::bulk("connect"), Reply::Int(-1)]);
    let Reply::Array(role) = lab.node(1).role_reply().into_resp2() else {
        panic!("expected an array")
    };
    assert_eq!(role[0], Reply::bulk("master"));
}

#[test]
fn promoted_replica_shifts_replication_id_a6() {
    let mut lab = converged();
    write(&mut lab, 0, "SET key 1");
    let old = lab.node(3).replication.history.position();
    lab.on_bus(3, |bus, ctx| bus.start_manual_failover(ctx, FailoverMode::Takeover, ""));
    let replication = &lab.node(3).replication;
    assert_ne!(replication.history.id, old.id);
    assert_eq!(replication.history.replid2, Some((old.id, old.offset + 1)));
    assert_eq!((replication.master, &replication.upstream), (None, &MasterLinkState::Idle));
    assert_eq!((replication.cached_master, replication.down_since), (None, 0));
    let before = offsets(&mut lab, &[3])[0];
    write(&mut lab, 3, "SET key 2");
    let set = StreamCommand::write(args(["SET", "key", "2"])).wire_bytes();
    assert_eq!(offsets(&mut lab, &[3])[0] - before, 23 + set, "SELECT should be sent again");
}

#[test]
fn setting_master_again_drops_sub_replicas_a5() {
    let mut lab = converged();
    let (to, master) = (crate::lab::endpoint(3), crate::lab::endpoint(0));
    lab.act(4, |node, ctx| node.set_master(ctx, to));
    lab.run(2_000);
    assert_eq!(lab.node(3).replication.replicas.len(), 1);
    let from = lab.lines.len();
    lab.act(3, |node, ctx| node.set_master(ctx, master));
    let lines = log_since(&lab, 3, from);
    assert!(lines.contains(&"S Connection with replica 10.0.0.5:7000 lost.".to_owned()));
    assert!(lab.node(3).replication.upstream.is_connected(), "the replica should have reconnected");
}

#[test]
fn replica_reconnects_immediately_a10() {
    let mut lab = converged();
    let from = lab.lines.len();
    lab.kill(0);
    let lines = log_since(&lab, 3, from);
    assert_eq!(
        lines[..4],
        [
            "S Connection with master lost.",
            "S Caching the disconnected master state.",
            "S Reconnecting to MASTER 10.0.0.1:7000",
            "S MASTER <-> REPLICA sync started",
        ]
    );
    let now = lab.node(3).unix_now();
    assert_eq!(lab.node(3).replication.down_since, now);
}

#[test]
fn data_age_counts_from_last_contact_or_disconnect_a11() {
    let mut lab = converged();
    lab.node(3).config.replica_no_failover = true;
    lab.isolate(0);
    let silence = |lab: &mut Lab| {
        let now = lab.node(3).unix_now();
        lab.node(3).replication.seconds_since_contact(now)
    };
    let before = silence(&mut lab);
    lab.run(5_000);
    assert_eq!(silence(&mut lab) - before, 5, "the age should grow while the master is silent");
    lab.kill(0);
    lab.run(100);
    lab.act(3, Node::drop_master);
    lab.run(3_000);
    assert_eq!(silence(&mut lab), 3, "the age should count from the disconnection");
}

#[test]
fn replication_links_can_be_killed_by_their_type_a10() {
    let mut lab = converged();
    for (node, kind) in [(0, "replica"), (0, "slave"), (3, "master")] {
        let link = lab.node(3).replication.upstream.link().unwrap();
        let from = lab.lines.len();
        assert_eq!(lab.ask(node, &format!("CLIENT KILL TYPE {kind}")), Reply::Int(1), "{kind}");
        lab.run(100);
        assert_ne!(lab.node(3).replication.upstream.link(), Some(link), "{kind}");
        assert!(
            log_since(&lab, 3, from)
                .iter()
                .any(|line| line.ends_with("Connection with master lost."))
        );
        assert_eq!(
            lab.node(0).replication.replicas.len(),
            1,
            "the replica should have reconnected"
        );
    }
    assert_eq!(lab.ask(0, "CLIENT KILL TYPE master"), Reply::Int(0), "a master has no master link");
    assert_eq!(lab.ask(0, "CLIENT KILL TYPE replica ID 99"), Reply::Int(0));
}

#[test]
fn master_shows_announced_replica_address_a7() {
    let mut lab = converged();
    lab.ask(3, "CONFIG SET replica-announce-ip replica.example");
    lab.ask(3, "CONFIG SET replica-announce-port 7777");
    lab.act(3, |node, ctx| node.drop_master(ctx));
    assert!(lab.node(3).replication.upstream.is_connected());
    assert!(lab.logged(0, "Replica replica.example:7777 asks for synchronization"));
    let info = lab.ask(0, "INFO replication");
    let line = "\r\nslave0:ip=replica.example,port=7777,state=online,";
    assert!(info.text().unwrap().contains(line), "{info:?}");
    let Reply::Array(role) = lab.ask(0, "ROLE") else { panic!("expected an array") };
    let Reply::Array(replicas) = &role[2] else { panic!("expected an array") };
    let Reply::Array(replica) = &replicas[0] else { panic!("expected an array") };
    assert_eq!(replica[..2], [Reply::bulk("replica.example"), Reply::bulk("7777")]);
}
