//! Checks the record of service against clients in the same run.
//!
//! `PROBE_SEEDS=FIRST..LAST` selects the random scenarios, and `--nocapture` shows the counts.

pub mod clients;
pub mod compare;
mod oracle;
pub mod scenario;

use std::cell::RefCell;
use std::ops::{ControlFlow, RangeInclusive};
use std::rc::Rc;

use sim_core::{Span, Time};
use sim_engine::{ServiceLog, ServiceRecord, Simulation};
use sim_fuzz::Profile;
use sim_runner::{Options, Sampler, ScriptStatus, Silence};

use crate::support::size::extended;
use clients::ProbingClients;
use compare::Comparison;
use scenario::ProbedScenario;

pub fn seeds(default: RangeInclusive<u64>) -> RangeInclusive<u64> {
    let Some(range) = std::env::var_os("PROBE_SEEDS") else { return default };
    let range = range.into_string().unwrap();
    let (first, last) = range.split_once("..").expect("PROBE_SEEDS has the form FIRST..LAST");
    first.parse().unwrap()..=last.parse().unwrap()
}

struct ProbeSampler {
    clients: ProbingClients,
    now: Time,
    due: Time,
}

impl Sampler for ProbeSampler {
    fn interval(&self) -> Span {
        self.due.since(self.now)
    }

    fn sample(&mut self, simulation: &mut Simulation, _: &dyn ScriptStatus) -> ControlFlow<()> {
        self.now = simulation.now();
        if self.now >= self.due {
            self.due = self.clients.act(&mut simulation.world);
        }
        ControlFlow::Continue(())
    }
}

fn probe(scenario: &ProbedScenario) -> (ProbingClients, ServiceRecord) {
    let log = Rc::new(RefCell::new(ServiceLog::default()));
    let clients = ProbingClients::new(scenario);
    let mut sampler = ProbeSampler { clients, now: Time::ZERO, due: Time::ZERO };
    let options = Options { without_logs: true, ..Options::default() };
    let finished = sim_runner::run_sampled(
        &scenario.plan,
        &options,
        &mut Silence,
        Box::new(log.clone()),
        &mut sampler,
    );
    assert!(finished.world.now() >= scenario.end, "{}\n{:?}", scenario.text, finished.summary);
    (sampler.clients, log.take().to_record(finished.world.now()))
}

fn assert_observers_keep_the_fingerprint(scenario: &ProbedScenario) {
    let options = Options { without_logs: true, ..Options::default() };
    let plain = sim_runner::run(&scenario.plan, &options, &mut Silence);
    let log = Box::new(ServiceLog::default());
    let observed = sim_runner::run_watched(
        &scenario.plan,
        &options.check_invariants(),
        &mut Silence,
        Some(log),
    );
    assert_eq!(plain.summary.fingerprint, observed.summary.fingerprint, "{}", scenario.text);
}

fn compare_seeds(seeds: RangeInclusive<u64>) {
    let mut comparison = Comparison::default();
    for seed in seeds {
        let scenario = ProbedScenario::generate(seed, Profile::default());
        let (clients, record) = probe(&scenario);
        comparison.add(&scenario, &clients, &record);
        assert_observers_keep_the_fingerprint(&scenario);
    }
    comparison.finish();
}

/// Returns a scenario of three masters in which delayed steps run within `millis`.
pub fn scripted(cluster: &str, steps: &[&str], millis: u64) -> ProbedScenario {
    let wait = format!("wait {millis}ms");
    let steps = [steps, &[&wait]].concat();
    let text = format!(
        "cluster = {{ masters = 3, formed = true, {cluster} }}\nconfig.cluster-node-timeout = 1000\nscript.steps = {steps:?}"
    );
    ProbedScenario::new(text, Time::ZERO + Span::millis(millis))
}

#[test]
#[ignore = "slow"]
fn probes_match_the_record_of_a_random_scenario() {
    compare_seeds(1..=1);
}

/// In this run, a batch of nothing but notices precedes a write that Nagle's algorithm may delay.
#[test]
#[ignore = "slow"]
fn notices_do_not_delay_a_write() {
    assert_observers_keep_the_fingerprint(&ProbedScenario::generate(10_024, Profile::default()));
}

#[test]
#[ignore = "slow"]
fn writes_are_not_doomed_if_their_master_is_promoted_again_before_it_resyncs() {
    compare_seeds(10_708..=10_708);
}

#[test]
#[ignore = "slow"]
fn writes_are_not_doomed_if_a_replica_that_has_them_is_promoted() {
    compare_seeds(21_958..=21_958);
    // Here the old master has not learnt of its first successor yet.
    compare_seeds(30_790..=30_790);
}

#[test]
#[ignore = "slow"]
fn master_that_lost_its_nodes_conf_keeps_the_clients_of_its_keys() {
    compare_seeds(30_896..=30_896);
}

#[test]
#[ignore = "slow"]
fn deleting_one_slot_does_not_decide_a_takeover() {
    compare_seeds(41_439..=41_439);
}

#[test]
#[ignore = "slow"]
fn audit_accepts_a_master_link_that_ended_during_a_load() {
    compare_seeds(41_026..=41_026);
}

#[test]
fn ask_to_an_address_that_the_target_has_left_is_an_outage() {
    let steps = [
        "redis-cli -p 7001 cluster setslot 0 importing {7000.id}",
        "redis-cli -p 7000 cluster setslot 0 migrating {7001.id}",
        "redis-cli -p 7000 config set cluster-node-timeout 15000",
        "cut 7000 <-> 7001",
        "kill 7001",
        "move 7001 to 127.0.0.1:7101",
        "start 7001",
    ];
    let scenario = scripted("replicas-per-master = 0", &steps, 3_000);
    let (clients, record) = probe(&scenario);

    let mut comparison = Comparison::default();
    comparison.add(&scenario, &clients, &record);
    comparison.finish();
    assert!(comparison.counts.contains_key(&("down", "stale-address")));
}

#[test]
#[ignore = "slow"]
fn probes_match_the_record_of_many_random_scenarios() {
    compare_seeds(seeds(0..=extended(9, 149)));
}

#[test]
fn write_stays_held_after_the_old_master_begins_to_refuse_new_ones() {
    let steps = ["send on 7000 config set min-replicas-to-write 1", "after 200ms failover 7003"];
    let scenario = scripted("replicas-per-master = 1", &steps, 1_000);
    let (clients, record) = probe(&scenario);

    let mut comparison = Comparison::default();
    comparison.add(&scenario, &clients, &record);
    comparison.finish();
    assert!(record.clients.downtime().is_ongoing());
}

#[test]
#[ignore = "slow"]
fn replaced_master_keeps_its_clients_while_it_replies_clusterdown() {
    let steps = ["cut 7000 <-> 7001 7002", "after 2s redis-cli -p 7003 cluster failover takeover"];
    let scenario = scripted("replicas-per-master = 1", &steps, 3_000);
    let (clients, record) = probe(&scenario);

    let mut comparison = Comparison::default();
    comparison.add(&scenario, &clients, &record);
    comparison.finish();
    assert!(
        record.clients.outages().iter().any(|it| it.is_ongoing && it.service.served_by.is_some())
    );
}

#[test]
fn probes_contradict_the_record_of_any_other_run() {
    let commands = [
        "ping",
        "client pause 300 write",
        "client pause 600 write",
        "client pause 600 all",
        "config set maxmemory 1",
    ];
    let scenarios = commands.map(|it| {
        scripted(
            "replicas-per-master = 0",
            &[&format!("after 200ms redis-cli -p 7000 {it}")],
            1_000,
        )
    });
    let runs = scenarios.each_ref().map(probe);
    for (probed, (clients, _)) in runs.iter().enumerate() {
        for (recorded, (_, record)) in runs.iter().enumerate() {
            let mut comparison = Comparison::default();
            comparison.add(&scenarios[probed], clients, record);
            assert_eq!(comparison.mismatches.is_empty(), probed == recorded, "{probed} {recorded}");
        }
    }
}
