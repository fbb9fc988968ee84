//! Checks the record of data against clients, in random scenarios.
//!
//! The clients write distinct keys with redis-cli on every side of the fuzzer's faults, and look
//! for them at the end with KEYS, DEBUG OBJECT and GET.
//! `DATA_SEEDS=FIRST..LAST` selects other seeds.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::{ControlFlow, RangeInclusive};

use sim_core::{Args, Reply, RngPurpose, Seed, SmallRngStream, Span, args};
use sim_engine::{ClientEvent, DataRecord, NodeNo, World};
use sim_fuzz::{Campaign, Profile};
use sim_node::KeyName;
use sim_runner::{Ending, Options, Record, RecordEvent, Silence, Sink};
use sim_scenario::plan::Plan;

use crate::support::size::{extended, scaled};

const VERSIONS: [&str; 7] =
    ["6.2.3", "redis-7.0", "redis-7.2", "redis-8.2", "redis-8.10", "valkey-8.1", "valkey-9.1"];
/// The prefixes of the keys that exist before the faults. The hash tag selects slot 0.
const OLD_PREFIXES: [&str; 2] = ["old:", "{06S}:"];
const OLD_KEYS: u32 = 20;
/// The numbers of the keys that are written during the faults. No other command prints them.
const NEW_KEYS: RangeInclusive<u32> = 900_000..=900_059;

pub fn seeds(default: RangeInclusive<u64>) -> RangeInclusive<u64> {
    let Some(text) = std::env::var_os("DATA_SEEDS") else { return default };
    let text = text.into_string().unwrap();
    let (first, last) = text.split_once("..").expect("DATA_SEEDS is FIRST..LAST");
    first.parse().unwrap()..=last.parse().unwrap()
}

/// Generates a scenario. Returns its plan and its text.
pub fn scenario(seed: u64, mut profile: Profile) -> (Plan, String) {
    let mut rng = Seed(seed).small_stream(RngPurpose::TestCase, 100, 0);
    profile.clients = 0;
    profile.quiet_period = Span::secs(20);
    let file = Campaign { profile, base: None }.generate_case(Seed(seed));
    let generated = sim_fuzz::trial::load(&file).unwrap();
    let mut file: toml::Table = file.to_toml().unwrap().parse().unwrap();

    let config = file["config"].as_table_mut().unwrap();
    for (name, values) in [
        ("save", ["", "3600 1", "2 1"]),
        ("appendfsync", ["always", "everysec", "no"]),
        ("repl-diskless-load", ["disabled", "on-empty-db", "swapdb"]),
    ] {
        config.insert(name.to_owned(), values[rng.below(3) as usize].into());
    }

    let mut steps = initial_writes();
    for number in NEW_KEYS {
        let delay = 1 + rng.below(12_000);
        let port = 7000 + rng.below(6);
        steps.push(format!(
            "after {delay}ms beside {port}: redis-cli -c -p {port} incrby new:{number} {number}"
        ));
    }
    steps.extend(destructive_steps(&mut rng));
    let faults = file["script"]["steps"].as_array().unwrap().iter();
    let faults = faults.map(|step| step.as_str().unwrap().to_owned());
    steps.extend(faults.filter(|step| !step.starts_with("expect")));

    // Clients can only see a disk through a running server.
    steps.push("heal".to_owned());
    for name in generated.roster.names() {
        steps.push(format!("resume {name}"));
        steps.push(format!("after 1ms start {name}"));
    }
    steps.push("wait 15s".to_owned());

    file["script"]["steps"] = steps.into();
    let text = file.to_string();
    let plan = sim_scenario::load("generated", text.as_bytes(), &[]);
    (plan.unwrap_or_else(|error| panic!("seed {seed}: {}", error.render())), text)
}

/// Writes the old keys, and leaves deleted and expired keys behind in some RDB files.
fn initial_writes() -> Vec<String> {
    let write = |prefix| format!("send {OLD_KEYS} times via 7000 set {prefix}{{n}} v");
    let mut steps = OLD_PREFIXES.map(write).to_vec();
    let removals = [
        "send 6 times via 7000 set gone:{n} v",
        "on 7000 save",
        "on 7004 save",
        "send 3 times via 7000 del gone:{n}",
        "send 6 times via 7000 pexpire gone:{n} 50",
        "wait 500ms",
    ];
    steps.extend(removals.map(str::to_owned));
    steps
}

/// Returns faults that aim at the keys, which the fuzzer's own faults mostly spare.
fn destructive_steps(rng: &mut SmallRngStream) -> Vec<String> {
    let mut steps = Vec::new();
    for _ in 0..rng.below(5) {
        let port = 7000 + rng.below(6);
        let sequence = match rng.below(7) {
            0 => format!("kill {port} for 100ms"),
            1 => format!("power-off {port} for 300ms"),
            2 => format!("kill {port} for 2s; lose disk {port}"),
            3 => format!("snapshot {port}; kill {port} for 2s; restore {port}"),
            4 => format!("redis-cli -p {port} cluster reset"),
            5 => "redis-cli -p 7001 cluster setslot 0 node {7001.id}; \
                  redis-cli -p 7001 cluster bumpepoch"
                .to_owned(),
            _ => "redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from {7000.id} \
                  --cluster-to {7002.id} --cluster-slots 1 --cluster-yes"
                .to_owned(),
        };
        let mut delay = rng.below(8_000);
        for step in sequence.split("; ") {
            delay += 1 + rng.below(1_000);
            steps.push(format!("after {delay}ms {step}"));
        }
    }
    steps
}

/// Collects the output of redis-cli, in which the reply to each INCRBY identifies its key.
#[derive(Default)]
pub struct Acknowledgements(String);

impl Sink for Acknowledgements {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if let RecordEvent::Output(_, _, text) = &record.what {
            self.0 += text;
        }
        ControlFlow::Continue(())
    }
}

impl Acknowledgements {
    fn keys(&self) -> Vec<String> {
        let new = NEW_KEYS.filter(|number| self.0.contains(&format!("(integer) {number}")));
        let mut keys: Vec<String> = new.map(|number| format!("new:{number}")).collect();
        for prefix in OLD_PREFIXES {
            keys.extend((0..OLD_KEYS).map(|number| format!("{prefix}{number}")));
        }
        keys
    }
}

/// A client's access to the servers after a run.
pub trait Reader {
    fn addresses(&self) -> Vec<SocketAddr>;
    /// Returns the reply to the last command, or `None` if the server does not reply.
    fn call(&mut self, node: NodeNo, commands: &[Args]) -> Option<Reply>;
}

impl Reader for World {
    fn addresses(&self) -> Vec<SocketAddr> {
        (0..self.node_count() as u32).map(|node| self.address(NodeNo(node))).collect()
    }

    fn call(&mut self, node: NodeNo, commands: &[Args]) -> Option<Reply> {
        // Another node may have taken the address of one that is down.
        self.pid(node)?;
        // A request takes time, so each one starts from the state at the end of the run.
        let mut world = self.clone();
        let address = world.address(node);
        let client = world.client_connect(address.ip(), address.port());
        for command in commands {
            world.client_send(client, command.clone());
        }

        let deadline = world.now() + Span::secs(5);
        let mut replies = Vec::new();
        while replies.len() < commands.len() {
            if let Some(ClientEvent::Reply(reply)) = world.take_client_event(client) {
                replies.push(reply);
            } else if !world.step_until(deadline).unwrap() {
                return None;
            }
        }
        replies.pop()
    }
}

/// Returns a node that has a key although KEYS omits it, as Redis 8.4 does in unowned slots.
fn hidden_holder(reader: &mut dyn Reader, key: &str) -> Option<NodeNo> {
    (0..reader.addresses().len() as u32).map(NodeNo).find(|&node| {
        let reply = reader.call(node, &[args(["DEBUG", "OBJECT", key])]);
        reply.is_some_and(|reply| reply.error().is_none())
    })
}

/// Returns the nodes that know another node. The cluster's clients never discover the others.
fn members(reader: &mut dyn Reader) -> Vec<NodeNo> {
    let nodes = (0..reader.addresses().len() as u32).map(NodeNo);
    let has_peers = |&node: &NodeNo| {
        let reply = reader.call(node, &[args(["CLUSTER", "NODES"])]);
        reply.is_some_and(|reply| reply.text().unwrap().lines().count() > 1)
    };
    nodes.filter(has_peers).collect()
}

/// Returns whether GET finds a key, or `None` if the cluster does not serve it.
fn is_readable(reader: &mut dyn Reader, mut node: NodeNo, key: &str) -> Option<bool> {
    let mut commands = vec![args(["GET", key])];
    for _ in 0..5 {
        let reply = reader.call(node, &commands)?;
        let Some(error) = reply.error() else { return Some(reply != Reply::Nil) };
        let target: SocketAddr = error.rsplit(' ').next()?.parse().ok()?;
        node = NodeNo(reader.addresses().iter().position(|&address| address == target)? as u32);
        commands = vec![args(["GET", key])];
        if error.starts_with("ASK") {
            commands.insert(0, args(["ASKING"]));
        }
    }
    None
}

/// The results of all seeds.
#[derive(Default)]
pub struct Comparison {
    counts: BTreeMap<String, usize>,
    mismatches: Vec<String>,
}

impl Comparison {
    pub fn add(
        &mut self,
        scenario: &str,
        record: &DataRecord,
        acks: &Acknowledgements,
        reader: &mut dyn Reader,
    ) {
        let mut holders = BTreeMap::new();
        let mut silent = BTreeSet::new();
        for node in (0..reader.addresses().len() as u32).map(NodeNo) {
            let Some(Reply::Array(keys)) = reader.call(node, &[args(["KEYS", "*"])]) else {
                silent.insert(node);
                continue;
            };
            for key in keys {
                holders.entry(key.text().unwrap().to_owned()).or_insert(node);
            }
        }

        let members = members(reader);
        let entry_point = |holder| if members.contains(&holder) { holder } else { members[0] };

        let mut wrong = Vec::new();
        let lost = record.lost();
        for key in acks.keys() {
            let name = KeyName::new(0, key.as_bytes());
            let is_lost = lost.contains(&name);
            let is_stranded = record.stranded.contains(&name);
            let holder = holders.get(&key).copied().or_else(|| hidden_holder(reader, &key));
            let (seen, agrees) = match holder {
                _ if record.unknown.contains(&name) => {
                    ("unknown to the record", !silent.is_empty())
                }
                None if is_stranded => {
                    let mut copies = silent.iter().filter_map(|node| record.stranded_on.get(node));
                    ("stranded out of sight", copies.any(|keys| keys.contains(&name)))
                }
                None => ("missing", is_lost),
                Some(holder) => match is_readable(reader, entry_point(holder), &key) {
                    Some(true) => ("readable", !is_lost && !is_stranded),
                    Some(false) => ("stranded", !is_lost && is_stranded),
                    None => ("stored during an outage", !is_lost),
                },
            };
            *self.counts.entry(seen.to_owned()).or_default() += 1;
            if !agrees {
                wrong.push(format!("{key} is {seen} (lost: {is_lost}, stranded: {is_stranded})"));
            }
        }

        // The record may also list a write whose reply never arrived, but no deleted key.
        for name in lost.iter().copied().chain(&record.stranded) {
            let key = String::from_utf8_lossy(&name.bytes);
            if key.starts_with("gone:") || (lost.contains(name) && holders.contains_key(&*key)) {
                wrong.push(format!("{key} is wrongly listed"));
            }
        }
        for event in record.losses.iter().filter_map(|loss| loss.event) {
            *self.counts.entry(format!("{:?} events", event.cause)).or_default() += 1;
        }
        if !wrong.is_empty() {
            self.mismatches.push(format!("MISMATCH: {}\n{scenario}", wrong.join(", ")));
        }
    }

    pub fn assert_agreement(&self) {
        println!("{:?}", self.counts);
        assert!(self.mismatches.is_empty(), "{}", self.mismatches.join("\n"));
        let has_harm = self.counts.contains_key("missing") || self.counts.contains_key("stranded");
        assert!(has_harm, "these seeds neither lose nor strand a key");
    }
}

fn compare_on_the_model(seeds: impl IntoIterator<Item = u64>) {
    let mut comparison = Comparison::default();
    for seed in seeds {
        let mut profile = Profile::default();
        profile.version = Some(VERSIONS[seed as usize % VERSIONS.len()]);
        let (plan, text) = scenario(seed, profile);

        let options = Options { without_logs: true, ..Options::default() };
        let mut acks = Acknowledgements::default();
        let mut finished = sim_runner::run(&plan, &options.clone().check_invariants(), &mut acks);
        assert_eq!(finished.summary.ending, Ending::Done, "{:?}\n{text}", finished.summary.failure);
        comparison.add(&text, &finished.report.unwrap().data, &acks, &mut finished.world);

        if seed % 10 == 0 {
            let unobserved = sim_runner::run(&plan, &options, &mut Silence);
            assert_eq!(unobserved.summary.fingerprint, finished.summary.fingerprint, "{text}");
        }
    }
    comparison.assert_agreement();
}

#[test]
#[ignore = "slow"]
fn clients_miss_exactly_the_lost_keys() {
    compare_on_the_model(scaled(2..=2, 0..=19));
}

#[test]
#[ignore = "slow"]
fn clients_find_stranded_keys_that_the_server_hides() {
    compare_on_the_model([21_417, 21_494, 21_970]);
}

#[test]
#[ignore = "slow"]
fn clients_miss_exactly_the_lost_keys_in_many_runs() {
    compare_on_the_model(seeds(20..=extended(39, 299)));
}
