//! Tests for how workloads account for writes when masters fail or are partitioned.

use std::ops::ControlFlow;

use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use sim_core::{Span, Time};
use sim_engine::{ClientOutage, Counter, NodeNo, WorkloadSummary};
use sim_runner::{Ending, Record, RecordEvent, Sink};

use crate::common;
use crate::support::size::sample;

mod reach;
mod undecided;
mod wait;

/// A sink that collects workload summaries and the completion time of each step.
#[derive(Default)]
struct WorkloadLog {
    summaries: Vec<WorkloadSummary>,
    steps: Vec<(String, Time)>,
}

impl Sink for WorkloadLog {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        match &record.what {
            RecordEvent::Workload(outcome) => self.summaries.push(outcome.summary.clone()),
            RecordEvent::Step(text, _) => self.steps.push((text.clone(), record.at)),
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

impl WorkloadLog {
    #[track_caller]
    fn done(&self, step: &str) -> Time {
        self.steps.iter().find(|(text, _)| text == step).unwrap().1
    }
}

/// Runs a scenario and asserts that it passes.
#[track_caller]
fn run_passing(text: &str, seed: u64) -> WorkloadLog {
    let plan = sim_scenario::load("a.toml", text.as_bytes(), &[format!("seed={seed}")])
        .unwrap_or_else(|error| panic!("{}", error.render()));
    let mut sink = WorkloadLog::default();
    let summary = sim_runner::run(&plan, &sim_runner::Options::default(), &mut sink).summary;
    assert_eq!(summary.ending, Ending::Done, "seed {seed}: {:?}", summary.failure);
    sink
}

/// Runs a scenario that must pass and returns its workload summaries.
#[track_caller]
fn summaries(text: &str, seed: u64) -> Vec<WorkloadSummary> {
    run_passing(text, seed).summaries
}

/// Runs a scenario and returns its ending and the label of its error.
#[track_caller]
fn failure(text: &str, seed: u64) -> (Ending, String) {
    let plan = sim_scenario::load("a.toml", text.as_bytes(), &[format!("seed={seed}")])
        .unwrap_or_else(|error| panic!("{}", error.render()));
    let mut sink = WorkloadLog::default();
    let summary = sim_runner::run(&plan, &sim_runner::Options::default(), &mut sink).summary;
    let failure = summary.failure.map(|failure| failure.label).unwrap_or_default();
    (summary.ending, failure)
}

/// Builds a scenario that runs `steps` against three masters with replicas, under a workload.
fn cluster(workload: &str, config: &str, steps: &str) -> String {
    let head = common::three_masters(2_000, config);
    format!(
        "{head}[[workload]]\nname = \"w\"\nrate = 200\n{workload}\n[script]\nsteps = [\n\
         'start workload w', 'wait 5s', {steps},\n\
         'stop workload w']\n"
    )
}

#[test]
#[ignore = "slow"]
fn lost_and_extra_writes_are_detected() {
    let then = |steps: &str| {
        let text = cluster("keys = 1", "", "'expect workload w acknowledged > 500'");
        let kept = "'expect workload w lost = 0', 'expect workload w kept = acknowledged', \
                    'expect workload w applied = 0'";
        text.replace("'stop workload w']", &format!("'stop workload w', {steps}, {kept}]"))
    };
    let all = summaries(&then("'wait 1s'"), 1)[0].counter(Counter::Acknowledged);
    let unmet = |steps: &str, found: &str| {
        assert_eq!(failure(&then(steps), 1), (Ending::Unexpected, found.to_owned()));
    };
    unmet("'send via 7000 del w:0:0'", &format!("{all} confirmed writes were lost"));
    unmet("'send via 7000 decr w:0:0'", "1 confirmed write was lost");
    unmet("'send 3 times via 7000 incr w:0:0'", "`applied` is 3");
    // Neither of the nodes that had the key has saved it.
    unmet("'kill 7001 7004'", &format!("{all} confirmed writes were lost"));
}

#[test]
fn failover_on_a_fast_network_loses_no_write() {
    let steps =
        "'wait 0s..1s', 'kill 7000', 'wait until 7003 info role = master within 10s', 'wait 3s'";
    for seed in sample(1, 0..20) {
        let all = summaries(&cluster("", "", steps), seed);
        let counter = |counter| all[0].counter(counter);
        assert!(counter(Counter::Acknowledged) > 1_000, "seed {seed}");
        assert_eq!(counter(Counter::Failovers), 1, "seed {seed}");
        assert_eq!(counter(Counter::Lost), 0, "seed {seed}: {:?}", all[0].losses);
        assert!(counter(Counter::LongestOutage) > 1_000, "seed {seed}: expected an outage");
    }
}

/// Steps that partition a master until it is replaced, and then heal the network.
const CUT_OFF: &str = "'partition 7000 | rest', 'wait until 7003 info role = master within 20s', \
                       'wait 2s', 'heal', 'wait until 7000 info role = slave within 20s', 'wait 2s'";
/// Workload settings for a client on the same side of the partition as 7000. All its keys are in
/// slot 3300, which 7000 owns.
const BESIDE: &str = "beside = \"7000\"\nprefix = \"{b}\"\ntimeout = \"100ms\"";

#[test]
#[ignore = "slow"]
fn minority_writes_are_lost_until_clusterdown() {
    let steps =
        CUT_OFF.replace(", 'wait until 7003", ", 'wait until 7000 state fail', 'wait until 7003");
    for seed in 0..20 {
        let log = run_passing(&cluster(BESIDE, "", &steps), seed);
        let summary = &log.summaries[0];
        let cut = log.done("partition 7000 | rest");
        let stop = log.done("wait until 7000 state fail");
        // A PING is sent half a node timeout after the last PONG, and times out after a full node
        // timeout. `clusterCron` checks both conditions every 100 ms.
        let stopped_ms = stop.since(cut).as_millis();
        assert!((2_000..=3_100).contains(&stopped_ms), "seed {seed}: {stopped_ms} ms");

        let losses: Vec<Time> =
            summary.losses.iter().map(|loss| loss.acknowledged.unwrap().0).collect();
        let (first, last) = (*losses.iter().min().unwrap(), *losses.iter().max().unwrap());
        // The replica has every write from before the partition, except those still in flight.
        assert!(first + Span::millis(10) > cut, "seed {seed}: {first:?} before {cut:?}");
        assert!(first < cut + Span::millis(30), "seed {seed}: {first:?}, cut at {cut:?}");
        assert!(last <= stop + Span::millis(5), "seed {seed}: {last:?}, stopped at {stop:?}");
        assert!(last + Span::millis(30) > stop, "seed {seed}: {last:?}, stopped at {stop:?}");
        assert_eq!(summary.counter(Counter::LostUnexplained), 0, "seed {seed}");

        // Every write acknowledged between the partition and CLUSTERDOWN must be lost. Count these
        // writes by rerunning the same seed and stopping at each of those two points.
        let acknowledged = |steps: &str| {
            summaries(&cluster(BESIDE, "", steps), seed)[0].counter(Counter::Acknowledged)
        };
        let before = acknowledged("'wait 0s'");
        let meanwhile =
            acknowledged("'partition 7000 | rest', 'wait until 7000 state fail'") - before;
        // One more write may have been in flight when the partition began.
        let lost = summary.counter(Counter::Lost);
        assert!((meanwhile..=meanwhile + 1).contains(&lost), "seed {seed}: {lost} of {meanwhile}");
    }
}

#[test]
fn acknowledgement_is_attributed_to_the_node_not_the_address() {
    let text = cluster(
        "keys = 20",
        "",
        "'kill 7004', 'stop 7001', 'move 7001 to 127.0.0.1:7004', 'start 7001', \
         'wait until cluster ok within 1m', 'wait 5s'",
    );
    let summary = &summaries(&text, 1)[0];
    assert_eq!(summary.counter(Counter::Lost), 0, "{summary:?}");
}

/// A partitioned master is replaced, but still acts as the source of a slot migration. The
/// migration recovers acknowledged writes that the new master never received.
#[test]
#[ignore = "slow"]
fn writes_migrated_from_a_stale_master_are_not_lost() {
    let head = common::three_masters(1_000, "");
    let text = format!(
        "{head}version = \"redis-8.10\"\n[[workload]]\nname = \"w\"\nclients = 4\nrate = 100\nkeys = 3000\n\
         started = true\n[script]\nsteps = [\n'partition 7001 | rest for 4500ms',\n\
         'after 1600ms redis-cli -p 7002 cluster migration import 5461 10922',\n'wait 20s',\n\
         'stop workload w']\n"
    );
    let summary = &summaries(&text, 3)[0];
    let figures = [Counter::Lost, Counter::AppliedUnacked].map(|counter| summary.counter(counter));
    assert_eq!(figures, [0, 0], "{summary:?}");
}

#[test]
#[ignore = "slow"]
fn wait_and_min_replicas_limit_minority_losses() {
    for seed in sample(1, 1..=5) {
        let lost = |workload: &str, config: &str| {
            let workload = format!("{BESIDE}\n{workload}");
            summaries(&cluster(&workload, config, CUT_OFF), seed)[0].counter(Counter::Lost)
        };
        let without = lost("", "");
        let with_wait = lost("wait = 1\nwait-limit = \"50ms\"", "");
        let with_min = lost("", "min-replicas-to-write = 1\nmin-replicas-max-lag = 1");
        assert_eq!(with_wait, 0, "seed {seed}: WAIT should prevent all losses");
        assert!(with_min < without, "seed {seed}: {with_min} of {without}");
    }
}

#[test]
fn checking_clients_detect_lost_writes() {
    let workload = format!("{BESIDE}\nkeys = 100\nchecks = true");
    for seed in sample(1, 1..=5) {
        let steps = format!("{CUT_OFF}, 'wait 10s'");
        let all = summaries(&cluster(&workload, "", &steps), seed);
        let counter = |counter| all[0].counter(counter);
        assert!(counter(Counter::Lost) > 50, "seed {seed}");
        // The client's count is approximate. It counts a loss twice if the next write fails, and it
        // can miss a loss if an unacknowledged write was applied.
        let (noticed, lost) = (counter(Counter::DetectedLost), counter(Counter::Lost));
        assert!(noticed.abs_diff(lost) <= lost / 10, "seed {seed}: {noticed} of {lost}");
        assert_eq!(counter(Counter::Reads), counter(Counter::Writes), "seed {seed}");
    }
    let quiet = summaries(&cluster("checks = true", "", "'wait 1s'"), 1);
    assert_eq!(quiet[0].counter(Counter::DetectedLost), 0);
    assert_eq!(quiet[0].counter(Counter::DetectedUnacked), 0);
}

#[test]
#[ignore = "slow"]
fn workload_stops_once_no_command_is_in_flight() {
    for timeout in ["500ms", "30s", "2h"] {
        let text = cluster(&format!("unbounded = true\ntimeout = \"{timeout}\""), "", "'wait 1ms'");
        let text = text.replace("rate = 200\n", "");
        for seed in sample(1, 1..=5) {
            let log = run_passing(&text, seed);
            let (begin, end) = (log.done("wait 1ms"), log.done("stop workload w"));
            let elapsed = end.since(begin);
            assert!(elapsed > Span::ZERO, "seed {seed}: a command should always be in flight");
            assert!(elapsed < Span::millis(10), "seed {seed}: {timeout}: {elapsed:?}");
        }
    }
}

/// After a failover, each list contains the replicated elements, followed by the newly pushed ones.
/// An unacknowledged push may appear twice or not at all.
#[test]
#[ignore = "slow"]
fn list_elements_are_accounted_for_after_failover() {
    let text = common::three_masters(2_000, "")
        + "[[workload]]\nname = \"w\"\ncommand = \"rpush\"\nkeys = 50\nclients = 4\nreads = \"10%\"\n\
           [script]\nsteps = ['start workload w', 'wait 3s', 'cut 7000 -> 7003', 'wait 500ms',\n\
           'kill 7000', 'wait 15s', 'stop workload w']\n";
    let mut lost = 0;
    for seed in sample(1, 1..=5) {
        let all = summaries(&text, seed);
        let summary = &all[0];
        let by_failover = summary.counter(Counter::LostByFailover);
        assert_eq!(summary.failovers, 1, "seed {seed}");
        assert_eq!(summary.losses.len() as u64, by_failover, "seed {seed}: {:?}", summary.events);
        assert_eq!(summary.kept + by_failover, summary.acknowledged, "seed {seed}");
        assert!(summary.kept > 1_000 && summary.reads > 100, "seed {seed}");
        lost += by_failover;
    }
    assert!(lost > 0, "unreplicated writes should be lost");
}

/// Attempts alternate between the dead master and live masters that reply with MOVED.
#[test]
fn redis_rb_cluster_gives_up_after_16_attempts() {
    let text = "[config]\ncluster-node-timeout = 2000\ncluster-require-full-coverage = false\n\
                [cluster]\nmasters = 3\nformed = true\n\
                [[workload]]\nname = \"w\"\nlibrary = \"redis-rb-cluster\"\n\
                [script]\nsteps = ['start workload w', 'wait 5s', 'kill 7000', 'wait 30s',\n\
                'stop workload w']\n";
    for seed in sample(1, 1..=5) {
        let all = summaries(text, seed);
        let moved = all[0].refused.get("MOVED").copied().unwrap_or(0);
        assert!(moved > 10, "seed {seed}: {:?}", all[0].refused);
        assert_eq!(all[0].refused.len(), 1, "seed {seed}: {:?}", all[0].refused);
        assert_eq!(all[0].unreachable + all[0].unanswered, 8 * moved, "seed {seed}");
        assert_eq!(all[0].redirections, 7 * moved, "seed {seed}");
        assert_eq!(all[0].abandoned, 0, "seed {seed}");
        // A failing command backs off four times in its last eight attempts, for 100 ms each. The
        // successful commands between two failures add about 40 ms.
        let milliseconds = 30_000 / moved;
        assert!((425..475).contains(&milliseconds), "seed {seed}: one in {milliseconds} ms");
    }
}

/// The results of the partition experiment described at antirez.com/news/69.
#[derive(Debug, Default)]
struct Experiment {
    writes: [u64; 2],
    failovers: u64,
    /// The lost writes that the clients detected. The original experiment counted losses the same
    /// way.
    lost: u64,
    applied: u64,
}

/// The published results for 24 hours.
const PUBLISHED: Experiment =
    Experiment { writes: [8_500_000; 2], failovers: 1_000, lost: 2_000, applied: 800 };
/// The simulator's results for 24 hours with the scenario's seed, as stated in the manual.
const DOCUMENTED: Experiment =
    Experiment { writes: [9_900_000, 9_800_000], failovers: 1_021, lost: 3_616, applied: 1_027 };

const DAY: u64 = 24 * 60;

impl Experiment {
    fn of(minutes: u64, seed: u64) -> Experiment {
        let path = common::path("scenarios/antirez_partitions.toml");
        let text = std::fs::read_to_string(path).unwrap();
        let all = summaries(&text.replace("until 24h", &format!("until {minutes}m")), seed);
        let sum = |counter| all.iter().map(|one| one.counter(counter)).sum::<u64>();
        assert_eq!(sum(Counter::LostUnexplained), 0, "every loss should have a known cause");
        let found = Experiment {
            writes: [0, 1].map(|client: usize| all[client].counter(Counter::Acknowledged)),
            failovers: all[0].counter(Counter::Failovers),
            lost: sum(Counter::DetectedLost),
            applied: sum(Counter::DetectedUnacked),
        };
        eprintln!("seed {seed}: {found:?}");
        found
    }

    fn frequent(&self) -> [u64; 4] {
        [self.writes[0], self.writes[1], self.failovers, self.applied]
    }
}

/// Asserts that `found` is within a factor of `percent / 100` of `expected`.
#[track_caller]
fn assert_within_factor(found: u64, expected: u64, percent: u64, what: &dyn std::fmt::Debug) {
    let (low, high) = (expected * 100 / percent, expected * percent / 100);
    assert!((low..=high).contains(&found), "{found}, not {low} to {high}: {what:?}");
}

/// Runs the experiment for `minutes` and checks the rates of the frequent events against the
/// published ones.
fn minutes_of_partitions(minutes: u64, seed: u64) -> Experiment {
    let found = Experiment::of(minutes, seed);
    for (found_one, in_a_day) in found.frequent().into_iter().zip(PUBLISHED.frequent()) {
        assert_within_factor(found_one, in_a_day * minutes / DAY, 200, &found);
    }
    found
}

#[test]
#[ignore = "slow"]
fn partition_experiment_matches_published_rates() {
    minutes_of_partitions(20, 69);
}

#[test]
#[ignore = "slow"]
fn partition_experiment_loses_a_plausible_number_of_writes() {
    let (minutes, seeds) = (20, [69, 1, 2, 3]);
    let lost: u64 = seeds.map(|seed| minutes_of_partitions(minutes, seed).lost).iter().sum();
    // A two-hour run typically loses 20 to 80 writes. Over a whole day, most losses come from rare
    // bursts.
    let minutes = minutes * seeds.len() as u64;
    assert!((20 * minutes / 120..=80 * minutes / 120).contains(&lost), "{lost} in {minutes} min");
}

/// Simulating the day takes minutes, so this test reads the results from the snapshot, which
/// `sim test --include-ignored` verifies.
#[test]
fn partition_experiment_matches_over_a_full_day() {
    let snapshot =
        std::fs::read_to_string(common::path("snapshots/antirez_partitions.snap")).unwrap();
    // Returns the number before `label` for each of the two clients.
    let figures = |line_with: &str, label: &str| -> [u64; 2] {
        let lines = snapshot.lines().filter(|line| line.contains(line_with));
        let numbers =
            lines.filter_map(|line| line.split_once(label)?.0.rsplit(' ').next()?.parse().ok());
        numbers.collect::<Vec<u64>>().try_into().unwrap()
    };
    let found = Experiment {
        writes: figures("kept", " acknowledged:"),
        failovers: figures("meanwhile", " failovers")[0],
        lost: figures("clients noticed", " lost").iter().sum(),
        applied: figures("clients noticed", " applied").iter().sum(),
    };
    let same = |expected: &Experiment, percent: u64| {
        for (found_one, expected) in found.frequent().into_iter().zip(expected.frequent()) {
            assert_within_factor(found_one, expected, percent, &found);
        }
        assert_within_factor(found.lost, expected.lost, percent, &found);
    };
    same(&DOCUMENTED, 130);
    same(&PUBLISHED, 300);
}

#[test]
fn clients_skip_a_standalone_server() {
    let text = r#"
        [config]
        cluster-node-timeout = 2000
        [[node]]
        port = 6000
        config = { cluster-enabled = false }
        [[node]]
        port = 7000
        [[node]]
        port = 7001
        [[node]]
        port = 7002
        [[workload]]
        name = "w"
        keys = 1
        [script]
        steps = [
          "start all",
          "redis-cli --cluster create 127.0.0.1:7000 127.0.0.1:7001 127.0.0.1:7002",
          "> yes",
          "wait until cluster ok within 20s",
          "start workload w",
          "wait 1s",
          "send via 7000 set w:0:0 -3",
          "wait 1s",
          "stop workload w",
        ]
    "#;
    let summary = &summaries(text, 1)[0];
    let lost = summary.losses.len() as u64;
    assert!(summary.acknowledged > 150 && lost > 50, "{summary:?}");
    assert_eq!(summary.kept + lost, summary.acknowledged);
    // The key `w:0:0` belongs to the second cluster node, which is the third node in the file.
    let by: Vec<NodeNo> =
        summary.losses.iter().filter_map(|loss| Some(loss.acknowledged?.1)).collect();
    assert!(by.iter().all(|&node| node == NodeNo(2)), "{by:?}");
}

/// Runs the steps under a workload and returns its outages, after asserting that they are sorted
/// and do not overlap.
fn outages(clients: u32, rate: u32, steps: &str, seed: u64) -> Vec<ClientOutage> {
    let workload = format!("clients = {clients}\nkeys = 20");
    let text = cluster(&workload, "", steps).replace("rate = 200", &format!("rate = {rate}"));
    let outages = summaries(&text, seed).remove(0).outages;
    assert!(outages.is_sorted_by_key(|outage| outage.from), "seed {seed}: {outages:?}");
    for (at, one) in outages.iter().enumerate() {
        assert!(one.from <= one.to, "seed {seed}: {one:?}");
        for other in &outages[at + 1..] {
            let apart = one.last < other.first || other.last < one.first;
            assert!(apart || one.to <= other.from, "seed {seed}: {one:?}, {other:?}");
        }
    }
    outages
}

#[test]
#[ignore = "slow"]
fn outage_length_is_independent_of_client_count() {
    let steps = "'kill 7000', 'wait 10s'";
    for seed in 1..=2 {
        let found = [(50, 10), (100, 5), (500, 1)].map(|(clients, rate)| {
            let outages = outages(clients, rate, steps, seed);
            assert!(
                outages.len() <= 3,
                "seed {seed}: expected at most one outage per master: {outages:?}"
            );
            outages.iter().map(ClientOutage::slot_micros).sum::<u64>() / 1_000_000
        });
        let (low, high) = (found.iter().min().unwrap(), found.iter().max().unwrap());
        assert!(*low > 15_000 && high - low < 3_000, "seed {seed}: {found:?}");
    }
}

/// Pairs of a fault and the step that undoes it.
const FAULTS: [(&str, &str); 4] = [
    ("kill 70NN", "start 70NN"),
    ("power-off 70NN", "start 70NN"),
    ("pause 70NN", "resume 70NN"),
    ("partition 70NN | rest", "heal"),
];

#[test]
#[ignore = "slow"]
fn outages_of_a_slot_never_overlap() {
    let fault = (0..FAULTS.len(), 0..6_u32, 1_000..8_000_u32, 10..3_000_u32);
    let cases = (1..60_u32, 1..60_u32, 0..1_000_u64, prop::collection::vec(fault, 1..5));
    let config = Config { cases: 12, failure_persistence: None, ..Config::default() };
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &[7; 32]);
    let outcome =
        TestRunner::new_with_rng(config, rng).run(&cases, |(clients, rate, seed, faults)| {
            let steps = faults.iter().map(|&(fault, node, during, after)| {
                let [begin, end] = [FAULTS[fault].0, FAULTS[fault].1]
                    .map(|step| step.replace("NN", &format!("0{node}")));
                format!("'{begin}', 'wait {during}ms', '{end}', 'wait {after}ms'")
            });
            // `outages` asserts that there is no overlap.
            outages(clients, rate, &steps.collect::<Vec<_>>().join(", "), seed);
            Ok(())
        });
    outcome.unwrap_or_else(|error| panic!("{error}"));
}
