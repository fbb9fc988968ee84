//! Recordings of `--cluster check`.

use sim_core::Slot;

use super::{as_described, same_output};
use crate::support::toy_cluster::ToyCluster;

#[test]
fn healthy_clusters_and_open_slots_4() {
    as_described(&[
        "check-3-masters-ok",
        "check-3-masters-ok-color-xterm",
        "check-host-port-two-args",
        "check-search-multiple-owners-ok",
        "check-6-nodes-ok",
        "check-6-nodes-ok-from-replica",
        "check-after-addnode-master",
        "check-after-addnodes",
        "check-right-after-reshard",
        "check-after-drain-source-listed-after-target",
        "check-after-failed-reshard",
        "check-after-fix-case1",
        "check-after-fix-case1-keys",
        "check-after-fix-nodes-disagree",
        "check-after-old-master-returns-as-replica",
        "check-open-slot-migrating-importing",
        "check-open-slot-migrating-only",
        "check-open-slot-importing-only",
        "check-open-slot-two-importing",
        "check-open-slot-unassigned",
        "check-open-slot-interrupted-reshard-with-keys",
        "check-many-open-slots",
        "check-multiple-owners-not-searched",
        "check-uncovered-slots",
        "check-uncovered-slots-with-keys",
    ]);
}

#[test]
#[ignore = "slow"]
fn nodes_that_cannot_be_reached_3_3() {
    as_described(&[
        "check-master-down-not-yet-failed",
        "check-master-down-failed",
        "check-after-failover-old-master-dead",
        "check-master-with-replica-just-died",
        "check-after-forced-fix-with-dead-master",
    ]);
}

#[test]
fn nodes_that_do_not_agree_3_6() {
    // The owner has unassigned the slot, but its peers have not noticed.
    let cases = [
        ("check-nodes-disagree", 21712, 700),
        ("check-problems-color-xterm", 21726, 16_383),
        ("check-problems-color-xterm-tty", 21726, 16_383),
    ];
    for (name, owner, slot) in cases {
        same_output(name, name, |toy| toy.at(owner).stale_slots.insert(Slot::new(slot).unwrap()));
    }
}

#[test]
#[ignore = "slow"]
fn slots_with_several_owners_4() {
    same_output("check-multiple-owners", "check-multiple-owners", |toy| toy.fill(21712, 800, 1));
}

#[test]
fn auth_and_standalone_errors_3_1() {
    let with_password = |toy: &mut ToyCluster| {
        for node in &mut toy.nodes {
            node.password = Some("secret".to_owned());
        }
    };
    for name in ["check-err-noauth", "check-err-wrong-auth"] {
        same_output(name, "check-with-auth-env", with_password);
    }
    same_output("check-with-auth-env", "check-with-auth-env", with_password);
    same_output("check-err-not-cluster-node", "check-3-masters-ok", |toy| {
        toy.add_lone_node(21704);
        toy.at(21704).in_cluster_mode = false;
    });
}
