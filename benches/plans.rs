//! Benchmarks fuzzing throughput in test cases per second on one core. Each case has 3+3 nodes,
//! five random transient faults, and a check that the cluster recovers.
//!
//! `five_faults` runs each case either until the cluster is quiescent or for a full virtual minute.
//! `searched` uses the cases of `sim fuzz`: five faults or administrator commands, two clients and
//! all invariants.

use divan::counter::ItemsCount;
use redis_cluster_sim::fuzz::campaign::Campaign;
use redis_cluster_sim::fuzz::profile::Profile;
use redis_cluster_sim::node::config::Config;
use redis_cluster_sim::rng::{Purpose, Seed, Stream};
use redis_cluster_sim::stage::Stage;
use redis_cluster_sim::time::{Millis, Span, Time};
use redis_cluster_sim::world::schedule::{NetworkBaseline, Schedule};
use redis_cluster_sim::world::{Fault, Formation, NodeNo, Setup};

/// The same allocator as the `sim` executable.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const NODES: u32 = 6;
const FAULTS: usize = 5;
const MINUTE: Time = Time(60_000_000);

fn main() {
    divan::main();
}

/// Generates a random process or network fault.
fn fault(rng: &mut Stream) -> Fault {
    let node = NodeNo(rng.below(NODES));
    match rng.below(5) {
        0 => Fault::Kill(node),
        1 => Fault::Crash(node),
        2 => Fault::Pause(node),
        3 => Fault::Partition(vec![vec![node]]),
        _ => Fault::Partition(vec![vec![node, NodeNo((node.0 + 1) % NODES)]]),
    }
}

/// Generates five faults within twenty seconds, each lasting up to five seconds.
fn schedule(seed: Seed, baseline: &NetworkBaseline) -> Schedule {
    let mut rng = seed.stream(Purpose::Schedule, 0, 0);
    let mut schedule = Schedule::new();
    for _ in 0..FAULTS {
        let begin = baseline.begin + rng.span(Span::secs(4), Span::secs(24));
        let fault = fault(&mut rng);
        let undone = fault.undone(baseline).expect("every generated fault can be undone");
        schedule.add(begin + rng.span(Span::millis(200), Span::secs(5)), undone);
        schedule.add(begin, fault);
    }
    schedule
}

/// Runs one test case. Returns true if the cluster has recovered by the end.
fn run(seed: Seed, to_the_end: bool) -> bool {
    let config = Config { port: 7000, node_timeout: Millis(2_000), ..Config::default() };
    let formed = Some(Formation::even(3, 1).settled());
    let mut stage = Stage::new(Setup { formed, ..Setup::cluster(seed, 3, 1, &config) });
    let faults = schedule(seed, &NetworkBaseline::of(&stage.world));
    stage.schedule(faults);
    match to_the_end {
        true => stage.run_until(MINUTE).map(|()| stage.is_quiescent()),
        false => stage.run_until_quiescent(MINUTE),
    }
    .expect("no budget is set")
}

#[divan::bench(args = [false, true], sample_count = 20, sample_size = 20)]
fn five_faults(bencher: divan::Bencher, to_the_end: bool) {
    let mut seed = 0;
    bencher.counter(ItemsCount::new(1_u64)).bench_local(|| {
        seed += 1;
        run(Seed(seed), to_the_end)
    });
}

#[divan::bench(sample_count = 20, sample_size = 20)]
fn searched(bencher: divan::Bencher) {
    let mut profile = Profile::default();
    (profile.masters, profile.replicas, profile.steps) = ((3, 3), (1, 1), (5, 5));
    let campaign = Campaign { profile, ground: None };
    let mut seed = 0;
    bencher.counter(ItemsCount::new(1_u64)).bench_local(|| {
        seed += 1;
        campaign.run_one(Seed(seed)).expect("generated cases are valid")
    });
}
