//! Compares simulated clusters with measurements recorded on real ones.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::cases::Case;
use super::logs::{Measured, is_count, measure};
use crate::bands::{EXEC_MS as LATE_MS, ks_p_value};

/// The recorded measurements, one line per case and measure. A line has one value per real run,
/// omitting runs in which the event did not occur.
const REAL: &str = include_str!("../../data/faults.csv");

/// The significance level. A smaller p-value fails the test.
const SIGNIFICANT: f64 = 0.001;

/// The number of simulated runs per real run. Large clusters use the smaller factor.
const RUNS_PER_SAMPLE: usize = 6;
const RUNS_PER_LARGE_SAMPLE: usize = 2;

/// The minimum sample size for comparing distributions. For smaller samples, only the frequency of
/// the event is compared.
const MIN_SAMPLES: usize = 5;

/// The real samples for one measure of a case.
struct Real {
    measure: &'static str,
    runs: usize,
    values: Vec<u64>,
}

fn real(case: &str) -> Vec<Real> {
    let parse = |line: &'static str| {
        let fields: Vec<&str> = line.split(',').collect();
        let &[name, runs, measure, values] = fields.as_slice() else { panic!("{line}") };
        let values = || values.split(' ').map(|value| value.parse().unwrap()).collect();
        (name == case).then(|| Real { measure, runs: runs.parse().unwrap(), values: values() })
    };
    REAL.lines().filter(|line| !line.starts_with('#')).filter_map(parse).collect()
}

/// Runs a case `runs` times, in parallel on all cores.
fn simulate(case: &Case, runs: usize) -> Vec<Measured> {
    let next = AtomicUsize::new(0);
    let measured = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                loop {
                    let run = next.fetch_add(1, Ordering::Relaxed);
                    if run >= runs {
                        return;
                    }
                    let result = measure(&case.scenario(run), case.fault, run as u64);
                    measured.lock().unwrap().push(result);
                }
            });
        }
    });
    measured.into_inner().unwrap()
}

/// Asserts that no measure of these cases differs significantly from the recording.
#[track_caller]
pub(crate) fn assert_like_real(cases: impl IntoIterator<Item = Case>) {
    let wrong = differences(cases);
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// Describes each measure of these cases that differs significantly from the recording.
pub(crate) fn differences(cases: impl IntoIterator<Item = Case>) -> Vec<String> {
    let mut wrong = Vec::new();
    for case in cases {
        let real = real(&case.name);
        assert!(!real.is_empty(), "no recording for {}", case.name);
        let factor = if case.nodes() > 20 { RUNS_PER_LARGE_SAMPLE } else { RUNS_PER_SAMPLE };
        let ours = simulate(&case, real[0].runs * factor);
        for Real { measure, runs, values } in real {
            let simulated: Vec<u64> =
                ours.iter().filter_map(|run| run.get(measure).copied()).collect();
            let happened = |times: &[u64], runs| -> Vec<u64> {
                (0..runs).map(|run| u64::from(run < times.len())).collect()
            };
            let mut p_value =
                ks_p_value(&happened(&values, runs), &happened(&simulated, ours.len()), 0);
            if values.len() >= MIN_SAMPLES && simulated.len() >= MIN_SAMPLES {
                let slack = if is_count(measure) { 0 } else { LATE_MS };
                p_value = p_value.min(ks_p_value(&values, &simulated, slack));
            }
            let counts = format!(
                "in {} of {}, real {} of {runs}",
                simulated.len(),
                ours.len(),
                values.len()
            );
            let times = format!("{:?}, real {:?}", deciles(&simulated), deciles(&values));
            let line = format!("{} {measure}: {times}, {counts}", case.name);
            println!("{line} ({p_value:.4})");
            if p_value < SIGNIFICANT {
                wrong.push(line);
            }
        }
    }
    wrong
}

/// Returns the 10th, 50th and 90th percentiles, or an empty vector if there are no values.
fn deciles(values: &[u64]) -> Vec<u64> {
    let mut sorted = values.to_vec();
    sorted.sort_unstable();
    let at = |per_cent| sorted.get(sorted.len().saturating_sub(1) * per_cent / 100).copied();
    [10, 50, 90].into_iter().filter_map(at).collect()
}
