//! Benchmarks sweep throughput in seeds per second. Each run kills one master in a cluster of three
//! masters and three replicas, and simulates one minute.

use std::num::NonZeroUsize;

use divan::counter::ItemsCount;
use sim_analysis::sweep::{Measure, Seeds, Sweep};
use sim_core::Seed;
use sim_scenario::plan::Plan;

const FAILOVER: &str = r#"
[config]
cluster-node-timeout = 2000
[cluster]
masters = 3
replicas-per-master = 1
formed = true
[script]
steps = ["wait 5s..6s", "kill 7000", "at +60s expect cluster ok"]
"#;

fn main() {
    divan::main();
}

fn failover() -> (Plan, Vec<Measure>) {
    let plan =
        sim_scenario::load("failover", FAILOVER.as_bytes(), &[]).expect("the scenario is valid");
    let measures = Measure::all_of(&plan);
    (plan, measures)
}

#[divan::bench(sample_count = 20, sample_size = 20)]
fn one_run(bencher: divan::Bencher) {
    let (plan, measures) = failover();
    let seeds: Seeds = "0".parse().expect("a seed");
    let sweep = Sweep { plan: &plan, measures: &measures, seeds };
    let mut seed = 0;
    bencher.counter(ItemsCount::new(1_u64)).bench_local(|| {
        seed += 1;
        sweep.run_one(Seed(seed))
    });
}

/// Loads and runs a rolling restart, whose waits are automatic or written.
#[divan::bench(args = ["automatic", "written"], sample_count = 20, sample_size = 5)]
fn waits(kind: &str) -> String {
    let wait = if kind == "written" { ", 'wait until cluster settles'" } else { "" };
    let steps = (7000..7006).map(|port| format!("'restart {port}'{wait}, 'cluster nodes',"));
    let text = format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n\
         script = {{ auto-wait = {}, steps = [{}] }}",
        kind == "automatic",
        String::from_iter(steps)
    );
    let plan = sim_scenario::load("waits", text.as_bytes(), &[]).expect("the scenario is valid");
    redis_cluster_sim::transcript(&plan).expect("the scenario passes")
}

#[divan::bench(args = [1, 2], sample_count = 5, sample_size = 1)]
fn two_hundred_runs_on_threads(bencher: divan::Bencher, threads: usize) {
    let (plan, measures) = failover();
    let seeds: Seeds = "0..199".parse().expect("seeds");
    let sweep = Sweep { plan: &plan, measures: &measures, seeds };
    let threads = NonZeroUsize::new(threads).expect("the thread count is not zero");
    bencher
        .counter(ItemsCount::new(200_u64))
        .bench_local(|| sweep.run(threads, &|| {}).expect("threads start"));
}
