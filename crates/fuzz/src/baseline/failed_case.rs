//! Decides whether the failure of a case is specific to the new build.

use crate::baseline::build::{BuildPair, Cancelled};
use crate::baseline::case::ComparedCase;
use crate::baseline::sequential::{self, Patience};
use crate::baseline::symptom::Symptom;
use sim_runner::runner::cancellation::CancellationToken;
use sim_store::rng::Seed;

/// The number of fresh seeds that the baseline must survive for a rare crash to count as new.
const SEEDS_FOR_RARE_CRASH: usize = 24;

/// The state of the test of one symptom, from the least to the most alarming.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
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
pub struct SeedCounts {
    pub new_failures: usize,
    pub new_runs: usize,
    pub baseline_failures: usize,
    pub baseline_runs: usize,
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
    pub(crate) symptom: Symptom,
    pub(crate) standing: Standing,
    pub(crate) counts: SeedCounts,
    /// The failure that cut a run of the baseline short.
    pub(crate) baseline_obstacle: Option<Symptom>,
    pub(super) required_evidence: f64,
    /// True for a crash that the baseline has never had, which counts even if it does not recur.
    pub(super) is_novel_crash: bool,
    /// The fresh seeds follow this offset.
    pub(super) skipped_seeds: usize,
}

impl SymptomTest {
    /// Starts a test after the new build has shown `symptom` with the scenario's own seed.
    pub(super) fn new(symptom: Symptom) -> SymptomTest {
        let is_testable = !matches!(symptom, Symptom::Untestable(_));
        SymptomTest {
            is_novel_crash: matches!(symptom, Symptom::Crash(_)),
            symptom,
            standing: if is_testable { Standing::Pending } else { Standing::Incomparable },
            counts: SeedCounts {
                new_failures: 1,
                new_runs: 1,
                baseline_failures: 0,
                baseline_runs: 0,
            },
            baseline_obstacle: None,
            required_evidence: f64::INFINITY,
            skipped_seeds: 0,
        }
    }

    pub(super) fn is_open(&self) -> bool {
        matches!(self.standing, Standing::Pending | Standing::Rare)
    }

    pub(super) fn offset(&self, run: usize) -> usize {
        if run == 0 { 0 } else { self.skipped_seeds + run }
    }

    pub(super) fn resume(
        &mut self,
        case: &mut ComparedCase,
        builds: &BuildPair,
        patience: Patience,
        token: &CancellationToken,
    ) -> Result<(), Cancelled> {
        while self.is_open() && !self.counts.is_decisive(self.required_evidence) {
            let SeedCounts { new_failures, new_runs, baseline_failures, .. } = self.counts;
            if patience.is_exhausted(new_failures - 1, new_runs - 1) {
                if !self.is_novel_crash {
                    self.standing =
                        if baseline_failures > 0 { Standing::Shared } else { Standing::Rare };
                    return Ok(());
                }
                self.run_baseline(1 + SEEDS_FOR_RARE_CRASH, case, builds, token)?;
                if !self.is_novel_crash {
                    self.standing = Standing::Shared;
                }
                break;
            }

            // A pass adds little or no evidence, so the baseline catches up only after a failure.
            let outcome = case.new.get(&builds.new, self.offset(new_runs), token)?;
            let has_failed = outcome.shows(&self.symptom);
            self.counts.new_runs += 1;
            if has_failed {
                self.counts.new_failures += 1;
                self.run_baseline(new_runs + 1, case, builds, token)?;
            }
        }

        if self.is_open() {
            self.standing = Standing::Confirmed;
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
        while self.is_open() && self.counts.baseline_runs < total {
            let offset = self.offset(self.counts.baseline_runs);
            let outcome = case.baseline.get(&builds.baseline, offset, token)?;
            self.counts.baseline_runs += 1;

            if outcome.shares(&self.symptom) {
                self.counts.baseline_failures += 1;
                self.is_novel_crash = false;
            } else if let Some(obstacle) = outcome.obstacle() {
                self.baseline_obstacle = Some(obstacle.clone());
                self.standing = Standing::Incomparable;
            }

            let SeedCounts { new_failures, new_runs, baseline_failures, .. } = self.counts;
            let is_unstable = self.symptom.is_reply() && baseline_failures > 0;
            if is_unstable || sequential::is_shared(new_failures, baseline_failures, new_runs) {
                self.standing = Standing::Shared;
            }
        }
        Ok(())
    }

    /// Returns true if the test is undecided, but points to a regression.
    pub(super) fn is_suspicious(&self) -> bool {
        // Each hang takes seconds to detect, so its test is the most likely to run out of time.
        if self.standing == Standing::Pending && matches!(self.symptom, Symptom::Unresponsive(_)) {
            return true;
        }
        self.is_open() && (self.is_novel_crash || self.counts.evidence() >= sequential::SUGGESTIVE)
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
    pub(crate) fn leading_test(&self) -> &SymptomTest {
        let tests = self.tests.iter().rev();
        tests
            .max_by_key(|test| (test.standing, test.counts.new_failures))
            .expect("a failed case has a symptom")
    }

    #[must_use]
    pub fn standing(&self) -> Standing {
        self.leading_test().standing
    }

    #[must_use]
    pub fn counts(&self) -> SeedCounts {
        self.leading_test().counts
    }

    /// Returns a crash or hang that only the new build had, in a rerun for another symptom.
    pub(crate) fn unexamined_failure(&self) -> Option<(Seed, &Symptom)> {
        for (&offset, outcome) in &self.case.new.outcomes {
            let Some(symptom @ (Symptom::Crash(_) | Symptom::Unresponsive(_))) = outcome.obstacle()
            else {
                continue;
            };
            let has_test = self.tests.iter().any(|test| test.symptom.recurs_as(symptom));
            let is_shared = self.case.baseline.outcomes.values().any(|run| run.shares(symptom));
            if !has_test && !is_shared {
                return Some((self.case.new.plan_at(offset)?.header.seed, symptom));
            }
        }
        None
    }

    /// Runs fresh seeds until a symptom is confirmed, all tests have ended, or the work is cancelled.
    pub fn examine(&mut self, builds: &BuildPair, patience: Patience, token: &CancellationToken) {
        for test in &mut self.tests {
            let result = test.resume(&mut self.case, builds, patience, token);
            if result.is_err() || test.standing == Standing::Confirmed {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::baseline::build::{Build, RunOutcome};
    use crate::baseline::replies::Replies;
    use crate::trial;
    use crate::trial::signature::Signature;

    /// Runs a test on given outcomes: `x` for the symptom, `h` for a hang, and `.` for a pass. Any
    /// further run is cancelled.
    fn standing(symptom: &Symptom, new: &str, baseline: &str) -> Standing {
        let outcome = |letter| match letter {
            'x' => RunOutcome::failing(symptom.clone()),
            'h' => RunOutcome::failing(Symptom::Unresponsive(String::new())),
            _ => RunOutcome::default(),
        };
        let plan = trial::read("cluster.masters = 3\nscript.steps = ['wait 1s']").unwrap();
        let mut case = ComparedCase::written(plan.clone(), plan);
        case.new.outcomes = new.chars().map(outcome).enumerate().collect();
        case.baseline.outcomes = baseline.chars().map(outcome).enumerate().collect();

        let mut test = SymptomTest::new(symptom.clone());
        test.required_evidence = sequential::required_evidence(0);
        let mut failed = FailedCase { case, tests: vec![test] };
        let (builds, token) = without_runs();
        failed.examine(&builds, Patience::Brief, &token);
        failed.standing()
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
        let step = Symptom::Step("expect cluster ok".to_owned());
        for (new, baseline, expected) in [
            ("xxxxxxxxx", ".........", Standing::Confirmed),
            ("xxxxxxxxx", "........", Standing::Pending),
            ("xxxxxxxxx", "........x", Standing::Pending),
            ("xxxxxxxxxxxxxxxxxx", "...x....x....x....", Standing::Confirmed),
            ("x.x", ".xx", Standing::Shared),
            ("x.x....", ".x.", Standing::Shared),
            ("xx", ".h", Standing::Incomparable),
            ("x...", ".", Standing::Rare),
        ] {
            assert_eq!(standing(&step, new, baseline), expected, "{new} against {baseline}");
        }
    }

    #[test]
    fn a_changed_reply_counts_only_while_the_baseline_has_no_other() {
        for (new, baseline, expected) in [
            ("bbbbbbbbbbb", "aaaaaaaaaaa", Standing::Confirmed),
            ("bcdefghijkl", "aaaaaaaaaaa", Standing::Confirmed),
            ("bbbbbbbbbbb", "aaaaaaaaaac", Standing::Shared),
            ("bbbaaa", "aaa", Standing::Rare),
        ] {
            let runs = |replies: &str| {
                let run =
                    |reply| RunOutcome { replies: Replies::single(reply), ..RunOutcome::default() };
                replies.chars().map(run).enumerate().collect()
            };
            let plan = trial::read("cluster.masters = 3\nscript.steps = ['wait 1s']").unwrap();
            let mut case = ComparedCase::with_replies(plan.clone(), plan);
            case.new.outcomes = runs(new);
            case.baseline.outcomes = runs(baseline);

            let (builds, token) = without_runs();
            let mut test = case.select_reply(&builds, &token).unwrap().unwrap();
            test.required_evidence = sequential::required_evidence(0);
            test.resume(&mut case, &builds, Patience::Brief, &token).unwrap();
            assert_eq!(test.standing, expected, "{new} against {baseline}");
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
        let crash = Symptom::of(Signature::of_crash("signal 11"));
        let passes = ".".repeat(SEEDS_FOR_RARE_CRASH);
        assert_eq!(standing(&crash, "x...", &passes), Standing::Pending);
        assert_eq!(standing(&crash, "x...", &format!("{passes}.")), Standing::Confirmed);
        assert_eq!(standing(&crash, "x...", &format!("{passes}x")), Standing::Shared);
    }
}
