//! Compares the service of a changed cluster with that of the unchanged one.

use crate::base::BaseScenario;
use crate::trial;

use sim_core::Span;
use sim_runner::Ending;
use sim_scenario::plan::Plan;

/// Sums over the test cases that ran on one cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ServiceTotals {
    /// The number of test cases that broke a promise.
    pub(crate) failed_cases: u64,
    /// The number of test cases that ended during an outage.
    pub(crate) cases_ending_down: u64,
    pub(crate) downtime: Span,
    pub(crate) confirmed_writes: u64,
}

impl ServiceTotals {
    /// Runs one test case, and measures the service that clients received. Returns `None` if it
    /// ends before its promises, which are the user's `expect` steps, are checked.
    pub(super) fn of(plan: &Plan, base: &BaseScenario) -> Option<ServiceTotals> {
        let result = trial::run_case_with_promises(plan);
        let breaks_promise =
            result.violations.iter().any(|signature| base.has_promise_against(signature));
        if !breaks_promise && !matches!(result.ending, Ending::Done | Ending::Unexpected) {
            return None;
        }

        let harm = result.report.harm();
        Some(ServiceTotals {
            failed_cases: breaks_promise.into(),
            cases_ending_down: harm.is_down.into(),
            downtime: harm.downtime,
            confirmed_writes: result.report.writes().acknowledged,
        })
    }

    fn add(&mut self, other: ServiceTotals) {
        self.failed_cases += other.failed_cases;
        self.cases_ending_down += other.cases_ending_down;
        self.downtime = self.downtime + other.downtime;
        self.confirmed_writes += other.confirmed_writes;
    }
}

/// The results of the same schedules and seeds, with and without a remedy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct RemedyCost {
    pub(crate) cases: u64,
    pub(crate) unchanged: ServiceTotals,
    pub(crate) changed: ServiceTotals,
}

impl RemedyCost {
    pub(super) fn add(&mut self, unchanged: ServiceTotals, changed: ServiceTotals) {
        self.cases += 1;
        self.unchanged.add(unchanged);
        self.changed.add(changed);
    }
}
