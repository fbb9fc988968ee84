//! Replays steps with other waits, and records their results for comparison.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::finished::Finished;
use crate::halt::{Halt, RunResult};
use crate::interpreter::numbered_steps;
use crate::options::{Options, Pacer};
use crate::record::Sink;
use crate::simulator::{Runner, SuspendedRun};
use sim_core::{Seed, Span, Time};
use sim_scenario::plan::{Plan, PlannedStep, auto_wait};
use sim_scenario::step::Step;

/// The result of each step that has run, by its index in the plan.
pub(crate) type StepResults = BTreeMap<usize, ReplayedStep>;

pub(crate) struct ReplayedStep {
    pub(super) started_at: Time,
    pub(super) outcome: ReplayOutcome,
    /// The number of workloads that have had an error by the end of the step.
    pub(super) failing_workloads: usize,
}

#[derive(PartialEq, Eq)]
pub(super) enum ReplayOutcome {
    Succeeded,
    /// The step has ended the run, or its redis-cli has reported an error.
    Failed,
    /// A rebalance leaves out the nodes that it does not know, and still succeeds. Holds its summary.
    Rebalanced(String),
}

/// Edits to a script. Waits and assertions make no random choices, so the other steps keep theirs.
#[derive(Default)]
pub(crate) struct WaitEdits {
    /// The steps before which the cluster settles, in every round of a loop.
    pub(super) added: Vec<usize>,
    /// The waits and assertions to leave out, and the sessions whose automatic waits to leave out.
    pub(super) skipped: Vec<usize>,
    pub(super) settles_at_end: bool,
}

/// Inserts the automatic waits into a plan that has none, and returns the new index of each step.
pub(super) fn enable_auto_wait(plan: &mut Plan) -> Vec<usize> {
    auto_wait::enable(plan);
    (0..plan.steps.len()).filter(|&index| !plan.steps[index].is_auto_wait()).collect()
}

pub(super) struct Replay<'a> {
    pub(super) plan: &'a Plan,
    pub(super) seed: Seed,
    /// A copy of the run before `steps`. Without one, the replay begins with the first step.
    pub(super) copy: Option<SuspendedRun>,
    pub(super) steps: Range<usize>,
    pub(super) waits: WaitEdits,
    /// Is called after every event.
    pub(super) pacer: Option<Pacer<'a>>,
}

impl<'a> Replay<'a> {
    /// Prepares a replay from the start, up to and including the step at `last`.
    pub(super) fn new(plan: &'a Plan, seed: Seed, last: usize, added: &[usize]) -> Replay<'a> {
        let waits = WaitEdits { added: added.to_vec(), ..WaitEdits::default() };
        Replay { plan, seed, copy: None, steps: 0..last + 1, waits, pacer: None }
    }

    pub(super) fn run(self, sink: &mut dyn Sink) -> (Finished, StepResults) {
        let Replay { plan, seed, copy, steps, waits, pacer } = self;
        let options = Options { seed: Some(seed), ..Options::default() };
        let mut results = StepResults::new();
        let Some(copy) = copy else {
            let mut runner = Runner::new(plan, &options, sink).with_pacer(pacer);
            let mut outcome = runner.run_from_start(steps.end, &waits, &mut results);
            if outcome.is_ok() && steps.end == plan.steps.len() {
                outcome = runner.end_script();
            }
            return (runner.finish(outcome), results);
        };

        let mut runner = copy.resume(plan, &options, sink).with_pacer(pacer);
        let outcome = runner.run_with_waits(steps, &waits, &mut results);
        (runner.finish(outcome), results)
    }
}

impl<'a> Runner<'a> {
    fn with_pacer<'p: 'a>(mut self, pacer: Option<Pacer<'p>>) -> Self {
        if let Some(pacer) = pacer {
            self.pacer = Some(pacer);
            // Any pace keeps the events from running in batches.
            self.pacer_interval = Some(Span::secs(1));
        }
        self
    }

    /// Starts the cluster, and executes the steps before `end`.
    pub(in crate::simulator) fn run_from_start(
        &mut self,
        end: usize,
        waits: &WaitEdits,
        steps: &mut StepResults,
    ) -> RunResult {
        self.start_cluster()?;
        self.interpreter().begin_script();
        self.run_with_waits(0..end, waits, steps)?;
        self.interpreter().end_steps();
        Ok(())
    }

    fn run_with_waits(
        &mut self,
        indices: Range<usize>,
        waits: &WaitEdits,
        results: &mut StepResults,
    ) -> RunResult {
        let steps = &self.plan.steps;
        for (index, number, step) in numbered_steps(self.plan, indices.clone()) {
            // An edit of the file cannot split a line that expands to several steps.
            let continues_line = steps[..index]
                .last()
                .is_some_and(|previous| previous.span == step.span && previous.round == step.round);
            let is_selected = waits.added.iter().any(|&place| steps[place].span == step.span);
            if is_selected && !continues_line && !step.is_auto_wait() {
                self.interpreter().run_step(index, number, &step.settling_wait())?;
            }

            if !waits.skipped.contains(&index) {
                self.run_recorded_step(index, number, step, results)?;
            } else if !step.step.is_assertion() {
                self.run_recorded_step(index, number, &auto_wait::without_waits(step), results)?;
            }
        }
        if waits.settles_at_end {
            self.interpreter().step(0, &steps[indices.end - 1].settling_wait())?;
        }
        Ok(())
    }

    pub(super) fn run_recorded_step(
        &mut self,
        index: usize,
        number: u64,
        step: &PlannedStep,
        steps: &mut StepResults,
    ) -> RunResult {
        let result = self.interpreter().run_step(index, number, step);
        let outcome = match &result {
            Ok(()) if matches!(step.step, Step::Command(_)) && step.after.is_none() => {
                self.command_outcome()
            }
            Ok(()) => ReplayOutcome::Succeeded,
            Err(Halt::Failed(_, failure)) if failure.span == step.span => ReplayOutcome::Failed,
            // A timer or a limit has ended the run, which says nothing about this step.
            Err(_) => return result,
        };

        let started_at = self.script.current_step.map_or(Time::ZERO, |(_, started_at)| started_at);
        let workloads = self.simulation.workloads.workloads();
        let failing_workloads = workloads.filter(|workload| workload.failed_attempts() > 0).count();
        steps.insert(index, ReplayedStep { started_at, outcome, failing_workloads });
        result
    }

    fn command_outcome(&self) -> ReplayOutcome {
        if self.script.checked_output().has_failed() {
            return ReplayOutcome::Failed;
        }
        let is_summary = |line: &&str| {
            line.starts_with(">>> Rebalancing across") || line.starts_with("*** No rebalancing")
        };
        let summary = self.script.output.lines().find(is_summary);
        summary.map_or(ReplayOutcome::Succeeded, |summary| {
            ReplayOutcome::Rebalanced(summary.to_owned())
        })
    }
}
