//! Collects the warnings that only running a scenario can reveal.

use std::ops::ControlFlow;

use crate::runner::record::{CliStart, Record, Sink, StepProgress};
use sim_engine::network::NodeNo;
use sim_engine::workload::Workload;
use sim_engine::world::World;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::PlannedStep;
use sim_store::id::NodeId;
use sim_store::time::Time;

/// Calls `run` with a sink that behaves like `sink`. Returns the result and the run's warnings.
pub fn collect<T>(
    sink: &mut dyn Sink,
    run: impl FnOnce(&mut dyn Sink) -> T,
) -> (T, Vec<Diagnostic>) {
    let mut collector = Collector { sink, warnings: Vec::new() };
    let result = run(&mut collector);
    (result, collector.warnings)
}

struct Collector<'a> {
    sink: &'a mut dyn Sink,
    warnings: Vec<Diagnostic>,
}

#[warn(clippy::missing_trait_methods, reason = "every method must be forwarded")]
impl Sink for Collector<'_> {
    fn warnings(&mut self) -> Option<&mut Vec<Diagnostic>> {
        Some(&mut self.warnings)
    }

    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        self.sink.record(record)
    }

    fn reads(&self) -> bool {
        self.sink.reads()
    }

    fn progress(&mut self, now: Time) {
        self.sink.progress(now);
    }

    fn is_cancelled(&self) -> bool {
        self.sink.is_cancelled()
    }

    fn looks_at_links(&self) -> bool {
        self.sink.looks_at_links()
    }

    fn looks_on(&self) -> bool {
        self.sink.looks_on()
    }

    fn look(&mut self, world: &World, output: &str) {
        self.sink.look(world, output);
    }

    fn look_at_unfinished(&mut self, workload: &Workload, world: &World) {
        self.sink.look_at_unfinished(workload, world);
    }

    fn step_progress(&mut self, at: Time, step: &PlannedStep, progress: StepProgress) {
        self.sink.step_progress(at, step, progress);
    }

    fn cli_started(&mut self, start: &CliStart) {
        self.sink.cli_started(start);
    }

    fn identify_nodes(&mut self, id_of: &dyn Fn(NodeNo) -> Option<NodeId>) {
        self.sink.identify_nodes(id_of);
    }

    fn pipe_input(&self, output: &[u8]) -> Option<Vec<u8>> {
        self.sink.pipe_input(output)
    }
}
