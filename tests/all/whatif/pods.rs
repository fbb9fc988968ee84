//! Kubernetes faults in `sim whatif`.

use crate::support::project::Project;

/// Six pods on three workers. cache-2 and its only replica cache-5 are both on worker-3.
const PODS: &str = include_str!("../../data/whatif/pods.txt");

/// Asserts that the report for a fault contains each text, regardless of line breaks.
#[track_caller]
fn assert_report(fault: &str, texts: &[&str]) {
    let options = "--runs 1 --rate 10 --set config.cluster-node-timeout=3000";
    let finished =
        Project::with(&[("pods.txt", PODS)]).sim(&format!("whatif pods.txt {fault} {options}"));
    let report = finished.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    for text in texts {
        assert!(report.contains(text), "no `{text}` in:\n{}{}", finished.stdout, finished.stderr);
    }
}

#[test]
fn a_deleted_master_needs_only_a_hook() {
    let texts = ["add `prestop failover` to the fault", "grace period 30 s", "no preStop hook"];
    assert_report("kubectl delete pod cache-2", &texts);
}

#[test]
#[ignore = "slow"]
fn a_drain_that_takes_a_whole_shard_needs_a_disruption_budget() {
    let cause = "cache-2 and its only replica cache-5 are deleted together";
    assert_report(
        "drain worker-3 for 10s",
        &[cause, "one-at-a-time readiness synced` to the fault"],
    );
}

#[test]
#[ignore = "slow"]
fn a_probe_stalls_a_rollout_without_volumes() {
    let texts = ["Pod cache-5 does not become ready", "5 pods left", "persistent volumes"];
    assert_report("rolling restart without volume readiness cluster-ok for 1s", &texts);
}

#[test]
#[ignore = "slow"]
fn pods_that_all_move_at_once_do_not_find_each_other() {
    assert_report("delete pod all for 1s", &["does NOT recover", "move to new addresses before"]);
}

#[test]
#[ignore = "slow"]
fn the_assumptions_include_the_final_save() {
    let empty = "--set data.size=0gb";
    let instant = "data loads and saves instantly";
    assert_report(&format!("kubectl delete pod cache-5 {empty}"), &[instant]);
    assert_report(&format!("restart cache-5 {empty}"), &[instant]);
    assert_report("stop cache-5", &["data saves instantly"]);
}
