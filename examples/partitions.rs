//! Applies two minutes of random partitions, and measures how long the cluster takes to converge.
//!
//! `cargo run --release --example partitions`

use std::error::Error;

use redis_cluster_sim::node::config::Config;
use redis_cluster_sim::rng::{Purpose, Seed};
use redis_cluster_sim::stage::Stage;
use redis_cluster_sim::time::{Millis, Span};
use redis_cluster_sim::world::Setup;
use redis_cluster_sim::world::schedule::{NetworkBaseline, RandomPartitions};

fn main() -> Result<(), Box<dyn Error>> {
    let config = Config { port: 7000, node_timeout: Millis(2_000), ..Config::default() };
    for seed in (1..=10).map(Seed) {
        let mut stage = Stage::new(Setup::cluster(seed, 5, 1, &config));
        stage.run_until_condition(stage.now() + Span::secs(60), Stage::is_quiescent)?;

        let until = stage.now() + Span::secs(120);
        let lasts = (Span::secs(1), Span::secs(20));
        let partitions = RandomPartitions { every: Span::secs(10), lasts, until };
        let rng = |node| seed.small_stream(Purpose::Schedule, u64::from(node), 0);
        let schedule =
            partitions.schedule(&NetworkBaseline::of(&stage.world), |node| rng(node.0))?;
        let faults = schedule.len();
        stage.schedule(schedule);
        stage.run_until(until)?;

        let has_converged =
            stage.run_until_condition(until + Span::secs(300), Stage::is_quiescent)?;
        let took = stage.now().since(until).as_micros() / 1_000_000;
        let epoch =
            stage.world.node(redis_cluster_sim::world::NodeNo(0)).and_then(|node| node.cluster());
        let epoch = epoch.map_or(0, |bus| bus.current_epoch.0);
        match has_converged {
            true => {
                println!(
                    "seed {:2}: {faults} faults, epoch {epoch}, converged after {took} s",
                    seed.0
                )
            }
            false => {
                println!("seed {:2}: {faults} faults, epoch {epoch}, did not converge", seed.0)
            }
        }
    }
    Ok(())
}
