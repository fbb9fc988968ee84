//! Summarises the samples of one node timeout.

use serde::Serialize;

use crate::tradeoff::{PAUSE_RUN_DURATION, TradeoffCase, TradeoffSample};
use sim_analysis::sweep::Distribution;
use sim_core::Span;

/// The standard normal quantile for a two-sided 95% interval.
const Z_95: f64 = 1.96;

/// One point of the curve.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(crate) struct TradeoffPoint {
    pub(crate) timeout_us: u64,
    pub(crate) runs: usize,
    /// The percentiles of the detection time. An undetected crash ranks above every detected one,
    /// and a percentile that falls on such a run is `None`.
    pub(crate) detection_p10_us: Option<u64>,
    pub(crate) detection_median_us: Option<u64>,
    pub(crate) detection_p90_us: Option<u64>,
    pub(crate) undetected: usize,
    /// The number of crashes without a failover, including the undetected ones.
    pub(crate) unreplaced: usize,
    pub(crate) false_failovers: u64,
    /// The false failovers per hour of virtual time, with an approximate 95% confidence interval.
    pub(crate) per_hour: f64,
    pub(crate) per_hour_low: f64,
    pub(crate) per_hour_high: f64,
    /// The seed whose pause run has the earliest false failover.
    pub(crate) example_seed: Option<u64>,
}

impl TradeoffPoint {
    /// Summarises at least one sample.
    pub(crate) fn of(case: &TradeoffCase, samples: &[TradeoffSample]) -> TradeoffPoint {
        // An undetected crash ranks above every detected one.
        const NEVER: u64 = u64::MAX;
        let times: Distribution =
            samples.iter().map(|sample| Span(sample.detection_us.unwrap_or(NEVER))).collect();
        let percentile =
            |rank| times.percentile(rank).map(Span::as_micros).filter(|&us| us != NEVER);

        // The rates of false failovers are rounded to one decimal.
        const MS_PER_HOUR: f64 = 3_600_000.0;
        let counts: Vec<f64> =
            samples.iter().map(|sample| f64::from(sample.false_failovers)).collect();
        let hours = samples.len() as f64 * PAUSE_RUN_DURATION.as_millis() as f64 / MS_PER_HOUR;
        let [per_hour_low, per_hour, per_hour_high] =
            total_with_interval(&counts).map(|count| (count / hours * 10.0).round() / 10.0);

        // As an example, choose the run with the earliest false failover.
        let examples = samples.iter().filter(|sample| sample.false_failovers > 0);
        let example = examples.min_by_key(|sample| sample.first_failover_us.unwrap_or(NEVER));
        TradeoffPoint {
            timeout_us: case.timeout.as_micros(),
            runs: samples.len(),
            detection_p10_us: percentile(10),
            detection_median_us: percentile(50),
            detection_p90_us: percentile(90),
            undetected: samples.iter().filter(|sample| sample.detection_us.is_none()).count(),
            unreplaced: samples.iter().filter(|sample| !sample.replaced).count(),
            false_failovers: samples.iter().map(|sample| u64::from(sample.false_failovers)).sum(),
            per_hour,
            per_hour_low,
            per_hour_high,
            example_seed: example.map(|sample| sample.seed),
        }
    }
}

/// Returns `[low, total, high]`, using the score interval for a Poisson count. Jitter causes
/// failovers in bursts, so the interval is widened if the counts are overdispersed.
fn total_with_interval(counts: &[f64]) -> [f64; 3] {
    let runs = counts.len() as f64;
    let total: f64 = counts.iter().sum();
    let mean = total / runs;
    let squares: f64 = counts.iter().map(|count| (count - mean) * (count - mean)).sum();
    let has_variance = total > 0.0 && counts.len() > 1;
    let dispersion = if has_variance { (squares / (runs - 1.0) / mean).max(1.0) } else { 1.0 };
    let shift = dispersion * Z_95 * Z_95 / 2.0;
    let margin = (shift * (2.0 * total + shift)).sqrt();
    [(total + shift - margin).max(0.0), total, total + shift + margin]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn point(runs: &[(Option<u64>, u32)]) -> TradeoffPoint {
        let case = TradeoffCase::new(Span::secs(1), Span::ZERO, Span::ZERO, None).unwrap();
        let sample = |(&(detection_us, false_failovers), seed)| TradeoffSample {
            seed,
            detection_us,
            replaced: false,
            false_failovers,
            first_failover_us: None,
        };
        TradeoffPoint::of(&case, &runs.iter().zip(1..).map(sample).collect::<Vec<_>>())
    }

    #[test]
    fn undetected_crashes_count_as_slowest() {
        let point = point(&[(None, 0), (Some(7), 0), (None, 0), (Some(5), 0), (None, 0)]);
        assert_eq!((point.detection_p10_us, point.detection_median_us), (Some(5), None));
        assert_eq!(point.undetected, 3);
    }

    #[test]
    fn interval_is_not_empty_without_failovers() {
        let point = point(&[(Some(1), 0); 60]);
        assert_eq!([point.per_hour_low, point.per_hour, point.per_hour_high], [0.0, 0.0, 3.8]);
        assert_eq!(point.example_seed, None);
    }

    #[test]
    fn bursts_widen_the_interval() {
        let even = point(&[(Some(1), 1); 60]);
        assert_eq!([even.per_hour_low, even.per_hour, even.per_hour_high], [46.6, 60.0, 77.2]);
        let bursts = point(&[&[(Some(1), 0); 54][..], &[(Some(1), 10); 6]].concat());
        assert_eq!((bursts.per_hour, bursts.example_seed), (60.0, Some(55)));
        assert!(bursts.per_hour_low < 30.0 && bursts.per_hour_high > 120.0, "{bursts:?}");
    }
}
