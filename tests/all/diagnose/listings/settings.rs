//! Tests that a capture can have CONFIG GET output and Helm values.

use crate::support::project::{Finished, Project};
use crate::support::size::sample;

const NODES: &str = include_str!("../../../data/listings/tls-nodes.conf");

fn diagnose(config: &str, options: &str) -> Finished {
    // Without its `vars` line, the nodes.conf counts as a current listing.
    let (nodes, _) = NODES.split_once("vars ").unwrap();
    let project = Project::with(&[("nodes.txt", nodes), ("settings.conf", config)]);
    project.sim(&format!("diagnose nodes.txt settings.conf {options}"))
}

#[test]
fn the_full_configuration_of_a_default_server_has_no_changes() {
    for (config, options) in sample(
        1,
        [
            (include_str!("../../../data/listings/settings/valkey-9.1.2-raw.txt"), ""),
            (include_str!("../../../data/listings/settings/redis-6.2.14-numbered.txt"), "--as 6.2"),
            (include_str!("../../../data/listings/settings/redis-7.0.15-resp3.txt"), "--as 7.0"),
            (include_str!("../../../data/listings/settings/redis-8.10.2-resp3-raw.txt"), ""),
        ],
    ) {
        diagnose(config, options).assert(0, &["from CONFIG GET", "differ from the defaults: none"]);
    }
}

#[test]
#[ignore = "slow"]
fn config_get_is_read_in_all_formats() {
    for config in [
        "$ redis-cli config get save cluster-node-timeout\nsave\n\ncluster-node-timeout\n5000\n",
        "1) \"cluster-node-timeout\"\r\n2) \"5000\"\r\n3) \"save\"\r\n4) \"\"\r\n",
        "1# \"cluster-node-timeout\" => \"5000\"\n2# \"save\" => \"\"\n",
        "{\"cluster-node-timeout\":\"5000\",\"save\":\"\",\"requirepass\":\"secret\",\
         \"masterauth\":\"secret\"}\n",
    ] {
        diagnose(config, "")
            .assert(0, &["cluster-node-timeout 5000", "save \"\""])
            .assert_lacks("secret");
    }
    let project =
        Project::with(&[("nodes.txt", NODES), ("config", "cluster-node-timeout\n1000\n")]);
    project
        .sim("whatif nodes.txt config kill 10.1.0.11:6379 --runs 1")
        .assert(0, &["cluster-node-timeout 1000"]);
}

#[test]
#[ignore = "slow"]
fn helm_values_are_read() {
    diagnose(include_str!("../../../../examples/kubernetes/values.yaml"), "").assert(
        0,
        &["cluster-node-timeout 5000", "appendonly yes", "Redis 8.2.1", "repl-diskless-sync no"],
    );
    let valkey = "valkey-cluster:\n  valkey:\n    useAOFPersistence: \"no\"\n";
    diagnose(valkey, "").assert(0, &["which has Valkey 8.1.3"]).assert_lacks("appendonly");
    let opstree = "redisCluster:\n  tag: v7.0.15\nexternalConfig:\n  enabled: true\n  data: |\n    cluster-node-timeout 7000\n";
    diagnose(opstree, "").assert(0, &["cluster-node-timeout 7000", "Redis 7.0.15"]);
}

#[test]
fn invalid_settings_are_rejected() {
    let aliases = format!("a: &a 1\nb: [{}]\n", "*a,".repeat(30));
    for (config, message) in sample(
        2,
        [
            ("1) \"appendonly\"\n2) \"yes\"\n3) \"save\"\n", "line 3: truncated"),
            ("save\ncluster-node-timeout\n5000\n", "line 1: truncated"),
            ("cluster-node-timeout\nsoon\n", "cluster-node-timeout"),
            ("redis:\n  configmap: [\n", "invalid YAML"),
            ("{}\n", "contains no settings"),
            ("NOAUTH Authentication required.\n", "line 1: found an error message"),
            ("replicaCount: 3\n", "no values of a supported Helm chart"),
            (aliases.as_str(), "YAML aliases"),
        ],
    ) {
        diagnose(config, "").assert(2, &[message]);
    }
}

#[test]
fn only_blank_lines_and_comments_pass_for_a_file_without_settings() {
    diagnose("", "").assert(0, &["settings.conf is empty"]);
    diagnose("# only a comment\n\n", "").assert(0, &[]);
    diagnose("(empty array)\n", "").assert(1, &["not understood"]);
}

#[test]
fn later_sources_of_a_setting_take_precedence() {
    for (values, setting) in sample(
        2,
        [
            ("redis:\n  configmap: appendonly no\n", "appendonly yes"),
            ("redis:\n  defaultConfigOverride: cluster-enabled yes\n", "defaults: none"),
            (
                "redis:\n  configmap: save 5 5\n  extraEnvVars: [{name: REDIS_RDB_POLICY_DISABLED, value: 'yes'}]",
                "save \"\"",
            ),
            (
                "redisCluster:\n  dynamicConfig: [cluster-node-timeout 9000]",
                "cluster-node-timeout 9000",
            ),
            ("redisCluster:\n  dynamicConfig: [save 5 5]", "save \"5 5\""),
        ],
    ) {
        diagnose(values, "").assert(0, &[setting]);
    }
}

#[test]
fn a_setting_that_is_not_understood_is_named_in_the_report() {
    for (config, name) in sample(
        1,
        [
            ("persistence:\n  enabeld: false\n", "persistence.enabeld"),
            ("persistence:\n  enabled: secret\n", "persistence.enabled"),
            ("redis:\n  updateStrategy: {type: OnDelete}\n", "redis.updateStrategy.type"),
            (
                "redis:\n  lifecycleHooks: {preStop: {exec: {command: [secret]}}}\n",
                "lifecycleHooks.preStop",
            ),
            (
                "redis:\n  extraEnvVars: [{name: VALKEY_AOF_ENABLED, value: 'no'}]",
                "VALKEY_AOF_ENABLED",
            ),
            ("redis:\n  configmap: 'hz {{ .Values.secret }}'\n", "templates"),
            ("cluster:\n  nodes: 60\n", "60 pods"),
            (
                "redisCluster:\n  leader: {pdb: {enabled: true}}\n",
                "differ between leader and follower",
            ),
            ("appendonly\nyes\ncluster-new-feature\nsecret\n", "cluster-new-feature"),
            ("rename-command CLUSTER secret\n", "rename-command"),
        ],
    ) {
        let finished = diagnose(config, "--format json");
        finished.assert(1, &["\"healthy\":false"]).assert_lacks("secret");
        assert!(finished.stdout.contains(name), "{name}: {}", finished.stdout);
    }
}
