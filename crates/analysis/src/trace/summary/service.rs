//! Collects the failovers and the changes in service.

use std::mem::discriminant;

use crate::trace::phases::{Outage, RESOLUTION};
use crate::trace::service_text::is_only_paused;
use crate::trace::shard::{FailoverKind, PhaseKind, TraceCursor};
use crate::trace::summary::fact::{ClientScope, OutageEnd, SummaryFact, TimedFact};
use crate::trace::timeline::annotations::TimelineAnnotations;
use crate::trace::{EventKind, Trace};
use sim_core::{Defect, SLOTS, SlotSet, Span, Time};
use sim_engine::{Downtime, LONG_STALL};
use sim_node::Access;
use sim_node::UnavailableCause::{Suspended, Unreachable};

/// A run ends at a promotion if it ends within this time of it.
const PROMOTION_GRACE_PERIOD: Span = Span::secs(1);

/// An outage is staggered if every slot was served for at least this much of it.
const STAGGER_THRESHOLD: Span = Span::millis(500);

pub(super) fn failovers(trace: &Trace<'_>) -> Vec<TimedFact<'static>> {
    let facts = trace.failures.failovers.iter().map(|failover| {
        let masters = Vec::from_iter(failover.master);
        let fact =
            SummaryFact::Failovers { winners: vec![failover.winner], masters, kind: failover.kind };
        TimedFact::new(trace, failover.event, fact)
    });
    facts.collect()
}

/// Returns the obstacles and the end of each outage.
pub(super) fn collect(
    trace: &Trace<'_>,
    outages: &[Outage],
    faults: &[TimedFact<'_>],
) -> Vec<TimedFact<'static>> {
    let mut facts = Vec::new();
    let of_clients = trace.service.clients.downtime();
    let zero = TimelineAnnotations::of(trace).time_origin(trace);
    for outage in outages {
        let Outage { from, to, is_ongoing, ref downtime, .. } = *outage;
        let last = recovery_event_index(trace, outage, zero);
        let mut push = |at, downtime, fact| {
            let event = if at < to { trace.events.partition_point(|it| it.at <= at) } else { last };
            facts.push(TimedFact { at, event, downtime, occurrences: 1, fact });
        };
        for (at, kind) in obstacles(outage) {
            push(at, Span::ZERO, SummaryFact::Obstacle(kind));
        }

        let slots = downtime.filter(|period| period.is_ongoing || !is_ongoing).slots();
        let others = of_clients.filter(|period| period.from < to && from < period.to);
        let mut clients = ClientScope::All;
        if differ_noticeably(downtime, &others) || downtime.slots() != others.slots() {
            clients = majority_client_scope(trace, faults, from, to);
        }
        // Some slots may have recovered from an outage that goes on.
        let mut recovered = down_intervals(downtime, &downtime.slots().without(&slots), false);
        recovered.retain(|&(start, end, _)| end.since(start) >= LONG_STALL);
        for (start, end, service) in recovered {
            push(
                end,
                end.since(start),
                SummaryFact::PartialState(OutageEnd { clients, ..service }),
            );
        }

        // Without a majority side, clients differ at most in when they notice the outage.
        let end = others.intervals().last().map_or(from, |&(_, end)| end);
        let ends_alike = end.0.abs_diff(to.0) < LONG_STALL.0
            && slots == others.filter(|period| period.is_ongoing == is_ongoing).slots();
        if clients != ClientScope::MajoritySide && ends_alike {
            clients = ClientScope::All;
        }

        let groups = slots_by_clients(downtime, slots, clients);
        for (index, &(ref slots, clients)) in groups.iter().enumerate() {
            let (start, _, service) =
                down_intervals(downtime, slots, is_ongoing).pop().expect("has a period");
            let is_last = index + 1 == groups.len();
            let fact = if is_last { SummaryFact::ServiceState } else { SummaryFact::PartialState };
            push(to, to.since(start), fact(OutageEnd { clients, ..service }));
        }
    }
    facts
}

/// Separates the slots that another master would serve from those that are down for all clients.
fn slots_by_clients(
    downtime: &Downtime,
    slots: SlotSet,
    clients: ClientScope,
) -> Vec<(SlotSet, ClientScope)> {
    if clients != ClientScope::All {
        return vec![(slots, clients)];
    }
    let served_elsewhere =
        downtime.filter(|period| period.is_ongoing && period.service.served_by.is_some()).slots();
    let unserved = slots.without(&served_elsewhere);
    let mut groups = vec![(served_elsewhere, ClientScope::StayingWithNodes), (unserved, clients)];
    groups.retain(|(slots, _)| !slots.is_empty());
    groups
}

/// Returns the intervals in which some of the slots were down, with those slots and their state.
fn down_intervals(
    all: &Downtime,
    slots: &SlotSet,
    is_ongoing: bool,
) -> Vec<(Time, Time, OutageEnd)> {
    let own = all.filter(|period| slots.overlaps_range(period.first, period.last));
    let describe = |(from, to)| {
        let part = own.filter(|it| from <= it.from && it.to <= to && it.is_ongoing == is_ongoing);
        let access = part.periods().iter().map(|period| period.service.access).max()?;
        let slots = slots.without(&slots.without(&part.slots()));
        let worst_slot = part.by_slots().first().map(|group| group.time);
        let worst_slot =
            worst_slot.filter(|&time| !is_ongoing && time + STAGGER_THRESHOLD <= to.since(from));
        Some((
            from,
            to,
            OutageEnd { slots, access, clients: ClientScope::All, is_ongoing, worst_slot },
        ))
    };
    own.intervals().into_iter().filter_map(describe).collect()
}

/// Returns the first phase of each kind that clients would notice, with the time for its sentence.
fn obstacles(outage: &Outage) -> Vec<(Time, PhaseKind)> {
    let mut found: Vec<(Time, PhaseKind)> = Vec::new();
    let later = outage.phases.get(1..).unwrap_or_default();
    for phase in outage.phases.iter().filter(|phase| phase.kind.is_obstacle()) {
        let is_alike = |kind: PhaseKind| discriminant(&kind) == discriminant(&phase.kind);
        let at = match phase.kind {
            PhaseKind::Obstacle(_) if phase.from == outage.from => phase.from,
            _ if phase.length() < LONG_STALL => continue,
            _ if found.iter().any(|&(_, kind)| is_alike(kind)) => continue,
            // A failure has gone unnoticed only if no other phase has a flag.
            PhaseKind::Undetected { .. } if later.iter().any(|it| is_alike(it.kind)) => continue,
            PhaseKind::Undetected { .. } => phase.to,
            // The phase begins with the request, and the votes follow.
            PhaseKind::ElectionRetry { .. } => phase.from + LONG_STALL,
            _ => phase.from,
        };
        found.push((at, phase.kind));
    }
    found
}

/// Returns the index of the first event after an outage. A step that waited for its end has the same
/// time, and so has the repair of a node that was only paused or unreachable.
fn recovery_event_index(trace: &Trace<'_>, outage: &Outage, zero: Time) -> usize {
    if outage.is_ongoing {
        return usize::MAX;
    }
    // A wait for the recovery ends before the last node has saved its state.
    let tick = |time: Time| time.since(zero).0 / RESOLUTION.0;
    let save =
        outage.phases.last().filter(|phase| matches!(phase.kind, PhaseKind::ConfigSave { .. }));
    let to = save.filter(|it| tick(it.from) == tick(it.to)).map_or(outage.to, |it| it.from);
    let first = trace.events.partition_point(|event| event.at < to);
    let end = trace.events.partition_point(|event| event.at <= outage.to);
    let mut last = outage.downtime.periods().iter().filter(|period| period.to == outage.to);
    if last.any(|period| matches!(period.service.access, Access::Down(Suspended | Unreachable))) {
        return end;
    }
    let is_step = |kind: &EventKind| matches!(kind, EventKind::Fault(_) | EventKind::Started(..));
    (first..end).find(|&index| is_step(&trace.events[index].kind)).unwrap_or(end)
}

/// Returns true if clients would notice the difference between two downtimes.
pub(super) fn differ_noticeably(one: &Downtime, other: &Downtime) -> bool {
    one.total().0.abs_diff(other.total().0) >= LONG_STALL.0
        || one.is_ongoing() != other.is_ongoing()
}

/// Returns the clients that the record of the majority is about, between two times.
pub(super) fn majority_client_scope(
    trace: &Trace<'_>,
    faults: &[TimedFact<'_>],
    from: Time,
    to: Time,
) -> ClientScope {
    let failovers = trace.failovers_in(from, to);
    let needs_no_majority = failovers.iter().any(|failover| {
        let defects = trace.plan.nodes[failover.winner.index()].config.defects;
        failover.kind == FailoverKind::Takeover || defects.has(Defect::HalfIsAMajority)
    });

    let mut has_majority_side = false;
    for timed in faults.iter().take_while(|timed| timed.at < to) {
        match &timed.fact {
            SummaryFact::Partitioned(split) | SummaryFact::StillPartitioned(split) => {
                has_majority_side = split.has_majority() || has_majority_side && timed.at > from;
            }
            SummaryFact::Healed if timed.at <= from => has_majority_side = false,
            _ => {}
        }
    }

    if has_majority_side && !needs_no_majority {
        ClientScope::MajoritySide
    } else if failovers.is_empty() {
        ClientScope::UsingConnectedMasters
    } else {
        ClientScope::UsingNewMasters
    }
}

/// Returns a fact if the run ends before the nodes have heard of its last promotion.
pub(super) fn unannounced_promotion(trace: &Trace<'_>) -> Option<SummaryFact<'static>> {
    let last = trace.failures.failovers.last()?;
    if trace.ended_at.since(last.at) > PROMOTION_GRACE_PERIOD {
        return None;
    }
    let view = TraceCursor::before(trace, trace.events.len()).view;
    let id = view.node(last.winner).id()?;
    let peers = view.nodes().filter(|&(node, peer)| node != last.winner && peer.is_responsive());
    let unaware = peers.filter(|(_, peer)| peer.knows(id) && !peer.owns_slots(id));
    let unaware_nodes = Vec::from_iter(unaware.map(|(node, _)| node));
    (!unaware_nodes.is_empty())
        .then_some(SummaryFact::UnannouncedPromotion { winner: last.winner, unaware_nodes })
}

/// Returns a fact if some slots were served throughout a run in which others were refused.
pub(super) fn unaffected_slots(trace: &Trace<'_>) -> Option<SummaryFact<'static>> {
    let downtime = trace.service.majority_history().downtime();
    let affected = downtime.slots();
    let are_others_served = trace.service.clients.downtime().slots().without(&affected).is_empty();
    if affected.len() == SLOTS || !are_others_served || is_only_paused(&downtime) {
        return None;
    }
    Some(SummaryFact::UnaffectedSlots(SLOTS - affected.len()))
}
