//! The rows for outages that no protocol event announces, such as refused writes.

use std::collections::BTreeMap;

use crate::trace::Trace;
use crate::trace::clients::ClientRow;
use crate::trace::format::{DisplayNames, slots_phrase};
use crate::trace::service_text;
use sim_core::{SharedSort, Time};
use sim_engine::{Downtime, LONG_STALL, OutagePeriod, SlotService};
use sim_node::{Access, PauseReason, UnavailableCause};

/// Returns rows for the outages that no fault or protocol event shows: one for the start, and one
/// for the end if service resumes then. Brief outages are omitted unless they are ongoing.
pub(super) fn rows(trace: &Trace<'_>, names: &DisplayNames) -> Vec<ClientRow> {
    // Group the periods by their cause.
    let mut groups: BTreeMap<SlotService, Vec<OutagePeriod>> = BTreeMap::new();
    for period in trace.service.clients.outages() {
        if !has_own_rows(&period.service) {
            let mut service = period.service;
            service.served_by = None;
            groups.entry(service).or_default().push(period);
        }
    }

    let mut rows = Vec::new();
    let mut outage_ends = Vec::new();
    for (service, periods) in groups {
        // Periods that overlap in time form one outage.
        let mut remaining = periods.as_slice();
        for (from, to) in Downtime::from_iter(periods.iter().copied()).intervals() {
            let period_count = remaining.partition_point(|period| period.from <= to);
            let (current, later) = remaining.split_at(period_count);
            remaining = later;
            let outage = Downtime::from_iter(current.iter().copied());
            if to.since(from) < LONG_STALL && !outage.is_ongoing() {
                continue;
            }

            // The start of a failover pause is a protocol event.
            if service.access
                != Access::WritesPostponed(UnavailableCause::Pause(PauseReason::Failover))
            {
                let slots = slots_phrase(&outage.filter(|period| period.from == from).slots());
                let reason = describe_reason(trace, &service, from, names);
                let text = format!("{slots} not served: {reason}");
                rows.push(ClientRow { at: from, until: from, kind: "outage-starts", text });
            }
            outage_ends.push((to, outage.filter(|period| period.to == to)));
        }
    }

    rows.extend(recovery_rows(trace, outage_ends));
    rows
}

/// Returns the reason for an outage that begins at `from`. The record of service does not know what
/// has blocked a node.
fn describe_reason(
    trace: &Trace<'_>,
    service: &SlotService,
    from: Time,
    names: &DisplayNames,
) -> String {
    let position = trace.events.partition_point(|event| event.at <= from);
    if service.access == Access::Down(UnavailableCause::Blocked)
        && service.ask_source.is_none()
        && let Some(task) = service.node.and_then(|node| trace.tasks.silencing(node, position))
    {
        return format!("{} {}", names.name(task.node), task.present_predicate(false));
    }
    service_text::reason(service, service.node.as_slice(), names)
}

/// Returns a row for each end of an outage at which some of its slots are served again.
fn recovery_rows(trace: &Trace<'_>, mut ends: Vec<(Time, Downtime)>) -> Vec<ClientRow> {
    ends.shared_sort_by_key(|(at, _)| *at);

    let mut rows = Vec::new();
    let mut cursor = trace.service.clients.cursor();
    for (at, outage) in ends {
        let slots =
            cursor.seek(at).slots_where(SlotService::is_served).intersection(&outage.slots());
        if !slots.is_empty() {
            let text = format!("{} served again", slots_phrase(&slots));
            rows.push(ClientRow { at, until: at, kind: "outage-ends", text });
        }
    }
    rows
}

/// Returns true if faults and protocol events mark the start and the end of an outage.
fn has_own_rows(service: &SlotService) -> bool {
    use UnavailableCause::{ClusterDown, Loading, Stopped, Suspended, Unclaimed, Unreachable};
    matches!(
        service.access.cause(),
        Some(ClusterDown(_) | Suspended | Loading | Stopped | Unclaimed | Unreachable)
    )
}
