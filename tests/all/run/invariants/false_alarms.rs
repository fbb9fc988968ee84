//! Tests of correct behaviour that resembles a violation, and of the preconditions of checks.

use sim_core::Seed;
use sim_engine::{Exemption, Invariant, Report};
use sim_fuzz::{Campaign, Profile, trial};

use super::check_invariants;
use super::properties::{ids, three_shards};
use crate::common;

#[test]
#[ignore = "slow"]
fn correct_behaviour_is_tested_and_passes() {
    let mut wrong = Vec::new();
    for (name, invariant) in [
        ("demotion_is_read_late", Invariant::FailRequiresQuorum),
        ("empty_master_is_replaced", Invariant::BestReplicaWins),
        ("granted_slots_ignore_epochs", Invariant::HigherEpochWinsSlot),
        ("late_message_frees_a_slot", Invariant::HigherEpochWinsSlot),
        ("old_master_keeps_its_writes", Invariant::Durability),
        ("old_master_wins_in_another_shard", Invariant::NoOwnershipRollback),
        ("promotion_is_late", Invariant::ClusterStateRecovers),
        ("replica_is_briefly_down", Invariant::ClusterStateRecovers),
        ("replica_syncs_after_the_loss", Invariant::Durability),
        ("replicas_outside_the_core", Invariant::Convergence),
        ("reply_arrives_after_migration", Invariant::Durability),
        ("report_is_read_late", Invariant::FailRequiresQuorum),
        ("spares_reach_the_replicas", Invariant::Convergence),
        ("winner_catches_up", Invariant::BestReplicaWins),
    ] {
        let path = common::path(&format!("tests/data/invariant_exemptions/{name}.toml"));
        let report = check_invariants(&std::fs::read_to_string(path).unwrap());
        let violations = ids(&report, invariant);
        if !violations.is_empty() || report.count(invariant) == 0 {
            wrong.push((name, violations));
        }
    }
    assert_eq!(wrong, []);
}

#[test]
#[ignore = "slow"]
fn a_replica_that_syncs_before_the_loss_holds_the_write() {
    let path = common::path("tests/data/invariant_exemptions/replica_syncs_after_the_loss.toml");
    let text = std::fs::read_to_string(path).unwrap();
    let text = text.replace("after 7s", "after 500ms").replace("7002 | rest", "7002 7003 | rest");
    assert_eq!(ids(&check_invariants(&text), Invariant::Durability), ["winner-lacked-write"]);
}

#[test]
fn deleting_a_key_excuses_only_its_earlier_writes() {
    // The key is in a slot of 7000.
    let workload = "[[workload]]\nname = 'w'\nprefix = '{b}'\nrate = 10\nkeys = 1\nstarted = true";
    let delete = "redis-cli -p 7000 del {b}:0:0";
    let stop = "stop workload w";
    let failover = "redis-cli -p 7003 cluster failover";
    for (steps, expected) in [
        ([delete, "wait 1s", "wait 1s", stop], None),
        ([stop, delete, "wait 1s", failover], None),
        ([delete, "wait 1s", stop, "kill 7000 for 100ms"], Some("master-restarted-without-write")),
    ] {
        let steps = [&["wait 1s"], &steps[..], &["wait 15s"]].concat();
        let report = check_invariants(&three_shards(1, workload, &steps));
        assert!(report.harm().lost_writes > 0 && report.count(Invariant::Durability) > 0);
        assert_eq!(ids(&report, Invariant::Durability), Vec::from_iter(expected), "{steps:?}");
    }
}

#[test]
fn fsync_at_startup_is_not_a_fault() {
    let steps = [
        "after 3800ms redis-cli -p 7008 cluster failover",
        "after 4s redis-cli -p 7005 cluster failover",
        "wait 30s",
    ];
    for rules in ["", "rules = ['+moved-slots-are-synced']"] {
        let report = check_invariants(&three_shards(2, rules, &steps).replace("1000", "2000"));
        assert_eq!(
            ids(&report, Invariant::NoOwnershipRollback),
            ["accepted-failover-missing"],
            "{rules}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn run_does_not_end_early_on_a_disagreement_that_heals() {
    // A clock jump delays the pings that clear a FAIL flag until after the deadline.
    let campaign = Campaign { profile: Profile::default(), base: None };
    let plan = trial::load(&campaign.generate_case(Seed(70_203))).unwrap();
    assert_eq!(trial::run_case(&plan).violations, trial::run_case_to_end(&plan).violations);
}

#[test]
fn a_blocked_master_does_not_serve() {
    // 7002 is replaced while its MIGRATE waits for a target that it cannot reach.
    let migration = [
        "set foo bar",
        "redis-cli -p 7000 cluster setslot 12182 importing {7002.id}",
        "redis-cli -p 7002 cluster setslot 12182 migrating {7000.id}",
        "cut 7000 <-> 7002",
        "after 1s redis-cli -p 7002 migrate 127.0.0.1 7000 foo 0 60000",
        "wait 15s",
    ];
    for ending in ["wait 1ms", "kill 7002", "pause 7002", "kill 7005"] {
        let report = check_invariants(&three_shards(1, "", &[&migration[..], &[ending]].concat()));
        assert_eq!(ids(&report, Invariant::SingleOwner), [""; 0], "{ending}");
        assert!(report.exemptions().any(|it| it == Exemption::BlockedProcess), "{ending}");
    }
}

#[test]
fn a_stall_does_not_excuse_an_earlier_overlap() {
    let steps = [
        "set foo bar",
        "partition 7002 | rest",
        "wait 15s",
        "after 1ms redis-cli -p 7002 migrate 127.0.0.1 7000 foo 0 60000",
        "wait 5s",
    ];
    let report = check_invariants(&three_shards(1, "defects = ['minorities-serve']", &steps));
    assert!(ids(&report, Invariant::SingleOwner).contains(&"both-sides-serve"), "{report:?}");
}

#[test]
fn only_a_node_that_never_knew_an_owner_may_stay_down() {
    let invariant = Invariant::ClusterStateRecovers;
    let is_exempt =
        |report: &Report| report.exemptions().any(|it| it == Exemption::UnreachableMaster);

    let join =
        ["start 7012", "cut 7002 <-> 7001 7012", "on 7012 cluster meet 127.0.0.1 7001", "wait 20s"];
    let report = check_invariants(&three_shards(0, "[[node]]\nport = 7012", &join));
    assert!(!ids(&report, invariant).contains(&"down-slots-unassigned"));
    assert!(is_exempt(&report));

    // 7000 unassigns the slots of 7002, and cannot hear the claim of its successor.
    let failover = ["cut 7000 <-> 7005", "redis-cli -p 7005 cluster failover", "wait 20s"];
    for (rules, expected) in
        [("", &["down-slots-unassigned"][..]), ("rules = ['+transfer-slots-on-demotion']", &[])]
    {
        let report = check_invariants(&three_shards(1, rules, &failover));
        assert_eq!(ids(&report, invariant), expected, "{rules}");
    }
}
