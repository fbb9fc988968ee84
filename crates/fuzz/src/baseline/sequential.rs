//! The sequential test that tells a regression from a race that both builds have.
//!
//! Under the null hypothesis, both builds fail a scenario with the same unknown probability. The
//! evidence is the likelihood of the runs if only the new build can fail, divided by their greatest
//! likelihood under the null hypothesis. By Ville's inequality, it ever reaches `1 / α` by chance
//! with a probability of at most α, so the test may stop or resume after any run.

/// The bound on the probability that any test of a comparison confirms a difference by chance.
const FALSE_ALARM_RATE: f64 = 0.002;
/// The number of tests that share the first half of that probability.
const EXPECTED_TESTS: f64 = 20.0;
/// The failure rates that a regression may have, with their prior probabilities.
const FAILURE_RATES: [(f64, f64); 4] = [(1.0, 0.5), (0.8, 0.2), (0.5, 0.2), (0.2, 0.1)];
/// The evidence that suffices if no alarm depends on it.
pub(super) const SUGGESTIVE: f64 = 100.0;

/// Returns the evidence after the new build has failed `failures` of `runs` fresh seeds, and the
/// baseline none.
pub(super) fn evidence(failures: usize, runs: usize) -> f64 {
    let likelihood = |rate: f64, runs: usize| {
        rate.powi(failures as i32) * (1.0 - rate).powi((runs - failures) as i32)
    };

    let if_regressed: f64 =
        FAILURE_RATES.iter().map(|&(rate, prior)| prior * likelihood(rate, runs)).sum();
    let common_rate = failures as f64 / (2 * runs).max(1) as f64;
    if_regressed / likelihood(common_rate, 2 * runs)
}

/// Returns the evidence that confirms a difference. The reciprocals form a telescoping series, so
/// their sum stays below [`FALSE_ALARM_RATE`] however long the comparison runs.
pub(super) fn required_evidence(earlier_tests: usize) -> f64 {
    let position = EXPECTED_TESTS + earlier_tests as f64;
    position * (position + 1.0) / (EXPECTED_TESTS * FALSE_ALARM_RATE)
}

/// How long a test continues while the new build passes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Patience {
    /// Enough runs for a failure rate of 50 % or more.
    Brief,
    /// Enough runs for a failure rate of about 20 %.
    Thorough,
}

impl Patience {
    pub(super) fn is_exhausted(self, failures: usize, runs: usize) -> bool {
        let allowed_passes = match self {
            Patience::Brief => 3 + 2 * failures,
            Patience::Thorough => 10 + 6 * failures,
        };
        runs - failures >= allowed_passes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the exact probability that the first test of a comparison confirms a difference.
    fn confirmation_rate(new_rate: f64, baseline_rate: f64) -> f64 {
        let mut confirmed = 0.0;
        // The probability that the test is still running, by the number of failures.
        let mut running = vec![1.0];
        for runs in 1..200 {
            let mut next = vec![0.0; runs + 1];
            for (failures, probability) in running.iter().enumerate() {
                let unshared = probability * (1.0 - baseline_rate);
                if evidence(failures + 1, runs) >= required_evidence(0) {
                    confirmed += unshared * new_rate;
                } else {
                    next[failures + 1] += unshared * new_rate;
                }
                if !Patience::Thorough.is_exhausted(failures, runs) {
                    next[failures] += unshared * (1.0 - new_rate);
                }
            }
            running = next;
        }
        assert!(running.iter().sum::<f64>() < 1e-12, "the test must end");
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
        assert!(evidence(7, 7) < required_evidence(0));
        assert!(evidence(8, 8) >= required_evidence(0));
        assert!(confirmation_rate(0.5, 0.0) > 0.99);
        assert!(confirmation_rate(0.2, 0.0) > 0.7);
    }
}
