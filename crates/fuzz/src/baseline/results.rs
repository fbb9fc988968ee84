//! The results of a comparison, and the verdict that they support.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::baseline::build::{BuildPair, Cancelled, RunOutcome};
use crate::baseline::case::{CaseId, ComparedCase};
use crate::baseline::failed_case::{FailedCase, Standing, SymptomTest};
use crate::baseline::regression::Regression;
use crate::baseline::sequential;
use crate::baseline::symptom::Symptom;
use sim_engine::invariants::Invariant;
use sim_runner::runner::cancellation::CancellationToken;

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
    checked: Vec<Invariant>,
}

impl CaseRecord {
    #[must_use]
    pub fn new(id: CaseId, status: CaseStatus) -> CaseRecord {
        CaseRecord { id, status, elapsed: Duration::ZERO, checked: Vec::new() }
    }

    /// Runs a case with its own seed on the new build. The baseline follows if that run fails, or
    /// if the case compares outcomes or replies.
    #[must_use]
    pub fn run(
        id: CaseId,
        mut case: ComparedCase,
        builds: &BuildPair,
        new_token: &CancellationToken,
        baseline_token: &CancellationToken,
    ) -> CaseRecord {
        let Ok(first_run) = case.new.get(&builds.new, 0, new_token) else {
            return CaseRecord::new(id, CaseStatus::NotRun);
        };
        let checked = first_run.checked.clone();
        let mut tests: Vec<_> = first_run.symptoms.iter().cloned().map(SymptomTest::new).collect();

        if tests.is_empty() && case.compares_outcomes() {
            let Ok(selected) = case.select_observation(None, builds, baseline_token) else {
                return CaseRecord::new(id, CaseStatus::NotRun);
            };
            if let Some(obstacle) = case.baseline.outcomes[&0].obstacle() {
                return CaseRecord::new(
                    id,
                    CaseStatus::Skipped(format!("on the baseline, {obstacle}")),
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
            return CaseRecord { checked, ..CaseRecord::new(id, CaseStatus::Passed) };
        }

        for test in &mut tests {
            // A cancelled test stays pending.
            let _ = test.run_baseline(1, &mut case, builds, baseline_token);
        }
        let status = CaseStatus::Failed(Box::new(FailedCase { case, tests }));
        CaseRecord { checked, ..CaseRecord::new(id, status) }
    }

    #[must_use]
    pub fn failed(&self) -> Option<&FailedCase> {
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
            CaseStatus::Failed(failed) if failed.unexamined_failure().is_some() => {
                return CaseClass::Unconfirmed;
            }
            CaseStatus::Failed(failed) => failed.leading_test(),
        };
        match test.standing {
            // A scenario may provoke a violation on purpose. All of its steps have succeeded.
            Standing::Shared if self.id.is_of_suite() && !test.symptom.ends_run() => {
                CaseClass::Passed
            }
            // Both builds can have this outcome, which is not a failure.
            Standing::Shared if test.symptom.is_outcome() => CaseClass::Passed,
            Standing::Shared => CaseClass::Shared,
            Standing::Incomparable => CaseClass::Incomparable,
            // A confirmed case remains here only if its replay did not fail.
            Standing::Rare | Standing::Pending | Standing::Confirmed => CaseClass::Unconfirmed,
        }
    }

    fn is_suspicious(&self) -> bool {
        let Some(failed) = self.failed() else { return false };
        if failed.unexamined_failure().is_some() {
            return true;
        }
        match failed.standing() {
            Standing::Confirmed => true,
            Standing::Pending if self.id.is_of_suite() => true,
            _ => failed.tests.iter().any(SymptomTest::is_suspicious),
        }
    }

    /// Returns true if the new build ran the case to its end.
    fn is_completed(&self) -> bool {
        matches!(self.status, CaseStatus::Passed)
            || self.failed().is_some_and(|failed| !failed.leading_test().symptom.ends_run())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ComparisonVerdict {
    Regression,
    Inconclusive(EvidenceGap),
    /// Some cases failed only on the new build, but no more often than chance can explain.
    Unconfirmed,
    NoneFound,
}

/// The reason why a comparison without a regression must not count as a pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EvidenceGap {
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
    pub fn add(&mut self, mut record: CaseRecord) {
        if let CaseStatus::Failed(failed) = &mut record.status {
            for test in failed.tests.iter_mut().filter(|test| test.is_open()) {
                test.required_evidence = sequential::required_evidence(self.tests_started);
                self.tests_started += 1;
                if self.baseline_outcomes().any(|outcome| outcome.shares(&test.symptom)) {
                    test.is_novel_crash = false;
                }
            }
        }
        self.records.push(record);
    }

    fn baseline_outcomes(&self) -> impl Iterator<Item = &RunOutcome> {
        let failed = self.records.iter().filter_map(CaseRecord::failed);
        failed.flat_map(|failed| failed.case.baseline.outcomes.values())
    }

    pub fn of_class(&self, class: CaseClass) -> impl Iterator<Item = &CaseRecord> {
        self.records.iter().filter(move |record| record.class() == class)
    }

    #[must_use]
    pub fn count(&self, class: CaseClass) -> usize {
        self.of_class(class).count()
    }

    /// Returns the number of cases that exercised each invariant on the new build, if any did.
    pub(crate) fn checked(&self) -> BTreeMap<Invariant, usize> {
        let mut counts = BTreeMap::new();
        for &invariant in self.records.iter().flat_map(|record| &record.checked) {
            *counts.entry(invariant).or_default() += 1;
        }
        counts
    }

    #[must_use]
    pub fn verdict(&self) -> ComparisonVerdict {
        if self.count(CaseClass::Regression) > 0 {
            ComparisonVerdict::Regression
        } else if let Some(gap) = self.gap() {
            ComparisonVerdict::Inconclusive(gap)
        } else if self.count(CaseClass::Unconfirmed) > 0 {
            ComparisonVerdict::Unconfirmed
        } else {
            ComparisonVerdict::NoneFound
        }
    }

    fn gap(&self) -> Option<EvidenceGap> {
        if self.is_interrupted {
            return Some(EvidenceGap::Interrupted);
        }
        if self.count(CaseClass::NotRun) > 0 {
            return Some(EvidenceGap::UnfinishedSuite);
        }
        if self.records.iter().any(CaseRecord::is_suspicious) {
            return Some(EvidenceGap::LikelyRegression);
        }
        if self.is_search_undecided() {
            return Some(EvidenceGap::UndecidedSearch);
        }

        // A working baseline can crash in the odd test case, which must not spoil the verdict.
        let has_working_baseline =
            self.baseline_outcomes().any(|outcome| outcome.obstacle().is_none());
        for record in self.of_class(CaseClass::Incomparable) {
            let is_untestable =
                matches!(record.failed()?.leading_test().symptom, Symptom::Untestable(_));
            if is_untestable || record.id.is_of_suite() || !has_working_baseline {
                return Some(EvidenceGap::Incomparable);
            }
        }

        if !self.records.iter().any(CaseRecord::is_completed) {
            return Some(EvidenceGap::NothingCompleted);
        }
        if self.count_in_suite(CaseClass::Shared) > self.count_in_suite(CaseClass::Passed) {
            return Some(EvidenceGap::FailingSuite);
        }
        None
    }

    fn count_in_suite(&self, class: CaseClass) -> usize {
        self.of_class(class).filter(|record| record.id.is_of_suite()).count()
    }

    /// The time limit can leave a few failures of any build pending, so they are weighed against
    /// the passes.
    fn is_search_undecided(&self) -> bool {
        let generated = self.records.iter().filter(|record| !record.id.is_of_suite());
        let passed = generated.clone().filter(|record| record.class() == CaseClass::Passed).count();
        let failed = generated.filter_map(CaseRecord::failed);
        let pending = failed.filter(|failed| failed.standing() == Standing::Pending).count();
        pending > passed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial;
    use crate::trial::signature::Signature;
    use sim_store::rng::Seed;

    /// Returns the verdict of a search that ended before it had examined its only failure.
    fn verdict_with_pending(symptom: Symptom, passes: u64) -> ComparisonVerdict {
        let mut results = ComparisonResults::default();
        for seed in 0..passes {
            results.add(CaseRecord::new(CaseId::Generated(Seed(seed)), CaseStatus::Passed));
        }

        let plan = trial::read("cluster.masters = 3\nscript.steps = ['wait 1s']").unwrap();
        let case = ComparedCase::written(plan.clone(), plan);
        let failed = Box::new(FailedCase { case, tests: vec![SymptomTest::new(symptom)] });
        results.add(CaseRecord::new(CaseId::Generated(Seed(passes)), CaseStatus::Failed(failed)));
        results.verdict()
    }

    #[test]
    fn pending_failures_must_not_outnumber_the_passes() {
        let violation = Symptom::of(Signature::of_promise("expect cluster ok"));
        assert_eq!(
            verdict_with_pending(violation.clone(), 0),
            ComparisonVerdict::Inconclusive(EvidenceGap::UndecidedSearch)
        );
        assert_eq!(verdict_with_pending(violation, 1), ComparisonVerdict::Unconfirmed);
    }

    fn shared_failure() -> FailedCase {
        let plan = trial::read("cluster.masters = 3\nscript.steps = ['wait 1s']").unwrap();
        let mut test = SymptomTest::new(Symptom::Step("expect cluster ok".to_owned()));
        test.standing = Standing::Shared;
        FailedCase { case: ComparedCase::written(plan.clone(), plan), tests: vec![test] }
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
            ComparisonVerdict::Inconclusive(EvidenceGap::FailingSuite)
        );
    }

    #[test]
    fn a_crash_in_a_rerun_does_not_pass_unless_the_baseline_has_it() {
        let crash = || RunOutcome::failing(Symptom::of(Signature::of_crash("signal 11")));

        let mut only_new = shared_failure();
        only_new.case.new.outcomes.insert(2, crash());
        assert_eq!(
            suite_verdict(vec![only_new]),
            ComparisonVerdict::Inconclusive(EvidenceGap::LikelyRegression)
        );

        let mut both = shared_failure();
        both.case.new.outcomes.insert(2, crash());
        both.case.baseline.outcomes.insert(1, crash());
        assert_eq!(suite_verdict(vec![both]), ComparisonVerdict::NoneFound);
    }

    #[test]
    fn a_pending_hang_does_not_pass() {
        assert_eq!(
            verdict_with_pending(Symptom::Unresponsive(String::new()), 20),
            ComparisonVerdict::Inconclusive(EvidenceGap::LikelyRegression)
        );
    }
}
