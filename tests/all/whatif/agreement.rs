//! Compares the outages and lost writes that `sim whatif` reports with those that clients observe
//! in the same run.

use std::fmt::Write as _;
use std::ops::ControlFlow;

use rayon::prelude::*;
use sim_advice::whatif::WhatifQuestion;
use sim_analysis::trial::{Client, TrialRunner};
use sim_core::{RngPurpose, Seed, SmallRngStream, Span, Time};
use sim_engine::ClientOutage;
use sim_runner::{Options, Record, RecordEvent, Sink};
use sim_scenario::draft;
use sim_scenario::plan::Plan;

use super::pool;
use crate::support::size::extended;

const TIMEOUT: &str = "config.cluster-node-timeout=1000";
/// How much longer an outage is for the clients, in milliseconds. They notice it with their next
/// write, which can be held up by another shard, and back off for up to a second before they notice
/// its end.
const CLIENT_LAG: std::ops::Range<i64> = -1_000..1_200;
/// The time in which a resumed node replies to the requests that have waited for it.
const CATCH_UP: Span = Span::millis(10);

/// A random cluster of three to five masters on three hosts. Most masters have a replica.
pub(super) struct RandomCluster {
    pub(super) listing: String,
    /// The first and the last slot of each master.
    shards: Vec<(u16, u16)>,
    pub(super) addresses: Vec<String>,
}

pub(super) fn random_cluster(rng: &mut SmallRngStream) -> RandomCluster {
    let masters = 3 + rng.below(3);
    let mut cluster =
        RandomCluster { listing: String::new(), shards: Vec::new(), addresses: Vec::new() };
    let mut add = |number: u32, host: u32, role: String| {
        let address = format!("10.0.0.{}:{}", host + 1, 7000 + number);
        let listing = &mut cluster.listing;
        writeln!(listing, "{number:040x} {address}@1{} {role}", 7000 + number).unwrap();
        cluster.addresses.push(address);
    };
    for master in 0..masters {
        let first = 16_384 * master / masters;
        let last = 16_384 * (master + 1) / masters - 1;
        let slots = format!("master - 0 0 {} connected {first}-{last}", master + 1);
        add(master, rng.below(3), slots);
        cluster.shards.push((first as u16, last as u16));
        if rng.below(5) > 0 {
            let role = format!("slave {master:040x} 0 0 {} connected", master + 1);
            add(100 + master, rng.below(3), role);
        }
    }
    cluster
}

/// Generates a random fault on a node or host. Most faults are temporary.
pub(super) fn fault(cluster: &RandomCluster, rng: &mut SmallRngStream) -> String {
    let one_of = |rng: &mut SmallRngStream, words: &[&str]| {
        words[rng.below(words.len() as u32) as usize].to_owned()
    };
    let addresses: Vec<&str> = cluster.addresses.iter().map(String::as_str).collect();
    let node = one_of(rng, &addresses);
    let host = node.split(':').next().unwrap_or_default().to_owned();
    let target = if rng.below(3) == 0 { format!("host {host}") } else { node };
    let secs = 1 + rng.below(6);
    match rng.below(6) {
        0 => format!("restart {target}"),
        1 => format!("partition {target} | rest for {secs}s"),
        2 => format!("pause {target} for {secs}s"),
        3 => format!("{} {target}", one_of(rng, &["kill", "stop"])),
        _ => format!("{} {target} for {secs}s", one_of(rng, &["kill", "stop", "power-off"])),
    }
}

/// The fault time, lost writes and outages that `sim run` reports.
#[derive(Default)]
struct RunObservations {
    fault: Time,
    resumed: Option<Time>,
    lost: u64,
    outages: Vec<ClientOutage>,
}

impl Sink for RunObservations {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        match &record.what {
            RecordEvent::Note(text) if text.ends_with("the fault") => self.fault = record.at,
            RecordEvent::Step(text, _) if text.starts_with("pause") && text.ends_with(": over") => {
                self.resumed = Some(record.at);
            }
            RecordEvent::LostWrite(_) => self.lost += 1,
            RecordEvent::Workload(outcome) => self.outages.clone_from(&outcome.summary.outages),
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

impl RunObservations {
    /// Returns true if an outage was ended by a write that had waited for a paused node.
    fn is_interrupted_by_resume(&self, outage: &ClientOutage) -> bool {
        self.resumed.is_some_and(|at| (at..at + CATCH_UP).contains(&outage.to))
    }

    /// Returns the longest outage of a slot after the fault, and whether the slot recovered from
    /// it.
    fn outage(&self, slot: u16) -> (Span, bool) {
        let of_slot = self.outages.iter().filter(|it| it.first <= slot && slot <= it.last);

        // A resumed master executes a waiting write before it reads that it has failed. That write
        // splits the clients' record of one outage in two.
        let mut joined: Vec<ClientOutage> = Vec::new();
        for outage in of_slot.filter(|it| it.to > self.fault).cloned() {
            match joined.last_mut() {
                Some(last) if self.is_interrupted_by_resume(last) => {
                    *last = ClientOutage { from: last.from, ..outage };
                }
                _ => joined.push(outage),
            }
        }

        let spans = joined.iter().map(|it| (it.to.since(it.from.max(self.fault)), it.recovered));
        spans.max_by_key(|(lasted, _)| *lasted).unwrap_or((Span::ZERO, true))
    }
}

/// Runs the plan as an ordinary scenario, in which the clients write from start to end.
fn run_scenario(plan: &Plan) -> RunObservations {
    let mut observed = RunObservations::default();
    let options = Options { seed: Some(Seed(0)), without_logs: true, ..Options::default() };
    sim_runner::run(plan, &options, &mut observed);
    observed
}

fn compare(cluster: &RandomCluster, fault: &str) {
    let question = WhatifQuestion {
        cluster: draft::cluster("nodes.txt", cluster.listing.as_bytes()).unwrap(),
        faults: vec![fault.to_owned()],
        settings: sim_scenario::capture::CapturedSettings::default(),
        overrides: vec![TIMEOUT.to_owned()],
        rate: Some(100),
        runs: 1,
        files: &sim_scenario::NO_FILES,
    };
    let answer =
        question.predict_without_advice(&TrialRunner { pool: &pool(), on_run_done: &|| () });
    let answer = answer.unwrap_or_else(|rejected| panic!("{}", rejected.render()));
    let observed = run_scenario(&answer.plan);
    let shown = format!("{fault}\n{}", cluster.listing);
    let lost = answer.trial.lost_writes().worst();
    // The runs differ in their traffic, so a few writes fall on the other side of the fault. The
    // trial also takes a snapshot after a second, which saves up to 100 writes.
    let slack = 5 + lost / 10;
    let saved = if lost == 0 { 0 } else { 110 };
    let expected = lost.saturating_sub(slack)..=lost + slack + saved;
    assert!(expected.contains(&observed.lost), "{lost}, {}: {shown}", observed.lost);
    let mut missed = Vec::new();
    for shard in answer.affected_masters.iter().chain(&answer.unaffected_masters).copied() {
        let slots = &answer.plan.masters[shard].slots;
        let (first, last) = slots.runs().next().expect("slots");
        assert!(cluster.shards.contains(&(first.number(), last.number())));
        let (lasted, is_over) = observed.outage(first.number());
        assert_eq!(
            answer.trial.results()[0].shards[shard].staying.is_served,
            is_over,
            "slot {first}: {shown}"
        );
        // Only compare durations if the outage ended. Otherwise, the duration depends on the length
        // of the run.
        if is_over {
            // The clients time out on a paused master, and do not return to it if it was replaced.
            let client =
                if fault.starts_with("pause") { Client::Switching } else { Client::Staying };
            let predicted = answer.trial.outage_of(client, &[shard]).worst();
            let late = lasted.as_millis() as i64 - predicted.as_millis() as i64;
            let is_close = CLIENT_LAG.contains(&late);
            assert!(is_close, "slot {first}: {predicted:?}, {:?}: {shown}", observed.outages);
        }
        missed.push((shard, lasted));
    }
    // If at least one shard stayed available, then every shard with an outage must be reported as
    // affected.
    if missed.iter().any(|(_, lasted)| *lasted == Span::ZERO) {
        for (shard, lasted) in missed.into_iter().filter(|(_, lasted)| *lasted > Span::secs(1)) {
            assert!(answer.affected_masters.contains(&shard), "{lasted:?}, shard {shard}: {shown}");
        }
    }
}

/// Compares `faults` random faults on each generated cluster.
fn compare_all(clusters: std::ops::Range<u64>, faults: u32) {
    clusters.into_par_iter().for_each(|number| {
        let mut rng = Seed(number).small_stream(RngPurpose::TestCase, 0, 0);
        let cluster = random_cluster(&mut rng);
        for _ in 0..faults {
            compare(&cluster, &fault(&cluster, &mut rng));
        }
    });
}

#[test]
#[ignore = "slow"]
fn whatif_agrees_with_run() {
    compare_all(0..10, 1);
}

#[test]
#[ignore = "slow"]
fn whatif_agrees_with_run_on_many_faults() {
    compare_all(0..extended(8, 100), 3);
}
