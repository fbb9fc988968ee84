//! Statistical tests for comparing a few real runs with many simulated runs.

use sim_analysis::sweep::Distribution;
use sim_core::Span;

/// The result of a significance test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Significance {
    /// No significant difference was found.
    Same,
    /// The difference is statistically significant.
    Differs,
    /// The sample is too small to decide.
    TooFewRuns,
}

/// The minimum number of simulated runs for a significance test with only one real run.
pub(crate) const SEEDS_MIN: usize = 50;
/// The minimum sample size for comparing distributions.
pub const RUNS_MIN: usize = 8;
/// The significance level for comparing how often a line occurs. It is strict because each
/// comparison tests many lines.
const LINE_ALPHA: f64 = 0.000_1;
/// The significance level used when the simulated runs all agree on a line, and there are too few
/// real runs to reach the strict level.
const UNANIMOUS_LINE_ALPHA: f64 = 0.01;
/// The Kolmogorov-Smirnov critical value for a significance level of 0.001.
const KS_CRITICAL_VALUE: f64 = 1.95;
/// Smaller timing differences are treated as noise from scheduling and polling.
const TIMING_TOLERANCE: Span = Span::millis(40);

/// Compares a real frequency (`real` out of `runs`) with a simulated one (`simulated` out of
/// `all`), using a beta-binomial test. Unlike a binomial test, it allows for the sampling error of
/// the simulated frequency, which matters once there are many real runs.
#[must_use]
pub(crate) fn compare_proportions(
    real: usize,
    runs: usize,
    simulated: usize,
    all: usize,
) -> Significance {
    // The halves are the Jeffreys prior.
    let hits = simulated as f64 + 0.5;
    let misses = (all - simulated) as f64 + 0.5;
    let lower_tail = beta_binomial_cdf(real, runs, hits, misses);
    let upper_tail = beta_binomial_cdf(runs - real, runs, misses, hits);

    let is_unanimous = simulated == 0 || simulated == all;
    let alpha = if is_unanimous && runs < RUNS_MIN { UNANIMOUS_LINE_ALPHA } else { LINE_ALPHA };
    if lower_tail.min(upper_tail) < alpha { Significance::Differs } else { Significance::Same }
}

/// Returns the probability of at most `successes` in `trials`, if the probability of a success has
/// a beta distribution with the parameters `hits` and `misses`.
fn beta_binomial_cdf(successes: usize, trials: usize, hits: f64, misses: f64) -> f64 {
    // Begin with the probability of no success. It underflows in a large sample, so use logarithms.
    let all_miss =
        (0..trials).map(|trial| (misses + trial as f64) / (hits + misses + trial as f64));
    let mut log_term: f64 = all_miss.map(f64::ln).sum();
    let mut sum = log_term.exp();

    // Derive the probability of `count + 1` successes from that of `count`.
    for count in 0..successes {
        let succeeded = count as f64;
        let failed = (trials - count) as f64;
        let ratio = failed / (succeeded + 1.0) * (hits + succeeded) / (misses + failed - 1.0);
        log_term += ratio.ln();
        sum += log_term.exp();
    }
    sum
}

/// Compares real and simulated timings with a two-sample Kolmogorov-Smirnov test. Outliers count as
/// a difference even in a small sample.
#[must_use]
pub(crate) fn compare_times(real: &Distribution, simulated: &Distribution) -> Significance {
    let Some((min, max)) = simulated.min().zip(simulated.max()) else {
        return if real.count() == 0 { Significance::Same } else { Significance::Differs };
    };

    // At most a tenth of the real values may lie outside the simulated range.
    if count_outliers(real, min, max) * 10 > real.count() {
        return Significance::Differs;
    }
    if real.count() < RUNS_MIN {
        return Significance::TooFewRuns;
    }

    let size_factor = (1.0 / real.count() as f64 + 1.0 / simulated.count() as f64).sqrt();
    let critical_distance = KS_CRITICAL_VALUE * size_factor;
    if is_earlier(real, simulated, critical_distance)
        || is_earlier(simulated, real, critical_distance)
    {
        Significance::Differs
    } else {
        Significance::Same
    }
}

/// Counts the real values that lie well outside the simulated range from `min` to `max`.
fn count_outliers(real: &Distribution, min: Span, max: Span) -> usize {
    // Allow a margin, since the simulated sample may not include the extremes.
    let margin = Span((max.0 - min.0) / 4).max(TIMING_TOLERANCE.times(4));
    real.values()
        .iter()
        .filter(|value| value.0 + margin.0 < min.0 || value.0 > max.0 + margin.0)
        .count()
}

/// Returns true if the distribution function of `first` exceeds that of `second` by more than
/// `distance` anywhere. `second` is shifted by the jitter, so that small offsets are ignored.
fn is_earlier(first: &Distribution, second: &Distribution, distance: f64) -> bool {
    first.values().iter().any(|value| {
        fraction_up_to(first, value.0) - fraction_up_to(second, value.0 + TIMING_TOLERANCE.0)
            > distance
    })
}

fn fraction_up_to(sample: &Distribution, micros: u64) -> f64 {
    sample.values().partition_point(|value| value.0 <= micros) as f64 / sample.count() as f64
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::{RngPurpose, Seed};

    fn uniform_sample(seed: u64, count: u64, low: u64, high: u64) -> Distribution {
        let draw = |number| {
            let mut stream = Seed(seed).stream(RngPurpose::Script, number, 0);
            stream.span(Span::millis(low), Span::millis(high))
        };
        (0..count).map(draw).collect()
    }

    #[test]
    fn detects_shifted_distributions() {
        let simulated = uniform_sample(1, 500, 2_000, 4_000);
        let called = |low, high, likeness| {
            (2..102)
                .filter(|&seed| {
                    compare_times(&uniform_sample(seed, 20, low, high), &simulated) == likeness
                })
                .count()
        };
        assert!(called(2_000, 4_000, Significance::Same) >= 98);
        assert!(called(3_200, 5_000, Significance::Differs) >= 98);
        assert_eq!(
            compare_times(&uniform_sample(3, 2, 2_000, 4_000), &simulated),
            Significance::TooFewRuns
        );
        assert_eq!(
            compare_times(&uniform_sample(3, 1, 9_000, 9_001), &simulated),
            Significance::Differs
        );
    }

    #[test]
    fn single_run_only_differs_from_unanimous_seeds() {
        assert_eq!(compare_proportions(1, 1, 0, SEEDS_MIN), Significance::Differs);
        assert_eq!(compare_proportions(1, 1, 0, 200), Significance::Differs);
        assert_eq!(compare_proportions(0, 1, 200, 200), Significance::Differs);
        assert_eq!(compare_proportions(1, 1, 3, 200), Significance::Same);
        assert_eq!(compare_proportions(0, 20, 100, 200), Significance::Differs);
        assert_eq!(compare_proportions(7, 20, 100, 200), Significance::Same);
    }

    #[test]
    fn many_real_runs_do_not_turn_sampling_error_into_a_difference() {
        assert_eq!(compare_proportions(2, 20, 0, 200), Significance::Same);
        assert_eq!(compare_proportions(5, 20, 0, 200), Significance::Differs);
        assert_eq!(compare_proportions(5_000, 10_000, 90, 200), Significance::Same);
        assert_eq!(compare_proportions(5_000, 10_000, 50, 200), Significance::Differs);
        assert_eq!(compare_proportions(10_000, 10_000, 200, 200), Significance::Same);
    }
}
