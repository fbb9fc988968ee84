//! The service of each shard on the majority side, and for the clients that stay behind.

use sim_analysis::trace::{ServiceSnapshot, Shard, ShardService, ShardState};
use sim_engine::ServiceRecord;
use sim_node::Access;

/// Returns a record whose clients move to the majority side, or `None` if that makes no difference.
pub(super) fn majority_record(record: &ServiceRecord) -> Option<ServiceRecord> {
    let mut moved = ServiceRecord::default();
    moved.clients = record.majority.clone()?;
    moved.stale_periods.clone_from(&record.stale_periods);
    Some(moved)
}

/// Returns the worst state of a shard's slots, or `None` if clients do not use the shard.
pub(super) fn shard_state(snapshot: &ServiceSnapshot<'_>, shard: &Shard) -> Option<ShardState> {
    let is_member = |node| node == shard.master || shard.replicas.contains(&node);
    snapshot.shards(|node| is_member(node).then_some(())).remove(&())
}

/// Returns the state that a shard's lane shows.
pub(super) fn shard_service(snapshot: &ServiceSnapshot<'_>, shard: &Shard) -> ShardService {
    let Some(state) = shard_state(snapshot, shard) else { return ShardService::NoSlots };
    match state.service.access {
        Access::Served => ShardService::Served,
        Access::WritesPostponed(_) => ShardService::WritesPaused,
        access if access.is_responsive() => ShardService::Refused,
        _ => ShardService::NoReply,
    }
}
