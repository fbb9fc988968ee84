//! Measures how long a master's slots are unavailable after it is killed.
//!
//! `cargo run --release --example failover`

use redis_cluster_sim::{Cluster, ClusterError, Fault, Seed, Span, View};

fn main() -> Result<(), ClusterError> {
    let mut cluster = Cluster::build(Seed(1)).replicas(1).node_timeout(Span::secs(2)).start()?;
    let (master, minute) = (cluster.at(7000)?, Span::secs(60));
    cluster.apply(Fault::Kill(master))?;
    let failed = cluster.run_until(minute, |view| view.has_failed(master))?;
    println!("{:>5} ms until it is marked FAIL", failed.as_millis());
    let served = cluster.run_until(minute, View::serves_all_slots)?;
    println!("{:>5} ms more until its replica serves the slots", served.as_millis());
    Ok(())
}
