//! Builds the record of data by looking for the written keys once the run has ended.

use std::collections::{BTreeMap, BTreeSet};

use crate::virtual_time::NodeSnapshot;
use crate::virtual_time::run::nodes::RealNodes;
use crate::virtual_time::run::written_keys::{KeyExpectation, WrittenKeys};
use crate::virtual_time::view::NodeSource as _;
use sim_core::{Args, Reply, SLOTS, Slot, SlotSet, args};
use sim_engine::{ClaimPriority, DataEvidence, DataRecord, LostKeyGroup, NodeNo, ProcessStatus};
use sim_node::KeyName;
use sim_scenario::listing::NodeLine;

/// The number of keys per DEBUG DIGEST-VALUE. A longer command would make the node look blocked.
const BATCH_SIZE: usize = 256;

/// Looks for every written key on every node, and records the lost, stranded and unknown ones.
pub(super) fn data_record(nodes: &RealNodes, written: &WrittenKeys) -> DataRecord {
    let mut record = DataRecord::default();
    if written.expected.is_empty() {
        record.evidence = DataEvidence::NoKeys;
        return record;
    }
    record.evidence = DataEvidence::ReadBack;

    let stored = StoredKeys::read(nodes, written);
    let mut serving_nodes_by_slot = BTreeMap::new();
    let mut lost = BTreeSet::new();
    for (key, &expectation) in &written.expected {
        if expectation == KeyExpectation::Deleted {
            continue;
        }

        let serving_nodes = serving_nodes_by_slot
            .entry(key.slot)
            .or_insert_with(|| nodes.nodes_serving_reads(key.slot));
        let is_served = serving_nodes.iter().any(|&node| stored.has_key(node, key));
        if is_served {
            // A counter that has restarted at 1 may have been lost and then created again.
            if written.reset_counters.contains(key) {
                record.unknown.insert(key.clone());
            }
            continue;
        }

        // The key is stranded if another node has it, and lost otherwise. Neither is certain if a
        // client may have deleted it, or if a node that could not be read may have it.
        let holders: Vec<NodeNo> = nodes.all().filter(|&node| stored.has_key(node, key)).collect();
        let may_be_served = serving_nodes.iter().any(|&node| stored.is_unreadable(node));
        let may_have_copy =
            holders.is_empty() && nodes.all().any(|node| stored.is_unreadable(node));
        if expectation == KeyExpectation::Uncertain || may_be_served || may_have_copy {
            record.unknown.insert(key.clone());
        } else if holders.is_empty() {
            lost.insert(key.clone());
        } else {
            for holder in holders {
                record.add_stranded(key.clone(), holder);
            }
        }
    }

    if !lost.is_empty() {
        record.losses.push(LostKeyGroup::unexplained(lost));
    }
    record
}

struct StoredKeys {
    /// The keys of each node, or `None` if they could not be read.
    by_node: Vec<Option<BTreeSet<KeyName>>>,
}

impl StoredKeys {
    fn read(nodes: &RealNodes, written: &WrittenKeys) -> StoredKeys {
        let databases = written.databases();
        let by_node =
            nodes.all().map(|node| nodes.stored_keys(node, &databases, written)).collect();
        StoredKeys { by_node }
    }

    fn has_key(&self, node: NodeNo, key: &KeyName) -> bool {
        self.by_node[node.index()].as_ref().is_some_and(|keys| keys.contains(key))
    }

    fn is_unreadable(&self, node: NodeNo) -> bool {
        self.by_node[node.index()].is_none()
    }
}

impl RealNodes {
    /// Like [`Self::list_keys`], but includes the written keys that KEYS hides. Since Redis 8.4,
    /// these are the keys of slots that the node's shard does not own.
    fn stored_keys(
        &self,
        node: NodeNo,
        databases: &BTreeSet<u32>,
        written: &WrittenKeys,
    ) -> Option<BTreeSet<KeyName>> {
        let mut found = self.list_keys(node, databases)?;
        if self.status(node) == ProcessStatus::Down {
            return Some(found);
        }
        let has_hidden_keys = self.key_count(node)? > found.len();
        if !has_hidden_keys {
            return Some(found);
        }

        for &database in databases {
            // Probe the missing keys by their digests. `Present` excludes the keys with a TTL,
            // which have a digest even after they have expired.
            let mut unlisted = Vec::new();
            for (key, &expectation) in &written.expected {
                let is_expected =
                    key.database == database && expectation == KeyExpectation::Present;
                if is_expected && !found.contains(key) {
                    unlisted.push(key);
                }
            }
            for keys in unlisted.chunks(BATCH_SIZE) {
                found.extend(self.keys_with_digest(node, database, keys)?);
            }
        }
        Some(found)
    }

    /// Returns the number of keys in all databases. Unlike DBSIZE, INFO counts hidden keys.
    fn key_count(&self, node: NodeNo) -> Option<usize> {
        Some(key_counts(&self.info(node)?)?.values().sum())
    }

    /// Returns those of `keys` that exist on a node, regardless of who owns their slots.
    fn keys_with_digest(
        &self,
        node: NodeNo,
        database: u32,
        keys: &[&KeyName],
    ) -> Option<Vec<KeyName>> {
        let mut command = args(["DEBUG", "DIGEST-VALUE"]);
        command.extend(keys.iter().map(|key| key.bytes.to_vec()));
        let digests = self.read_array(node, database, command)?;

        let mut found = Vec::new();
        for (&key, digest) in keys.iter().zip(&digests) {
            // The digest of a missing key is all zeros.
            if digest.text()?.bytes().any(|digit| digit != b'0') {
                found.push(key.clone());
            }
        }
        Some(found)
    }

    /// Executes a command in a database, and returns the elements of its reply. There are none if
    /// the node does not have that database.
    fn read_array(&self, node: NodeNo, database: u32, command: Args) -> Option<Vec<Reply>> {
        let batch = [args(["SELECT", &database.to_string()]), command, args(["SELECT", "0"])];
        let replies: [Reply; 3] = self.call(node, &batch)?.try_into().ok()?;
        let [selected, Reply::Array(elements), _] = replies else { return None };
        if selected.error().is_some() && database != 0 {
            return Some(Vec::new());
        }
        Some(elements)
    }

    /// Returns the keys of a node, or `None` if it does not reply or is down and has data files.
    pub(super) fn list_keys(
        &self,
        node: NodeNo,
        databases: &BTreeSet<u32>,
    ) -> Option<BTreeSet<KeyName>> {
        if self.status(node) == ProcessStatus::Down {
            let may_have_data = self.with_cluster(|cluster| cluster.may_have_data_files(node));
            return if may_have_data { None } else { Some(BTreeSet::new()) };
        }

        let mut found = BTreeSet::new();
        for &database in databases {
            for key in self.read_array(node, database, args(["KEYS", "*"]))? {
                let Reply::Bulk(key) = key else { return None };
                found.insert(KeyName::new(database, &key));
            }
        }
        Some(found)
    }

    /// Returns the slots that a node lists as its own, or `None` if it has no cluster state.
    pub(super) fn claimed_slots(&self, node: NodeNo) -> Option<SlotSet> {
        let mut slots = SlotSet::default();
        for (first, last) in self.snapshot(node)?.myself()?.slots.runs() {
            slots.insert_run(first, last);
        }
        Some(slots)
    }

    /// Returns the nodes from which clients read the keys of a slot.
    fn nodes_serving_reads(&self, slot: Slot) -> Vec<NodeNo> {
        let mut readers = Vec::new();
        let mut masters = Vec::new();
        for (node, state) in self.all().zip(&self.states) {
            let is_standalone = state.node_timeout.is_none();
            if is_standalone {
                // A standalone master serves every slot.
                if self.status(node) != ProcessStatus::Down && state.master_link.is_none() {
                    readers.push(node);
                }
            } else if let Some(view) = &state.snapshot
                && let Some(myself) = view.myself().filter(|myself| myself.flags.is_master())
            {
                masters.push(MasterView { node, view, myself });
            }
        }

        for master in masters.iter().filter(|master| master.myself.slots.contains(slot)) {
            if masters.iter().any(|rival| master.loses_slot_to(rival, slot)) {
                continue;
            }
            readers.push(master.node);

            // During a migration, clients also follow ASK to a target that accepts the slot.
            let Some(id) = master.view.migration_target(slot) else { continue };
            let Some(target) = masters.iter().find(|target| target.myself.id == id) else {
                continue;
            };
            if target.myself.slots.contains(slot)
                || target.view.importing().any(|open| open == slot)
            {
                readers.push(target.node);
            }
        }
        readers
    }
}

struct MasterView<'n> {
    node: NodeNo,
    view: &'n NodeSnapshot,
    myself: &'n NodeLine,
}

impl MasterView<'_> {
    /// Returns true if `rival` takes the clients of a slot that this master claims. The rules are
    /// those of the model's record.
    fn loses_slot_to(&self, rival: &MasterView<'_>, slot: Slot) -> bool {
        let is_detached = self.view.lines.len() == 1 && self.myself.slots.len() < SLOTS;
        if is_detached {
            let lines = &rival.view.lines;
            return lines.len() > 1
                && lines.iter().any(|line| line.slots.contains(slot) && line.id != self.myself.id);
        }
        rival.myself.slots.contains(slot)
            && rival.priority() > self.priority()
            && self.view.lines.iter().any(|line| line.id == rival.myself.id)
    }

    fn priority(&self) -> ClaimPriority {
        ClaimPriority::new(self.myself.config_epoch, self.myself.id)
    }
}

/// Returns the number of keys in each non-empty database, or `None` if the keyspace section of
/// INFO is missing or has an unknown format.
pub(super) fn key_counts(info: &str) -> Option<BTreeMap<u32, usize>> {
    let (_, section) = info.split_once("# Keyspace\r\n")?;

    let mut counts = BTreeMap::new();
    for line in section.lines().take_while(|line| !line.is_empty()) {
        let (database, fields) = line.strip_prefix("db")?.split_once(":keys=")?;
        let count = fields.split(',').next()?;
        counts.insert(database.parse().ok()?, count.parse().ok()?);
    }
    Some(counts)
}
