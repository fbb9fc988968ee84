//! Builds the record of data by looking for the written keys once the run has ended.

use std::collections::BTreeSet;

use crate::real_runner::run::nodes::RealNodes;
use crate::real_runner::run::written_keys::{KeyExpectation, WrittenKeys};
use crate::real_runner::view::NodeSource as _;
use sim_engine::network::NodeNo;
use sim_engine::world::ProcessStatus;
use sim_engine::world::data::{DataEvidence, DataRecord, KeyLoss, KeyName};
use sim_store::resp::{Reply, args};
use sim_store::slot::{Slot, SlotSet};

pub(super) fn data_record(nodes: &RealNodes, written: &WrittenKeys) -> DataRecord {
    let mut record = DataRecord::default();
    if written.expected.is_empty() {
        record.evidence = DataEvidence::NoKeys;
        return record;
    }
    record.evidence = DataEvidence::ReadBack;

    let databases = written.databases();
    let copies: Vec<_> = nodes.all().map(|node| nodes.list_keys(node, &databases)).collect();
    let is_unreadable = |node: NodeNo| copies[node.index()].is_none();

    let mut lost = BTreeSet::new();
    for (key, &expectation) in &written.expected {
        if expectation == KeyExpectation::Deleted {
            continue;
        }
        let has_key =
            |node: &NodeNo| copies[node.index()].as_ref().is_some_and(|keys| keys.contains(key));
        let readers = nodes.readers_of(key.slot);
        if readers.iter().any(has_key) {
            if written.restarted.contains(key) {
                record.unknown.insert(key.clone());
            }
            continue;
        }

        let holders: Vec<NodeNo> = nodes.all().filter(has_key).collect();
        let may_be_served = readers.into_iter().any(is_unreadable);
        let may_have_copy = holders.is_empty() && nodes.all().any(is_unreadable);
        if expectation == KeyExpectation::Either || may_be_served || may_have_copy {
            record.unknown.insert(key.clone());
        } else if holders.is_empty() {
            lost.insert(key.clone());
        } else {
            record.stranded.insert(key.clone());
            record.stranded_on.extend(holders);
        }
    }
    if !lost.is_empty() {
        record.losses.push(KeyLoss::unexplained(lost));
    }
    record
}

impl RealNodes {
    /// Returns the keys of a node, or `None` if it does not reply or is down and has data files.
    pub(super) fn list_keys(
        &self,
        node: NodeNo,
        databases: &BTreeSet<u32>,
    ) -> Option<BTreeSet<KeyName>> {
        let mut found = BTreeSet::new();
        if self.status(node) == ProcessStatus::Down {
            return (!self.with(|cluster| cluster.may_have_data_files(node))).then_some(found);
        }
        for &database in databases {
            let batch = [
                args(["SELECT", &database.to_string()]),
                args(["KEYS", "*"]),
                args(["SELECT", "0"]),
            ];
            let replies = self.call(node, &batch)?;
            let [selected, Reply::Array(keys), _] = &replies[..] else { return None };
            if selected.error().is_some() && database != 0 {
                continue;
            }
            for key in keys {
                let Reply::Bulk(key) = key else { return None };
                found.insert(KeyName::new(database, key));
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
    fn readers_of(&self, slot: Slot) -> Vec<NodeNo> {
        let owner = self.owner(slot);
        let target = owner.and_then(|owner| self.snapshot(owner)?.migration_target(slot));
        let is_reader = |&node: &NodeNo| {
            let state = &self.states[node.index()];
            if state.node_timeout.is_none() {
                return self.status(node) != ProcessStatus::Down && state.master_link.is_none();
            }
            let Some(snapshot) = &state.snapshot else { return false };
            Some(node) == owner
                || (state.id == target && snapshot.importing().any(|open| open == slot))
        };
        self.all().filter(is_reader).collect()
    }
}
