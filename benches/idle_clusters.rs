//! Benchmarks idle clusters and cluster startup.
//!
//! The idle benchmarks start after five minutes of warm-up, and report virtual seconds per
//! wall-clock second. The startup benchmarks measure two cases: a cluster that has already
//! converged, and a cluster whose nodes must first boot and connect.

use divan::counter::ItemsCount;
use sim_core::{Seed, Span};
use sim_engine::{InitialTopology, Setup, World};
use sim_node::config::Config;

fn main() {
    divan::main();
}

fn setup(masters: u16, replicas: u16) -> Setup {
    Setup::cluster(Seed(1), masters, replicas, &Config { port: 7000, ..Config::default() })
}

fn settled(masters: u16, replicas: u16) -> Setup {
    let setup = setup(masters, replicas);
    Setup { initial_topology: setup.initial_topology.map(InitialTopology::converged), ..setup }
}

/// Returns a cluster that has finished warming up.
fn idle_cluster(masters: u16, replicas: u16) -> World {
    let mut world = World::new(settled(masters, replicas));
    run(&mut world, 300);
    world
}

fn run(world: &mut World, seconds: u64) {
    world.run_until(world.now() + Span::secs(seconds)).unwrap();
}

#[divan::bench(args = [(3, 1_000), (6, 1_000), (100, 60), (1_000, 10)], sample_size = 1, sample_count = 5)]
fn masters(bencher: divan::Bencher, (masters, seconds): (u16, u64)) {
    let mut world = idle_cluster(masters, 0);
    bencher.counter(ItemsCount::new(seconds)).bench_local(|| run(&mut world, seconds));
}

#[divan::bench(args = [(3, 1_000), (50, 60)], sample_size = 1, sample_count = 5)]
fn masters_with_a_replica_each(bencher: divan::Bencher, (masters, seconds): (u16, u64)) {
    let mut world = idle_cluster(masters, 1);
    bencher.counter(ItemsCount::new(seconds)).bench_local(|| run(&mut world, seconds));
}

#[divan::bench(args = [100, 1_000], sample_size = 1, sample_count = 5)]
fn converged_startup(bencher: divan::Bencher, masters: u16) {
    bencher.bench_local(|| {
        let mut world: World = World::new(settled(masters, 0));
        run(&mut world, 0);
        world
    });
}

#[divan::bench(args = [100, 1_000], sample_size = 1, sample_count = 1)]
fn first_ten_seconds(bencher: divan::Bencher, masters: u16) {
    bencher.counter(ItemsCount::new(10_u64)).bench_local(|| {
        let mut world: World = World::new(setup(masters, 0));
        run(&mut world, 10);
        world
    });
}
