//! Checks that all logs come from one cluster.

use std::collections::{BTreeMap, BTreeSet};

use crate::incident::LogError;
use crate::incident::log::NodeLog;
use sim_analysis::server_log::fact::{self, LogFact};
use sim_core::NodeId;
use sim_runner::log_line::LogRole;
use sim_scenario::listing::ListedCluster;

/// Rejects input that does not come from one cluster. Otherwise, returns the indices of the logs
/// that show no connection to the failure, which may still belong to the cluster.
pub(super) fn check(
    logs: &[NodeLog],
    listing: Option<&ListedCluster>,
) -> Result<Vec<usize>, LogError> {
    /// The number of probable non-members that are not yet reported as a second cluster.
    const FOREIGN_LOGS_MAX: usize = 2;

    if let Some(log) = logs.iter().find(|log| is_sentinel(log)) {
        return Err(LogError::Sentinel(log.name.clone()));
    }

    // Logs that share IDs form a group. Only one group should have seen a failure.
    let (failing, quiet): (Vec<_>, Vec<_>) =
        groups(logs).into_iter().partition(|group| failure_time(logs, group).is_some());
    let failed_group = match &failing[..] {
        [failed_group] => failed_group,
        // Mere excerpts from one cluster may well mention different nodes.
        [first, second, ..] if has_startup(logs, first) && has_startup(logs, second) => {
            return Err(LogError::MultipleClusters(names(logs, first), names(logs, second)));
        }
        _ => return Ok(Vec::new()),
    };
    if listing.is_some_and(|listing| is_foreign(listing, logs, failed_group)) {
        return Err(LogError::ForeignListing);
    }

    let unrelated: Vec<usize> = quiet
        .into_iter()
        .filter(|group| group.iter().all(|&log| is_uneventful(&logs[log])))
        .flatten()
        .collect();

    // A member logs a FAIL message if it is running, and is named in one if it is not. So a node
    // that started before the failure, but is unrelated to it, is probably not a member.
    let failed_at = failure_time(logs, failed_group).unwrap_or(0);
    let mut foreign = unrelated.clone();
    foreign.retain(|&log| logs[log].has_id() && logs[log].entries[0].at < failed_at);
    if foreign.len() > FOREIGN_LOGS_MAX {
        return Err(LogError::MultipleClusters(names(logs, failed_group), names(logs, &foreign)));
    }
    Ok(unrelated)
}

fn names(logs: &[NodeLog], group: &[usize]) -> Vec<String> {
    group.iter().map(|&log| logs[log].name.clone()).collect()
}

fn has_startup(logs: &[NodeLog], group: &[usize]) -> bool {
    group.iter().any(|&log| logs[log].has_id())
}

/// Returns the time of the first FAIL flag in the first log of `group` that has one.
fn failure_time(logs: &[NodeLog], group: &[usize]) -> Option<i64> {
    let mut entries = group.iter().flat_map(|&log| &logs[log].entries);
    entries.find(|entry| matches!(entry.fact, LogFact::Fail(_))).map(|entry| entry.at)
}

fn is_foreign(listing: &ListedCluster, logs: &[NodeLog], group: &[usize]) -> bool {
    let logged: BTreeSet<NodeId> =
        group.iter().flat_map(|&log| mentioned_ids(&logs[log])).collect();
    // A listing may lack the failed node and its successor, but hardly a third node.
    logged.len() > 2 && !listing.nodes.iter().any(|node| logged.contains(&node.id))
}

/// Returns true if a log shows no outage, failover or restart.
fn is_uneventful(log: &NodeLog) -> bool {
    use LogFact::{BecameReplica, Crash, ElectionWon, Shutdown, StateFail, Vote};
    let has_event = log.facts().any(|fact| {
        matches!(
            fact,
            StateFail | Shutdown | Crash | BecameReplica(_) | Vote { .. } | ElectionWon(_)
        )
    });
    !has_event && log.process_ends().len() < 2
}

fn is_sentinel(log: &NodeLog) -> bool {
    log.entries.iter().any(|entry| entry.role == LogRole::Sentinel)
}

pub(super) fn is_standalone(log: &NodeLog) -> bool {
    log.facts().any(|fact| *fact == LogFact::Standalone)
        && !log.facts().any(|fact| matches!(fact, LogFact::Port(_)))
}

fn mentioned_ids(log: &NodeLog) -> BTreeSet<NodeId> {
    log.entries.iter().flat_map(|entry| fact::ids(&entry.text)).collect()
}

/// Groups the logs that share a node, shard or replication ID.
fn groups(logs: &[NodeLog]) -> Vec<Vec<usize>> {
    // Each log starts in its own group, which is merged into that of any earlier log with its IDs.
    let mut group_of: Vec<usize> = (0..logs.len()).collect();
    let mut first_log_by_id = BTreeMap::new();
    for (index, log) in logs.iter().enumerate() {
        for id in mentioned_ids(log) {
            let first_log = *first_log_by_id.entry(id).or_insert(index);
            let source = group_of[index];
            let target = group_of[first_log];
            if source == target {
                continue;
            }
            for group in group_of.iter_mut().filter(|group| **group == source) {
                *group = target;
            }
        }
    }

    let mut groups: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for (log, group) in group_of.into_iter().enumerate() {
        groups.entry(group).or_default().push(log);
    }
    groups.into_values().collect()
}
