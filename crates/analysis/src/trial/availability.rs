//! Reads the outages of each shard from the record of service.

use crate::trial::recovery::since_fault;
use crate::trial::{Availability, OutageDetails, ShardOutage, ShardOutcome};
use sim_core::{SlotSet, Span, Time};
use sim_engine::{Downtime, InitialMaster, LONG_STALL, ServiceRecord};

/// The outages of a run from its fault on.
pub(super) struct TrialDowntime<'a> {
    record: &'a ServiceRecord,
    fault: Time,
    majority: Downtime,
    staying: Downtime,
    sides: Vec<Downtime>,
}

impl<'a> TrialDowntime<'a> {
    pub(super) fn new(record: &'a ServiceRecord, fault: Time) -> TrialDowntime<'a> {
        let majority = since_fault(record.majority_history(), fault);
        let staying = since_fault(&record.clients, fault);
        let sides = record.sides.iter().map(|side| since_fault(&side.history, fault)).collect();
        TrialDowntime { record, fault, majority, staying, sides }
    }

    /// Returns true if all slots of `masters` were served just before the fault.
    pub(super) fn started_healthy(&self, masters: &[InitialMaster]) -> bool {
        let mut cursor = self.record.clients.cursor();
        let before = cursor.seek(Time(self.fault.0.saturating_sub(1)));
        let down = before.slots_where(|slot| !slot.is_served() && slot.ask_source.is_none());
        masters.iter().all(|master| master.slots.intersection(&down).is_empty())
    }

    /// Returns the availability of a master's slots. The other fields have their defaults.
    pub(super) fn of_shard(&self, master: &InitialMaster) -> ShardOutcome {
        let staying = outages_affecting(&self.staying, &master.slots);
        let mut details = OutageDetails {
            cause: staying.by_cause().first().map(|cause| cause.service.access),
            doomed_write_time: self.doomed_time(&master.slots),
            ..OutageDetails::default()
        };

        // Each side of a partition has its own outages.
        for (side, side_downtime) in self.record.sides.iter().zip(&self.sides) {
            let longest =
                Some(self.availability(&outages_affecting(side_downtime, &master.slots)).longest());
            if side.nodes.contains(&master.node) {
                details.on_master_side = details.on_master_side.max(longest);
            } else {
                details.on_other_side = details.on_other_side.max(longest);
            }
        }

        ShardOutcome {
            majority: self.availability(&outages_affecting(&self.majority, &master.slots)),
            switching: self.availability(&staying.filter(|it| it.service.served_by.is_none())),
            staying: self.availability(&staying),
            details,
            ..ShardOutcome::default()
        }
    }

    /// Returns how long doomed writes to `slots` were accepted after the fault.
    fn doomed_time(&self, slots: &SlotSet) -> Span {
        let doomed = self.record.stale_periods.iter().filter(|period| {
            period.from >= self.fault && !period.slots.intersection(slots).is_empty()
        });
        Span(doomed.map(|period| period.length().0).sum())
    }

    fn availability(&self, downtime: &Downtime) -> Availability {
        let mut outages: Vec<ShardOutage> = Vec::new();
        for (from, to) in downtime.intervals() {
            let outage = ShardOutage {
                from: from.max(self.fault).since(self.fault),
                to: to.since(self.fault),
            };
            // A short interruption, such as the pause of a manual failover, only delays a request.
            if outage.length() < LONG_STALL && to < self.record.clients.end() {
                continue;
            }
            match outages.last_mut() {
                // A resumed master serves for a moment before it reads that it has failed.
                Some(last) if outage.from < last.to + LONG_STALL => last.to = outage.to,
                _ => outages.push(outage),
            }
        }
        Availability { outages, is_served: !downtime.is_ongoing() }
    }
}

/// Returns the outages that affect any of `slots`.
fn outages_affecting(downtime: &Downtime, slots: &SlotSet) -> Downtime {
    downtime.filter(|period| slots.overlaps_range(period.first, period.last))
}
