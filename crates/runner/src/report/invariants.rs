//! The invariant report of a run.

use std::fmt;

use crate::runner::describe_violation;
use sim_engine::invariants::{Invariant, Report};
use sim_scenario::plan::Plan;

/// Lists the time and nodes of each violation in a run. Also lists the exemptions that applied,
/// and the invariants that were not tested.
#[derive(Debug)]
pub struct ViolationReport<'a> {
    pub report: &'a Report,
    pub plan: &'a Plan,
}

impl fmt::Display for ViolationReport<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ViolationReport { report, plan } = self;
        for violation in report.violations() {
            let invariant = violation.invariant;
            writeln!(f, "{invariant} is violated {}", describe_violation(violation, plan))?;
            writeln!(f, "    invariant: {}", invariant.description())?;
            if let Some(property) = violation.property().filter(|&it| it != invariant) {
                writeln!(f, "    part of {property}: {}", property.description())?;
            }
        }
        if report.is_clean() {
            writeln!(f, "no invariant was violated")?;
        }
        for exemption in report.exemptions() {
            writeln!(f, "exemption {}: {}", exemption.name(), exemption.description())?;
        }
        let untested = Invariant::ALL.into_iter().filter(|&it| report.count(it) == 0);
        let untested: Vec<&str> = untested.map(Invariant::name).collect();
        if !untested.is_empty() {
            writeln!(f, "not tested: {}", untested.join(", "))?;
        }
        Ok(())
    }
}
