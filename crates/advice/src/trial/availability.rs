//! Reads the outages of each shard from the record of service.

use crate::trial::{OutageDetails, ShardOutage, ShardOutcome};
use sim_core::{SlotSet, Span, Time};
use sim_engine::{
    Downtime, InitialMaster, LONG_STALL, OutagePeriod, ServiceHistory, ServiceRecord,
};

/// The outages of a run from its fault on.
pub(super) struct TrialDowntime<'a> {
    record: &'a ServiceRecord,
    fault: Time,
    clients: Downtime,
    sides: Vec<Downtime>,
}

impl<'a> TrialDowntime<'a> {
    pub(super) fn new(record: &'a ServiceRecord, fault: Time) -> TrialDowntime<'a> {
        let clients = since_fault(&record.clients, fault);
        let sides = record.sides.iter().map(|side| since_fault(&side.history, fault)).collect();
        TrialDowntime { record, fault, clients, sides }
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
        let downtime = outages_affecting(&self.clients, &master.slots);
        let served_nowhere = downtime.filter(|period| period.service.served_by.is_none());
        let mut details = OutageDetails {
            cause: downtime.by_cause().first().map(|cause| cause.service.access),
            for_switching_client: self.longest(&served_nowhere),
            doomed_write_time: self.doomed_time(&master.slots),
            ..OutageDetails::default()
        };

        // Each side of a partition has its own outages.
        for (side, side_downtime) in self.record.sides.iter().zip(&self.sides) {
            let longest = Some(self.longest(&outages_affecting(side_downtime, &master.slots)));
            if side.nodes.contains(&master.node) {
                details.on_master_side = details.on_master_side.max(longest);
            } else {
                details.on_other_side = details.on_other_side.max(longest);
            }
        }

        ShardOutcome {
            outages: self.outages(&downtime),
            switching_client_outages: self.outages(&served_nowhere),
            served: !downtime.is_ongoing(),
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

    fn outages(&self, downtime: &Downtime) -> Vec<ShardOutage> {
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
        outages
    }

    fn longest(&self, downtime: &Downtime) -> Span {
        self.outages(downtime).into_iter().map(ShardOutage::length).max().unwrap_or_default()
    }
}

/// Returns the outages that affect any of `slots`.
fn outages_affecting(downtime: &Downtime, slots: &SlotSet) -> Downtime {
    downtime.filter(|period| slots.overlaps_range(period.first, period.last))
}

/// Returns the outages that end after the fault. A migration that was broken before the fault is left
/// out, because one such slot would hide the effect of the fault on its whole shard.
pub(super) fn since_fault(history: &ServiceHistory, fault: Time) -> Downtime {
    let downtime = history.downtime().filter(|period| period.to > fault || period.is_ongoing);
    let is_migrating = |period: &OutagePeriod| period.service.ask_source.is_some();
    let broken: SlotSet =
        downtime.filter(|period| is_migrating(period) && period.from < fault).slots();
    downtime.filter(|period| !(is_migrating(period) && broken.contains(period.first)))
}
