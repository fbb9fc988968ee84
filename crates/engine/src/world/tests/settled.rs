//! Tests for clusters that start converged.

use crate::network::NodeNo;
use crate::world::tests::harness::LOCALHOST;
use crate::world::{InitialTopology, NodeSetup, Setup, World};
use sim_core::{Seed, Span};
use sim_node::config::Config;
use sim_node::{MessageType, Node, PeerIx};

fn cluster(topology: InitialTopology) -> World {
    let nodes = (0..topology.members().count() as u16)
        .map(|node| NodeSetup::new(LOCALHOST, Config { port: 7_000 + node, ..Config::default() }));
    World::new(Setup { initial_topology: Some(topology), ..Setup::new(Seed(1), nodes.collect()) })
}

fn run(world: &mut World, span: Span) {
    world.run_until(world.now() + span).unwrap();
}

/// Summarises a node's peer table and replication state, excluding timestamps.
fn summarize(node: &Node) -> Vec<String> {
    let bus = node.cluster().unwrap();
    let peer = |at: usize| {
        let (ix, table) = (PeerIx::nth(at), &bus.table);
        let peer = table.peer(ix);
        format!(
            "{:?} {} {} {:?} {:?} {}",
            table.flags(ix),
            peer.config_epoch,
            peer.slot_count,
            peer.replica_of(),
            table.replicas(ix),
            table.link(ix).is_some(),
        )
    };
    let mut known: Vec<String> = (0..bus.table.len()).map(peer).collect();
    let replication = &node.replication;
    known.push(format!("{} {} {}", bus.state_ok, bus.size, bus.current_epoch));
    known.push(format!(
        "{:?} {} {} {}",
        replication.master,
        replication.upstream.is_connected(),
        replication.online().count(),
        replication.good_replicas,
    ));
    known
}

#[test]
fn settled_cluster_matches_long_running_cluster() {
    let mut started = cluster(InitialTopology::evenly_split(3, 2));
    let mut settled = cluster(InitialTopology::evenly_split(3, 2).converged());
    run(&mut started, Span::secs(60));
    run(&mut settled, Span::ZERO);
    for node in (0..9).map(NodeNo) {
        let [long_ago, now] =
            [&started, &settled].map(|world| summarize(world.node(node).unwrap()));
        assert_eq!(long_ago, now, "{node:?}");
    }
    run(&mut settled, Span::secs(60));
    for node in (0..9).map(NodeNo) {
        let [long_ago, now] =
            [&started, &settled].map(|world| summarize(world.node(node).unwrap()));
        assert_eq!(long_ago, now, "{node:?}, later");
    }
}

/// Runs the world for `seconds` and returns the number of pings sent.
fn pings(world: &mut World, seconds: u64) -> u64 {
    let sent = |world: &World| world.stats().sent[MessageType::Ping as usize];
    let before = sent(world);
    run(world, Span::secs(seconds));
    sent(world) - before
}

#[test]
#[ignore = "slow"]
fn settled_cluster_starts_at_steady_ping_rate() {
    for nodes in [6, 60] {
        let mut world = cluster(InitialTopology::evenly_split(nodes, 0).converged());
        let first: Vec<u64> = (0..10).map(|_| pings(&mut world, 2)).collect();
        run(&mut world, Span::secs(400));
        let usual = pings(&mut world, 200) / 100;
        for (at, &pings) in first.iter().enumerate() {
            assert!(pings * 2 > usual && pings < usual * 2, "{at}: {pings} instead of {usual}");
        }
    }
}

#[test]
fn settled_cluster_can_fail_over_immediately() {
    let mut world = cluster(InitialTopology::evenly_split(3, 1).converged());
    run(&mut world, Span::millis(10));
    world.kill(NodeNo(0)).unwrap();
    run(&mut world, Span::secs(30));
    let promoted = world.node(NodeNo(3)).unwrap();
    assert!(promoted.is_master() && promoted.cluster().unwrap().state_ok);
}

#[test]
fn members_connect_normally_if_one_fails_to_start() {
    let mut setup = Setup::new(Seed(1), Vec::new());
    setup.nodes = [7_000, 7_001, 60_000]
        .map(|port| NodeSetup::new(LOCALHOST, Config { port, ..Config::default() }))
        .into();
    let initial_topology = Some(InitialTopology::evenly_split(3, 0).converged());
    let mut world: World = World::new(Setup { initial_topology, ..setup });
    run(&mut world, Span::secs(1));
    assert!(world.node(NodeNo(2)).is_none());
    let table = &world.node(NodeNo(0)).unwrap().cluster().unwrap().table;
    assert!(table.link(PeerIx::nth(1)).is_some());
}
