//! The tables and keys of a scenario file.
//!
//! These types define the format. The JSON Schema is derived from them, so their doc comments are
//! shown to users, and `shape` checks each file against that schema. Values such as durations,
//! dates and steps are parsed later, in [`plan`](crate::plan).

mod directives;
pub(crate) mod lesson;
mod script;
pub(crate) mod test;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};
use toml::value::Datetime;

pub(crate) use directives::canonical_name;
pub use directives::{Directive, Directives};
pub(crate) use lesson::{CheckTable, FigureTable, LessonTable, QuestionTable};
pub use script::{RepeatTable, ScriptStep, ScriptTable};
pub(crate) use test::TestTable;

use crate::located::Located;
use sim_node::ByteSize;

/// The JSON Schema pattern for a date. The standard `date-time` format would also require a time
/// and an offset.
pub(super) const DATE: &str = r"^\d{4}-\d{2}-\d{2}";

/// A simulated Redis Cluster and a script to run against it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[schemars(title = "Redis Cluster simulation scenario")]
pub struct ScenarioFile {
    /// A one-line description of the scenario.
    pub title: Option<Located<String>>,
    /// The seed for all random choices. Default: 1.
    pub seed: Option<Located<u64>>,
    /// The date and time at which the run starts, in UTC. Default: 2021-05-27T00:00:00Z.
    #[serde(serialize_with = "date")]
    #[schemars(extend("pattern" = DATE))]
    pub start: Option<Located<String>>,
    /// The virtual time limit of the run, for example `2h`. Default: `1h`, plus the time that
    /// restarts need for their data.
    pub limit: Option<Located<String>>,
    /// The memory limit for the data of all nodes combined, for example `4gb`. Default: `1536mb`.
    pub memory_budget: Option<Located<String>>,
    /// A redis.conf for all nodes, given as a file name or as inline text. Directives in `[config]`
    /// take precedence.
    pub redis_conf: Option<Located<String>>,
    /// The commands that real clients sent during a `sim serve` session, one per line.
    pub recording: Option<Located<String>>,
    /// redis.conf directives for all nodes.
    #[serde(default, skip_serializing_if = "Directives::is_empty")]
    pub config: Directives,
    /// The size and the write rate of each shard.
    pub data: Option<Located<DataTable>>,
    /// Network settings.
    pub network: Option<NetworkTable>,
    /// Disk settings.
    pub disk: Option<DiskTable>,
    /// Settings for the machine that the nodes run on.
    pub host: Option<HostTable>,
    /// Timing of the simulated terminal session.
    pub session: Option<SessionTable>,
    /// Defines a group of nodes. These nodes are ordered before any `[[node]]` entries.
    pub cluster: Option<Located<ClusterTable>>,
    /// Defines individual nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub node: Vec<Located<NodeTable>>,
    /// Simulated clients that check whether their acknowledged writes survive.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub workload: Vec<Located<WorkloadTable>>,
    /// Turns the scenario into a lesson.
    pub lesson: Option<Located<LessonTable>>,
    /// Settings for `sim test`.
    pub test: Option<TestTable>,
    /// The steps to run.
    pub script: Located<ScriptTable>,
}

impl ScenarioFile {
    /// Serialises the scenario as TOML, omitting unset keys and writing one step per line.
    ///
    /// # Errors
    /// Fails if a directive appears twice, which TOML cannot represent.
    pub fn to_toml(&self) -> Result<String, toml::ser::Error> {
        /// The end of the serialised file when the script has no steps.
        const NO_STEPS: &str = "\nsteps = []\n";

        // Serde writes every key. Only the steps, which come last, get a layout of their own.
        let mut settings = self.clone();
        let steps = std::mem::take(&mut settings.script.value.steps);
        let mut text = toml::to_string(&settings)?;
        assert!(text.ends_with(NO_STEPS), "`script.steps` must be the last key of a scenario");
        text.truncate(text.len() - "[]\n".len());
        script::write(&steps, 0, &mut text);
        text.push('\n');
        Ok(text)
    }
}

/// Serialises a date as a native TOML date, without quotes.
fn date<S: Serializer>(date: &Option<Located<String>>, to: S) -> Result<S::Ok, S::Error> {
    let Some(Located { value: text, .. }) = date else { return to.serialize_none() };
    match text.parse::<Datetime>() {
        Ok(date) if date.to_string() == *text => date.serialize(to),
        _ => text.serialize(to),
    }
}

pub(crate) const WRITE_COMMANDS_MAX: u64 = 100_000_000;

/// The size and the write rate of a shard. The simulator spends their time, but holds no such data.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct DataTable {
    /// The `used_memory` of a shard's master, for example `20gb`. Default: `0`.
    pub size: Option<Located<ByteAmount>>,
    /// The bytes that a master replicates per second, for example `500kb`. Default: `0` without a
    /// size, or else `100kb`, which then overflows no output buffer.
    pub writes: Option<Located<ByteAmount>>,
    /// The bytes of `size` that a server saves per second. Default: `100mb`.
    pub save_speed: Option<Located<ByteAmount>>,
    /// The bytes of `size` that a server loads per second. Default: `100mb`.
    pub load_speed: Option<Located<ByteAmount>>,
    /// The writes that a master acknowledges per second. `sim whatif` counts lost writes at this
    /// rate. Default: its `--rate`.
    pub write_commands: Option<Located<u64>>,
}

/// An amount of data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum ByteAmount {
    /// A number with a unit, such as `20gb`.
    Text(String),
    /// A number of bytes.
    Bytes(u64),
}

impl ByteAmount {
    /// Uses a unit if that loses no precision.
    pub(crate) fn of(bytes: u64) -> ByteAmount {
        if bytes == 0 || !bytes.is_multiple_of(1_024) {
            return ByteAmount::Bytes(bytes);
        }
        ByteAmount::Text(ByteSize(bytes).to_string())
    }
}

impl Located<ByteAmount> {
    pub(crate) fn text(&self) -> Located<String> {
        let value = match &self.value {
            ByteAmount::Text(text) => text.clone(),
            ByteAmount::Bytes(bytes) => bytes.to_string(),
        };
        Located { value, span: self.span.clone() }
    }
}

/// Network settings.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct NetworkTable {
    /// The one-way latency of a message: a duration, or a range such as `200us..1ms`.
    pub latency: Option<Located<String>>,
    /// The latency of each TCP handshake segment, if it differs from `latency`. Between processes
    /// on the same host, a realistic value is `6us..14us`, because the kernel replies without
    /// waking a process.
    pub handshake: Option<Located<String>>,
    /// The latency between a client and a node, if it differs from that between nodes.
    pub client_latency: Option<Located<String>>,
    /// The Linux kernel version, for example `5.15`, which determines when a SYN is retransmitted.
    /// Default: a recent kernel.
    pub kernel: Option<Located<String>>,
    /// Whether the kernel keeps retransmitting the unsent data of a closed connection, so that
    /// stale packets can arrive after a partition heals. Default: true.
    pub orphans: Option<Located<bool>>,
    /// Whether SYN retransmissions back off. If false, a SYN is sent every second. Default: true.
    pub syn_back_off: Option<Located<bool>>,
    /// Whether retransmissions back off exponentially. If false, they are sent every 200 ms.
    /// Default: true.
    pub back_off: Option<Located<bool>>,
    /// Whether to model Nagle's algorithm and delayed ACKs. Between nodes on the same host, they
    /// delay a small message until the previous message has been acknowledged. Default: true.
    pub nagle: Option<Located<bool>>,
    /// The IPv4 address after which new pods get their addresses. Default: `10.244.0.0`, or
    /// `127.244.0.0` in `sim serve`.
    pub pod_network: Option<Located<String>>,
}

/// Disk settings.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct DiskTable {
    /// Whether a server writes and syncs nodes.conf before it sends any output. If false, output is
    /// sent immediately. Default: true.
    pub save_first: Option<Located<bool>>,
    /// Whether a power failure loses data that was written but not synced. Default: true.
    pub loses_unsynced: Option<Located<bool>>,
    /// Whether fsync makes data durable. If false, only data that the kernel has already written
    /// back survives a power failure. Default: true.
    pub syncs: Option<Located<bool>>,
    /// Whether a power failure leaves an unsynced nodes.conf half written. Default: false.
    pub torn_writes: Option<Located<bool>>,
    /// The time to write nodes.conf: fixed (`5ms`) or random with a long tail (`about 5ms`).
    /// Default: `about 30us`.
    #[serde(rename = "write-takes")]
    pub write_latency: Option<Located<String>>,
    /// The time that an fsync takes: fixed (`5ms`) or random with a long tail (`about 5ms`).
    /// Default: `about 1ms`.
    pub sync_takes: Option<Located<String>>,
}

/// Settings for the machine that the nodes run on. Most of them only affect the server logs.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct HostTable {
    /// The limit on open files. Set this to simulate a low limit, which the server raises at
    /// startup.
    pub(crate) open_files: Option<Located<u32>>,
    /// The kernel's limit on the backlog of a listening socket. Default: 4096.
    pub(crate) somaxconn: Option<Located<u32>>,
    /// The lowest process ID assigned to a server. Default: 2000.
    pub first_pid: Option<Located<u32>>,
    /// Whether the server logs the `overcommit_memory` warning. Default: true.
    pub(crate) overcommit_warning: Option<Located<bool>>,
    /// The time that a crashing server spends writing its crash report. Default: `166ms`.
    pub(crate) crash_report: Option<Located<String>>,
    /// The time that a server takes to process each queued message, for example after SIGCONT.
    /// Default: `40us`.
    #[serde(rename = "input-takes")]
    pub(crate) input_cost: Option<Located<String>>,
}

/// Timing of the simulated terminal session.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct SessionTable {
    /// The startup time of a program such as redis-cli. Default: `3ms`.
    pub start_up: Option<Located<String>>,
    /// The time to type a command or an answer to a prompt. Default: `200ms`.
    pub typing: Option<Located<String>>,
}

/// Defines a group of nodes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct ClusterTable {
    /// The number of masters.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub masters: Located<u32>,
    /// The number of replicas per master. Default: 0.
    pub replicas_per_master: Option<Located<u32>>,
    /// The port of the first node. The other nodes use consecutive ports. Default: 7000.
    pub first_port: Option<Located<u16>>,
    /// The names of the nodes, masters first: a list, or a range such as `redis-{1..6}`.
    pub names: Option<Located<NodeNames>>,
    /// The addresses of the nodes, masters first: a list, or a range such as
    /// `10.0.0.{1..6}:6379`. Addresses beyond the masters and replicas are empty nodes. Default:
    /// consecutive ports on 127.0.0.1.
    pub addresses: Option<Located<NodeNames>>,
    /// Whether the nodes are already running as a cluster when the script starts. Default: false.
    pub formed: Option<Located<bool>>,
    /// The initial state of a formed cluster: `settled` (already running and connected) or `cold`
    /// (the processes start and then connect to each other). Default: `settled`, unless `spread` is
    /// set.
    pub start: Option<Located<String>>,
    /// In a cold start, each node starts at a random time within this period. Default: `1s`.
    pub spread: Option<Located<String>>,
    /// The zones to distribute the nodes across. Masters are assigned to zones round-robin. A
    /// master's replicas are placed in the zones that follow the master's zone, so that the shard
    /// spans several zones.
    pub zones: Option<Located<Vec<Located<String>>>>,
    /// The server version of all nodes, for example `redis-8.10` or `valkey-9.1`. Default: `6.2.3`.
    pub version: Option<Located<String>>,
    /// Version rules to enable (`+no-vote-rate-limit`) or disable (`-scale-election-delay`) on all
    /// nodes.
    pub rules: Option<Located<Vec<Located<String>>>>,
    /// Defects to inject into all nodes, for example `half-is-a-majority`. Default: none.
    pub defects: Option<Located<Vec<Located<String>>>>,
    /// Describes an existing cluster, as an alternative to `masters`. The value is the output of
    /// CLUSTER NODES, or the name of a file that contains this output. It may also have INFO, pod
    /// tables and settings, which fill in the keys that the scenario omits.
    pub nodes: Option<Located<String>>,
    /// The hosts in each zone of the existing cluster, for example `a = ["10.0.0.1", "10.0.1.*"]`.
    pub zone_hosts: Option<Located<ZoneHosts>>,
    /// Whether the nodes are Kubernetes pods, or the options that all pod steps have by default, such
    /// as `readiness ping`. Default: whether `nodes` shows pods.
    pub pods: Option<Located<PodsValue>>,
    /// The pods that are not ready at the start. Default: those in the pod table of `nodes`.
    pub unready_pods: Option<Located<Vec<String>>>,
}

/// The value of `pods`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "Pods")]
pub enum PodsValue {
    /// Whether the nodes are pods.
    Exist(bool),
    /// The default options of pod steps.
    Options(String),
}

/// The value of `names` or `addresses`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum NodeNames {
    /// A range such as `redis-{1..6}`.
    Range(String),
    /// Single values and ranges.
    List(Vec<String>),
}

/// Maps each zone name to its hosts.
pub(crate) type ZoneHosts = BTreeMap<String, Located<Vec<Located<String>>>>;

fn is_zero(number: &Located<u32>) -> bool {
    number.value == 0
}

/// Defines a single node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct NodeTable {
    /// The client port. The cluster bus port is 10000 higher.
    pub port: Located<u16>,
    /// The name of the node's container, pod or host, which steps can use instead of the port.
    pub name: Option<Located<String>>,
    /// Whether this entry configures one of the `[cluster]` nodes instead of adding a node.
    /// Default: false.
    pub member: Option<Located<bool>>,
    /// The IP address. Default: 127.0.0.1.
    pub ip: Option<Located<String>>,
    /// The node ID, as 40 lowercase hexadecimal digits. Default: random.
    pub id: Option<Located<String>>,
    /// The process ID to use when the node first starts. Default: random.
    pub pid: Option<Located<u32>>,
    /// The process IDs to use each time the node starts, in order.
    pub pids: Option<Located<Vec<Located<u32>>>>,
    /// redis.conf directives for this node only.
    #[serde(default, skip_serializing_if = "Directives::is_empty")]
    pub config: Directives,
    /// The data of this node's shard, as far as it differs from `[data]`.
    pub data: Option<Located<DataTable>>,
    /// The contents of an existing nodes.conf, or true for a file that lists only this node.
    pub nodes_conf: Option<Located<NodesConfValue>>,
    /// The offset of the node's clock, for example `-20ms`.
    pub clock_offset: Option<Located<String>>,
    /// The node's zone. Steps can use the name to refer to all nodes in the zone.
    pub zone: Option<Located<String>>,
    /// The node's host. Steps can use the name to refer to all nodes on the host.
    pub host: Option<Located<String>>,
    /// The server version. Default: the version in `[cluster]`.
    pub version: Option<Located<String>>,
    /// The label of the program that runs this node with `--server LABEL=PATH`. Default: the
    /// program without a label.
    pub server: Option<Located<String>>,
    /// Version rules to enable (`+NAME`) or disable (`-NAME`) on this node.
    pub rules: Option<Located<Vec<Located<String>>>>,
    /// Defects to inject into this node, in addition to those in `[cluster]`.
    pub defects: Option<Located<Vec<Located<String>>>>,
    /// Whether this is a real server, which `sim serve` connects to the simulated cluster. Default:
    /// false.
    pub real: Option<Located<bool>>,
}

/// Simulated clients that check whether their acknowledged writes survive.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct WorkloadTable {
    /// The name that steps use to refer to the workload.
    pub name: Located<String>,
    /// The number of clients. Default: 1.
    pub clients: Option<Located<u32>>,
    /// The number of commands that each client sends per second. Must be at least 1; use
    /// `unbounded` for no limit. Default: 100.
    pub rate: Option<Located<u32>>,
    /// Whether each client sends its next command as soon as it receives a reply. Default: false.
    pub unbounded: Option<Located<bool>>,
    /// The number of keys that each client writes to. Default: 1000.
    pub keys: Option<Located<u32>>,
    /// The key prefix. Default: the workload's name.
    pub prefix: Option<Located<String>>,
    /// The write command: `incr` increments a counter, `rpush` appends to a list. Default: `incr`.
    pub command: Option<Located<String>>,
    /// The percentage of commands that are reads. Default: `0%`.
    pub reads: Option<Located<String>>,
    /// Whether a client reads and verifies each key before writing to it. Default: false.
    pub checks: Option<Located<bool>>,
    /// The client library to imitate, for example `redis-rb-cluster`. Default: a typical cluster
    /// client.
    pub library: Option<Located<String>>,
    /// The maximum number of commands that each client has in flight. Default: 1.
    pub pipeline: Option<Located<u32>>,
    /// How long a client waits for a reply. Default: `500ms`.
    pub timeout: Option<Located<String>>,
    /// The maximum number of redirections per command. Default: 16.
    pub redirections: Option<Located<u32>>,
    /// How many times a command is retried if there is no reply. Default: 8.
    pub retries: Option<Located<u32>>,
    /// The delay before the first retry. It doubles with each retry, up to `1s`. Default: `100ms`.
    pub back_off: Option<Located<String>>,
    /// The number of replicas that must acknowledge each write, using WAIT. Default: none.
    pub wait: Option<Located<u32>>,
    /// The timeout of the WAIT command. Default: `100ms`.
    pub wait_limit: Option<Located<String>>,
    /// Places the clients next to this node, so that they are always on its side of a partition. By
    /// default, the clients are outside the cluster's network.
    pub beside: Option<Located<String>>,
    /// An outage that has lasted this long and has not ended exceeds every limit on
    /// `longest-outage-ms` and `slot-seconds`. Default: never.
    pub endless_after: Option<Located<String>>,
    /// Whether `expect workload NAME lost` treats stopped nodes as gone for good, and so includes the
    /// writes that no running node has. Default: false.
    #[serde(rename = "stopped-for-good")]
    pub counts_stopped_copies_as_lost: Option<Located<bool>>,
    /// Whether clients fetch the slot map again after CLUSTERDOWN, as redis-py and ioredis do.
    /// Default: false.
    pub refresh_on_clusterdown: Option<Located<bool>>,
    /// Whether clients send slot map requests and retries to the nodes to which they are connected,
    /// and so avoid those that have failed. Default: false.
    pub reuse_connections: Option<Located<bool>>,
    /// The interval at which clients also write to each shard that has had no write, so that the
    /// measured outages do not depend on `rate`. Default: never.
    pub write_each_shard: Option<Located<String>>,
    /// Whether the workload is already running when the script starts. Default: false.
    pub started: Option<Located<bool>>,
}

/// The value of `nodes-conf`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "NodesConf")]
pub enum NodesConfValue {
    /// Whether the file exists.
    Exists(bool),
    /// The contents of the file.
    Text(String),
}

#[cfg(test)]
mod tests;
