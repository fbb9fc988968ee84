//! Tests of the four end-to-end properties.

use sim_engine::{Exemption, Invariant, Report};
use sim_runner::{Options, Silence};

use super::check_invariants;

const WORKLOAD: &str = "[[workload]]\nname = 'shop'\nrate = 10\nkeys = 20\nstarted = true";

/// Returns a scenario with three masters and a node timeout of one second. `more` continues the
/// `[cluster]` table.
pub(super) fn three_shards(replicas: u32, more: &str, steps: &[&str]) -> String {
    let more = more.replace("WORKLOAD", WORKLOAD);
    format!(
        "[config]\ncluster-node-timeout = 1000\n\
         [cluster]\nmasters = 3\nreplicas-per-master = {replicas}\nformed = true\n{more}\n\
         [script]\nsteps = {steps:?}\n"
    )
}

fn run(replicas: u32, more: &str, steps: &[&str]) -> Report {
    check_invariants(&three_shards(replicas, more, steps))
}

pub(super) fn ids(report: &Report, property: Invariant) -> Vec<&'static str> {
    report.violations().filter(|it| it.violates(property)).map(|it| it.id()).collect()
}

#[test]
#[ignore = "slow"]
fn durability_depends_on_what_a_replica_received() {
    // 7003 and 7006 replicate 7000. A replica that is cut off from the majority cannot be elected.
    for (side, is_violated) in [("7000 7003", true), ("7000", false)] {
        let partition = format!("partition {side} | rest for 4s");
        let steps = ["wait 2s", &partition, "wait 12s", "stop workload shop", "wait 2s"];
        let report = run(2, "WORKLOAD", &steps);
        assert!(report.harm().lost_writes > 0, "{side}");
        assert_eq!(!ids(&report, Invariant::Durability).is_empty(), is_violated, "{side}");
        assert!(report.count(Invariant::Durability) > 0);
        assert!(is_violated || report.exemptions().any(|it| it == Exemption::UnreplicatedWrite));
    }
}

#[test]
fn write_may_be_lost_when_all_its_copies_die() {
    for (victims, is_violated) in [("7000", true), ("7000 7003", false)] {
        let kill = format!("kill {victims} for 100ms");
        let report =
            run(1, "WORKLOAD", &["wait 3s", &kill, "wait 4s", "stop workload shop", "wait 2s"]);
        assert!(report.harm().lost_keys > 0);
        assert_eq!(!ids(&report, Invariant::Durability).is_empty(), is_violated, "{victims}");
    }
}

/// 7001 refuses clients only because the shard of 7004 is gone. The data of its replica is too old.
#[test]
#[ignore = "slow"]
fn a_master_that_a_majority_reaches_need_not_be_replaced() {
    let violations = |cut: &str| {
        let steps = ["kill 7004 7009", "cut 7001 <-> 7006", "wait 100s", cut, "wait 30s"];
        let text = three_shards(1, "", &steps).replace("masters = 3", "masters = 5");
        ids(&check_invariants(&text), Invariant::Availability)
    };
    assert_eq!(violations("cut 7000 <-> 7001"), [""; 0]);
    assert_eq!(violations("isolate 7001"), ["master-not-replaced"]);
}

/// 7004 keeps its copy of the data of 7002, but returns with its former master, whose slots it takes.
#[test]
#[ignore = "slow"]
fn the_master_of_other_slots_need_not_replace_a_lost_one() {
    let report = check_invariants(
        "seed = 925315
        cluster = { masters = 3, replicas-per-master = 1, formed = true, start = 'cold', version = 'valkey-9.1' }
        config = { cluster-node-timeout = 2000, appendonly = true, repl-diskless-sync-delay = 0 }
        network.latency = '1ms..5ms'
        script.strict = false
        script.steps = [
            'after 2s redis-cli -p 7004 cluster replicate {7002.id}',
            'after 4s power-off 7004 before save for 8s',
            'after 6s kill 7005 for 1s',
            'after 6s lose disk 7005',
            'after 9s partition 7002 | rest',
            'after 11s redis-cli -p 7004 cluster failover takeover',
            'wait 60s',
        ]",
    );
    assert!(report.harm().is_down && report.exemptions().any(|it| it == Exemption::NoCopy));
    assert_eq!(ids(&report, Invariant::Availability), [""; 0]);
}

#[test]
fn availability_applies_despite_permanent_faults_elsewhere() {
    let steps = ["partition 7005 | rest", "kill 7000", "wait 30s"];
    let healthy = run(1, "", &steps);
    assert!(healthy.is_clean() && healthy.count(Invariant::Availability) > 0, "{healthy:?}");
    assert!(!healthy.harm().is_down && healthy.harm().downtime.as_millis() > 1_000);

    let broken = run(
        1,
        "defects = ['fail-never-ends']",
        &["partition 7005 | rest", "kill 7000 7003 for 4s", "wait 30s"],
    );
    assert_eq!(ids(&broken, Invariant::Availability), ["down-owner-failing"]);
}

#[test]
fn restarted_replica_with_an_aof_is_a_copy_of_its_shard() {
    for (appendonly, expected) in [(true, &["master-not-replaced"][..]), (false, &[])] {
        let text = three_shards(1, "", &["kill 7001", "restart 7004", "wait 30s"]);
        let report = check_invariants(
            &text.replace("[cluster]", &format!("appendonly = {appendonly}\n[cluster]")),
        );
        assert_eq!(ids(&report, Invariant::Availability), expected);
        assert_eq!(report.exemptions().any(|it| it == Exemption::NoCopy), !appendonly);
        assert!(report.harm().is_down);
    }
}

#[test]
fn shard_has_no_copy_once_an_operator_reassigns_its_replica() {
    let steps = ["kill 7000", "redis-cli -p 7003 cluster replicate {7002.id}", "wait 30s"];
    let report = run(1, "", &steps);
    assert_eq!(ids(&report, Invariant::Availability), [""; 0]);
    assert!(report.exemptions().any(|it| it == Exemption::NoCopy));
}

#[test]
fn repeated_failovers_after_a_heal_violate_convergence() {
    let text =
        std::fs::read_to_string(crate::common::path("scenarios/later/masters_change_places.toml"));
    assert_eq!(
        ids(&check_invariants(&text.unwrap()), Invariant::Convergence),
        ["roles-keep-changing"]
    );
}

#[test]
fn replaced_master_may_serve_only_briefly() {
    let steps = ["partition 7000 | rest for 10s", "wait 12s"];
    let report = run(1, "", &steps);
    assert!(report.is_clean() && report.count(Invariant::SingleOwner) > 0, "{report:?}");
    let report = run(1, "defects = ['minorities-serve']", &steps);
    assert!(!ids(&report, Invariant::SingleOwner).is_empty(), "{report:?}");
}

#[test]
fn rejoin_delay_does_not_depend_on_hz() {
    let steps = ["after 1s swizzle 7000 7001 7002 every 241ms", "wait 10s"];
    let text =
        three_shards(0, "version = 'valkey-9.1'\n[network]\nlatency = '20ms..100ms'", &steps);
    let report = check_invariants(&text.replace("[cluster]", "hz = 2\n[cluster]"));
    assert!(report.is_clean() && report.count(Invariant::RejoinDelay) > 0, "{report:?}");
}

#[test]
fn untested_invariant_does_not_hold() {
    for (steps, invariant, expected) in [
        (&["wait 1s"][..], "one-vote-per-epoch", Some("never reached")),
        (&["wait 1s"], "durability", Some("never reached")),
        (&["wait 20s", "kill 7000 7001", "wait 30s"], "availability", Some("never reached")),
        (&["wait 20s", "kill 7000", "wait 1s"], "availability", Some("wait longer")),
        (&["kill 7000", "wait 5s"], "availability", None),
        (&["kill 7000", "wait 5s"], "one-vote-per-epoch", None),
    ] {
        let expect = format!("expect invariant {invariant} holds");
        let text = three_shards(1, "", &[steps, &["expect invariants hold", &expect]].concat());
        let plan = sim_scenario::load("test", text.as_bytes(), &[]).unwrap();
        let failure = sim_runner::run(&plan, &Options::default(), &mut Silence).summary.failure;
        assert_eq!(failure.is_some(), expected.is_some(), "{steps:?}: {failure:?}");
        if let Some((failure, reason)) = failure.zip(expected) {
            assert_eq!(failure.message, format!("invariant `{invariant}` was not tested"));
            assert!(format!("{failure:?}").contains(reason), "{failure:?}");
        }
    }
}
