//! Closed loops for two histories in which the obvious repair loses keys.

use sim_advice::trial::key_in;
use sim_store::slot::Slot;

use super::cluster::{Backend, TestCluster};

fn cluster<'b>(version: &'static str, backend: Backend<'b>) -> TestCluster<'b> {
    let text = format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true, version = '{version}' }}
         config = {{ cluster-node-timeout = 1000, appendonly = true }}
         script = {{ strict = false, steps = [] }}"
    );
    TestCluster::new(toml::from_str(&text).unwrap(), version, backend)
}

/// Asserts that the advice ends with every key at `value`, and that no step loses anything.
fn assert_repaired(mut cluster: TestCluster<'_>, value: u8) {
    let before = cluster.observe();
    let result = super::repair(&mut cluster, before, 1);
    let after = cluster.observe();
    assert!(
        result.had_outage && after.serves(&vec![value; after.newest().len()]),
        "{}",
        cluster.log
    );
    assert_eq!(result.announced_losses + result.silent_losses, 0, "{}", cluster.log);
}

/// Replication breaks, writes continue, and the master dies with an intact AOF.
pub fn stale_replica(version: &'static str, backend: Backend<'_>) {
    let mut cluster = cluster(version, backend);
    cluster.send(7_004, "config set masterauth wrong");
    cluster.send(7_001, "client kill type replica");
    cluster.write(2, 7_000, "");
    cluster.steps.extend(["wait 30s".to_owned(), "kill 7001".to_owned()]);
    assert_repaired(cluster, 2);
}

/// The target of a migration fails over when it has most of the slot's keys.
pub fn failed_over_target(version: &'static str, backend: Backend<'_>, target_returns: bool) {
    let mut cluster = cluster(version, backend);
    cluster.send(7_001, "cluster setslot 0 importing {7000.id}");
    cluster.send(7_000, "cluster setslot 0 migrating {7001.id}");
    let key = key_in(Slot::new(0).unwrap());
    for number in 0..7 {
        cluster.send(7_000, &format!("migrate 127.0.0.1 7001 {key}{number} 0 5000"));
    }
    let sequel = if target_returns { "start 7001" } else { "lose disk 7001" };
    cluster
        .steps
        .extend(["wait 1s", "kill 7001", "wait until 7004 is master", sequel].map(str::to_owned));
    assert_repaired(cluster, 1);
}
