//! Tests that an idle cluster sends PINGs at the same rate as a real one (§4.8). The expected rates
//! were measured on loopback.

use sim_core::{Millis, Seed, Span};
use sim_engine::{Setup, World};
use sim_node::MessageType;
use sim_node::config::Config;

const WARM_UP: Span = Span::secs(60);
const MEASURED: Span = Span::secs(120);

/// Returns the number of PINGs that each node sends per second in an idle cluster.
fn ping_rate(masters: u16, replicas_each: u16, node_timeout: Millis) -> f64 {
    let config = Config { port: 7000, node_timeout, ..Config::default() };
    let mut world: World = World::new(Setup::cluster(Seed(1), masters, replicas_each, &config));
    world.run_until(world.now() + WARM_UP).unwrap();
    let before = world.stats();
    world.run_until(world.now() + MEASURED).unwrap();
    let pings = |stats: sim_engine::Stats| stats.sent[MessageType::Ping as usize];
    let sent = (pings(world.stats()) - pings(before)) as f64;
    sent / f64::from(masters * (replicas_each + 1)) / (MEASURED.as_millis() as f64 / 1_000.0)
}

#[track_caller]
fn assert_within_a_tenth(rate: f64, real: f64) {
    let difference = (rate - real).abs() / real;
    assert!(difference < 0.1, "{rate:.2} pings per second and node, real: {real:.2}");
}

#[test]
fn six_nodes_ping_once_a_second_at_15_s() {
    assert_within_a_tenth(ping_rate(3, 1, Millis(15_000)), 1.00);
}

#[test]
fn six_nodes_ping_1_79_times_a_second_at_5_s() {
    assert_within_a_tenth(ping_rate(3, 1, Millis(5_000)), 1.79);
}

#[test]
fn thirty_nodes_ping_2_50_times_a_second_at_15_s() {
    assert_within_a_tenth(ping_rate(15, 1, Millis(15_000)), 2.50);
}

#[test]
#[ignore = "slow"]
fn thirty_nodes_ping_8_98_times_a_second_at_5_s() {
    assert_within_a_tenth(ping_rate(15, 1, Millis(5_000)), 8.98);
}

#[test]
#[ignore = "slow"]
fn sixty_nodes_ping_3_93_times_a_second_at_15_s() {
    assert_within_a_tenth(ping_rate(30, 1, Millis(15_000)), 3.93);
}

#[test]
#[ignore = "slow"]
fn a_hundred_nodes_ping_5_24_times_a_second_at_15_s() {
    assert_within_a_tenth(ping_rate(50, 1, Millis(15_000)), 5.24);
}
