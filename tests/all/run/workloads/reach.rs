//! Tests for workloads whose nodes move or become unreachable.

use std::net::{Ipv4Addr, SocketAddr};

use sim_core::{Seed, Span, Time};
use sim_engine::{
    ClientGroups, NodeNo, Pace, Setup, Simulation, WorkloadDriver, WorkloadSettings,
    WorkloadSummary,
};
use sim_node::config::Config;

use super::{cluster, summaries};
use crate::common;
use crate::support::size::sample;

/// Runs the steps under a workload and returns its summary.
#[track_caller]
fn summary_of(workload: &str, steps: &str, seed: u64) -> WorkloadSummary {
    summaries(&cluster(workload, "", steps), seed).remove(0)
}

#[test]
fn write_completes_when_wait_fails() {
    // With this seed, a master replies to a write, is demoted, and then rejects the following WAIT.
    let text = "[config]\ncluster-node-timeout = 500\n[cluster]\nmasters = 5\nreplicas-per-master = 1\n\
        formed = true\n[[workload]]\nname = 'w'\nclients = 3\nwait = 1\n[script]\nsteps = [\n\
        'start workload w', 'pause 7001 for 2s', 'wait 5s']\n";
    let summary = summaries(text, 9_198_600_963_895_802_602).remove(0);
    let refused: u64 = summary.refused.values().sum();
    let completed = summary.acknowledged + refused + summary.too_few_replicas + summary.abandoned;
    assert!(summary.acknowledged > 500 && summary.too_few_replicas > 0, "{summary:?}");
    assert_eq!(completed, summary.writes, "every write should have completed");
}

#[test]
fn time_advances_with_zero_timeouts() {
    let config = Config { port: 7000, ..Config::default() };
    let mut simulation = Simulation::new(Setup::cluster(Seed(1), 3, 0, &config));
    let settings = WorkloadSettings {
        timeout: Span::ZERO,
        back_off: Span::ZERO,
        pace: Pace::Unbounded,
        ..WorkloadSettings::new("w")
    };
    let address = |port: u16| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let (addresses, members) = ([7000, 7001, 7002].map(address), [0, 1, 2].map(NodeNo));
    let workload = WorkloadDriver::new(Seed(1), 0, settings, &addresses, &members);
    simulation.workloads = ClientGroups::new(vec![workload], &mut simulation.world);
    simulation.workloads.named("w").unwrap().start(&simulation.world);
    simulation.run_until(Time(10_000_000)).unwrap();
    assert_eq!(simulation.now(), Time(10_000_000));
}

#[test]
fn clients_follow_a_node_to_its_new_address() {
    let cases = [
        "'stop 7000', 'move 7000 to 10.30.0.9', 'start 7000', 'wait 10s'",
        "'restart 7000 at 10.30.0.9', 'wait 10s'",
        "'restart 7000 at 10.30.0.9:7777 for 1s', 'wait 11s'",
        "'after 1s restart 7000 at 10.30.0.9', 'wait 10s'",
    ];
    for steps in sample(1, cases) {
        let summary = summary_of("", steps, 1);
        assert_eq!(summary.refused.get("MOVED"), None, "{steps}: {summary:?}");
        assert!(summary.longest_outage() < Span::secs(4), "{steps}: {summary:?}");
        assert!(summary.outages.iter().all(|outage| outage.recovered), "{steps}: {summary:?}");
    }
}

#[test]
#[ignore = "slow"]
fn clients_find_nodes_that_have_swapped_their_addresses() {
    let steps = "'stop 7000 7001', 'move 7000 to 10.0.0.1', 'move 7001 to 127.0.0.1:7000', \
        'move 7000 to 127.0.0.1:7001', 'start 7000 7001', 'wait until cluster ok within 30s', 'wait 10s'";
    let summary = summary_of("", steps, 1);
    assert!(summary.outages.iter().all(|outage| outage.recovered), "{summary:?}");
    assert_eq!(summary.refused.get("MOVED"), None, "{summary:?}");
}

#[test]
fn clients_find_the_cluster_after_all_nodes_move() {
    let moves: Vec<String> = (0..6).map(|n| format!("'move 700{n} to 10.0.0.{}'", n + 1)).collect();
    let meets: Vec<String> = (1..6)
        .map(|n| format!("'redis-cli -h 10.0.0.1 -p 7000 cluster meet 10.0.0.{} 700{n}'", n + 1))
        .collect();
    let steps = format!(
        "'stop all', {}, 'start all', {}, 'wait until cluster ok within 30s', 'wait 5s'",
        moves.join(", "),
        meets.join(", ")
    );
    let summary = summary_of("", &steps, 1);
    assert_eq!(summary.outages.len(), 3, "{summary:?}");
    assert!(summary.outages.iter().all(|outage| outage.recovered), "{summary:?}");
}

#[test]
#[ignore = "slow"]
fn all_slots_are_out_while_clients_reach_no_node() {
    let cases = [
        ("kill all", "start all"),
        ("stop all", "start all"),
        ("power-off all", "start all"),
        ("pause all", "resume all"),
    ];
    for (fault, end) in sample(1, cases) {
        let summary = summary_of("clients = 3", &format!("'{fault}', 'wait 30s'"), 1);
        let slot_seconds = summary.slot_seconds();
        assert!((480_000..=493_000).contains(&slot_seconds), "{fault}: {slot_seconds}");
        let steps = format!("'{fault}', 'wait 30s', '{end}', 'wait 20s'");
        let summary = summary_of("clients = 3", &steps, 1);
        let slots: u16 = summary.outages.iter().map(|outage| outage.last - outage.first + 1).sum();
        assert!(slots >= 16_384 && summary.slot_seconds() >= 480_000, "{fault}: {summary:?}");
        assert!(summary.outages.iter().all(|outage| outage.recovered), "{fault}: {summary:?}");
    }
}

#[test]
#[ignore = "slow"]
fn loss_is_not_attributed_to_an_earlier_event() {
    // 7004 is promoted by a manual failover. It is later partitioned and replaced by its old
    // master, but keeps accepting writes for a while.
    let text = common::three_masters(1_000, "")
        + "[network]\nlatency = '1ms'\n[[workload]]\nname = 'w'\nclients = 2\nrate = 10\nkeys = 100\n\
        started = true\n[script]\nsteps = ['after 1s redis-cli -p 7004 cluster failover',\n\
        'after 10s kill 7004 for 1s', 'after 7s partition 7002 7005 | 7000 7001 7003 | 7004 for 10s',\n\
        'wait 50s', 'stop workload w', 'expect invariant manual-failovers-lose-nothing holds']\n";
    let summary = summaries(&text, 5).remove(0);
    assert!(!summary.losses.is_empty());
    for loss in &summary.losses {
        let (event, (acknowledged, _)) = (summary.events[loss.event], loss.acknowledged.unwrap());
        assert!(event.at >= acknowledged, "{loss:?} by {event:?}");
    }
}
