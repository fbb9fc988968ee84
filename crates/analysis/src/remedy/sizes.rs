//! Proposes sizes for the replicas' output buffer limit and for the replication backlog.
//!
//! These are estimates with a margin. A report only names one after a run with it.

use crate::remedy::{Change, Remedy};
use sim_node::config::Config;
use sim_scenario::plan::{Plan, ShardData};

/// The factor between a proposed size and the need. It covers the slowest load of a real server,
/// which takes twice the assumed time.
pub(super) const MARGIN: u64 = 2;
/// The default hard limit.
const BUFFER_LIMIT_MIN: u64 = 256 << 20;

/// Returns the bytes that a master writes during the longest full resync of a shard.
fn writes_during_resync(data: ShardData) -> u64 {
    let rate = data.write_rate().bytes_per_second;
    rate.saturating_mul(data.ballast.sync_time().as_millis()) / 1_000
}

fn with_margin(bytes: u64) -> u64 {
    // A server rejects a size above `i64::MAX`.
    bytes.saturating_mul(MARGIN).min(1 << 62).next_power_of_two()
}

/// Returns false if the writes during a full resync stay far below the limits in `config`.
#[must_use]
pub fn may_overflow(data: ShardData, config: &Config) -> bool {
    let limit = config.replica_output_limit();
    let lowest = [limit.hard, limit.soft].into_iter().filter(|&bytes| bytes > 0).min();
    let need = writes_during_resync(data).saturating_mul(MARGIN);
    !data.write_rate().is_assumed && lowest.is_some_and(|lowest| need >= lowest)
}

/// Returns the data of each node, also with the size that a pod's `loading` option gives it.
pub(super) fn shards(plan: &Plan) -> impl Iterator<Item = ShardData> {
    let loading = plan.pod_options().map(|pods| pods.loading).max().unwrap_or_default();
    plan.nodes.iter().flat_map(move |node| [node.data, node.data.loading_for(loading)])
}

/// Returns a hard limit that holds the writes during a full resync of any shard, and that is not below
/// the current one. Returns `None` if no resync takes time, or if the write rate is only assumed.
#[must_use]
pub fn buffer_limit(plan: &Plan) -> Option<u64> {
    let slow =
        shards(plan).filter(|data| !data.ballast.is_empty() && !data.write_rate().is_assumed);
    let need = slow.map(writes_during_resync).max()?;
    let current = plan.nodes.iter().map(|node| node.config.replica_output_limit().hard).max()?;
    Some(with_margin(need.max(current / MARGIN)).max(BUFFER_LIMIT_MIN))
}

/// Returns the remedy for a replica that has missed `missed_bytes`. It includes `buffer_limit`, if a
/// resync loop calls for one.
#[must_use]
pub fn larger_backlog(plan: &Plan, missed_bytes: u64, mut buffer_limit: Option<u64>) -> Remedy {
    let size = with_margin(missed_bytes);

    // Before Redis 7.0, a partial resync copies the missed writes into the output buffer.
    let mut hard_limits = plan.nodes.iter().map(|node| node.config.replica_hard_limit(size));
    if hard_limits.any(|hard| (1..size).contains(&hard)) {
        buffer_limit = buffer_limit.max(Some(size));
    }

    let mut changes = vec![Change::BacklogSize(size)];
    changes.extend(buffer_limit.map(Change::ReplicaBufferLimit));
    Remedy(changes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(settings: &str) -> Plan {
        let text = format!(
            "cluster.masters = 3\ncluster.formed = true\nscript.steps = ['wait 1ms']\n{settings}"
        );
        sim_scenario::load("", text.as_bytes(), &[]).unwrap()
    }

    #[test]
    fn a_buffer_limit_holds_twice_the_writes_of_a_resync() {
        // Saving, sending, flushing and loading take 573 s.
        let busy = "data = { size = '20gb', writes = '1mb' }\n";
        assert_eq!(buffer_limit(&plan(busy)), Some(2 << 30));

        let generous = format!("{busy}config.client-output-buffer-limit = 'replica 8gb 1mb 1'");
        assert_eq!(buffer_limit(&plan(&generous)), Some(8 << 30));
        assert_eq!(buffer_limit(&plan("data.size = '20gb'")), None);
        assert_eq!(buffer_limit(&plan("data.writes = '1mb'")), None);
    }

    #[test]
    fn an_old_version_needs_a_buffer_as_large_as_its_backlog() {
        let remedy = |version: &str, missed_bytes| {
            larger_backlog(&plan(&format!("cluster.version = '{version}'")), missed_bytes, None).0
        };
        let backlog = Change::BacklogSize(1 << 30);
        assert_eq!(
            remedy("6.2.3", 400 << 20),
            [backlog.clone(), Change::ReplicaBufferLimit(1 << 30)]
        );
        assert_eq!(remedy("redis-7.0", 400 << 20), [backlog]);
        assert_eq!(remedy("6.2.3", 40 << 20), [Change::BacklogSize(128 << 20)]);
    }
}
