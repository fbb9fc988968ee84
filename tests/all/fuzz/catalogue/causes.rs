//! Tests that the fuzzer and the catalogue agree on the cause of each scenario.

use std::collections::BTreeSet;

use rayon::prelude::*;
use redis_cluster_sim::internal::{CatalogueFinding, FindingProbe};
use sim_fuzz::{EvidenceDepth, ExperimentResults, KnownIssue, ViolationCause, trial};
use sim_scenario::ScenarioFile;

use crate::common;
use crate::support::project::Project;
use crate::support::size;

/// The scenarios that violate no invariant, so the fuzzer has nothing to name. A unit test of the
/// catalogue checks whether they set off a trigger of their cause.
const WITHOUT_VIOLATION: &[&str] = &[
    "dead_successor_gets_moved_slots",
    "equal_offsets_differ",
    "failure_is_said_for_ever",
    "forgotten_node_comes_and_goes",
    "new_replica_migrates_away",
    "old_self_takes_the_data",
    "replaced_master_gives_slots_away",
    "successor_dies_too_early",
    "votes_are_asked_for_too_early",
];

/// The scenarios whose loss the checker only sees if a workload records the writes.
const NEED_WORKLOAD: &[&str] = &["old_master_ranks_first"];

/// Returns the trigger of a finding's probe, followed by enough time for the liveness checks.
fn extended(finding: &CatalogueFinding) -> ScenarioFile {
    let text = FindingProbe::new(finding, None).text();
    let table: toml::Table = text.parse().unwrap();
    let mut steps = table["script"]["steps"].as_array().unwrap().clone();
    steps.retain(|step| !step.as_str().unwrap().starts_with("expect "));
    steps.push("wait 1m".into());

    let mut overrides = vec![format!("script.steps={}", toml::Value::Array(steps))];
    if NEED_WORKLOAD.contains(&finding.name.as_str()) {
        overrides.push("workload=[{ name = 'w', rate = 100, started = true }]".to_owned());
    }
    sim_scenario::parse(&finding.name, text.as_bytes(), &overrides).unwrap()
}

/// Returns the IDs of the causes that the fuzzer gives for the violations in a scenario.
fn named_causes(finding: &CatalogueFinding) -> BTreeSet<&'static str> {
    // A scenario in `found` checks one invariant. Those in `later` check none, and may violate several.
    let (file, violations) = if finding.scenario().name().starts_with("found/") {
        let file = sim_scenario::parse(&finding.name, finding.scenario().text(), &[]).unwrap();
        let violations = BTreeSet::from_iter(trial::first_failure(&trial::load(&file).unwrap()));
        (file, violations)
    } else {
        let file = extended(finding);
        let violations = trial::run_case_to_end(&trial::load(&file).unwrap()).violations;
        (file, violations)
    };

    let mut causes = BTreeSet::new();
    for violation in &violations {
        match ExperimentResults::gather(&file, violation, EvidenceDepth::Cause)
            .map(|results| results.cause)
        {
            Some(ViolationCause::KnownIssue(issue)) => causes.insert(issue.cause().id.as_str()),
            _ => causes.insert("new"),
        };
    }
    causes
}

#[test]
#[ignore = "slow"]
fn the_fuzzer_names_each_scenario_after_its_entry() {
    let mismatch = |finding: &CatalogueFinding| {
        let entry = finding.cause().id.as_str();
        let named = named_causes(finding);
        let is_right = if WITHOUT_VIOLATION.contains(&finding.name.as_str()) {
            named.is_empty()
        } else if KnownIssue::all().iter().any(|issue| issue.cause().id == entry) {
            named.contains(entry)
        } else {
            // The fuzzer cannot recognise a cause without variants, and must not blame another one.
            named.iter().all(|&name| name == "new")
        };
        (!is_right).then(|| format!("{}: listed under {entry}, named {named:?}", finding.name))
    };
    let mismatches: Vec<String> = CatalogueFinding::all()
        .par_iter()
        .step_by(size::extended(12, 1))
        .filter_map(mismatch)
        .collect();
    assert!(mismatches.is_empty(), "{mismatches:#?}");
}

#[test]
fn released_causes_keep_their_keys_and_their_order() {
    let text = std::fs::read_to_string(common::path("tests/data/released_causes.txt")).unwrap();
    let released: Vec<&str> = text.lines().collect();

    let mut keys: Vec<String> = KnownIssue::all()
        .iter()
        .map(|issue| ViolationCause::KnownIssue(issue).to_string())
        .collect();
    keys.retain(|key| released.contains(&key.as_str()));
    assert_eq!(keys, released);
}

#[test]
#[ignore = "slow"]
fn a_cause_selects_all_of_its_scenarios() {
    let project = Project::with(&[]);
    for id in ["nodes-conf-not-fsynced", "migrated-keys-deleted"] {
        project
            .sim(&format!("versions --weaknesses --seeds 1..1 --finding {id}"))
            .assert(0, &["moved_keys_are_deleted", "power_loss_undoes_a_move"]);
    }
    project.sim("versions --weaknesses --finding split-vote").assert(2, &["has no probe"]);
}
