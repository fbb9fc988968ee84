//! Tests for failover elections (§8.2, §8.3).

use super::*;
use crate::lab::{Lab, id};
use crate::wire::packet::MessageType;
use sim_core::Defect;
use sim_core::text::Level;

/// Returns a converged cluster with three masters and `replicas` synced replicas.
fn converged(replicas: usize, node_timeout: i64) -> Lab {
    let mut lab = Lab::formed(3, replicas, node_timeout);
    lab.run(4_000);
    lab
}

/// Returns a node's log lines at `notice` level or above, starting at line index `from`.
fn log_since(lab: &Lab, node: usize, from: usize) -> Vec<String> {
    let lines = lab.lines[from..].iter();
    lines
        .filter(|line| line.node == node && line.level >= Level::Notice)
        .map(|line| line.text.clone())
        .collect()
}

fn starting_with<'a>(lines: &'a [String], start: &str) -> Vec<&'a String> {
    lines.iter().filter(|line| line.starts_with(start)).collect()
}

#[test]
fn replica_of_failed_master_wins_election_8_2() {
    let mut lab = converged(3, 1_000);
    let from = lab.lines.len();
    lab.kill(0);
    lab.run(5_000);
    let lines = log_since(&lab, 3, from);
    let at = |start: &str| {
        let found = lines.iter().position(|line| line.starts_with(start));
        found.unwrap_or_else(|| panic!("no `{start}` in {lines:#?}"))
    };
    let fail = at("Cluster state changed: fail");
    let scheduled = at("Start of election delayed for ");
    let requested = at("Starting a failover election for epoch 4.");
    let won = at("Failover election won: I'm the new master.");
    let epoch = at("configEpoch set to 4 after successful failover");
    let ok = at("Cluster state changed: ok");
    assert!(
        fail < scheduled && scheduled < requested && requested < won && won < epoch && epoch < ok
    );
    let new = lab.peer(1, 3);
    assert!(lab.node(1).bus.table.flags(new).is_master());
    assert_eq!(lab.node(1).bus.table.peer(new).slot_count, 5_461);
    for voter in [1, 2] {
        let text = format!("Failover auth granted to {} for epoch 4", id(3));
        assert!(lab.logged(voter, &text));
    }
}

#[test]
fn election_increments_epoch_8_2_8() {
    for (inject, epoch) in [(false, Epoch(4)), (true, Epoch(3))] {
        let mut lab = converged(3, 1_000);
        lab.inject_defects(inject.then_some(Defect::ElectionsKeepTheEpoch));
        lab.kill(0);
        lab.run_until(5_000, |lab| lab.node(3).bus.is_master());
        let me = lab.node(3).bus.myself;
        assert_eq!(lab.node(3).bus.table.peer(me).config_epoch, epoch);
    }
}

fn check_election_delays(seeds: u64) {
    let mut delays = Vec::new();
    for seed in 0..seeds {
        let mut lab = converged(3, 1_000);
        lab.node(3).bus.election.rng =
            sim_core::Seed(seed).stream(sim_core::RngPurpose::Election, 3, 0);
        lab.kill(0);
        lab.run(5_000);
        let time = |start: &str| {
            let mut lines = lab.lines.iter().rev().filter(|line| line.node == 3);
            lines.find(|line| line.text.starts_with(start)).map(|line| line.at).unwrap()
        };
        let announced = lab.lines.iter().find_map(|line| {
            let rest = line.text.strip_prefix("Start of election delayed for ")?;
            rest.split(' ').next()?.parse::<i64>().ok()
        });
        let announced = announced.unwrap();
        let waited = time("Starting a failover election").0 - time("Start of election").0;
        assert!((500..1_000).contains(&announced));
        assert!((0..100).contains(&(waited - announced)) && waited % 100 == 0);
        delays.push(announced);
    }
    delays.sort_unstable();
    delays.dedup();
    assert!(delays.len() as u64 > seeds / 2, "the delay should be random");
}

#[test]
fn election_delay_is_500_to_999_ms_15_22() {
    check_election_delays(3);
}

#[test]
#[ignore = "slow"]
fn election_delay_is_500_to_999_ms_with_many_seeds_15_22() {
    check_election_delays(20);
}

#[test]
fn rank_follows_replication_offset_8_3() {
    let mut lab = converged(9, 1_000);
    for (replica, offset) in [(3, 100), (6, 50), (9, 10)] {
        set_offset(&mut lab, replica, offset);
    }
    lab.run(2_000);
    let from = lab.lines.len();
    lab.kill(0);
    lab.run_until(4_000, |lab| {
        lab.lines[from..].iter().filter(|l| l.text.starts_with("Start of election")).count() == 3
    });
    for (replica, rank, offset) in [(3, 0, 100), (6, 1, 50), (9, 2, 10)] {
        let lines = log_since(&lab, replica, from);
        let line = starting_with(&lines, "Start of election")[0].clone();
        assert!(line.ends_with(&format!("(rank #{rank}, offset {offset}).")), "{line}");
    }
}

#[test]
fn defect_disables_ranks_8_3() {
    for (inject, rank) in [(false, 1), (true, 0)] {
        let mut lab = converged(6, 1_000);
        lab.inject_defects(inject.then_some(Defect::NoRanks));
        let (master, better) = (lab.peer(3, 0), lab.peer(3, 6));
        lab.node(3).bus.table.peer_mut(better).repl_offset = 1_000;
        assert_eq!(lab.on_bus(3, |bus, ctx| bus.rank(ctx, master)), rank);
    }
}

/// Overrides the replication offset that a replica has processed.
fn set_offset(lab: &mut Lab, replica: usize, offset: u64) {
    use crate::replication::upstream::MasterLinkState;
    let MasterLinkState::Connected { position, .. } = &mut lab.node(replica).replication.upstream
    else {
        panic!("the replica is not connected")
    };
    position.offset = offset;
}

#[test]
fn equal_offsets_give_equal_ranks_15_23() {
    let mut lab = converged(6, 1_000);
    let from = lab.lines.len();
    lab.kill(0);
    lab.run(3_000);
    for replica in [3, 6] {
        let lines = log_since(&lab, replica, from);
        assert!(starting_with(&lines, "Start of election")[0].contains("rank #0"));
    }
}

#[test]
fn dead_replica_still_counts_for_rank_15_23() {
    let mut lab = converged(6, 1_000);
    set_offset(&mut lab, 6, 500);
    lab.run(2_000);
    lab.kill(6);
    let from = lab.lines.len();
    lab.kill(0);
    lab.run(4_000);
    assert!(starting_with(&log_since(&lab, 3, from), "Start of election")[0].contains("rank #1"));
}

#[test]
fn rank_update_only_adds_delay_8_2_5() {
    let mut lab = converged(6, 1_000);
    let from = lab.lines.len();
    lab.kill(0);
    lab.run_until(4_000, |lab| {
        let now = lab.now.millis();
        lab.node(3).bus.election.auth_time > now
    });
    let before = lab.node(3).bus.election.auth_time;
    let other = lab.peer(3, 6);
    lab.node(3).bus.table.peer_mut(other).repl_offset = 1_000;
    lab.on_bus(3, Bus::failover_step);
    assert_eq!(lab.node(3).bus.election.auth_time, before + Millis(1_000));
    let text = "Replica rank updated to #1, added 1000 milliseconds of delay.";
    assert_eq!(starting_with(&log_since(&lab, 3, from), text).len(), 1);
    lab.node(3).bus.table.peer_mut(other).repl_offset = 0;
    lab.on_bus(3, Bus::failover_step);
    assert_eq!(lab.node(3).bus.election.auth_time, before + Millis(1_000));
}

#[test]
fn a_replica_that_was_never_connected_does_not_fail_over_15_14() {
    let mut lab = Lab::formed(3, 3, 1_000);
    lab.run(4_000);
    lab.node(3).replication.down_since = 0;
    lab.node(3).replication.upstream = crate::replication::upstream::MasterLinkState::Waiting;
    lab.kill(0);
    let from = lab.lines.len();
    lab.run(12_000);
    let lines = log_since(&lab, 3, from);
    assert!(starting_with(&lines, "Start of election").is_empty());
    let reason = "Currently unable to failover: Disconnected from master for longer than allowed. \
               Please check the 'cluster-replica-validity-factor' configuration option.";
    assert_eq!(starting_with(&lines, reason).len(), 1, "{lines:#?}");
    lab.node(3).config.replica_validity_factor = 0;
    lab.run(2_000);
    assert_eq!(starting_with(&log_since(&lab, 3, from), "Start of election").len(), 1);
}

#[test]
fn epoch_is_saved_before_vote_request_8_2_8() {
    for (inject, remembered) in [(false, Epoch(4)), (true, Epoch(3))] {
        let mut lab = converged(3, 1_000);
        lab.inject_defects(inject.then_some(Defect::ElectionsAreNotSaved));
        lab.kill(0);
        lab.run_until(4_000, |lab| {
            let master = lab.peer(3, 0);
            lab.node(3).bus.table.flags(master).any(Flags::FAIL)
        });
        lab.isolate(3);
        lab.run_until(2_000, |lab| lab.node(3).bus.election.auth_sent);
        lab.kill(3);
        lab.boot(3);
        assert_eq!(lab.node(3).bus.current_epoch, remembered);
    }
}

#[test]
fn cant_failover_log_is_delayed_8_3b() {
    let mut lab = converged(3, 2_000);
    lab.node(3).replication.down_since = 0;
    lab.node(3).replication.upstream = crate::replication::upstream::MasterLinkState::Waiting;
    lab.kill(0);
    let start = "Currently unable to failover: Disconnected";
    lab.run_until(20_000, |lab| lab.lines.iter().any(|line| line.text.starts_with(start)));
    let master = lab.peer(3, 0);
    let failed = lab.node(3).bus.table.history(master).fail_time;
    let elapsed = lab.now.millis() - failed;
    assert!((7_000..=7_110).contains(&elapsed.0), "{elapsed}");
}

#[test]
#[ignore = "slow"]
fn cant_failover_log_repeats_every_300_s_8_3b() {
    let mut lab = converged(3, 1_000);
    lab.node(3).replication.down_since = 0;
    lab.node(3).replication.upstream = crate::replication::upstream::MasterLinkState::Waiting;
    lab.kill(0);
    lab.run(330_000);
    let start = "Currently unable to failover";
    let times: Vec<Millis> =
        lab.lines.iter().filter(|l| l.text.starts_with(start)).map(|l| l.at).collect();
    assert_eq!(times.len(), 2);
    // The log period is measured in whole seconds.
    assert!((299_000..301_100).contains(&(times[1] - times[0]).0));
}

#[test]
fn no_failover_option_prevents_election_8_2_1() {
    let mut lab = converged(3, 1_000);
    lab.node(3).config.replica_no_failover = true;
    lab.kill(0);
    let from = lab.lines.len();
    lab.run(8_000);
    assert!(starting_with(&log_since(&lab, 3, from), "Start of election").is_empty());
    assert_eq!(lab.node(3).bus.election.cant_failover_reason, None);
    let replica = lab.peer(1, 3);
    assert!(
        lab.node(1).bus.table.flags(replica).any(Flags::NOFAILOVER),
        "peers should see the flag"
    );
}

#[test]
fn a_master_without_slots_is_not_replaced_8_2_1() {
    let mut lab = converged(3, 1_000);
    let (failed, new_owner) = (lab.peer(3, 0), lab.peer(3, 1));
    let slots: Vec<_> = lab.node(3).bus.table.peer(failed).slots.iter().collect();
    for slot in slots {
        lab.node(3).bus.del_slot(slot);
        lab.node(3).bus.add_slot(slot, new_owner);
    }
    lab.node(3).bus.table.set_flags(failed, Flags::FAIL);
    let from = lab.lines.len();
    lab.on_bus(3, Bus::failover_step);
    assert!(starting_with(&log_since(&lab, 3, from), "Start of election").is_empty());
}

#[test]
fn election_retries_every_4_timeouts_8_2() {
    let mut lab = converged(3, 1_000);
    lab.kill(0);
    lab.run_until(4_000, |lab| {
        let master = lab.peer(3, 0);
        lab.node(3).bus.table.flags(master).any(Flags::FAIL)
    });
    lab.isolate(1);
    lab.isolate(2);
    let from = lab.lines.len();
    lab.run(20_000);
    let start = "Start of election delayed";
    let times: Vec<Millis> = lab.lines[from..]
        .iter()
        .filter(|line| line.node == 3 && line.text.starts_with(start))
        .map(|line| line.at)
        .collect();
    assert!(times.len() >= 4, "{times:?}");
    for &[earlier, later] in times.array_windows() {
        // The election is scheduled up to 1 s after the log line, and is retried 4 s after that.
        assert!((4_500..=5_100).contains(&(later - earlier).0), "{times:?}");
    }
    let lines = log_since(&lab, 3, from);
    let text = "Currently unable to failover: Waiting for votes, but majority still not reached.";
    assert!(!starting_with(&lines, text).is_empty());
    let text = "Currently unable to failover: Failover attempt expired.";
    assert!(!starting_with(&lines, text).is_empty());
    assert!(lab.node(3).bus.current_epoch.0 >= 6, "each attempt should increment the epoch");
}

#[test]
fn stale_votes_win_next_election_15_11() {
    let mut lab = converged(3, 1_000);
    lab.kill(0);
    lab.run_until(5_000, |lab| lab.node(3).bus.is_master());
    let won = lab.node(3).bus.election.auth_time;
    // Make the winner a replica of another master, and fail that master within two node timeouts of
    // the election.
    let other = lab.peer(3, 1);
    lab.act(3, |node, ctx| {
        node.bus.del_node_slots(node.bus.myself);
        node.with_bus(ctx, |bus, ctx| bus.set_my_master(ctx, other));
        node.bus.table.set_flags(other, Flags::FAIL);
        node.replication.down_since = node.unix_now();
    });
    assert!(lab.now.millis() - won < Millis(2_000));
    let from = lab.lines.len();
    lab.sent.clear();
    lab.on_bus(3, Bus::failover_step);
    let lines = log_since(&lab, 3, from);
    assert!(lines[0].starts_with("Failover election won"), "{lines:#?}");
    assert!(
        starting_with(&lines, "configEpoch set to").is_empty(),
        "the old epoch should be reused"
    );
    assert!(lab.sent.iter().all(|sent| sent.packet.kind != MessageType::AuthRequest));
}
