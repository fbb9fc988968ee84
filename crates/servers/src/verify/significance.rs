//! Statistical tests for comparing a few real runs with many simulated runs.

use sim_runner::sweep::Distribution;
use sim_store::time::Span;

/// The result of a significance test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Significance {
    /// No significant difference was found.
    Same,
    /// The difference is statistically significant.
    Differs,
    /// The sample is too small to decide.
    TooFewRuns,
}

/// The minimum number of simulated runs for a significance test with only one real run.
pub const SEEDS_MIN: usize = 50;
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
const JITTER: Span = Span::millis(40);

/// Compares a real frequency (`real` out of `runs`) with a simulated one (`simulated` out of
/// `all`), using a beta-binomial test. Unlike a binomial test, it allows for the sampling error of
/// the simulated frequency, which matters once there are many real runs.
#[must_use]
pub fn share(real: usize, runs: usize, simulated: usize, all: usize) -> Significance {
    let (hits, misses) = (simulated as f64 + 0.5, (all - simulated) as f64 + 0.5);
    let tail = at_most(real, runs, hits, misses).min(at_most(runs - real, runs, misses, hits));
    let is_certain = simulated == 0 || simulated == all;
    let limit = if is_certain && runs < RUNS_MIN { UNANIMOUS_LINE_ALPHA } else { LINE_ALPHA };
    if tail < limit { Significance::Differs } else { Significance::Same }
}

/// Returns the probability of at most `times` successes in `of` trials, if the probability of a
/// success has a beta distribution with the parameters `hits` and `misses`.
fn at_most(times: usize, of: usize, hits: f64, misses: f64) -> f64 {
    // Use logarithms, because the first term underflows in a large sample.
    let all_miss = (0..of).map(|trial| (misses + trial as f64) / (hits + misses + trial as f64));
    let mut log_term: f64 = all_miss.map(f64::ln).sum();
    let mut sum = log_term.exp();
    for number in 0..times {
        let (done, left) = (number as f64, (of - number) as f64);
        log_term += (left / (done + 1.0) * (hits + done) / (misses + left - 1.0)).ln();
        sum += log_term.exp();
    }
    sum
}

/// Compares real and simulated timings with a two-sample Kolmogorov-Smirnov test. Outliers count as
/// a difference even in a small sample.
#[must_use]
pub fn times(real: &Distribution, simulated: &Distribution) -> Significance {
    let (Some(least), Some(most)) = (simulated.min(), simulated.max()) else {
        return if real.count() == 0 { Significance::Same } else { Significance::Differs };
    };
    // Allow a margin, since the simulated sample may not include the extremes.
    let margin = Span((most.0 - least.0) / 4).max(JITTER.times(4));
    let is_outside = |value: &&Span| value.0 + margin.0 < least.0 || value.0 > most.0 + margin.0;
    let outside = real.values().iter().filter(is_outside).count();
    if outside * 10 > real.count() {
        return Significance::Differs;
    }
    if real.count() < RUNS_MIN {
        return Significance::TooFewRuns;
    }
    let count = (real.count() as f64, simulated.count() as f64);
    let limit = KS_CRITICAL_VALUE * (1.0 / count.0 + 1.0 / count.1).sqrt();
    // Shift the second distribution by the jitter, so that small offsets are ignored.
    let is_apart = |earlier: &Distribution, later: &Distribution| {
        earlier.values().iter().any(|&value| {
            let share = |of: &Distribution, until: u64| {
                of.values().partition_point(|value| value.0 <= until) as f64 / of.count() as f64
            };
            share(earlier, value.0) - share(later, value.0 + JITTER.0) > limit
        })
    };
    match is_apart(real, simulated) || is_apart(simulated, real) {
        true => Significance::Differs,
        false => Significance::Same,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_store::rng::{Purpose, Seed};

    fn uniform_sample(seed: u64, count: u64, low: u64, high: u64) -> Distribution {
        let draw = |number| {
            let mut stream = Seed(seed).stream(Purpose::Script, number, 0);
            stream.span(Span::millis(low), Span::millis(high))
        };
        (0..count).map(draw).collect()
    }

    #[test]
    fn detects_shifted_distributions() {
        let simulated = uniform_sample(1, 500, 2_000, 4_000);
        let called = |low, high, likeness| {
            (2..102)
                .filter(|&seed| times(&uniform_sample(seed, 20, low, high), &simulated) == likeness)
                .count()
        };
        assert!(called(2_000, 4_000, Significance::Same) >= 98);
        assert!(called(3_200, 5_000, Significance::Differs) >= 98);
        assert_eq!(
            times(&uniform_sample(3, 2, 2_000, 4_000), &simulated),
            Significance::TooFewRuns
        );
        assert_eq!(times(&uniform_sample(3, 1, 9_000, 9_001), &simulated), Significance::Differs);
    }

    #[test]
    fn single_run_only_differs_from_unanimous_seeds() {
        assert_eq!(share(1, 1, 0, SEEDS_MIN), Significance::Differs);
        assert_eq!(share(1, 1, 0, 200), Significance::Differs);
        assert_eq!(share(0, 1, 200, 200), Significance::Differs);
        assert_eq!(share(1, 1, 3, 200), Significance::Same);
        assert_eq!(share(0, 20, 100, 200), Significance::Differs);
        assert_eq!(share(7, 20, 100, 200), Significance::Same);
    }

    #[test]
    fn many_real_runs_do_not_turn_sampling_error_into_a_difference() {
        assert_eq!(share(2, 20, 0, 200), Significance::Same);
        assert_eq!(share(5, 20, 0, 200), Significance::Differs);
        assert_eq!(share(5_000, 10_000, 90, 200), Significance::Same);
        assert_eq!(share(5_000, 10_000, 50, 200), Significance::Differs);
        assert_eq!(share(10_000, 10_000, 200, 200), Significance::Same);
    }
}
