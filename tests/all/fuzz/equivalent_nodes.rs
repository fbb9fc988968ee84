//! After a procedure, `--survive` tries the equivalent nodes of a large cluster once.

use serde_json::Value;

use crate::fuzz::single_faults::summary;
use crate::support::project::{Project, unwrapped};

const ARGS: &str = "--runs 1";

/// Returns a cluster of the masters 7000 to 7006 and their replicas 7007 to 7013.
fn cluster(steps: &[&str]) -> Project {
    let scenario = format!(
        "cluster = {{ masters = 7, replicas-per-master = 1, formed = true, version = 'redis-7.2' }}\n\
         config = {{ cluster-node-timeout = 500, appendonly = true }}\n\
         script = {{ auto-wait = true, steps = {steps:?} }}"
    );
    Project::with(&[("a.toml", &scenario)])
}

fn domain<'a>(summary: &'a Value, name: &str) -> &'a Value {
    let domains = summary["domains"].as_array().unwrap();
    domains.iter().find(|domain| domain["name"] == name).unwrap()
}

#[test]
#[ignore = "slow"]
fn one_node_stands_for_the_shards_that_the_script_leaves_alone() {
    let project = cluster(&["restart 7013"]);
    unwrapped(project.sim(&format!("fuzz a.toml --survive {ARGS}")))
        .assert(0, &["after it: 14 nodes ok", "with 1 seed; equivalent nodes once, with 2 seeds"]);

    let summary = summary(&project, ARGS);
    for (node, tried_as, cases) in [
        ("7000", Value::Null, 4),
        ("7005", "7000".into(), 4),
        ("7012", "7007".into(), 4),
        ("7006", Value::Null, 2),
        ("7013", Value::Null, 2),
    ] {
        let record = domain(&summary, node);
        assert_eq!((&record["tried_as"], &record["cases"]), (&tried_as, &cases.into()), "{node}");
    }
}

#[test]
#[ignore = "slow"]
fn the_one_shard_that_cannot_fail_over_is_found() {
    let project = cluster(&[
        "on 7012 config set cluster-replica-no-failover yes",
        "on 7012 config rewrite",
        "restart 7013",
    ]);
    unwrapped(project.sim(&format!("fuzz a.toml --survive {ARGS}")))
        .assert(1, &["after it: 14 nodes 1 fails 7005: the outage never ends"]);
}

#[test]
#[ignore = "slow"]
fn a_failure_counts_for_every_equivalent_node() {
    let project = cluster(&[
        "on 7011 7012 config set cluster-replica-no-failover yes",
        "on 7011 7012 config rewrite",
        "restart 7013",
    ]);
    let summary = summary(&project, ARGS);
    assert_eq!(domain(&summary, "7005")["tried_as"], "7004");
    for (node, stays_down) in [("7003", false), ("7004", true), ("7005", true), ("7006", false)] {
        assert_eq!(domain(&summary, node)["stays_down"], stays_down, "{node}");
    }
}
