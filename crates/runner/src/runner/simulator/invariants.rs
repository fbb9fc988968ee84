//! Invariant checking during a simulated run.

use std::cell::RefCell;
use std::rc::Rc;

use crate::runner::interpreter::Backend;
use crate::runner::record::{Ending, What};
use crate::runner::simulator::Runner;
use crate::runner::{Halt, Options, RunResult};
use sim_engine::invariants::{Breach, Invariant, Judge};
use sim_engine::world::World;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::Step;
use sim_scenario::units::human;
use sim_store::time::Span;

/// Creates an invariant checker if the options or an `expect invariants` step require one.
pub(crate) fn judge(plan: &Plan, options: &Options, world: &World) -> Option<Rc<RefCell<Judge>>> {
    let asks = |step: &PlannedStep| matches!(step.step, Step::ExpectInvariants(_));
    let is_asked = options.judged || plan.steps.iter().any(asks);
    is_asked.then(|| Rc::new(RefCell::new(Judge::new(world))))
}

impl Runner<'_> {
    /// Executes `expect invariants hold`.
    pub(crate) fn check_invariants(&mut self, which: &[Invariant], text: &str) -> RunResult {
        match self.first_breach(which) {
            None => self.emit(What::Met(text.to_owned())),
            Some(breach) => {
                let message = format!("invariant `{}` was violated", breach.invariant);
                let mistake =
                    Diagnostic::new(message, self.script.span.clone(), told(&breach, self.plan));
                let mistake = mistake.hint(format!("invariant: {}", breach.invariant.sentence()));
                Err(Halt::Failed(Ending::Unexpected, mistake))
            }
        }
    }

    fn first_breach(&self, which: &[Invariant]) -> Option<Breach> {
        let mut judge = self.judge.as_ref()?.borrow_mut();
        let mut breaches = judge.report(&self.stage.world, &self.stage.crew).breaches();
        breaches.find(|breach| which.contains(&breach.invariant)).cloned()
    }
}

/// Describes a violation, with its time and the nodes involved.
pub(crate) fn told(breach: &Breach, plan: &Plan) -> String {
    let nodes: Vec<String> = breach.nodes.iter().map(|&node| plan.name(node)).collect();
    let of = if nodes.is_empty() { String::new() } else { format!(" ({})", nodes.join(", ")) };
    format!("at +{}: {}{of}", human(Span(breach.at.0)), breach.way)
}
