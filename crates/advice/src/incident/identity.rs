//! Works out which IDs, addresses and logs belong to the same node.
//!
//! A server logs its own ID only when it starts, and never its own address, so most links are
//! inferred from lines in two logs. Links that contradict each other are ignored.

use std::collections::{BTreeMap, BTreeSet};

use crate::incident::fact::{self, LogFact};
use crate::incident::log::NodeLog;
use crate::incident::reader::LogEntry;
use sim_scenario::listing::ListedCluster;
use sim_store::id::NodeId;

/// The known names of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct NodeKey {
    pub(super) id: Option<NodeId>,
    pub(super) address: Option<String>,
    pub(super) log: Option<usize>,
}

impl NodeKey {
    pub(super) fn of_id(id: NodeId) -> NodeKey {
        NodeKey { id: Some(id), ..NodeKey::default() }
    }

    pub(super) fn of_address(address: Option<&str>) -> NodeKey {
        NodeKey { address: address.map(str::to_owned), ..NodeKey::default() }
    }

    pub(super) fn of_log(log: usize) -> NodeKey {
        NodeKey { log: Some(log), ..NodeKey::default() }
    }

    /// Returns whether two keys name the same node, or `None` if they have no field in common.
    pub(super) fn same(&self, other: &NodeKey) -> Option<bool> {
        let by_log = self.log.zip(other.log).map(|(a, b)| a == b);
        let by_id = self.id.zip(other.id).map(|(a, b)| a == b);
        by_log.or(by_id).or(self.address.as_ref().zip(other.address.as_ref()).map(|(a, b)| a == b))
    }

    pub(super) fn or(self, other: &NodeKey) -> NodeKey {
        let address = self.address.or_else(|| other.address.clone());
        NodeKey { id: self.id.or(other.id), address, log: self.log.or(other.log) }
    }
}

/// A mapping that forgets a key once it has two values, as happens when addresses are reused.
#[derive(Debug)]
struct Unambiguous<K, V>(BTreeMap<K, Option<V>>);

impl<K: Ord, V: PartialEq + Clone> Unambiguous<K, V> {
    fn new() -> Self {
        Unambiguous(BTreeMap::new())
    }

    fn add(&mut self, key: K, value: V) {
        self.0.entry(key).or_insert_with(|| Some(value.clone())).take_if(|old| *old != value);
    }

    fn get(&self, key: Option<&K>) -> Option<V> {
        self.0.get(key?)?.clone()
    }
}

#[derive(Debug)]
struct TwoWayMap<A, B>(Unambiguous<A, B>, Unambiguous<B, A>);

impl<A: Ord + Clone, B: Ord + Clone> TwoWayMap<A, B> {
    fn new() -> Self {
        TwoWayMap(Unambiguous::new(), Unambiguous::new())
    }

    fn add(&mut self, a: A, b: B) {
        self.0.add(a.clone(), b.clone());
        self.1.add(b, a);
    }
}

#[derive(Debug)]
pub(super) struct Identities {
    id_log: TwoWayMap<NodeId, usize>,
    id_address: TwoWayMap<NodeId, String>,
    address_log: TwoWayMap<String, usize>,
}

impl Identities {
    pub(super) fn of(logs: &[NodeLog], listing: Option<&ListedCluster>) -> Identities {
        let mut links = Identities {
            id_log: TwoWayMap::new(),
            id_address: TwoWayMap::new(),
            address_log: TwoWayMap::new(),
        };
        let (mut voted, mut candidates) = (Unambiguous::new(), Unambiguous::new());
        let mut requests = Unambiguous::new();
        for (index, log) in logs.iter().enumerate() {
            for (position, entry) in log.entries.iter().enumerate() {
                links.add_named_nodes(entry);
                let mut next = log.entries[position + 1..].iter().take(6).map(|it| &it.fact);
                match (&entry.fact, next.clone().next()) {
                    // A node that lost its disk has a new ID, but its peers still use the old one.
                    (LogFact::Myself { id, is_new: true }, _) => links.id_log.0.add(*id, index),
                    (LogFact::Myself { id, .. }, _) => links.id_log.add(*id, index),
                    (LogFact::Vote { to, epoch }, _) => voted.add(*epoch, *to),
                    (LogFact::Won(epoch), _) => candidates.add(*epoch, index),
                    (LogFact::ReplicaAsks(address), Some(LogFact::SyncMismatch(history))) => {
                        requests.add(*history, (index, address.clone()));
                    }
                    (LogFact::Follows(id), _) => {
                        if let Some(LogFact::Connecting(to)) =
                            next.find(|it| matches!(it, LogFact::Connecting(_)))
                        {
                            links.id_address.add(*id, to.clone());
                        }
                    }
                    _ => {}
                }
            }
        }
        for (epoch, log) in &candidates.0 {
            if let (Some(id), Some(log)) = (voted.get(Some(epoch)), log)
                && !links.id_log.0.0.contains_key(&id)
                && logs[*log].ids().next().is_none()
            {
                links.id_log.add(id, *log);
            }
        }
        let mut addresses = BTreeSet::new();
        for (index, log) in logs.iter().enumerate() {
            let mut master = None;
            for entry in &log.entries {
                match (&entry.fact, master) {
                    (LogFact::Connecting(address), _) => {
                        master = Some(address);
                        addresses.insert(address.clone());
                    }
                    (LogFact::SyncRequest { history, .. }, Some(master)) => {
                        let Some((server, own)) = requests.get(Some(history)) else { continue };
                        let is_reply = |it: &LogEntry| it.fact == LogFact::SyncMismatch(*history);
                        if !log.is_aligned
                            || logs[server]
                                .between(entry.at - 500, entry.at + 500)
                                .iter()
                                .any(is_reply)
                        {
                            links.address_log.add(master.clone(), server);
                            links.address_log.add(own, index);
                        }
                    }
                    _ => {}
                }
            }
        }
        for node in listing.iter().flat_map(|it| &it.nodes) {
            links.id_address.add(node.id, node.address.to_string().replace(['[', ']'], ""));
            let host = node.host_name.as_deref().and_then(|it| it.split('.').next());
            let names = [host, node.facts.pod.as_deref()];
            if let Some(log) = names.into_iter().flatten().find_map(|name| named(logs, name)) {
                links.id_log.add(node.id, log);
            }
        }
        addresses.extend(links.id_address.1.0.keys().cloned());
        links.add_file_names(logs, &addresses);
        links
    }

    /// Links the `ID (ADDRESS)` pairs that Valkey 9.1 logs.
    fn add_named_nodes(&mut self, entry: &LogEntry) {
        for (at, _) in entry.text.match_indices(" (") {
            let id = at.checked_sub(40).and_then(|start| entry.text.get(start..at)?.parse().ok());
            let address = entry.text[at + 2..].split_once(')').and_then(|it| fact::address(it.0));
            if let (Some(id), Some(address)) = (id, address.filter(|it| !it.starts_with(':'))) {
                self.id_address.add(id, address);
            }
        }
    }

    /// Links logs by their port if all nodes share a host, or by a name that contains the address.
    fn add_file_names(&mut self, logs: &[NodeLog], addresses: &BTreeSet<String>) {
        for address in addresses.iter().take(1_000) {
            let Some((host, port)) = address.rsplit_once(':') else { continue };
            let by_port = || {
                let has_port = |log: &NodeLog| {
                    log.entries
                        .iter()
                        .any(|it| matches!(it.fact, LogFact::Port(own) if own.to_string() == port))
                };
                let mut listening = (0..logs.len()).filter(|index| has_port(&logs[*index]));
                listening
                    .next()
                    .filter(|_| listening.next().is_none())
                    .or_else(|| named(logs, port))
            };
            let log = if host == "127.0.0.1" { by_port() } else { named(logs, address) };
            if let Some(log) = log.filter(|_| !self.address_log.0.0.contains_key(address)) {
                self.address_log.add(address.clone(), log);
            }
        }
    }

    /// Fills in the missing fields of a key.
    pub(super) fn complete(&self, mut key: NodeKey) -> NodeKey {
        for _ in 0..2 {
            let NodeKey { id, address, log } = key;
            let (by_id, by_address, by_log) = (id.as_ref(), address.as_ref(), log.as_ref());
            key = NodeKey {
                id: id.or(self.id_log.1.get(by_log)).or(self.id_address.1.get(by_address)),
                log: log.or(self.id_log.0.get(by_id)).or(self.address_log.0.get(by_address)),
                address: address
                    .clone()
                    .or(self.address_log.1.get(by_log))
                    .or(self.id_address.0.get(by_id)),
            };
        }
        key
    }
}

/// Returns the only log whose name contains `word` as a whole word.
fn named(logs: &[NodeLog], word: &str) -> Option<usize> {
    let has_word = |name: &str| {
        name.match_indices(word).any(|(at, _)| {
            !name[..at].ends_with(char::is_alphanumeric)
                && !name[at + word.len()..].starts_with(char::is_alphanumeric)
        })
    };
    let mut found = (0..logs.len())
        .filter(|index| !logs[*index].name.contains('@') && has_word(&logs[*index].name));
    found.next().filter(|_| found.next().is_none())
}
