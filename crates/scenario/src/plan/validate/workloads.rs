//! Static checks on the steps that start, stop and query workloads.

use crate::condition::Comparison;
use crate::diagnostic::Diagnostic;
use crate::plan::validate::{KnownStatus, ScriptCheck};
use crate::plan::{PlannedStep, WorkloadPlan};
use crate::source::ByteSpan;
use crate::step::{WorkloadAssertion as Question, WorkloadOperand};
use crate::suggest;
use sim_engine::{Counter, Site, WorkloadSettings};

/// The workloads and their state at the current step.
pub(super) struct Workloads<'a> {
    plans: &'a [WorkloadPlan],
    states: Vec<WorkloadState>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum WorkloadState {
    NotStarted,
    /// Running. Holds the span of the step or table that started the workload.
    Running(ByteSpan),
    Stopped,
}

impl<'a> Workloads<'a> {
    pub(super) fn new(plans: &'a [WorkloadPlan]) -> Workloads<'a> {
        let states = plans.iter().map(|plan| {
            if plan.started {
                WorkloadState::Running(plan.span.clone())
            } else {
                WorkloadState::NotStarted
            }
        });
        Workloads { plans, states: states.collect() }
    }
}

impl ScriptCheck<'_> {
    /// Checks that each workload with `started = true` can reach a running node.
    pub(super) fn check_initial_workloads(&mut self) {
        for plan in self.workloads.plans.iter().filter(|plan| plan.started) {
            self.require_reachable_node(plan, plan.span.clone());
        }
    }

    /// Reports a workload that starts when it has no node to connect to.
    fn require_reachable_node(&mut self, plan: &WorkloadPlan, span: ByteSpan) {
        let name = &plan.settings.name;
        if self.roster.members().next().is_none() {
            let message = format!("workload `{name}` has no cluster to write to");
            let label = "all nodes are standalone servers";
            self.errors.push(Diagnostic::new(message, span, label));
        } else if self.status.iter().all(|status| *status == KnownStatus::NeverStarted) {
            let message = format!("workload `{name}` cannot reach any node");
            let error = Diagnostic::new(message, span, "no node has been started yet");
            self.errors.push(error.hint("start the nodes first, with `start all`"));
        } else if let Site::Beside(node) = plan.settings.site
            && self.status[node.index()] == KnownStatus::NeverStarted
        {
            let message =
                format!("workload `{name}` is placed beside a node that was never started");
            let node = self.roster.name(node);
            let error = Diagnostic::new(message, span, format!("{node} is not running"));
            self.errors.push(error.hint(format!("start the node first, with `start {node}`")));
        }
    }

    /// Returns the index of the named workload, or reports that it is unknown.
    fn workload(&mut self, name: &str, step: &PlannedStep) -> Option<usize> {
        let plans = self.workloads.plans;
        let found = plans.iter().position(|plan| plan.settings.name == name);
        if found.is_none() {
            let names: Vec<&str> = plans.iter().map(|plan| plan.settings.name.as_str()).collect();
            let message = format!("unknown workload `{name}`");
            let hint = suggest::hint(name, names)
                .unwrap_or_else(|| format!("add `[[workload]]` with `name = \"{name}\"`"));
            let label = "not defined in any `[[workload]]`";
            self.errors.push(Diagnostic::new(message, step.span.clone(), label).hint(hint));
        }
        found
    }

    pub(super) fn start_workload(&mut self, name: &str, step: &PlannedStep) {
        let Some(number) = self.workload(name, step) else { return };
        let step_span = step.span.clone();
        if let WorkloadState::Running(since) = &self.workloads.states[number] {
            let message = format!("workload `{name}` is already running");
            let error = Diagnostic::new(message, step_span.clone(), "started again here");
            self.errors.push(error.with_secondary(since.clone(), "first started here"));
        }
        self.workloads.states[number] = WorkloadState::Running(step_span.clone());
        let plans = self.workloads.plans;
        self.require_reachable_node(&plans[number], step_span);
    }

    pub(super) fn stop_workload(&mut self, name: &str, step: &PlannedStep) {
        let Some(number) = self.workload(name, step) else { return };
        if !matches!(self.workloads.states[number], WorkloadState::Running(_)) {
            let message = format!("workload `{name}` is not running");
            let error = Diagnostic::new(message, step.span.clone(), "there is nothing to stop");
            self.errors.push(error.hint(format!("add `start workload {name}` before this step")));
        }
        self.workloads.states[number] = WorkloadState::Stopped;
    }

    /// Reports workloads that no step starts.
    pub(super) fn check_unused_workloads(&mut self) {
        for (plan, state) in self.workloads.plans.iter().zip(&self.workloads.states) {
            if *state == WorkloadState::NotStarted {
                let name = &plan.settings.name;
                let message = format!("workload `{name}` is never started");
                let error = Diagnostic::new(message, plan.span.clone(), "defined here");
                let hint = format!("add a `start workload {name}` step, or set `started = true`");
                self.errors.push(error.hint(hint));
            }
        }
    }

    pub(super) fn expect_workload(&mut self, name: &str, check: Question, step: &PlannedStep) {
        let Some(number) = self.workload(name, step) else { return };
        if let Some(reason) =
            trivial_assertion_reason(&self.workloads.plans[number].settings, check)
        {
            let message = "this assertion checks nothing";
            self.errors.push(Diagnostic::new(message, step.span.clone(), reason));
        }
        if self.workloads.states[number] == WorkloadState::NotStarted {
            let message = format!("workload `{name}` was never started");
            let error = Diagnostic::new(
                message,
                step.span.clone(),
                "this step needs the workload's results",
            );
            self.errors.push(error.hint(format!("add `start workload {name}` before this step")));
        }
    }
}

/// Explains why a workload assertion is always true or always false. Returns `None` if it can go
/// either way.
fn trivial_assertion_reason(settings: &WorkloadSettings, check: Question) -> Option<String> {
    if check.operand == WorkloadOperand::Counter(check.counter) {
        return Some("the counter is compared with itself".to_owned());
    }
    if check.comparison == Comparison::AtLeast && check.operand == WorkloadOperand::Number(0) {
        return Some("a counter is always at least 0".to_owned());
    }

    let for_operand = match check.operand {
        WorkloadOperand::Counter(counter) => missing_key(settings, counter),
        WorkloadOperand::Number(_) => None,
    };
    let key = missing_key(settings, check.counter).or(for_operand)?;
    Some(format!("this counter is always 0 without `{key}` in `[[workload]]`"))
}

/// Returns the key that a workload would need for `counter` to count anything.
fn missing_key(settings: &WorkloadSettings, counter: Counter) -> Option<&'static str> {
    let has_reads = settings.reads_per_mille != 0 || settings.checks;
    match counter {
        Counter::Reads | Counter::StaleReads if !has_reads => Some("reads"),
        Counter::DetectedLost | Counter::DetectedUnacked if !settings.checks => Some("checks"),
        Counter::TooFewReplicas if settings.wait.is_none() => Some("wait"),
        _ => None,
    }
}
