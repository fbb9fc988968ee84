//! Compares the time to detect a crash, and to clear FAIL afterwards, with real clusters. One of
//! three masters crashes with DEBUG SEGFAULT and is restarted after a short, medium or long delay.

use crate::bands::{Real, describe, mismatches, on_one_host, sweep};
use sim_analysis::sweep::{Distribution, Results};

/// Measurements of real clusters, by node timeout and quantity.
const REAL: &str = include_str!("../data/detection.csv");

/// The number of simulated runs per node timeout and restart delay.
const SEEDS: u64 = 1_000;

/// Pairs of a quantity name in the CSV file and the corresponding sweep measure.
const MEASURES: [(&str, &str); 10] = [
    ("pfail-first", "segfault -> pfail first"),
    ("pfail-last", "segfault -> pfail last"),
    ("fail-first", "segfault -> fail first"),
    ("down-first", "segfault -> down first"),
    ("down-last", "segfault -> down last"),
    ("restart-ok", "restart -> ok self"),
    ("fail-cleared-first", "fail first -> cleared first"),
    ("fail-cleared-last", "fail first -> cleared last"),
    ("cleared-first", "restart -> cleared first"),
    ("cleared-last", "restart -> cleared last"),
];

/// The delays between FAIL and the restart, as (CSV name, minimum, maximum). A delay of `(n, ms)`
/// means `n / 10` node timeouts plus `ms` milliseconds.
///
/// The delays of the late restarts were not recorded, so they are inferred from how long the node
/// stayed in FAIL. As a result, this test does not independently verify the maximum time to clear
/// FAIL.
const RESTARTS: [(&str, Delay, Delay); 3] =
    [("soon", (0, 500), (0, 500)), ("later", (5, 0), (15, 0)), ("late", (25, 500), (25, 1_200))];

type Delay = (u64, u64);

fn real(timeout: u64, quantity: &str) -> Option<Real> {
    let start = format!("{timeout},{quantity},");
    let numbers = REAL.lines().find_map(|line| line.strip_prefix(&start))?;
    let numbers: Vec<u64> = numbers.split(',').map(|number| number.parse().unwrap()).collect();
    let &[min, median, p90, max, runs] = numbers.as_slice() else { panic!("{numbers:?}") };
    Some(Real { min, median, p90, max, runs: Some(runs as u32) })
}

fn crash_and_restart(timeout: u64, from: Delay, to: Delay) -> String {
    let [from, to] = [from, to].map(|(tenths, ms)| timeout * tenths / 10 + ms);
    let clear = 3 * timeout;
    let steps = format!(
        r#"
        "wait 20s..40s",
        "segfault 7002",
        "wait until 7000 sees 7002 fail",
        "wait {from}ms..{to}ms",
        "restart 7002",
        "wait {clear}ms",
        "expect cluster ok",
        "#
    );
    on_one_host(timeout, "masters = 3\nformed = true\nspread = \"300ms\"", &steps)
}

/// Compares every quantity that was measured for this node timeout.
#[track_caller]
fn assert_like_real(timeout: u64) {
    let measures = MEASURES.map(|(_, measure)| measure);
    let sweeps = RESTARTS.map(|(class, from, to)| {
        let runs = real(timeout, &format!("{class}-cleared-first")).unwrap().runs.unwrap();
        let results = sweep(&crash_and_restart(timeout, from, to), &measures, 0, SEEDS);
        (class, runs as usize, results)
    });
    // The real measurements pool all three restart delays, so pool the simulated runs in the same
    // proportions.
    let total: usize = sweeps.iter().map(|(_, runs, _)| runs).sum();
    let mut failures = Vec::new();
    let mut compare = |name: &str, simulated: Distribution| {
        let Some(real) = real(timeout, name) else { return };
        println!("{timeout} {}", describe(name, &simulated, real));
        failures.extend(
            mismatches(&simulated, real).into_iter().map(|misfit| format!("{name}: {misfit}")),
        );
    };
    for (number, (name, _)) in MEASURES.iter().enumerate() {
        let share = |(_, runs, results): &(&str, usize, Results)| {
            let share = SEEDS as usize * runs / total;
            results.times(number).take(share).collect::<Vec<_>>()
        };
        compare(name, sweeps.iter().flat_map(share).collect());
        for (class, _, results) in &sweeps {
            compare(&format!("{class}-{name}"), results.distribution(number));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
#[ignore = "slow"]
fn detection_times_match_real_with_1s_timeout() {
    assert_like_real(1_000);
}

#[test]
#[ignore = "slow"]
fn detection_times_match_real_with_3s_timeout() {
    assert_like_real(3_000);
}

#[test]
#[ignore = "slow"]
fn detection_times_match_real_with_5s_timeout() {
    assert_like_real(5_000);
}

#[test]
#[ignore = "slow"]
fn detection_times_match_real_with_15s_timeout() {
    assert_like_real(15_000);
}
