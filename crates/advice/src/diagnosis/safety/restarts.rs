//! Judges from the masters' INFO whether a stopped node may have keys that its shard has lost.

use crate::diagnosis::Diagnosis;
use crate::diagnosis::safety::copies::{info, key_count};
use sim_core::{SLOTS, SharedSort};
use sim_scenario::listing::ListedNode;

/// A master is sparse if another has more than this many times its keys per slot. Hash tags often
/// cause smaller differences.
const SPARSE_FACTOR: u64 = 10;
/// A master that should have fewer keys than this can be empty by chance.
const EXPECTED_KEYS_MIN: u64 = 10;
/// The time that a replica is allowed for its resync after a restart of its master.
const RESYNC_SECS: u64 = 600;
/// Events that are fewer seconds apart than this count as simultaneous.
const TOLERANCE_SECS: u64 = 10;

/// The signs that a master has lost its keys. At least one of them is present.
pub(crate) struct KeyLossEvidence<'a> {
    pub(crate) master: &'a ListedNode,
    /// A typical master, if it has far more keys per slot.
    pub(crate) denser_master: Option<&'a ListedNode>,
    pub(crate) was_promoted_empty: bool,
}

/// Returns true if a stopped node without slots was not a replica.
pub(super) fn is_replaced_master(node: &ListedNode) -> bool {
    node.master().is_none() && !node.facts.has_unknown_master
}

pub(super) fn uptime(node: &ListedNode) -> Option<u64> {
    info(node)?.uptime_seconds
}

fn promotion_offset(node: &ListedNode) -> Option<u64> {
    info(node)?.promotion_offset
}

/// Returns the number of keys that `master` would have with this many slots.
fn scaled_key_count(master: &ListedNode, slots: u16) -> Option<u64> {
    key_count(master)?.saturating_mul(slots.into()).checked_div(master.slots()?.len().into())
}

fn was_promoted_empty(master: &ListedNode) -> bool {
    let Some(info) = info(master) else { return false };
    // An AOF can restore the keys without the offset. Later writes would have advanced it.
    let has_loaded_keys = info.is_aof_enabled != Some(false) && info.keys > info.offset;
    info.promotion_offset == Some(0) && !has_loaded_keys
}

impl Diagnosis {
    /// Returns the masters that seem to have lost keys which `stopped` may still have.
    pub(crate) fn key_loss_evidence(&self, stopped: &ListedNode) -> Vec<KeyLossEvidence<'_>> {
        let mut evidences = Vec::new();
        for master in self.possible_masters(stopped) {
            let denser_master = self.denser_median_master(master);
            // A promotion stays in INFO long after the replicas have synced.
            let was_promoted_empty =
                stopped.master() != Some(master.id) && was_promoted_empty(master);
            if denser_master.is_some() || was_promoted_empty {
                evidences.push(KeyLossEvidence { master, denser_master, was_promoted_empty });
            }
        }
        evidences
    }

    /// Returns true if there is a reason to compare the files of `stopped` with its master's data.
    pub(super) fn may_be_ahead(&self, stopped: &ListedNode) -> bool {
        // A failover has already dropped the writes that the successor never received.
        if is_replaced_master(stopped) {
            let mut successors = self.possible_masters(stopped).into_iter();
            return successors
                .any(|master| key_count(master) == Some(0) || promotion_offset(master) == Some(0));
        }

        let Some(master) = self.master_of(stopped) else { return true };
        let has_replication_state = info(master).is_some_and(|info| info.offset.is_some());
        let may_have_been_promoted = !has_replication_state || promotion_offset(master).is_some();
        may_have_been_promoted
            || key_count(master) == Some(0)
            || self.may_have_missed_restart(stopped, master)
    }

    /// Returns true if `master` may have restarted too late for its stopped replica to resync.
    fn may_have_missed_restart(&self, replica: &ListedNode, master: &ListedNode) -> bool {
        let Some(own) = uptime(master) else { return true };
        let Some(silence) = self.seconds_since_pong(replica.id) else { return true };

        // In a new cluster, a short uptime is no sign of a restart.
        let others = self.cluster().nodes.iter().filter(|node| node.id != master.id);
        let longest = others.filter_map(uptime).max();
        let is_among_oldest =
            longest.is_some_and(|other| other.saturating_sub(own) < TOLERANCE_SECS);

        let overlap = own.saturating_sub(silence);
        overlap < if is_among_oldest { TOLERANCE_SECS } else { RESYNC_SECS }
    }

    /// Returns the masters whose data may replace that of `stopped` when it rejoins. The listings do
    /// not link a replaced master to its successor.
    fn possible_masters(&self, stopped: &ListedNode) -> Vec<&ListedNode> {
        if let Some(master) = self.master_of(stopped).filter(|master| master.slots().is_some()) {
            return vec![master];
        }
        self.shards()
            .filter(|master| !self.has_replicas(master.id) || promotion_offset(master).is_some())
            .collect()
    }

    /// Returns the median of the other masters with keys, if it has far more per slot than `master`.
    fn denser_median_master(&self, master: &ListedNode) -> Option<&ListedNode> {
        let keys = key_count(master)?;
        let mut others = Vec::from_iter(
            self.shards().filter(|other| other.id != master.id && key_count(other) > Some(0)),
        );
        others.shared_sort_by_key(|other| scaled_key_count(other, SLOTS));

        // The lower median keeps one crowded shard of three from discrediting the other two.
        let typical = others[others.len().checked_sub(1)? / 2];
        let expected = scaled_key_count(typical, master.slots()?.len())?;
        let is_sparse =
            expected >= EXPECTED_KEYS_MIN && keys.saturating_mul(SPARSE_FACTOR) < expected;
        is_sparse.then_some(typical)
    }
}
