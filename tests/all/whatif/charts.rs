//! Helm values decide how pods are replaced, and the report states what it has assumed.

use serde_json::{Value, json};

use crate::support::project::{Finished, Project};

/// cache-2 and its only replica cache-5 are both on worker-3.
const PODS: &str = include_str!("../../data/whatif/pods.txt");
/// cache-4 is in CrashLoopBackOff, and its master is on worker-1.
const UNREADY: &str = include_str!("../../data/whatif/unready-pod.txt");
const BITNAMI: &str = "redis:\n  configmap: cluster-node-timeout 3000\n";
/// Makes `sim whatif` skip the simulation of advice.
const NO_ADVICE: &str = "--vary config.hz=10";

/// Returns the standard output, without line breaks.
fn report(listing: &str, config: &str, fault: &str) -> String {
    let project = Project::with(&[("pods.txt", listing), ("settings", config)]);
    let finished = project.sim(&format!("whatif pods.txt settings {fault} --runs 1 --rate 10"));
    Vec::from_iter(finished.assert(0, &[]).stdout.split_whitespace()).join(" ")
}

fn record(listing: &str, config: &str, fault: &str) -> Value {
    let text = report(listing, config, &format!("{fault} {NO_ADVICE} --format json"));
    serde_json::Deserializer::from_str(&text).into_iter().next().unwrap().unwrap()
}

#[track_caller]
fn assert_contains(report: &str, texts: &[&str]) {
    for text in texts {
        assert!(report.contains(text), "no `{text}` in: {report}");
    }
}

#[test]
#[ignore = "slow"]
fn a_rollout_without_persistence_stalls_at_the_first_pod() {
    let report = report(PODS, "persistence:\n  enabled: false\n", "rolling restart");
    assert_contains(
        &report,
        &["The rollout STALLS.", "cache-5 does not become ready", "no volumes"],
    );
}

#[test]
fn the_image_overrides_appendonly_in_the_configmap() {
    let values = "redis:\n  useAOFPersistence: \"no\"\n  configmap: appendonly yes\n";
    let record = record(PODS, values, "kill cache-0 for 3s");
    assert_ne!(record["lost_writes"]["median"], 0);
    assert_contains(&record["assumptions"].to_string(), &["no AOF", "the image overrides"]);
}

#[test]
#[ignore = "slow"]
fn the_default_budget_keeps_a_shard_available_unless_it_is_bypassed() {
    let outage = |fault| record(PODS, BITNAMI, fault)["outage_us"]["max"].as_u64().unwrap();
    assert!(outage("kubectl drain worker-3 --timeout=300s --grace-period -1") < 10_000_000);
    assert!(outage("kubectl drain worker-3 --disable-eviction") > 30_000_000);
}

#[test]
fn bitnami_pods_recover_from_being_deleted_together() {
    assert_eq!(record(PODS, BITNAMI, "kubectl delete pods --all")["verdict"], "recovers");
}

#[test]
fn the_operator_installs_a_hook() {
    let report = report(PODS, "redisCluster:\n  clusterSize: 3\n", "delete pod cache-2");
    assert_contains(&report, &["a preStop hook waits for a failover", "Redis 7.0.15"]);
    assert!(!report.contains("Give the pods"), "{report}");
}

#[test]
#[ignore = "slow"]
fn an_unready_pod_blocks_a_drain() {
    let pending = UNREADY
        .replace("CrashLoopBackOff", "Pending         ")
        .replace("10.6.0.15    worker-2", "<none>       <none>");
    let running = PODS.replace("cache-4   1/1", "cache-4   1/2");
    for listing in [UNREADY, &pending, &running] {
        let report =
            report(listing, "hz 10\n", "drain cache-1 cache-3 one-at-a-time readiness cluster-ok");
        assert_contains(
            &report,
            &["The drain STALLS. All slots stay", "because cache-4 is not ready"],
        );
    }
    assert_eq!(record(UNREADY, BITNAMI, "drain worker-1")["stalled_runs"], 1);
    assert_contains(
        &report(UNREADY, BITNAMI, "drain each host"),
        &["STALLS for worker-0 and worker-1."],
    );
}

#[test]
#[ignore = "slow"]
fn a_report_lists_the_settings_that_it_did_not_understand() {
    let conf = "cluster-node-timeout 500\nloadmodule a.so\nio-threads 4\nmaxmemory-clients 1mb\n";
    for fault in ["kill cache-5", "kill each master", "kill cache-5 --vary config.hz=5,10"] {
        let texts = [
            "UNCERTAIN",
            "Not understood: loadmodule.",
            "cluster-node-timeout 500",
            "despite maxmemory-clients",
        ];
        assert_contains(&report(PODS, conf, fault), &texts);
    }
    assert_eq!(record(PODS, conf, "kill cache-5")["not_understood"], json!(["loadmodule"]));
}

#[test]
#[ignore = "slow"]
fn a_stalled_drain_is_no_all_clear() {
    assert_eq!(record(UNREADY, BITNAMI, "drain worker-1")["verdict"], "stalled");
    let csv = report(UNREADY, BITNAMI, "drain worker-1 --format csv");
    assert_contains(&csv, &["drain worker-1,stalled,"]);
}

#[test]
#[ignore = "slow"]
fn a_drain_that_evicts_all_of_its_pods_does_not_stall() {
    let report = report(PODS, BITNAMI, &format!("drain cache-5 without volume {NO_ADVICE}"));
    assert_contains(&report, &["has no outage", "The replacement of the pods STALLS"]);
}

#[test]
#[ignore = "slow"]
fn a_lasting_outage_does_not_hide_an_earlier_one() {
    let report = report(PODS, "redisCluster:\n  clusterSize: 3\n", "delete pod all");
    assert_contains(
        &report,
        &["until you intervene. The first outage starts at once, for all slots."],
    );
}

#[test]
#[ignore = "slow"]
fn a_lasting_outage_does_not_hide_that_of_another_shard() {
    let conf = "cluster-node-timeout 3000\ncluster-require-full-coverage no\n";
    let project = Project::with(&[("pods.txt", PODS), ("settings", conf)]);
    let mut command = project.command("whatif pods.txt settings --runs 1 --rate 10");
    let finished = Finished::of(command.args(["kill host worker-3", "pause cache-0 for 2s"]));
    let report = finished.stdout.replace('\n', " ");
    assert_contains(&report, &["Another 1/3 of the slots recover from an outage of up to 2"]);
}

#[test]
#[ignore = "slow"]
fn a_comparison_names_the_share_of_slots_that_differs() {
    let fault = "kill host worker-3 --vary config.cluster-require-full-coverage=no,yes";
    let headline =
        "1/3 of the slots are unavailable indefinitely with no, indefinitely (all slots) with yes.";
    assert_contains(&report(PODS, BITNAMI, fault), &[headline, "affected slots"]);
}

#[test]
#[ignore = "slow"]
fn advice_for_a_budget_mentions_the_flag_that_bypasses_it() {
    let report = report(PODS, BITNAMI, "drain worker-3 --disable-eviction");
    assert_contains(
        &report,
        &["one-at-a-time readiness synced` to the fault and remove `--disable-eviction`."],
    );
}

#[test]
fn a_restarted_container_loses_the_data_outside_its_volume() {
    let values = |is_persistent| format!("redisCluster:\n  persistenceEnabled: {is_persistent}\n");
    assert_contains(&report(PODS, &values(false), "kill cache-0"), &["ALL keys of slots 0-5460"]);
    assert!(!report(PODS, &values(true), "kill cache-0").contains("LOST"));
}
