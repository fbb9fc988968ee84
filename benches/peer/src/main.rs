//! Compares sim with NeXosim, a general-purpose discrete-event simulator, in one process and on one
//! thread.
//!
//! sim runs the full protocol of an idle cluster: cron jobs, gossip, failure detection and
//! replication. The NeXosim nodes only exchange pings and pongs, with the same latency. They are
//! measured twice: once at the cluster's message rate, and once with each node sending a ping every
//! 100 ms.
//!
//! `cargo run --release --manifest-path benches/peer/Cargo.toml [NODES]...`

mod bare;

use std::num::ParseIntError;
use std::time::Duration;

use nexosim::simulation::Simulation;
use rustix::time::{ClockId, clock_gettime};
use sim_core::{Seed, Span};
use sim_engine::{InitialTopology, Setup, World};
use sim_node::config::Config;

/// The allocator of the `sim` executable. Both simulators use it.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A new cluster is not yet idle, so it runs for this many virtual seconds first.
const WARM_UP_SECONDS: u64 = 300;

/// The simulators take turns, so that changes in the machine's load affect them equally.
const ROUNDS: usize = 21;

/// The minimum number of messages in one turn, which makes the cost of refilling the caches small.
const MESSAGES_PER_TURN: f64 = 100_000.0;

/// Returns the CPU time that this thread has used, in seconds.
fn cpu_seconds() -> f64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

/// Times one turn of a simulator that sends `rate` messages per virtual second. Returns virtual
/// seconds per CPU second.
fn speed(rate: f64, run_for_seconds: impl FnOnce(u64)) -> f64 {
    let seconds = (MESSAGES_PER_TURN / rate).ceil();
    let start = cpu_seconds();
    run_for_seconds(seconds as u64);
    seconds / (cpu_seconds() - start)
}

fn run_cluster(world: &mut World, seconds: u64) {
    world.run_until(world.now() + Span::secs(seconds)).expect("no budget is set");
}

fn run_ring(ring: &mut Simulation, seconds: u64) {
    ring.step_until(Duration::from_secs(seconds)).expect("the models are valid");
}

/// Returns an idle cluster, and its messages per virtual second in the second half of the warm-up.
fn idle_cluster(nodes: u16) -> (World, f64) {
    let config = Config { port: 7000, ..Config::default() };
    let initial_topology = Some(InitialTopology::evenly_split(nodes.into(), 0).converged());
    let mut world =
        World::new(Setup { initial_topology, ..Setup::cluster(Seed(1), nodes, 0, &config) });

    let half = WARM_UP_SECONDS / 2;
    run_cluster(&mut world, half);
    let sent_before = world.stats().packets();
    run_cluster(&mut world, half);
    let rate = (world.stats().packets() - sent_before) as f64 / half as f64;
    (world, rate)
}

/// Formats the median of `values`, followed by the quartiles.
fn summary(mut values: Vec<f64>) -> String {
    values.sort_by(f64::total_cmp);
    let [low, median, high] = [1, 2, 3].map(|quarter| values[values.len() * quarter / 4]);
    format!("{median:.2} ({low:.2}-{high:.2})")
}

/// Measures one cluster size and prints the results.
fn compare(nodes: u16) {
    let (mut world, rate) = idle_cluster(nodes);
    let mut same_rate_ring = bare::ring(nodes.into(), rate);
    // Each node sends ten pings and ten pongs per second.
    let fixed_rate = 20.0 * f64::from(nodes);
    let mut fixed_rate_ring = bare::ring(nodes.into(), fixed_rate);

    let start = world.stats();
    let mut speeds = Vec::new();
    let mut same_rate_ratios = Vec::new();
    let mut fixed_rate_ratios = Vec::new();
    for _ in 0..ROUNDS {
        let cluster = speed(rate, |seconds| run_cluster(&mut world, seconds));
        let same = speed(rate, |seconds| run_ring(&mut same_rate_ring, seconds));
        let fixed = speed(fixed_rate, |seconds| run_ring(&mut fixed_rate_ring, seconds));
        speeds.push(cluster);
        same_rate_ratios.push(cluster / same);
        fixed_rate_ratios.push(cluster / fixed);
    }
    let seconds = world.now().since(start.time).0 as f64 / 1e6;
    let timed_rate = (world.stats().packets() - start.packets()) as f64 / seconds;

    println!("\n{nodes} nodes, fingerprint {:016x}", world.fingerprint());
    println!("  messages per virtual second:      {timed_rate:.1} (NeXosim: {rate:.1})");
    println!("  virtual seconds per CPU second:   {}", summary(speeds));
    println!("  vs. NeXosim, same message rate:   {}", summary(same_rate_ratios));
    println!("  vs. NeXosim, a ping every 100 ms: {}", summary(fixed_rate_ratios));
}

fn main() -> Result<(), ParseIntError> {
    let args = std::env::args().skip(1);
    let mut sizes: Vec<u16> = args.map(|arg| arg.parse()).collect::<Result<_, _>>()?;
    if sizes.is_empty() {
        sizes = vec![6, 100, 1_000];
    }

    println!("The speed of sim: median and quartiles of {ROUNDS} rounds.");
    for nodes in sizes {
        compare(nodes);
    }
    Ok(())
}
