//! Measures slot downtime and counts failovers.

use sim_core::{Ids, Time};
use sim_engine::{
    Observer, RecordPayload, ServiceHistory, ServiceLog, Subscription, View, WorldRecord,
};
use sim_node::Notice;

#[derive(Debug)]
pub(super) struct AvailabilityTracker {
    /// `None` if only failovers are counted.
    log: Option<ServiceLog>,
    failovers: u64,
}

impl AvailabilityTracker {
    pub(super) fn new(tracks_slots: bool) -> AvailabilityTracker {
        AvailabilityTracker { log: tracks_slots.then(ServiceLog::default), failovers: 0 }
    }

    pub(super) fn failovers(&self) -> u64 {
        self.failovers
    }

    /// Returns the service until `end`, or `None` if no slot was ever assigned or outages may be
    /// missing.
    fn history(&self, end: Time) -> Option<ServiceHistory> {
        Some(self.log.as_ref()?.clients(end))
            .filter(|history| !history.is_empty() && !history.is_partial())
    }

    /// Returns the total slot downtime, rounded to whole seconds.
    pub(super) fn slot_seconds(&self, end: Time) -> Option<u64> {
        let micros = self.history(end)?.downtime().slot_micros();
        u64::try_from((micros + 500_000) / 1_000_000).ok()
    }

    /// Returns the fraction of time during which all slots were served, in parts per million.
    pub(super) fn availability_ppm(&self, end: Time) -> Option<u64> {
        let history = self.history(end)?;
        let all = u128::from(end.since(history.start()).as_micros());
        let served = all - u128::from(history.downtime().total().as_micros());
        u64::try_from((served * 1_000_000).checked_div(all)?).ok()
    }
}

impl Observer for AvailabilityTracker {
    fn subscription(&self) -> Subscription {
        self.log.as_ref().map_or(View::BRIEF_SUBSCRIPTION, Observer::subscription)
    }

    fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids) {
        if let RecordPayload::Notice { notice: Notice::Promoted { .. }, .. } = record.payload {
            self.failovers += 1;
        }
        if let Some(log) = &mut self.log {
            log.record(record, ids);
        }
    }
}
