//! Works out which IDs, addresses and logs belong to the same node.
//!
//! A server logs its own ID only when it starts, and never its own address, so most links are
//! inferred from lines in two logs. Links that contradict each other are ignored.

use std::collections::{BTreeMap, BTreeSet};

use crate::incident::log::NodeLog;
use crate::incident::reader::LogEntry;
use crate::incident::single;
use sim_analysis::server_log::fact::{self, LogFact};
use sim_core::NodeId;
use sim_scenario::listing::ListedCluster;

const ID_LENGTH: usize = 40;
/// The number of addresses that are looked for in the names of the logs.
const ADDRESSES_MAX: usize = 1_000;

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

    /// Returns true if both keys have a log, both have an ID, or both have an address.
    pub(super) fn is_comparable_to(&self, other: &NodeKey) -> bool {
        self.compare(other).is_some()
    }

    /// Returns whether two keys name the same node, or `None` if they have no field in common.
    pub(super) fn compare(&self, other: &NodeKey) -> Option<bool> {
        if self.log.is_some() && other.log.is_some() {
            return Some(self.log == other.log);
        }
        if self.id.is_some() && other.id.is_some() {
            return Some(self.id == other.id);
        }
        Some(self.address.as_ref()? == other.address.as_ref()?)
    }

    /// Returns true if the keys are known to name the same node.
    pub(super) fn is_same_node(&self, other: &NodeKey) -> bool {
        self.compare(other) == Some(true)
    }

    /// Returns true unless the keys are known to name different nodes.
    pub(super) fn may_be_same_node(&self, other: &NodeKey) -> bool {
        self.compare(other) != Some(false)
    }

    pub(super) fn or(self, other: &NodeKey) -> NodeKey {
        let address = self.address.or_else(|| other.address.clone());
        NodeKey { id: self.id.or(other.id), address, log: self.log.or(other.log) }
    }
}

/// A mapping that forgets a key once it has two values, as happens when addresses are reused.
#[derive(Debug)]
struct UnambiguousMap<K, V>(BTreeMap<K, Option<V>>);

impl<K: Ord, V: PartialEq + Clone> UnambiguousMap<K, V> {
    fn new() -> Self {
        UnambiguousMap(BTreeMap::new())
    }

    fn add(&mut self, key: K, value: V) {
        let known = self.0.entry(key).or_insert_with(|| Some(value.clone()));
        if *known != Some(value) {
            *known = None;
        }
    }

    /// Returns true if `key` was added, even if it has become ambiguous.
    fn has_seen(&self, key: &K) -> bool {
        self.0.contains_key(key)
    }

    fn get(&self, key: Option<&K>) -> Option<V> {
        self.0.get(key?)?.clone()
    }
}

#[derive(Debug)]
struct TwoWayMap<A, B> {
    forward: UnambiguousMap<A, B>,
    backward: UnambiguousMap<B, A>,
}

impl<A: Ord + Clone, B: Ord + Clone> TwoWayMap<A, B> {
    fn new() -> Self {
        TwoWayMap { forward: UnambiguousMap::new(), backward: UnambiguousMap::new() }
    }

    fn add(&mut self, a: A, b: B) {
        self.forward.add(a.clone(), b.clone());
        self.backward.add(b, a);
    }
}

#[derive(Debug)]
pub(super) struct Identities {
    id_to_log: TwoWayMap<NodeId, usize>,
    id_to_address: TwoWayMap<NodeId, String>,
    address_to_log: TwoWayMap<String, usize>,
}

impl Identities {
    pub(super) fn of(logs: &[NodeLog], listing: Option<&ListedCluster>) -> Identities {
        let mut links = Identities {
            id_to_log: TwoWayMap::new(),
            id_to_address: TwoWayMap::new(),
            address_to_log: TwoWayMap::new(),
        };

        for (index, log) in logs.iter().enumerate() {
            links.add_stated_links(index, log);
        }
        links.add_election_winners(logs);
        links.add_resyncs(logs);
        if let Some(listing) = listing {
            links.add_listing(logs, listing);
        }
        links.add_file_names(logs);
        links
    }

    /// Adds the links that one log shows on its own.
    fn add_stated_links(&mut self, index: usize, log: &NodeLog) {
        for (position, entry) in log.entries.iter().enumerate() {
            self.add_named_nodes(entry);
            match entry.fact {
                // A node that lost its disk has a new ID, but its peers still use the old one.
                LogFact::OwnId { id, is_new: true } => self.id_to_log.forward.add(id, index),
                LogFact::OwnId { id, is_new: false } => self.id_to_log.add(id, index),
                // A replica logs the ID of its new master, and then connects to its address.
                LogFact::BecameReplica(master) => {
                    let mut following = log.entries[position + 1..].iter().take(6);
                    if let Some(address) = following.find_map(LogEntry::master_address) {
                        self.id_to_address.add(master, address.to_owned());
                    }
                }
                _ => {}
            }
        }
    }

    /// Links the log that won the election of an epoch to the ID that the masters voted for.
    fn add_election_winners(&mut self, logs: &[NodeLog]) {
        let mut id_by_epoch = UnambiguousMap::new();
        let mut log_by_epoch = UnambiguousMap::new();
        for (index, log) in logs.iter().enumerate() {
            for entry in &log.entries {
                match entry.fact {
                    LogFact::Vote { to, epoch } => id_by_epoch.add(epoch, to),
                    LogFact::ElectionWon(epoch) => log_by_epoch.add(epoch, index),
                    _ => {}
                }
            }
        }

        for (epoch, log) in log_by_epoch.0 {
            // Skip the epochs with more than one winner or candidate.
            let Some(log) = log else { continue };
            let Some(id) = id_by_epoch.get(Some(&epoch)) else { continue };
            let is_identified = self.id_to_log.forward.has_seen(&id) || logs[log].has_id();
            if !is_identified {
                self.id_to_log.add(id, log);
            }
        }
    }

    /// Links both ends of each rejected partial resync. The master and the replica log the same
    /// replication ID, and each logs the address of the other.
    fn add_resyncs(&mut self, logs: &[NodeLog]) {
        const TOLERANCE_MS: i64 = 500;

        let rejections = rejected_resyncs(logs);
        for (replica_log, log) in logs.iter().enumerate() {
            let mut current_master = None;
            for entry in &log.entries {
                if let Some(address) = entry.master_address() {
                    current_master = Some(address);
                }

                let LogFact::SyncRequest { replid: replication_id, .. } = entry.fact else {
                    continue;
                };
                let Some(master_address) = current_master else { continue };
                let Some(rejection) = rejections.get(Some(&replication_id)) else { continue };

                // If the clocks are comparable, the two lines must also coincide.
                let reply = LogFact::SyncMismatch(replication_id);
                let master = &logs[rejection.master_log];
                if log.is_aligned
                    && !master.has_entry_between(
                        &reply,
                        entry.at - TOLERANCE_MS,
                        entry.at + TOLERANCE_MS,
                    )
                {
                    continue;
                }
                self.address_to_log.add(master_address.to_owned(), rejection.master_log);
                self.address_to_log.add(rejection.replica_address, replica_log);
            }
        }
    }

    /// Links each listed ID to its address, and to the log that is named after its host or pod.
    fn add_listing(&mut self, logs: &[NodeLog], listing: &ListedCluster) {
        for node in &listing.nodes {
            self.id_to_address.add(node.id, node.address.to_string().replace(['[', ']'], ""));

            let host = node.host_name.as_deref().and_then(|name| name.split('.').next());
            let names = [host, node.facts.pod.as_deref()];
            if let Some(log) = names.into_iter().flatten().find_map(|name| log_named(logs, name)) {
                self.id_to_log.add(node.id, log);
            }
        }
    }

    /// Links the `ID (ADDRESS)` pairs that Valkey 9.1 logs.
    fn add_named_nodes(&mut self, entry: &LogEntry) {
        for (offset, separator) in entry.text.match_indices(" (") {
            let Some(id) = trailing_id(&entry.text[..offset]) else { continue };
            let rest = &entry.text[offset + separator.len()..];
            let Some((inside, _)) = rest.split_once(')') else { continue };
            if let Some(address) = fact::address(inside)
                && !address.starts_with(':')
            {
                self.id_to_address.add(id, address);
            }
        }
    }

    /// Links each address that has no log yet to one: a loopback address by its port, and any other
    /// by a log name that contains it.
    fn add_file_names(&mut self, logs: &[NodeLog]) {
        let entries = logs.iter().flat_map(|log| &log.entries);
        let mut addresses = BTreeSet::new();
        addresses.extend(entries.filter_map(LogEntry::master_address));
        let addresses_with_id = self.id_to_address.backward.0.keys();
        addresses.extend(addresses_with_id.map(String::as_str));

        for address in addresses.into_iter().take(ADDRESSES_MAX).map(str::to_owned) {
            if self.address_to_log.forward.has_seen(&address) {
                continue;
            }
            let log = match address.rsplit_once(':') {
                Some(("127.0.0.1", port)) => {
                    listening_on(logs, port).or_else(|| log_named(logs, port))
                }
                Some(_) => log_named(logs, &address),
                None => None,
            };
            if let Some(log) = log {
                self.address_to_log.add(address, log);
            }
        }
    }

    /// Fills in the missing fields of a key.
    pub(super) fn complete(&self, mut key: NodeKey) -> NodeKey {
        // The second pass follows the links of the field that the first one has found.
        for _ in 0..2 {
            let id = key.id.as_ref();
            let address = key.address.as_ref();
            let log = key.log.as_ref();
            let linked = NodeKey {
                id: self.id_to_log.backward.get(log).or(self.id_to_address.backward.get(address)),
                log: self.id_to_log.forward.get(id).or(self.address_to_log.forward.get(address)),
                address: self
                    .address_to_log
                    .backward
                    .get(log)
                    .or(self.id_to_address.forward.get(id)),
            };
            key = key.or(&linked);
        }
        key
    }
}

/// Returns the only log whose name contains `word` as a whole word.
fn log_named(logs: &[NodeLog], word: &str) -> Option<usize> {
    single((0..logs.len()).filter(|&index| {
        // A name with `@` is that of one part of a file with several nodes.
        let name = &logs[index].name;
        !name.contains('@') && contains_word(name, word)
    }))
}

fn contains_word(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(start, _)| {
        !text[..start].ends_with(char::is_alphanumeric)
            && !text[start + word.len()..].starts_with(char::is_alphanumeric)
    })
}

/// Returns the only log whose server started on `port`.
fn listening_on(logs: &[NodeLog], port: &str) -> Option<usize> {
    single((0..logs.len()).filter(|&index| {
        logs[index]
            .facts()
            .any(|fact| matches!(fact, LogFact::Port(logged) if logged.to_string() == port))
    }))
}

fn trailing_id(text: &str) -> Option<NodeId> {
    let start = text.len().checked_sub(ID_LENGTH)?;
    text.get(start..)?.parse().ok()
}

#[derive(Clone, PartialEq)]
struct RejectedResync {
    master_log: usize,
    replica_address: String,
}

/// Returns the partial resyncs that masters rejected, by the requested replication ID.
fn rejected_resyncs(logs: &[NodeLog]) -> UnambiguousMap<NodeId, RejectedResync> {
    let mut rejections = UnambiguousMap::new();
    for (master_log, log) in logs.iter().enumerate() {
        for [request, reply] in log.entries.array_windows() {
            if let LogFact::ReplicaRequestedSync(address) = &request.fact
                && let LogFact::SyncMismatch(history) = reply.fact
            {
                rejections
                    .add(history, RejectedResync { master_log, replica_address: address.clone() });
            }
        }
    }
    rejections
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_with_two_values_stays_ambiguous() {
        let mut map = UnambiguousMap::new();
        for (value, expected) in [(1, Some(1)), (1, Some(1)), (2, None), (1, None)] {
            map.add("key", value);
            assert_eq!(map.get(Some(&"key")), expected);
        }
    }

    #[test]
    fn a_log_is_found_by_a_whole_and_unique_word() {
        let logs = ["redis-10.log", "redis-1.log", "redis-2.log@7"]
            .map(|name| NodeLog { name: name.to_owned(), ..NodeLog::default() });

        assert_eq!(log_named(&logs, "redis-1"), Some(1));
        assert_eq!(log_named(&logs, "redis"), None);
        assert_eq!(log_named(&logs, "redis-2"), None);
    }
}
