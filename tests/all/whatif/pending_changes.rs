//! Tests predictions for `upgrade` and `configure`, which only take effect at a restart.

use crate::support::project::{Finished, Project, unwrapped};
use crate::whatif::THREE_HOSTS;

const RESTARTED: &str = "The change takes effect at a restart";

fn whatif(faults: &str, version: &str) -> Finished {
    let options = "--runs 1 --set config.appendonly=yes --set config.cluster-node-timeout=1000";
    let project = Project::with(&[("nodes.txt", THREE_HOSTS)]);
    unwrapped(project.sim_quoted(&format!("whatif nodes.txt {faults} --as {version} {options}")))
}

#[test]
fn an_upgrade_after_which_no_node_starts_fails_with_the_reason() {
    let reason = "Can't handle RDB format version";
    whatif("'upgrade all to valkey-9.1'", "redis-8.10")
        .assert(1, &[RESTARTED, "did not start", reason])
        .assert_lacks("No impact");
    whatif("'upgrade 10.0.0.2:6380 to valkey-9.1' 'restart 10.0.0.2:6380'", "redis-8.10")
        .assert(1, &["did not start", reason])
        .assert_lacks(RESTARTED);
}

#[test]
#[ignore = "slow"]
fn a_sound_upgrade_restarts_one_node_at_a_time() {
    whatif("'upgrade all to valkey-9.1'", "redis-7.2")
        .assert(0, &[RESTARTED, "recovers on its own", "At worst, 1/3 of the slots"]);
}

#[test]
fn a_setting_with_which_a_replica_cannot_sync_has_an_impact() {
    whatif("'configure 10.0.0.2:6380 masterauth wrong'", "redis-7.2")
        .assert(0, &[RESTARTED, "A replica never syncs again", "10.0.0.2:6380 cannot sync"])
        .assert_lacks("No impact");
    whatif("'configure 10.0.0.2:6380 loglevel warning'", "redis-7.2")
        .assert(0, &[RESTARTED, "No impact on clients"])
        .assert_lacks("never syncs");
}

/// With much data, each failed resync takes long enough to keep the cluster from settling.
#[test]
#[ignore = "slow"]
fn the_restarts_go_on_although_a_replica_never_syncs() {
    whatif("'upgrade 10.0.0.2:6380 10.0.0.3:6380 to 6.2'", "redis-8.10")
        .assert(0, &["10.0.0.2:6380 and 10.0.0.3:6380 cannot sync", "RDB version"]);
}
