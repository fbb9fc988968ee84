//! Measures slot downtime and counts failovers.

use sim_engine::world::served::{may_change, served_by};
use sim_engine::world::{Observer, Record, RecordPayload, View, Wants};
use sim_node::effect::Notice;
use sim_store::id::Ids;
use sim_store::slot::SLOTS;
use sim_store::time::{Span, Time};

/// Tracks slot availability, starting from the first moment at which all slots are served.
#[derive(Debug, Default)]
pub(super) struct ServedTime {
    /// Whether to track slot availability in addition to counting failovers.
    tracks_slots: bool,
    view: View,
    failovers: u64,
    begun: Option<Time>,
    /// When the totals were last updated.
    since: Time,
    /// The number of slots that are currently not served.
    out: u16,
    /// The downtime in microseconds, summed over all slots.
    missing: u128,
    /// The total time during which all slots were served.
    whole: Span,
}

impl ServedTime {
    pub(super) fn new(tracks_slots: bool) -> ServedTime {
        ServedTime { tracks_slots, ..ServedTime::default() }
    }

    /// Updates the totals up to `now`. This must be called one last time at the end of the run.
    pub(super) fn count_until(&mut self, now: Time) {
        let passed = now.since(self.since);
        self.since = now;
        if self.begun.is_some() {
            self.missing += u128::from(self.out) * u128::from(passed.as_micros());
            if self.out == 0 {
                self.whole = self.whole + passed;
            }
        }
    }

    pub(super) fn failovers(&self) -> u64 {
        self.failovers
    }

    /// Returns the total slot downtime, rounded to whole seconds, or `None` if the cluster never
    /// served all slots.
    pub(super) fn slot_seconds(&self) -> Option<u64> {
        self.begun?;
        u64::try_from((self.missing + 500_000) / 1_000_000).ok()
    }

    /// Returns the fraction of time during which all slots were served, in parts per million.
    pub(super) fn up(&self) -> Option<u64> {
        let all = u128::from(self.since.since(self.begun?).as_micros());
        let whole = u128::from(self.whole.as_micros());
        u64::try_from((whole * 1_000_000).checked_div(all)?).ok()
    }
}

impl Observer for ServedTime {
    fn wants(&self) -> Wants {
        if self.tracks_slots { View::FULL } else { View::BRIEF }
    }

    fn record(&mut self, record: &Record<'_>, _: &Ids) {
        if let RecordPayload::Notice { notice: Notice::Promoted { .. }, .. } = record.what {
            self.failovers += 1;
        }
        if !self.tracks_slots {
            return;
        }
        self.view.absorb(&record.what);
        if may_change(&record.what) {
            self.count_until(record.at);
            self.out = SLOTS - served_by(&self.view).len();
            if self.out == 0 {
                self.begun.get_or_insert(record.at);
            }
        }
    }
}
