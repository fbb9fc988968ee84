//! Compares sim with NeXosim, a general-purpose discrete-event simulator, in one process and on one
//! thread.
//!
//! sim runs the full protocol of an idle cluster: cron jobs, gossip, failure detection and
//! replication. The NeXosim nodes only exchange pings and pongs, with the same latency. They are
//! measured twice: once at the cluster's message rate, and once with each node sending a ping every
//! 100 ms.
//!
//! `cargo run --release --manifest-path benches/peer/Cargo.toml`

mod bare;

use std::time::{Duration, Instant};

use redis_cluster_sim::node::config::Config;
use redis_cluster_sim::rng::Seed;
use redis_cluster_sim::time::{Span, Time};
use redis_cluster_sim::world::{Formation, Setup, World};

/// The minimum wall-clock time for each measurement.
const LONG_ENOUGH: Duration = Duration::from_secs(2);

/// The benchmark results for a cluster.
struct Pace {
    /// Virtual seconds per wall-clock second.
    speed: f64,
    /// Pings and pongs per virtual second.
    packets: f64,
}

/// Measures an idle cluster running the full protocol.
fn cluster(nodes: u16) -> Pace {
    let config = Config { port: 7000, ..Config::default() };
    let formed = Some(Formation::even(nodes.into(), 0).settled());
    let mut world: World =
        World::new(Setup { formed, ..Setup::cluster(Seed(1), nodes, 0, &config) });
    // Warm up first, since a new cluster is not yet idle.
    world.run_until(Time::ZERO + Span::secs(300)).expect("no budget is set");
    let (begin, sent, clock) = (world.now(), world.stats().packets(), Instant::now());
    while clock.elapsed() < LONG_ENOUGH {
        world.run_until(world.now() + Span::secs(1)).expect("no budget is set");
    }
    let virtual_seconds = world.now().since(begin).0 as f64 / 1e6;
    Pace {
        speed: virtual_seconds / clock.elapsed().as_secs_f64(),
        packets: (world.stats().packets() - sent) as f64 / virtual_seconds,
    }
}

/// Returns the message rate if each node sends a ping every 100 ms.
fn at_each_turn(nodes: u16) -> f64 {
    2.0 * 10.0 * f64::from(nodes)
}

fn main() {
    println!(
        "virtual seconds per wall-clock second, and the cluster's speed relative to NeXosim\n"
    );
    println!(
        "{:>6} {:>10} {:>24} {:>24}",
        "nodes", "cluster", "NeXosim, as many pings", "a ping each 100 ms"
    );
    for nodes in [6, 100, 1_000] {
        let cluster = cluster(nodes);
        let bare = |packets| {
            let speed = bare::speed(nodes.into(), packets, LONG_ENOUGH);
            format!("{speed:>14.0} {:>8.1}x", cluster.speed / speed)
        };
        let (same, each) = (bare(cluster.packets), bare(at_each_turn(nodes)));
        println!("{nodes:>6} {:>10.0} {same:>24} {each:>24}", cluster.speed);
    }
}
