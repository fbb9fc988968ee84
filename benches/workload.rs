//! Benchmarks a cluster of three masters and three replicas with 200 writes per second and several
//! faults. The throughput is in virtual seconds per wall-clock second.

use divan::counter::ItemsCount;
use sim_runner::{Ending, Silence};
use sim_scenario::plan::Plan;

/// A ten-minute scenario with two crashes, a partition, a pause, and a slow and lossy link.
const FAULTS: &str = r#"
[config]
cluster-node-timeout = 2000
[cluster]
masters = 3
replicas-per-master = 1
formed = true
[[workload]]
name = "shop"
clients = 2
rate = 100
started = true
[script]
steps = [
  "at +30s kill 7000",
  "at +90s start 7000",
  "at +150s partition 7001 | rest",
  "at +180s heal",
  "at +240s pause 7002",
  "at +270s resume 7002",
  "at +330s delay 7003 -> 7004 20ms..80ms",
  "at +390s kill 7003",
  "at +420s start 7003",
  "at +480s drop 5% 7003 -> 7004",
  "at +600s expect cluster ok",
]
"#;
const SECONDS: u64 = 600;

fn main() {
    divan::main();
}

fn run(plan: &Plan) -> u64 {
    let summary = sim_runner::run(plan, &sim_runner::Options::default(), &mut Silence).summary;
    assert_eq!(summary.ending, Ending::Done, "{:?}", summary.failure);
    summary.stats.commands
}

#[divan::bench(sample_count = 5, sample_size = 1)]
fn two_hundred_writes_per_second_and_faults(bencher: divan::Bencher) {
    let plan = sim_scenario::load("faults", FAULTS.as_bytes(), &[]).expect("the scenario is valid");
    bencher.counter(ItemsCount::new(SECONDS)).bench_local(|| run(&plan));
}
