//! The record of data: which keys lost their last copy, when, and by which event.
//!
//! Each node has one copy: the dataset of its process or, while it is down, its disk. When a node
//! drops keys, the `ledger` looks for them on the other nodes. Copies in flight, in an old RDB file
//! or in a disk snapshot are not searched. Instead, a loss is withdrawn if such a copy turns up
//! before a client writes the key again.

mod copies;
mod ledger;

pub(super) use ledger::KeyLedger;
pub(crate) use sim_node::{DropCause, KeyName};

use std::collections::{BTreeMap, BTreeSet};

use crate::network::NodeNo;
use sim_core::{SlotSet, Time};

/// The keys that a run has lost.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DataRecord {
    pub evidence: DataEvidence,
    /// The losses, in time order.
    pub losses: Vec<LostKeyGroup>,
    /// The keys that still have a copy at the end, but not where clients are sent to read them.
    pub stranded: BTreeSet<KeyName>,
    /// The stranded keys of each node that has any.
    pub stranded_on: BTreeMap<NodeNo, Vec<KeyName>>,
    /// The keys that may or may not have been lost. The model has none.
    pub unknown: BTreeSet<KeyName>,
}

/// The basis of a [`DataRecord`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DataEvidence {
    /// The keys were not observed, so nothing is known.
    #[default]
    Unobserved,
    /// The run had no keys to lose.
    NoKeys,
    /// Every copy of every key was followed.
    AllCopies,
    /// The keys that real servers had acknowledged were looked up at the end of the run.
    ReadBack,
}

/// The keys that lost their last copy in one event.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LostKeyGroup {
    /// `None` if the event was not observed.
    pub event: Option<LossEvent>,
    pub keys: BTreeSet<KeyName>,
}

/// An event in which a node dropped the last copy of some keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct LossEvent {
    pub at: Time,
    pub node: NodeNo,
    pub cause: DropCause,
    /// The master of `node` if the cause involves replication, or the one that refused an import.
    pub master: Option<NodeNo>,
    /// True if `node` has no keys left.
    pub empties_node: bool,
}

impl LostKeyGroup {
    /// Creates a loss whose time and cause are unknown.
    #[must_use]
    pub fn unexplained(keys: BTreeSet<KeyName>) -> LostKeyGroup {
        LostKeyGroup { event: None, keys }
    }
}

impl DataRecord {
    /// Notes that `node` has a copy of a stranded key.
    pub fn add_stranded(&mut self, key: KeyName, node: NodeNo) {
        self.stranded.insert(key.clone());
        self.stranded_on.entry(node).or_default().push(key);
    }

    /// Returns the keys that are known to have been lost at least once.
    #[must_use]
    pub fn lost(&self) -> BTreeSet<&KeyName> {
        self.losses.iter().flat_map(|group| &group.keys).collect()
    }

    /// Returns the number of lost keys, or `None` if it is unknown.
    #[must_use]
    pub fn lost_keys(&self) -> Option<u64> {
        self.is_conclusive().then(|| self.lost().len() as u64)
    }

    /// Returns the number of stranded keys, or `None` if it is unknown.
    #[must_use]
    pub fn stranded_keys(&self) -> Option<u64> {
        self.is_conclusive().then_some(self.stranded.len() as u64)
    }

    fn is_conclusive(&self) -> bool {
        self.evidence != DataEvidence::Unobserved && self.unknown.is_empty()
    }
}

/// Returns the slots that `keys` belong to.
#[must_use]
pub fn slots_of_keys(keys: &BTreeSet<KeyName>) -> SlotSet {
    keys.iter().map(|key| key.slot).collect()
}
