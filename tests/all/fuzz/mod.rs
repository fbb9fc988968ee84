//! Tests that fuzzing results depend only on the seeds, and that findings can be replayed.

mod bounds;
mod campaigns;
pub mod catalogue;
mod causes;
mod claims;
mod comparison;
mod cuts;
mod defects;
mod equivalent_nodes;
mod exhaustive;
mod explanations;
pub mod exposure;
mod first_new;
mod gate;
mod generation;
mod impact;
mod interruption;
mod listings;
mod new_findings;
mod options;
mod own_cluster;
mod procedures;
mod remedies;
mod removed_rules;
mod replay_ids;
mod report;
mod script_harm;
mod setup_harm;
mod shortcuts;
mod shrinking;
pub mod single_faults;
mod stored;
mod survive;
mod thresholds;
mod user_files;
mod variants;

use std::collections::BTreeSet;

use sim_core::Seed;
use sim_fuzz::report::replay;
use sim_fuzz::{BaseScenario, Campaign, CampaignStats, Finding, Profile, ShrinkCache, trial};
use sim_runner::cancellation::CancellationToken;
use sim_runner::{Ending, Options, Silence};

use crate::common;
use crate::support::size::extended;

fn campaign() -> Campaign {
    Campaign { profile: Profile::default(), base: None }
}

fn tally(seeds: impl Iterator<Item = u64>) -> CampaignStats {
    campaign().run(seeds.map(Seed).collect::<Vec<_>>()).unwrap()
}

/// Runs `work` in a thread pool with a single thread.
fn single_threaded<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    rayon::ThreadPoolBuilder::new().num_threads(1).build().unwrap().install(work)
}

#[test]
#[ignore = "slow"]
fn results_do_not_depend_on_how_seeds_are_split() {
    let all = tally(0..16);
    assert_eq!(all.case_count, 16);
    assert_eq!(single_threaded(|| tally(0..16)), all);
    let mut parts = tally((0..16).skip(1).step_by(2));
    parts.merge(&tally((0..16).step_by(2)));
    assert_eq!(parts, all);
}

#[test]
#[ignore = "slow"]
fn every_finding_reproduces_its_violation() {
    let stats = tally(0..40);
    let findings: Vec<Finding> =
        campaign().classified_findings(&stats, &mut ShrinkCache::new(), || true);
    assert!(findings.len() > 2, "{findings:?}");
    let again = single_threaded(|| {
        campaign().classified_findings(&stats, &mut ShrinkCache::new(), || true)
    });
    assert_eq!(again, findings);
    for finding in &findings {
        let plan = trial::load(&finding.shrunk.file).unwrap();
        let summary = sim_runner::run(&plan, &Options::default(), &mut Silence).summary;
        assert_eq!(summary.ending, Ending::Unexpected, "{finding:?}");
        assert!(
            summary.failure.unwrap().message.contains(finding.signature.invariant.display_name())
        );
    }
    let different: BTreeSet<_> =
        findings.iter().map(|finding| (&finding.signature, finding.fault_kinds)).collect();
    assert_eq!(different.len(), findings.len(), "findings should be unique");
}

#[test]
#[ignore = "slow"]
fn findings_are_stable_when_more_seeds_are_run() {
    let mut cut = ShrinkCache::new();
    let before = campaign().classified_findings(&tally(0..30), &mut cut, || true);
    assert!(before.len() > 2, "{before:?}");
    let without_time = campaign().classified_findings(&tally(0..60), &mut cut, || false);
    let plans = |findings: &[Finding]| -> Vec<_> {
        findings.iter().map(|finding| (finding.signature.clone(), finding.seed)).collect()
    };
    assert_eq!(plans(&without_time), plans(&before));
}

#[test]
fn finding_includes_its_causal_timeline() {
    let bytes =
        std::fs::read(common::path("scenarios/found/replica_follows_replica.toml")).unwrap();
    let file = sim_scenario::parse("found.toml", &bytes, &[]).unwrap();
    let broken = trial::run_case(&trial::load(&file).unwrap()).violations;
    let annotated = replay::annotated_scenario(&file, broken.first().unwrap());
    let before = annotated.lines().map_while(|line| line.strip_prefix('#'));
    let words: Vec<&str> = before.flat_map(str::split_whitespace).collect();
    let before = words.join(" ");
    for part in
        ["which violates", "0.000 redis-cli -p 7001 cluster failover", "becomes a replica of"]
    {
        assert!(before.contains(part), "{annotated}");
    }
}

#[test]
#[ignore = "slow"]
fn stopping_at_convergence_finds_the_same_violations() {
    for seed in (0..30).map(Seed) {
        let plan = trial::load(&campaign().generate_case(seed)).unwrap();
        assert_eq!(
            trial::run_case(&plan).violations,
            trial::run_case_to_end(&plan).violations,
            "{seed:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn stopping_at_convergence_breaks_the_same_promises() {
    let text = "cluster = { masters = 3, replicas-per-master = 1, formed = true }\n\
                config.cluster-node-timeout = 1000\n\
                workload = [{ name = 'w', rate = 20, wait = 1, started = true }]\n\
                script.steps = ['expect workload w lost = 0', 'expect workload w unknown = 0']";
    let mut failures = 0;
    for text in [text, &text.replace("workload w unknown = 0", "cluster is healthy")] {
        let base = BaseScenario::of(sim_scenario::parse("a.toml", text.as_bytes(), &[]).unwrap());
        let campaign = Campaign { profile: Profile::default(), base: base.ok() };
        for seed in (0..extended(30, 100)).map(Seed) {
            let plan = trial::load(&campaign.generate_case(seed)).unwrap();
            let mut early = trial::run_case_with_promises(&plan).violations;
            early.retain(|signature| signature.promise().is_some());
            let whole = trial::broken_promises(&plan, |plan| {
                sim_runner::run(plan, &Options::default(), &mut Silence).summary
            });
            assert_eq!(early, whole, "{seed:?}");
            failures += whole.len();
        }
    }
    assert!(failures > extended(6, 20), "{failures}");
}

#[test]
#[ignore = "slow"]
fn cancelled_shrinking_caches_nothing() {
    // This seed generates a short case that has a violation.
    let campaign = Campaign { profile: Profile::default(), base: None };
    let stats = campaign.run_one(Seed(19)).unwrap();
    assert!(!stats.violations.is_empty());

    let pool = rayon::ThreadPoolBuilder::new().num_threads(2).build().unwrap();
    let token = CancellationToken::default();
    token.cancel();
    let mut cache = ShrinkCache::new();
    let findings = token.apply_in(&pool, || campaign.findings(&stats, &mut cache, || true));
    assert!(findings.is_empty());
    assert_eq!(cache, ShrinkCache::new());
}
