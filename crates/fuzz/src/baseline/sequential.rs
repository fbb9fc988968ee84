//! The sequential test that tells a regression from a race that both builds have.
//!
//! Under the null hypothesis, both builds fail a scenario with the same unknown probability. The
//! evidence is the likelihood of the runs if the new build fails more often, divided by their
//! greatest likelihood under the null hypothesis. By Ville's inequality, it ever reaches `1 / α` by
//! chance with a probability of at most α, so the test may stop or resume after any run.

/// The bound on the probability that any test of a comparison confirms a difference by chance.
const FALSE_ALARM_RATE: f64 = 0.002;
/// The number of tests that share the first half of that probability.
const EXPECTED_TESTS: f64 = 20.0;
/// The regressions that the test looks for.
const HYPOTHESES: [Hypothesis; 7] = [
    Hypothesis { new_rate: 1.0, baseline_rate: 0.0, prior: 0.35 },
    Hypothesis { new_rate: 0.8, baseline_rate: 0.0, prior: 0.15 },
    Hypothesis { new_rate: 0.5, baseline_rate: 0.0, prior: 0.15 },
    Hypothesis { new_rate: 0.2, baseline_rate: 0.0, prior: 0.1 },
    Hypothesis { new_rate: 1.0, baseline_rate: 0.3, prior: 0.1 },
    Hypothesis { new_rate: 0.85, baseline_rate: 0.2, prior: 0.1 },
    Hypothesis { new_rate: 0.55, baseline_rate: 0.08, prior: 0.05 },
];
/// The most seeds to spend on a failure that both builds have.
const SHARED_RUNS_MAX: usize = 50;
/// The evidence that suffices if no alarm depends on it.
pub(super) const WEAK_EVIDENCE_THRESHOLD: f64 = 100.0;

struct Hypothesis {
    new_rate: f64,
    baseline_rate: f64,
    prior: f64,
}

/// Returns the evidence after both builds have run `runs` fresh seeds.
pub(super) fn evidence(new_failures: usize, baseline_failures: usize, runs: usize) -> f64 {
    let mut if_regressed = 0.0;
    for Hypothesis { new_rate, baseline_rate, prior } in HYPOTHESES {
        if_regressed += prior
            * likelihood(new_rate, new_failures, runs)
            * likelihood(baseline_rate, baseline_failures, runs);
    }

    let failures = new_failures + baseline_failures;
    let common_rate = failures as f64 / (2 * runs).max(1) as f64;
    if_regressed / likelihood(common_rate, failures, 2 * runs)
}

fn likelihood(rate: f64, failures: usize, runs: usize) -> f64 {
    rate.powi(failures as i32) * (1.0 - rate).powi((runs - failures) as i32)
}

/// Returns true if the baseline fails too often for more runs to be worthwhile. The counts include
/// the first run.
pub(super) fn is_shared(new_failures: usize, baseline_failures: usize, runs: usize) -> bool {
    baseline_failures > 0 && (new_failures < 2 * baseline_failures || runs > SHARED_RUNS_MAX)
}

/// Returns the evidence that confirms a difference. The reciprocals form a telescoping series, so
/// their sum stays below [`FALSE_ALARM_RATE`] however long the comparison runs.
pub(super) fn required_evidence(earlier_tests: usize) -> f64 {
    let position = EXPECTED_TESTS + earlier_tests as f64;
    position * (position + 1.0) / (EXPECTED_TESTS * FALSE_ALARM_RATE)
}

/// How long a test continues while the new build passes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TestEffort {
    /// Enough runs for a failure rate of 50 % or more.
    Brief,
    /// Enough runs for a failure rate of about 20 %.
    Thorough,
}

impl TestEffort {
    pub(super) fn is_exhausted(self, failures: usize, runs: usize) -> bool {
        let allowed_passes = match self {
            TestEffort::Brief => 3 + 2 * failures,
            TestEffort::Thorough => 10 + 6 * failures,
        };
        runs - failures >= allowed_passes
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// Returns the exact probability that the first test of a comparison confirms a difference.
    fn confirmation_rate(new_rate: f64, baseline_rate: f64) -> f64 {
        let mut confirmed = 0.0;
        // The probability that the test is still running, by the failures of the two builds.
        let mut running = BTreeMap::from([((0, 0), 1.0)]);
        for runs in 1..200 {
            let mut next = BTreeMap::new();
            for ((new, baseline), probability) in running {
                for (new_fails, baseline_fails) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
                    let probability = probability
                        * likelihood(new_rate, new_fails, 1)
                        * likelihood(baseline_rate, baseline_fails, 1);
                    let new = new + new_fails;
                    let baseline = baseline + baseline_fails;
                    if is_shared(new + 1, baseline, runs + 1) {
                        continue;
                    }
                    if evidence(new, baseline, runs) >= required_evidence(0) {
                        confirmed += probability;
                    } else if !TestEffort::Thorough.is_exhausted(new, runs) {
                        *next.entry((new, baseline)).or_default() += probability;
                    }
                }
            }
            running = next;
        }
        assert!(running.values().sum::<f64>() < 1e-12, "the test must end");
        confirmed
    }

    #[test]
    fn false_alarms_stay_within_the_bound_at_any_failure_rate() {
        for percent in (2..100).step_by(6) {
            let rate = f64::from(percent) / 100.0;
            assert!(confirmation_rate(rate, rate) < 1.0 / required_evidence(0), "{rate}");
        }
        let total: f64 = (0..100_000).map(|earlier| 1.0 / required_evidence(earlier)).sum();
        assert!(total < FALSE_ALARM_RATE);
    }

    #[test]
    fn regressions_are_confirmed() {
        assert!(evidence(7, 0, 7) < required_evidence(0));
        assert!(evidence(8, 0, 8) >= required_evidence(0));
        assert!(confirmation_rate(0.5, 0.0) > 0.99);
        assert!(confirmation_rate(0.2, 0.0) > 0.7);
        assert!(confirmation_rate(1.0, 0.25) > 0.8);
        assert!(confirmation_rate(0.7, 0.1) > 0.7);
    }
}
