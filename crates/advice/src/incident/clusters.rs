//! Checks that all logs come from one cluster.

use std::collections::{BTreeMap, BTreeSet};

use crate::incident::LogError;
use crate::incident::fact::{self, LogFact};
use crate::incident::line::Writer;
use crate::incident::log::NodeLog;
use sim_scenario::listing::ListedCluster;
use sim_store::id::NodeId;

/// Returns the logs that show no connection to the failure, which may or may not be foreign.
pub(super) fn check(
    logs: &[NodeLog],
    listing: Option<&ListedCluster>,
) -> Result<Vec<usize>, LogError> {
    let has =
        |log: usize, test: fn(&LogFact) -> bool| logs[log].entries.iter().any(|it| test(&it.fact));
    for log in logs {
        if log.entries.iter().any(|it| it.writer == Writer::Sentinel) {
            return Err(LogError::Sentinel(log.name.clone()));
        }
    }
    let groups = groups(logs);
    let names = |group: &[usize]| group.iter().map(|log| logs[*log].name.clone()).collect();
    let is_witness = |log: &usize| has(*log, |it| matches!(it, LogFact::Fail(_)));
    let (failing, quiet): (Vec<_>, Vec<_>) =
        groups.into_iter().partition(|it| it.iter().any(is_witness));
    let main = match &failing[..] {
        [] => return Ok(Vec::new()),
        [main] => main,
        [first, second, ..] => {
            // Excerpts from one cluster may well mention different nodes.
            let has_startup =
                |group: &[usize]| group.iter().any(|log| logs[*log].ids().next().is_some());
            if has_startup(first) && has_startup(second) {
                return Err(LogError::TwoClusters(names(first), names(second)));
            }
            return Ok(Vec::new());
        }
    };
    let mut flagged = main
        .iter()
        .flat_map(|log| &logs[*log].entries)
        .filter(|it| matches!(it.fact, LogFact::Fail(_)));
    if let Some(listing) = listing {
        let listed: BTreeSet<NodeId> = listing.nodes.iter().map(|it| it.id).collect();
        let logged: BTreeSet<NodeId> = main.iter().flat_map(|log| mentioned(&logs[*log])).collect();
        // A listing may lack the failed node and its successor, but hardly a third node.
        if logged.len() > 2 && listed.is_disjoint(&logged) {
            return Err(LogError::ForeignListing);
        }
    }
    let failed_at = flagged.next().map_or(0, |it| it.at);
    let is_uninvolved = |log: &usize| {
        !has(*log, |it| {
            matches!(
                it,
                LogFact::StateFail
                    | LogFact::Shutdown
                    | LogFact::Crash
                    | LogFact::Follows(_)
                    | LogFact::Vote { .. }
                    | LogFact::Won(_)
            )
        }) && logs[*log].process_ends().len() < 2
    };
    let strays: Vec<usize> =
        quiet.into_iter().filter(|it| it.iter().all(is_uninvolved)).flatten().collect();
    // A member logs a FAIL message if it is running, and is named in one if it is not.
    let was_up =
        |log: &&usize| logs[**log].ids().next().is_some() && logs[**log].entries[0].at < failed_at;
    let foreign: Vec<usize> = strays.iter().filter(was_up).copied().collect();
    if foreign.len() > 2 {
        return Err(LogError::TwoClusters(names(main), names(&foreign)));
    }
    Ok(strays)
}

pub(super) fn is_standalone(log: &NodeLog) -> bool {
    log.entries.iter().any(|it| it.fact == LogFact::Standalone)
        && !log.entries.iter().any(|it| matches!(it.fact, LogFact::Port(_)))
}

fn mentioned(log: &NodeLog) -> BTreeSet<NodeId> {
    log.entries.iter().flat_map(|it| fact::ids(&it.text)).collect()
}

/// Groups the logs that share a node, shard or replication ID.
fn groups(logs: &[NodeLog]) -> Vec<Vec<usize>> {
    let mut group_of: Vec<usize> = (0..logs.len()).collect();
    let mut first_log = BTreeMap::new();
    for (index, log) in logs.iter().enumerate() {
        for id in mentioned(log) {
            let (old, new) = (group_of[index], group_of[*first_log.entry(id).or_insert(index)]);
            if old != new {
                group_of.iter_mut().filter(|it| **it == old).for_each(|it| *it = new);
            }
        }
    }
    let mut groups: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    group_of
        .into_iter()
        .enumerate()
        .for_each(|(log, group)| groups.entry(group).or_default().push(log));
    groups.into_values().collect()
}
