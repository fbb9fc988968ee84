//! Runs a scenario and records the events, timeline and logs that a page needs.

use std::convert::Infallible;
use std::ops::ControlFlow;

use crate::page::clients::ClientActivity;
use crate::page::{CliRun, PageData, PageLogEntry, PageRun, ScriptRow};
use sim_analysis::trace::{RecordingOptions, Timeline, Trace};
use sim_core::Time;
use sim_engine::NodeNo;
use sim_runner::{
    CliProgress, CliStart, Job, LiveLogs, Options, Record, RecordEvent, Sink, SinkHooks,
    StepProgress,
};
use sim_scenario::plan::{Plan, PlannedStep};

/// The creation of a larger cluster has too many events to watch.
const STARTUP_NODES_MAX: usize = 20;

/// A completed run, ready to be rendered.
#[derive(Debug)]
pub(crate) struct RecordedRun<'a> {
    pub(crate) trace: Trace<'a>,
    timeline: Timeline,
    logs: Vec<PageLogEntry>,
    clients: ClientActivity,
}

/// A sink that collects log lines and client activity. It forwards all records but the log lines.
struct LogCollector<'s> {
    entries: Vec<PageLogEntry>,
    clients: ClientActivity,
    sink: &'s mut dyn Sink,
}

impl Sink for LogCollector<'_> {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if let RecordEvent::Log { line, .. } = &record.what {
            self.entries.push(PageLogEntry { at: record.at, line: line.clone() });
            return ControlFlow::Continue(());
        }
        self.clients.record(record);
        self.sink.record(record)
    }

    fn progress(&mut self, now: Time) {
        self.sink.progress(now);
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self
    }
}

impl SinkHooks for LogCollector<'_> {
    fn step_progress(&mut self, at: Time, step: &PlannedStep, progress: StepProgress) {
        self.clients.step_progress(at, step, progress);
        self.sink.hooks().step_progress(at, step, progress);
    }

    fn cli_started(&mut self, start: &CliStart) {
        self.clients.cli_started(start);
        self.sink.hooks().cli_started(start);
    }

    fn cli_progress(&mut self, at: Time, job: Job, progress: CliProgress<'_>) {
        self.clients.terminals.cli_progress(at.0, job, progress);
    }
}

impl<'a> RecordedRun<'a> {
    /// Runs a plan. `sink` receives every record except log lines.
    pub(crate) fn of(plan: &'a Plan, sink: &mut dyn Sink) -> RecordedRun<'a> {
        let recording = RecordingOptions {
            records_deliveries: true,
            samples_keys: true,
            ..RecordingOptions::default()
        };
        let model = |options: &Options, sink: &mut dyn Sink| {
            Ok::<_, Infallible>(Trace::with_options(plan, options, &recording, sink))
        };
        let Ok(run) = RecordedRun::record(sink, model);
        run
    }

    /// Like [`RecordedRun::of`], but calls `run` to execute the plan.
    pub(crate) fn record<E>(
        sink: &mut dyn Sink,
        run: impl FnOnce(&Options, &mut dyn Sink) -> Result<Trace<'a>, E>,
    ) -> Result<RecordedRun<'a>, E> {
        let options = Options { live_logs: LiveLogs::All, ..Options::default() };
        let mut logs =
            LogCollector { entries: Vec::new(), clients: ClientActivity::default(), sink };
        let trace = run(&options, &mut logs)?;
        let timeline = Timeline::of(&trace);
        Ok(RecordedRun { trace, timeline, logs: logs.entries, clients: logs.clients })
    }

    /// Begins at the first start if the script builds its cluster, because the playground's user can act
    /// from then on. A timeline and a recorded page begin once the cluster has formed.
    pub(crate) fn including_startup(mut self) -> RecordedRun<'a> {
        let plan = self.trace.plan;
        if plan.initial_cluster.is_none() && plan.roster.members().count() <= STARTUP_NODES_MAX {
            self.timeline = Timeline::with_startup(&self.trace);
        }
        self
    }

    /// Returns the inputs for rendering this run under `name`. If `node_filter` is not empty, the page is
    /// limited to the shards of those nodes.
    #[must_use]
    pub(crate) fn page_run(&'a self, name: &'a str, node_filter: &'a [NodeNo]) -> PageRun<'a> {
        PageRun {
            name,
            trace: &self.trace,
            timeline: &self.timeline,
            logs: &self.logs,
            node_filter,
        }
    }

    /// Returns the page's data for [`RecordedRun::page_run`], including the activity of the clients.
    pub(crate) fn data(&'a self, name: &'a str, only: &'a [NodeNo]) -> PageData<'a> {
        PageData::of(&self.page_run(name, only), &self.clients)
    }

    pub(crate) fn script(&self) -> Vec<ScriptRow> {
        self.clients.script.rows(self.trace.plan, self.commands())
    }

    pub(crate) fn commands(&self) -> &[CliRun] {
        &self.clients.terminals.commands
    }
}
