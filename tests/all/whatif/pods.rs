//! Kubernetes faults in `sim whatif`.

use crate::support::project::Project;

/// Six pods on three workers. cache-2 and its only replica cache-5 are both on worker-3.
const PODS: &str = include_str!("../../data/whatif/pods.txt");

/// Asserts that the report for a fault contains each text, regardless of line breaks.
#[track_caller]
fn assert_report(fault: &str, texts: &[&str]) -> String {
    let options = "--runs 1 --rate 10 --set config.cluster-node-timeout=3000";
    let finished =
        Project::with(&[("pods.txt", PODS)]).sim(&format!("whatif pods.txt {fault} {options}"));
    let report = finished.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    for text in texts {
        assert!(report.contains(text), "no `{text}` in:\n{}{}", finished.stdout, finished.stderr);
    }
    report
}

#[test]
fn a_crashed_pod_returns_empty_and_wipes_its_replica() {
    for verb in ["kill", "segfault"] {
        let texts = ["ALL keys of slots 0-5460", "The kubelet restarts cache-0", "restarts in 2 s"];
        let report = assert_report(&format!("{verb} cache-0 --set config.save=\"\""), &texts);
        assert!(!report.contains("Restart cache-0"), "{report}");
    }
}

#[test]
#[ignore = "slow"]
fn no_master_without_persistence_survives_its_restart() {
    assert_report("kill each master --set config.save=\"\"", &["LOST"]);
}

#[test]
#[ignore = "slow"]
fn the_kubelet_leaves_other_faults_alone() {
    for fault in ["kill host worker-1", "stop cache-0", "power-off cache-0", "kill cache-0 for 20s"]
    {
        let report = assert_report(&format!("{fault} --set config.save=\"\""), &["is promoted"]);
        assert!(!report.contains("LOST") && !report.contains("kubelet"), "{report}");
        assert_eq!(report.contains("not rescheduled"), !fault.contains("for"), "{report}");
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
    assert_report("delete pod all for 1s", &["does NOT recover", "have moved to other addresses"]);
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
