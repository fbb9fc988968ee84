//! Collects the failures that led to no failover: which nodes were flagged, and why that was not
//! enough.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::trace::Trace;
use crate::trace::causes::NoReplyCause;
use crate::trace::shard::{FailureEpisode, QuorumCount, TraceCursor};
use crate::trace::summary::fact::{SummaryFact, TimedFact};
use sim_core::SharedSort;
use sim_engine::NodeNo;
use sim_node::NodeRole;

/// The most groups of nodes whose flags are described.
const GROUPS_MAX: usize = 2;

/// Returns a key for the last step of detection that an episode reached. Higher keys matter more.
fn detection_stage(episode: &FailureEpisode) -> (bool, QuorumCount, bool) {
    let has_failed = episode.fail_event.is_some();
    (
        has_failed,
        if has_failed { QuorumCount::default() } else { episode.peak_flags },
        episode.had_slots,
    )
}

/// Returns facts on the nodes that were flagged in a run without a failover. Each node is
/// described by the episode that came closest to one.
pub(super) fn collect(trace: &Trace<'_>) -> Vec<TimedFact<'static>> {
    let mut closest: BTreeMap<NodeNo, &FailureEpisode> = BTreeMap::new();
    for episode in trace.failures.episodes.iter().filter(|episode| !episode.pfail_events.is_empty())
    {
        let best = closest.entry(episode.node).or_insert(episode);
        if episode.progress_rank() > best.progress_rank() {
            *best = episode;
        }
    }

    let mut episodes = Vec::from_iter(closest.into_values());
    let suspects = flagged_by_majority(trace, &episodes);
    if !suspects.is_empty() {
        episodes.retain(|episode| episode.fail_event.is_some() || suspects.contains(&episode.node));
    }
    episodes.shared_sort_by_key(|episode| Reverse(detection_stage(episode)));

    let mut facts = Vec::new();
    for group in episodes
        .chunk_by(|one, other| detection_stage(one) == detection_stage(other))
        .take(GROUPS_MAX)
    {
        facts.push(group_fact(trace, group));
        // Only the nearest miss of the quorum matters.
        if group[0].fail_event.is_none() {
            break;
        }
    }
    facts
}

/// Returns the nodes that were first or last flagged by a node that reached a quorum. A node that is
/// cut off flags all others, which says more about itself.
fn flagged_by_majority(trace: &Trace<'_>, episodes: &[&FailureEpisode]) -> BTreeSet<NodeNo> {
    let mut flags = BTreeSet::new();
    for episode in episodes {
        let ends = [episode.pfail_events.first(), episode.pfail_events.last()];
        flags.extend(ends.into_iter().flatten().map(|&event| (event, episode.node)));
    }

    let mut cursor = TraceCursor::new(trace);
    let mut suspects = BTreeSet::new();
    for (event, suspect) in flags {
        cursor.apply_until(event);
        let observer = trace.events[event].kind.node();
        if observer.is_some_and(|node| cursor.count_reachable_shards(node).is_quorum()) {
            suspects.insert(suspect);
        }
    }
    suspects
}

/// Returns the fact for episodes that reached the same step.
fn group_fact(trace: &Trace<'_>, group: &[&FailureEpisode]) -> TimedFact<'static> {
    let nodes = Vec::from_iter(group.iter().map(|episode| episode.node));
    let first = group[0];
    let Some(failure) = first.fail_event else {
        let event = group.iter().fold(0, |last, episode| last.max(episode.pfail_events[0]));
        return TimedFact::new(
            trace,
            event,
            SummaryFact::Suspected { nodes, peak_flags: first.peak_flags },
        );
    };

    let mut cursor = TraceCursor::before(trace, failure + 1);
    if first.had_slots {
        cursor.apply_until(first.deadline(trace, trace.events.len()));
        let reason = cursor.explain_pending_failover(first.node, first.id, trace.ended_at).kind;
        return TimedFact::new(
            trace,
            failure,
            SummaryFact::NotReplaced { master: first.node, reason },
        );
    }

    let mut orphan = None;
    if let [only] = group
        && let NodeRole::Replica(Some(master)) = cursor.view.node(only.node).role()
        && cursor.working_replicas(master).all(|node| node == only.node)
    {
        orphan = trace.node(master);
    }
    let last = group.iter().filter_map(|episode| episode.fail_event).fold(failure, usize::max);
    TimedFact::new(trace, last, SummaryFact::FailedWithoutSlots { nodes, orphan })
}

/// Returns a fact if nodes were flagged because the network is too slow for the node timeout.
pub(super) fn short_timeout(trace: &Trace<'_>) -> Option<SummaryFact<'static>> {
    trace.failures.episodes.iter().find_map(|episode| {
        let Some(NoReplyCause::ShortTimeout(round_trip)) = episode.cause else { return None };
        let observer = trace.events[episode.start].kind.node()?;
        let timeout = TraceCursor::before(trace, episode.start).view.node(observer).node_timeout();
        Some(SummaryFact::ShortTimeout { round_trip, timeout: timeout.span() })
    })
}

/// Returns a fact if a replica was cut off from its running master.
pub(super) fn stalled_replica(trace: &Trace<'_>) -> Option<TimedFact<'static>> {
    let is_cut = |episode: &&FailureEpisode| {
        episode.cause == Some(NoReplyCause::CutOff) && !episode.had_slots
    };
    let mut cursor = TraceCursor::new(trace);
    for episode in trace.failures.episodes.iter().filter(is_cut) {
        cursor.apply_until(episode.start + 1);
        if let NodeRole::Replica(Some(id)) = cursor.view.node(episode.node).role()
            && let Some(master) = cursor.responsive_node(id)
            && cursor.is_path_closed(master, episode.node)
        {
            let fact = SummaryFact::ReplicationCut { master, replica: episode.node };
            return Some(TimedFact::new(trace, episode.start, fact));
        }
    }
    None
}
