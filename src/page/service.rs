//! Converts the record of service into the texts and states that the page draws.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::page::event::{PageEvent, PageEventKind};
use crate::page::initial_state::first_shown_index;
use crate::page::service_lanes::ServiceLanes;
use sim_analysis::report::phases::PhaseRecord;
use sim_analysis::trace::format::DisplayNames;
use sim_analysis::trace::{Outage, ServiceSnapshot, Timeline, Trace, service_text, summary};
use sim_core::{SharedSort, Time};
use sim_engine::NodeNo;
use sim_node::Access;

/// The outcome of the whole run, in the words of the timeline's heading.
#[derive(Serialize)]
pub(super) struct PageOutcome {
    downtime_us: u64,
    summary: String,
    details: Vec<String>,
    phases: Vec<PhaseRecord>,
    lanes: ServiceLanes,
}

impl PageOutcome {
    pub(super) fn of(trace: &Trace<'_>, outages: &[Outage], timeline: &Timeline) -> PageOutcome {
        let names = &timeline.names;
        let phases = outages.iter().flat_map(|outage| &outage.phases);
        PageOutcome {
            downtime_us: trace.service.clients.downtime().total().as_micros(),
            summary: summary::opening_of_timeline(trace, outages, timeline),
            details: service_text::details(&trace.service, names),
            phases: phases.map(|phase| PhaseRecord::of(phase, names)).collect(),
            lanes: ServiceLanes::of(trace, outages),
        }
    }
}

/// The service at one time. The default means that it is unknown.
#[derive(Serialize, Clone, Default, PartialEq)]
pub(super) struct PageService {
    #[serde(flatten)]
    pub(super) texts: ServiceTexts,
    /// The state of each shard that clients use, by its initial master. An event lists only the
    /// shards that change, with `None` for one that clients stop using.
    shards: BTreeMap<u32, Option<PageShard>>,
}

#[derive(Serialize, Clone, Default, PartialEq)]
pub(super) struct ServiceTexts {
    pub(super) has_outage: bool,
    pub(super) headline: String,
    pub(super) causes: Vec<String>,
    /// Doomed writes and the sides of a partition.
    pub(super) divisions: Vec<String>,
}

#[derive(Serialize, Clone, PartialEq)]
struct PageShard {
    /// The name of an [`Access`], or `doomed`.
    is: &'static str,
    label: String,
    /// The node at which clients meet an outage.
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<u32>,
    runs: Vec<(u16, u16)>,
}

impl PageService {
    /// Returns true if a listed shard is anything but served.
    pub(super) fn has_affected_shard(&self) -> bool {
        self.shards.values().flatten().any(|shard| shard.is != Access::Served.name())
    }

    /// Returns true if the two differ at most in which shard serves which slots.
    fn is_similar(&self, other: &PageService) -> bool {
        let is_served = |shard: &Option<PageShard>| {
            shard.as_ref().is_some_and(|shard| shard.is == Access::Served.name())
        };
        let mut pairs = self.shards.values().zip(other.shards.values());
        self.texts == other.texts
            && self.shards.keys().eq(other.shards.keys())
            && pairs.all(|(one, other)| one == other || is_served(one) && is_served(other))
    }

    fn changes_since(&self, before: &PageService) -> PageService {
        let mut changes = self.clone();
        changes.shards.retain(|master, shard| before.shards.get(master) != Some(shard));
        for &master in before.shards.keys().filter(|master| !self.shards.contains_key(master)) {
            changes.shards.insert(master, None);
        }
        changes
    }
}

/// Adds an event for each change in the availability of slots to clients, and returns the
/// availability before the first event.
pub(super) fn add(
    trace: &Trace<'_>,
    timeline: &Timeline,
    columns: &BTreeMap<NodeNo, u32>,
    events: &mut Vec<PageEvent>,
) -> PageService {
    let zero = timeline.time_origin;
    let mut snapshot = ServiceSnapshot::without_hindsight(trace);

    // Resharding changes the record for every slot. The page merges those moves, and the shards
    // follow the merged events.
    let moves = events.iter().filter(|event| matches!(event.what, PageEventKind::Slots { .. }));
    let move_times: BTreeSet<Time> = moves.map(|event| Time(event.at)).collect();
    let mut times = move_times.clone();
    times.extend(snapshot.change_times());
    times.insert(zero);

    let mut service_at = |at: Time| {
        snapshot.seek(at);
        describe(&snapshot, &timeline.names, columns)
    };
    // The opening state must not include the effects of an event at time zero.
    let has_event_at_zero =
        trace.events.get(first_shown_index(trace, zero)).is_some_and(|event| event.at == zero);
    let opening = if !has_event_at_zero {
        service_at(zero)
    } else if zero > trace.service.clients.start() {
        service_at(Time(zero.0 - 1))
    } else {
        // The record has one state per instant, and its first one already includes the fault.
        PageService::default()
    };

    let mut last_shown = opening.clone();
    for &at in times.range(zero..) {
        let service = service_at(at);
        let is_within_merged_move = service.is_similar(&last_shown) && !move_times.contains(&at);
        if service == last_shown || is_within_merged_move {
            continue;
        }

        // A change that the scenario's clients do not notice needs no caption.
        let omits_caption = service.texts.headline == last_shown.texts.headline
            && service.texts.causes == last_shown.texts.causes;
        let what = PageEventKind::Service(Box::new(service.changes_since(&last_shown)));
        events.push(PageEvent { found: omits_caption, ..PageEvent::new(at.0, what) });
        last_shown = service;
    }
    events.shared_sort_by_key(|event| event.at);
    opening
}

/// Describes the service at one moment. `columns` maps each node to the shard that it is drawn in.
fn describe(
    snapshot: &ServiceSnapshot<'_>,
    names: &DisplayNames,
    columns: &BTreeMap<NodeNo, u32>,
) -> PageService {
    let mut shards = BTreeMap::new();
    for (master, state) in snapshot.shards(|node| columns.get(&node).copied()) {
        // If only keys that are redirected with ASK are affected, use the source of the migration.
        let outage_node = state.service.ask_source.or(state.service.node);
        let shard = PageShard {
            node: if state.service.is_served() { None } else { outage_node.map(|node| node.0) },
            is: if state.has_doomed_writes { "doomed" } else { state.service.access.name() },
            label: state.label(names),
            runs: state.slots.runs().map(|(first, last)| (first.number(), last.number())).collect(),
        };
        shards.insert(master, Some(shard));
    }

    let texts = ServiceTexts {
        has_outage: snapshot.has_outage(),
        headline: snapshot.headline(names),
        causes: snapshot.causes(names),
        divisions: snapshot.describe_partitions(names),
    };
    PageService { texts, shards }
}
