//! Tests of the invariant checker on whole runs.

use redis_cluster_sim::invariants::{Invariant, Report};
use redis_cluster_sim::runner::record::Silence;
use redis_cluster_sim::runner::{self, Options};

use crate::common;

/// Runs `steps` under a write workload, with or without AOF, and returns the invariant report.
fn after(steps: &str, appendonly: bool) -> Report {
    let head = common::three_masters(1_000, &format!("appendonly = {appendonly}"));
    let text = format!(
        "{head}[[workload]]\nname = \"shop\"\nclients = 2\nrate = 50\nstarted = true\n\
         [script]\nsteps = [{steps}]\n"
    );
    let plan = redis_cluster_sim::scenario::load("test", text.as_bytes(), &[]).unwrap();
    let options = Options { judged: true, ..Options::default() };
    runner::run(&plan, &options, &mut Silence).report.unwrap()
}

fn ways(report: &Report, invariant: Invariant) -> Vec<&'static str> {
    let its = report.breaches().filter(|breach| breach.invariant == invariant);
    its.map(|breach| breach.id()).collect()
}

#[test]
fn what_all_replicas_have_is_lost_if_a_master_comes_back_without_data() {
    let steps =
        r#""wait 5s", "kill 7000", "start 7000", "wait 2s", "stop workload shop", "wait 1m""#;
    let way = "master-restarted-without-write";
    for (appendonly, expected) in [(false, &[way][..]), (true, &[])] {
        let report = after(steps, appendonly);
        assert_eq!(ways(&report, Invariant::ReplicatedWritesSurvive), expected);
        assert!(report.count(Invariant::ReplicatedWritesSurvive) > 0);
    }
}

#[test]
fn a_manual_failover_loses_nothing() {
    let steps = r#""wait 5s", "redis-cli -p 7003 cluster failover", "wait 5s", "stop workload shop", "wait 1m""#;
    let report = after(steps, false);
    let harmless = Invariant::ManualFailoversLoseNothing;
    assert_eq!((ways(&report, harmless), report.count(harmless)), (Vec::new(), 1));
}

#[test]
fn a_key_of_a_slot_that_moves_is_in_one_place() {
    let with = |option| {
        let steps = format!(
            r#""stop workload shop", "redis-cli -p 7002 set foo bar",
            "redis-cli -p 7000 cluster setslot 12182 importing {{7002.id}}",
            "redis-cli -p 7002 cluster setslot 12182 migrating {{7000.id}}",
            "redis-cli -p 7002 migrate 127.0.0.1 7000 foo 0 1000{option}", "wait 1s""#
        );
        after(&steps, false)
    };
    let one_copy = Invariant::OneCopyOfEachKey;
    assert_eq!(ways(&with(" copy"), one_copy), ["key-on-both-masters"]);
    let report = with("");
    assert_eq!((ways(&report, one_copy), report.count(one_copy)), (Vec::new(), 1));
}

/// Runs a scenario and returns its invariant report.
fn judged(text: &str) -> Report {
    let plan = redis_cluster_sim::scenario::load("test", text.as_bytes(), &[]).unwrap();
    let options = Options { judged: true, ..Options::default() };
    runner::run(&plan, &options, &mut Silence).report.unwrap()
}

/// Runs `steps` on `masters` masters with one replica each, and returns the invariant report.
fn cluster(masters: u32, node_timeout: u32, more: &str, steps: &[&str]) -> Report {
    let steps: String = steps.iter().map(|step| format!("{step:?},")).collect();
    judged(&format!(
        "[config]\ncluster-node-timeout = {node_timeout}\n{more}\n\
         [cluster]\nmasters = {masters}\nreplicas-per-master = 1\nformed = true\n\
         [script]\nsteps = [{steps}]\n"
    ))
}

/// Fails over two of five masters and then kills a third. If `is_cut` is set, the replica of the
/// third receives no packets from the two new masters.
fn elected_by_those_it_knows(is_cut: bool) -> Report {
    let cut = if is_cut { "cut 7005 7006 -> 7009 for 12s" } else { "wait 1ms" };
    let steps = [cut, "send on 7005 7006 cluster failover", "wait 1s", "kill 7004", "wait 10s"];
    cluster(5, 2_000, "", &steps)
}

#[test]
fn a_majority_is_counted_of_all_masters_and_not_of_those_that_the_replica_knows() {
    let elected = Invariant::ElectedByMajority;
    let way = "elected-with-stale-master-set";
    assert_eq!(ways(&elected_by_those_it_knows(true), elected), [way]);
    let report = elected_by_those_it_knows(false);
    assert_eq!(ways(&report, elected), [""; 0]);
    assert!(report.count(elected) >= 3);
}

#[test]
fn a_master_does_not_become_the_majority_by_giving_slots_to_its_neighbours() {
    let minorities = Invariant::MinoritiesStopServing;
    let mut steps = vec![
        "send on 7004 7006 7007 cluster reset",
        "send on 7004 7006 7007 cluster meet 127.0.0.1 7001",
        "wait 10s",
        "partition 7001 7004 7006 7007 | rest",
        "send on 7001 7004 7006 7007 cluster setslot 5000 node {7004.id}",
        "send on 7001 7004 7006 7007 cluster setslot 5001 node {7006.id}",
        "send on 7001 7004 7006 7007 cluster setslot 5002 node {7007.id}",
        "wait 1m",
    ];
    let more = "cluster-require-full-coverage = \"no\"";
    let report = cluster(4, 2_000, more, &steps);
    assert_eq!(ways(&report, minorities).len(), 1, "{report:?}");
    steps.retain(|step| !step.contains("setslot"));
    let report = cluster(4, 2_000, more, &steps);
    assert_eq!(ways(&report, minorities), [""; 0]);
    assert!(report.count(minorities) > 0);
}

#[test]
fn a_replica_that_was_the_master_a_second_ago_has_to_take_over() {
    let masters = Invariant::ShardsGetNewMasters;
    let way = "replica-data-too-old";
    for (link, expected) in [("cut 7004 -> 7001 for 1500ms", &[way][..]), ("wait 1ms", &[])] {
        let steps =
            [link, "redis-cli -p 7004 cluster failover force", "wait 1s", "kill 7004", "wait 2m"];
        let report = cluster(3, 2_000, "", &steps);
        assert_eq!(ways(&report, masters), expected);
        assert!(report.count(masters) > 0);
    }
}

#[test]
fn a_replica_that_never_had_any_data_is_excused() {
    let steps = ["cut 7001 -> 7004 for 10s", "kill 7004", "start 7004", "wait 4s", "kill 7001"];
    let report = cluster(3, 2_000, "", &[&steps[..], &["wait 2m"]].concat());
    assert_eq!(ways(&report, Invariant::ShardsGetNewMasters), [""; 0]);
}

#[test]
fn replicas_that_follow_each_other_are_seen_before_that_is_mended() {
    let steps = [
        "wait 2s",
        "hold PONG 7004 -> 7002 for 4s",
        "wait 1500ms",
        "redis-cli -p 7004 cluster failover",
        "wait 3s",
    ];
    let report = cluster(3, 5_000, "", &steps);
    let way = "master-seen-in-cycle";
    assert_eq!(ways(&report, Invariant::ReplicasFollowMasters), [way]);
    let way = "unassigned-by-stale-message";
    assert_eq!(ways(&report, Invariant::OwnedSlotsStayAssigned), [way]);
}

#[test]
fn a_path_that_is_cut_for_good_in_one_direction_silences_nothing() {
    let masters = Invariant::ShardsGetNewMasters;
    // The replica of the dead master is denied all votes, while an unrelated path stays cut.
    let steps = [
        "cut 7005 -> 7004",
        "wait 1m",
        "cut 7000 -> 7003 for 4s",
        "redis-cli -p 7000 cluster bumpepoch",
        "wait 3s",
        "power-off 7000",
        "wait 2m",
    ];
    let report = cluster(3, 5_000, "", &steps);
    assert_eq!(ways(&report, masters), ["denied-newer-slot-owner"]);
    let harmless = cluster(3, 5_000, "", &["cut 7005 -> 7004", "wait 1m", "kill 7000", "wait 2m"]);
    assert!(harmless.is_clean(), "{harmless:?}");
    for invariant in [masters, Invariant::DeadNodesAreDetected, Invariant::NodesComeToAgree] {
        assert!(harmless.count(invariant) > 0, "{invariant}");
    }
}

#[test]
fn a_master_that_can_only_listen_stops_serving() {
    for cut in ["cut 7000 -> 7001 7002", "cut 7001 7002 -> 7000"] {
        let report = cluster(3, 2_000, "", &[cut, "wait 1m"]);
        assert_eq!(ways(&report, Invariant::MinoritiesStopServing), [""; 0], "{cut}");
        assert!(report.count(Invariant::MinoritiesStopServing) > 0, "{cut}");
    }
}
