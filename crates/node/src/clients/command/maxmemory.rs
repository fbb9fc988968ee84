//! `used_memory`, and `maxmemory` with the `noeviction` policy.
//!
//! Without a limit, nothing is tracked and INFO measures the keys on demand. With a limit, the size
//! of each key is remembered, and only modified keys are measured again.

use std::collections::{BTreeMap, BTreeSet};

use crate::Node;
use crate::clients::client::ClientFlags;
use crate::clients::command::{CommandFlags, Spec, catalog, script, transaction};
use crate::effect::LinkId;
use sim_core::Since;
use sim_store::keys::Keyspace;
use sim_store::keys::allocated::allocated_bytes;

/// Before Redis 7.2, a server at its limit does not queue any command of a transaction.
const QUEUES_WHEN_OOM: Since = Since::redis(7, 2);

/// The `used_memory` of a server without keys, in bytes.
const BASE_MEMORY_BYTES: u64 = 2_624_000;

/// The error for a command that may allocate memory, in the form that scripts use.
pub(super) const OUT_OF_MEMORY: &str = "-OOM command not allowed when used memory > 'maxmemory'.";

/// The state that a node needs to enforce `maxmemory`.
#[derive(Debug, Clone, Default)]
pub(crate) struct MemoryLimit {
    /// The size of each key, by database and name.
    sizes: BTreeMap<(u32, Vec<u8>), u64>,
    /// The sum of `sizes`.
    total: u64,
    /// The keys that have been modified since they were measured.
    modified: Vec<(u32, Vec<u8>)>,
    /// True if the limit was exceeded when the current command started.
    is_exceeded: bool,
}

/// The size of the dataset when observers last needed it.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct MeasuredMemory {
    /// The number of unsaved changes and of keys at that time.
    version: Option<(u64, usize)>,
    bytes: u64,
}

impl MemoryLimit {
    /// Records a modified key. If no command ever checks the limit, as on a replica, the sizes are
    /// eventually dropped instead, so that the list stays bounded.
    pub(crate) fn mark_modified(&mut self, database: u32, key: &[u8]) {
        const BACKLOG: usize = 1_024;
        if self.modified.len() > self.sizes.len() + BACKLOG {
            *self = MemoryLimit { is_exceeded: self.is_exceeded, ..MemoryLimit::default() };
        }
        if !self.sizes.is_empty() {
            self.modified.push((database, key.to_vec()));
        }
    }

    /// Returns the total that `measure` would find, unless it would have to measure all keys.
    fn predict_total(&self, keys: &Keyspace) -> Option<u64> {
        let mut total = self.total;
        let mut count = self.sizes.len();
        for key in BTreeSet::from_iter(&self.modified) {
            if let Some(size) = current_size(keys, key) {
                total += size;
                count += 1;
            }
            if let Some(before) = self.sizes.get(key) {
                total -= before;
                count -= 1;
            }
        }
        (count == keys.total_len()).then_some(total)
    }

    /// Brings the sizes up to date.
    fn measure(&mut self, keys: &Keyspace) {
        for key in std::mem::take(&mut self.modified) {
            let size = current_size(keys, &key);
            let before = match size {
                Some(size) => self.sizes.insert(key, size),
                None => self.sizes.remove(&key),
            };
            self.total = self.total + size.unwrap_or(0) - before.unwrap_or(0);
        }

        // Bulk changes, such as a flush or the loss of a slot, do not report each key.
        if self.sizes.len() != keys.total_len() {
            self.sizes.clear();
            for (database, key, entry) in keys.entries_from(0) {
                self.sizes.insert((database, key.to_vec()), allocated_bytes(key, entry));
            }
            self.total = self.sizes.values().sum();
        }
    }
}

/// Returns the size of a key in bytes, or `None` if the key does not exist.
fn current_size(keys: &Keyspace, (database, name): &(u32, Vec<u8>)) -> Option<u64> {
    let entry = keys.database(*database)?.get(name)?;
    Some(allocated_bytes(name, entry))
}

impl Node {
    /// Returns the estimated size of the dataset, in bytes. This takes linear time.
    pub(crate) fn dataset_memory(&self) -> u64 {
        self.key_memory() + self.keys.ballast.bytes
    }

    fn key_memory(&self) -> u64 {
        let entries = self.keys.databases().flat_map(|(_, keys)| keys.iter_unordered());
        entries.map(|(key, entry)| allocated_bytes(key, entry)).sum()
    }

    /// Returns `used_memory`. This takes linear time.
    pub(crate) fn used_memory(&self) -> u64 {
        BASE_MEMORY_BYTES + self.dataset_memory()
    }

    /// Returns true if `maxmemory` was exceeded when the current command started.
    #[cfg(feature = "scripts")]
    pub(super) fn was_out_of_memory(&self) -> bool {
        self.clients.memory_limit.as_ref().is_some_and(|limit| limit.is_exceeded)
    }

    /// Returns true if `maxmemory` is in force. Eviction is not modelled, so a limit with an
    /// eviction policy is ignored.
    fn enforces_maxmemory(&self) -> bool {
        if self.config.has_eviction_policy() || self.is_loading() {
            return false;
        }
        let is_master = self.replication.master.is_none();
        is_master || self.config.get("replica-ignore-maxmemory").as_deref() != Some("yes")
    }

    /// Measures the modified keys before a command, and returns true if `maxmemory` is exceeded.
    pub(crate) fn update_memory_limit(&mut self) -> bool {
        if !self.enforces_maxmemory() {
            self.clients.memory_limit = None;
            return false;
        }
        let mut limit = self.clients.memory_limit.take().unwrap_or_default();
        limit.measure(&self.keys);
        limit.is_exceeded = self.exceeds_maxmemory(limit.total);
        self.clients.memory_limit.insert(limit).is_exceeded
    }

    /// Returns true if `maxmemory` rules out a write that another server has sent.
    pub(crate) fn lacks_memory_for(&mut self, spec: &Spec, args: &[Vec<u8>]) -> bool {
        self.config.maxmemory != 0 && self.update_memory_limit() && may_allocate(self, spec, args)
    }

    /// Predicts the result of [`update_memory_limit`](Node::update_memory_limit).
    #[cold]
    pub(super) fn would_exceed_maxmemory(&self, cache: &mut MeasuredMemory) -> bool {
        if !self.enforces_maxmemory() {
            return false;
        }
        let version = Some((self.server.storage.dirty, self.keys.total_len()));
        let predicted =
            self.clients.memory_limit.as_ref().and_then(|limit| limit.predict_total(&self.keys));
        if let Some(bytes) = predicted {
            *cache = MeasuredMemory { version, bytes };
        } else if cache.version != version {
            *cache = MeasuredMemory { version, bytes: self.key_memory() };
        }
        self.exceeds_maxmemory(cache.bytes)
    }

    fn exceeds_maxmemory(&self, key_memory: u64) -> bool {
        let ballast = self.keys.ballast;
        let dataset = key_memory + if ballast.is_nominal { 0 } else { ballast.bytes };

        // As in Redis, a paused command is postponed rather than rejected.
        BASE_MEMORY_BYTES + dataset > self.config.maxmemory
            && self.clients.effective_pause().is_none()
    }
}

/// Returns true if a command is rejected while `maxmemory` is exceeded.
pub(super) fn is_denied(
    node: &Node,
    client: LinkId,
    flags: ClientFlags,
    spec: &Spec,
    args: &[Vec<u8>],
) -> bool {
    let release = node.config.version.release();
    match spec.name {
        "exec" => transaction::queued_commands(node, client)
            .any(|(spec, args)| may_allocate(node, spec, args)),
        "discard" | "reset" => false,
        _ if flags.in_transaction && !QUEUES_WHEN_OOM.is_in(release) => true,
        _ => may_allocate(node, spec, args),
    }
}

fn may_allocate(node: &Node, spec: &Spec, args: &[Vec<u8>]) -> bool {
    catalog::has_flag(node.config.version.release(), spec, args, CommandFlags::DENYOOM)
        || script::declares_allocations(node, spec, args)
}
