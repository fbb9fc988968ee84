//! Laws that hold for random clusters and faults, and that need no right answer.

use sim_advice::whatif::{FaultOutcome, Prediction, TargetKind, WhatifQuestion};
use sim_analysis::placement::Layout;
use sim_analysis::trace::{Outage, Trace};
use sim_analysis::trial::{self, RunEnd, TrialRunner};
use sim_core::{RngPurpose, Seed, SmallRngStream, Span};
use sim_runner::{Options, Silence};
use sim_scenario::draft;

use super::agreement::{RandomCluster, fault, random_cluster};
use super::pool;
use crate::support::project::Project;
use crate::support::size::extended;

const TIMEOUT: &str = "config.cluster-node-timeout=1000";
/// A trial also writes keys of its own, which shifts the messages of its run a little.
const JITTER: Span = Span::millis(20);

fn for_random_clusters(count: u64, check: impl Fn(&RandomCluster, &mut SmallRngStream)) {
    for number in 0..count {
        let mut rng = Seed(7_000 + number).small_stream(RngPurpose::TestCase, 0, 0);
        check(&random_cluster(&mut rng), &mut rng);
    }
}

/// Returns a fault, and often also a cut between two nodes that outlasts it.
fn random_faults(cluster: &RandomCluster, rng: &mut SmallRngStream) -> Vec<String> {
    let mut faults = vec![fault(cluster, rng)];
    let [one, other] =
        [(); 2].map(|()| &cluster.addresses[rng.below(cluster.addresses.len() as u32) as usize]);
    if one != other && rng.below(2) == 0 {
        faults.insert(0, format!("cut {one} <-> {other} for {}s", 10 + rng.below(20)));
    }
    faults
}

fn question(
    cluster: &RandomCluster,
    faults: Vec<String>,
    setting: &str,
) -> WhatifQuestion<'static> {
    WhatifQuestion {
        cluster: draft::cluster("nodes.txt", cluster.listing.as_bytes()).unwrap(),
        faults,
        overrides: vec![TIMEOUT.to_owned(), setting.to_owned()],
        rate: Some(1),
        ..super::question("", 1)
    }
}

fn predict(question: &WhatifQuestion<'_>) -> Prediction {
    let answer =
        question.predict_without_advice(&TrialRunner { pool: &pool(), on_run_done: &|| () });
    answer.unwrap_or_else(|rejected| panic!("{}", rejected.render()))
}

#[test]
#[ignore = "slow"]
fn a_harmless_late_fault_changes_no_verdict() {
    for_random_clusters(extended(24, 400), |cluster, rng| {
        // Slow links make split votes likely.
        let latency = format!("network.latency={}ms", [1, 100][rng.below(2) as usize]);
        let mut question = question(cluster, random_faults(cluster, rng), &latency);
        question
            .overrides
            .push(format!("config.min-replicas-to-write={}", u32::from(rng.below(3) == 0)));
        let early = predict(&question);
        question.faults.push(format!("after 2m cut clients -> {} for 1ms", cluster.addresses[0]));
        let late = predict(&question);

        let shown = format!("{:?} with {latency}\n{}", question.faults, cluster.listing);
        assert_ne!(early.verdict, FaultOutcome::Undecided, "{shown}");
        assert_eq!(early.is_survived(), late.is_survived(), "{shown}");
    });
}

#[test]
#[ignore = "slow"]
fn a_trial_has_the_outage_and_the_reason_of_its_timeline() {
    for_random_clusters(extended(24, 400), |cluster, rng| {
        let question = question(cluster, random_faults(cluster, rng), "config.save=''");
        let mut plan = question.plan().unwrap();
        plan.workloads.clear();
        let (outcome, _) = trial::run(&plan, Seed(1));
        let options = Options { seed: Some(Seed(1)), ..Options::default() };
        let trace = Trace::of(&plan, &options, &mut Silence);
        let outages = Outage::all(&trace);
        let shown = format!("{:?}\n{}\n{outages:?}\n{outcome:?}", question.faults, cluster.listing);

        let last = outages.last();
        let stays_down = last.is_some_and(|outage| outage.to == trace.ended_at);
        assert_eq!(
            outcome.recovery.end,
            if stays_down { RunEnd::Stuck } else { RunEnd::Recovered },
            "{shown}"
        );
        let names =
            Vec::from_iter(outcome.recovery.reasons.iter().map(|reason| reason.kind.name()));
        if stays_down {
            let phase = last.unwrap().phases.last().unwrap();
            assert!(names.contains(&phase.kind.name()), "{shown}");
            return;
        }

        let first_start = outcome
            .shards
            .iter()
            .filter_map(|shard| shard.outages().first())
            .map(|it| it.from)
            .min();
        let last_end = outcome.shards.iter().map(|shard| shard.recovered_after()).max().unwrap();
        let in_trial = last_end.0 - first_start.unwrap_or_default().0;
        let in_timeline = last.map_or(0, |last| last.to.since(outages[0].from).0);
        assert!(in_trial.abs_diff(in_timeline) <= JITTER.0, "{shown}");
        let mut phases = outages.iter().flat_map(|outage| &outage.phases);
        assert!(
            names.is_empty() || phases.any(|phase| names.contains(&phase.kind.name())),
            "{shown}"
        );
    });
}

#[test]
#[ignore = "slow"]
fn the_placement_decides_which_hosts_are_fatal() {
    for_random_clusters(extended(12, 200), |cluster, rng| {
        let setting = [
            "config.min-replicas-to-write=0",
            "config.cluster-replica-no-failover=yes",
            "config.cluster-require-full-coverage=no",
        ];
        let setting = setting[rng.below(3) as usize];
        let question = question(cluster, vec!["kill each host".to_owned()], setting);
        let cases = question.cases(TargetKind::Host).unwrap();
        let runner = TrialRunner { pool: &pool(), on_run_done: &|| () };
        for (case, prediction) in cases.iter().zip(question.predict_cases(&cases, &runner).unwrap())
        {
            let shortage = Layout::of(&prediction.plan).shortage(&prediction.down);
            let shown = format!("{}, {setting}: {shortage:?}\n{}", case.name, cluster.listing);
            assert_eq!(prediction.verdict == FaultOutcome::Stuck, shortage.is_some(), "{shown}");
            assert_eq!(
                prediction.reasons().iter().any(|it| it.is_shortage()),
                shortage.is_some(),
                "{shown}"
            );
        }
    });
}

/// Returns the rows of the table of hosts, without the times of those that recover.
fn host_rows(report: &str) -> Vec<String> {
    let table = report.lines().skip_while(|line| !line.starts_with("host "));
    let mut rows: Vec<Vec<&str>> = Vec::new();
    for line in table.take_while(|line| !line.is_empty()) {
        if !line.starts_with(' ') {
            rows.push(Vec::new());
        }
        // A search names a node by its port alone, if that is unique.
        let words = line.split_whitespace();
        let short = words.map(|word| {
            word.split_once(':').map_or(word, |(ip, port)| if port.is_empty() { ip } else { port })
        });
        rows.last_mut().unwrap().extend(short);
    }
    let mut rows = Vec::from_iter(
        rows.iter().map(|row| row[..if row[1] == "yes" { 2 } else { row.len() }].join(" ")),
    );
    rows.sort();
    rows
}

#[test]
#[ignore = "slow"]
fn whatif_and_survive_print_the_same_hosts_with_the_same_reasons() {
    for_random_clusters(extended(4, 60), |cluster, _| {
        let project = Project::with(&[("nodes.txt", &cluster.listing)]);
        let settings = format!("--set {TIMEOUT} --set config.appendonly=yes --runs 1 -j 1");
        let predicted =
            project.sim(&format!("whatif nodes.txt kill each host --rate 1 {settings}"));
        let searched = project.sim(&format!("fuzz nodes.txt --survive=host --full {settings}"));
        let rows = host_rows(&searched.stdout);
        assert!(rows.len() > 1, "{}", searched.stdout);
        assert_eq!(host_rows(&predicted.stdout), rows, "{}", cluster.listing);
    });
}

#[test]
#[ignore = "slow"]
fn survive_has_the_longest_outage_in_the_timelines_of_its_partial_cuts() {
    let cluster = "cluster = { masters = 3, replicas-per-master = 1, formed = true }";
    let project = Project::with(&[("c.toml", cluster)]);
    let search = format!("fuzz c.toml --survive --runs 1 --set {TIMEOUT}");
    let records = project.sim(&format!("{search} --format json")).stdout;
    let summary: serde_json::Value = serde_json::from_str(records.lines().last().unwrap()).unwrap();

    let mut longest = Span::ZERO;
    for cut in summary["partial_cuts"].as_array().unwrap() {
        let case = project.sim(&format!("{search} --show {}", cut["seed"])).stdout;
        let plan = sim_scenario::load("case.toml", case.as_bytes(), &[]).unwrap();
        let trace = Trace::of(&plan, &Options::default(), &mut Silence);
        longest =
            Outage::all(&trace).iter().map(|it| it.to.since(it.from)).fold(longest, Span::max);
    }

    let report = project.sim(&search).stdout;
    let row = report.lines().find(|line| line.contains("partly cut off")).unwrap();
    let tenths = longest.as_millis() / 100;
    assert!(
        row.contains(&format!("longest outage {}.{}s", tenths / 10, tenths % 10)),
        "{longest}: {report}"
    );
}
