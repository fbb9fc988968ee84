//! Tests for emergent behaviour: effects that were measured on real clusters but are not modelled
//! explicitly.

use std::collections::{BTreeMap, BTreeSet};

use sim_runner::Ending;

use super::{CLUSTER, assert_passes, run};
use crate::common;
use crate::support::size::{IS_FULL, sample};

/// Parses `HH:MM:SS.mmm` into milliseconds since midnight.
fn millis(time: &str) -> u64 {
    let mut parts = time.split([':', '.']).map(|part| part.parse::<u64>().unwrap());
    let mut next = || parts.next().unwrap();
    ((next() * 60 + next()) * 60 + next()) * 1_000 + next()
}

/// Returns the time of a step in the transcript, in milliseconds since midnight.
fn step_time(printed: &str, step: &str) -> u64 {
    let is_it = |line: &&str| line.split(' ').skip(2).collect::<Vec<_>>().join(" ") == step;
    millis(printed.lines().find(is_it).unwrap().split(' ').nth(1).unwrap())
}

/// Returns the PID, time (milliseconds since midnight) and message of each log line.
fn lines(printed: &str) -> Vec<(String, u64, String)> {
    let parse = |line: &str| {
        let (pid, _, date, text) = common::log_line(line)?;
        Some((pid.to_owned(), millis(&date[12..]), text.to_owned()))
    };
    printed.lines().filter_map(parse).collect()
}

/// Returns the time of the first line at or after `since` that contains `text`.
fn first(lines: &[(String, u64, String)], since: u64, text: &str) -> Option<u64> {
    lines.iter().find(|(_, at, line)| *at >= since && line.contains(text)).map(|(_, at, _)| *at)
}

#[test]
#[ignore = "slow"]
fn peer_with_inbound_traffic_is_never_pfail_6_1() {
    // 7001 announces a bus port that nothing listens on. Its peers cannot connect to it, but still
    // receive its packets.
    let unreachable = "send on 7001 config set cluster-announce-bus-port 17999";
    for seed in sample(1, 0..20) {
        let head = format!("seed = {seed}\n{}", *CLUSTER);
        for observer in ["7000", "7002", "7005"] {
            let unconnected = format!("wait until {observer} sees 7001 disconnected within 10s");
            let pfail = format!("wait until {observer} sees 7001 pfail within 30s");
            let steps = [unreachable, &unconnected, &pfail];
            let (ending, printed, failure) = run(&head, &steps);
            assert_eq!(ending, Ending::InVain, "seed {seed}: {printed}");
            assert!(failure.starts_with("timed out after 30s"), "seed {seed}: {failure}");
        }
        let fail = "wait until 7000 sees 7001 fail within 10s";
        assert_passes(&head, &[unreachable, "wait 10s", "kill 7001", fail]);
    }
}

#[test]
fn restarted_master_with_slots_is_ok_after_2s_6_6() {
    for seed in sample(5, 0..100) {
        let head = format!("seed = {seed}\n{}", CLUSTER.replace("= 2000", "= 15000"));
        let steps = ["stop 7000", "log 7000", "start 7000", "wait until 7000 state ok", "log 7000"];
        let lines = lines(&assert_passes(&head, &steps));
        let mut starts = lines.iter().filter(|(_, _, text)| text.contains("Redis is starting"));
        let began = starts.next_back().unwrap().1;
        let elapsed = first(&lines, began, "Cluster state changed: ok").unwrap() - began;
        assert!((2_005..=2_045).contains(&elapsed), "seed {seed}: {elapsed} ms");
    }
}

/// A temporary return to `cluster_state:fail` after a partition has healed.
#[derive(Debug)]
struct Flip {
    /// True if this is the node that was partitioned.
    healed: bool,
    pid: String,
    /// The start time, relative to the end of the partition.
    after_ms: u64,
    lasted_ms: u64,
}

/// Partitions a node for 19 s with a 3 s node timeout, then runs `after_heal` and waits 40 s.
/// Returns every `cluster_state:fail` period that began after the partition healed.
fn flips_after_a_heal(network: &str, seed: u64, node: &str, after_heal: &[&str]) -> Vec<Flip> {
    let head = format!("seed = {seed}\n{network}\n{}", CLUSTER.replace("= 2000", "= 3000"));
    let others: Vec<String> =
        (7000..7006).map(|port| port.to_string()).filter(|port| port != node).collect();
    let cut = format!("partition {node} | rest");
    let (of_node, of_others) = (format!("log {node}"), format!("log {}", others.join(" ")));
    let mut steps = vec!["wait 3s..4s", &cut, "wait 19s", &of_others, "heal"];
    steps.extend(after_heal);
    steps.extend(["wait 40s", &of_node, "note others", &of_others]);
    let printed = assert_passes(&head, &steps);
    let heal = step_time(&printed, "heal");
    let (of_node, of_others) = printed.split_once("# others").unwrap();
    let mut flips = Vec::new();
    for (healed, log) in [(true, of_node), (false, of_others)] {
        let mut failed = BTreeMap::new();
        for (pid, at, text) in lines(log).into_iter().filter(|(_, at, _)| *at >= heal) {
            if text.contains("Cluster state changed: fail") {
                failed.insert(pid, at);
            } else if text.contains("Cluster state changed: ok")
                && let Some(since) = failed.remove(&pid)
            {
                let (after_ms, lasted_ms) = (since - heal, at - since);
                flips.push(Flip { healed, pid, after_ms, lasted_ms });
            }
        }
        assert!(failed.is_empty(), "every node should end in the ok state");
    }
    flips
}

/// Compares the simulated `Flip`s with 72 real ones from 24 partitions. The real flips began 7.5 to
/// 9.4 s after the partition healed, when TCP retransmitted the stale packets. They ended 39 to
/// 1,350 ms later, when the next packet from a master arrived.
#[track_caller]
fn assert_like_real(flips: &[Flip]) {
    assert!(flips.iter().all(|flip| (5_000..10_000).contains(&flip.after_ms)), "{flips:?}");
    let mut lasted: Vec<u64> = flips.iter().map(|flip| flip.lasted_ms).collect();
    lasted.sort_unstable();
    let usual = lasted.iter().filter(|lasted| (10..=1_500).contains(*lasted)).count();
    assert!(usual * 10 >= lasted.len() * 9, "{lasted:?}");
    assert!((100..1_000).contains(&lasted[lasted.len() / 2]), "{lasted:?}");
    assert!(lasted.iter().all(|lasted| *lasted < 4_500), "{lasted:?}");
}

/// After the partition heals, the old master receives stale packets that describe the promoted node
/// as a replica. It treats its former slots as unassigned until it hears from the new master again.
/// This happened in all 12 real runs, and no other node changed state.
#[test]
fn stale_packets_take_only_the_healed_master_down_again_3_9_2() {
    let is_replica = ["wait until 7000 info role = slave within 5s"];
    let mut all = Vec::new();
    for seed in sample(1, 0..40) {
        let flips = flips_after_a_heal("", seed, "7000", &is_replica);
        assert!(!flips.is_empty(), "seed {seed}: expected at least one flip");
        assert!(flips.iter().all(|flip| flip.healed), "seed {seed}: {flips:?}");
        all.extend(flips);
    }
    for seed in sample(1, 0..10) {
        let without = "[network]\norphans = false\n";
        let without = flips_after_a_heal(without, seed, "7000", &is_replica);
        assert!(without.is_empty(), "seed {seed}: without stale packets: {without:?}");
    }
    if IS_FULL {
        assert_like_real(&all);
    }
}

/// A partitioned replica is promoted soon after the partition heals. Its delayed packets then
/// arrive and still describe it as a replica, so its peers unassign its slots until they get a
/// newer packet. This happened on all five peers in all 12 real runs.
#[test]
#[ignore = "slow"]
fn stale_packets_from_a_new_master_take_its_peers_down_again_3_9_2() {
    let promoted = [
        "wait 2s",
        "send on 7003 cluster failover force",
        "wait until 7003 info role = master within 5s",
    ];
    let mut all = Vec::new();
    // Ignore the brief state flaps during the failover. They occur when a node learns of the
    // demotion before the promotion, as happened in 4 of 180 real manual failovers.
    let stale = |network: &str, seed: u64| {
        let mut flips = flips_after_a_heal(network, seed, "7003", &promoted);
        flips.retain(|flip| flip.after_ms > 3_000 || flip.lasted_ms > 100);
        flips
    };
    for seed in 0..40 {
        let flips = stale("", seed);
        assert!(flips.iter().all(|flip| !flip.healed), "seed {seed}: {flips:?}");
        let others: BTreeSet<&String> = flips.iter().map(|flip| &flip.pid).collect();
        assert_eq!(others.len(), 5, "seed {seed}: {flips:?}");
        all.extend(flips);
        let without = stale("[network]\norphans = false\n", seed);
        assert!(without.is_empty(), "seed {seed}: without stale packets: {without:?}");
    }
    assert_like_real(&all);
}

/// Returns the time and log message (which includes the epoch) of each election in a log.
fn elections(log: &str) -> Vec<(u64, String)> {
    let mut lines = lines(log);
    lines.retain(|(_, _, text)| text.contains("Starting a failover election"));
    lines.into_iter().map(|(_, at, text)| (at, text)).collect()
}

#[test]
#[ignore = "slow"]
fn loser_of_a_tied_election_retries_after_4_timeouts_8_2() {
    let (mut waits, mut ties) = (Vec::new(), 0);
    for seed in 0..100 {
        let cluster = CLUSTER.replace("= 2000", "= 1000").replace("masters = 3", "masters = 7");
        let head = format!("seed = {seed}\n[network]\nlatency = \"10ms..20ms\"\n{cluster}");
        let steps = [
            "wait 3s",
            "kill 7000 7001 7002",
            "wait until 7007 7008 7009 info role = master within 60s",
            "log 7007",
            "note next",
            "log 7008",
            "note next",
            "log 7009",
        ];
        let printed = assert_passes(&head, &steps);
        let all: Vec<_> = printed.rsplitn(4, "# next").map(elections).collect();
        let is_tied = |at: usize| {
            let mut others = all.iter().enumerate().filter(|(other, _)| *other != at);
            others.any(|(_, other)| other[0].1 == all[at][0].1)
        };
        let tied: Vec<_> = (0..3).filter(|&at| is_tied(at)).map(|at| &all[at]).collect();
        ties += usize::from(!tied.is_empty());
        // A replica that loses the election starts a second election.
        let losers = tied.into_iter().filter(|one| one.len() > 1);
        waits.extend(losers.map(|one| one[1].0 - one[0].0));
    }
    // The expected count is about 20. The margin allows for changes to the simulated delays.
    assert!((14..=26).contains(&ties), "{ties} of 100 runs");
    assert!(waits.len() >= ties, "every tie should have a loser: {} of {ties}", waits.len());
    // The retry starts four node timeouts after the first election was due, plus a new 500 to 1000
    // ms delay and one cron tick.
    assert!(waits.iter().all(|wait| (4_000..5_250).contains(wait)), "{waits:?}");
}
