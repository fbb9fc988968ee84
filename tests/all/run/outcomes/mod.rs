//! The record of service in scenarios whose outage is known.

mod agreement;

use sim_analysis::trace::Trace;
use sim_engine::{Downtime, ServiceRecord};
use sim_runner::{Ending, Options, Silence};

use crate::support::project::{Finished, Project};

/// Returns a scenario with three masters that have one replica each.
fn scenario(version: &str, node_timeout: u64, config: &str, steps: &[&str]) -> String {
    format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true, version = '{version}' }}
        script.steps = {steps:?}
        [config]
        cluster-node-timeout = {node_timeout}
        {config}"
    )
}

#[track_caller]
fn record(text: &str) -> ServiceRecord {
    let plan = sim_scenario::load("a.toml", text.as_bytes(), &[]);
    let plan = plan.unwrap_or_else(|rejected| panic!("{}", rejected.render()));
    let trace = Trace::of(&plan, &Options::default(), &mut Silence);
    assert_eq!(trace.summary.ending, Ending::Done, "{:?}", trace.summary.failure);
    trace.service
}

/// Describes the main cause of downtime, with its length in whole seconds.
fn main_cause(downtime: &Downtime) -> String {
    let causes = downtime.by_cause();
    let Some(cause) = causes.first() else { return "served".to_owned() };
    let access = cause.service.access;
    format!(
        "{} {} {} slots {}s{}",
        access.name(),
        cause.service.setting().unwrap_or(access.cause().unwrap().name()),
        cause.downtime.slots().len(),
        (cause.downtime.total().as_millis() + 500) / 1_000,
        if cause.downtime.is_ongoing() { " ongoing" } else { "" }
    )
}

#[test]
fn each_outage_has_its_state_cause_and_length() {
    for (config, step, expected) in [
        ("", "kill 7003", "served"),
        ("", "send on 7000 debug sleep 0.05", "served"),
        ("", "pause 7000 for 10s", "down frozen 5461 slots 10s"),
        ("", "send on 7000 debug sleep 10", "down blocked 5461 slots 10s"),
        ("", "send on 7000 client pause 3000", "down client-pause 5461 slots 3s"),
        ("", "send on 7000 client pause 3000 write", "writes-held client-pause 5461 slots 3s"),
        ("", "failover 7003", "writes-held failover-pause 5461 slots 10s"),
        ("", "partition 7000 | rest clients for 8s", "down unreachable 5461 slots 8s"),
        (
            "",
            "send on 7000 config set maxmemory 1",
            "writes-refused maxmemory 5461 slots 12s ongoing",
        ),
        (
            "",
            "send on 7000 cluster setslot 5 migrating {7001.id}",
            "down redirect-loop 1 slots 12s ongoing",
        ),
        (
            "min-replicas-to-write = 1",
            "kill 7003",
            "writes-refused min-replicas-to-write 5461 slots 12s ongoing",
        ),
        (
            "cluster-replica-no-failover = true",
            "kill 7000",
            "down cluster-replica-no-failover 5461 slots 12s ongoing",
        ),
    ] {
        let record = record(&scenario("6.2.3", 15_000, config, &["wait 2s", step, "wait 12s"]));
        assert_eq!(main_cause(&record.clients.downtime()), expected, "{step}");
    }
}

#[test]
fn a_later_release_ends_the_pause_of_a_manual_failover_with_the_demotion() {
    let record = record(&scenario("redis-8.10", 15_000, "", &["failover 7003", "wait 2s"]));
    assert_eq!(main_cause(&record.clients.downtime()), "writes-held failover-pause 5461 slots 0s");
    assert!(record.stale_periods.is_empty());
}

#[test]
fn a_reshard_is_no_outage() {
    let steps = [
        "send on 7000 debug populate 30 {b}",
        "redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from {7000.id} --cluster-to {7001.id} \
         --cluster-slots 20 --cluster-yes",
        "wait 1s",
    ];
    let record = record(&scenario("redis-7.0", 15_000, "", &steps));
    assert_eq!(record.clients.outages(), []);
    assert!(record.stale_periods.is_empty());
}

#[test]
fn an_isolated_master_first_dooms_writes_and_then_refuses_them() {
    let record = record(&scenario("6.2.3", 2_000, "", &["isolate 7000 for 20s", "wait 30s"]));
    let [minority, majority] = &record.sides[..] else { panic!("{:?}", record.sides) };
    let [doomed] = &record.stale_periods[..] else { panic!("{:?}", record.stale_periods) };
    let first_shard = |downtime: Downtime| downtime.filter(|it| it.first.number() == 0).intervals();
    let (split, heal) = (minority.history.start(), minority.history.end());

    assert_eq!(heal.since(split).as_millis(), 20_000);
    assert_eq!((doomed.node.0, doomed.successor.0, doomed.from), (0, 3, split));
    assert_eq!(first_shard(minority.history.downtime()), [(doomed.to, heal)]);

    let [(from, to)] = first_shard(majority.history.downtime())[..] else { panic!() };
    assert_eq!(from, split);
    assert!((2_500..5_000).contains(&to.since(from).as_millis()), "the time of a failover");

    let [(from, to)] = first_shard(record.clients.downtime())[..] else { panic!() };
    assert!(from == doomed.to && to > heal, "the clients should stay with the old master");
}

#[test]
fn a_partition_without_a_failover_dooms_no_writes() {
    let record = record(&scenario("6.2.3", 15_000, "", &["isolate 7000 for 2s", "wait 5s"]));
    assert_eq!(main_cause(&record.clients.downtime()), "served");
    assert_eq!(
        main_cause(&record.sides[1].history.downtime()),
        "down unreachable 5461 slots 2s ongoing"
    );
    assert!(record.stale_periods.is_empty());
}

#[test]
fn writes_that_are_refused_from_the_start_are_an_outage() {
    let steps = ["wait 4s", "send on all config set min-replicas-to-write 0", "wait 1s"];
    let text = scenario("6.2.3", 2_000, "min-replicas-to-write = 2", &steps);
    let downtime = record(&text).clients.downtime();
    assert_eq!(main_cause(&downtime), "writes-refused min-replicas-to-write 16384 slots 4s");

    let project = Project::with(&[("a.toml", &text)]);
    Finished::of(project.command("why a.toml").arg("why was there an outage?"))
        .assert(0, &["from 0.000"]);
    project.sim("watch a.toml --at end").assert(0, &["served again"]).assert_lacks("Nothing has");
}

#[test]
fn why_explains_an_ongoing_outage_before_a_longer_one() {
    let steps = ["pause 7001 for 3s", "wait 4s", "pause 7000", "wait 1s"];
    let project = Project::with(&[("a.toml", &scenario("6.2.3", 15_000, "", &steps))]);
    let answer = Finished::of(project.command("why a.toml").arg("why was there an outage?"));
    answer.assert(0, &["from 4.000"]);
}
