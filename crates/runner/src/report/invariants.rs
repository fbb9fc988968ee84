//! What was found of invariants.

use std::fmt;

use crate::runner::told;
use sim_engine::invariants::{Invariant, Report};
use sim_scenario::plan::Plan;

/// A few lines about a run: what was broken, when and by which nodes, and what was never put to the test.
#[derive(Debug)]
pub struct BreachReport<'a> {
    /// What was found.
    pub report: &'a Report,
    /// What was run.
    pub plan: &'a Plan,
}

impl fmt::Display for BreachReport<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let BreachReport { report, plan } = self;
        for breach in report.breaches() {
            writeln!(f, "{} is broken {}", breach.invariant, told(breach, plan))?;
            writeln!(f, "    it says: {}", breach.invariant.sentence())?;
        }
        if report.is_clean() {
            writeln!(f, "no invariant is broken")?;
        }
        let untested = Invariant::ALL.into_iter().filter(|&it| report.count(it) == 0);
        let untested: Vec<&str> = untested.map(Invariant::name).collect();
        if !untested.is_empty() {
            writeln!(f, "not put to the test: {}", untested.join(", "))?;
        }
        Ok(())
    }
}
