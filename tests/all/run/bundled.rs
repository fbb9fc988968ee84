//! Tests of the bundled scenarios. `sim test` compares their output with snapshots, and
//! `sim test --update` updates the snapshots.

use sim_runner::Ending;

use crate::common;
use crate::support::process::sim_command;
use crate::support::project::Finished;
use crate::support::size::{extended, sample};

fn names(directory: &str) -> Vec<String> {
    let files = std::fs::read_dir(common::path(directory)).unwrap();
    let names = files.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<String> =
        names.filter_map(|name| Some(name.strip_suffix(".toml")?.to_owned())).collect();
    names.sort();
    names
}

#[track_caller]
fn assert_passes_with_seed(scenario: &str, seed: u64) {
    let seed = format!("seed={seed}");
    let (text, summary) = common::try_run(&common::load(scenario, &[&seed]));
    assert_eq!(summary.ending, Ending::Done, "{scenario} --set {seed}\n{text}");
}

/// Runs `sim test` on paths relative to the repository root.
fn sim_test(paths: &[String]) -> Finished {
    let mut command = sim_command();
    Finished::of(command.arg("test").args(paths).current_dir(common::path("")))
}

#[test]
fn scenarios_match_their_snapshots() {
    let names = names("scenarios");
    assert!(names.len() >= 15, "scenarios are missing");
    let files = names.iter().map(|name| format!("scenarios/{name}.toml"));
    let directories = ["scenarios/found", "scenarios/later"].map(str::to_owned);
    sim_test(&files.chain(directories).collect::<Vec<_>>()).assert(0, &["0 failed; 1 ignored;"]);
}

#[test]
#[ignore = "slow"]
fn sim_test_passes_without_arguments_and_finds_no_stale_snapshot() {
    assert!(names("scenarios/redis-suite").len() >= 25, "scenarios are missing");
    sim_test(&[])
        .assert(0, &["redis-suite/02-failover.toml ... ok"])
        .assert_lacks("stale snapshots");
}

#[test]
#[ignore = "slow"]
fn every_scenario_passes_with_any_seed() {
    for name in names("scenarios").into_iter().filter(|name| name != "antirez_partitions") {
        for seed in 0..extended(3, 50) {
            assert_passes_with_seed(&format!("scenarios/{name}.toml"), seed);
        }
    }
}

/// A preformed cluster must start at the current epoch from its listing, or at the one that
/// `redis-cli --cluster create` would produce. With a lower epoch, TAKEOVER would not bump it.
#[test]
fn a_takeover_gets_a_new_epoch_8_5_1() {
    for name in names("tests/data/takeover") {
        for seed in sample(1, 1..=5) {
            assert_passes_with_seed(&format!("tests/data/takeover/{name}.toml"), seed);
        }
    }
}

#[test]
fn findings_are_short_and_end_in_a_violation() {
    let names = names("scenarios/found");
    assert!(names.len() >= 16, "scenarios are missing");
    for name in sample(3, names) {
        let plan = common::load(&format!("scenarios/found/{name}.toml"), &[]);
        let steps = plan.steps.iter().filter(|step| !step.text.starts_with("expect "));
        assert!(steps.count() <= 8 && plan.roster.len() <= 6, "{name} is too long");
        let (text, summary) = common::try_run(&plan);
        assert_eq!(summary.ending, Ending::Unexpected, "{name}\n{text}");
        let failure = summary.failure.unwrap();
        let last = plan.steps.last().unwrap();
        assert!(
            last.text.starts_with("expect invariant ") && failure.span.start >= last.span.start
        );
    }
}

/// A failure of any other snapshot would come with a hint that the model has changed since.
/// `INSTA_UPDATE=force sim test` stores the current revision.
#[test]
fn the_snapshots_of_scenarios_have_the_current_model_revision() {
    let revision = format!("model_revision: {}\n", sim_scenario::revision::MODEL_REVISION);
    let mut snapshots = common::files_below("snapshots", "snap");
    snapshots.retain(|(_, text)| text.starts_with("---\nsource: scenarios/"));
    assert!(snapshots.len() > 300, "snapshots are missing");
    for (path, text) in snapshots {
        assert!(text.contains(&revision), "{}", path.display());
    }
}

#[test]
fn errors_stored_by_a_release_still_match() {
    sim_test(&["tests/data/released_errors".to_owned()]).assert(0, &["6 passed"]);
}

#[test]
#[ignore = "slow"]
fn the_conformance_suite_passes_on_every_version_that_it_applies_to() {
    let files = sample(8, common::files_below("scenarios/conformance", "toml"));
    for (index, (path, text)) in files.into_iter().enumerate() {
        let name = path.display().to_string();
        let test = sim_scenario::parse(&name, text.as_bytes(), &[]).unwrap().test.unwrap();
        let mut versions = Vec::from_iter((1_000..).zip(sim_core::Version::ALL));
        versions.retain(|&(_, (version, _))| test.applies_to(version));

        // In a plain run the versions take turns, and each scenario runs on at least one.
        let stride = extended(4, 1).min(versions.len()).max(1);
        for (seed, (version, _)) in versions.into_iter().skip(index % stride).step_by(stride) {
            let overrides = [format!("cluster.version='{version}'"), format!("seed={seed}")];
            let plan = sim_scenario::load(&name, text.as_bytes(), &overrides).unwrap();
            let (output, summary) = common::try_run(&plan);
            assert_eq!(summary.ending, Ending::Done, "{name} with {overrides:?}\n{output}");
        }
    }
}
