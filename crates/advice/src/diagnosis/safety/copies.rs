//! Compares the INFO of a replica with that of its master.

use sim_scenario::listing::{ListedNode, NodeInfo};

/// The data of a replica, relative to its master's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReplicaPosition {
    NotAhead,
    Ahead,
    Inconclusive,
}

pub(super) fn info(node: &ListedNode) -> Option<&NodeInfo> {
    node.facts.info.as_ref()
}

pub(super) fn key_count(node: &ListedNode) -> Option<u64> {
    info(node)?.keys
}

fn non_expiring_keys(info: &NodeInfo) -> Option<u64> {
    info.keys?.checked_sub(info.expiring_keys.unwrap_or(0))
}

/// Returns `None` if INFO is missing. Neither figure decides alone: deletions and expiry lower a key
/// count, and a restart from an AOF can reset an offset.
pub(super) fn position(replica: &ListedNode, master: &ListedNode) -> Option<ReplicaPosition> {
    let own = info(replica)?;
    let upstream = info(master)?;
    let has_more_keys = own.keys? > upstream.keys?;
    let offset = own.offset?;
    let master_offset = upstream.offset?;
    let ids_differ = own.replication_id != upstream.replication_id;

    if own.replication_id.is_some() && !ids_differ {
        return Some(ReplicaPosition::NotAhead);
    }
    if offset >= master_offset && non_expiring_keys(own) > non_expiring_keys(upstream) {
        return Some(ReplicaPosition::Ahead);
    }
    if offset == master_offset && offset > 0 {
        return Some(ReplicaPosition::NotAhead);
    }

    let has_reliable_offset = master_offset > 0 && upstream.is_aof_enabled == Some(false);
    let is_later = offset > master_offset && (has_more_keys || has_reliable_offset);
    if is_later || (has_more_keys && upstream.keys == Some(0)) {
        return Some(ReplicaPosition::Ahead);
    }
    let is_earlier = offset < master_offset && !has_more_keys && !ids_differ;
    Some(if is_earlier { ReplicaPosition::NotAhead } else { ReplicaPosition::Inconclusive })
}

/// Returns true if the master has lost all keys, and the replica has not.
pub(in crate::diagnosis) fn has_only_copy(replica: &ListedNode, master: &ListedNode) -> bool {
    key_count(master) == Some(0)
        && key_count(replica) > Some(0)
        && position(replica, master) == Some(ReplicaPosition::Ahead)
}

/// Returns true if a promotion would enforce a `maxmemory` that the data does not fit.
pub(super) fn lacks_memory(replica: &ListedNode, master: Option<&ListedNode>) -> bool {
    let Some(&NodeInfo { used_memory: Some(used), memory_limit: Some(limit @ 1..), .. }) =
        info(replica)
    else {
        return false;
    };

    // The replica of a full cache is normally a little over a limit that equals its master's.
    let master_limit = master.and_then(|master| info(master)?.memory_limit);
    let is_smaller = master_limit.is_some_and(|other| other == 0 || other > limit);
    used.saturating_sub(limit) > if is_smaller { 0 } else { limit / 10 }
}
