//! Collects the failures that led to no failover: which nodes were flagged, and why that was not
//! enough.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::story::Story;
use crate::story::account::fact::{Fact, Timed};
use crate::story::causes::Silence;
use crate::story::shard::{Episode, Ledger, Tally};
use sim_engine::network::NodeNo;
use sim_node::effect::notice::NodeRole;
use sim_store::shared_sort::SharedSort;

/// The most groups of nodes whose flags are described.
const GROUPS_MAX: usize = 2;

/// Returns a key for the last step of detection that an episode reached. Higher keys matter more.
fn stage(episode: &Episode) -> (bool, Tally, bool) {
    let has_failed = episode.failure.is_some();
    (has_failed, if has_failed { Tally::default() } else { episode.peak }, episode.had_slots)
}

/// Returns facts on the nodes that were flagged in a run without a failover. Each node is
/// described by the episode that came closest to one.
pub(super) fn collect(story: &Story<'_>) -> Vec<Timed<'static>> {
    let mut closest: BTreeMap<NodeNo, &Episode> = BTreeMap::new();
    for episode in story.failures.episodes.iter().filter(|episode| !episode.suspicions.is_empty()) {
        let best = closest.entry(episode.node).or_insert(episode);
        if episode.progress() > best.progress() {
            *best = episode;
        }
    }

    let mut episodes = Vec::from_iter(closest.into_values());
    let suspects = suspects_of_majority(story, &episodes);
    if !suspects.is_empty() {
        episodes.retain(|episode| episode.failure.is_some() || suspects.contains(&episode.node));
    }
    episodes.shared_sort_by_key(|episode| Reverse(stage(episode)));

    let mut facts = Vec::new();
    for group in episodes.chunk_by(|one, other| stage(one) == stage(other)).take(GROUPS_MAX) {
        facts.push(of_group(story, group));
        // Only the nearest miss of the quorum matters.
        if group[0].failure.is_none() {
            break;
        }
    }
    facts
}

/// Returns the nodes that were first or last flagged by a node that reached a quorum. A node that is
/// cut off flags all others, which says more about itself.
fn suspects_of_majority(story: &Story<'_>, episodes: &[&Episode]) -> BTreeSet<NodeNo> {
    let mut flags = BTreeSet::new();
    for episode in episodes {
        let ends = [episode.suspicions.first(), episode.suspicions.last()];
        flags.extend(ends.into_iter().flatten().map(|&event| (event, episode.node)));
    }

    let mut ledger = Ledger::new(story);
    let mut suspects = BTreeSet::new();
    for (event, suspect) in flags {
        ledger.apply_until(event);
        let observer = story.turns[event].act.node();
        if observer.is_some_and(|node| ledger.reached(node).is_quorum()) {
            suspects.insert(suspect);
        }
    }
    suspects
}

/// Returns the fact for episodes that reached the same step.
fn of_group(story: &Story<'_>, group: &[&Episode]) -> Timed<'static> {
    let nodes = Vec::from_iter(group.iter().map(|episode| episode.node));
    let first = group[0];
    let Some(failure) = first.failure else {
        let event = group.iter().fold(0, |last, episode| last.max(episode.suspicions[0]));
        return Timed::new(story, event, Fact::Suspected { nodes, peak: first.peak });
    };

    let mut ledger = Ledger::before(story, failure + 1);
    if first.had_slots {
        ledger.apply_until(first.deadline(story, story.turns.len()));
        let wait = ledger.failover(first.node, first.id, story.ended).wait;
        return Timed::new(story, failure, Fact::NotReplaced { master: first.node, wait });
    }

    let mut orphan = None;
    if let [only] = group
        && let NodeRole::Replica(Some(master)) = ledger.view.node(only.node).role()
        && ledger.working_replicas(master).all(|node| node == only.node)
    {
        orphan = story.node(master);
    }
    let last = group.iter().filter_map(|episode| episode.failure).fold(failure, usize::max);
    Timed::new(story, last, Fact::FailedWithoutSlots { nodes, orphan })
}

/// Returns a fact if nodes were flagged because the network is too slow for the node timeout.
pub(super) fn short_timeout(story: &Story<'_>) -> Option<Fact<'static>> {
    story.failures.episodes.iter().find_map(|episode| {
        let Some(Silence::ShortTimeout(round_trip)) = episode.silence else { return None };
        let observer = story.turns[episode.start].act.node()?;
        let timeout = Ledger::before(story, episode.start).view.node(observer).node_timeout();
        Some(Fact::ShortTimeout { round_trip, timeout: timeout.span() })
    })
}

/// Returns a fact if a replica was cut off from its running master.
pub(super) fn stalled_replica(story: &Story<'_>) -> Option<Timed<'static>> {
    let is_cut =
        |episode: &&Episode| episode.silence == Some(Silence::CutOff) && !episode.had_slots;
    let mut ledger = Ledger::new(story);
    for episode in story.failures.episodes.iter().filter(is_cut) {
        ledger.apply_until(episode.start + 1);
        if let NodeRole::Replica(Some(id)) = ledger.view.node(episode.node).role()
            && let Some(master) = ledger.responsive(id)
            && ledger.is_path_closed(master, episode.node)
        {
            let fact = Fact::ReplicationCut { master, replica: episode.node };
            return Some(Timed::new(story, episode.start, fact));
        }
    }
    None
}
