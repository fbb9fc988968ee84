//! Measures how failover time depends on the node timeout.
//!
//! `cargo run --release --example scenario`

use redis_cluster_sim::{Measure, Result, Seeds, Sweep, load};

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

fn main() -> Result {
    println!("node timeout  failover: median  slowest of 100");
    for timeout in [1_000, 5_000, 15_000] {
        let set = [format!("config.cluster-node-timeout={timeout}")];
        let plan = load("failover", SCENARIO.as_bytes(), &set)?;
        let measures = [Measure::parse("promotion", &plan)?];
        let sweep = Sweep { plan: &plan, measures: &measures, seeds: Seeds::new(0..=99)? };

        let times = sweep.run_all()?.durations("promotion")?;
        let (Some(median), Some(slowest)) = (times.median(), times.max()) else {
            println!("{timeout:>9} ms  no failover");
            continue;
        };
        println!("{timeout:>9} ms  {:>13} ms  {:>11} ms", median.as_millis(), slowest.as_millis());
    }
    Ok(())
}
