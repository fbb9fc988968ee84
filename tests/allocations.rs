//! Checks that the engine and its nodes reuse their buffers and do not allocate in the steady
//! state, and that the record of data grows linearly.
//!
//! This file must contain only one test, because allocations are counted for the whole process.

use std::alloc::System;

use sim_core::{Millis, Seed, Span};
use sim_engine::{Setup, World};
use sim_node::config::Config;
use sim_runner::{Options, Silence};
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

/// Returns the number of bytes allocated by a checked run that loses `keys` keys.
fn measure_loss(keys: u64) -> usize {
    let text = format!(
        "cluster = {{ masters = 3, formed = true }}\n\
         script.steps = ['on 7002 debug populate {keys} {{a}}', 'kill 7002']"
    );
    let plan = sim_scenario::load("test", text.as_bytes(), &[]).unwrap();
    let region = Region::new(ALLOCATOR);
    let finished = sim_runner::run(&plan, &Options::default().check_invariants(), &mut Silence);
    assert_eq!(finished.report.unwrap().data.lost_keys(), Some(keys));
    region.change().bytes_allocated
}

#[test]
fn allocations_are_bounded() {
    an_idle_cluster_allocates_nothing();
    the_record_of_data_grows_linearly();
}

fn the_record_of_data_grows_linearly() {
    let [small, medium, large] = [500, 2_000, 8_000].map(measure_loss);
    // The second increase is 4 times the first if growth is linear, and 16 times if quadratic.
    assert!(large - medium < 5 * (medium - small), "{small}, {medium}, {large}");
}

fn an_idle_cluster_allocates_nothing() {
    let (packets, allocations) = measure_idle_minute(30, 0);
    assert!(packets > 30_000, "{packets}");
    assert_eq!(allocations, 0);
    // With replicas, the replication backlogs of the masters still grow.
    let (packets, allocations) = measure_idle_minute(15, 1);
    assert!(packets > 30_000, "{packets}");
    assert!(allocations <= 30, "{allocations} allocations for {packets} packets");
}
