//! Gives a run that has its own observers the record of service that its trace would have.

use crate::trace::Trace;
use crate::trace::recorder::Recorder;
use sim_core::Ids;
use sim_engine::{Observer, ServiceRecord, Subscription, WorldRecord};
use sim_runner::Finished;
use sim_scenario::plan::Plan;

/// An observer for the [`ServiceRecord`]. Unlike that of the invariant checker, its majority side
/// leaves a running master that the majority has given up.
#[derive(Debug)]
pub struct ServiceRecorder(Recorder);

impl ServiceRecorder {
    #[must_use]
    pub fn new(plan: &Plan) -> ServiceRecorder {
        let records_rejections = false;
        let mut recorder = Recorder::new(plan, records_rejections);
        recorder.writes = None;
        ServiceRecorder(recorder)
    }

    #[must_use]
    pub fn finish(self, plan: &Plan, run: &Finished) -> ServiceRecord {
        Trace::from_recorder(plan, self.0, run.summary.clone(), run.began, run.world.now()).service
    }
}

impl Observer for ServiceRecorder {
    fn subscription(&self) -> Subscription {
        self.0.subscription()
    }

    fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids) {
        if self.subscription().covers(&record.payload) {
            self.0.record(record, ids);
        }
    }
}
