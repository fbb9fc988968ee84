//! Invariant checking during a simulated run.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;

use crate::halt::{Halt, RunResult};
use crate::interpreter::Backend;
use crate::options::Options;
use crate::record::{Ending, RecordEvent};
use crate::simulator::Runner;
use sim_core::Span;
use sim_engine::{Invariant, InvariantChecker, Report, Violation, ViolationKind, World};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::durations::human_readable;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::Step;

/// Creates an invariant checker if the options or an `expect invariants` step require one.
pub(crate) fn create_checker(
    plan: &Plan,
    options: &Options,
    world: &World,
) -> Option<Rc<RefCell<InvariantChecker>>> {
    let checks_invariants = |step: &PlannedStep| matches!(step.step, Step::ExpectInvariants(_));
    let is_enabled = options.judged || plan.steps.iter().any(checks_invariants);
    is_enabled.then(|| Rc::new(RefCell::new(InvariantChecker::new(world))))
}

impl Runner<'_> {
    /// Executes `expect invariants hold`.
    pub(crate) fn check_invariants(&mut self, invariants: &[Invariant], text: &str) -> RunResult {
        let Some(checker) = &self.checker else {
            return self.script.fail_as_unverifiable("a live session does not check invariants; replay its scenario with `sim run --check`");
        };
        let failure = {
            let mut checker = checker.borrow_mut();
            let report = checker.report(&self.simulation.world, &self.simulation.workloads);

            // The error of this step already reports such a failover.
            for violation in report.violations() {
                if violation.kind == ViolationKind::AcceptedFailoverMissing
                    && find_violated(invariants, violation).is_some()
                {
                    self.script.settle_failovers(|node| violation.nodes.contains(&node));
                }
            }
            invariant_failure(report, invariants, self.plan, self.script.span.clone())
        };
        match failure {
            None => self.emit(RecordEvent::Met(text.to_owned())),
            Some(diagnostic) => Err(Halt::Failed(Ending::Unexpected, diagnostic)),
        }
    }
}

/// Returns the error for an `expect` step at `span` that checks the invariants in `expected`, or
/// `None` if it passes. A step that names one invariant also fails if the run has not tested it.
#[must_use]
pub fn invariant_failure(
    report: &Report,
    expected: &[Invariant],
    plan: &Plan,
    span: Range<usize>,
) -> Option<Diagnostic> {
    let mut violations = report
        .violations()
        .filter_map(|violation| Some((violation, find_violated(expected, violation)?)));
    if let Some((first, invariant)) = violations.next() {
        let detail = describe_violation(first, plan);
        let mut error = invariant_error(invariant, "violated", &detail, plan, span);

        // The violation for which a scenario was shrunk need not be its first one.
        let mut kinds = vec![first.kind];
        for (violation, _) in violations.filter(|&(_, other)| other == invariant) {
            if !kinds.contains(&violation.kind) {
                kinds.push(violation.kind);
                *error.hint.get_or_insert_default() +=
                    &format!("\nalso violated: {}", describe_violation(violation, plan));
            }
        }
        return Some(error);
    }

    let &[invariant] = expected else { return None };
    if report.count(invariant) == 0 && report.lacks_evidence(invariant) {
        let detail = "the servers' packets, files and logs do not show whether it holds";
        return Some(invariant_error(invariant, "not checked", detail, plan, span));
    }
    let detail = if report.is_undecided(invariant) {
        "the cluster has not recovered yet, but still has time; wait longer"
    } else if report.count(invariant) == 0 {
        "the run never reached a state in which it applies"
    } else {
        return None;
    };
    Some(invariant_error(invariant, "not tested", detail, plan, span))
}

/// Returns the requested invariant that a violation affects, preferring an exact match.
fn find_violated(requested: &[Invariant], violation: &Violation) -> Option<Invariant> {
    if requested.contains(&violation.invariant) {
        return Some(violation.invariant);
    }
    requested.iter().copied().find(|&invariant| violation.violates(invariant))
}

fn invariant_error(
    invariant: Invariant,
    problem: &str,
    detail: &str,
    plan: &Plan,
    span: Range<usize>,
) -> Diagnostic {
    // Snapshots contain the message, so it has the stable name unless the step uses the other one.
    let uses_display_name = plan.source.text(&span).contains(invariant.display_name());
    let name = if uses_display_name { invariant.display_name() } else { invariant.name() };

    let hint = format!("invariant: {}", invariant.description());
    Diagnostic::new(format!("invariant `{name}` was {problem}"), span, detail).hint(hint)
}

/// Describes a violation, with its time and the nodes involved.
pub fn describe_violation(violation: &Violation, plan: &Plan) -> String {
    let nodes: Vec<String> = violation.nodes.iter().map(|&node| plan.name(node)).collect();
    let of = if nodes.is_empty() { String::new() } else { format!(" ({})", nodes.join(", ")) };
    format!("at +{}: {}{of}", human_readable(Span(violation.at.0)), violation.kind.message())
}
