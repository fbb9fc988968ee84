//! The invariant report of a run.

use std::fmt;

use crate::runner::told;
use sim_engine::invariants::{Invariant, Report};
use sim_scenario::plan::Plan;

/// Lists the violations of a run, with their times and nodes, and the invariants that were never
/// exercised.
#[derive(Debug)]
pub struct BreachReport<'a> {
    pub report: &'a Report,
    pub plan: &'a Plan,
}

impl fmt::Display for BreachReport<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let BreachReport { report, plan } = self;
        for breach in report.breaches() {
            writeln!(f, "{} is violated {}", breach.invariant, told(breach, plan))?;
            writeln!(f, "    invariant: {}", breach.invariant.sentence())?;
        }
        if report.is_clean() {
            writeln!(f, "no invariant was violated")?;
        }
        let untested = Invariant::ALL.into_iter().filter(|&it| report.count(it) == 0);
        let untested: Vec<&str> = untested.map(Invariant::name).collect();
        if !untested.is_empty() {
            writeln!(f, "not exercised: {}", untested.join(", "))?;
        }
        Ok(())
    }
}
