//! Executes a scenario several times on one backend, and collects the evidence of each run.

use std::cell::RefCell;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use crate::comparison::VerifyError;
use crate::comparison::observations::{FinalState, OutputCollector, RunObservations, log_message};
use crate::process::RealServerError;
use crate::process::program::ServerProgram;
use crate::virtual_time::view::RealView;
use crate::virtual_time::{self, ServerTraceEvent, Servers};
use crate::wall_clock::backend::RealRun;
use crate::wall_clock::cluster::{self, RealCluster};
use sim_analysis::sweep::{Measure, RunMeasurements, WorkloadSummaries, run_in_parallel};
use sim_core::{RngPurpose, Seed, Span, Time};
use sim_engine::{DurationModel, Invariant, NodeNo, Stats};
use sim_runner::{Ending, LiveLogs, Options, Summary, WorldView};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;

/// A way to execute a scenario.
#[derive(Debug, Clone, Copy)]
pub enum RunBackend<'a> {
    Model,
    /// Real servers on virtual time, with the simulated network and the simulated redis-cli.
    VirtualTime(&'a Servers),
    /// Real servers on loopback ports, with the real redis-cli at `client`.
    WallClock {
        program: &'a ServerProgram,
        client: &'a Path,
    },
}

/// A [`RunBackend`] without its programs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackendKind {
    Model,
    VirtualTime,
    WallClock,
}

impl RunBackend<'_> {
    #[must_use]
    pub fn kind(&self) -> BackendKind {
        match self {
            RunBackend::Model => BackendKind::Model,
            RunBackend::VirtualTime(_) => BackendKind::VirtualTime,
            RunBackend::WallClock { .. } => BackendKind::WallClock,
        }
    }
}

/// Runs with consecutive seeds on one backend.
#[derive(Debug, Clone, Copy)]
pub struct Sample<'a> {
    pub backend: RunBackend<'a>,
    pub first_seed: Seed,
    pub runs: usize,
    /// The maximum number of concurrent runs.
    pub threads: NonZeroUsize,
    /// A directory in which to keep the servers' files, with one subdirectory per run.
    pub output_dir: Option<&'a Path>,
}

/// Returns the directory under `keep` for the real run with this index.
#[must_use]
pub fn run_directory(keep: &Path, index: usize) -> PathBuf {
    keep.join(format!("run-{}", index + 1))
}

/// The scenario and the observations that all runs of an experiment share.
pub(super) struct RunSpec<'a> {
    pub(super) plan: &'a Plan,
    pub(super) measures: &'a [Measure],
    /// An invariant to check in the model.
    pub(super) invariant: Option<Invariant>,
    /// The backend of the real runs. The reference runs adopt its conditions.
    pub(super) real_backend: BackendKind,
}

/// The result of one run.
pub(super) struct SampledRun {
    pub(super) observations: RunObservations,
    /// The duration of the script, on the backend's own clock.
    pub(super) duration: Duration,
    /// True if the run violates the protocol's invariant.
    pub(super) is_violation: bool,
}

impl<'a> Sample<'a> {
    /// Returns a sample that uses all cores and keeps no files.
    #[must_use]
    pub fn new(backend: RunBackend<'a>, first_seed: Seed, runs: usize) -> Sample<'a> {
        let threads = NonZeroUsize::new(rayon::current_num_threads()).unwrap_or(NonZeroUsize::MIN);
        Sample { backend, first_seed, runs, threads, output_dir: None }
    }

    pub(super) fn seed(&self, index: usize) -> Seed {
        Seed(self.first_seed.0.wrapping_add(index as u64))
    }

    /// Executes the runs, and returns them in the order of their seeds. `on_real_run_done` is
    /// called after each run on real servers.
    pub(super) fn execute(
        &self,
        spec: &RunSpec<'_>,
        on_real_run_done: &(dyn Fn() + Sync),
    ) -> Result<Vec<SampledRun>, VerifyError> {
        run_in_parallel(self.runs, self.threads, &|index| {
            let seed = self.seed(index);
            let keep = self.output_dir.map(|keep| run_directory(keep, index));

            let observed = match self.backend {
                RunBackend::Model => return Ok(Some(spec.run_on_model(seed))),
                RunBackend::VirtualTime(servers) => {
                    spec.run_on_virtual_time(servers, seed, keep.as_deref())?
                }
                RunBackend::WallClock { program, client } => {
                    let cluster = RealCluster::new(spec.plan, program, client, keep.as_deref())?;
                    spec.run_on_wall_clock(cluster, seed)?
                }
            };
            on_real_run_done();
            Ok(Some(observed))
        })
    }
}

impl RunSpec<'_> {
    /// Returns the plan for a deterministic run.
    fn plan_for(&self, seed: Seed) -> Plan {
        let mut plan = self.plan.clone();
        let header = &mut plan.header;
        if self.real_backend == BackendKind::WallClock {
            // Gossip timestamps have a resolution of one second, and a run on the wall clock starts
            // at an arbitrary point within a second.
            let offset =
                seed.stream(RngPurpose::Script, u64::MAX, 0).span(Span::ZERO, Span::secs(1));
            header.start = header.start + offset;
        } else {
            // Real servers do these things in no virtual time, whatever the plan says. If the model
            // took longer, it would detect crashes later, and races would have other winners.
            header.crash_report = Span::ZERO;
            header.disks.write_latency = DurationModel::Fixed(Span::ZERO);
            header.disks.sync_latency = DurationModel::Fixed(Span::ZERO);
        }
        plan
    }

    fn run_on_model(&self, seed: Seed) -> SampledRun {
        let plan = self.plan_for(seed);
        let measurements = Rc::new(RefCell::new(RunMeasurements::new(self.measures)));
        let options = Options { judged: self.invariant.is_some(), ..with_logs(seed) };
        let mut collector = OutputCollector::default();
        let observer = Box::new(Rc::clone(&measurements));
        let finished = sim_runner::run_watched(&plan, &options, &mut collector, Some(observer));

        let mut violations = finished.report.iter().flat_map(|report| report.violations());
        let is_violation = violations.any(|violation| Some(violation.invariant) == self.invariant);

        let end = FinalState::capture(&plan, &WorldView(&finished.world));
        let script = ScriptRunResult::from_summary(&finished.summary, finished.began);
        let observed = self.to_sampled_run(script, collector, &mut measurements.borrow_mut(), &end);
        SampledRun { is_violation, ..observed }
    }

    /// Runs one seed on real servers in virtual time, and copies their files to `keep` if given.
    fn run_on_virtual_time(
        &self,
        servers: &Servers,
        seed: Seed,
        keep: Option<&Path>,
    ) -> Result<SampledRun, VerifyError> {
        let plan = self.plan_for(seed);
        let mut collector = OutputCollector::default();
        let run = virtual_time::run(&plan, servers, &with_logs(seed), &mut collector)
            .map_err(|error| VerifyError::VirtualTime { seed, error })?;

        let final_state = FinalState::capture(&plan, &run.view());
        let mut measurements = RunMeasurements::new(self.measures);
        run.trace.replay(&plan, &mut measurements);

        if let Some(keep) = keep {
            for node in plan.roster.all() {
                let directory = keep.join(plan.name(node));
                run.copy_files(node, &directory).map_err(RealServerError::system_call(format!(
                    "write {}",
                    directory.display()
                )))?;
            }
        }

        // Compare how the script itself ended, even if a server crashed, because a script also
        // continues after a simulated node crashes. The report still shows the crash as the
        // failure.
        let outcome = run.script_outcome;
        let script = ScriptRunResult {
            outcome,
            ..ScriptRunResult::from_summary(&run.summary, run.started_at)
        };
        Ok(self.to_sampled_run(script, collector, &mut measurements, &final_state))
    }

    /// Starts the servers of `cluster`, and runs the script on them in wall-clock time.
    fn run_on_wall_clock(
        &self,
        mut cluster: RealCluster<'_>,
        seed: Seed,
    ) -> Result<SampledRun, RealServerError> {
        cluster.start_and_settle()?;
        let nodes: Vec<NodeNo> = self.plan.roster.all().collect();
        let startup_lines: Vec<usize> = nodes.iter().map(|&node| cluster.log(node).len()).collect();

        let mut collector = OutputCollector::default();
        let mut run = RealRun::new(cluster, seed, &mut collector);
        let started = cluster::wall_time();
        let (outcome, failure) = run.run()?;
        let duration = run.started.elapsed();
        let RealRun { cluster, poller, .. } = run;

        // Capture the final state first, because the servers are still running.
        let final_state = FinalState::capture(self.plan, &RealView::new(&cluster));
        let ended = cluster::wall_time();

        // Only the lines that were logged during the script are compared.
        for &node in &nodes {
            for line in cluster.log(node).split_off(startup_lines[node.index()]) {
                let Some((timestamp, text)) = log_message(&line) else { continue };
                if timestamp <= ended {
                    let script_time = Time(timestamp.0.saturating_sub(started.0));
                    collector.add_log(node, script_time, &text);
                    poller.add_at(script_time, ServerTraceEvent::Log(node, line));
                }
            }
        }

        // Stop the servers, and take the measures from the trace.
        drop(cluster);
        let trace = poller.finish();
        let mut measurements = RunMeasurements::new(self.measures);
        trace.replay(self.plan, &mut measurements);

        let script =
            ScriptRunResult { outcome, failure: failure.as_ref(), started_at: None, duration };
        Ok(self.to_sampled_run(script, collector, &mut measurements, &final_state))
    }

    /// Assembles the evidence of a finished run.
    fn to_sampled_run(
        &self,
        script: ScriptRunResult<'_>,
        mut collector: OutputCollector,
        measurements: &mut RunMeasurements,
        final_state: &FinalState,
    ) -> SampledRun {
        if let Some(began) = script.started_at {
            collector.discard_logs_until(began);
        }

        let observations = RunObservations {
            outcome: script.outcome,
            failure: script.failure.map(|diagnostic| describe_failure(self.plan, diagnostic)),
            // All measures are durations, so the counters are not needed.
            times: measurements.read(
                self.measures,
                &WorkloadSummaries::default(),
                &Stats::default(),
            ),
            outages: std::mem::take(&mut collector.outages),
            lines: collector.into_lines(final_state),
        };
        SampledRun { observations, duration: script.duration, is_violation: false }
    }
}

struct ScriptRunResult<'a> {
    outcome: Ending,
    failure: Option<&'a Diagnostic>,
    /// The start of the script, if the collector also received the logs of the cluster's startup.
    started_at: Option<Time>,
    duration: Duration,
}

impl ScriptRunResult<'_> {
    fn from_summary(summary: &Summary, began: Time) -> ScriptRunResult<'_> {
        ScriptRunResult {
            outcome: summary.ending,
            failure: summary.failure.as_ref(),
            started_at: Some(began),
            duration: Duration::from_micros(summary.stats.time.since(began).as_micros()),
        }
    }
}

fn with_logs(seed: Seed) -> Options {
    Options { seed: Some(seed), live_logs: LiveLogs::All, ..Options::default() }
}

/// Formats a failure, prefixed with the step that caused it.
fn describe_failure(plan: &Plan, diagnostic: &Diagnostic) -> String {
    let step = plan.steps.iter().find(|step| step.span == diagnostic.span);
    let step = step.map_or(String::new(), |step| format!("`{}`: ", step.text));
    format!("{step}{}: {}", diagnostic.message, diagnostic.label)
}
