//! The cluster of a closed loop. A run is deterministic, so steps are appended to a scenario, which
//! is then replayed from the start, unless a [`LiveRun`] can continue it.
//!
//! The value of a key is the number of the generation that wrote it, and 0 stands for a missing key.

use crate::support::capture::capture;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::ControlFlow;

use sim_advice::diagnosis::Diagnosis;
use sim_analysis::trial::key_in;
use sim_core::Slot;
use sim_fuzz::trial::load;
use sim_runner::{Job, Options, Record, RecordEvent, Sink};
use sim_scenario::plan::Plan;
use sim_scenario::{ScenarioFile, ScriptTable};

use super::live::LiveRun;
use super::snapshot::{Server, Snapshot, StoppedNode, Values, own_entry};

pub const GENERATIONS: u8 = 5;
/// A reshard starts with a master's first slot, and moves ten keys at a time.
const KEYS_IN_FIRST_SLOT: usize = 11;

/// Runs a plan on the model or on real servers.
pub type Backend<'a> = &'a dyn Fn(&Plan, &mut dyn Sink);

#[derive(Clone)]
pub struct TestCluster<'b> {
    live: Option<LiveRun>,
    /// The time after which all failures are detected and all elections are over.
    pub settling_secs: u64,
    /// Whether the adviser is given the configuration.
    pub shows_settings: bool,
    /// The position of the CLUSTER REPLICATE in the next plan whose master crashes before the sync.
    pub interrupted_move: Option<usize>,
    hosts: BTreeMap<u16, IpAddr>,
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
    pub keys: Vec<(Slot, String)>,
    /// The output of each marked step in the last replay.
    outputs: BTreeMap<usize, String>,
    digest_marks: Vec<usize>,
    first_listing_mark: usize,
    /// The data that each stopped node would load.
    pub disks: BTreeMap<u16, Values>,
    pub log: String,
}

/// The marks of the steps that take a snapshot.
struct Probe {
    configs: Vec<usize>,
    servers: Vec<(u16, [usize; 4])>,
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

/// Parses the reply to GET. Returns `None` for an error.
fn read_value(reply: &str) -> Option<u8> {
    match reply.split('"').nth(1) {
        Some(value) => value.parse().ok(),
        None => reply.contains("(nil)").then_some(0),
    }
}

impl<'b> TestCluster<'b> {
    /// Creates the cluster of `file`, and writes the first generation of all keys.
    pub fn new(file: ScenarioFile, version: &'static str, backend: Backend<'b>) -> Self {
        let mut cluster = TestCluster::without_data(file, version, backend);
        cluster.write(1, 7_000, "");
        cluster.steps.push("wait 1s".to_owned());
        cluster
    }

    /// Creates the cluster of `file`. Only the first key is written, to learn the digests of values.
    pub fn without_data(
        mut file: ScenarioFile,
        version: &'static str,
        backend: Backend<'b>,
    ) -> Self {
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

        let addresses = plan.roster.all().map(|node| plan.roster.address(node));
        let mut cluster = TestCluster {
            live: None,
            settling_secs: 15,
            shows_settings: true,
            interrupted_move: None,
            hosts: addresses.map(|address| (address.port(), address.ip())).collect(),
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
            disks: BTreeMap::new(),
            log: text,
        };
        cluster.first_listing_mark = cluster.mark(cluster.cli(7_000, "cluster nodes"));

        // Only DEBUG DIGEST-VALUE shows a value on a node that does not serve its slot.
        let key = cluster.keys[0].1.clone();
        for generation in 1..=GENERATIONS {
            cluster.mark(cluster.cli(7_000, &format!("set {key} {generation}")));
            let mark = cluster.mark(cluster.cli(7_000, &format!("debug digest-value {key}")));
            cluster.digest_marks.push(mark);
        }
        cluster.steps.push("note the faults".to_owned());
        cluster
    }

    pub fn host(&self, port: u16) -> IpAddr {
        self.hosts.get(&port).copied().unwrap_or(Ipv4Addr::LOCALHOST.into())
    }

    pub fn cli(&self, port: u16, command: &str) -> String {
        format!("redis-cli -h {} -p {port} {command}", self.host(port))
    }

    pub fn send(&mut self, port: u16, command: &str) {
        self.steps.push(self.cli(port, command));
    }

    /// Starts a stopped node on its own host, at `port`.
    pub fn start(&mut self, name: u16, port: u16) {
        if !self.ports.contains(&port) {
            self.ports.push(port);
            self.hosts.insert(port, self.host(name));
        }
        // The nodes of a live run have never moved.
        if self.live.is_none() || port != name {
            self.steps.push(format!("move {name} to {}:{port}", self.host(port)));
        }
        self.steps.push(format!("start {name}"));
    }

    /// Starts a stopped node on another host.
    pub fn relocate(&mut self, name: u16, host: IpAddr) {
        self.hosts.insert(name, host);
        self.start(name, name);
    }

    /// Kills the master of the [interrupted move](Self::interrupted_move), if `commands` have it.
    pub fn crash_new_master(&mut self, commands: &[String]) {
        let mut masters = commands.iter().filter_map(|it| it.split_once("cluster replicate "));
        let Some((_, id)) = self.interrupted_move.and_then(|at| masters.nth(at)) else { return };
        let master = self.first_port(id).unwrap();
        self.interrupted_move = None;
        self.steps.extend(["wait 1s".to_owned(), format!("kill {master}")]);
        self.load_disks(&[master]);
    }

    pub fn write(&mut self, generation: u8, port: u16, prefix: &str) {
        for keys in self.keys.chunk_by(|a, b| a.0 == b.0) {
            let pairs: String =
                keys.iter().map(|(_, key)| format!(" {key} {generation}")).collect();
            self.steps.push(format!("{prefix}{}", self.cli(port, &format!("-c mset{pairs}"))));
        }
    }

    pub fn save_all(&mut self) {
        for port in self.first_members.clone() {
            self.send(port, "save");
        }
    }

    /// Appends a step, and returns the mark under which its output is stored.
    pub fn mark(&mut self, step: String) -> usize {
        let mark = self.steps.len();
        self.steps.extend([format!("note {mark}"), step]);
        mark
    }

    pub fn output(&self, mark: usize) -> &str {
        self.outputs.get(&mark).map_or("", String::as_str)
    }

    /// Runs the steps so far on the model, and keeps the simulation for later ones.
    pub fn go_live(&mut self) {
        let position = self.steps.len();
        let options = Options { without_logs: true, ..Options::default() };
        self.live = Some(self.replay(|plan, sink| {
            LiveRun::new(plan, sim_runner::run(plan, &options, sink).world, position)
        }));
    }

    /// Executes the new steps of a live run. Returns false if they need a replay.
    fn continue_live(&mut self) -> bool {
        let Some(mut live) = self.live.take() else { return false };
        for (index, step) in self.steps.iter().enumerate().skip(live.position) {
            let Some(output) = live.execute(step) else { return false };
            self.outputs.insert(index - 1, output);
        }
        live.position = self.steps.len();
        self.live = Some(live);
        true
    }

    pub fn execute(&mut self) {
        if !self.continue_live() {
            self.replay(self.backend);
        }
    }

    fn replay<T>(&mut self, run: impl FnOnce(&Plan, &mut dyn Sink) -> T) -> T {
        let mut steps = self.steps.clone();
        steps.extend([format!("note {}", usize::MAX), "cat 7000/nodes.conf".to_owned()]);
        self.file.script.value.steps = ScriptTable::from_iter(steps).steps;
        let plan =
            load(&self.file).unwrap_or_else(|it| panic!("{:?}\n{}", it.diagnostics, self.log));
        let mut sink = MarkedOutputs::default();
        let result = run(&plan, &mut sink);
        assert!(sink.outputs.contains_key(&usize::MAX), "{:?}\n{}", sink.failure, self.log);
        self.outputs = sink.outputs;
        result
    }

    /// Executes commands and returns their output.
    pub fn run(&mut self, commands: &[String]) -> Vec<String> {
        if commands.is_empty() {
            return Vec::new();
        }
        let marks: Vec<usize> = commands.iter().map(|it| self.mark(it.clone())).collect();
        self.execute();
        marks.into_iter().map(|mark| self.output(mark).to_owned()).collect()
    }

    pub fn diagnose(&mut self, input: &str) -> Option<Diagnosis> {
        let result = Diagnosis::read(&capture(&[input]));
        let mut diagnosis =
            result.inspect_err(|it| self.log += &format!("refused: {it:?}\n")).ok()?;
        diagnosis.set_version(self.version);
        if self.shows_settings {
            diagnosis.set_directives(self.file.config.clone());
        }
        Some(diagnosis)
    }

    /// Returns the first port of the node that originally had an ID.
    pub fn first_port(&self, id_prefix: &str) -> Option<u16> {
        let entry =
            self.output(self.first_listing_mark).lines().find(|it| it.starts_with(id_prefix))?;
        entry.split([':', '@']).nth(1)?.parse().ok()
    }

    fn digest_command(&self) -> String {
        self.keys.iter().fold("debug digest-value".to_owned(), |text, (_, key)| text + " " + key)
    }

    fn sampled_keys(&self) -> Vec<usize> {
        let slot = |at: usize| self.keys.get(at).map(|it| it.0);
        (0..self.keys.len()).filter(|&at| slot(at) != slot(at + 1)).collect()
    }

    /// Appends the steps that take a snapshot.
    fn probe(&mut self) -> Probe {
        let mut probe = Probe { configs: Vec::new(), servers: Vec::new() };
        for name in self.names.clone() {
            probe.configs.push(self.mark(format!("cat {name}/nodes.conf")));
        }
        for port in self.ports.clone() {
            let commands = ["cluster nodes", "info", &self.digest_command(), "--no-raw"];
            probe.servers.push((port, commands.map(|command| self.mark(self.cli(port, command)))));
            // With `-c`, redis-cli would never leave a redirect loop.
            for at in self.sampled_keys() {
                self.steps.push(format!("> get {}", self.keys[at].1));
            }
        }
        self.steps.push("note end of snapshot".to_owned());
        probe
    }

    /// Lets the cluster settle, and takes a snapshot.
    pub fn observe(&mut self) -> Snapshot {
        self.steps.push(format!("wait {}s", self.settling_secs));
        self.observe_now()
    }

    pub fn observe_now(&mut self) -> Snapshot {
        if self.continue_live() {
            return self.live_snapshot();
        }
        let probe = self.probe();
        self.execute();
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

    fn stopped_node(&self, name: u16, nodes_conf: &str) -> StoppedNode {
        let entry = own_entry(nodes_conf);
        StoppedNode {
            name,
            id: entry.map(|entry| entry[..40].to_owned()),
            nodes_conf: nodes_conf.to_owned(),
            values: self.disks.get(&name).cloned().unwrap_or_else(|| vec![0; self.keys.len()]),
        }
    }

    fn live_snapshot(&mut self) -> Snapshot {
        let mut live = self.live.take().unwrap();
        let slots = self.keys.iter().map(|(slot, _)| *slot).collect();
        let mut state = Snapshot { slots, servers: Vec::new(), stopped: Vec::new() };
        for &port in &self.names {
            let Some(listing) = live.listing(port) else {
                state.stopped.push(self.stopped_node(port, &live.nodes_conf(port)));
                continue;
            };
            let mut server = Server {
                name: Some(port),
                host: self.host(port),
                port,
                listing,
                info: live.execute(&self.cli(port, "info")).unwrap(),
                values: self.keys.iter().map(|(_, key)| live.value(port, key)).collect(),
                reads: Vec::new(),
            };
            for at in self.sampled_keys() {
                let (slot, key) = &self.keys[at];
                if server.claims(*slot) {
                    let reply = live.execute(&self.cli(port, &format!("get {key}"))).unwrap();
                    server.reads.push((at, read_value(&reply)));
                }
            }
            state.servers.push(server);
        }
        self.live = Some(live);
        state
    }

    fn snapshot(&self, probe: &Probe) -> Snapshot {
        let id = |mark: usize| own_entry(self.output(mark)).map(|entry| entry[..40].to_owned());
        let mut stopped = Vec::new();
        for (&name, &mark) in self.names.iter().zip(&probe.configs) {
            stopped.push(self.stopped_node(name, self.output(mark)));
        }

        let mut servers = Vec::new();
        for &(port, [listing, info, digests, reads]) in &probe.servers {
            let Some(own_id) = id(listing) else { continue };
            // A node can run without a nodes.conf.
            let at = stopped.iter().position(|it| it.id.as_ref() == Some(&own_id));
            let at =
                at.or_else(|| stopped.iter().position(|it| it.id.is_none() && it.name == port));
            let replies = self.output(reads).lines().filter(|line| line.contains(['"', '(']));
            servers.push(Server {
                name: at.map(|at| stopped.remove(at).name),
                host: self.host(port),
                port,
                listing: self.output(listing).to_owned(),
                info: self.output(info).to_owned(),
                values: self.values(digests),
                reads: self.sampled_keys().into_iter().zip(replies.map(read_value)).collect(),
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
            marks.push(self.mark(self.cli(port, &self.digest_command())));
        }
        self.execute();
        for (name, mark) in names.iter().zip(marks) {
            self.disks.insert(*name, self.values(mark));
        }
        self.steps.truncate(length);
    }
}
