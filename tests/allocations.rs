//! Checks that the engine and its nodes reuse their buffers and do not allocate in the steady
//! state.
//!
//! This file must contain only one test, because allocations are counted for the whole process.

use std::alloc::System;

use redis_cluster_sim::node::config::Config;
use redis_cluster_sim::rng::Seed;
use redis_cluster_sim::time::{Millis, Span};
use redis_cluster_sim::world::{Setup, World};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// Returns the number of packets and allocations during one minute of an idle cluster.
fn measure_idle_minute(masters: u16, replicas_each: u16) -> (u64, usize) {
    let config = Config { port: 7000, node_timeout: Millis(5_000), ..Config::default() };
    let mut world: World = World::new(Setup::cluster(Seed(1), masters, replicas_each, &config));
    world.run_until(world.now() + Span::secs(120)).unwrap();
    let before = world.stats();
    let region = Region::new(ALLOCATOR);
    world.run_until(world.now() + Span::secs(60)).unwrap();
    let change = region.change();
    (world.stats().packets() - before.packets(), change.allocations + change.reallocations)
}

#[test]
fn an_idle_cluster_allocates_nothing() {
    let (packets, allocations) = measure_idle_minute(30, 0);
    assert!(packets > 30_000, "{packets}");
    assert_eq!(allocations, 0);
    // With replicas, the replication backlogs of the masters still grow.
    let (packets, allocations) = measure_idle_minute(15, 1);
    assert!(packets > 30_000, "{packets}");
    assert!(allocations <= 30, "{allocations} allocations for {packets} packets");
}
