//! The cluster of a closed loop. A run is deterministic, so steps are appended to a scenario, which
//! is then replayed from the start.
//!
//! The value of a key is the number of the generation that wrote it, and 0 stands for a missing key.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use sim_advice::diagnosis::Diagnosis;
use sim_advice::trial::key_in;
use sim_fuzz::trial::load;
use sim_runner::runner::record::{Job, Record, RecordEvent, Sink};
use sim_scenario::file::{ScenarioFile, ScriptTable};
use sim_scenario::plan::Plan;
use sim_store::slot::Slot;

pub const GENERATIONS: u8 = 5;
/// A reshard starts with a master's first slot, and moves ten keys at a time.
const KEYS_IN_FIRST_SLOT: usize = 11;

/// Runs a plan on the model or on real servers.
pub type Backend<'a> = &'a dyn Fn(&Plan, &mut dyn Sink);
/// The value of each key.
pub type Values = Vec<u8>;

pub struct TestCluster<'b> {
    backend: Backend<'b>,
    version: &'static str,
    file: ScenarioFile,
    pub steps: Vec<String>,
    /// The first port of each node, by which steps name it.
    names: Vec<u16>,
    /// The nodes that run from the start.
    first_members: Vec<u16>,
    /// The ports at which a node may listen.
    pub ports: Vec<u16>,
    keys: Vec<(Slot, String)>,
    /// The output of each marked step in the last replay.
    outputs: BTreeMap<usize, String>,
    digest_marks: Vec<usize>,
    first_listing_mark: usize,
    first_info_marks: Vec<usize>,
    /// The data that each stopped node would load.
    disks: BTreeMap<u16, Values>,
    pub log: String,
}

/// The marks of the steps that take a snapshot.
pub struct Probe {
    configs: Vec<usize>,
    servers: Vec<(u16, [usize; 4])>,
}

pub struct Server {
    pub name: Option<u16>,
    pub port: u16,
    listing: String,
    info: String,
    pub values: Values,
    /// The reply to GET for one key of each slot, or `None` for an error.
    reads: Vec<(usize, Option<u8>)>,
}

pub struct StoppedNode {
    pub name: u16,
    /// The ID in its nodes.conf.
    pub id: Option<String>,
    pub values: Values,
}

pub struct Snapshot {
    /// The slot of each key.
    pub slots: Vec<Slot>,
    pub servers: Vec<Server>,
    pub stopped: Vec<StoppedNode>,
}

#[derive(Default)]
struct MarkedOutputs {
    outputs: BTreeMap<usize, String>,
    current: Option<usize>,
    failure: Option<String>,
}

impl Sink for MarkedOutputs {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        match (&record.what, self.current) {
            (RecordEvent::Note(text), _) => self.current = text.parse().ok(),
            (RecordEvent::Output(Job::Foreground, _, text), Some(mark)) => {
                self.outputs.entry(mark).or_default().push_str(text);
            }
            (RecordEvent::End(summary), _) => {
                self.failure = summary.failure.as_ref().map(|it| format!("{it:?}"))
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

pub fn cli(port: u16, command: &str) -> String {
    format!("redis-cli -h 127.0.0.1 -p {port} {command}")
}

fn own_entry(listing: &str) -> Option<&str> {
    listing.lines().find(|line| line.contains("myself"))
}

impl<'b> TestCluster<'b> {
    /// Creates the cluster of `file`, and writes the first generation of all keys.
    pub fn new(mut file: ScenarioFile, version: &'static str, backend: Backend<'b>) -> Self {
        file.script.value.steps = ScriptTable::from_iter(["wait 1s".to_owned()]).steps;
        let text = file.to_toml().unwrap() + "\n[session]\ntyping = '1ms'\n";
        let file: ScenarioFile = toml::from_str(&text).unwrap();
        let plan = load(&file).unwrap();
        let names: Vec<u16> =
            plan.roster.all().map(|node| plan.roster.address(node).port()).collect();
        let formed: usize = plan.masters.iter().map(|master| 1 + master.replicas.len()).sum();
        let first_members = names[..formed].to_vec();
        let mut keys = Vec::new();
        for master in &plan.masters {
            let slots: Vec<Slot> = master.slots.iter().collect();
            for (slot, count) in [(slots[0], KEYS_IN_FIRST_SLOT), (slots[slots.len() / 2], 1)] {
                keys.extend((0..count).map(|number| (slot, format!("{}{number}", key_in(slot)))));
            }
        }

        let mut cluster = TestCluster {
            backend,
            version,
            file,
            steps: vec!["wait until cluster is ok".to_owned()],
            ports: names.clone(),
            names,
            first_members,
            keys,
            outputs: BTreeMap::new(),
            digest_marks: Vec::new(),
            first_listing_mark: 0,
            first_info_marks: Vec::new(),
            disks: BTreeMap::new(),
            log: text,
        };
        cluster.first_listing_mark = cluster.mark(cli(7_000, "cluster nodes"));
        for port in cluster.first_members.clone() {
            let mark = cluster.mark(cli(port, "info server"));
            cluster.first_info_marks.push(mark);
        }

        // Only DEBUG DIGEST-VALUE shows a value on a node that does not serve its slot.
        let key = cluster.keys[0].1.clone();
        for generation in 1..=GENERATIONS {
            cluster.mark(cli(7_000, &format!("set {key} {generation}")));
            let mark = cluster.mark(cli(7_000, &format!("debug digest-value {key}")));
            cluster.digest_marks.push(mark);
        }
        cluster.steps.push("note the faults".to_owned());
        cluster.write(1, 7_000, "");
        cluster.steps.push("wait 1s".to_owned());
        cluster
    }

    pub fn write(&mut self, generation: u8, port: u16, prefix: &str) {
        for keys in self.keys.chunk_by(|a, b| a.0 == b.0) {
            let pairs: String =
                keys.iter().map(|(_, key)| format!(" {key} {generation}")).collect();
            self.steps.push(format!("{prefix}{}", cli(port, &format!("-c mset{pairs}"))));
        }
    }

    pub fn save_all(&mut self) {
        self.steps.extend(self.first_members.iter().map(|port| cli(*port, "save")));
    }

    /// Appends a step, and returns the mark under which its output is stored.
    pub fn mark(&mut self, step: String) -> usize {
        let mark = self.steps.len();
        self.steps.extend([format!("note {mark}"), step]);
        mark
    }

    fn output(&self, mark: usize) -> &str {
        self.outputs.get(&mark).map_or("", String::as_str)
    }

    pub fn replay(&mut self) {
        let mut steps = self.steps.clone();
        steps.extend([format!("note {}", usize::MAX), "cat 7000/nodes.conf".to_owned()]);
        self.file.script.value.steps = ScriptTable::from_iter(steps).steps;
        let plan =
            load(&self.file).unwrap_or_else(|it| panic!("{:?}\n{}", it.diagnostics, self.log));
        let mut sink = MarkedOutputs::default();
        (self.backend)(&plan, &mut sink);
        assert!(sink.outputs.contains_key(&usize::MAX), "{:?}\n{}", sink.failure, self.log);
        self.outputs = sink.outputs;
    }

    /// Executes commands and returns their output.
    pub fn run(&mut self, commands: &[String]) -> Vec<String> {
        if commands.is_empty() {
            return Vec::new();
        }
        let marks: Vec<usize> = commands.iter().map(|it| self.mark(it.clone())).collect();
        self.replay();
        marks.into_iter().map(|mark| self.output(mark).to_owned()).collect()
    }

    pub fn diagnose(&mut self, input: &str) -> Option<Diagnosis> {
        let entries = input.lines().filter(|it| it.starts_with('$') || it.contains('@'));
        self.log.extend(entries.map(|line| format!("  | {line}\n")));
        let result = Diagnosis::read(&[(0, input)]);
        let mut diagnosis =
            result.inspect_err(|it| self.log += &format!("refused: {it:?}\n")).ok()?;
        diagnosis.set_version(self.version);
        diagnosis.set_directives(self.file.config.clone());
        Some(diagnosis)
    }

    /// Returns the first port of the node that originally had an ID.
    pub fn first_port(&self, id_prefix: &str) -> Option<u16> {
        let entry =
            self.output(self.first_listing_mark).lines().find(|it| it.starts_with(id_prefix))?;
        entry.split([':', '@']).nth(1)?.parse().ok()
    }

    /// Returns true if `info` is from a process that was running before the faults.
    pub fn is_first_process(&self, info: &str) -> bool {
        let Some(run_id) = info.lines().find(|line| line.starts_with("run_id:")) else {
            return false;
        };
        self.first_info_marks.iter().any(|mark| self.output(*mark).contains(run_id))
    }

    fn digest_command(&self) -> String {
        self.keys.iter().fold("debug digest-value".to_owned(), |text, (_, key)| text + " " + key)
    }

    fn sampled_keys(&self) -> Vec<usize> {
        let slot = |at: usize| self.keys.get(at).map(|it| it.0);
        (0..self.keys.len()).filter(|&at| slot(at) != slot(at + 1)).collect()
    }

    /// Lets the cluster settle, and appends the steps that take a snapshot.
    pub fn probe(&mut self) -> Probe {
        self.steps.push("wait 15s".to_owned());
        let mut probe = Probe { configs: Vec::new(), servers: Vec::new() };
        for name in self.names.clone() {
            probe.configs.push(self.mark(format!("cat {name}/nodes.conf")));
        }
        for port in self.ports.clone() {
            let commands = ["cluster nodes", "info", &self.digest_command(), "--no-raw"];
            probe.servers.push((port, commands.map(|command| self.mark(cli(port, command)))));
            // With `-c`, redis-cli would never leave a redirect loop.
            for at in self.sampled_keys() {
                self.steps.push(format!("> get {}", self.keys[at].1));
            }
        }
        self.steps.push("note end of snapshot".to_owned());
        probe
    }

    pub fn observe(&mut self) -> Snapshot {
        let probe = self.probe();
        self.replay();
        self.snapshot(&probe)
    }

    fn values(&self, mark: usize) -> Values {
        let mut values = Vec::new();
        for digest in self.output(mark).split_whitespace().filter(|word| word.len() == 40) {
            let at = self.digest_marks.iter().position(|it| self.output(*it).contains(digest));
            assert!(at.is_some() || digest == "0".repeat(40), "a key has an unknown value");
            values.push(at.map_or(0, |at| at as u8 + 1));
        }
        assert_eq!(values.len(), self.keys.len(), "{}\n{}", self.output(mark), self.log);
        values
    }

    pub fn snapshot(&self, probe: &Probe) -> Snapshot {
        let id = |mark: usize| own_entry(self.output(mark)).map(|entry| entry[..40].to_owned());
        let mut stopped = Vec::new();
        for (&name, &mark) in self.names.iter().zip(&probe.configs) {
            let values = self.disks.get(&name).cloned().unwrap_or_else(|| vec![0; self.keys.len()]);
            stopped.push(StoppedNode { name, id: id(mark), values });
        }

        let mut servers = Vec::new();
        for &(port, [listing, info, digests, reads]) in &probe.servers {
            let Some(own_id) = id(listing) else { continue };
            // A node can run without a nodes.conf.
            let at = stopped.iter().position(|it| it.id.as_ref() == Some(&own_id));
            let at =
                at.or_else(|| stopped.iter().position(|it| it.id.is_none() && it.name == port));
            let replies = self.output(reads).lines().filter(|line| line.contains(['"', '(']));
            let replies = replies.map(|line| match line.split('"').nth(1) {
                Some(value) => value.parse().ok(),
                None => line.contains("(nil)").then_some(0),
            });
            servers.push(Server {
                name: at.map(|at| stopped.remove(at).name),
                port,
                listing: self.output(listing).to_owned(),
                info: self.output(info).to_owned(),
                values: self.values(digests),
                reads: self.sampled_keys().into_iter().zip(replies).collect(),
            });
        }
        Snapshot { slots: self.keys.iter().map(|it| it.0).collect(), servers, stopped }
    }

    /// Fills in the data of the stopped nodes.
    pub fn read_disks(&mut self, state: &mut Snapshot) {
        self.load_disks(&state.stopped.iter().map(|node| node.name).collect::<Vec<_>>());
        for node in &mut state.stopped {
            node.values.clone_from(&self.disks[&node.name]);
        }
        self.log += &state.describe();
    }

    /// Starts stopped nodes outside the cluster to read their data, in a run that is then discarded.
    pub fn load_disks(&mut self, names: &[u16]) {
        if names.is_empty() {
            return;
        }
        let length = self.steps.len();
        let mut marks = Vec::new();
        for name in names {
            let port = name + 200;
            self.steps.push(format!("lose nodes.conf {name}"));
            self.steps.push(format!("move {name} to 127.0.0.1:{port}"));
            self.steps.extend([format!("start {name}"), "wait 100ms".to_owned()]);
            marks.push(self.mark(cli(port, &self.digest_command())));
        }
        self.replay();
        for (name, mark) in names.iter().zip(marks) {
            self.disks.insert(*name, self.values(mark));
        }
        self.steps.truncate(length);
    }
}

impl Server {
    pub fn pasted(&self, with_info: bool) -> String {
        let mut text = format!("$ {}\n{}\n", cli(self.port, "cluster nodes"), self.listing);
        if with_info {
            text += &format!("$ {}\n{}\n", cli(self.port, "info"), self.info);
        }
        text
    }

    pub fn entries(&self) -> impl Iterator<Item = &str> {
        self.listing.trim().lines()
    }

    fn own_entry(&self) -> &str {
        own_entry(&self.listing).unwrap()
    }

    pub fn is_member(&self) -> bool {
        self.entries().count() > 1
    }

    fn claims(&self, slot: Slot) -> bool {
        let mut ranges =
            self.own_entry().split_whitespace().skip(8).filter(|it| !it.starts_with('['));
        ranges.any(|range| {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            (first.parse().unwrap()..=last.parse::<u16>().unwrap()).contains(&slot.number())
        })
    }

    fn has_open(&self, slot: Slot) -> bool {
        self.own_entry().contains("master") && self.own_entry().contains(&format!("[{slot}-"))
    }
}

impl Snapshot {
    /// Returns the newest value of each key in any copy.
    pub fn newest(&self) -> Values {
        let copies = self
            .servers
            .iter()
            .map(|it| &it.values)
            .chain(self.stopped.iter().map(|it| &it.values));
        (0..self.slots.len()).map(|key| copies.clone().map(|it| it[key]).max().unwrap()).collect()
    }

    /// Returns the value on the slot's owner, if it has exactly one and is not being migrated.
    pub fn owned(&self, key: usize) -> Option<u8> {
        let slot = self.slots[key];
        let owners: Vec<&Server> =
            self.servers.iter().filter(|it| it.is_member() && it.claims(slot)).collect();
        let is_open = self.servers.iter().any(|it| it.has_open(slot));
        (owners.len() == 1 && !is_open).then(|| owners[0].values[key])
    }

    /// Returns the values that a repair must preserve: the owner's, because no command merges the
    /// writes that an earlier failover dropped, and otherwise the newest.
    pub fn required(&self) -> Values {
        let mut required = self.newest();
        let masters =
            self.servers.iter().filter(|it| it.is_member() && it.own_entry().contains("master"));
        for (key, value) in required.iter_mut().enumerate() {
            if masters.clone().filter(|it| it.claims(self.slots[key])).count() != 1 {
                continue;
            }
            // The keys of an open slot may be on any master.
            let on_masters = masters.clone().map(|it| it.values[key]).max();
            *value = self.owned(key).or(on_masters).unwrap();
        }
        required
    }

    /// Counts the keys whose newest value is gone, or whose owner has fallen behind `required`.
    pub fn lost_since(&self, before: &Snapshot, required: &Values) -> usize {
        let (newest, newest_before) = (self.newest(), before.newest());
        let is_lost = |&key: &usize| {
            let expected = before.owned(key).unwrap_or(required[key].min(newest_before[key]));
            newest[key] < newest_before[key] || self.owned(key).is_some_and(|it| it < expected)
        };
        (0..self.slots.len()).filter(is_lost).count()
    }

    pub fn serves(&self, required: &Values) -> bool {
        let reads = self.servers.iter().filter(|it| it.is_member()).flat_map(|it| &it.reads);
        let is_readable = |slot: Slot| {
            reads
                .clone()
                .any(|(key, value)| self.slots[*key] == slot && *value >= Some(required[*key]))
        };
        (0..required.len())
            .all(|key| self.owned(key) >= Some(required[key]) && is_readable(self.slots[key]))
    }

    /// Returns true if a key cannot be read, or if its slot is open or disputed.
    pub fn has_outage(&self) -> bool {
        !self.serves(&vec![0; self.slots.len()])
    }

    pub fn describe(&self) -> String {
        let digits = |values: &Values| values.iter().map(u8::to_string).collect::<String>();
        let running =
            self.servers.iter().map(|it| format!("{} {}\n", digits(&it.values), it.own_entry()));
        let stopped = self
            .stopped
            .iter()
            .map(|it| format!("{} stopped {} {:?}\n", digits(&it.values), it.name, it.id));
        running.chain(stopped).collect()
    }
}
