//! Applies two minutes of random partitions, and measures convergence and lost writes.
//!
//! `cargo run --release --example partitions`

use redis_cluster_sim::{Cluster, Result, Seed, Span, Workload};

fn main() -> Result {
    for seed in 1..=10 {
        let mut cluster = Cluster::build(Seed(seed))
            .masters(5)
            .replicas(1)
            .node_timeout(Span::secs(2))
            .workload(Workload::new("shop").rate(20))
            .start()?;
        cluster.step("random partitions every 10s for 1s..20s until 2m")?;

        let outcome = match cluster.converge(Span::secs(300)) {
            Ok(took) => format!("converged after {} ms", took.as_millis()),
            Err(error) if error.is_timeout() => "did not converge".to_owned(),
            Err(error) => return Err(error.into()),
        };
        let shop = cluster.workload("shop")?;
        println!(
            "seed {seed:2}: {outcome}, lost {} of {} writes",
            shop.lost(),
            shop.acknowledged()
        );
    }
    Ok(())
}
