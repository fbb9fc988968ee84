//! Collects the failovers and the changes in service.

use std::mem::discriminant;

use crate::story::account::fact::{Clients, Fact, Service, Timed};
use crate::story::phases::{Outage, RESOLUTION};
use crate::story::service_text::is_only_held;
use crate::story::shard::{FailoverKind, Ledger, Wait};
use crate::story::timeline::annotations::Hindsight;
use crate::story::{Act, Story};
use sim_engine::service::UnavailableCause::{Suspended, Unreachable};
use sim_engine::service::{Access, Downtime};
use sim_engine::world::observe::LONG_STALL;
use sim_store::rules::Defect;
use sim_store::slot::{SLOTS, SlotSet};
use sim_store::time::{Span, Time};

/// A run ends at a promotion if it ends within this time of it.
const ANNOUNCEMENT: Span = Span::secs(1);

/// An outage is staggered if every slot was served for at least this much of it.
const STAGGER: Span = Span::millis(500);

pub(super) fn failovers(story: &Story<'_>) -> Vec<Timed<'static>> {
    let facts = story.failures.failovers.iter().map(|failover| {
        let masters = Vec::from_iter(failover.master);
        let fact = Fact::Failovers { winners: vec![failover.winner], masters, kind: failover.kind };
        Timed::new(story, failover.event, fact)
    });
    facts.collect()
}

/// Returns the obstacles and the end of each outage.
pub(super) fn collect(
    story: &Story<'_>,
    outages: &[Outage],
    faults: &[Timed<'_>],
) -> Vec<Timed<'static>> {
    let mut facts = Vec::new();
    let of_clients = story.service.clients.downtime();
    let zero = Hindsight::of(story).zero(story);
    for outage in outages {
        let Outage { from, to, is_ongoing, ref downtime, .. } = *outage;
        let last = recovery_position(story, outage, zero);
        let mut push = |at, downtime, fact| {
            let event = if at < to { story.turns.partition_point(|it| it.at <= at) } else { last };
            facts.push(Timed { at, event, downtime, occurrences: 1, fact });
        };
        for (at, wait) in obstacles(outage) {
            push(at, Span::ZERO, Fact::Obstacle(wait));
        }

        let slots = downtime.filter(|period| period.is_ongoing || !is_ongoing).slots();
        let others = of_clients.filter(|period| period.from < to && from < period.to);
        let mut clients = Clients::All;
        if differ(downtime, &others) || downtime.slots() != others.slots() {
            clients = clients_of_majority(story, faults, from, to);
        }
        // Some slots may have recovered from an outage that goes on.
        let mut recovered = spells(downtime, &downtime.slots().without(&slots), false);
        recovered.retain(|&(start, end, _)| end.since(start) >= LONG_STALL);
        for (start, end, service) in recovered {
            push(end, end.since(start), Fact::Recovered(Service { clients, ..service }));
        }

        // Without a majority side, clients differ at most in when they notice the outage.
        let end = others.intervals().last().map_or(from, |&(_, end)| end);
        let ends_alike = end.0.abs_diff(to.0) < LONG_STALL.0
            && slots == others.filter(|period| period.is_ongoing == is_ongoing).slots();
        if clients != Clients::MajoritySide && ends_alike {
            clients = Clients::All;
        }
        let (start, _, service) = spells(downtime, &slots, is_ongoing).pop().expect("has a period");
        push(to, to.since(start), Fact::Service(Service { clients, ..service }));
    }
    facts
}

/// Returns the intervals in which some of the slots were down, with those slots and their state.
fn spells(all: &Downtime, slots: &SlotSet, is_ongoing: bool) -> Vec<(Time, Time, Service)> {
    let own = all.filter(|period| slots.overlaps_range(period.first, period.last));
    let describe = |(from, to)| {
        let part = own.filter(|it| from <= it.from && it.to <= to && it.is_ongoing == is_ongoing);
        let access = part.periods().iter().map(|period| period.service.access).max()?;
        let slots = slots.without(&slots.without(&part.slots()));
        let worst_slot = part.by_slots().first().map(|group| group.time);
        let worst_slot = worst_slot.filter(|&time| !is_ongoing && time + STAGGER <= to.since(from));
        Some((from, to, Service { slots, access, clients: Clients::All, is_ongoing, worst_slot }))
    };
    own.intervals().into_iter().filter_map(describe).collect()
}

/// Returns the first phase of each kind that clients would notice, with the time for its sentence.
fn obstacles(outage: &Outage) -> Vec<(Time, Wait)> {
    let mut found: Vec<(Time, Wait)> = Vec::new();
    let later = outage.phases.get(1..).unwrap_or_default();
    for phase in outage.phases.iter().filter(|phase| phase.wait.is_obstacle()) {
        let is_alike = |wait: Wait| discriminant(&wait) == discriminant(&phase.wait);
        let at = match phase.wait {
            Wait::Obstacle(_) if phase.from == outage.from => phase.from,
            _ if phase.length() < LONG_STALL => continue,
            _ if found.iter().any(|&(_, wait)| is_alike(wait)) => continue,
            // A failure has gone unnoticed only if no other phase has a flag.
            Wait::Undetected { .. } if later.iter().any(|it| is_alike(it.wait)) => continue,
            Wait::Undetected { .. } => phase.to,
            // The phase begins with the request, and the votes follow.
            Wait::ElectionRetry { .. } => phase.from + LONG_STALL,
            _ => phase.from,
        };
        found.push((at, phase.wait));
    }
    found
}

/// Returns the index of the first event after an outage. A step that waited for its end has the same
/// time, and so has the repair of a node that was only paused or unreachable.
fn recovery_position(story: &Story<'_>, outage: &Outage, zero: Time) -> usize {
    if outage.is_ongoing {
        return usize::MAX;
    }
    // A wait for the recovery ends before the last node has saved its state.
    let tick = |time: Time| time.since(zero).0 / RESOLUTION.0;
    let save = outage.phases.last().filter(|phase| matches!(phase.wait, Wait::ConfigSave { .. }));
    let to = save.filter(|it| tick(it.from) == tick(it.to)).map_or(outage.to, |it| it.from);
    let first = story.turns.partition_point(|event| event.at < to);
    let end = story.turns.partition_point(|event| event.at <= outage.to);
    let mut last = outage.downtime.periods().iter().filter(|period| period.to == outage.to);
    if last.any(|period| matches!(period.service.access, Access::Down(Suspended | Unreachable))) {
        return end;
    }
    let is_step = |act: &Act| matches!(act, Act::Fault(_) | Act::Started(..));
    (first..end).find(|&index| is_step(&story.turns[index].act)).unwrap_or(end)
}

/// Returns true if clients would notice the difference between two downtimes.
pub(super) fn differ(one: &Downtime, other: &Downtime) -> bool {
    one.total().0.abs_diff(other.total().0) >= LONG_STALL.0
        || one.is_ongoing() != other.is_ongoing()
}

/// Returns the clients that the record of the majority is about, between two times.
pub(super) fn clients_of_majority(
    story: &Story<'_>,
    faults: &[Timed<'_>],
    from: Time,
    to: Time,
) -> Clients {
    let failovers = story.failovers_in(from, to);
    let needs_no_majority = failovers.iter().any(|failover| {
        let defects = story.plan.nodes[failover.winner.index()].config.defects;
        failover.kind == FailoverKind::Takeover || defects.has(Defect::HalfIsAMajority)
    });

    let mut has_majority_side = false;
    for timed in faults.iter().take_while(|timed| timed.at < to) {
        match &timed.fact {
            Fact::Split(split) | Fact::StillSplit(split) => {
                has_majority_side = split.has_majority() || has_majority_side && timed.at > from;
            }
            Fact::Healed if timed.at <= from => has_majority_side = false,
            _ => {}
        }
    }

    if has_majority_side && !needs_no_majority {
        Clients::MajoritySide
    } else if failovers.is_empty() {
        Clients::OfConnectedMasters
    } else {
        Clients::OfNewMasters
    }
}

/// Returns a fact if the run ends before the nodes have heard of its last promotion.
pub(super) fn unheard_promotion(story: &Story<'_>) -> Option<Fact<'static>> {
    let last = story.failures.failovers.last()?;
    if story.ended.since(last.at) > ANNOUNCEMENT {
        return None;
    }
    let view = Ledger::before(story, story.turns.len()).view;
    let id = view.node(last.winner).id()?;
    let peers = view.nodes().filter(|&(node, peer)| node != last.winner && peer.is_responsive());
    let unaware = peers.filter(|(_, peer)| peer.knows(id) && !peer.owns_slots(id));
    let unaware = Vec::from_iter(unaware.map(|(node, _)| node));
    (!unaware.is_empty()).then_some(Fact::Unheard { winner: last.winner, unaware })
}

/// Returns a fact if some slots were served throughout a run in which others were refused.
pub(super) fn spared_slots(story: &Story<'_>) -> Option<Fact<'static>> {
    let downtime = story.service.majority_history().downtime();
    let affected = downtime.slots();
    let are_others_served = story.service.clients.downtime().slots().without(&affected).is_empty();
    if affected.len() == SLOTS || !are_others_served || is_only_held(&downtime) {
        return None;
    }
    Some(Fact::Spared(SLOTS - affected.len()))
}
