//! The effect of a command on the data, as measured on a copy of the node.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use sim_core::Args;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum PredictedChange {
    /// The data stays the same, apart from TTLs.
    None,
    /// The data changes, but a further execution would leave it the same.
    Idempotent,
    /// Several keys change, after which a further execution would decline to write. One of the keys
    /// may be a lock, or a marker that was meant to prevent this execution but has expired.
    Guarded,
    /// Every execution changes the data further.
    Cumulative,
}

#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct PredictedWrite {
    pub change: PredictedChange,
    /// False if the command only removes, moves or delivers elements.
    pub adds_data: bool,
    /// A checksum of the change. The wrapping sum is zero for commands that cancel each other out.
    pub change_checksum: u64,
    /// The number of elements that were compared, as a measure of the cost.
    pub elements_compared: usize,
}

/// The commands to rehearse. A command may be postponed, so it is recognised by the address of its
/// arguments. The weak reference keeps that address from being reused.
#[derive(Debug, Default)]
pub struct PredictionRequests(BTreeMap<usize, Vec<Weak<Args>>>);

impl PredictionRequests {
    pub fn insert(&mut self, args: &Arc<Args>) {
        self.0.entry(Arc::as_ptr(args).addr()).or_default().push(Arc::downgrade(args));
    }

    pub(crate) fn contains(&self, args: &Arc<Args>) -> bool {
        self.0.get(&Arc::as_ptr(args).addr()).is_some_and(|requests| !requests.is_empty())
    }

    /// Removes one request. Identical commands can share their arguments.
    pub(crate) fn remove(&mut self, args: &Arc<Args>) {
        self.0.entry(Arc::as_ptr(args).addr()).or_default().pop();
    }
}
