//! Tests for manual failover (§8.5).

use super::*;
use crate::clients::client::Pause;
use crate::effect::notice::AdminCommand;
use crate::lab::{Lab, id};
use crate::wire::packet::Epoch;
use sim_core::text::Level;
use sim_core::{Defect, Version};

fn converged() -> Lab {
    let mut lab = Lab::formed(3, 3, 2_000);
    lab.run(12_000);
    lab
}

fn fail_over(lab: &mut Lab, replica: usize, mode: FailoverMode) -> Reply {
    lab.on_bus(replica, |bus, ctx| bus.start_manual_failover(ctx, mode, ""))
}

/// Returns a node's log lines at `notice` level or above, starting at line index `from`. Lines
/// about replication are excluded.
fn log_since(lab: &Lab, node: usize, from: usize) -> Vec<String> {
    let about_replication = [
        "MASTER <-> REPLICA",
        "Connecting",
        "Reconnecting",
        "Connection with",
        "Caching",
        "Discarding",
        "Setting secondary",
        "Replica ",
        "Partial",
        "Before turning",
        "Non block",
        "Master r",
        "Trying",
        "Successful",
    ];
    lab.lines[from..]
        .iter()
        .filter(|line| line.node == node && line.level >= Level::Notice)
        .map(|line| line.text.clone())
        .filter(|text| !about_replication.iter().any(|start| text.starts_with(start)))
        .collect()
}

#[test]
fn lagging_replica_delays_failover_8_5_6() {
    for inject in [false, true] {
        let mut lab = converged();
        lab.inject_defects(inject.then_some(Defect::ManualFailoversDoNotWait));
        lab.node(1).replication.history.offset += 100;
        fail_over(&mut lab, 4, FailoverMode::Coordinated);
        assert_eq!(lab.node(1).clients_paused(), !inject);
        lab.run(300);
        assert_eq!(lab.node(4).bus.is_master(), inject);
    }
}

#[test]
fn manual_failover_completes_between_crons_8_5_7() {
    let mut lab = converged();
    let (from, start) = (lab.lines.len(), lab.now);
    assert_eq!(fail_over(&mut lab, 4, FailoverMode::Coordinated), Reply::ok());
    assert_eq!(lab.now, start, "the failover should complete between two cron runs");
    assert_eq!(
        log_since(&lab, 4, from),
        [
            "Manual failover user request accepted.",
            "Received replication offset for paused master manual failover: 14",
            "All master replication stream processed, manual failover can start.",
            "Start of election delayed for 0 milliseconds (rank #0, offset 14).",
            "Starting a failover election for epoch 4.",
            "Currently unable to failover: Waiting for votes, but majority still not reached.",
            "Failover election won: I'm the new master.",
            "configEpoch set to 4 after successful failover",
        ]
    );
    let granted = format!("Failover auth granted to {} for epoch 4", id(4));
    assert_eq!(
        log_since(&lab, 1, from),
        [
            format!("Manual failover requested by replica {}.", id(4)),
            granted.clone(),
            format!(
                "Configuration change detected. Reconfiguring myself as a replica of {}",
                id(4)
            ),
        ],
        "the paused master should also vote"
    );
    assert_eq!(log_since(&lab, 0, from), [granted]);
    assert_eq!(lab.node(1).bus.my_master(), lab.find(1, 4));
    assert!(!lab.node(4).bus.manual_failover.in_progress());
}

#[test]
fn only_a_replica_that_knows_its_master_can_fail_over_9_15() {
    let mut lab = converged();
    let error = |reply: Reply| reply.error().unwrap_or_default().to_owned();
    assert_eq!(
        error(fail_over(&mut lab, 1, FailoverMode::Force)),
        "ERR You should send CLUSTER FAILOVER to a replica"
    );
    let master = lab.peer(4, 1);
    lab.node(4).bus.table.set_flags(master, Flags::PFAIL);
    assert_eq!(
        fail_over(&mut lab, 4, FailoverMode::Force),
        Reply::ok(),
        "PFAIL should not block the command"
    );
    lab.node(4).bus.table.set_flags(master, Flags::FAIL);
    assert_eq!(
        error(fail_over(&mut lab, 4, FailoverMode::Coordinated)),
        "ERR Master is down or failed, please use CLUSTER FAILOVER FORCE"
    );
    let me = lab.node(4).bus.myself;
    lab.node(4).bus.table.peer_mut(me).set_replica_of(None);
    assert_eq!(
        error(fail_over(&mut lab, 4, FailoverMode::Takeover)),
        "ERR I'm a replica but my master is unknown to me"
    );
}

#[test]
fn force_waits_for_the_next_cron_15_31() {
    let mut lab = converged();
    let start = lab.now;
    assert_eq!(fail_over(&mut lab, 4, FailoverMode::Force), Reply::ok());
    assert!(!lab.node(4).bus.is_master(), "OK should only mean that the failover has started");
    lab.run_until(100, |lab| lab.node(4).bus.is_master());
    assert!(lab.now > start);
    assert_eq!(lab.count(4, 1, MessageType::MfStart), 0);
}

#[test]
fn takeover_skips_election_and_bumps_epoch_15_31() {
    let mut lab = converged();
    fail_over(&mut lab, 4, FailoverMode::Takeover);
    assert!(lab.node(4).bus.is_master(), "the takeover should be immediate");
    assert_eq!(lab.count(4, 0, MessageType::AuthRequest), 0);
    let me = lab.node(4).bus.myself;
    assert_eq!(lab.node(4).bus.table.peer(me).config_epoch, Epoch(4));
    assert!(lab.logged(4, "New configEpoch set to 4"));

    let mut lab = converged();
    let me = lab.node(4).bus.myself;
    lab.node(4).bus.table.peer_mut(me).config_epoch = Epoch(3);
    let from = lab.lines.len();
    fail_over(&mut lab, 4, FailoverMode::Takeover);
    assert_eq!(
        lab.node(4).bus.table.peer(me).config_epoch,
        Epoch(3),
        "the highest epoch should not be bumped"
    );
    assert_eq!(log_since(&lab, 4, from), ["Taking over the master (user request)."]);
}

#[test]
fn a_replica_that_lags_waits_for_the_end_of_the_stream_8_5_6() {
    let mut lab = converged();
    lab.node(1).replication.history.offset += 100;
    lab.on_bus(4, |bus, ctx| bus.start_manual_failover(ctx, FailoverMode::Coordinated, ""));
    assert_eq!(lab.node(4).bus.manual_failover.master_offset, Some(114));
    lab.run(3_000);
    assert!(!lab.node(4).bus.is_master());
    let from = lab.lines.len();
    lab.run(2_200);
    for node in [1, 4] {
        assert_eq!(
            log_since(&lab, node, from),
            ["Manual failover timed out."],
            "both sides should time out after 5 s"
        );
    }
    assert!(!lab.node(4).bus.manual_failover.in_progress());
}

#[test]
fn paused_master_sends_no_replication_pings_8_5_3() {
    let mut lab = converged();
    lab.node(1).replication.history.offset += 100;
    let offset = lab.node(1).replication.history.offset;
    fail_over(&mut lab, 4, FailoverMode::Coordinated);
    lab.node(1).replication.cron_loops = 0;
    lab.run(1_500);
    assert_eq!(lab.node(1).replication.history.offset, offset);
}

#[test]
fn a_paused_master_pings_its_successor_at_every_cron_7_4_4() {
    let mut lab = converged();
    lab.node(1).replication.history.offset += 100;
    fail_over(&mut lab, 4, FailoverMode::Coordinated);
    let before = lab.count(1, 4, MessageType::Ping);
    lab.run(1_000);
    assert_eq!(lab.count(1, 4, MessageType::Ping) - before, 10);
    assert!(lab.sent.iter().rev().find(|sent| sent.from == 1).unwrap().packet.paused);
}

#[test]
fn quick_second_failover_reuses_stale_votes_15_12() {
    let mut lab = converged();
    fail_over(&mut lab, 4, FailoverMode::Coordinated);
    lab.run(600);
    fail_over(&mut lab, 1, FailoverMode::Coordinated);
    lab.run(1_500);
    assert_eq!(lab.node(4).bus.my_master(), lab.find(4, 1));
    let (from, requests) = (lab.lines.len(), lab.count(4, 0, MessageType::AuthRequest));
    fail_over(&mut lab, 4, FailoverMode::Coordinated);
    let lines = log_since(&lab, 4, from);
    assert_eq!(
        lines[..4],
        [
            "Manual failover user request accepted.",
            "Received replication offset for paused master manual failover: 14",
            "All master replication stream processed, manual failover can start.",
            "Failover election won: I'm the new master.",
        ]
    );
    assert_eq!(lab.count(4, 0, MessageType::AuthRequest), requests, "no votes should be requested");
    lab.run(3_000);
    let text =
        format!("Configuration change detected. Reconfiguring myself as a replica of {}", id(1));
    assert!(
        log_since(&lab, 4, from).contains(&text),
        "the real master's next packet should undo the failover"
    );
    let start = "Full resync from master: ";
    assert!(lab.lines[from..].iter().any(|l| l.node == 4 && l.text.starts_with(start)));
}

#[test]
fn second_failover_before_retry_time_expires_15_12() {
    let mut lab = converged();
    fail_over(&mut lab, 4, FailoverMode::Coordinated);
    lab.run(600);
    fail_over(&mut lab, 1, FailoverMode::Coordinated);
    // The previous election is now between two and four node timeouts (4 to 8 s) old.
    lab.run(3_500);
    let from = lab.lines.len();
    fail_over(&mut lab, 4, FailoverMode::Coordinated);
    assert_eq!(
        log_since(&lab, 4, from).last().unwrap(),
        "Currently unable to failover: Failover attempt expired."
    );
    assert!(!lab.node(4).bus.is_master());
}

#[test]
fn each_failover_mode_starts_differently_8_5_1() {
    for (mode, line, requests) in [
        (FailoverMode::Coordinated, "Manual failover user request accepted.", 1),
        (FailoverMode::Force, "Forced failover user request accepted.", 0),
        (FailoverMode::Takeover, "Taking over the master (user request).", 0),
    ] {
        let mut lab = converged();
        lab.isolate(4);
        lab.clear_records();
        assert_eq!(fail_over(&mut lab, 4, mode), Reply::ok());
        assert!(lab.logged(4, line), "{mode:?}");
        assert_eq!(lab.count(4, 1, MessageType::MfStart), requests, "{mode:?}");
        assert_eq!(lab.node(4).bus.is_master(), mode == FailoverMode::Takeover);
    }
}

#[test]
fn mfstart_pauses_writes_and_sends_ping_8_5_2() {
    let mut lab = converged();
    lab.cut.insert((1, 4));
    lab.clear_records();
    fail_over(&mut lab, 4, FailoverMode::Coordinated);
    assert!(lab.logged(1, &format!("Manual failover requested by replica {}.", id(4))));
    assert_eq!(lab.node(1).clients.pause, Some(Pause::Writes));
    let pings: Vec<bool> = lab
        .sent
        .iter()
        .filter(|sent| (sent.from, sent.packet.kind) == (1, MessageType::Ping))
        .map(|sent| sent.packet.paused)
        .collect();
    assert_eq!(pings, [true], "the replica should get one PING with the PAUSED flag");
}

/// The expected values were observed on the bus of each real server.
#[test]
fn paused_flag_on_winner_pong_depends_on_version_8_5_8() {
    for (name, is_paused) in [
        ("redis-7.0", true),
        ("redis-8.2", true),
        ("redis-8.10", false),
        ("valkey-8.1", false),
        ("valkey-9.1", false),
    ] {
        let mut lab = converged();
        lab.set_version(Version::named(name).unwrap());
        // Some versions log every slot that moves.
        lab.out.log_level = None;
        lab.clear_records();
        fail_over(&mut lab, 4, FailoverMode::Coordinated);
        lab.run(200);
        let announced = lab.sent.iter().find(|sent| {
            (sent.from, sent.packet.kind) == (4, MessageType::Pong) && sent.packet.flags.is_master()
        });
        assert_eq!(announced.map(|sent| sent.packet.paused), Some(is_paused), "{name}");
    }
}

#[test]
fn a_manual_failover_is_given_up_after_five_seconds_7_6() {
    let mut lab = converged();
    lab.cut.extend([(1, 4), (4, 1)]);
    fail_over(&mut lab, 4, FailoverMode::Coordinated);
    lab.run(4_990);
    assert!(lab.node(4).bus.manual_failover.in_progress());
    lab.run(120);
    assert!(!lab.node(4).bus.manual_failover.in_progress());
    assert!(lab.logged(4, "Manual failover timed out."));
}

#[test]
fn the_pause_outlives_the_failover_8_5_4() {
    let mut lab = converged();
    fail_over(&mut lab, 4, FailoverMode::Coordinated);
    assert!(!lab.node(1).bus.is_master() && !lab.node(1).bus.manual_failover.in_progress());
    lab.run(9_900);
    assert_eq!(lab.node(1).clients.pause, Some(Pause::Writes));
    lab.run(300);
    assert_eq!(lab.node(1).clients.pause, None, "the pause should end after ten seconds");
}

#[test]
fn mfstart_from_foreign_replica_is_ignored_5_10() {
    let mut lab = converged();
    let foreign_replica = lab.peer(1, 3);
    let end = lab.outbound(1, foreign_replica, 3);
    lab.on_bus(1, |bus, ctx| bus.receive_mfstart(ctx, end.id, foreign_replica));
    assert!(!lab.node(1).bus.manual_failover.in_progress());
    assert_eq!(lab.node(1).clients.pause, None);
}

#[test]
fn only_the_first_paused_offset_counts_8_5_5() {
    let mut lab = converged();
    lab.node(1).replication.history.offset += 100;
    fail_over(&mut lab, 4, FailoverMode::Coordinated);
    lab.node(1).replication.history.offset += 100;
    lab.run(1_000);
    assert_eq!(lab.node(4).bus.manual_failover.master_offset, Some(114));
}

#[test]
fn a_second_request_starts_all_over_8_5_8() {
    let mut lab = converged();
    lab.node(1).replication.history.offset += 100;
    fail_over(&mut lab, 4, FailoverMode::Coordinated);
    let end = lab.node(4).bus.manual_failover.end;
    lab.run(1_000);
    lab.node(1).replication.history.offset += 100;
    fail_over(&mut lab, 4, FailoverMode::Coordinated);
    let manual = lab.node(4).bus.manual_failover;
    assert_eq!(manual.end, end + Millis(1_000));
    assert_eq!(manual.master_offset, Some(214), "the offset should be requested again");
}

#[test]
fn timeout_is_logged_only_where_in_progress_8_5_9() {
    let mut lab = converged();
    lab.cut.extend([(1, 4), (4, 1)]);
    let from = lab.lines.len();
    fail_over(&mut lab, 4, FailoverMode::Coordinated);
    lab.run(5_200);
    let text = "Manual failover timed out.";
    assert!(log_since(&lab, 4, from).contains(&text.to_owned()));
    assert!(
        !log_since(&lab, 1, from).contains(&text.to_owned()),
        "the master never received MFSTART"
    );
}

#[test]
fn rejected_failover_emits_no_success_notice_8_5_1() {
    for reaches_master in [true, false] {
        let mut lab = converged();
        lab.out.wants_views = true;
        let master = lab.peer(4, 1);
        if !reaches_master {
            lab.act(4, |node, ctx| node.bus.close_link(ctx, master));
        }
        lab.ask(4, "CLUSTER FAILOVER");
        let has_notice = |notice| lab.notices.contains(&(4, notice));
        assert!(has_notice(Notice::AdminCommandReceived(AdminCommand::FailOver)));
        assert_eq!(
            has_notice(Notice::AdminCommandSucceeded(AdminCommand::FailOver)),
            reaches_master
        );
    }
}
