//! The keys of a scenario file.
//!
//! These types are the format: the loader reads them, the JSON Schema that editors use is derived
//! from them, and the checker of keys and types (`shape`) walks that schema. What the values mean
//! (durations, dates, steps) is read from them in [`plan`](crate::plan).

mod directives;
mod lesson;
mod script;
mod test;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};
use toml::value::Datetime;

pub use directives::{Directive, Directives};
pub use lesson::{CheckTable, FigureTable, LessonTable, QuestionTable};
pub use script::{RepeatTable, STEPS, ScriptStep, ScriptTable};
pub use test::TestTable;

use crate::located::Located;

/// How a date begins, in the JSON Schema. Its format `date-time` would ask for a time and an offset, too.
pub(super) const DATE: &str = r"^\d{4}-\d{2}-\d{2}";

/// A scenario: a cluster of virtual Redis nodes and a terminal session with it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[schemars(title = "Scenario of a simulated Redis Cluster")]
pub struct ScenarioFile {
    /// What the scenario shows, in one line.
    pub title: Option<Located<String>>,
    /// The seed of everything random; 1 if not given.
    pub seed: Option<Located<u64>>,
    /// The date at which the run starts, in UTC; 2021-05-27T00:00:00Z if not given.
    #[serde(serialize_with = "date")]
    #[schemars(extend("pattern" = DATE))]
    pub start: Option<Located<String>>,
    /// The virtual time after which the run is stopped, for example `2h`; `1h` if not given.
    pub limit: Option<Located<String>>,
    /// The memory that the data of all nodes may take, for example `4gb`; `1536mb` if not given.
    pub memory_budget: Option<Located<String>>,
    /// The redis.conf of the nodes: the name of the file, or its text. `config` goes over it.
    pub redis_conf: Option<Located<String>>,
    /// What real clients did in a session of `sim serve`, a line for each command.
    pub recording: Option<Located<String>>,
    /// Directives of redis.conf for every node.
    #[serde(default, skip_serializing_if = "Directives::is_empty")]
    pub config: Directives,
    /// How the network behaves.
    pub network: Option<NetworkTable>,
    /// How the nodes' disks behave.
    pub disk: Option<DiskTable>,
    /// The machine that the nodes run on.
    pub host: Option<HostTable>,
    /// The person at the terminal.
    pub session: Option<SessionTable>,
    /// Many nodes at once, in front of those that are listed one by one.
    pub cluster: Option<Located<ClusterTable>>,
    /// The nodes, one by one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub node: Vec<Located<NodeTable>>,
    /// Virtual clients that check which of their acknowledged writes survive.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub workload: Vec<Located<WorkloadTable>>,
    /// What the scenario teaches, if it is a lesson.
    pub lesson: Option<Located<LessonTable>>,
    /// Settings for `sim test`.
    pub test: Option<TestTable>,
    /// What is done.
    pub script: Located<ScriptTable>,
}

impl ScenarioFile {
    /// The text of the file: nothing that is not given, and each step in a line of its own.
    ///
    /// # Errors
    /// If a directive is given twice, which TOML cannot say.
    pub fn to_toml(&self) -> Result<String, toml::ser::Error> {
        /// How a script without steps ends, and the file with it.
        const NO_STEPS: &str = "[]\n";
        let strict = self.script.value.strict.clone();
        let script = Located::new(ScriptTable { strict, steps: Vec::new() });
        let above = ScenarioFile { script, ..self.clone() };
        let mut text = toml::to_string(&above)?;
        text.truncate(text.len() - NO_STEPS.len());
        script::write(&self.script.value.steps, 0, &mut text);
        text.push('\n');
        Ok(text)
    }
}

/// A date stands without quotes, as TOML has dates.
fn date<S: Serializer>(date: &Option<Located<String>>, to: S) -> Result<S::Ok, S::Error> {
    let Some(Located { value: text, .. }) = date else { return to.serialize_none() };
    match text.parse::<Datetime>() {
        Ok(date) if date.to_string() == *text => date.serialize(to),
        _ => text.serialize(to),
    }
}

/// How the network behaves.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct NetworkTable {
    /// How long a message is under way, one way: a duration or a range such as `200us..1ms`.
    pub latency: Option<Located<String>>,
    /// How long each segment of a handshake is under way, if not as long as a message: within one host
    /// `6us..14us`, as no process has to wake up for it.
    pub handshake: Option<Located<String>>,
    /// The Linux that the machines run, for example `5.15`; a current one if not given. Its version
    /// decides when a connect is tried again.
    pub kernel: Option<Located<String>>,
    /// Whether a kernel goes on sending what a closed connection has not sent, so that stale packets
    /// come after a heal; true if not given.
    pub orphans: Option<Located<bool>>,
    /// Whether the pauses between attempts to connect grow; true if not given. Else one is made each
    /// second.
    pub syn_back_off: Option<Located<bool>>,
    /// Whether the pauses between retransmissions double; true if not given. Else one is made every
    /// 200 ms.
    pub back_off: Option<Located<bool>>,
    /// Whether a small message on one host waits for the acknowledgement of the one before (Nagle's
    /// algorithm and delayed acknowledgements); true if not given.
    pub nagle: Option<Located<bool>>,
}

/// How the nodes' disks behave.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct DiskTable {
    /// Whether a server writes and syncs nodes.conf before it sends anything; true if not given. Else
    /// output leaves at once.
    pub save_first: Option<Located<bool>>,
    /// Whether a failure of the power loses what was written and not synced; true if not given.
    pub loses_unsynced: Option<Located<bool>>,
    /// Whether a sync does what it says; true if not given. Else only what the kernel has written back by
    /// itself outlives a failure of the power.
    pub syncs: Option<Located<bool>>,
    /// Whether a failure of the power leaves half of a nodes.conf that was not synced; false if not given.
    pub torn_writes: Option<Located<bool>>,
    /// How long it takes to write nodes.conf: always so long (`5ms`), or with a tail (`about 5ms`);
    /// `about 30us` if not given.
    pub write_takes: Option<Located<String>>,
    /// How long a sync takes: always so long, or with a tail; `about 1ms` if not given.
    pub sync_takes: Option<Located<String>>,
}

/// The machine that the nodes run on, as far as their logs tell of it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct HostTable {
    /// The limit of open files, if it is so low that the server raises it at start.
    pub open_files: Option<Located<u32>>,
    /// The kernel's limit of a listening socket's backlog; 4096 if not given.
    pub somaxconn: Option<Located<u32>>,
    /// The smallest process id that servers get; 2000 if not given.
    pub first_pid: Option<Located<u32>>,
    /// Whether the server warns of `overcommit_memory`; true if not given.
    pub overcommit_warning: Option<Located<bool>>,
    /// How long a crashing server writes its report before it dies; `166ms` if not given.
    pub crash_report: Option<Located<String>>,
    /// How long a server needs for each message that has waited for it, for example after a SIGCONT;
    /// `40us` if not given.
    pub input_takes: Option<Located<String>>,
}

/// The person at the terminal.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct SessionTable {
    /// How long a program such as redis-cli takes to start; `3ms` if not given.
    pub start_up: Option<Located<String>>,
    /// How long it takes to type a line or an answer; `200ms` if not given.
    pub typing: Option<Located<String>>,
}

/// Many nodes at once.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct ClusterTable {
    /// How many masters.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub masters: Located<u32>,
    /// How many replicas each master has; 0 if not given.
    pub replicas_per_master: Option<Located<u32>>,
    /// The port of the first node; the others count up from it. 7000 if not given.
    pub first_port: Option<Located<u16>>,
    /// Whether the nodes run as a complete cluster when the script begins; false if not given.
    pub formed: Option<Located<bool>>,
    /// How a formed cluster begins: `settled`, as one that has been up for some time, or `cold`, with
    /// processes that are started and dial each other. Settled if neither this nor `spread` is given.
    pub start: Option<Located<String>>,
    /// The span within which the nodes of a cluster are started that begins cold, each at a random time;
    /// `1s` if not given.
    pub spread: Option<Located<String>>,
    /// Zones that the nodes are dealt to: the masters one after another, and each replica to the zone
    /// behind that of the node before it, so that a master and its replicas are apart.
    pub zones: Option<Located<Vec<Located<String>>>>,
    /// Which server every node of the run is, for example `redis-8.10` or `valkey-9.1`; `6.2.3` if not given.
    pub version: Option<Located<String>>,
    /// Rules of other versions that every node follows, too (`+votes-are-not-spaced`), and rules of its version that it
    /// does not follow (`-delays-are-short`).
    pub rules: Option<Located<Vec<Located<String>>>>,
    /// Wrong rules that every node of the run follows, for example `half-is-a-majority`; none if not given.
    pub defects: Option<Located<Vec<Located<String>>>>,
    /// An existing cluster, instead of `masters`: the output of CLUSTER NODES, or the name of a file that contains it.
    pub nodes: Option<Located<String>>,
    /// The zones of that cluster, each with its hosts: `a = ["10.0.0.1", "10.0.1.*"]`.
    pub zone_hosts: Option<Located<ZoneHosts>>,
}

/// Zones, and the hosts of each.
pub type ZoneHosts = BTreeMap<String, Located<Vec<Located<String>>>>;

fn is_zero(number: &Located<u32>) -> bool {
    number.value == 0
}

/// A node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct NodeTable {
    /// Its port for clients; its bus port is 10000 higher.
    pub port: Located<u16>,
    /// Whether it is one of the nodes of `[cluster]`, which gets what is said here; false if not given.
    pub member: Option<Located<bool>>,
    /// Its address; 127.0.0.1 if not given.
    pub ip: Option<Located<String>>,
    /// Its node id, 40 lowercase hexadecimal digits; random if not given.
    pub id: Option<Located<String>>,
    /// The process id of its first start; random if not given.
    pub pid: Option<Located<u32>>,
    /// The process ids of its successive starts.
    pub pids: Option<Located<Vec<Located<u32>>>>,
    /// Directives of redis.conf for this node alone.
    #[serde(default, skip_serializing_if = "Directives::is_empty")]
    pub config: Directives,
    /// The text of a nodes.conf that exists already, or true for one that knows only itself.
    pub nodes_conf: Option<Located<NodesConf>>,
    /// How far its clock is off, for example `-20ms`.
    pub clock_offset: Option<Located<String>>,
    /// The zone it is in: a name that steps can use for all nodes that are there.
    pub zone: Option<Located<String>>,
    /// The machine it runs on: a name that steps can use for all nodes that are there.
    pub host: Option<Located<String>>,
    /// Which server it is; that of `[cluster]` if not given.
    pub version: Option<Located<String>>,
    /// Rules of other versions that it follows (`+…`), and rules of its version that it does not follow (`-…`).
    pub rules: Option<Located<Vec<Located<String>>>>,
    /// Wrong rules that this node follows, beside those of `[cluster]`.
    pub defects: Option<Located<Vec<Located<String>>>>,
    /// Whether it is a real server at this address, which `sim serve` connects with the cluster; false if not given.
    pub real: Option<Located<bool>>,
}

/// Virtual clients that check which of their acknowledged writes survive.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct WorkloadTable {
    /// What steps call it.
    pub name: Located<String>,
    /// How many clients it has; 1 if not given.
    pub clients: Option<Located<u32>>,
    /// How many commands each client begins per second; 100 if not given. 0 is refused: leave it to
    /// `unbounded`.
    pub rate: Option<Located<u32>>,
    /// Whether each client begins its next command as soon as it has a reply; false if not given.
    pub unbounded: Option<Located<bool>>,
    /// How many keys each client writes to; 1000 if not given.
    pub keys: Option<Located<u32>>,
    /// What its keys begin with; its name if not given.
    pub prefix: Option<Located<String>>,
    /// What a write does: `incr` counts a key up, `rpush` appends to a list; `incr` if not given.
    pub command: Option<Located<String>>,
    /// The share of commands that only read; `0%` if not given.
    pub reads: Option<Located<String>>,
    /// Whether a client reads each key before it writes to it, and compares; false if not given.
    pub checks: Option<Located<bool>>,
    /// The client library that they behave like, for example `redis-rb-cluster`; like most if not given.
    pub library: Option<Located<String>>,
    /// How many commands each client has under way at most; 1 if not given.
    pub pipeline: Option<Located<u32>>,
    /// How long a client waits for an answer; `500ms` if not given.
    pub timeout: Option<Located<String>>,
    /// How many redirections a command follows; 16 if not given.
    pub redirections: Option<Located<u32>>,
    /// How often a command that got no answer is sent once more; 8 if not given.
    pub retries: Option<Located<u32>>,
    /// How long a client waits before that, twice as long each time, up to `1s`; `100ms` if not given.
    pub back_off: Option<Located<String>>,
    /// How many replicas must have a write (WAIT); none if not given.
    pub wait: Option<Located<u32>>,
    /// How long a node waits for them; `100ms` if not given.
    pub wait_limit: Option<Located<String>>,
    /// The node that its clients sit beside, on its side of every partition; outside if not given.
    pub beside: Option<Located<String>>,
    /// Whether it runs from the beginning of the script; false if not given.
    pub started: Option<Located<bool>>,
}

/// A value of `nodes-conf`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum NodesConf {
    /// Whether the file exists.
    Exists(bool),
    /// Its text.
    Text(String),
}

#[cfg(test)]
mod tests;
