//! A mock cluster that implements just the commands that `redis-cli` sends.
//!
//! The mock has no gossip and no clock. All nodes share one view unless a test overrides it. Tests
//! control the node IDs and the order of nodes and keys, so recordings of the real redis-cli can be
//! replayed byte for byte. This is not always possible on simulated nodes, whose order depends on
//! the seed.

mod answers;
mod host;

use std::collections::{BTreeMap, VecDeque};

use sim_core::{Args, Reply, Slot, SlotSet};

use super::glibc_rand::GlibcRand;

/// A mock server.
#[derive(Debug, Clone)]
pub struct ToyNode {
    pub id: String,
    pub address: String,
    pub master: Option<String>,
    pub slots: SlotSet,
    /// Maps each open slot to its direction (`->-` or `-<-`) and the ID of the peer.
    pub open: BTreeMap<u16, (&'static str, String)>,
    pub keys: ToyKeys,
    pub alive: bool,
    /// The flags that peers report for this node, such as `master,fail`. If empty, they are derived
    /// from its role.
    pub seen_as: String,
    /// The addresses of the known peers, in CLUSTER NODES order.
    pub peers: Vec<String>,
    /// Slots that peers attribute to this node although it does not claim them.
    pub stale_slots: SlotSet,
    pub in_cluster_mode: bool,
    pub password: Option<String>,
    pub config_epoch: u64,
    /// Canned replies that override the normal ones. Each entry has a command prefix, the number of
    /// matches to skip first, and the reply.
    pub scripted: Vec<(String, u32, Reply)>,
    queued: Option<Vec<Args>>,
}

/// The input for redis-cli.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Typed {
    /// Lines entered at a terminal, which echoes them.
    Lines(VecDeque<Vec<u8>>),
    /// Bytes piped to stdin.
    Pipe(Vec<u8>),
}

/// A set of mock servers that also acts as the `Host` of redis-cli.
#[derive(Debug)]
pub struct ToyCluster {
    pub nodes: Vec<ToyNode>,
    pub typed: Typed,
    pending_input: Vec<u8>,
    /// The interleaved stdout and stderr of redis-cli.
    pub printed: Vec<u8>,
    /// Every command sent, in order, formatted as `ADDRESS <- COMMAND`.
    pub wire: Vec<String>,
    pub files: BTreeMap<String, Vec<u8>>,
    pub directory_exists: bool,
    /// The Unix time in seconds, which also seeds the RNG.
    pub second: i64,
    /// Whether the recorded output depends on the RNG of redis-cli.
    pub depends_on_rng: bool,
    /// The value of `cluster-require-full-coverage`. Only used when converting to simulated nodes.
    pub full_coverage: bool,
    /// Whether the canned replies match what real nodes would send. If so, the recording can also
    /// be replayed on simulated nodes.
    pub scripts_are_realistic: bool,
    /// Overrides the order of CLUSTER NODES. By default, nodes are listed in the order they were
    /// added.
    pub order: Vec<String>,
    /// How many redis-cli sleeps it takes for a CLUSTER MEET to complete.
    pub join_after: u32,
    sleeps: u32,
    met: Vec<(usize, usize)>,
    connections: Vec<(usize, bool)>,
    rng: GlibcRand,
}

/// Keys and values by slot.
#[derive(Debug, Clone, Default)]
pub struct ToyKeys(BTreeMap<u16, BTreeMap<Vec<u8>, Vec<u8>>>);

impl ToyKeys {
    pub fn insert(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.0.entry(Slot::of_key(&key).number()).or_default().insert(key, value);
    }

    pub(super) fn remove(&mut self, key: &[u8]) -> Option<Vec<u8>> {
        self.0.get_mut(&Slot::of_key(key).number())?.remove(key)
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&Vec<u8>> {
        self.0.get(&Slot::of_key(key).number())?.get(key)
    }

    pub(super) fn len(&self) -> usize {
        self.0.values().map(BTreeMap::len).sum()
    }

    pub fn pairs(&self) -> impl Iterator<Item = (&Vec<u8>, &Vec<u8>)> {
        self.0.values().flatten()
    }

    /// Returns the slots that contain keys.
    pub fn slots(&self) -> impl Iterator<Item = u16> {
        self.0.iter().filter(|(_, keys)| !keys.is_empty()).map(|(slot, _)| *slot)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.0.values().flat_map(BTreeMap::keys)
    }

    /// Returns the keys of a slot in ascending order.
    pub(super) fn of_slot(&self, slot: u16) -> impl Iterator<Item = &Vec<u8>> {
        self.0.get(&slot).into_iter().flat_map(BTreeMap::keys)
    }
}

impl FromIterator<(Vec<u8>, Vec<u8>)> for ToyKeys {
    fn from_iter<I: IntoIterator<Item = (Vec<u8>, Vec<u8>)>>(pairs: I) -> ToyKeys {
        let mut keys = ToyKeys::default();
        for (key, value) in pairs {
            keys.insert(key, value);
        }
        keys
    }
}

impl ToyNode {
    pub fn new(id: &str, address: &str) -> ToyNode {
        ToyNode {
            id: id.to_owned(),
            address: address.to_owned(),
            master: None,
            slots: SlotSet::default(),
            open: BTreeMap::new(),
            keys: ToyKeys::default(),
            alive: true,
            seen_as: String::new(),
            peers: Vec::new(),
            stale_slots: SlotSet::default(),
            in_cluster_mode: true,
            password: None,
            config_epoch: 1,
            scripted: Vec::new(),
            queued: None,
        }
    }

    /// Returns this node's slots, as seen by the node itself or by its peers.
    pub fn slots_in_view(&self, own_view: bool) -> SlotSet {
        let mut slots = self.slots.clone();
        if !own_view {
            for slot in self.stale_slots.iter() {
                slots.insert(slot);
            }
        }
        slots
    }

    pub(super) fn role(&self) -> &'static str {
        if self.master.is_some() { "slave" } else { "master" }
    }
}

impl ToyCluster {
    pub fn new(nodes: Vec<ToyNode>) -> ToyCluster {
        ToyCluster {
            nodes,
            typed: Typed::Pipe(Vec::new()),
            pending_input: Vec::new(),
            printed: Vec::new(),
            wire: Vec::new(),
            files: BTreeMap::new(),
            directory_exists: true,
            second: 0,
            depends_on_rng: false,
            full_coverage: true,
            scripts_are_realistic: false,
            order: Vec::new(),
            join_after: 1,
            sleeps: 0,
            met: Vec::new(),
            connections: Vec::new(),
            rng: GlibcRand::new(1),
        }
    }

    /// Makes every node a peer of every other node, in list order.
    pub fn introduce_all(&mut self) {
        let all: Vec<String> = self.nodes.iter().map(|node| node.address.clone()).collect();
        for node in &mut self.nodes {
            node.peers = all.iter().filter(|&address| *address != node.address).cloned().collect();
        }
    }

    /// Returns the server with this port.
    pub fn at(&mut self, port: u16) -> &mut ToyNode {
        let end = format!(":{port}");
        self.nodes.iter_mut().find(|node| node.address.ends_with(&end)).expect("a node on the port")
    }

    pub fn id(&mut self, port: u16) -> String {
        self.at(port).id.clone()
    }

    pub fn migrating(&mut self, slot: u16, from: u16, to: u16) {
        let id = self.id(to);
        self.at(from).open.insert(slot, ("->-", id));
    }

    pub fn importing(&mut self, slot: u16, to: u16, from: u16) {
        let id = self.id(from);
        self.at(to).open.insert(slot, ("-<-", id));
    }

    /// Replaces a server's keys with `count` filler keys in its last slot.
    pub fn fill_up(&mut self, port: u16, count: usize) {
        let node = self.at(port);
        let tag = node.slots.iter().last().map_or(String::new(), |slot| tag_of(slot.number()));
        let name = |number| format!("filler{{{tag}}}{number}").into_bytes();
        node.keys = (0..count).map(|number| (name(number), Vec::new())).collect();
    }

    /// Adds `count` keys to a slot and removes as many filler keys, so the total stays the same.
    pub fn fill(&mut self, port: u16, slot: u16, count: usize) {
        let tag = tag_of(slot);
        let node = self.at(port);
        for _ in 0..count {
            let filler = node.keys.all().find(|key| key.starts_with(b"filler")).cloned();
            filler.map(|key| node.keys.remove(&key));
        }
        let start = node.keys.of_slot(slot).count();
        for number in start..start + count {
            node.keys.insert(format!("{{{tag}}}{port}-{number}").into_bytes(), b"value".to_vec());
        }
    }

    /// Removes a server from the cluster and from every peer list.
    pub fn remove(&mut self, port: u16) {
        let address = self.at(port).address.clone();
        self.nodes.retain(|node| node.address != address);
        for node in &mut self.nodes {
            node.peers.retain(|known| *known != address);
        }
    }

    /// Adds a server that is not part of the cluster.
    pub fn add_lone_node(&mut self, port: u16) {
        let address = format!("127.0.0.1:{port}");
        self.nodes.push(ToyNode::new(&format!("{port:0<40}"), &address));
    }

    /// Returns the first random number that redis-cli generates when seeded with `second`.
    pub fn first_random(&self, second: i64, bound: u32) -> u32 {
        GlibcRand::new(second as u32).next() % bound
    }

    pub(super) fn by_address(&self, address: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node.address == address)
    }

    pub(super) fn by_id(&self, id: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node.id == id)
    }
}

/// Returns a hash tag that maps to the slot.
pub fn tag_of(slot: u16) -> String {
    (0..)
        .map(|number| format!("k{number}"))
        .find(|tag| Slot::of_key(tag.as_bytes()).number() == slot)
        .unwrap()
}
