//! Compares the distribution of failover times with real clusters on one host. The main case kills
//! one of three masters with SIGKILL; the others vary the cluster and the fault.

use crate::bands::{Real, describe, mismatches, on_one_host, sweep};
use sim_analysis::sweep::Distribution;
use sim_core::Span;

/// The number of seeds for each of the six combinations of killed master and observer. This gives
/// about 1,000 runs in total.
const SEEDS: u64 = 167;

/// Builds a scenario that kills a master at a random time. The real measurements were taken on a
/// surviving master.
fn kill_a_master(node_timeout: u64, victim: u64) -> String {
    // Start all nodes within 300 ms, which is less than the shortest node timeout.
    let cluster = "masters = 3\nreplicas-per-master = 1\nformed = true\nspread = \"300ms\"";
    let steps = format!(r#""wait 13s..14s", "kill {}", "wait 10s""#, 7_000 + victim);
    on_one_host(node_timeout, cluster, &steps)
}

/// Compares the times to PFAIL, FAIL, promotion and `cluster_state:ok` with real figures, each
/// given as (min, median, p90, max).
#[track_caller]
fn assert_like_real(node_timeout: u64, real: [(u64, u64, u64, u64); 4]) {
    let mut times: [Vec<_>; 4] = Default::default();
    for combination in 0..6 {
        let victim = combination % 3;
        let observer = 7_000 + (victim + 1 + combination / 3) % 3;
        let scenario = kill_a_master(node_timeout, victim);
        let (pfail, fail) =
            (format!("kill -> pfail by {observer}"), format!("kill -> fail by {observer}"));
        let measures = [&pfail, &fail, "promotion", "ok"];
        let results = sweep(&scenario, &measures, combination * SEEDS, SEEDS);
        for (measure, times) in times.iter_mut().enumerate() {
            times.extend(results.times(measure));
        }
    }
    let names = ["PFAIL", "FAIL", "promoted", "ok"];
    let mut failures = Vec::new();
    for ((name, times), (min, median, p90, max)) in names.iter().zip(times).zip(real) {
        assert_eq!(times.len() as u64, 6 * SEEDS, "every cluster should recover");
        let simulated: Distribution = times.into_iter().collect();
        let real = Real { min, median, p90, max, runs: None };
        println!("{}", describe(name, &simulated, real));
        failures.extend(
            mismatches(&simulated, real).into_iter().map(|misfit| format!("{name}: {misfit}")),
        );
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
#[ignore = "slow"]
fn failover_times_match_real_with_2s_timeout() {
    assert_like_real(
        2_000,
        [
            (2_070, 2_660, 2_980, 3_010),
            (2_250, 2_940, 3_600, 3_710),
            (2_900, 3_780, 4_330, 4_670),
            (2_940, 3_800, 4_380, 4_720),
        ],
    );
}

#[test]
#[ignore = "slow"]
fn failover_times_match_real_with_500ms_timeout() {
    assert_like_real(
        500,
        [
            (510, 620, 750, 790),
            (620, 770, 900, 930),
            (1_290, 1_660, 1_860, 1_930),
            (1_340, 1_700, 1_910, 1_970),
        ],
    );
}

/// Measurements of real failovers and crashes, with one row per run and one column per event, in
/// milliseconds.
const REAL: &str = include_str!("../data/failovers.csv");

/// The columns of `REAL` that are measured from the first fault, and the corresponding sweep
/// events.
const SINCE_FAULT: [(&str, &str); 7] = [
    ("pfail-first", "pfail first"),
    ("pfail-last", "pfail last"),
    ("fail-first", "fail first"),
    ("fail-last", "fail last"),
    ("election", "election first"),
    ("promotion", "promotion first"),
    ("ok", "ok last"),
];

/// The columns of `REAL` that are measured from the end of the fault.
const SINCE_END: [(&str, &str); 3] = [
    ("cleared-first", "cleared first"),
    ("cleared-last", "cleared last"),
    ("restart-ok", "ok self"),
];

/// A cluster created by redis-cli, and a fault to inject at a random time.
struct Case {
    /// The name of this case in the CSV file.
    name: &'static str,
    node_timeout: u64,
    masters: u64,
    replicas_per_master: u64,
    fault: &'static str,
    /// The event that ends the fault, if any.
    end: Option<&'static str>,
    steps: &'static str,
    clusters: u64,
}

/// The number of simulated runs per case. Cases whose real sample contains a rare outlier use
/// `MANY_CLUSTERS`.
const CLUSTERS: u64 = 300;
const MANY_CLUSTERS: u64 = 3_000;

impl Case {
    fn scenario(&self) -> String {
        let nodes = self.masters * (1 + self.replicas_per_master);
        let addresses: String =
            (7_000..7_000 + nodes).map(|port| format!(" 127.0.0.1:{port}")).collect();
        // As in the real runs, all nodes start together, and the fault is only injected once the
        // replicas are set up.
        let steps = format!(
            r#"
            "wait 0s..1s",
            "start all",
            "redis-cli --cluster create{addresses} --cluster-replicas {} --cluster-yes",
            "wait until cluster ok within 30s",
            "wait 6s..13s",
            {}
            "#,
            self.replicas_per_master, self.steps
        );
        on_one_host(self.node_timeout, &format!("masters = {nodes}"), &steps)
    }

    /// Returns the real measurements in a column for this case.
    fn real(&self, column: &str) -> Distribution {
        let mut lines = REAL.lines().filter(|line| !line.starts_with('#'));
        let place = lines.next().unwrap().split(',').position(|name| name == column);
        let place = place.unwrap_or_else(|| panic!("no column {column}"));
        lines
            .map(|line| line.split(',').collect::<Vec<_>>())
            .filter(|fields| fields[0] == self.name && !fields[place].is_empty())
            .map(|fields| Span::millis(fields[place].parse().unwrap()))
            .collect()
    }

    #[track_caller]
    fn assert_like_real(&self) {
        let since_fault = SINCE_FAULT.iter().map(|to| (self.fault, to));
        let since_end =
            self.end.into_iter().flat_map(|end| SINCE_END.iter().map(move |to| (end, to)));
        let known: Vec<(&str, String, Distribution)> = since_fault
            .chain(since_end)
            .map(|(from, (column, to))| (*column, format!("{from} -> {to}"), self.real(column)))
            .filter(|(_, _, real)| real.count() > 0)
            .collect();
        assert!(!known.is_empty(), "no real measurements for {}", self.name);
        let measures: Vec<&str> = known.iter().map(|(_, measure, _)| measure.as_str()).collect();
        let results = sweep(&self.scenario(), &measures, 0, self.clusters);
        let mut failures = Vec::new();
        for (number, (column, _, real)) in known.iter().enumerate() {
            // The test for sampling error assumes this rank, which the recorded summaries also use.
            let at =
                |per_cent: usize| real.values()[(real.count() - 1) * per_cent / 100].as_millis();
            let [min, median, p90, max] = [0, 50, 90, 100].map(at);
            let real = Real { min, median, p90, max, runs: Some(real.count() as u32) };
            let simulated = results.distribution(number);
            println!("{} {}", self.name, describe(column, &simulated, real));
            let misfits = mismatches(&simulated, real);
            failures.extend(misfits.into_iter().map(|misfit| format!("{column}: {misfit}")));
        }
        assert!(failures.is_empty(), "{failures:#?}");
    }
}

#[test]
#[ignore = "slow"]
fn failover_times_match_real_with_five_masters() {
    Case {
        name: "one-of-five",
        node_timeout: 1_000,
        masters: 5,
        replicas_per_master: 1,
        fault: "kill",
        end: None,
        steps: r#""let victim = any master", "kill {victim}", "wait 5s""#,
        clusters: MANY_CLUSTERS,
    }
    .assert_like_real();
}

#[test]
#[ignore = "slow"]
fn failover_times_match_real_with_seven_masters() {
    Case {
        name: "one-of-seven",
        node_timeout: 5_000,
        masters: 7,
        replicas_per_master: 1,
        fault: "kill",
        end: None,
        steps: r#""let victim = any master", "kill {victim}", "wait 13s""#,
        clusters: CLUSTERS,
    }
    .assert_like_real();
}

#[test]
#[ignore = "slow"]
fn failover_times_match_real_with_two_replicas() {
    Case {
        name: "two-replicas",
        node_timeout: 1_500,
        masters: 3,
        replicas_per_master: 2,
        fault: "kill",
        end: None,
        // Wait long enough for a second election.
        steps: r#""let victim = any master", "kill {victim}", "wait 13s""#,
        clusters: CLUSTERS,
    }
    .assert_like_real();
}

#[test]
#[ignore = "slow"]
fn failover_times_match_real_for_a_paused_master() {
    Case {
        name: "frozen",
        node_timeout: 3_000,
        masters: 3,
        replicas_per_master: 1,
        fault: "pause",
        end: Some("resume"),
        steps: r#""let victim = any master", "pause {victim}", "wait 15s", "resume {victim}", "wait 1s""#,
        clusters: CLUSTERS,
    }
    .assert_like_real();
}

#[test]
#[ignore = "slow"]
fn failover_times_match_real_when_another_replica_dies_too() {
    Case {
        name: "with-a-replica",
        node_timeout: 2_000,
        masters: 3,
        replicas_per_master: 1,
        fault: "kill",
        end: None,
        steps: r#"
            "let victim = owner of slot 0",
            "let other = owner of slot 8192",
            "let too = replica of {other}",
            "kill {victim} {too}",
            "wait 10s"
        "#,
        clusters: CLUSTERS,
    }
    .assert_like_real();
}

#[test]
#[ignore = "slow"]
fn detection_times_match_real_with_four_masters() {
    Case {
        name: "one-of-four",
        node_timeout: 800,
        masters: 4,
        replicas_per_master: 0,
        fault: "segfault",
        end: Some("restart"),
        steps: r#""let victim = any master", "segfault {victim}", "wait 4s", "restart {victim}", "wait 3s""#,
        clusters: CLUSTERS,
    }
    .assert_like_real();
}

#[test]
#[ignore = "slow"]
fn quick_restart_matches_real_and_causes_no_failover() {
    let case = Case {
        name: "back-at-once",
        node_timeout: 1_000,
        masters: 3,
        replicas_per_master: 1,
        fault: "kill",
        end: Some("restart"),
        steps: r#""let victim = any master", "kill {victim}", "wait 100ms", "restart {victim}", "wait 5s""#,
        clusters: CLUSTERS,
    };
    case.assert_like_real();
    let noticed = sweep(&case.scenario(), &["kill -> pfail", "promotion"], 0, 100);
    assert_eq!([0, 1].map(|number| noticed.times(number).count()), [0, 0]);
}
