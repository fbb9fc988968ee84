//! Tests that a cloned world behaves identically to the original.

use std::net::{IpAddr, Ipv4Addr};

use crate::network::NodeNo;
use crate::world::{Setup, World};
use sim_core::{Millis, RngPurpose, Seed, Span, args};
use sim_node::config::Config;

const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// Builds three masters with one replica each, with AOF enabled on every second node.
fn cluster(seed: u64) -> World {
    let config = Config { port: 7000, node_timeout: Millis(2_000), ..Config::default() };
    let mut setup = Setup::cluster(Seed(seed), 3, 1, &config);
    setup.nodes.iter_mut().step_by(2).for_each(|node| node.config.appendonly = true);
    World::new(setup)
}

/// Applies a random fault and sends a write. Both depend only on the seed and the round, so
/// identical worlds stay identical.
fn disturb(world: &mut World, seed: u64, round: u64) {
    let mut rng = Seed(seed).stream(RngPurpose::Script, round, 0);
    let node = NodeNo(rng.below(6));
    // Faults that are not applicable are ignored.
    let _ = match rng.below(7) {
        0 => world.kill(node),
        1 => world.start(node),
        2 => world.crash(node),
        3 => world.pause(node),
        4 => world.resume(node),
        5 => {
            world.partition(&[vec![node]]);
            Ok(())
        }
        _ => {
            world.heal();
            Ok(())
        }
    };
    let client = world.client_connect(LOCALHOST, 7000 + rng.below(6) as u16);
    world.client_send(client, args(["SET", &rng.below(100).to_string(), "value"]));
    let span = rng.span(Span::ZERO, Span::secs(4));
    world.run_until(world.now() + span).expect("no event budget is set");
}

/// Returns the fingerprint and every node's nodes.conf.
fn observable_state(world: &World) -> (u64, Vec<Option<String>>) {
    let nodes = (0..6).map(NodeNo);
    (world.fingerprint(), nodes.map(|node| world.nodes_conf(node)).collect())
}

fn check_clones(seeds: u64) {
    for seed in 0..seeds {
        let mut world = cluster(seed);
        (0..10).for_each(|round| disturb(&mut world, seed, round));
        let mut copy = world.clone();
        let before = observable_state(&world);
        (10..25).for_each(|round| disturb(&mut copy, seed, round));
        assert_eq!(observable_state(&world), before, "seed {seed}");
        (10..25).for_each(|round| disturb(&mut world, seed, round));
        assert_eq!(observable_state(&world), observable_state(&copy), "seed {seed}");
        assert_ne!(observable_state(&world), before, "seed {seed}");
    }
}

#[test]
fn clone_is_identical_and_independent() {
    check_clones(1);
}

#[test]
#[ignore = "slow"]
fn clone_is_identical_and_independent_with_many_seeds() {
    check_clones(8);
}
