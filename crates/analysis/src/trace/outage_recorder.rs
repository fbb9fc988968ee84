//! Records as much of a trace as its outages and their reasons need, for a run with other observers.

use crate::trace::Trace;
use crate::trace::recorder::Recorder;
use sim_core::{Ids, Time};
use sim_engine::{
    Observer, RecordPayload, ServiceLog, Stats, Subscription, View, World, WorldRecord,
};
use sim_node::Notice;
use sim_runner::{Ending, Summary};
use sim_scenario::plan::Plan;

/// An observer of the faults and the nodes' decisions.
#[derive(Debug, Clone)]
pub struct OutageRecorder(Recorder);

impl OutageRecorder {
    #[must_use]
    pub fn new(plan: &Plan) -> OutageRecorder {
        let records_rejections = false;
        let mut recorder = Recorder::new(plan, records_rejections);
        recorder.writes = None;
        OutageRecorder(recorder)
    }

    pub(crate) fn scan_addresses(&mut self, world: &World) {
        self.0.scan_addresses(world);
    }

    pub(crate) fn service(&self) -> &ServiceLog {
        &self.0.service
    }

    /// Returns the trace of the run up to `now`. It has no commands, data or workloads.
    #[must_use]
    pub fn into_trace(self, plan: &Plan, now: Time) -> Trace<'_> {
        let summary = Summary {
            ending: Ending::Stopped,
            failure: None,
            stats: Stats::default(),
            fingerprint: 0,
        };
        Trace::from_recorder(plan, self.0, summary, Time::ZERO, now)
    }
}

impl Observer for OutageRecorder {
    fn subscription(&self) -> Subscription {
        View::FULL_SUBSCRIPTION
    }

    fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids) {
        // Most records of a large cluster are failure reports, and no phase depends on one.
        let is_report = matches!(
            record.payload,
            RecordPayload::Notice {
                notice: Notice::ReportAdded { .. } | Notice::ReportRemoved { .. },
                ..
            }
        );
        if !is_report && self.subscription().covers(&record.payload) {
            self.0.record(record, ids);
        }
    }
}
