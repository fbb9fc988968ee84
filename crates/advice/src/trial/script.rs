//! The steps that divide a trial's script into phases.

use std::cell::Cell;
use std::ops::ControlFlow;

use crate::trial::resyncs::data_allowance;
use sim_core::{Span, Time};
use sim_runner::{Record, RecordEvent, Sink};
use sim_scenario::plan::ScriptBuilder;
use sim_scenario::step::Step;
use sim_scenario::units::SpanRange;

/// The warm-up time before the fault. It is randomised so that the fault can occur at any point in
/// the nodes' cron cycles.
const WARM_UP: SpanRange = SpanRange { low: Span::secs(5), high: Span::secs(7) };

const BEGIN: &str = "trial: keys are written";
const FAULT: &str = "trial: the fault";
const REMEDY: &str = "trial: the remedy";
const FINISH: &str = "trial: the cluster settles";

/// Starts a trial. Keys are written to every shard, and replicate during a warm-up of 5 to 7 s.
pub(crate) fn begin(script: &mut ScriptBuilder) {
    script.push(Step::Note(BEGIN.to_owned()));
    script.push(Step::Wait(WARM_UP));
}

/// Marks the start of the fault. Outages are timed from here, and the keys that exist here are the
/// ones that are looked for at the end.
pub(crate) fn mark_fault(script: &mut ScriptBuilder) {
    script.push(Step::Note(FAULT.to_owned()));
}

/// Marks the start of the remedy.
pub(crate) fn mark_remedy(script: &mut ScriptBuilder) {
    script.push(Step::Note(REMEDY.to_owned()));
}

/// Ends a trial as soon as the cluster has settled, or `horizon` after the last save, load or
/// resync at the latest.
pub(crate) fn finish(script: &mut ScriptBuilder, horizon: Span) {
    script.push(Step::Note(FINISH.to_owned()));
    let allowance = data_allowance(&script.plan);
    script.push(Step::wait(horizon + allowance));
}

/// The times at which the script has reached each phase.
#[derive(Debug, Default)]
pub(super) struct PhaseTimes {
    pub(super) begin: Cell<Option<Time>>,
    pub(super) fault: Cell<Option<Time>>,
    pub(super) remedy: Cell<Option<Time>>,
    pub(super) finish: Cell<Option<Time>>,
    pub(super) pods: std::cell::RefCell<Vec<sim_runner::PodEvent>>,
}

impl Sink for &PhaseTimes {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if let RecordEvent::Pod(event) = &record.what {
            self.pods.borrow_mut().push(event.clone());
        }
        if let RecordEvent::Note(text) = &record.what {
            match text.as_str() {
                BEGIN => self.begin.set(Some(record.at)),
                FAULT => self.fault.set(Some(record.at)),
                REMEDY => self.remedy.set(Some(record.at)),
                FINISH => self.finish.set(Some(record.at)),
                _ => {}
            }
        }
        ControlFlow::Continue(())
    }

    fn reads(&self) -> bool {
        false
    }
}
