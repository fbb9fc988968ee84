//! Checks that `sim whatif` and `sim run` report the same outages and lost writes for the same
//! fault.

use std::fmt::Write as _;
use std::ops::ControlFlow;

use rayon::prelude::*;
use redis_cluster_sim::rng::{Purpose, Seed, SmallStream};
use redis_cluster_sim::runner::record::{Record, Sink, What};
use redis_cluster_sim::runner::{self, Options};
use redis_cluster_sim::scenario::{self, draft};
use redis_cluster_sim::time::{Span, Time};
use redis_cluster_sim::whatif::{Bench, WhatifQuestion};
use redis_cluster_sim::workload::Outage;

use super::{no_files, pool};

const TIMEOUT: &str = "config.cluster-node-timeout=1000";

/// A random cluster of three to five masters on three hosts. Most masters have a replica.
struct Ground {
    listing: String,
    /// The first and the last slot of each master.
    shards: Vec<(u16, u16)>,
    addresses: Vec<String>,
}

fn ground(lots: &mut SmallStream) -> Ground {
    let masters = 3 + lots.below(3);
    let mut ground = Ground { listing: String::new(), shards: Vec::new(), addresses: Vec::new() };
    let mut add = |number: u32, host: u32, role: String| {
        let address = format!("10.0.0.{}:{}", host + 1, 7000 + number);
        let listing = &mut ground.listing;
        writeln!(listing, "{number:040x} {address}@1{} {role}", 7000 + number).unwrap();
        ground.addresses.push(address);
    };
    for master in 0..masters {
        let first = 16_384 * master / masters;
        let last = 16_384 * (master + 1) / masters - 1;
        let slots = format!("master - 0 0 {} connected {first}-{last}", master + 1);
        add(master, lots.below(3), slots);
        ground.shards.push((first as u16, last as u16));
        if lots.below(5) > 0 {
            let role = format!("slave {master:040x} 0 0 {} connected", master + 1);
            add(100 + master, lots.below(3), role);
        }
    }
    ground
}

/// Generates a random fault on a node or host. Most faults are temporary.
fn fault(ground: &Ground, lots: &mut SmallStream) -> String {
    let one_of = |lots: &mut SmallStream, words: &[&str]| {
        words[lots.below(words.len() as u32) as usize].to_owned()
    };
    let addresses: Vec<&str> = ground.addresses.iter().map(String::as_str).collect();
    let node = one_of(lots, &addresses);
    let host = node.split(':').next().unwrap_or_default().to_owned();
    let whom = if lots.below(3) == 0 { format!("host {host}") } else { node };
    let lasts = 1 + lots.below(6);
    match lots.below(6) {
        0 => format!("restart {whom}"),
        1 => format!("partition {whom} | rest for {lasts}s"),
        2 => format!("pause {whom} for {lasts}s"),
        3 => format!("{} {whom}", one_of(lots, &["kill", "stop"])),
        _ => format!("{} {whom} for {lasts}s", one_of(lots, &["kill", "stop", "power-off"])),
    }
}

/// The fault time, lost writes and outages that `sim run` reports.
#[derive(Default)]
struct Told {
    fault: Time,
    lost: u64,
    outages: Vec<Outage>,
}

impl Sink for Told {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        match &record.what {
            What::Note(text) if text == "here it comes" => self.fault = record.at,
            What::Lost(_) => self.lost += 1,
            What::Workload(outcome) => self.outages.clone_from(&outcome.summary.outages),
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

impl Told {
    /// Returns the longest outage of a slot after the fault, and whether the slot recovered from
    /// it.
    fn outage(&self, slot: u16) -> (Span, bool) {
        let its = self.outages.iter().filter(|it| it.first <= slot && slot <= it.last);
        let since = its.filter(|it| it.to > self.fault);
        let spans = since.map(|it| (it.to.since(it.from.max(self.fault)), it.recovered));
        spans.max_by_key(|(lasted, _)| *lasted).unwrap_or((Span::ZERO, true))
    }
}

/// Runs the fault as an ordinary scenario.
fn told(ground: &Ground, fault: &str) -> Told {
    let text = format!(
        "[cluster]\nnodes = '''\n{}'''\n[[workload]]\nname = \"clients\"\nclients = 10\nrate = 10\npipeline = 20\n\
         retries = 0\nstarted = true\n[script]\nsteps = [\"wait 5s..7s\", \"note here it comes\", \"{fault}\", \"wait 40s\"]\n",
        ground.listing
    );
    let plan = scenario::load("run.toml", text.as_bytes(), &[TIMEOUT.to_owned()]);
    let plan = plan.unwrap_or_else(|rejected| panic!("{}", rejected.render()));
    let mut told = Told::default();
    let options = Options { seed: Some(Seed(0)), without_logs: true, ..Options::default() };
    runner::run(&plan, &options, &mut told);
    told
}

fn compare(ground: &Ground, fault: &str) {
    let question = WhatifQuestion {
        cluster: draft::cluster("nodes.txt", ground.listing.as_bytes()).unwrap(),
        faults: vec![fault.to_owned()],
        redis_conf: None,
        zones: Vec::new(),
        set: vec![TIMEOUT.to_owned()],
        rate: 100,
        runs: 1,
        files: &no_files,
    };
    let answer = question.answer_in_short(&Bench { pool: &pool(), done: &|| () });
    let answer = answer.unwrap_or_else(|rejected| panic!("{}", rejected.render()));
    let told = told(ground, fault);
    let shown = format!("{fault}\n{}", ground.listing);
    assert_eq!(answer.trial.lost().worst(), told.lost, "lost writes: {shown}");
    let mut missed = Vec::new();
    for shard in answer.hit.iter().chain(&answer.others).copied() {
        let slots = &answer.plan.masters[shard].slots;
        let (first, last) = slots.runs().next().expect("slots");
        assert!(ground.shards.contains(&(first.number(), last.number())));
        let (lasted, is_over) = told.outage(first.number());
        assert_eq!(answer.trial.always_serves(&[shard]), is_over, "slot {first}: {shown}");
        // An outage that never ends lasts as long as the run, so its duration is not comparable.
        if is_over {
            assert_eq!(answer.trial.outage(&[shard]).worst(), lasted, "slot {first}: {shown}");
        }
        missed.push((shard, lasted));
    }
    // If some shard had no outage, then every shard that had one must be reported as affected.
    if missed.iter().any(|(_, lasted)| *lasted == Span::ZERO) {
        for (shard, lasted) in missed.into_iter().filter(|(_, lasted)| *lasted > Span::ZERO) {
            assert!(answer.hit.contains(&shard), "{lasted:?}, shard {shard}: {shown}");
        }
    }
}

/// Compares `faults` random faults on each generated cluster.
fn compare_all(clusters: std::ops::Range<u64>, faults: u32) {
    clusters.into_par_iter().for_each(|number| {
        let mut lots = Seed(number).small_stream(Purpose::Plan, 0, 0);
        let ground = ground(&mut lots);
        for _ in 0..faults {
            compare(&ground, &fault(&ground, &mut lots));
        }
    });
}

#[test]
#[ignore = "slow: cargo test --profile ci --test all whatif:: -- --ignored"]
fn an_answer_says_what_a_run_of_the_same_fault_says() {
    compare_all(0..10, 1);
}

#[test]
#[ignore = "long: cargo test --profile ci --test all whatif:: -- --ignored"]
fn an_answer_says_what_a_run_says_of_many_faults() {
    compare_all(0..100, 3);
}
