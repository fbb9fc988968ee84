//! Finds what an outage is waiting for at each moment, from the events up to that moment.
//!
//! The [phases](super::phases) of a finished outage follow the slots that recover last, and know
//! whether a wait will succeed. These follow the slots that have been in their state for longest.

use std::collections::{BTreeMap, BTreeSet};

use crate::trace::shard::{TraceCursor, UnservedSlots};
use crate::trace::{OutagePhase, ServiceSnapshot, Trace};
use sim_core::{Span, Time};
use sim_engine::{LONG_STALL, ServiceCursor, SlotService};

impl OutagePhase {
    /// Returns the phases from `start` on, none of which depends on a later event. An outage has none
    /// for as long as it could be a stall that even a healthy cluster has.
    #[must_use]
    pub fn without_hindsight(trace: &Trace<'_>, start: Time) -> Vec<OutagePhase> {
        if trace.is_real() {
            return Vec::new();
        }

        let mut snapshot = ServiceSnapshot::without_hindsight(trace);
        let mut times = BTreeSet::from_iter(snapshot.slot_change_times());
        times.insert(trace.ended_at + Span(1));

        let mut cursor = None;
        let mut unserved = BTreeMap::new();
        let mut outage_start = None;
        let mut phases: Vec<OutagePhase> = Vec::new();
        for (&from, &to) in times.iter().zip(times.iter().skip(1)) {
            snapshot.seek(from);
            unserved = unserved_slots(snapshot.majority_or_clients(), from, &unserved);
            let Some(&slots) = unserved.values().min_by_key(|slots| slots.from) else {
                outage_start = None;
                continue;
            };

            let mut now = from.max(start).max(*outage_start.get_or_insert(from) + LONG_STALL);
            while now < to {
                let cursor = cursor.get_or_insert_with(|| TraceCursor::without_hindsight(trace));
                cursor.seek(now);
                let finding = cursor.find_phase(slots, to);
                let next_change = cursor.next_change(slots.service.node, finding.master, to);
                let end = next_change.min(finding.until);
                assert!(end > now, "a phase must take time");

                match phases.last_mut() {
                    Some(last) if last.to == now && last.kind == finding.kind => last.to = end,
                    _ => phases.push(OutagePhase { from: now, to: end, kind: finding.kind }),
                }
                now = end;
            }
        }
        phases
    }
}

/// Groups the unserved slots by their state. A state that is not among those `before` begins `now`.
fn unserved_slots(
    service: &ServiceCursor<'_>,
    now: Time,
    before: &BTreeMap<SlotService, UnservedSlots>,
) -> BTreeMap<SlotService, UnservedSlots> {
    let mut groups = BTreeMap::new();
    for run in service.slots().runs().iter().filter(|run| !run.owner.is_served()) {
        let from = before.get(&run.owner).map_or(now, |slots| slots.from);
        let slots = UnservedSlots { first: run.first, from, service: run.owner };
        groups.entry(run.owner).or_insert(slots);
    }
    groups
}
