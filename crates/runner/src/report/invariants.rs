//! The invariant report of a run.

use std::fmt;

use crate::runner::describe_violation;
use sim_engine::invariants::{Invariant, Report};
use sim_scenario::plan::Plan;

/// Lists the time and nodes of each violation in a run. Also lists any invariants that were never
/// exercised.
#[derive(Debug)]
pub struct ViolationReport<'a> {
    pub report: &'a Report,
    pub plan: &'a Plan,
}

impl fmt::Display for ViolationReport<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ViolationReport { report, plan } = self;
        for violation in report.violations() {
            writeln!(
                f,
                "{} is violated {}",
                violation.invariant,
                describe_violation(violation, plan)
            )?;
            writeln!(f, "    invariant: {}", violation.invariant.description())?;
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
