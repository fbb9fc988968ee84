//! The default probes of the charts restart large shards, and every command reports that.

use crate::support::project::{Finished, Project, unwrapped};

/// 15 GB per shard on Redis 7.0.
const OPERATOR: (&str, &str) =
    (include_str!("../../data/whatif/operator.txt"), "redisCluster:\n  clusterSize: 3\n");
/// 20 GB per shard on Valkey 8.1.
const BITNAMI: (&str, &str) =
    (include_str!("../../data/whatif/blocking_flush.txt"), "valkey:\n  useAOFPersistence: 'yes'\n");

const ROLLOUT: &str = "rolling restart kv-leader";
const SMALL: &str = "--set data.size=200mb";
const LOOP: &str = "its liveness probe keeps stopping it";

/// Returns a project with a capture, whose values end with `values`.
fn project((listing, chart): (&str, &str), values: &str) -> Project {
    Project::with(&[("c.txt", listing), ("v.yaml", &format!("{chart}{values}"))])
}

fn whatif(capture: (&str, &str), values: &str, fault: &str) -> Finished {
    unwrapped(project(capture, values).sim(&format!("whatif c.txt v.yaml {fault} --runs 1")))
}

/// Returns the operator's values for one liveness probe of leaders and followers.
fn operator_probe(probe: &str) -> String {
    format!("  leader: {{livenessProbe: {probe}}}\n  follower: {{livenessProbe: {probe}}}\n")
}

#[test]
fn the_operator_stalls_the_rollout_of_large_shards() {
    let remedy = "Use `failureThreshold: 50` for the liveness probe";
    whatif(OPERATOR, "", ROLLOUT).assert(0, &["The rollout STALLS", "2 pods left", LOOP, remedy]);
    whatif(OPERATOR, "", &format!("{ROLLOUT} {SMALL}"))
        .assert(0, &["No impact"])
        .assert_lacks(LOOP);
}

#[test]
#[ignore = "slow"]
fn the_values_and_the_options_change_the_probe() {
    for probe in ["{failureThreshold: 40}", "{periodSeconds: 90}", "{tcpSocket: {port: 6379}}"] {
        let finished = whatif(OPERATOR, &operator_probe(probe), "delete pod kv-follower-0");
        finished.assert(0, &["a liveness probe every"]).assert_lacks("Probe Pod");
    }
    whatif(OPERATOR, "", "delete pod kv-follower-0 liveness none")
        .assert(0, &["the new pods have no liveness probe"])
        .assert_lacks(LOOP);
    whatif(OPERATOR, "", "delete pod kv-follower-0 liveness-failures 4")
        .assert(0, &[LOOP, "failureThreshold: 50"]);
}

#[test]
fn a_shard_whose_pods_cannot_load_stays_down() {
    let fault = "kill kv-leader-0 kv-follower-0";
    whatif(OPERATOR, "", fault)
        .assert(0, &["does NOT recover", LOOP, "failureThreshold: 50", "and the cluster recovers"])
        .assert_lacks("None of the simulated remedies");
    whatif(OPERATOR, "", &format!("{fault} {SMALL}")).assert(0, &["recovers"]).assert_lacks(LOOP);
}

#[test]
fn bitnami_stops_a_replica_in_every_flush() {
    let fault = "delete pod kv-3";
    let texts = ["STALLS", LOOP, "does not reply within 5s", "Use `replica-lazy-flush yes`"];
    whatif(BITNAMI, "", fault).assert(0, &texts);

    for (values, flags) in [
        ("", SMALL),
        ("  configmap: replica-lazy-flush yes", ""),
        ("  livenessProbe: {failureThreshold: 60}", ""),
    ] {
        let finished = whatif(BITNAMI, values, &format!("{fault} {flags}"));
        finished.assert(0, &["No impact"]).assert_lacks("Probe Pod");
    }
}

#[test]
fn a_custom_probe_is_not_understood() {
    let command = "{exec: {command: [check]}, periodSeconds: 1}";
    for (capture, values, key) in [
        (OPERATOR, operator_probe(command), "redisCluster.leader.livenessProbe"),
        (OPERATOR, "  leader: {livenessProbe: {periodSeconds: 90}}".to_owned(), "differ between"),
        (BITNAMI, format!("  customLivenessProbe: {command}"), "valkey.customLivenessProbe"),
    ] {
        let finished = whatif(capture, &values, &format!("kill 10.1.3.10:6379 {SMALL}"));
        finished.assert(0, &[key, "no liveness probe"]).assert_lacks("liveness probe every");
    }
}

#[test]
fn a_new_scenario_has_the_probes_of_its_values() {
    let scenario = |values| {
        let project = project(BITNAMI, values);
        project.sim("new a.toml --from c.txt --from v.yaml").assert(0, &[]);
        project.read("a.toml")
    };
    let defaults = "liveness answers liveness-period 5s liveness-timeout 5s liveness-failures 5";
    assert!(scenario("").contains(defaults));

    let changed = scenario(
        "  livenessProbe: {enabled: false, periodSeconds: 7}\n  \
         startupProbe: {enabled: true, path: /, failureThreshold: 9}\n",
    );
    assert!(changed.contains("startup tcp startup-timeout 5s startup-failures 9"), "{changed}");
    assert!(!changed.contains("liveness"), "{changed}");
}

#[test]
#[ignore = "slow"]
fn a_search_finds_the_restart_loop() {
    // At the fastest speed, Bitnami's probe tolerates the flush, so that verdict is undecided.
    for (capture, code, remedy) in
        [(OPERATOR, 1, "`failureThreshold: 50`"), (BITNAMI, 4, "`replica-lazy-flush yes`")]
    {
        let project = project(capture, "");
        let fuzz = |flags: &str| unwrapped(project.sim(&format!("fuzz c.txt v.yaml {flags}")));
        fuzz("--survive --out a").assert(code, &[LOOP, &format!("Remedy: {remedy}")]);
        fuzz(&format!("--survive --out b {SMALL}")).assert(0, &[]).assert_lacks(LOOP);
    }
}

#[test]
#[ignore = "slow"]
fn a_random_search_counts_restart_loops() {
    let project = project(OPERATOR, "");
    let fuzz = |flags: &str| project.sim(&format!("fuzz c.txt v.yaml --seeds 0..3 {flags}"));
    fuzz("--out a").assert(0, &["have a restart loop"]);
    fuzz(&format!("--out b {SMALL}")).assert(0, &[]).assert_lacks("restart loop");
}
