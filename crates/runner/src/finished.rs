//! The result of a run.

use crate::record::Summary;
use sim_core::Time;
use sim_engine::{Report, World};

/// The result of a finished run.
#[derive(Debug)]
pub struct Finished {
    /// The outcome of the run.
    pub summary: Summary,
    /// The final state of the simulation.
    #[doc(hidden)]
    pub world: World,
    /// The time at which the script started.
    pub began: Time,
    /// The invariant report, if invariants were checked.
    #[doc(hidden)]
    pub report: Option<Report>,
    /// The pods that their probes keep stopping at the end.
    #[doc(hidden)]
    pub restart_loops: Vec<crate::RestartLoop>,
}

impl Finished {
    /// Returns the name of the invariant for each violation, or `None` if the run did not
    /// [check invariants](crate::Options::check_invariants).
    #[must_use]
    pub fn violations(&self) -> Option<Vec<&'static str>> {
        let violations = self.report.as_ref()?.violations();
        Some(violations.map(|violation| violation.invariant.name()).collect())
    }
}
