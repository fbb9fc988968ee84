//! The states of three shards with one replica each, and a history that leads to each state.

use sim_core::{RngPurpose, Seed};

use super::cluster::{Backend, TestCluster};
use super::snapshot::{Snapshot, Values};

/// The data of a copy. The discriminant is the value of its keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Data {
    Empty,
    Stale,
    Current,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Node {
    Up(Data),
    Down(Data),
}

#[derive(Debug, Clone, Copy)]
pub struct Shard {
    pub master: Node,
    pub replica: Node,
}

#[derive(Debug, Clone, Copy)]
pub struct State {
    pub shards: [Shard; 3],
    /// Without an AOF, a node that is down has its copy in an RDB file.
    pub has_aof: bool,
    /// Whether the first two masters share a host. Every other node has its own.
    pub shares_host: bool,
}

const SLOTS: [&str; 3] = ["0-5460", "5461-10922", "10923-16383"];

/// Returns the listing of the masters 7000 to 7002 and their replicas 7003 to 7005. `subnet` has the
/// first three bytes of their addresses, and `hosts` has the last.
pub fn listing(subnet: &str, hosts: [u8; 6]) -> String {
    let id = |index: usize| format!("{}a", index + 1).repeat(20);
    let mut listing = String::new();
    for (index, host) in hosts.into_iter().enumerate() {
        let port = 7_000 + index;
        let myself = if index == 0 { "myself," } else { "" };
        let epoch = index % 3 + 1;
        let role = match SLOTS.get(index) {
            Some(slots) => format!("master - 0 0 {epoch} connected {slots}"),
            None => format!("slave {} 0 0 {epoch} connected", id(index - 3)),
        };
        listing += &format!("{} {subnet}.{host}:{port}@1{port} {myself}{role}\n", id(index));
    }
    listing
}

impl Node {
    fn is_up(self) -> bool {
        matches!(self, Node::Up(_))
    }

    fn data(self) -> Data {
        let (Node::Up(data) | Node::Down(data)) = self;
        data
    }
}

impl Shard {
    /// Returns the 24 kinds of shard. The better copy counts as current, unless it is empty.
    fn all() -> Vec<Shard> {
        let data = [Data::Current, Data::Stale, Data::Empty];
        let nodes = [data.map(Node::Up), data.map(Node::Down)].concat();
        let mut shards = Vec::new();
        for &master in &nodes {
            shards.extend(nodes.iter().map(|&replica| Shard { master, replica }));
        }
        shards.retain(|shard| shard.best() != Data::Stale);
        // States that look alike then have the same listing, and can share a diagnosis.
        shards.sort_by_key(|shard| (shard.master.is_up(), shard.replica.is_up()));
        shards
    }

    fn best(self) -> Data {
        self.master.data().max(self.replica.data())
    }

    fn is_replica_behind(self) -> bool {
        self.replica.data() < self.master.data()
    }

    /// Both offsets of such a shard stay 0, so that the replica can win a manual failover.
    fn has_never_synced(self) -> bool {
        self.master == Node::Up(Data::Current) && self.replica == Node::Up(Data::Empty)
    }
}

impl State {
    /// Returns all states up to symmetry, shuffled so that any stride is a random sample.
    pub fn all() -> Vec<State> {
        let kinds = Shard::all();
        let mut states = Vec::new();
        for first in 0..kinds.len() {
            for second in first..kinds.len() {
                for third in 0..kinds.len() {
                    let shards = [kinds[first], kinds[second], kinds[third]];
                    for has_aof in [false, true] {
                        states.push(State { shards, has_aof, shares_host: true });
                        if third >= second {
                            states.push(State { shards, has_aof, shares_host: false });
                        }
                    }
                }
            }
        }

        let mut random = Seed(0).stream(RngPurpose::Identity, 0, 0);
        for last in 1..states.len() {
            states.swap(last, random.below((last + 1).try_into().unwrap()) as usize);
        }
        states
    }

    /// Returns the port and state of each node.
    fn nodes(&self) -> impl Iterator<Item = (u16, Node)> {
        let masters = self.shards.iter().map(|shard| shard.master);
        (7_000..).zip(masters.chain(self.shards.iter().map(|shard| shard.replica)))
    }

    pub fn has_running_node(&self) -> bool {
        self.nodes().any(|(_, node)| node.is_up())
    }

    /// Returns the shard whose master is down while its replica and a quorum are up.
    fn shard_with_election(&self) -> Option<Shard> {
        let has_quorum = self.shards.iter().filter(|shard| shard.master.is_up()).count() >= 2;
        let mut shards = self.shards.into_iter();
        shards.find(|shard| has_quorum && !shard.master.is_up() && shard.replica.is_up())
    }

    /// Returns false if an ordinary failover ends the state as soon as the failure is detected.
    pub fn can_last(&self) -> bool {
        self.shard_with_election().is_none_or(Shard::is_replica_behind)
    }

    fn scenario(&self, version: &str, subnet: &str) -> String {
        let listing = listing(subnet, [10, if self.shares_host { 10 } else { 11 }, 12, 13, 14, 15]);
        let mut text = format!(
            "limit = '3h'\n\
             cluster = {{ version = '{version}', nodes = '''\n{listing}''' }}\n\
             config = {{ appendonly = {} }}\n\
             script = {{ strict = false, steps = [] }}\n",
            self.has_aof
        );
        for (port, _) in (7_003..).zip(self.shards).filter(|(_, shard)| shard.has_never_synced()) {
            text +=
                &format!("[[node]]\nport = {port}\nmember = true\nconfig.masterauth = 'wrong'\n");
        }
        text
    }

    /// Returns a cluster whose steps lead to this state. `subnet` has the first three bytes of its
    /// addresses.
    pub fn build<'b>(
        &self,
        version: &'static str,
        subnet: &str,
        backend: Backend<'b>,
    ) -> TestCluster<'b> {
        let file = toml::from_str(&self.scenario(version, subnet)).unwrap();
        let mut cluster = TestCluster::without_data(file, version, backend);
        cluster.settling_secs = 40;
        cluster.shows_settings = false;
        cluster.send(7_000, &format!("del {}", cluster.keys[0].1));

        let first_step = cluster.steps.len();
        for generation in [Data::Empty, Data::Stale, Data::Current] {
            self.write(&mut cluster, generation);
            self.freeze_copies(&mut cluster, generation);
        }
        // With a quorum, only a replica whose link has been down for too long stays a replica.
        if self.shard_with_election().is_some() {
            cluster.steps.push("wait 180s".to_owned());
        }
        self.crash(&mut cluster);
        cluster.log += &(cluster.steps[first_step..].join("\n") + "\n");
        cluster
    }

    fn write(&self, cluster: &mut TestCluster<'_>, generation: Data) {
        let keys = cluster.keys.clone();
        for ((port, shard), keys) in (7_000..).zip(self.shards).zip(keys.chunks(keys.len() / 3)) {
            if generation == Data::Empty || shard.best() == Data::Empty {
                continue;
            }
            for keys in keys.chunk_by(|a, b| a.0 == b.0) {
                let pairs = keys.iter().map(|(_, key)| format!(" {key} {}", generation as u8));
                cluster.send(port, &format!("mset{}", String::from_iter(pairs)));
            }
        }
        cluster.steps.push("wait 2s".to_owned());
    }

    /// Saves the copies that end at this generation, and keeps later changes away from them.
    fn freeze_copies(&self, cluster: &mut TestCluster<'_>, generation: Data) {
        for (port, node) in self.nodes() {
            if node.data() == generation && !self.has_aof {
                cluster.send(port, "save");
            }
        }
        for (master, shard) in (7_000..).zip(self.shards) {
            if shard.master.data() == generation && generation < shard.best() {
                cluster.steps.push(format!("snapshot {master}"));
            }
            if shard.replica.data() == generation && generation != shard.master.data() {
                cluster.send(master + 3, "config set masterauth wrong");
                cluster.send(master, "client kill type replica");
            }
        }
    }

    fn crash(&self, cluster: &mut TestCluster<'_>) {
        for (port, _) in self.nodes().filter(|(_, node)| !node.is_up()) {
            cluster.steps.push(format!("kill {port}"));
            cluster.disks.insert(port, self.values(port, cluster.keys.len()));
        }
        for (master, shard) in (7_000..).zip(self.shards) {
            if shard.master.data() < shard.best() {
                let actions: &[&str] =
                    if shard.master.is_up() { &["kill", "restore", "start"] } else { &["restore"] };
                cluster.steps.extend(actions.iter().map(|action| format!("{action} {master}")));
            }
            // Nothing protects this replica from a master that returns.
            if !shard.master.is_up() && shard.replica.is_up() {
                cluster.send(master + 3, "config set masterauth ''");
            }
        }
    }

    fn values(&self, port: u16, key_count: usize) -> Values {
        let index = usize::from(port - 7_000);
        let (_, node) = self.nodes().nth(index).unwrap();
        let mut values = vec![0; key_count];
        values.chunks_mut(key_count / 3).nth(index % 3).unwrap().fill(node.data() as u8);
        values
    }

    /// Returns true if every node has the intended status, role and data.
    pub fn matches(&self, actual: &Snapshot) -> bool {
        self.nodes().all(|(port, node)| {
            let values = self.values(port, actual.slots.len());
            if !node.is_up() {
                return actual
                    .stopped
                    .iter()
                    .any(|node| node.name == port && node.values == values);
            }
            let server = actual.server(port);
            server.is_some_and(|server| {
                server.values == values && server.is_master() == (port < 7_003)
            })
        })
    }
}

#[test]
fn every_state_is_listed_once_up_to_symmetry() {
    let unordered_triples = 26 * 25 * 24 / 6;
    let unordered_pairs = 25 * 24 / 2;
    assert_eq!(State::all().len(), 2 * (unordered_triples + unordered_pairs * 24));
}
