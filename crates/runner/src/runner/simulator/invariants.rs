//! Invariant checking during a simulated run.

use std::cell::RefCell;
use std::rc::Rc;

use crate::runner::interpreter::Backend;
use crate::runner::record::{Ending, RecordEvent};
use crate::runner::simulator::Runner;
use crate::runner::{Halt, Options, RunResult};
use sim_engine::invariants::{Invariant, InvariantChecker, Violation};
use sim_engine::world::World;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::Step;
use sim_scenario::units::human;
use sim_store::time::Span;

/// Creates an invariant checker if the options or an `expect invariants` step require one.
pub(crate) fn judge(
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
    pub(crate) fn check_invariants(&mut self, which: &[Invariant], text: &str) -> RunResult {
        match self.first_violation(which) {
            None => self.emit(RecordEvent::Met(text.to_owned())),
            Some(violation) => {
                let message = format!("invariant `{}` was violated", violation.invariant);
                let diagnostic = Diagnostic::new(
                    message,
                    self.script.span.clone(),
                    describe_violation(&violation, self.plan),
                );
                let diagnostic =
                    diagnostic.hint(format!("invariant: {}", violation.invariant.description()));
                Err(Halt::Failed(Ending::Unexpected, diagnostic))
            }
        }
    }

    fn first_violation(&self, which: &[Invariant]) -> Option<Violation> {
        let mut judge = self.judge.as_ref()?.borrow_mut();
        let mut violations = judge.report(&self.stage.world, &self.stage.crew).violations();
        violations.find(|violation| which.contains(&violation.invariant)).cloned()
    }
}

/// Describes a violation, with its time and the nodes involved.
pub(crate) fn describe_violation(violation: &Violation, plan: &Plan) -> String {
    let nodes: Vec<String> = violation.nodes.iter().map(|&node| plan.name(node)).collect();
    let of = if nodes.is_empty() { String::new() } else { format!(" ({})", nodes.join(", ")) };
    format!("at +{}: {}{of}", human(Span(violation.at.0)), violation.way)
}
