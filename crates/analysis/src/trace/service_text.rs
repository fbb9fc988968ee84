//! Describes a record of service. All reports use these sentences.

use std::collections::{BTreeMap, BTreeSet};

use crate::trace::format::{DisplayNames, duration, slots, slots_phrase};
use sim_core::{SLOTS, SharedSort, SlotSet, Span};
use sim_engine::{
    Downtime, LONG_STALL, NodeNo, OutageCause, ServiceHistory, ServiceRecord, SlotService,
};
use sim_node::{Access, DownReason, PauseReason, UnavailableCause};

/// The maximum number of slot groups in a sentence.
const GROUPS_MAX: usize = 3;
/// The maximum number of causes, of sides and of doomed masters that are listed.
const ITEMS_MAX: usize = 4;

/// Returns one sentence on which slots were not served, and for how long.
#[must_use]
pub fn summary(history: &ServiceHistory) -> String {
    if history.is_empty() {
        return "No slots were assigned.".to_owned();
    }
    let downtime = history.downtime();
    let groups = downtime.by_slots();
    // A partial history only gives a lower bound, which is not worth reporting if it is short.
    if history.is_partial()
        && !downtime.is_ongoing()
        && groups.iter().all(|group| group.time < LONG_STALL)
    {
        return "The downtime is not known.".to_owned();
    }
    let Some(longest) = groups.first() else {
        return "All slots were served throughout.".to_owned();
    };

    let time = duration(longest.time);
    if history.is_partial() {
        return format!("Not served for at least {time}: {}.", slots_phrase(&longest.slots));
    }
    if is_only_paused(&downtime) {
        let ongoing = ongoing_note(&downtime, longest.time);
        let up_to = if groups.len() > 1 { "up to " } else { "" };
        let slots = slots(&downtime.slots());
        return format!(
            "Writes to {slots} were delayed for {up_to}{time}{ongoing}; none were refused."
        );
    }
    if !downtime.is_ongoing() && longest.time < LONG_STALL {
        return format!("No slot was unavailable for more than {time}.");
    }
    format!("Not served: {}.", slot_times(&downtime, true))
}

/// Returns a sentence for each cause of downtime, each master that accepted doomed writes, and each
/// side of a partition.
#[must_use]
pub fn details(record: &ServiceRecord, names: &DisplayNames) -> Vec<String> {
    let mut sentences = causes(&record.clients.downtime(), names);
    sentences.extend(truncate_list(doomed_writes(record, names), "failovers with doomed writes"));
    sentences.extend(truncate_list(sides(record, names), "sides of partitions"));
    if record.clients.is_partial() {
        sentences
            .push("Outages may be missing: a server could not be tested with GET and SET.".into());
    }
    sentences
}

/// Returns a sentence for each cause of downtime.
pub(super) fn causes(downtime: &Downtime, names: &DisplayNames) -> Vec<String> {
    let mut causes = downtime.by_cause();
    causes.retain(|cause| cause.downtime.is_ongoing() || cause.downtime.total() >= LONG_STALL);
    let causes = causes.iter().map(|outage| describe_cause(outage, names)).collect();
    truncate_list(causes, "causes")
}

/// Returns true if reads always succeeded, and writes were only delayed.
#[must_use]
pub(crate) fn is_only_paused(downtime: &Downtime) -> bool {
    downtime
        .periods()
        .iter()
        .all(|period| matches!(period.service.access, Access::WritesPostponed(_)))
}

/// Describes the outages of one cause.
#[must_use]
pub(crate) fn describe_cause(cause: &OutageCause, names: &DisplayNames) -> String {
    let OutageCause { service, nodes, downtime, .. } = cause;
    let groups = downtime.by_slots();
    let longest = groups.first().map_or(Span::ZERO, |group| group.time);

    let up_to = if groups.len() > 1 { "up to " } else { "" };
    let mut time = duration(longest);
    // Simultaneous outages would last about as long in total as the longest one.
    let groups_failed_separately = downtime.total() > longest + longest.half();
    if groups_failed_separately {
        time += " each";
    } else if downtime.intervals().len() > 1 {
        time += " in total";
    }
    let ongoing = match groups.iter().filter(|group| group.is_ongoing).count() {
        0 => "",
        lasting if lasting == groups.len() => ", ongoing",
        _ => ", partly ongoing",
    };

    let state = state_name(service.access);
    let slots = slots_phrase(&downtime.slots());
    let reason = reason(service, nodes, names);
    let text = format!("{state} for {up_to}{time}{ongoing} ({slots}): {reason}.");
    match describe_master_switch(downtime, longest, up_to, names) {
        Some(effect) => format!("{text} {effect}"),
        None => text,
    }
}

/// Describes the outage for a client that switched masters, if it was clearly below
/// `longest_outage`.
fn describe_master_switch(
    downtime: &Downtime,
    longest_outage: Span,
    time_prefix: &str,
    names: &DisplayNames,
) -> Option<String> {
    let masters: BTreeSet<NodeNo> =
        downtime.periods().iter().filter_map(|period| period.service.served_by).collect();
    if masters.is_empty() {
        return None;
    }

    // Switching does not help while no other master serves the slots. The longest group is first.
    let unavoidable = downtime.filter(|period| period.service.served_by.is_none()).by_slots();
    let effect = match unavoidable.first() {
        Some(group) if group.time + LONG_STALL > longest_outage => return None,
        Some(group) => format!("affected for {time_prefix}{}", duration(group.time)),
        None => "not affected".to_owned(),
    };
    let masters = names.list(&Vec::from_iter(masters));
    Some(format!("A client that switched to {masters} at once was {effect}."))
}

/// Returns the reason for a slot's state as a clause in the past tense, with `nodes` as its subject.
#[must_use]
pub(crate) fn reason(service: &SlotService, nodes: &[NodeNo], names: &DisplayNames) -> String {
    let subject = if nodes.is_empty() { "the target".to_owned() } else { names.list(nodes) };
    let was = if nodes.len() > 1 { "were" } else { "was" };
    let mut text = match service.access.cause() {
        Some(cause) => obstacle_clause(cause, &subject, was),
        None => format!("{subject} accepted reads and writes"),
    };

    match service.setting() {
        Some(setting) if service.veto.is_some() => {
            text += &format!(", and {setting} ruled out an automatic failover");
        }
        Some(setting) => text += &format!(" because of {setting}"),
        None => {}
    }
    if let Some(source) = service.ask_source {
        text = format!("{} replied ASK for keys that it lacked, and {text}", names.name(source));
    }
    if let Some(other) = service.served_by {
        text += &format!("; clients that switched to {} were served", names.name(other));
    }
    text
}

/// Describes an obstacle as a clause with the subject `subject`, which agrees with the verb `was`.
#[must_use]
pub fn obstacle_clause(cause: UnavailableCause, subject: &str, was: &str) -> String {
    let predicate = match cause {
        UnavailableCause::Unclaimed => return "no master claimed ownership".to_owned(),
        UnavailableCause::Pause(PauseReason::Failover) => "paused writes for a manual failover",
        UnavailableCause::Pause(PauseReason::Command) => "had received CLIENT PAUSE",
        UnavailableCause::Pause(PauseReason::Migration) => {
            "paused writes to finish a slot migration"
        }
        UnavailableCause::Pause(PauseReason::Shutdown) => {
            "waited for replicas before shutting down"
        }
        UnavailableCause::Pause(PauseReason::Unknown) => "paused clients",
        UnavailableCause::NoReplicas => "replied NOREPLICAS",
        UnavailableCause::OutOfMemory => "replied OOM",
        UnavailableCause::ReadOnly => "replied READONLY",
        UnavailableCause::MasterDown => "replied MASTERDOWN",
        UnavailableCause::ClusterDown(DownReason::Minority) => {
            "saw no majority of masters and replied CLUSTERDOWN"
        }
        UnavailableCause::ClusterDown(DownReason::Delay) => {
            "replied CLUSTERDOWN during the delay after starting or rejoining"
        }
        UnavailableCause::ClusterDown(DownReason::Coverage | DownReason::Unknown) => {
            "replied CLUSTERDOWN"
        }
        UnavailableCause::Loading => "replied LOADING",
        UnavailableCause::BusyScript => "ran a script and replied BUSY",
        UnavailableCause::Trimming => "replied TRYAGAIN while deleting migrated keys",
        UnavailableCause::RedirectLoop => "redirected them again (a redirect loop)",
        UnavailableCause::StaleAddress => &format!("{was} not at the address in the redirect"),
        UnavailableCause::Blocked => &format!("{was} blocked in a command or on the disk"),
        UnavailableCause::Suspended => &format!("{was} paused"),
        UnavailableCause::Stopped => &format!("{was} down"),
        UnavailableCause::Unreachable => &format!("{was} cut off from the clients"),
    };
    format!("{subject} {predicate}")
}

/// Says how much of the `total` downtime reaches the end of the run. The result may be empty.
fn ongoing_note(downtime: &Downtime, total: Span) -> String {
    match downtime.intervals().last() {
        Some(&(from, to)) if downtime.is_ongoing() && to.since(from) < total => {
            format!(" in total (the last {} at the end of the run)", duration(to.since(from)))
        }
        _ if downtime.is_ongoing() => " (until the end of the run)".to_owned(),
        _ => String::new(),
    }
}

/// Lists the downtime of each group of slots.
fn slot_times(downtime: &Downtime, ends_with_run: bool) -> String {
    let groups = downtime.by_slots();
    let affected = downtime.slots().len();
    let mut parts = Vec::new();
    for (index, group) in groups.iter().enumerate().take(GROUPS_MAX) {
        let is_rest = affected == SLOTS && index > 0 && index + 1 == groups.len();
        let slots = if is_rest { "all others".to_owned() } else { slots_phrase(&group.slots) };
        let mut part = format!("{slots} for {}", duration(group.time));
        if group.is_ongoing && ends_with_run {
            let own =
                downtime.filter(|period| group.slots.overlaps_range(period.first, period.last));
            part += &ongoing_note(&own, group.time);
        }
        parts.push(part);
    }

    if groups.len() > GROUPS_MAX {
        let others = affected - groups[0].slots.len();
        return format!("{}, and {others} more for a shorter time", parts[0]);
    }
    let rest = if affected == SLOTS { "" } else { "; all others were served" };
    format!("{}{rest}", parts.join(", "))
}

/// Returns a sentence for each master whose writes never reached its successor, longest first.
fn doomed_writes(record: &ServiceRecord, names: &DisplayNames) -> Vec<String> {
    let mut totals: BTreeMap<(NodeNo, NodeNo), (Span, SlotSet)> = BTreeMap::new();
    for period in &record.stale_periods {
        let (time, slots) = totals.entry((period.node, period.successor)).or_default();
        *time = *time + period.length();
        slots.union_with(&period.slots);
    }

    let mut totals = Vec::from_iter(&totals);
    totals.shared_sort_by_key(|(_, (time, _))| std::cmp::Reverse(*time));
    let mut sentences = Vec::new();
    for (&(node, successor), (time, slots)) in totals {
        sentences.push(format!(
            "Writes doomed for {} ({}): any that {} accepted never reached its successor {}.",
            duration(*time),
            slots_phrase(slots),
            names.name(node),
            names.name(successor)
        ));
    }
    sentences
}

/// Describes each side, longest first. The times of a side that formed repeatedly are added up.
fn sides(record: &ServiceRecord, names: &DisplayNames) -> Vec<String> {
    let mut histories: BTreeMap<&[NodeNo], Vec<&ServiceHistory>> = BTreeMap::new();
    for side in &record.sides {
        histories.entry(&side.nodes).or_default().push(&side.history);
    }

    let mut sentences = Vec::new();
    for (nodes, histories) in histories {
        let length =
            Span(histories.iter().map(|history| history.end().since(history.start()).0).sum());
        let downtime: Downtime = histories.iter().flat_map(|history| history.outages()).collect();
        let outcome = if downtime.periods().is_empty() {
            "all slots were served".to_owned()
        } else {
            format!("not served: {}", slot_times(&downtime, false))
        };
        let side = side_name(nodes, names);
        let text = format!("On the side of {side} (split for {}), {outcome}.", duration(length));
        sentences.push((length, text));
    }
    sentences.shared_sort_by_key(|(length, _)| std::cmp::Reverse(*length));
    sentences.into_iter().map(|(_, text)| text).collect()
}

pub(super) fn state_name(access: Access) -> &'static str {
    match access {
        Access::Served => "Served",
        Access::WritesPostponed(_) => "Writes held",
        Access::WritesRefused(_) => "Writes refused",
        Access::Down(_) => "Down",
    }
}

pub(super) fn side_name(nodes: &[NodeNo], names: &DisplayNames) -> String {
    match nodes {
        [first, others @ ..] if others.len() > 2 => {
            format!("{} and {} others", names.name(*first), others.len())
        }
        _ => names.list(nodes),
    }
}

fn truncate_list(mut sentences: Vec<String>, plural: &str) -> Vec<String> {
    if sentences.len() > ITEMS_MAX + 1 {
        let omitted = sentences.split_off(ITEMS_MAX).len();
        sentences.push(format!("{omitted} more {plural} are in `sim timeline --format json`."));
    }
    sentences
}
