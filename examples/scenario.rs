//! Measures how failover time depends on the node timeout.
//!
//! `cargo run --release --example scenario`

use std::error::Error;
use std::thread::available_parallelism;

use redis_cluster_sim::{Measure, Sweep, load};

const SCENARIO: &str = r#"
[cluster]
masters = 3
replicas-per-master = 1
formed = true

[script]
steps = [
  "wait 5s..6s",
  "kill 7000",
  "wait until 7003 info role = master within 2m",
]
"#;

fn main() -> Result<(), Box<dyn Error>> {
    println!("node timeout  failover: median  slowest of 100");
    for timeout in [1_000, 5_000, 15_000] {
        let set = [format!("config.cluster-node-timeout={timeout}")];
        let plan = load("failover", SCENARIO.as_bytes(), &set)?;
        let measures = [Measure::parse("promotion", &plan)?];
        let sweep = Sweep { plan: &plan, measures: &measures, seeds: "0..99".parse()? };
        let runs = sweep.run(available_parallelism()?, &|| ())?.runs;
        let mut times: Vec<u64> = runs.iter().filter_map(|run| run.values[0]).collect();
        times.sort_unstable();
        let ms = |time: Option<&u64>| time.map_or(0, |time| time / 1_000);
        let (median, slowest) = (ms(times.get(times.len() / 2)), ms(times.last()));
        println!("{timeout:>9} ms  {median:>13} ms  {slowest:>11} ms");
    }
    Ok(())
}
