//! The results of a comparison, and the verdict that they support.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::baseline::build::{BuildPair, Cancelled, RunOutcome};
use crate::baseline::case::{CaseId, ComparedCase};
use crate::baseline::failed_case::{FailedCase, SymptomStatus, SymptomTest};
use crate::baseline::regression::Regression;
use crate::baseline::sequential;
use crate::baseline::symptom::FailureSymptom;
use sim_engine::Invariant;
use sim_runner::cancellation::CancellationToken;

#[derive(Debug)]
pub enum CaseStatus {
    Passed,
    /// The scenario does not apply to these builds, for the given reason.
    Skipped(String),
    NotRun,
    Failed(Box<FailedCase>),
    Regressed(Box<Regression>),
}

/// The heading under which a case is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaseClass {
    Passed,
    Regression,
    Unconfirmed,
    Shared,
    Incomparable,
    Skipped,
    NotRun,
}

#[derive(Debug)]
pub struct CaseRecord {
    pub id: CaseId,
    pub status: CaseStatus,
    /// The wall-clock time of the first runs, which the caller measures.
    pub elapsed: Duration,
    checked_invariants: Vec<Invariant>,
}

impl CaseRecord {
    #[must_use]
    pub(crate) fn new(id: CaseId, status: CaseStatus) -> CaseRecord {
        CaseRecord { id, status, elapsed: Duration::ZERO, checked_invariants: Vec::new() }
    }

    /// Runs a case with its own seed on the new build. The baseline follows if that run fails, or
    /// if the case compares outcomes or replies.
    #[must_use]
    pub(crate) fn run(
        id: CaseId,
        mut case: ComparedCase,
        builds: &BuildPair,
        new_token: &CancellationToken,
        baseline_token: &CancellationToken,
    ) -> CaseRecord {
        let Ok(first_run) = case.new.get(&builds.new, 0, new_token) else {
            return CaseRecord::new(id, CaseStatus::NotRun);
        };
        let checked_invariants = first_run.checked_invariants.clone();
        let mut tests: Vec<_> = first_run.symptoms.iter().cloned().map(SymptomTest::new).collect();

        if tests.is_empty() && case.compares_outcomes() {
            let Ok(selected) = case.select_observation(None, builds, baseline_token) else {
                return CaseRecord::new(id, CaseStatus::NotRun);
            };
            if let Some(abort_reason) = case.baseline.outcomes[&0].abort_reason() {
                return CaseRecord::new(
                    id,
                    CaseStatus::Skipped(format!("on the baseline, {abort_reason}")),
                );
            }
            tests.extend(selected);
        }
        if case.compares_replies() && !tests.iter().any(|test| test.symptom.ends_run()) {
            match case.select_reply(builds, baseline_token) {
                Ok(selected) => tests.extend(selected),
                Err(Cancelled) if tests.is_empty() => {
                    return CaseRecord::new(id, CaseStatus::NotRun);
                }
                // The violations are still worth reporting.
                Err(Cancelled) => {}
            }
        }
        if tests.is_empty() {
            return CaseRecord { checked_invariants, ..CaseRecord::new(id, CaseStatus::Passed) };
        }

        for test in &mut tests {
            // A cancelled test stays pending.
            let _ = test.run_baseline(1, &mut case, builds, baseline_token);
        }
        let status = CaseStatus::Failed(Box::new(FailedCase { case, tests }));
        CaseRecord { checked_invariants, ..CaseRecord::new(id, status) }
    }

    #[must_use]
    pub(crate) fn as_failed(&self) -> Option<&FailedCase> {
        match &self.status {
            CaseStatus::Failed(failed) => Some(failed),
            _ => None,
        }
    }

    #[must_use]
    pub fn class(&self) -> CaseClass {
        let test = match &self.status {
            CaseStatus::Passed => return CaseClass::Passed,
            CaseStatus::Skipped(_) => return CaseClass::Skipped,
            CaseStatus::NotRun => return CaseClass::NotRun,
            CaseStatus::Regressed(_) => return CaseClass::Regression,
            CaseStatus::Failed(failed) if failed.untested_failure().is_some() => {
                return CaseClass::Unconfirmed;
            }
            CaseStatus::Failed(failed) => failed.primary_test(),
        };
        match test.status {
            // A scenario may provoke a violation on purpose. All of its steps have succeeded.
            SymptomStatus::Shared if self.id.is_in_suite() && !test.symptom.ends_run() => {
                CaseClass::Passed
            }
            // Both builds can have this outcome, which is not a failure.
            SymptomStatus::Shared if test.symptom.is_outcome() => CaseClass::Passed,
            SymptomStatus::Shared => CaseClass::Shared,
            SymptomStatus::Incomparable => CaseClass::Incomparable,
            // A confirmed case remains here only if its replay did not fail.
            SymptomStatus::Rare | SymptomStatus::Pending | SymptomStatus::Confirmed => {
                CaseClass::Unconfirmed
            }
        }
    }

    fn is_suspicious(&self) -> bool {
        let Some(failed) = self.as_failed() else { return false };
        if failed.untested_failure().is_some() {
            return true;
        }
        match failed.status() {
            SymptomStatus::Confirmed => true,
            SymptomStatus::Pending if self.id.is_in_suite() => true,
            _ => failed.tests.iter().any(SymptomTest::is_suspicious),
        }
    }

    /// Returns true if the new build ran the case to its end.
    fn is_completed(&self) -> bool {
        matches!(self.status, CaseStatus::Passed)
            || self.as_failed().is_some_and(|failed| !failed.primary_test().symptom.ends_run())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ComparisonVerdict {
    Regression,
    Inconclusive(InconclusiveReason),
    /// Some cases failed only on the new build, but no more often than chance can explain.
    Unconfirmed,
    NoneFound,
}

/// The reason why a comparison without a regression must not count as a pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InconclusiveReason {
    #[error("the comparison was interrupted")]
    Interrupted,
    #[error("the time ran out before the end of the suite")]
    UnfinishedSuite,
    #[error("a likely regression could not be confirmed")]
    LikelyRegression,
    #[error("the time ran out with more undecided test cases than passed ones")]
    UndecidedSearch,
    #[error("the new build completed no scenario")]
    NothingCompleted,
    #[error("more scenarios of the suite failed on both builds than passed")]
    FailingSuite,
    #[error("a failure of the new build could not be compared with the baseline")]
    Incomparable,
}

#[derive(Debug, Default)]
pub struct ComparisonResults {
    pub records: Vec<CaseRecord>,
    pub is_interrupted: bool,
    tests_started: usize,
}

impl ComparisonResults {
    /// Adds a case, and gives each of its tests a share of the allowed false alarms.
    pub(crate) fn add(&mut self, mut record: CaseRecord) {
        if let CaseStatus::Failed(failed) = &mut record.status {
            for test in failed.tests.iter_mut().filter(|test| test.is_undecided()) {
                test.required_evidence = sequential::required_evidence(self.tests_started);
                self.tests_started += 1;
                if self.baseline_outcomes().any(|outcome| outcome.shares_symptom(&test.symptom)) {
                    test.is_new_crash = false;
                }
            }
        }
        self.records.push(record);
    }

    fn baseline_outcomes(&self) -> impl Iterator<Item = &RunOutcome> {
        let failed = self.records.iter().filter_map(CaseRecord::as_failed);
        failed.flat_map(|failed| failed.case.baseline.outcomes.values())
    }

    pub(crate) fn of_class(&self, class: CaseClass) -> impl Iterator<Item = &CaseRecord> {
        self.records.iter().filter(move |record| record.class() == class)
    }

    #[must_use]
    pub(crate) fn count(&self, class: CaseClass) -> usize {
        self.of_class(class).count()
    }

    /// Returns the number of cases that exercised each invariant on the new build, if any did.
    pub(crate) fn invariant_counts(&self) -> BTreeMap<Invariant, usize> {
        let mut counts = BTreeMap::new();
        for &invariant in self.records.iter().flat_map(|record| &record.checked_invariants) {
            *counts.entry(invariant).or_default() += 1;
        }
        counts
    }

    #[must_use]
    pub fn verdict(&self) -> ComparisonVerdict {
        if self.count(CaseClass::Regression) > 0 {
            ComparisonVerdict::Regression
        } else if let Some(reason) = self.inconclusive_reason() {
            ComparisonVerdict::Inconclusive(reason)
        } else if self.count(CaseClass::Unconfirmed) > 0 {
            ComparisonVerdict::Unconfirmed
        } else {
            ComparisonVerdict::NoneFound
        }
    }

    fn inconclusive_reason(&self) -> Option<InconclusiveReason> {
        if self.is_interrupted {
            return Some(InconclusiveReason::Interrupted);
        }
        if self.count(CaseClass::NotRun) > 0 {
            return Some(InconclusiveReason::UnfinishedSuite);
        }
        if self.records.iter().any(CaseRecord::is_suspicious) {
            return Some(InconclusiveReason::LikelyRegression);
        }
        if self.is_search_undecided() {
            return Some(InconclusiveReason::UndecidedSearch);
        }

        // A working baseline can crash in the odd test case, which must not spoil the verdict.
        let has_working_baseline =
            self.baseline_outcomes().any(|outcome| outcome.abort_reason().is_none());
        for record in self.of_class(CaseClass::Incomparable) {
            let is_untestable =
                matches!(record.as_failed()?.primary_test().symptom, FailureSymptom::Untestable(_));
            if is_untestable || record.id.is_in_suite() || !has_working_baseline {
                return Some(InconclusiveReason::Incomparable);
            }
        }

        if !self.records.iter().any(CaseRecord::is_completed) {
            return Some(InconclusiveReason::NothingCompleted);
        }
        if self.count_in_suite(CaseClass::Shared) > self.count_in_suite(CaseClass::Passed) {
            return Some(InconclusiveReason::FailingSuite);
        }
        None
    }

    fn count_in_suite(&self, class: CaseClass) -> usize {
        self.of_class(class).filter(|record| record.id.is_in_suite()).count()
    }

    /// The time limit can leave a few failures of any build pending, so they are weighed against
    /// the passes.
    fn is_search_undecided(&self) -> bool {
        let generated = self.records.iter().filter(|record| !record.id.is_in_suite());
        let passed = generated.clone().filter(|record| record.class() == CaseClass::Passed).count();
        let failed = generated.filter_map(CaseRecord::as_failed);
        let pending = failed.filter(|failed| failed.status() == SymptomStatus::Pending).count();
        pending > passed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial;
    use crate::trial::signature::Signature;
    use sim_core::Seed;

    /// Returns the verdict of a search that ended before it had examined its only failure.
    fn verdict_with_pending(symptom: FailureSymptom, passes: u64) -> ComparisonVerdict {
        let mut results = ComparisonResults::default();
        for seed in 0..passes {
            results.add(CaseRecord::new(CaseId::Generated(Seed(seed)), CaseStatus::Passed));
        }

        let plan = trial::read("cluster.masters = 3\nscript.steps = ['wait 1s']").unwrap();
        let case = ComparedCase::as_written(plan.clone(), plan);
        let failed = Box::new(FailedCase { case, tests: vec![SymptomTest::new(symptom)] });
        results.add(CaseRecord::new(CaseId::Generated(Seed(passes)), CaseStatus::Failed(failed)));
        results.verdict()
    }

    #[test]
    fn pending_failures_must_not_outnumber_the_passes() {
        let violation = FailureSymptom::of(Signature::of_promise("expect cluster ok"));
        assert_eq!(
            verdict_with_pending(violation.clone(), 0),
            ComparisonVerdict::Inconclusive(InconclusiveReason::UndecidedSearch)
        );
        assert_eq!(verdict_with_pending(violation, 1), ComparisonVerdict::Unconfirmed);
    }

    fn shared_failure() -> FailedCase {
        let plan = trial::read("cluster.masters = 3\nscript.steps = ['wait 1s']").unwrap();
        let mut test = SymptomTest::new(FailureSymptom::Step("expect cluster ok".to_owned()));
        test.status = SymptomStatus::Shared;
        FailedCase { case: ComparedCase::as_written(plan.clone(), plan), tests: vec![test] }
    }

    /// Returns the verdict of a suite with one pass and the given failures.
    fn suite_verdict(failures: Vec<FailedCase>) -> ComparisonVerdict {
        let id = CaseId::Suite("a.toml".to_owned());
        let mut results = ComparisonResults::default();
        results.add(CaseRecord::new(id.clone(), CaseStatus::Passed));
        for failed in failures {
            results.add(CaseRecord::new(id.clone(), CaseStatus::Failed(Box::new(failed))));
        }
        results.verdict()
    }

    #[test]
    fn a_suite_that_mostly_fails_on_both_builds_does_not_pass() {
        assert_eq!(suite_verdict(vec![shared_failure()]), ComparisonVerdict::NoneFound);
        assert_eq!(
            suite_verdict(vec![shared_failure(), shared_failure()]),
            ComparisonVerdict::Inconclusive(InconclusiveReason::FailingSuite)
        );
    }

    #[test]
    fn a_crash_in_a_rerun_does_not_pass_unless_the_baseline_has_it() {
        let crash =
            || RunOutcome::from_symptom(FailureSymptom::of(Signature::of_crash("signal 11")));

        let mut only_new = shared_failure();
        only_new.case.new.outcomes.insert(2, crash());
        assert_eq!(
            suite_verdict(vec![only_new]),
            ComparisonVerdict::Inconclusive(InconclusiveReason::LikelyRegression)
        );

        let mut both = shared_failure();
        both.case.new.outcomes.insert(2, crash());
        both.case.baseline.outcomes.insert(1, crash());
        assert_eq!(suite_verdict(vec![both]), ComparisonVerdict::NoneFound);
    }

    #[test]
    fn a_pending_hang_does_not_pass() {
        assert_eq!(
            verdict_with_pending(FailureSymptom::Unresponsive(String::new()), 20),
            ComparisonVerdict::Inconclusive(InconclusiveReason::LikelyRegression)
        );
    }
}
