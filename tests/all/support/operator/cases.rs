//! Closed loops for histories in which the obvious repair loses keys.

use sim_analysis::trial::key_in;
use sim_core::Slot;

use super::cluster::{Backend, TestCluster};
use super::snapshot::Snapshot;

fn cluster<'b>(version: &'static str, backend: Backend<'b>) -> TestCluster<'b> {
    let text = format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true, version = '{version}' }}
         config = {{ cluster-node-timeout = 1000, appendonly = true }}
         script = {{ strict = false, steps = [] }}"
    );
    TestCluster::new(toml::from_str(&text).unwrap(), version, backend)
}

/// Asserts that the advice ends with every key at `value`, and that no step loses anything.
fn assert_repaired(mut cluster: TestCluster<'_>, value: u8) -> Snapshot {
    let before = cluster.observe();
    let result = super::repair(&mut cluster, before, 1);
    let after = cluster.observe();
    assert!(
        result.had_outage && after.serves(&vec![value; after.newest().len()]),
        "{}",
        cluster.log
    );
    assert_eq!(result.announced_losses + result.silent_losses, 0, "{}", cluster.log);
    assert_eq!(result.stops, 0, "{}", cluster.log);
    after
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
    let mut cluster = half_moved(version, backend);
    let sequel = if target_returns { "start 7001" } else { "lose disk 7001" };
    cluster
        .steps
        .extend(["wait 1s", "kill 7001", "wait until 7004 is master", sequel].map(str::to_owned));
    assert_repaired(cluster, 1);
}

fn half_moved<'b>(version: &'static str, backend: Backend<'b>) -> TestCluster<'b> {
    let mut cluster = cluster(version, backend);
    cluster.send(7_001, "cluster setslot 0 importing {7000.id}");
    cluster.send(7_000, "cluster setslot 0 migrating {7001.id}");
    let key = key_in(Slot::new(0).unwrap());
    for number in 0..7 {
        cluster.send(7_000, &format!("migrate 127.0.0.1 7001 {key}{number} 0 5000"));
    }
    cluster
}

/// All nodes restart at new addresses.
fn moved<'b>(version: &'static str, backend: Backend<'b>, empties_master: bool) -> TestCluster<'b> {
    let mut cluster = cluster(version, backend);
    cluster.steps.extend((7_001..7_006).map(|port| format!("stop {port}")));
    if empties_master {
        cluster.send(7_000, "flushall");
    }
    cluster.steps.push("kill 7000".to_owned());
    for (port, host) in (7_000..).zip(11..17) {
        cluster.relocate(port, [127, 0, 0, host].into());
    }
    cluster
}

/// Asserts that four common incidents end with all keys, and with a working replica in each shard.
pub fn common_incidents(version: &'static str, backend: Backend<'_>) {
    let mut no_quorum = cluster(version, backend);
    no_quorum.steps.extend(["kill 7000", "kill 7001"].map(str::to_owned));
    let mut dead_source = half_moved(version, backend);
    dead_source.steps.extend(["wait 1s", "kill 7000"].map(str::to_owned));

    for cluster in
        [moved(version, backend, false), moved(version, backend, true), no_quorum, dead_source]
    {
        let after = assert_repaired(cluster, 1);
        let linked =
            after.servers.iter().filter(|node| node.info.contains("master_link_status:up"));
        assert_eq!(linked.count(), 3, "{version}\n{}", after.describe());
        assert!(!after.has_diverged_copy(), "{version}\n{}", after.describe());
    }
}
