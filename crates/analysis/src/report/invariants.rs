//! The invariant report of a run.

use std::fmt;

use crate::report::data_loss;
use crate::trace::format::{DisplayNames, duration};
use crate::trace::service_text;
use sim_core::Span;
use sim_engine::{Harm, Invariant, Report};
use sim_runner::describe_violation;
use sim_runner::report::Width;
use sim_scenario::plan::Plan;

/// Lists the time and nodes of each violation in a run. Also lists the harm, the exemptions that
/// applied, and the invariants that were not tested.
#[derive(Debug)]
pub struct ViolationReport<'a> {
    pub report: &'a Report,
    pub plan: &'a Plan,
}

impl fmt::Display for ViolationReport<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_violations(f)?;
        self.write_impact(f)?;
        self.write_coverage(f)
    }
}

impl ViolationReport<'_> {
    /// Writes each violation with its invariant, or a line that states that there were none.
    fn write_violations(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ViolationReport { report, plan } = self;
        for violation in report.violations() {
            let invariant = violation.invariant;
            writeln!(f, "{invariant} is violated {}", describe_violation(violation, plan))?;
            writeln!(f, "    invariant: {}", invariant.description())?;
            if let Some(property) = violation.property()
                && property != invariant
            {
                writeln!(f, "    part of {property}: {}", property.description())?;
            }
        }

        if report.is_clean() && report.harm().is_down {
            writeln!(f, "some slots are not served, although no invariant was violated")?;
        } else if report.is_clean() {
            writeln!(f, "no invariant was violated")?;
        }
        Ok(())
    }

    fn write_impact(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ViolationReport { report, plan } = self;
        let Harm { lost_keys, lost_writes, is_down, downtime, .. } = report.harm();
        if lost_writes > 0 {
            writeln!(f, "acknowledged writes lost: {lost_writes}, in {lost_keys} of the keys")?;
        }

        if downtime > Span::ZERO {
            let end = if is_down { ", and still are not" } else { "" };
            writeln!(f, "some slots were not served for {}{end}", duration(downtime))?;
        }
        for detail in
            service_text::details(&report.service(), &DisplayNames::with_prefix(&plan.roster))
        {
            write!(f, "{}", Width::default().wrap_hanging("- ", &detail))?;
        }

        data_loss::write_lines(f, &report.data, plan)
    }

    /// Writes the exemptions that applied, and the invariants that the run never tested.
    fn write_coverage(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for exemption in self.report.exemptions() {
            writeln!(f, "exemption {}: {}", exemption.name(), exemption.description())?;
        }

        for line in coverage_gaps(self.report, &Invariant::ALL, Invariant::display_name) {
            writeln!(f, "{line}")?;
        }
        Ok(())
    }
}

/// Returns lines that list the `invariants` that never applied, and those that lack evidence.
#[must_use]
pub fn coverage_gaps(
    report: &Report,
    invariants: &[Invariant],
    name: fn(Invariant) -> &'static str,
) -> Vec<String> {
    let mut untested = Vec::new();
    let mut unchecked = Vec::new();
    let mut partly_checked = Vec::new();
    for &invariant in invariants {
        let was_checked = report.count(invariant) > 0;
        if report.lacks_evidence(invariant) && was_checked {
            partly_checked.push(name(invariant));
        } else if report.lacks_evidence(invariant) {
            unchecked.push(name(invariant));
        } else if !was_checked {
            untested.push(name(invariant));
        }
    }

    let groups = [
        ("not tested", untested),
        ("not checked, for lack of evidence", unchecked),
        ("not checked at every event", partly_checked),
    ];
    let listed = groups.iter().filter(|(_, names)| !names.is_empty());
    listed.map(|(label, names)| format!("{label}: {}", names.join(", "))).collect()
}
