//! A large cluster behaves the same whether its dead peers are parked or not. An observer of links
//! gives every connection attempt its own event, and so provides the reference.

use std::cell::RefCell;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::Range;
use std::rc::Rc;

use sim_core::text::Level;
use sim_core::{Ids, RngPurpose, Seed, SmallRngStream, Time};
use sim_engine::{NodeNo, Observer, RecordPayload, Stats, Subscription, WorldRecord};
use sim_runner::{Options, Silence};

const NODES: u32 = 66;
const VERSIONS: [&str; 5] = ["valkey-9.1", "redis-8.10", "redis-6.2.3", "valkey-8.1", "redis-7.2"];
/// A fixed latency makes many events simultaneous.
const LATENCIES: [&str; 3] = ["", "network.latency = '1ms'", "network.latency = '100us..1900us'"];

/// Keeps the time, the node and a hash of each packet and log line.
struct BehaviourLog {
    observes_links: bool,
    records: Vec<(Time, NodeNo, u64)>,
}

impl Observer for BehaviourLog {
    fn subscription(&self) -> Subscription {
        Subscription { links: self.observes_links, ..Subscription::all(Level::Notice) }
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        let mut hasher = DefaultHasher::new();
        let node = match record.payload {
            RecordPayload::Sent { from, to, packet, .. } => {
                (to, packet.kind as u8).hash(&mut hasher);
                packet.gossip.iter().for_each(|entry| entry.node.hash(&mut hasher));
                from
            }
            RecordPayload::Delivered { from, to, .. } => {
                from.hash(&mut hasher);
                to
            }
            RecordPayload::Log { node, text, .. } => {
                text.hash(&mut hasher);
                node
            }
            _ => return,
        };
        self.records.push((record.at, node, hasher.finish()));
    }
}

fn random_fault(rng: &mut SmallRngStream) -> String {
    let [node, other] = [0; 2].map(|_| 7000 + rng.below(NODES));
    let millis = 1 + rng.below(1_500);
    match rng.below(12) {
        0 => format!("restart {node}"),
        1 => format!("kill {node} for {millis}ms"),
        2 => format!("pause {node}"),
        3 => format!("isolate {node} for {millis}ms"),
        4 => format!("isolate {node}"),
        5 => format!("power-off {node}"),
        6 => format!("on {node} cluster forget {{{other}.id}}"),
        7 => format!("on {node} cluster failover force"),
        8 => format!("after {millis}ms kill {node}"),
        9 => format!("stop {node}"),
        10 => format!("cut {node} -> {other}"),
        _ => format!("segfault {node}"),
    }
}

fn random_command(rng: &mut SmallRngStream) -> String {
    let node = 7000 + rng.below(NODES);
    if rng.below(5) == 0 {
        return format!("start {node}");
    }
    let commands = ["cluster nodes", "cluster info", "publish channel message", "set key value"];
    format!("on {node} {}", commands[rng.below(commands.len() as u32) as usize])
}

/// Returns a scenario that loses a zone among other faults, and then only sends commands and starts nodes.
fn random_scenario(seed: u64, faults: u32) -> String {
    let mut rng = Seed(seed).small_stream(RngPurpose::TestCase, 0, 0);
    let mut actions = Vec::from_iter((0..faults).map(|_| random_fault(&mut rng)));
    actions.insert(rng.below(faults + 1) as usize, "kill zone a".to_owned());
    actions.extend((0..4 * faults).map(|_| random_command(&mut rng)));

    let mut steps = Vec::new();
    for action in actions {
        steps.extend([format!("wait {}us", 1 + rng.below(400_000)), action]);
    }
    steps.push("wait 2s".to_owned());

    format!(
        "seed = {seed}\nlimit = '15s'\n{}\nconfig.cluster-node-timeout = 1000\n\
         cluster = {{ masters = {}, replicas-per-master = 1, formed = true, version = '{}', \
         zones = ['a', 'b', 'c'] }}\n\
         script = {{ strict = false, steps = {steps:?} }}",
        LATENCIES[seed as usize % LATENCIES.len()],
        NODES / 2,
        VERSIONS[seed as usize % VERSIONS.len()],
    )
}

fn run(scenario: &str, observes_links: bool) -> (Vec<(Time, NodeNo, u64)>, Stats) {
    let plan = sim_scenario::load("a.toml", scenario.as_bytes(), &[]).unwrap();
    let log = Rc::new(RefCell::new(BehaviourLog { observes_links, records: Vec::new() }));
    let observer = Box::new(Rc::clone(&log));
    let finished =
        sim_runner::run_watched(&plan, &Options::default(), &mut Silence, Some(observer));
    let records = std::mem::take(&mut log.borrow_mut().records);
    (records, finished.world.stats())
}

fn compare(seeds: Range<u64>, faults: u32) {
    let mut parked_runs = 0;
    for scenario in seeds.clone().map(|seed| random_scenario(seed, faults)) {
        let (parked, stats) = run(&scenario, false);
        let (reference, reference_stats) = run(&scenario, true);

        let first_difference = parked.iter().zip(&reference).find(|(one, other)| one != other);
        assert_eq!(first_difference, None, "{scenario}");
        assert_eq!(parked.len(), reference.len(), "{scenario}");
        assert_eq!(stats.dialled, reference_stats.dialled, "{scenario}");
        assert_eq!(stats.lost, reference_stats.lost, "{scenario}");
        parked_runs += usize::from(stats.events < reference_stats.events);
    }
    assert!(2 * parked_runs > seeds.count(), "only {parked_runs} runs have parked a peer");
}

#[test]
fn parking_changes_no_packet() {
    compare(0..1, 0);
}

#[test]
fn parking_waits_for_the_steps_that_depend_on_link_ids() {
    let is_parked = |last_step: &str| {
        let scenario = format!(
            "cluster = {{ masters = {NODES}, formed = true }}\n\
             script.steps = ['kill 7001-7004', 'wait 500ms', '{last_step}', 'wait 1ms']"
        );
        run(&scenario, false).1.events < run(&scenario, true).1.events
    };
    assert!(is_parked("cluster info") && is_parked("start 7001"));
    for step in ["CLIENT LIST", "log 7000", "kill 7005"] {
        assert!(!is_parked(step), "{step}");
    }
}

#[test]
#[ignore = "slow"]
fn parking_changes_nothing_under_random_faults() {
    let is_extended = std::env::var_os("LARGE_SAMPLES").is_some();
    compare(1..if is_extended { 200 } else { 16 }, 3);
}
