//! Records the events of a run that triggers are evaluated on.

use crate::trigger::Triggers;
use crate::trigger::history::ClusterHistory;
use sim_core::{Ids, Time};
use sim_engine::{NodeNo, Observer, RecordLog, RecordPayload, Subscription, View, WorldRecord};

/// The faults, process events and notices of a run, in order.
///
/// Recording only copies them, because most test cases pass and their log is never read.
#[derive(Debug, Clone, Default)]
pub(crate) struct EventLog {
    records: RecordLog,
}

impl EventLog {
    /// Appends a record. Records of other categories than [`View::FULL_SUBSCRIPTION`] are ignored.
    fn push(&mut self, at: Time, what: &RecordPayload<'_>) {
        self.records.push(at, what);
    }

    /// Visits all records in order.
    pub(crate) fn replay(&self, visit: &mut dyn FnMut(Time, &RecordPayload<'_>)) {
        self.records.replay(None, visit);
    }

    /// Returns the triggers that occurred in a cluster of `size` nodes, up to and including
    /// `until`. A trigger that is local to a shard counts only if one of `nodes` has belonged to
    /// that shard, or if `nodes` is empty.
    #[must_use]
    pub(crate) fn triggers(&self, size: usize, until: Option<Time>, nodes: &[NodeNo]) -> Triggers {
        let mut history = ClusterHistory::new(size);
        self.records.replay(until, &mut |at, what| {
            // A deadline is judged before a fault or repair at the same instant takes effect.
            if Some(at) != until || !matches!(what, RecordPayload::Fault(_)) {
                history.replay(at, what);
            }
        });
        history.finish(until, nodes)
    }
}

impl Observer for EventLog {
    fn subscription(&self) -> Subscription {
        View::FULL_SUBSCRIPTION
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        self.push(record.at, &record.payload);
    }
}
