//! Tests that `sim why` gives the right reason on every version.

use sim_core::{Rule, Version};

use super::questions::{ask, plan_of};
use crate::support::size::sample;

const FAILOVER: &str = "why was there a failover?";
const NO_FAILOVER: &str = "why was there no failover?";

/// Checks the answer on each version for which `reason` returns a text.
#[track_caller]
fn check(steps: &[&str], question: &str, reason: impl Fn(&str, Version) -> Option<&'static str>) {
    for (name, version) in sample(3, Version::ALL) {
        let Some(reason) = reason(name, version) else { continue };
        let cluster =
            format!("masters = 3\nreplicas-per-master = 1\nformed = true\nversion = \"{name}\"");
        let steps = [&["wait 3s"], steps, &["wait 7s"]].concat();
        let answer = ask(&plan_of(&cluster, &steps), question);
        assert!(answer.contains(reason), "{name}: {steps:?}\n{answer}\nexpected: {reason}");
    }
}

#[test]
fn promotion_names_its_trigger() {
    let automatic = "because 7000 was marked as FAIL, and 2 of 3 masters voted";
    let manual = "redis-cli -p 7003 cluster failover";
    for (steps, reason) in sample(
        1,
        [
            (&["kill 7000"][..], automatic),
            (&["cut 7000 <-> 7003", manual, "wait 6s", "kill 7000"], automatic),
            (&[manual], "because it received CLUSTER FAILOVER, and"),
            (
                &["kill 7000", "redis-cli -p 7003 cluster failover force"],
                "CLUSTER FAILOVER FORCE, and",
            ),
            (
                &["redis-cli -p 7003 cluster failover takeover"],
                "received CLUSTER FAILOVER TAKEOVER",
            ),
        ],
    ) {
        check(steps, FAILOVER, |_, _| Some(reason));
    }
    check(&["redis-cli -p 7000 shutdown failover"], FAILOVER, |name, _| {
        (name == "valkey-9.1").then_some("7000 requested a failover while shutting down")
    });
}

#[test]
fn master_with_a_new_id_has_not_come_back() {
    let lost_disk = ["kill 7000", "lose disk 7000", "wait 1s", "start 7000"];
    for steps in sample(1, [&lost_disk[..], &["redis-cli -p 7000 cluster reset hard"]]) {
        check(steps, "why did 7000 fail?", |_, version| {
            if version.has(Rule::MarkNoaddrAsFail) {
                Some("because another node ID replied at its address")
            } else {
                Some("not marked as FAIL, because 7000 now has a new ID")
            }
        });
        check(steps, NO_FAILOVER, |_, version| {
            (!version.has(Rule::MarkNoaddrAsFail)).then_some("because 7000 now has a new ID")
        });
    }
    let declines = "redis-cli -p 7003 config set cluster-replica-no-failover yes";
    let late = [declines, "kill 7000", "lose disk 7000", "wait 6s", "start 7000"];
    check(&late, NO_FAILOVER, |_, _| Some("it is configured not to fail over"));
}

#[test]
#[ignore = "slow"]
fn missing_failover_names_the_command_that_prevented_it() {
    let forget = [7001, 7002].map(|port| format!("redis-cli -p {port} cluster forget {{7000.id}}"));
    check(&["kill 7000", &forget[0], &forget[1]], NO_FAILOVER, |_, _| {
        Some("7001 and 7002 have forgotten 7000, so no quorum")
    });
    // Valkey 9.1 holds the election at once, before the commands arrive.
    let late = ["kill 7000", "wait until 7003 sees 7000 fail", &forget[0], &forget[1]];
    check(&late, NO_FAILOVER, |_, version| {
        (!version.has(Rule::BestReplicaSkipsDelay)).then_some("have forgotten 7000")
    });
    let stuck = ["cut 7000 <-> 7003", "redis-cli -p 7003 cluster failover"];
    check(&stuck, NO_FAILOVER, |_, _| Some("its manual failover timed out before 7000 replied"));
    let moved = ["redis-cli -p 7003 cluster replicate {7001.id}", "wait 1s", "kill 7000"];
    check(&moved, NO_FAILOVER, |_, _| Some("it had become a replica of 7001"));
}

#[test]
#[ignore = "slow"]
fn new_master_of_a_replica_is_explained() {
    let replicate = "redis-cli -p 7003 cluster replicate {7001.id}";
    let question = "7003 sees 7003 replica of 7001";
    check(&[replicate], question, |_, _| Some("because it received CLUSTER REPLICATE"));
    check(&["kill 7000 for 6s", "wait 6s"], "why is 7000 a replica?", |_, _| {
        Some("because 7003 owns the slots")
    });
}
