//! Promises: the `expect` steps of a scenario, which the fuzzer searches for like invariants.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use crate::trial::signature::Signature;
use crate::trial::{self, early_stop};
use sim_core::Time;
use sim_engine::{WorkloadDriver, WorkloadSummary, World};
use sim_runner::{
    Ending, Finished, Options, Record, RecordEvent, Silence, Sink, SinkHooks, StepProgress,
    Summary, cancellation,
};
use sim_scenario::Warning;
use sim_scenario::diagnostic::Topic;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{Operation, ProcessAction, Step, StepKind};

/// Returns true for every `expect` step except `expect invariants`.
pub(crate) fn is_promise(step: &Step) -> bool {
    matches!(
        step,
        Step::Expect(_)
            | Step::ExpectAlways(_)
            | Step::ExpectReply(_)
            | Step::ExpectMessage(_)
            | Step::ExpectWorkload(..)
    )
}

/// Returns true if generated faults replace this step: a fault, or an operation that takes a node
/// down. All steps of a generated schedule are delayed with `after`, including its administrative
/// commands.
pub(crate) fn is_fault(planned: &PlannedStep) -> bool {
    use Operation::{ReplacePods, Restart, Stop, Upgrade};

    if planned.after.is_some() {
        return true;
    }
    // Stored campaigns have every command in their setup, even SHUTDOWN and DEBUG SLEEP.
    if let Step::Command(_) | Step::Send(_) | Step::ExpectReply(_) | Step::WaitReply(..) =
        planned.step
    {
        return false;
    }
    matches!(
        planned.step.kind(),
        StepKind::Fault | StepKind::Operation(Stop | Restart | Upgrade | ReplacePods)
    )
}

/// Returns true for an operation, and for a `reboot`, which is how a host is patched.
pub(crate) fn is_operation(step: &Step) -> bool {
    matches!(step.kind(), StepKind::Operation(_))
        || matches!(step, Step::Process(ProcessAction::Reboot, _))
}

/// Returns the step at which a run has failed.
pub(crate) fn failed_step<'a>(plan: &'a Plan, summary: &Summary) -> Option<&'a PlannedStep> {
    let failure = summary.failure.as_ref()?;
    plan.steps.iter().find(|step| step.span.contains(&failure.span.start))
}

/// Returns the promises that `plan` breaks.
///
/// A run stops at the first failed expectation. If other promises follow, the plan is therefore run
/// again without the failed one. Expectations do not affect a run's random choices.
pub fn broken_promises(plan: &Plan, mut run: impl FnMut(&Plan) -> Summary) -> BTreeSet<Signature> {
    let mut plan = without_invariant_steps(plan);
    let mut broken = BTreeSet::new();
    loop {
        let Summary { ending: Ending::Unexpected, failure: Some(failure), .. } = run(&plan) else {
            return broken;
        };

        let has_failed = |step: &PlannedStep| step.span == failure.span && is_promise(&step.step);
        let Some(index) = plan.steps.iter().position(has_failed) else { return broken };
        // A promise that cannot be decided is neither broken nor kept.
        if failure.topic != Topic::Undecided {
            broken.insert(Signature::of_promise(&plan.steps[index].text));
        }

        // A line in a `repeat` block yields several steps, which all have to go.
        plan.steps.retain(|step| !has_failed(step));
        let was_last_step = index == plan.steps.len();
        let has_standing_check =
            plan.steps.iter().any(|planned| matches!(planned.step, Step::ExpectAlways(_)));
        if was_last_step && !has_standing_check {
            return broken;
        }
    }
}

/// Returns the run that fails at the step `target`, if there is one.
pub(crate) fn find_failing_run(
    plan: &Plan,
    target: &Signature,
    options: &Options,
) -> Option<Finished> {
    let mut plan = without_invariant_steps(plan);
    if plan.steps.iter().all(|planned| early_stop::ignores_successes(&planned.step)) {
        early_stop::allow(&mut plan);
    }
    while !cancellation::is_cancelled() {
        let finished = trial::run_until(&plan, options, &|_| false);
        let failed = failed_step(&plan, &finished.summary)?;
        if target.promise() == Some(&failed.text) {
            let is_decided = finished.summary.failure.as_ref()?.topic != Topic::Undecided;
            return is_decided.then_some(finished);
        }
        if !is_promise(&failed.step) {
            return None;
        }

        let span = failed.span.clone();
        plan.steps.retain(|step| step.span != span);
    }
    None
}

/// Returns the promises that `plan` breaks in the simulator.
pub(crate) fn broken_promises_in_model(plan: &Plan) -> BTreeSet<Signature> {
    let options = Options { without_logs: true, ..Options::default() };
    broken_promises(plan, |plan| sim_runner::run(plan, &options, &mut Silence).summary)
}

/// Returns a copy of `plan` that does not stop at a violated invariant.
pub(crate) fn without_invariant_steps(plan: &Plan) -> Plan {
    let mut plan = plan.clone();
    plan.steps.retain(|planned| !matches!(planned.step, Step::ExpectInvariants(_)));
    plan
}

/// Returns a copy of `plan` that does not stop at any `expect` step.
pub(crate) fn without_checks(plan: &Plan) -> Plan {
    let mut plan = without_invariant_steps(plan);
    plan.steps.retain(|planned| !is_promise(&planned.step));
    plan
}

/// A sink that records which promises a run has really checked.
pub(crate) struct PromiseLog<'a> {
    plan: &'a Plan,
    pub(super) met_expectations: BTreeSet<String>,
    /// `None` if no promise reads a counter, because looking for warnings takes time.
    warnings: Option<Vec<Warning>>,
    /// Whether to fill in `workloads`, which takes an audit of all writes.
    pub(super) should_audit: bool,
    pub(super) workloads: Vec<WorkloadSummary>,
    /// The workloads that use WAIT, without an audit.
    pub(super) waiting_workloads: Vec<WorkloadSummary>,
    pub(super) setup_end: Option<Time>,
    pub(super) schedule_start: Option<Time>,
}

impl<'a> PromiseLog<'a> {
    pub(crate) fn new(plan: &'a Plan) -> PromiseLog<'a> {
        let warnings = plan.steps.iter().any(reads_counter).then(Vec::new);
        PromiseLog {
            plan,
            met_expectations: BTreeSet::new(),
            warnings,
            should_audit: false,
            workloads: Vec::new(),
            waiting_workloads: Vec::new(),
            setup_end: None,
            schedule_start: None,
        }
    }

    /// Like [`PromiseLog::new`], but also records the results of the workloads.
    pub(crate) fn with_audit(plan: &'a Plan) -> PromiseLog<'a> {
        PromiseLog { should_audit: true, ..PromiseLog::new(plan) }
    }

    /// Returns the promises that held. A counter is left out if it had nothing to count, or if
    /// writes could not be read back.
    pub(crate) fn passed_promises(&self, ending: Ending) -> BTreeSet<String> {
        let mut passed = BTreeSet::new();
        for planned in self.plan.steps.iter().filter(|planned| is_promise(&planned.step)) {
            // The record of a step with placeholders has their values.
            let is_met = self.met_expectations.contains(&planned.text)
                || (planned.has_runtime_placeholders && ending == Ending::Done);
            let has_warning = self
                .warnings
                .iter()
                .flatten()
                .any(|warning| warning.diagnostic.span == planned.span);
            if is_met && !(reads_counter(planned) && has_warning) {
                passed.insert(planned.text.clone());
            }
        }
        passed
    }
}

fn reads_counter(planned: &PlannedStep) -> bool {
    matches!(planned.step, Step::ExpectWorkload(..))
}

impl Sink for PromiseLog<'_> {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if let RecordEvent::Met(text) = &record.what {
            self.met_expectations.insert(text.clone());
        }
        ControlFlow::Continue(())
    }

    fn reads(&self) -> bool {
        false
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self
    }
}

impl SinkHooks for PromiseLog<'_> {
    fn inspect_unfinished_workload(&mut self, workload: &WorkloadDriver, world: &World) {
        if self.should_audit {
            self.workloads.push(workload.summary(world));
        }
        self.waiting_workloads.extend(trial::summary_if_waiting(workload, world));
    }

    fn step_progress(&mut self, at: Time, step: &PlannedStep, progress: StepProgress) {
        if let (StepProgress::Started(_), Some(delay)) = (progress, step.after) {
            self.setup_end.get_or_insert(at);
            self.schedule_start = Some(at + delay);
        }
    }

    fn warnings(&mut self) -> Option<&mut Vec<Warning>> {
        self.warnings.as_mut()
    }
}
