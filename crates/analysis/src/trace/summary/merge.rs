//! Shortens a list of facts that is in time order.

use crate::trace::operations::{ClusterChange, FailoverFailure, NodeChange};
use crate::trace::shard::PhaseKind;
use crate::trace::summary::fact::{LinkFaultEvent, SummaryFact, TimedFact};
use sim_core::Span;
use sim_engine::NodeNo;
use sim_runner::{FailedStep, StepFailureCause};
use sim_scenario::step::{Operation, StepKind};

/// The most facts among which there is room for details.
const DETAILED_FACTS_MAX: usize = 11;
const FAILOVER: StepKind = StepKind::Operation(Operation::Failover);

/// Merges a fact into its predecessor. Returns false if they need separate sentences.
pub(super) fn try_merge<'s>(earlier: &mut TimedFact<'s>, next: &TimedFact<'s>) -> bool {
    if earlier.at != next.at && next.fact.shows_time() {
        return false;
    }
    if earlier.fact == next.fact && next.fact.is_change() && !next.fact.shows_time() {
        earlier.occurrences += 1;
        return true;
    }
    let is_new = |nodes: &[NodeNo], more: &[NodeNo]| !more.iter().any(|node| nodes.contains(node));

    match (&mut earlier.fact, &next.fact) {
        (SummaryFact::NodeFault(nodes, event), SummaryFact::NodeFault(more, other))
            if event == other && is_new(nodes, more) =>
        {
            nodes.extend(more)
        }
        (SummaryFact::Partitioned(split), SummaryFact::Obstacle(PhaseKind::NoMajority { .. }))
            if !split.has_majority() => {}
        (SummaryFact::LinkFault(paths, event), SummaryFact::LinkFault(more, other))
            if event == other =>
        {
            paths.extend(more)
        }
        // The sides are the sum of all cuts so far.
        (
            SummaryFact::Partitioned(_) | SummaryFact::LinkFault(_, LinkFaultEvent::Cut),
            SummaryFact::Partitioned(_),
        )
        | (SummaryFact::LinkFault(_, LinkFaultEvent::Restored), SummaryFact::Healed) => {
            earlier.fact = next.fact.clone()
        }
        (SummaryFact::NodeChanged(nodes, change), SummaryFact::NodeChanged(more, other))
            if change == other && is_new(nodes, more) && earlier.occurrences == 1 =>
        {
            nodes.extend(more);
        }
        (
            SummaryFact::Failovers { winners, masters, kind },
            SummaryFact::Failovers { winners: winner, masters: master, kind: other },
        ) if kind == other && is_new(masters, winner) && is_new(winners, master) => {
            winners.extend(winner);
            masters.extend(master);
        }
        _ => return false,
    }
    true
}

/// Keeps about `limit` facts, from the worst outage and from the first, and counts the others.
pub(super) fn truncate_facts<'s>(facts: &[TimedFact<'s>], limit: usize) -> Vec<TimedFact<'s>> {
    let mut facts = facts.to_vec();
    if facts.len() > limit.min(DETAILED_FACTS_MAX) {
        facts.retain(|timed| !is_implied_by_failover(&timed.fact));
        facts.dedup_by(|next, earlier| try_merge(earlier, next));
    }
    if facts.len() <= limit {
        return facts;
    }

    // A chapter ends with an outage, and is kept whole so that the outage has its cause.
    let chapters = Vec::from_iter(
        facts.split_inclusive(|timed| matches!(timed.fact, SummaryFact::ServiceState(_))),
    );
    let severity = |chapter: &[TimedFact<'_>]| {
        let last = &chapter[chapter.len() - 1];
        (
            matches!(&last.fact, SummaryFact::ServiceState(service) if service.is_ongoing),
            last.downtime,
        )
    };
    let worst = (0..chapters.len()).max_by_key(|&index| severity(chapters[index])).unwrap_or(0);
    let mut start: usize = chapters[..worst].iter().map(|chapter| chapter.len()).sum();
    let mut end = start + chapters[worst].len();
    if facts.len() - start <= limit {
        end = facts.len();
    }
    let has_room = worst > 0 && chapters[0].len() + end - start <= limit;
    let head = if has_room { chapters[0].len() } else { 0 };

    // A chapter that is too long keeps the cause of its outage, and the facts that ended it.
    let mut middle = end..end;
    if end - start > limit {
        let last = &facts[end - 1];
        if last.downtime > Span::ZERO {
            let is_cause =
                |one: &TimedFact<'_>| one.fact.is_change() && one.at + last.downtime <= last.at;
            let cause = facts[start..end].iter().rposition(is_cause).unwrap_or(0);
            start = (start + cause).min(end - limit);
        }
        middle = start + limit / 2..end - limit.div_ceil(2);
    }

    let mut kept = Vec::new();
    let mut next = 0;
    for shown in [0..head, start..middle.start, middle.end..end, facts.len()..facts.len()] {
        kept.extend(omit(&facts[next..shown.start], &kept));
        next = shown.end;
        kept.extend_from_slice(&facts[shown]);
    }
    kept
}

/// Adds a failed step to an abridged list, in which an operation may already stand for it.
pub(super) fn add_failure<'s>(facts: &mut Vec<TimedFact<'s>>, failure: &TimedFact<'s>) {
    if let SummaryFact::StepFailed(step) = failure.fact {
        let same = facts.iter().rposition(|timed| is_failure_of(timed, step));
        match same {
            // The operation names the node, and has the time of a timeout.
            Some(_) if step.kind == FAILOVER => return,
            Some(index) if facts[index].occurrences == 1 => drop(facts.remove(index)),
            _ => {}
        }
    }

    // The step after the failed one begins at the same time.
    let is_earlier = |timed: &TimedFact<'_>| {
        timed.at < failure.at || timed.at == failure.at && !timed.fact.is_change()
    };
    let position = facts.iter().rposition(is_earlier).map_or(0, |index| index + 1);
    facts.insert(position, failure.clone());
}

fn is_failure_of(timed: &TimedFact<'_>, step: &FailedStep) -> bool {
    let SummaryFact::ClusterChanged(change) = timed.fact else { return false };
    match (change, step.cause) {
        (ClusterChange::FailedFailover(_, FailoverFailure::TimedOut), cause) => {
            cause == StepFailureCause::FailoverExpired && timed.at >= step.at
        }
        (ClusterChange::FailedFailover(..), StepFailureCause::ErrorReply) => {
            step.kind == FAILOVER && timed.at <= step.at
        }
        (ClusterChange::FailedCommand(name), StepFailureCause::ClusterManagerFailed) => {
            step.name.ends_with(name) && timed.at <= step.at
        }
        _ => false,
    }
}

fn is_implied_by_failover(fact: &SummaryFact<'_>) -> bool {
    matches!(fact, SummaryFact::NodeChanged(_, NodeChange::Demoted))
        || matches!(fact, SummaryFact::Obstacle(kind) if kind.is_failover_pause())
}

fn omit<'s>(facts: &[TimedFact<'s>], earlier: &[TimedFact<'s>]) -> Vec<TimedFact<'s>> {
    let (mut changes, mut failovers, mut outages) = (0, 0, Vec::new());
    for timed in facts {
        match &timed.fact {
            SummaryFact::Failovers { winners, .. } => failovers += winners.len(),
            SummaryFact::ServiceState(_) | SummaryFact::PartialState(_) => {
                outages.push(timed.downtime.0)
            }
            fact if fact.is_change() => changes += timed.occurrences,
            _ => {}
        }
    }
    let downtime = Span(outages.iter().sum());
    let outages = outages.len();
    if changes + failovers + outages < 2 {
        return facts.to_vec();
    }
    let are_repeats = facts.iter().all(|timed| earlier.iter().any(|one| one.fact == timed.fact));
    let fact = SummaryFact::Omitted { changes, failovers, outages, are_repeats };
    vec![TimedFact { fact, downtime, occurrences: 1, ..facts[0] }]
}
