//! Information about a cluster beyond its topology: where its nodes run, and what they report in
//! INFO.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

use crate::listing::{ListedCluster, ListedNode, Origin, is_synthetic};

/// Optional information about a node. `None` and `false` mean that the input does not show it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeFacts {
    /// The name of the node's Kubernetes pod.
    pub pod: Option<String>,
    /// The Kubernetes node that the pod runs on.
    pub worker: Option<String>,
    pub zone: Option<String>,
    /// The pod's current IP address, if it differs from the node's listed address.
    pub pod_ip: Option<IpAddr>,
    /// The STATUS column of the pod table, such as `Running` or `CrashLoopBackOff`.
    pub pod_status: Option<String>,
    /// Whether CLUSTER SHARDS shows `health: loading`. It does so for any replica whose replication
    /// offset is 0.
    pub is_loading: bool,
    /// Whether the node is a replica without a master (`slave -`). Its role is then that of a
    /// master without slots.
    pub has_unknown_master: bool,
    /// Whether the node only appears in its own listing, without an address. It then has a
    /// placeholder address.
    pub is_address_unknown: bool,
    /// Whether the ID was generated or padded, because the input lacks the full one.
    pub is_id_assumed: bool,
    /// Whether the input shows no host for the node.
    pub is_host_assumed: bool,
    /// Whether only the node itself lists its address, which is private while all others are public.
    pub has_private_own_address: bool,
    /// Whether the node lists itself as `:0`, as early releases do.
    pub is_port_assumed: bool,
    /// Whether the node is a replica whose INFO counts `unexpected_error_replies`.
    pub has_unexpected_errors: bool,
    pub bus_port: Option<u16>,
    pub info: Option<NodeInfo>,
}

/// Selected fields of a node's INFO output.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeInfo {
    pub is_master: Option<bool>,
    /// `master_link_status`, which only replicas report.
    pub is_link_up: Option<bool>,
    /// `master_link_down_since_seconds`, unless the link has never been up.
    pub link_down_seconds: Option<u64>,
    /// Whether `master_link_down_since_seconds` is -1.
    pub was_link_never_up: bool,
    /// The connected replicas, if the output shows all of them.
    pub replicas: Option<Vec<ReplicaInfo>>,
    pub is_aof_enabled: Option<bool>,
    pub is_loading: Option<bool>,
    /// The number of keys, if the output has a Keyspace section.
    pub keys: Option<u64>,
    /// The number of keys with a TTL.
    pub expiring_keys: Option<u64>,
    /// The replication offset.
    pub offset: Option<u64>,
    /// `master_replid`. Offsets only count the same writes if they have the same ID.
    pub replication_id: Option<String>,
    /// The address from which a replica tries to replicate.
    pub master_address: Option<std::net::SocketAddr>,
    /// Whether a database other than 0 has keys, if the output has a Keyspace section.
    pub has_other_databases: Option<bool>,
    /// The bytes that count towards `maxmemory`.
    pub used_memory: Option<u64>,
    /// The bytes that a save or a load has to process.
    pub data_memory: Option<u64>,
    pub unsaved: Option<UnsavedChanges>,
    /// `instantaneous_ops_per_sec`.
    pub commands_per_second: Option<u64>,
    /// `maxmemory`, which is 0 if there is no limit.
    pub memory_limit: Option<u64>,
    /// Whether `maxmemory_policy` is anything but `noeviction`.
    pub may_evict: Option<bool>,
    pub uptime_seconds: Option<u64>,
    /// The bytes per second by which the shard's replication stream grows.
    pub stream_rate: Option<u64>,
    /// `rdb_last_bgsave_time_sec`, unless there has been no successful BGSAVE.
    pub last_save_seconds: Option<u64>,
    /// `repl_backlog_size`.
    pub backlog_size: Option<u64>,
    /// The offset at which the node was promoted, from `second_repl_offset`. A master that restarts
    /// from an RDB file can have one too.
    pub promotion_offset: Option<u64>,
    /// The server and its version.
    pub origin: Option<Origin>,
}

/// The changes of a node's data since its last save, or else since its start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnsavedChanges {
    pub count: u64,
    pub seconds: u64,
}

/// A line such as `slave0:ip=10.0.0.4,port=6379,state=online` in a master's INFO output.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicaInfo {
    pub host: String,
    pub port: u16,
    pub is_online: bool,
    /// Whether the replica is online, but has not acknowledged data for over 10 s.
    pub is_lagging: bool,
}

/// Describes how a cluster is deployed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Deployment {
    /// Set if the input has a pod table, a `kubectl exec` command or `*.svc` hostnames.
    pub kubernetes: Option<Kubernetes>,
    /// Whether the listed ports require TLS.
    pub is_tls: bool,
    /// Whether the input shows that clients authenticate. The password itself is never stored.
    pub needs_password: bool,
    pub managed: Option<ManagedService>,
    /// The options that a Helm chart gives the pods, if its values are known.
    pub chart: Option<crate::pod_options::PodOptions>,
    /// The pods of the nodes' StatefulSets that the pod table shows as not ready.
    pub unready_pods: Vec<String>,
    /// The keys and directives in the settings that were not understood.
    pub unknown_settings: Vec<String>,
}

impl Deployment {
    /// Returns true if the nodes run on Kubernetes. A pod may also be the client of a managed service.
    #[must_use]
    pub fn has_pods(&self) -> bool {
        self.chart.is_some() || (self.kubernetes.is_some() && self.managed.is_none())
    }

    pub(super) fn namespace(&self) -> Option<&str> {
        self.kubernetes.as_ref()?.namespace.as_deref()
    }
}

/// The arguments that `kubectl exec` needs to reach a node, if the input shows them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Kubernetes {
    pub namespace: Option<String>,
    pub container: Option<String>,
}

/// A hosted service, in which the provider controls failover and placement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ManagedService {
    ElastiCache,
    MemoryDb,
    /// ElastiCache or MemoryDB.
    Aws,
    Azure,
    Memorystore,
}

impl fmt::Display for ManagedService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ManagedService::ElastiCache => "Amazon ElastiCache",
            ManagedService::MemoryDb => "Amazon MemoryDB",
            ManagedService::Aws => "Amazon ElastiCache or MemoryDB",
            ManagedService::Azure => "Azure Cache for Redis",
            ManagedService::Memorystore => "Google Cloud Memorystore",
        })
    }
}

impl ListedNode {
    /// Returns the name of the machine that the node runs on: its Kubernetes worker if that is
    /// known, and otherwise its [host](ListedNode::host).
    #[must_use]
    pub fn machine(&self) -> String {
        self.facts.worker.clone().unwrap_or_else(|| self.host())
    }

    /// Returns true if the node matches `pattern`: a CIDR range, or an address, hostname, pod or
    /// worker that may end with `*`.
    #[must_use]
    pub fn is_on(&self, pattern: &str) -> bool {
        if let Some((network, length)) = pattern.split_once('/') {
            return is_in_network(self.address.ip(), network, length).unwrap_or(false);
        }
        let ip = Some(self.address.ip().to_string());
        let names = [&ip, &self.host_name, &self.facts.pod, &self.facts.worker];
        names.into_iter().flatten().any(|name| match pattern.strip_suffix('*') {
            Some(prefix) => name.starts_with(prefix),
            None => name == pattern,
        })
    }
}

/// Returns `None` if the network is invalid or belongs to another address family.
fn is_in_network(ip: IpAddr, network: &str, length: &str) -> Option<bool> {
    let (difference, bits): (u128, u32) = match (ip, network.parse().ok()?) {
        (IpAddr::V4(a), IpAddr::V4(b)) => ((a.to_bits() ^ b.to_bits()).into(), 32),
        (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits(), 128),
        _ => return None,
    };
    let host_bits = bits.checked_sub(length.parse().ok()?)?;
    Some(!is_synthetic(ip) && difference.checked_shr(host_bits).unwrap_or(0) == 0)
}

impl ListedCluster {
    /// Returns the names of all [machines](ListedNode::machine): the workers by name, then the
    /// other hosts by address.
    #[must_use]
    pub fn machines(&self) -> Vec<String> {
        let mut machines = BTreeSet::new();
        for node in &self.nodes {
            // `None` sorts first.
            let address = if node.facts.worker.is_some() { None } else { Some(node.address.ip()) };
            machines.insert((address, node.machine()));
        }
        machines.into_iter().map(|(_, name)| name).collect()
    }

    /// Returns the sorted names of all zones.
    #[must_use]
    pub fn zones(&self) -> Vec<String> {
        let zones: BTreeSet<_> =
            self.nodes.iter().filter_map(|node| node.facts.zone.clone()).collect();
        zones.into_iter().collect()
    }

    /// Returns true if the input shows which running nodes share a machine.
    ///
    /// Addresses are only evidence of that if some nodes share one. If each node has its own, the
    /// nodes may be containers on a single machine.
    #[must_use]
    pub fn is_placement_known(&self) -> bool {
        let mut running = self.nodes.iter().filter(|node| node.is_up);
        if self.nodes.iter().any(|node| node.facts.worker.is_some()) {
            return running.all(|node| node.facts.worker.is_some());
        }
        if self.nodes.iter().any(|node| node.facts.has_private_own_address) {
            return false;
        }
        let Deployment { kubernetes, managed, .. } = &self.deployment;
        kubernetes.is_none() && managed.is_none() && self.machines().len() < self.nodes.len()
    }
}
