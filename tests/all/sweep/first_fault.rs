//! The default measures of a scenario in which nothing crashes.

use std::collections::BTreeMap;

use crate::support::project::{Finished, Project};

fn sweep(steps: &str, options: &[&str]) -> Finished {
    let project = Project::with(&[("a", steps)]);
    let mut command = project.command("sweep a --seeds 1 --set config.cluster-node-timeout=500");
    Finished::of(command.args(options))
}

/// Returns the durations of one run in microseconds, by the name of their measure.
#[track_caller]
fn durations(steps: &str, options: &[&str]) -> BTreeMap<String, u64> {
    let finished = sweep(steps, &[options, &["--format", "csv"]].concat());
    let rows: Vec<&str> = finished.assert(0, &[]).stdout.lines().collect();
    let cells = std::iter::zip(rows[0].split(','), rows[rows.len() - 1].split(',')).skip(3);
    cells.filter_map(|(name, value)| Some((name.to_owned(), value.parse().ok()?))).collect()
}

#[track_caller]
fn assert_times_failover(steps: &str, start: &str) {
    // The wait would show up in a duration that began too early.
    let durations = durations(&format!("wait 10s\n{steps}\nwait 5s"), &[]);
    let [pfail, promotion] = ["pfail first", "promotion first"].map(|end| {
        *durations
            .get(&format!("{start} -> {end}"))
            .unwrap_or_else(|| panic!("{steps}: {durations:?}"))
    });
    assert!(
        200_000 < pfail && pfail < promotion && promotion < 5_000_000,
        "{steps}: {durations:?}"
    );
}

#[test]
fn a_failover_is_timed_from_the_end_of_the_process() {
    assert_times_failover("docker stop 7002", "stop");
    assert_times_failover("delete pod 7002 for 30s", "stop");
    assert_times_failover("on 7002 shutdown nosave", "shutdown");
}

#[test]
fn a_failover_is_timed_from_any_other_fault() {
    assert_times_failover("pause 7002", "pause");
    assert_times_failover("isolate 7002", "partition");
    assert_times_failover("delay 7002 <-> rest 20s", "fault");
    assert_times_failover("after 1s redis-cli -p 7002 debug sleep 4", "fault");
}

#[test]
fn an_outage_is_preferred_to_an_earlier_slow_link() {
    assert_times_failover(
        "delay 7000 -> 7001 1ms\nwait 10s\npause 7002\nwait 3s\nstop 7003",
        "pause",
    );
}

#[test]
fn a_stopped_node_rejoins() {
    let durations = durations("stop 7002\nwait 5s\nstart 7002\nwait 5s", &[]);
    assert!(durations["restart -> cleared last"] < 2_000_000, "{durations:?}");
}

#[test]
fn a_crash_keeps_the_short_names() {
    let durations = durations("pause 7003\nwait 1s\nkill 7002\nwait 5s", &[]);
    assert!(durations.contains_key("pfail") && !durations.keys().any(|name| name.contains("->")));
}

#[test]
fn a_suggested_measure_has_a_value() {
    let cases: [(&str, &[&str], &str); _] = [
        ("wait 1s", &[], "slot-seconds"),
        ("failover 7003\nwait 1s", &[], "command -> promotion"),
        ("stop 7002\nwait 5s", &["--measure", "promotion"], "stop -> promotion first"),
        ("pause 7002\nwait 5s", &["--measure", "kill -> fail"], "pause -> fail"),
    ];
    for (steps, options, suggestion) in cases {
        sweep(steps, options).assert(2, &[suggestion]);
        assert!(durations(steps, &["--measure", suggestion]).contains_key(suggestion), "{steps}");
    }
}

#[test]
fn the_node_timeout_separates_the_next_ping_from_the_quorum() {
    let durations = durations("wait 10s\nkill 7002\nwait 5s", &[]);
    let timed_out = durations["next-ping"] + 500_000;
    assert!(durations["next-ping"] < 450_000, "{durations:?}");
    assert!(
        durations["pfail"] <= timed_out && timed_out <= durations["fail-first"],
        "{durations:?}"
    );
}
