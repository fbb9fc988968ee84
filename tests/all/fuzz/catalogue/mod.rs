//! Tests the catalogue of findings: its probes, its measurements and `sim versions --weaknesses`.

mod causes;
pub mod docs;

use std::collections::BTreeSet;

use rayon::prelude::*;
use redis_cluster_sim::internal::{
    CatalogueFinding, FindingProbe, Measurement, ReproductionOutcome,
};
use redis_cluster_sim::{Ending, Options, Seed, Silence, load, run};
use sim_core::Version;

use crate::common;
use crate::support::project::Project;
use crate::support::size::extended;

/// The servers on which every finding is measured, each with its modelled version.
pub const SERVERS: [(&str, &str); 8] = [
    ("Redis 6.2.14", "6.2.3"),
    ("Redis 7.0.15", "redis-7.0"),
    ("Redis 8.2.3", "redis-8.2"),
    ("Redis 8.10.2", "redis-8.10"),
    ("Redis 8.12.2", "redis-8.12"),
    ("Valkey 8.1.8", "valkey-8.1"),
    ("Valkey 9.1.2", "valkey-9.1"),
    ("Valkey 9.2.2", "valkey-9.2"),
];

pub fn measurements() -> Vec<Measurement> {
    Measurement::parse_all(&std::fs::read(common::path("docs/tables/findings.jsonl")).unwrap())
        .unwrap()
}

#[test]
fn every_scenario_has_an_entry() {
    let files = ["scenarios/found", "scenarios/later"].map(|it| common::files_below(it, "toml"));
    let names = files.iter().flatten().map(|(file, _)| file.file_stem().unwrap().to_str().unwrap());
    let entries: BTreeSet<&str> =
        CatalogueFinding::all().iter().map(|it| it.name.as_str()).collect();
    assert_eq!(names.collect::<BTreeSet<_>>(), entries);
    assert_eq!(
        entries.len(),
        CatalogueFinding::all().len(),
        "a scenario is listed under two causes"
    );
}

#[test]
fn measurements_match_the_current_probes() {
    let mut expected = BTreeSet::new();
    for finding in CatalogueFinding::all() {
        for (server, version) in SERVERS {
            let digest = FindingProbe::new(finding, Some(version)).digest();
            expected.insert((finding.name.clone(), server.to_owned(), digest));
        }
    }
    let measured = measurements();
    let count = measured.len();
    let measured = measured.into_iter().map(|it| (it.finding, it.server, it.probe)).collect();
    let stale: BTreeSet<_> = expected.symmetric_difference(&measured).map(|it| &it.0).collect();
    assert!(
        stale.is_empty(),
        "measure these findings again (see docs/internals/extending.md): {stale:?}"
    );
    assert_eq!(count, expected.len(), "docs/tables/findings.jsonl has duplicate lines");
}

#[test]
fn no_finding_is_reproduced_after_its_fix() {
    let release = |title: &str| {
        let (product, number) = title.split_once(' ').unwrap();
        let number: Vec<u32> = number.split('.').map(|part| part.parse().unwrap()).collect();
        (product.to_owned(), number)
    };
    let mut contradictions = Vec::new();
    for measurement in measurements().iter().filter(|it| !it.reproduced.is_empty()) {
        let (product, number) = release(&measurement.server);
        let fixes = CatalogueFinding::named(&measurement.finding).unwrap().fixed_in.iter();
        if fixes.map(|fixed| release(fixed)).any(|fixed| fixed.0 == product && fixed.1 <= number) {
            contradictions.push(format!("{} on {}", measurement.finding, measurement.server));
        }
    }
    assert!(contradictions.is_empty(), "{contradictions:#?}");
}

#[test]
fn a_failed_trigger_is_neither_present_nor_absent() {
    let outcome = |steps: &str| {
        let text = format!("cluster = {{ masters = 1, formed = true }}\nscript.steps = {steps}");
        ReproductionOutcome::run_on_model(&load("probe", text.as_bytes(), &[]).unwrap(), Seed(1))
    };
    assert_eq!(outcome("['expect 7000 is master']"), ReproductionOutcome::Reproduced);
    assert_eq!(outcome("['expect 7000 stopped']"), ReproductionOutcome::NotReproduced);
    for (step, reason) in [
        ("send on 7000 cluster addslots 0", "`send on 7000 cluster addslots 0`"),
        ("wait until 7000 stopped within 1s", "`wait until 7000 stopped"),
        ("let node = any replica", "`let node = any replica`"),
        ("redis-cli -p 7000 cluster shards", "lacks the command `shards`"),
        ("after 1ms redis-cli -p 7000 cluster links", "lacks the command `links`"),
    ] {
        let outcome = outcome(&format!("['{step}', 'wait 1s', 'expect 7000 stopped']"));
        assert!(
            matches!(&outcome, ReproductionOutcome::NotRun(why) if why.contains(reason)),
            "{outcome:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn weaknesses_are_printed_and_merged_into_a_file() {
    let project = Project::with(&[("notes.txt", "notes")]);
    let sim = |args: &str| project.sim(&format!("versions --weaknesses --seeds 1..1 {args}"));
    sim("--finding @found/slots_become_nobodys --save out")
        .assert(0, &["present 1/1", "absent 0/1"]);
    sim("--finding migrated_slots_are_nobodys --save out")
        .assert(0, &["not run", "lacks the command"]);
    project.sim("versions --weaknesses --seeds 1..2 --finding slots_become_nobodys --save out");
    sim("--finding slots_become_nobodys --save out").assert(0, &[]);
    let saved = Measurement::parse_all(project.read("out").as_bytes()).unwrap();
    assert_eq!(saved.len(), 2 * Version::ALL.len());
    let oldest = saved.iter().rfind(|it| it.server == "6.2.3").unwrap();
    assert_eq!((&*oldest.finding, &*oldest.reproduced), ("slots_become_nobodys", &[1, 2][..]));

    sim("--finding nonsense").assert(2, &["unknown finding `nonsense`"]);
    sim("--save notes.txt").assert(2, &["is not a file of measurements"]);
    project.write("torn", r#"{"finding":"#);
    sim("--save torn").assert(2, &["cannot read torn"]);
    project.sim("versions --seeds 1..2").assert(2, &["--weaknesses"]);
}

#[test]
#[ignore = "slow"]
fn a_printed_probe_passes_if_the_symptom_appears() {
    let finding = CatalogueFinding::named("slots_become_nobodys").unwrap();
    let text = FindingProbe::new(finding, None).text();
    let project = Project::with(&[("probe.toml", &text)]);
    project.sim("versions --weaknesses --probe slots_become_nobodys").assert(0, &[&text]);
    project.sim("run probe.toml").assert(0, &["CLUSTERDOWN"]);
    project.sim("run probe.toml --as valkey-9.1").assert(1, &["expectation is not met"]);
}

/// The findings whose harm can occur without a violation. The checker exempts some runs in which a
/// failover times out or a slot is left unclaimed.
const WIDER: [&str; 2] = ["confirmed_failover_never_comes", "two_reshards_lose_slots"];

/// The findings whose invariant can be violated without the harm.
const NARROWER: [&str; 3] = [
    // Some nodes never detect the failure, but the others can still form a quorum.
    "clocks_hide_a_death",
    // The slot can revert before the failover, when it has no keys yet.
    "finished_move_is_undone",
    // The epochs always tie, but the old master wins only if it has the smaller ID.
    "old_master_wins_back_its_slots",
];

#[test]
#[ignore = "slow"]
fn symptoms_follow_the_violation_and_disappear_with_the_fix() {
    let check = |finding: &CatalogueFinding| {
        let name = finding.name.as_str();
        let scenario = load(name, finding.scenario().text(), &[]).unwrap();
        let seeds = || (1..=extended(2, 10)).map(Seed).chain([scenario.header.seed]);
        let probe = FindingProbe::new(finding, None);
        let appears = |overrides: &[String]| -> Vec<bool> {
            let plan = probe.plan(overrides).unwrap();
            seeds()
                .map(|seed| {
                    ReproductionOutcome::run_on_model(&plan, seed)
                        == ReproductionOutcome::Reproduced
                })
                .collect()
        };
        let mut problems = Vec::new();
        let symptoms = appears(&[]);
        if symptoms.last() != Some(&true) {
            problems.push(format!("{name}: wrong outcome with the scenario's seed"));
        }
        let fix = finding.fix.as_ref().map(|fix| format!("cluster.rules=['{fix}']"));
        if fix.is_some_and(|fix| appears(&[fix]).contains(&true)) {
            problems.push(format!("{name}: the symptom survives the fix"));
        }
        if finding.scenario().name().starts_with("found/") {
            let mut plan = scenario.clone();
            let is_check = |text: &str| text.starts_with("expect ") && !text.contains("invariant");
            plan.steps.retain(|step| !is_check(&step.text));
            let violates = |seed| {
                let options = Options { seed: Some(seed), ..Options::default() };
                run(&plan, &options, &mut Silence).summary.ending == Ending::Unexpected
            };
            let violations: Vec<bool> = seeds().map(violates).collect();
            let agrees = |(&violated, &appeared): (&bool, &bool)| match (violated, appeared) {
                (true, false) => NARROWER.contains(&name),
                (false, true) => WIDER.contains(&name),
                _ => true,
            };
            if !violations.iter().zip(&symptoms).all(agrees) {
                problems.push(format!("{name}: violations {violations:?}, symptoms {symptoms:?}"));
            }
        }
        problems
    };
    let problems: Vec<String> = CatalogueFinding::all().par_iter().flat_map(check).collect();
    assert!(problems.is_empty(), "{problems:#?}");
}
