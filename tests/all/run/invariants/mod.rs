//! Tests of the invariant checker on whole runs.

mod false_alarms;
mod harmless_faults;
mod properties;

use sim_engine::{Exemption, Invariant, Report};
use sim_runner::{Options, Silence};

use crate::common;
use crate::support::size::sample;

/// Runs `steps` under a write workload, with or without AOF, and returns the invariant report.
fn run_with_workload(steps: &str, appendonly: bool) -> Report {
    let head = common::three_masters(1_000, &format!("appendonly = {appendonly}"));
    let text = format!(
        "{head}[[workload]]\nname = \"shop\"\nclients = 2\nrate = 50\nstarted = true\n\
         [script]\nsteps = [{steps}]\n"
    );
    let plan = sim_scenario::load("test", text.as_bytes(), &[]).unwrap();
    let options = Options { judged: true, ..Options::default() };
    sim_runner::run(&plan, &options, &mut Silence).report.unwrap()
}

fn violation_ids(report: &Report, invariant: Invariant) -> Vec<&'static str> {
    let violations = report.violations().filter(|violation| violation.invariant == invariant);
    violations.map(|violation| violation.id()).collect()
}

#[test]
fn empty_master_restart_loses_replicated_writes() {
    let steps =
        r#""wait 5s", "kill 7000", "start 7000", "wait 2s", "stop workload shop", "wait 1m""#;
    let id = "master-restarted-without-write";
    for (appendonly, expected) in [(false, &[id][..]), (true, &[])] {
        let report = run_with_workload(steps, appendonly);
        assert_eq!(violation_ids(&report, Invariant::ReplicatedWritesSurvive), expected);
        assert!(report.count(Invariant::ReplicatedWritesSurvive) > 0);
    }
}

#[test]
fn a_manual_failover_loses_nothing() {
    let steps = r#""wait 5s", "redis-cli -p 7003 cluster failover", "wait 5s", "stop workload shop", "wait 1m""#;
    let report = run_with_workload(steps, false);
    let harmless = Invariant::LosslessManualFailover;
    assert_eq!((violation_ids(&report, harmless), report.count(harmless)), (Vec::new(), 1));
}

#[test]
fn migrate_copy_leaves_two_copies_of_a_key() {
    let with = |option| {
        let steps = format!(
            r#""stop workload shop", "redis-cli -p 7002 set foo bar",
            "redis-cli -p 7000 cluster setslot 12182 importing {{7002.id}}",
            "redis-cli -p 7002 cluster setslot 12182 migrating {{7000.id}}",
            "redis-cli -p 7002 migrate 127.0.0.1 7000 foo 0 1000{option}", "wait 1s""#
        );
        run_with_workload(&steps, false)
    };
    let one_copy = Invariant::NoDuplicateKeys;
    assert_eq!(violation_ids(&with(" copy"), one_copy), ["key-on-both-masters"]);
    let report = with("");
    assert_eq!((violation_ids(&report, one_copy), report.count(one_copy)), (Vec::new(), 1));
}

/// Runs a scenario and returns its invariant report.
fn check_invariants(text: &str) -> Report {
    let plan = sim_scenario::load("test", text.as_bytes(), &[]).unwrap();
    let options = Options { judged: true, ..Options::default() };
    sim_runner::run(&plan, &options, &mut Silence).report.unwrap()
}

/// Runs `steps` on `masters` masters with one replica each, and returns the invariant report.
fn cluster(masters: u32, node_timeout: u32, more: &str, steps: &[&str]) -> Report {
    let steps: String = steps.iter().map(|step| format!("{step:?},")).collect();
    check_invariants(&format!(
        "[config]\ncluster-node-timeout = {node_timeout}\n{more}\n\
         [cluster]\nmasters = {masters}\nreplicas-per-master = 1\nformed = true\n\
         [script]\nsteps = [{steps}]\n"
    ))
}

/// Fails over two of five masters, then kills a third. If `is_cut` is true, the dead master's
/// replica cannot hear from the two new masters.
fn election_after_two_failovers(is_cut: bool) -> Report {
    let cut = if is_cut { "cut 7005 7006 -> 7009 for 12s" } else { "wait 1ms" };
    let steps = [cut, "send on 7005 7006 cluster failover", "wait 1s", "kill 7004", "wait 10s"];
    cluster(5, 2_000, "", &steps)
}

#[test]
fn majority_is_counted_over_the_actual_masters() {
    let elected = Invariant::ElectedByMajority;
    let id = "elected-with-stale-master-set";
    assert_eq!(violation_ids(&election_after_two_failovers(true), elected), [id]);
    let report = election_after_two_failovers(false);
    assert_eq!(violation_ids(&report, elected), [""; 0]);
    assert!(report.count(elected) >= 3);
}

#[test]
#[ignore = "slow"]
fn minority_cannot_become_a_majority_by_assigning_slots() {
    let minorities = Invariant::MinorityStopsServing;
    let mut steps = vec![
        "send on 7004 7006 7007 cluster reset",
        "send on 7004 7006 7007 cluster meet 127.0.0.1 7001",
        "wait 10s",
        "partition 7001 7004 7006 7007 | rest",
        "send on 7001 7004 7006 7007 cluster setslot 5000 node {7004.id}",
        "send on 7001 7004 7006 7007 cluster setslot 5001 node {7006.id}",
        "send on 7001 7004 7006 7007 cluster setslot 5002 node {7007.id}",
        "wait 1m",
    ];
    let more = "cluster-require-full-coverage = \"no\"";
    let report = cluster(4, 2_000, more, &steps);
    assert_eq!(violation_ids(&report, minorities).len(), 1, "{report:?}");
    steps.retain(|step| !step.contains("setslot"));
    let report = cluster(4, 2_000, more, &steps);
    assert_eq!(violation_ids(&report, minorities), [""; 0]);
    assert!(report.count(minorities) > 0);
}

#[test]
#[ignore = "slow"]
fn recently_demoted_replica_must_take_over() {
    let masters = Invariant::FailoverCompletes;
    let id = "master-not-replaced";
    for (link, expected) in [("cut 7004 -> 7001 for 1500ms", &[id][..]), ("wait 1ms", &[])] {
        let steps =
            [link, "redis-cli -p 7004 cluster failover force", "wait 1s", "kill 7004", "wait 2m"];
        let report = cluster(3, 2_000, "", &steps);
        assert_eq!(violation_ids(&report, masters), expected);
        assert!(report.count(masters) > 0);
    }
}

#[test]
fn replica_that_never_synced_is_exempt() {
    let steps = ["cut 7001 -> 7004 for 10s", "kill 7004", "start 7004", "wait 4s", "kill 7001"];
    let report = cluster(3, 2_000, "", &[&steps[..], &["wait 2m"]].concat());
    assert_eq!(violation_ids(&report, Invariant::FailoverCompletes), [""; 0]);
    assert_eq!(Vec::from_iter(report.exemptions()), [Exemption::NoCopy]);
}

#[test]
fn stale_message_that_unassigns_slots_is_detected() {
    let steps = [
        "wait 2s",
        "hold PONG 7004 -> 7002 for 4s",
        "wait 1500ms",
        "redis-cli -p 7004 cluster failover",
        "wait 3s",
    ];
    let report = cluster(3, 5_000, "", &steps);
    let id = "unassigned-by-stale-message";
    assert_eq!(violation_ids(&report, Invariant::OwnedSlotsStayAssigned), [id]);
}

#[test]
#[ignore = "slow"]
fn permanent_one_way_cut_does_not_exempt_liveness_checks() {
    let masters = Invariant::FailoverCompletes;
    // The dead master's replica gets no votes. An unrelated link stays cut throughout.
    let steps = [
        "cut 7005 -> 7004",
        "wait 1m",
        "cut 7000 -> 7003 for 4s",
        "redis-cli -p 7000 cluster bumpepoch",
        "wait 3s",
        "power-off 7000",
        "wait 2m",
    ];
    let report = cluster(3, 5_000, "", &steps);
    assert_eq!(violation_ids(&report, masters), ["master-not-replaced"]);
    let harmless = cluster(3, 5_000, "", &["cut 7005 -> 7004", "wait 1m", "kill 7000", "wait 2m"]);
    assert!(harmless.is_clean(), "{harmless:?}");
    for invariant in [masters, Invariant::FailureDetection, Invariant::SlotMapsConverge] {
        assert!(harmless.count(invariant) > 0, "{invariant}");
    }
}

#[test]
fn a_master_that_can_only_listen_stops_serving() {
    for cut in sample(1, ["cut 7000 -> 7001 7002", "cut 7001 7002 -> 7000"]) {
        let report = cluster(3, 2_000, "", &[cut, "wait 1m"]);
        assert_eq!(violation_ids(&report, Invariant::MinorityStopsServing), [""; 0], "{cut}");
        assert!(report.count(Invariant::MinorityStopsServing) > 0, "{cut}");
    }
}

#[test]
#[ignore = "slow"]
fn allowed_behaviour_violates_no_invariant() {
    for (path, text) in common::files_below("tests/data/no_violation", "toml") {
        let plan = sim_scenario::load("test", text.as_bytes(), &[]).unwrap();
        let expected = sim_fuzz::trial::expected_invariants(&plan);
        let report = check_invariants(&text);
        let violation = report.violations().find(|it| expected.contains(&it.invariant));
        assert_eq!(violation, None, "{}", path.display());
    }
}
