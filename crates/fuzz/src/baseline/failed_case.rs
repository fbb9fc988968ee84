//! Decides whether the failure of a case is specific to the new build.

use crate::baseline::build::{BuildPair, Cancelled};
use crate::baseline::case::ComparedCase;
use crate::baseline::sequential::{self, TestEffort};
use crate::baseline::symptom::FailureSymptom;
use sim_core::Seed;
use sim_runner::cancellation::CancellationToken;

/// The number of fresh seeds that the baseline must survive for a rare crash to count as new.
const SEEDS_FOR_RARE_CRASH: usize = 24;

/// The state of the test of one symptom, from the least to the most alarming.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SymptomStatus {
    Shared,
    /// The baseline fails in another way, or the driver cannot run the scenario.
    Incomparable,
    /// The failure recurs too rarely for a decision.
    Rare,
    /// The test has not started, or was cancelled.
    Pending,
    Confirmed,
}

/// The runs that a test has used, including the one with the scenario's own seed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SeedCounts {
    pub(crate) new_failures: usize,
    pub(crate) new_runs: usize,
    pub(crate) baseline_failures: usize,
    pub(crate) baseline_runs: usize,
}

impl SeedCounts {
    /// The first run does not count, because the case was selected for failing it.
    fn evidence(self) -> f64 {
        sequential::evidence(self.new_failures - 1, self.baseline_failures, self.new_runs - 1)
    }

    /// The evidence assumes that the baseline has run every seed that the new build has run.
    fn is_decisive(self, required_evidence: f64) -> bool {
        self.baseline_runs >= self.new_runs && self.evidence() >= required_evidence
    }
}

/// The sequential test of one symptom. It can be resumed after it was cancelled or gave up.
#[derive(Debug, Clone)]
pub(crate) struct SymptomTest {
    pub(crate) symptom: FailureSymptom,
    pub(crate) status: SymptomStatus,
    pub(crate) counts: SeedCounts,
    /// The failure that cut a run of the baseline short.
    pub(crate) baseline_abort_reason: Option<FailureSymptom>,
    pub(super) required_evidence: f64,
    /// True for a crash that the baseline has never had, which counts even if it does not recur.
    pub(super) is_new_crash: bool,
    /// The fresh seeds follow this offset.
    pub(super) skipped_seeds: usize,
}

impl SymptomTest {
    /// Starts a test after the new build has shown `symptom` with the scenario's own seed.
    pub(super) fn new(symptom: FailureSymptom) -> SymptomTest {
        let is_testable = !matches!(symptom, FailureSymptom::Untestable(_));
        SymptomTest {
            is_new_crash: matches!(symptom, FailureSymptom::Crash(_)),
            symptom,
            status: if is_testable { SymptomStatus::Pending } else { SymptomStatus::Incomparable },
            counts: SeedCounts {
                new_failures: 1,
                new_runs: 1,
                baseline_failures: 0,
                baseline_runs: 0,
            },
            baseline_abort_reason: None,
            required_evidence: f64::INFINITY,
            skipped_seeds: 0,
        }
    }

    pub(super) fn is_undecided(&self) -> bool {
        matches!(self.status, SymptomStatus::Pending | SymptomStatus::Rare)
    }

    pub(super) fn offset(&self, run: usize) -> usize {
        if run == 0 { 0 } else { self.skipped_seeds + run }
    }

    pub(super) fn resume(
        &mut self,
        case: &mut ComparedCase,
        builds: &BuildPair,
        effort: TestEffort,
        token: &CancellationToken,
    ) -> Result<(), Cancelled> {
        while self.is_undecided() && !self.counts.is_decisive(self.required_evidence) {
            let SeedCounts { new_failures, new_runs, baseline_failures, .. } = self.counts;
            if effort.is_exhausted(new_failures - 1, new_runs - 1) {
                if !self.is_new_crash {
                    self.status = if baseline_failures > 0 {
                        SymptomStatus::Shared
                    } else {
                        SymptomStatus::Rare
                    };
                    return Ok(());
                }
                self.run_baseline(1 + SEEDS_FOR_RARE_CRASH, case, builds, token)?;
                if !self.is_new_crash {
                    self.status = SymptomStatus::Shared;
                }
                break;
            }

            // A pass adds little or no evidence, so the baseline catches up only after a failure.
            let outcome = case.new.get(&builds.new, self.offset(new_runs), token)?;
            let has_failed = outcome.has_symptom(&self.symptom);
            self.counts.new_runs += 1;
            if has_failed {
                self.counts.new_failures += 1;
                self.run_baseline(new_runs + 1, case, builds, token)?;
            }
        }

        if self.is_undecided() {
            self.status = SymptomStatus::Confirmed;
        }
        Ok(())
    }

    /// Runs the baseline until it has had `total` runs, or until its failures end the test.
    pub(super) fn run_baseline(
        &mut self,
        total: usize,
        case: &mut ComparedCase,
        builds: &BuildPair,
        token: &CancellationToken,
    ) -> Result<(), Cancelled> {
        while self.is_undecided() && self.counts.baseline_runs < total {
            let offset = self.offset(self.counts.baseline_runs);
            let outcome = case.baseline.get(&builds.baseline, offset, token)?;
            self.counts.baseline_runs += 1;

            if outcome.shares_symptom(&self.symptom) {
                self.counts.baseline_failures += 1;
                self.is_new_crash = false;
            } else if let Some(abort_reason) = outcome.abort_reason() {
                self.baseline_abort_reason = Some(abort_reason.clone());
                self.status = SymptomStatus::Incomparable;
            }

            let SeedCounts { new_failures, new_runs, baseline_failures, .. } = self.counts;
            let is_unstable = self.symptom.is_reply() && baseline_failures > 0;
            if is_unstable || sequential::is_shared(new_failures, baseline_failures, new_runs) {
                self.status = SymptomStatus::Shared;
            }
        }
        Ok(())
    }

    /// Returns true if the test is undecided, but points to a regression.
    pub(super) fn is_suspicious(&self) -> bool {
        // Each hang takes seconds to detect, so its test is the most likely to run out of time.
        if self.status == SymptomStatus::Pending
            && matches!(self.symptom, FailureSymptom::Unresponsive(_))
        {
            return true;
        }
        self.is_undecided()
            && (self.is_new_crash || self.counts.evidence() >= sequential::WEAK_EVIDENCE_THRESHOLD)
    }
}

/// A case that failed on the new build with its own seed.
#[derive(Debug)]
pub struct FailedCase {
    pub(super) case: ComparedCase,
    /// A test for each symptom of that run. They share the case's runs.
    pub(super) tests: Vec<SymptomTest>,
}

impl FailedCase {
    /// Returns the test that represents the case.
    pub(crate) fn primary_test(&self) -> &SymptomTest {
        let tests = self.tests.iter().rev();
        tests
            .max_by_key(|test| (test.status, test.counts.new_failures))
            .expect("a failed case has a symptom")
    }

    #[must_use]
    pub(crate) fn status(&self) -> SymptomStatus {
        self.primary_test().status
    }

    #[must_use]
    pub(crate) fn counts(&self) -> SeedCounts {
        self.primary_test().counts
    }

    /// Returns a crash or hang that only the new build had, in a rerun for another symptom.
    pub(crate) fn untested_failure(&self) -> Option<(Seed, &FailureSymptom)> {
        for (&offset, outcome) in &self.case.new.outcomes {
            let Some(symptom @ (FailureSymptom::Crash(_) | FailureSymptom::Unresponsive(_))) =
                outcome.abort_reason()
            else {
                continue;
            };
            let has_test = self.tests.iter().any(|test| test.symptom.matches_rerun(symptom));
            let is_shared =
                self.case.baseline.outcomes.values().any(|run| run.shares_symptom(symptom));
            if !has_test && !is_shared {
                return Some((self.case.new.plan_at(offset)?.header.seed, symptom));
            }
        }
        None
    }

    /// Runs fresh seeds until a symptom is confirmed, all tests have ended, or the work is cancelled.
    pub(crate) fn retest(
        &mut self,
        builds: &BuildPair,
        effort: TestEffort,
        token: &CancellationToken,
    ) {
        for test in &mut self.tests {
            let result = test.resume(&mut self.case, builds, effort, token);
            if result.is_err() || test.status == SymptomStatus::Confirmed {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::baseline::build::{Build, RunOutcome};
    use crate::baseline::replies::RecordedReplies;
    use crate::trial;
    use crate::trial::signature::Signature;

    /// Runs a test on given outcomes: `x` for the symptom, `h` for a hang, and `.` for a pass. Any
    /// further run is cancelled.
    fn standing(symptom: &FailureSymptom, new: &str, baseline: &str) -> SymptomStatus {
        let outcome = |letter| match letter {
            'x' => RunOutcome::from_symptom(symptom.clone()),
            'h' => RunOutcome::from_symptom(FailureSymptom::Unresponsive(String::new())),
            _ => RunOutcome::default(),
        };
        let plan = trial::read("cluster.masters = 3\nscript.steps = ['wait 1s']").unwrap();
        let mut case = ComparedCase::as_written(plan.clone(), plan);
        case.new.outcomes = new.chars().map(outcome).enumerate().collect();
        case.baseline.outcomes = baseline.chars().map(outcome).enumerate().collect();

        let mut test = SymptomTest::new(symptom.clone());
        test.required_evidence = sequential::required_evidence(0);
        let mut failed = FailedCase { case, tests: vec![test] };
        let (builds, token) = without_runs();
        failed.retest(&builds, TestEffort::Brief, &token);
        failed.status()
    }

    /// Returns two builds, and a token that cancels every run of them.
    fn without_runs() -> (BuildPair, CancellationToken) {
        let builds = BuildPair { new: Build::Model("6.2.3"), baseline: Build::Model("6.2.3") };
        let token = CancellationToken::default();
        token.cancel();
        (builds, token)
    }

    #[test]
    fn a_test_ends_as_soon_as_the_runs_decide_it() {
        let step = FailureSymptom::Step("expect cluster ok".to_owned());
        for (new, baseline, expected) in [
            ("xxxxxxxxx", ".........", SymptomStatus::Confirmed),
            ("xxxxxxxxx", "........", SymptomStatus::Pending),
            ("xxxxxxxxx", "........x", SymptomStatus::Pending),
            ("xxxxxxxxxxxxxxxxxx", "...x....x....x....", SymptomStatus::Confirmed),
            ("x.x", ".xx", SymptomStatus::Shared),
            ("x.x....", ".x.", SymptomStatus::Shared),
            ("xx", ".h", SymptomStatus::Incomparable),
            ("x...", ".", SymptomStatus::Rare),
        ] {
            assert_eq!(standing(&step, new, baseline), expected, "{new} against {baseline}");
        }
    }

    #[test]
    fn a_changed_reply_counts_only_while_the_baseline_has_no_other() {
        for (new, baseline, expected) in [
            ("bbbbbbbbbbb", "aaaaaaaaaaa", SymptomStatus::Confirmed),
            ("bcdefghijkl", "aaaaaaaaaaa", SymptomStatus::Confirmed),
            ("bbbbbbbbbbb", "aaaaaaaaaac", SymptomStatus::Shared),
            ("bbbaaa", "aaa", SymptomStatus::Rare),
        ] {
            let runs = |replies: &str| {
                let run = |reply| RunOutcome {
                    replies: RecordedReplies::single(reply),
                    ..RunOutcome::default()
                };
                replies.chars().map(run).enumerate().collect()
            };
            let plan = trial::read("cluster.masters = 3\nscript.steps = ['wait 1s']").unwrap();
            let mut case = ComparedCase::with_replies(plan.clone(), plan);
            case.new.outcomes = runs(new);
            case.baseline.outcomes = runs(baseline);

            let (builds, token) = without_runs();
            let mut test = case.select_reply(&builds, &token).unwrap().unwrap();
            test.required_evidence = sequential::required_evidence(0);
            test.resume(&mut case, &builds, TestEffort::Brief, &token).unwrap();
            assert_eq!(test.status, expected, "{new} against {baseline}");
        }
    }

    #[test]
    fn seeds_that_the_baseline_has_not_run_decide_nothing() {
        // The last run, a pass, has raised the evidence above the threshold.
        let counts =
            SeedCounts { new_failures: 17, new_runs: 62, baseline_failures: 0, baseline_runs: 61 };
        let required = sequential::required_evidence(0);
        assert!(!counts.is_decisive(required));
        assert!(SeedCounts { baseline_runs: 62, ..counts }.is_decisive(required));
    }

    #[test]
    fn a_single_crash_counts_if_the_baseline_survives_many_seeds() {
        let crash = FailureSymptom::of(Signature::of_crash("signal 11"));
        let passes = ".".repeat(SEEDS_FOR_RARE_CRASH);
        assert_eq!(standing(&crash, "x...", &passes), SymptomStatus::Pending);
        assert_eq!(standing(&crash, "x...", &format!("{passes}.")), SymptomStatus::Confirmed);
        assert_eq!(standing(&crash, "x...", &format!("{passes}x")), SymptomStatus::Shared);
    }
}
