//! Tests that a `View` built from records always matches the nodes' actual state.

use std::cell::RefCell;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;

use crate::network::NodeNo;
use crate::world::{InitialTopology, NodeSetup, ProcessStatus, Setup, View, World};
use sim_core::{Millis, NodeIx, Owners, RngPurpose, Seed, SmallRngStream, Span, args};
use sim_node::Flags;
use sim_node::config::Config;

const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const NODES: u32 = 7;

fn cluster(seed: u64) -> World {
    let node = |node: u32| {
        let port = 7000 + node as u16;
        let config = Config { port, node_timeout: Millis(1_000), ..Config::default() };
        NodeSetup::new(LOCALHOST, config)
    };
    let initial_topology = Some(InitialTopology::evenly_split(3, 1));
    let mut world = World::new(Setup {
        initial_topology,
        ..Setup::new(Seed(seed), (0..NODES).map(node).collect())
    });
    // The last node is not a member of the cluster.
    world.start(NodeNo(NODES - 1)).unwrap();
    world
}

/// Applies a random fault or sends a random `CLUSTER` command.
fn disturb(world: &mut World, rng: &mut SmallRngStream) {
    let (node, other) = (NodeNo(rng.below(NODES)), NodeNo(rng.below(NODES)));
    // Faults that are not applicable are ignored.
    let _ = match rng.below(24) {
        0 | 1 => world.kill(node),
        2..=5 => world.start(node),
        6 => world.pause(node),
        7 | 8 => world.resume(node),
        9 => {
            world.partition(&[vec![node, other]]);
            Ok(())
        }
        10 | 11 => {
            world.heal();
            Ok(())
        }
        _ => {
            send_random_command(world, rng, node, other);
            Ok(())
        }
    };
}

fn send_random_command(world: &mut World, rng: &mut SmallRngStream, node: NodeNo, other: NodeNo) {
    let bus = world.node(other).and_then(|other| other.cluster());
    let name = bus.map(|bus| world.ids().id(bus.table.node(bus.myself)).to_string());
    let (name, slot) = (name.unwrap_or_default(), rng.below(16_384));
    let command = match rng.below(12) {
        0 => format!("cluster forget {name}"),
        1 => "cluster reset soft".to_owned(),
        2 => "cluster reset hard".to_owned(),
        3 | 4 => format!("cluster meet 127.0.0.1 {}", 7000 + other.0),
        5 => format!("cluster replicate {name}"),
        6 => "cluster failover".to_owned(),
        7 => "cluster failover takeover".to_owned(),
        8 => "cluster bumpepoch".to_owned(),
        9 => format!("cluster setslot {slot} node {name}"),
        10 => format!("cluster addslots {slot}"),
        _ => format!("cluster delslots {slot}"),
    };
    let client = world.client_connect(LOCALHOST, 7000 + node.0 as u16);
    world.client_send(client, args(command.split(' ')));
}

/// Asserts that the view matches the node's actual state. Returns false without checking if the
/// node is down or crashing, or if its notices are held up by a disk write.
fn agrees(world: &World, view: &View, no: NodeNo) -> bool {
    let node_view = view.node(no);
    let Some(running) = &world.machines[no.index()].running else {
        assert!(!node_view.is_running());
        return false;
    };
    let Some(bus) = running.program.cluster() else { return false };
    let table = &bus.table;
    if !running.deferred.is_empty() || world.status(no) == ProcessStatus::Crashing {
        return false;
    }
    assert_eq!(node_view.is_responsive(), world.status(no) != ProcessStatus::Paused);
    assert_eq!(node_view.id(), Some(table.node(bus.myself)));
    assert_eq!(
        (node_view.state_ok(), node_view.current_epoch()),
        (bus.state_ok, bus.current_epoch)
    );
    assert_eq!(node_view.master_link(), running.program.replication.upstream.is_connected());
    let mut known = 0;
    for &ix in table.order() {
        let (name, flags) = (table.node(ix), table.flags(ix));
        let is_known = ix != bus.myself && !flags.any(Flags::HANDSHAKE);
        known += usize::from(is_known);
        assert_eq!(node_view.knows(name), is_known);
        assert_eq!(
            node_view.suspects(name),
            flags.any(Flags::PFAIL),
            "{no:?} of {name:?}: {flags}"
        );
        assert_eq!(
            node_view.marks_failed(name),
            flags.any(Flags::FAIL),
            "{no:?} of {name:?}: {flags}"
        );
        assert_eq!(node_view.role_of(name), bus.role(ix));
        assert_eq!(node_view.config_epoch_of(name), table.peer(ix).config_epoch);
        let mut reporters: Vec<NodeIx> =
            table.fail_reports(ix).iter().map(|report| table.node(report.reporter)).collect();
        reporters.sort_unstable();
        assert_eq!(node_view.reporters(name).collect::<Vec<_>>(), reporters, "{no:?} of {name:?}");
    }
    assert_eq!(node_view.known().len(), known, "the view should have no extra peers");
    let mut slots = Owners::default();
    for (first, last, owner) in bus.slots.ranges() {
        slots.assign(first, last, Some(table.node(owner)));
    }
    assert_eq!(*node_view.slots(), slots);
    true
}

fn watch(world: &mut World) -> Rc<RefCell<View>> {
    let view = Rc::default();
    world.observe(Box::new(Rc::clone(&view)));
    view
}

fn compare_view_with_nodes(seeds: u64, faults: u32) {
    for seed in 0..seeds {
        let mut world = cluster(seed);
        let view = watch(&mut world);
        let mut rng = Seed(seed).small_stream(RngPurpose::Schedule, 0, 0);
        let (mut compared, mut events) = (0, 0);
        for _ in 0..faults {
            let until = world.now() + rng.span(Span::ZERO, Span::secs(3));
            while world.step_until(until).unwrap() {
                // Check one node per event. A mismatch persists long enough to be caught.
                events += 1;
                compared += u32::from(agrees(&world, &view.borrow(), NodeNo(events % NODES)));
            }
            world.run_until(until).unwrap();
            disturb(&mut world, &mut rng);
        }
        assert!(compared > 5_000 * faults / 60, "{compared} of {events}");
    }
}

#[test]
fn view_matches_nodes_after_every_event() {
    compare_view_with_nodes(1, 15);
}

#[test]
#[ignore = "slow"]
fn view_matches_nodes_after_every_event_with_many_seeds() {
    compare_view_with_nodes(4, 60);
}

#[test]
fn view_added_mid_run_catches_up() {
    let mut world = cluster(1);
    let first = watch(&mut world);
    world.run_until(world.now() + Span::secs(5)).unwrap();
    world.kill(NodeNo(0)).unwrap();
    world.run_until(world.now() + Span::secs(5)).unwrap();
    let mut copy = world.clone();
    for world in [&mut world, &mut copy] {
        let late = watch(world);
        world.run_until(world.now() + Span::secs(1)).unwrap();
        let agreeing = (1..NODES).filter(|&no| agrees(world, &late.borrow(), NodeNo(no)));
        assert_eq!(agreeing.count(), NODES as usize - 1);
    }
    assert!(
        agrees(&world, &first.borrow(), NodeNo(1)),
        "replayed notices should not change an existing view"
    );
}
