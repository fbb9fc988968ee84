//! Statistics for comparing simulated timings with measurements of real clusters.

use std::num::NonZeroUsize;

use sim_analysis::sweep::{Distribution, Measure, Results, Sweep};
use sim_core::Span;
use sim_runner::Ending;

/// How far a real minimum or maximum may lie outside the simulated range, to allow for scheduling
/// jitter.
const SLACK_MS: u64 = 100;

/// The time to fork, load and schedule a real process. Differences below this are ignored, because
/// a relative tolerance is meaningless at that scale.
pub(crate) const EXEC_MS: u64 = 15;

/// Timings measured on real clusters, in milliseconds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Real {
    pub(crate) min: u64,
    pub(crate) median: u64,
    pub(crate) p90: u64,
    pub(crate) max: u64,
    /// The sample size, or `None` if it is large enough to ignore sampling error.
    pub(crate) runs: Option<u32>,
}

/// Builds a scenario in which all nodes run on one host.
pub(crate) fn on_one_host(node_timeout: u64, cluster: &str, steps: &str) -> String {
    format!(
        r#"
        [config]
        cluster-node-timeout = {node_timeout}
        [network]
        latency = "50us..150us"
        [cluster]
        {cluster}
        [script]
        steps = [{steps}]
        "#
    )
}

/// Runs a scenario with `count` seeds starting at `first`, and asserts that every run succeeds.
#[track_caller]
pub(crate) fn sweep(scenario: &str, measures: &[&str], first: u64, count: u64) -> Results {
    let plan = sim_scenario::load("sweep.toml", scenario.as_bytes(), &[])
        .unwrap_or_else(|rejected| panic!("{}", rejected.render()));
    let parse = |name: &&str| Measure::parse(name, &plan).unwrap_or_else(|bad| panic!("{bad:?}"));
    let measures: Vec<Measure> = measures.iter().map(parse).collect();
    let seeds = format!("{first}..{}", first + count - 1).parse().unwrap();
    let threads = std::thread::available_parallelism().unwrap_or(NonZeroUsize::MIN);
    let results = Sweep { plan: &plan, measures: &measures, seeds }.run(threads, &|| {}).unwrap();
    for run in &results.runs {
        assert_eq!(run.ending, Ending::Done, "seed {}: {:?}", run.seed.0, run.failure);
    }
    results
}

fn ms(span: Option<Span>) -> u64 {
    span.expect("the measured event should have occurred").as_millis()
}

/// Returns the mismatches between simulated and real timings.
///
/// The median may differ by 7% and the 90th percentile by 10%, or by more if sampling error
/// explains the difference. The real minimum and maximum must lie within the simulated range.
pub(crate) fn mismatches(simulated: &Distribution, real: Real) -> Vec<String> {
    let mut mismatches = Vec::new();
    let quantiles = [("median", 50, real.median, 7), ("p90", 90, real.p90, 10)];
    for (name, percent, real_ms, tolerance) in quantiles {
        let simulated_ms = ms(simulated.percentile(percent));
        let difference = simulated_ms.abs_diff(real_ms);
        let in_band = difference * 100 <= real_ms * tolerance;
        if !in_band && difference <= EXEC_MS {
            println!(
                "  {name}: {simulated_ms}, real {real_ms}: out of tolerance, but within process startup time"
            );
        }
        let near = in_band || difference <= EXEC_MS;
        let by_chance = real
            .runs
            .is_some_and(|runs| is_within_sampling_error(simulated, percent, real_ms, runs));
        if !near && by_chance {
            println!(
                "  {name}: {simulated_ms}, real {real_ms}: out of tolerance, but within sampling error"
            );
        }
        if !near && !by_chance {
            mismatches.push(format!("{name}: {simulated_ms}, real {real_ms}"));
        }
    }
    let (min, max) = (ms(simulated.min()), ms(simulated.max()));
    if real.min + SLACK_MS < min || real.max > max + SLACK_MS {
        mismatches.push(format!("{min} to {max}, real {} to {}", real.min, real.max));
    }
    mismatches
}

/// Formats a one-line comparison of simulated and real timings.
pub(crate) fn describe(name: &str, simulated: &Distribution, real: Real) -> String {
    let simulated_ms = [0, 50, 90, 100].map(|per_cent| ms(simulated.percentile(per_cent)));
    let real_ms = [real.min, real.median, real.p90, real.max];
    let runs = real.runs.map_or_else(String::new, |runs| format!(" in {runs} runs"));
    format!("{name}: {simulated_ms:?} in {}, real {real_ms:?}{runs}", simulated.count())
}

/// Returns true if sampling error can explain the difference from the real percentile. This is a
/// two-sided test at the 0.1% level, for a sample size of `runs`.
pub(crate) fn is_within_sampling_error(
    simulated: &Distribution,
    percent: usize,
    real_ms: u64,
    runs: u32,
) -> bool {
    let rank = (runs as usize - 1) * percent / 100;
    let values = simulated.values();
    let share = |count: usize| count as f64 / values.len() as f64;
    let below = share(values.iter().filter(|value| value.as_millis() < real_ms).count());
    let not_above = share(values.iter().filter(|value| value.as_millis() <= real_ms).count());
    // The sample percentile is at most `real_ms` if more than `rank` values are at most `real_ms`.
    let low = at_least(rank + 1, runs, not_above);
    let high = 1.0 - at_least(rank + 1, runs, below);
    low.min(high) > 0.0005
}

/// Returns the binomial probability of at least `wanted` successes in `tries` trials.
fn at_least(wanted: usize, tries: u32, chance: f64) -> f64 {
    let mut weights = vec![1.0_f64];
    for _ in 0..tries {
        let mut next = vec![0.0; weights.len() + 1];
        for (successes, weight) in weights.iter().enumerate() {
            next[successes] += weight * (1.0 - chance);
            next[successes + 1] += weight * chance;
        }
        weights = next;
    }
    weights.iter().skip(wanted).sum()
}

/// Returns the asymptotic p-value of a two-sample Kolmogorov-Smirnov test. Values that differ by at
/// most `slack` are treated as equal.
pub(crate) fn ks_p_value(one: &[u64], other: &[u64], slack: u64) -> f64 {
    let share = |values: &[u64], limit: u64| {
        values.iter().filter(|&&value| value <= limit).count() as f64 / values.len() as f64
    };
    let apart = |&limit: &u64| {
        let ahead = |a, b| share(a, limit) - share(b, limit + slack);
        ahead(one, other).max(ahead(other, one))
    };
    let distance = one.iter().chain(other).map(apart).fold(0.0, f64::max);
    let size = (one.len() * other.len()) as f64 / (one.len() + other.len()) as f64;
    let scaled = (size.sqrt() + 0.12 + 0.11 / size.sqrt()) * distance;
    if scaled < 0.3 {
        return 1.0; // The series below does not converge for small values.
    }
    let term = |k: i32| (-2.0 * f64::from(k * k) * scaled * scaled).exp();
    let sum: f64 = (1..=100).map(|k| if k % 2 == 1 { term(k) } else { -term(k) }).sum();
    (2.0 * sum).clamp(0.0, 1.0)
}
