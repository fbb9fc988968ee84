//! Tests the predictions of `sim whatif` and checks that its advice works.

mod agreement;
mod captures;
mod charts;
mod data;
mod evidence;
mod laws;
mod outage;
mod partitions;
mod pending_changes;
mod planned;
mod pods;
mod probes;
mod reasons;
mod sizes;
mod state;
mod unknowns;

use sim_advice::report::whatif::WhatifReport;
use sim_advice::whatif::{Advice, FaultOutcome, Prediction, TargetKind, WhatifQuestion};
use sim_analysis::sweep::{Measure, Sweep};
use sim_analysis::trial::TrialRunner;
use sim_core::{Seed, Span};
use sim_scenario::draft;

use crate::support::size::{extended, sample, scaled};

/// Six masters with one replica each on six hosts. One host has three masters, and another has both
/// nodes of a shard.
const NODES: &str = include_str!("../../../examples/nodes.txt");

fn pool() -> rayon::ThreadPool {
    rayon::ThreadPoolBuilder::new().build().unwrap()
}

fn question(fault: &str, runs: u32) -> WhatifQuestion<'static> {
    WhatifQuestion {
        cluster: draft::cluster("nodes.txt", NODES.as_bytes()).unwrap(),
        faults: vec![fault.to_owned()],
        settings: sim_scenario::capture::CapturedSettings::default(),
        overrides: Vec::new(),
        rate: Some(100),
        runs,
        files: &sim_scenario::NO_FILES,
    }
}

fn answer(question: &WhatifQuestion<'_>) -> Prediction {
    let prediction = question.predict(&TrialRunner { pool: &pool(), on_run_done: &|| () });
    let prediction = prediction.unwrap_or_else(|rejected| panic!("{}", rejected.render()));
    assert!(prediction.trial.failure().is_none(), "{:?}", prediction.trial.failure());
    prediction
}

/// Returns the names of the reasons why no run recovers.
fn stuck_for(prediction: &Prediction) -> Vec<&'static str> {
    assert_eq!(prediction.verdict, FaultOutcome::Stuck);
    prediction.reasons().iter().map(|reason| reason.kind.name()).collect()
}

/// Returns the steps that an operator would run for each piece of recovery advice.
fn recovery_steps(prediction: &Prediction) -> Vec<Vec<String>> {
    let restart = || {
        let names: Vec<String> =
            prediction.down.iter().map(|&node| prediction.plan.name(node)).collect();
        format!("start {}", names.join(" "))
    };
    let each = prediction.advice.iter().filter_map(|advice| match advice {
        Advice::TakeOver { replicas, .. } => {
            let command = |&node: &_| {
                let address = prediction.plan.roster.address(node);
                let (host, port) = (address.ip(), address.port());
                format!("redis-cli -h {host} -p {port} cluster failover takeover")
            };
            Some(replicas.iter().map(command).collect())
        }
        Advice::Start { .. } | Advice::RestartSoon(_) => Some(vec![restart()]),
        _ => None,
    });
    each.collect()
}

/// Applies each piece of recovery advice in a separate scenario and asserts that the cluster
/// recovers with every seed.
fn try_advice(fault: &str, seeds: &str) {
    let prediction = answer(&question(fault, 4));
    let recoveries = recovery_steps(&prediction);
    assert!(!recoveries.is_empty(), "{fault}: {:?}", prediction.advice);
    for steps in recoveries {
        let steps: String = steps.iter().map(|step| format!("  \"{step}\",\n")).collect();
        let text = format!(
            "[cluster]\nnodes = '''\n{NODES}'''\n[script]\nsteps = [\n  \"wait 5s..7s\",\n  \"{fault}\",\n  \"wait 50s\",\n\
             {steps}  \"wait 5s\",\n  \"wait until cluster ok within 2m\",\n  \"wait 20s\",\n  \"expect cluster ok\",\n  \"expect nodes agree\",\n]\n"
        );
        let plan = sim_scenario::load("cure.toml", text.as_bytes(), &[]);
        let plan = plan.unwrap_or_else(|rejected| panic!("{}\n{text}", rejected.render()));
        let sweep = Sweep { plan: &plan, measures: &[], seeds: seeds.parse().unwrap() };
        let results = sweep.run(std::num::NonZeroUsize::new(2).unwrap(), &|| ()).unwrap();
        let failed: Vec<Seed> = results.failures().map(|run| run.seed).collect();
        assert!(failed.is_empty(), "seeds {failed:?}\n{text}");
    }
}

const FAULTS: [&str; 3] = ["kill host 10.0.0.3", "kill host 10.0.0.4", "kill host 10.0.0.5"];

#[test]
#[ignore = "slow"]
fn advice_works_with_many_seeds() {
    for fault in FAULTS {
        try_advice(fault, extended("0..19", "0..99"));
    }
}

#[test]
#[ignore = "slow"]
fn losing_half_of_the_masters_loses_the_quorum() {
    let prediction = answer(&question("kill host 10.0.0.3", 3));
    assert_eq!(stuck_for(&prediction), ["no majority"]);
    let [
        Advice::TakeOver { replicas, lost, .. },
        Advice::AvoidRestart { lost: harm, is_safe_with_aof },
        Advice::FailOverFirst { replicas: first, outage, .. },
        Advice::MoveMasters(moved),
    ] = prediction.advice.as_slice()
    else {
        panic!("{:?}", prediction.advice)
    };
    assert_eq!(
        replicas.iter().map(|&node| prediction.plan.name(node)).collect::<Vec<_>>(),
        ["10.0.0.1:6380"]
    );
    assert!(lost.worst() == 0 && harm.median() > 0 && *is_safe_with_aof && moved.len() == 1);
    assert_eq!(first.len(), 3);

    // This release keeps holding writes after a manual failover, until the old master is killed.
    assert_eq!(prediction.plan.version().title(), "Redis 6.2.3");
    assert!((100..500).contains(&outage.worst().as_millis()), "{outage:?}");
}

#[test]
#[ignore = "slow"]
fn losing_a_whole_shard_loses_its_slots() {
    let prediction = answer(&question("kill host 10.0.0.4", 3));
    assert_eq!(stuck_for(&prediction), ["no replica"]);
    let advice = prediction.advice.as_slice();
    assert!(
        matches!(
            advice,
            [Advice::Start { .. }, Advice::DisableFullCoverage { .. }, Advice::MoveReplica(..)]
        ),
        "{advice:?}"
    );
}

/// Runs a what-if analysis of a fault on the given listing.
fn of_listing(listing: &str, fault: &str, runs: u32) -> Prediction {
    let cluster = draft::cluster("nodes.txt", listing.as_bytes()).unwrap();
    answer(&WhatifQuestion { cluster, ..question(fault, runs) })
}

/// Three masters with a replica each on three hosts.
const THREE_HOSTS: &str = include_str!("../../data/whatif/three-hosts.txt");
/// The same cluster after a master has crashed and its replica has been promoted.
const A_DEAD_PROCESS: &str = include_str!("../../data/whatif/a-dead-process.txt");

/// Returns the names of the masters that the fault affects.
fn hit(prediction: &Prediction) -> Vec<String> {
    let masters =
        prediction.affected_masters.iter().map(|&shard| prediction.plan.masters[shard].node);
    masters.map(|node| prediction.plan.name(node)).collect()
}

#[test]
fn short_outage_affects_only_its_own_shard() {
    let cases =
        ["restart 10.0.0.1:6379", "kill 10.0.0.1:6379 for 5s", "pause 10.0.0.1:6379 for 5s"];
    for fault in sample(1, cases) {
        let prediction = of_listing(THREE_HOSTS, fault, scaled(1, 3));
        assert_eq!(prediction.verdict, FaultOutcome::Recovers, "{fault}");
        assert_eq!(hit(&prediction), ["10.0.0.1:6379"], "{fault}");
        assert_eq!(
            prediction.trial.outage(&prediction.unaffected_masters).worst(),
            Span::ZERO,
            "{fault}"
        );
        let first = &prediction.advice[..];
        std::assert_matches!(first, [Advice::FailOverFirst { .. }, ..] | [], "{fault}: {first:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_fault_is_judged_after_it_is_over() {
    let mut question = question("power-off host 10.0.0.4 for 2m", 2);
    question.overrides = vec!["config.cluster-node-timeout=2000".to_owned()];
    let prediction = answer(&question);
    assert_eq!(prediction.verdict, FaultOutcome::Recovers);
    assert!(prediction.trial.outage(&prediction.affected_masters).median() > Span::secs(120));
    let starts = |advice: &Advice| matches!(advice, Advice::Start { .. } | Advice::RestartSoon(_));
    assert!(!prediction.advice.iter().any(starts), "it starts by itself: {:?}", prediction.advice);
}

#[test]
#[ignore = "slow"]
fn killing_all_nodes_does_not_recover() {
    for fault in ["kill all", "stop all", "power-off all"] {
        let prediction = of_listing(THREE_HOSTS, fault, 3);
        assert_eq!(stuck_for(&prediction), ["no replica"; 3], "{fault}");
    }
}

#[test]
#[ignore = "slow"]
fn failed_node_stays_down() {
    let prediction = of_listing(A_DEAD_PROCESS, "power-off host 10.0.0.1 for 5s", 2);
    assert!(prediction.trial.always_recovered());
    assert_eq!(prediction.down.len(), 1, "only the one that was down before");
    assert!(of_listing(A_DEAD_PROCESS, "kill 10.0.0.1:6379", 1).targets_only_down_nodes());
}

#[test]
#[ignore = "slow"]
fn masters_without_slots_are_advised_to_get_some() {
    let listing = "\
        1111111111111111111111111111111111111111 10.0.0.1:6379@16379 master - 0 0 2 connected 0-16383\n\
        2222222222222222222222222222222222222222 10.0.0.2:6379@16379 slave 1111111111111111111111111111111111111111 0 0 2 connected\n\
        3333333333333333333333333333333333333333 10.0.0.3:6379@16379 master - 0 0 3 connected\n\
        4444444444444444444444444444444444444444 10.0.0.4:6379@16379 master - 0 0 4 connected\n";
    let prediction = of_listing(listing, "kill 10.0.0.1:6379", 2);
    assert_eq!(stuck_for(&prediction), ["no majority"]);
    let has = |wanted: fn(&Advice) -> bool| prediction.advice.iter().any(wanted);
    assert!(has(|advice| matches!(advice, Advice::SpreadSlots(_))), "{:?}", prediction.advice);
    assert!(!has(|advice| matches!(advice, Advice::MoveMasters(_))), "{:?}", prediction.advice);
}

#[test]
#[ignore = "slow"]
fn losing_only_replicas_has_no_effect() {
    assert_eq!(
        answer(&question("kill host 10.0.0.2", scaled(1, 3))).verdict,
        FaultOutcome::NoImpact
    );
}

#[test]
#[ignore = "slow"]
fn minority_partition_loses_writes() {
    let prediction = answer(&question("partition host 10.0.0.5 | rest", 3));
    assert_eq!(prediction.verdict, FaultOutcome::Recovers);
    assert!(prediction.trial.lost_writes().median() > 100, "{:?}", prediction.trial.lost_writes());
    let [Advice::Reconfigure { remedy: setting, .. }, Advice::Reconfigure { remedy: wait, lost }] =
        &prediction.advice[..]
    else {
        panic!("{:?}", prediction.advice);
    };
    assert!(setting.to_string().starts_with("`min-replicas-to-write 1`"), "{setting}");
    assert_eq!((&*wait.to_string(), lost.worst()), ("`WAIT 1` after each write", 0));
}

#[test]
fn each_host_expands_to_every_host() {
    let question = question("kill each host", 1);
    assert_eq!(question.target_kind(), Some(TargetKind::Host));
    let cases = question.cases(TargetKind::Host).unwrap();
    assert_eq!((cases.len(), cases[5].faults[0].as_str()), (6, "kill host 10.0.0.6"));
}

#[test]
#[ignore = "slow"]
fn outages_last_as_long_as_a_sweep_measures() {
    let fault = "kill host 10.0.0.5";
    let mut question = question(fault, 10);
    question.rate = Some(200);
    let prediction = question
        .predict_without_advice(&TrialRunner { pool: &pool(), on_run_done: &|| () })
        .unwrap();
    let text = format!(
        "[cluster]\nnodes = '''\n{NODES}'''\n[script]\nsteps = [\"wait 5s..7s\", \"{fault}\", \"wait 60s\"]\n"
    );
    let plan = sim_scenario::load("sweep.toml", text.as_bytes(), &[]).unwrap();
    let measures = [Measure::parse("promotion", &plan).unwrap()];
    let sweep = Sweep { plan: &plan, measures: &measures, seeds: "0..9".parse().unwrap() };
    let results = sweep.run(std::num::NonZeroUsize::new(2).unwrap(), &|| ()).unwrap();
    let promotion = results.distribution(0);
    for per_cent in [0, 50, 100] {
        let (seen, measured) = (
            prediction.trial.outage(&prediction.affected_masters).percentile(per_cent),
            promotion.percentile(per_cent).unwrap(),
        );
        // The two use different random streams, so only their distributions agree.
        let late = seen.as_millis() as i64 - measured.as_millis() as i64;
        assert!((-1_500..2_500).contains(&late), "{per_cent} %: {seen:?} for {measured:?}");
    }
}

/// Renders an answer as plain text.
fn render(question: &WhatifQuestion<'_>, prediction: &Prediction) -> String {
    let mut out = Vec::new();
    WhatifReport { question, prediction }.text(&mut out).unwrap();
    anstream::adapter::strip_str(&String::from_utf8(out).unwrap()).to_string()
}

#[test]
#[ignore = "slow"]
fn hostnames_from_the_listing_are_kept() {
    let named = THREE_HOSTS.replace("10.0.0.", "cache-");
    let cluster = draft::cluster("nodes.txt", named.as_bytes()).unwrap();
    let mut question = WhatifQuestion { cluster, ..question("kill host cache-1", 1) };
    question.overrides = vec!["config.cluster-node-timeout=2000".to_owned()];
    let prediction = answer(&question);
    let text = render(&question, &prediction);
    assert!(text.contains("redis-cli -h cache-") && !text.contains("198.18."), "{text}");
    question.faults = vec!["kill each host".to_owned()];
    let cases = question.cases(question.target_kind().unwrap()).unwrap();
    let names: Vec<&str> = cases.iter().map(|case| case.name.as_str()).collect();
    assert_eq!(names, ["cache-1", "cache-2", "cache-3"]);
    assert_eq!(cases[0].faults, ["kill host cache-1"]);
}

#[test]
#[ignore = "slow"]
fn existing_outage_is_reported_first() {
    // All masters are down, but their replicas are still running.
    let down: String = THREE_HOSTS
        .lines()
        .map(|line| {
            if line.contains(" master ") {
                line.replace(" master ", " master,fail ").replace(" connected", " disconnected")
                    + "\n"
            } else {
                line.to_owned() + "\n"
            }
        })
        .collect();
    let cluster = draft::cluster("nodes.txt", down.as_bytes()).unwrap();
    let mut question = WhatifQuestion { cluster, ..question("kill host 10.0.0.1", 1) };
    question.overrides = vec!["config.cluster-node-timeout=2000".to_owned()];
    let prediction = answer(&question);
    assert_eq!(prediction.verdict, FaultOutcome::AlreadyDown);
    let text = render(&question, &prediction).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(text.starts_with("Redis is already down"), "{text}");
    assert!(text.contains("1 of 3 slot-owning masters left, there is no quorum"), "{text}");
    assert!(text.contains("cluster failover takeover"), "{text}");
}

#[test]
#[ignore = "slow"]
fn a_mitigation_that_cannot_be_tested_is_an_error() {
    let mut question = question("kill host 10.0.0.5", 1);
    assert!(answer(&question).untested.is_empty());
    // This limit leaves enough time to simulate the fault, but not to test a mitigation.
    question.overrides = vec!["limit=30s".to_owned()];
    let untested = answer(&question).untested;
    assert!(untested[0].diagnostics[0].message.contains("time limit"), "{untested:?}");
}
