//! A search of the user's cluster leads with its outages and its lost writes.

use serde_json::Value;

use crate::support::project::{Project, unwrapped};
use crate::support::size::extended;

const CLUSTER: &str = "cluster = { masters = 3, replicas-per-master = 1, formed = true }\n\
                       config.cluster-node-timeout = 2000\n";

fn project(script: &str) -> Project {
    Project::with(&[("a.toml", &format!("{CLUSTER}{script}"))])
}

fn impact(project: &Project, options: &str) -> Value {
    let stdout = project.sim(&format!("fuzz a.toml --format json {options}")).stdout;
    serde_json::from_str::<Value>(stdout.lines().last().unwrap()).unwrap()["impact"].take()
}

/// Returns the lost writes and the longest outage that `sim timeline` reports for a test case.
fn from_timeline(project: &Project, options: &str, seed: u64) -> (u64, Option<u64>) {
    let case = project.sim(&format!("fuzz a.toml {options} --show {seed}")).stdout;
    project.write("case.toml", &case.replace("\"expect invariants hold\",", ""));

    let text = unwrapped(project.sim("timeline case.toml")).stdout;
    let (_, counts) = text.rsplit_once("acknowledged, ").unwrap();
    let lost = counts.split(' ').next().unwrap().replace(',', "").parse().unwrap();

    // The phases of one outage follow each other without a gap.
    let json = project.sim("timeline case.toml --format json").stdout;
    let header: Value = serde_json::from_str(json.lines().next().unwrap()).unwrap();
    let mut outages: Vec<(u64, u64)> = Vec::new();
    for phase in header["phases"].as_array().unwrap() {
        let [from, to] = ["from_us", "to_us"].map(|field| phase[field].as_u64().unwrap());
        match outages.last_mut() {
            Some((_, end)) if *end == from => *end = to,
            _ => outages.push((from, to)),
        }
    }
    (lost, outages.iter().map(|(from, to)| to - from).max())
}

#[test]
#[ignore = "slow"]
fn the_counts_are_those_of_the_timelines() {
    let project = project("");
    let cases = extended(15, 100);
    for options in ["--profile partitions", "--profile incidents"] {
        let impact = impact(&project, &format!("{options} --seeds 0..{}", cases - 1));
        let all = Vec::from_iter((0..cases).map(|seed| from_timeline(&project, options, seed)));

        let mut lost = Vec::from_iter(all.iter().map(|case| case.0).filter(|&lost| lost > 0));
        lost.sort_unstable();
        assert_eq!(impact["lost_writes"]["cases"], lost.len(), "{options}");
        assert_eq!(impact["lost_writes"]["median"], lost[(lost.len() - 1) / 2], "{options}");
        assert_eq!(impact["lost_writes"]["worst"], lost[lost.len() - 1], "{options}");

        let outages = Vec::from_iter(all.iter().filter_map(|case| case.1));
        assert_eq!(impact["outage"]["cases"], outages.len(), "{options}");
        let worst = impact["outage"]["worst"].as_u64().unwrap();
        assert!(outages.iter().any(|micros| micros / 100_000 * 100 == worst), "{options}");
    }
}

#[test]
#[ignore = "slow"]
fn each_example_replays_and_fails_its_promise() {
    let project = project("");
    let search = "fuzz a.toml --profile partitions";
    let screen = project.sim(&format!("{search} --seeds 0..59")).assert(0, &[]).stdout.clone();
    assert!(screen.starts_with("60 partition schedules on 3 masters and 3 replicas"), "{screen}");
    assert!(screen.lines().count() <= 30 && !screen.contains("PASSED"), "{screen}");
    assert_eq!(screen.lines().last(), Some("Details: add --full or --out DIR"));

    let impact = impact(&project, "--profile partitions --seeds 0..59 --out all");
    assert_eq!(impact["lost_writes"]["example"]["remedy"], "`WAIT 1` after each write");
    assert_eq!(impact["lost_writes"]["example"]["allowed"], true);
    for harm in impact.as_object().unwrap().values() {
        let [id, promise] = ["id", "promise"].map(|field| harm["example"][field].as_str().unwrap());
        assert!(screen.contains(id), "{screen}");
        let shown = project.sim(&format!("{search} --show {id}")).stdout;
        assert_eq!(shown, project.sim(&format!("fuzz --out all --show {id}")).stdout);
        project.write("b.toml", &shown);
        project.sim("run --quiet b.toml").assert(1, &[promise]);
    }
    assert_eq!(project.read("all/report.html").matches("Test cases by").count(), 6);
}

#[test]
#[ignore = "slow"]
fn an_example_keeps_the_operations_of_the_setup() {
    let project = project("script.steps = ['on 7003 cluster failover', 'wait 3s']");
    let example = &impact(&project, "--seeds 0..7")["outage"]["example"];
    assert!(example["scenario"].as_str().unwrap().contains("7003 cluster failover"), "{example}");
}

#[test]
#[ignore = "slow"]
fn an_outage_in_the_setup_is_neither_an_example_nor_its_reason() {
    let steps = [
        "on 7000 config set cluster-require-full-coverage no",
        "on 7000 cluster delslots 0",
        "wait 200s",
        "on 7000 cluster addslots 0",
        "wait 20s",
    ];
    let project = project(&format!("script.steps = {steps:?}"));
    let impact = impact(&project, "--profile partitions --seeds 0..19");
    for kind in ["outage", "lingering_outage"] {
        let example = &impact[kind]["example"];
        assert!(example["scenario"].as_str().unwrap().contains("\"after "), "{example}");
        assert!(example["size"].as_u64().unwrap() < 100_000, "{example}");
        assert!(!example["reason"].as_str().unwrap().contains("Slot 0 "), "{example}");
    }
}

#[test]
#[ignore = "slow"]
fn shards_add_up_to_the_same_counts_and_examples() {
    let project = project("");
    for shard in 0..2 {
        project.sim(&format!("fuzz a.toml --seeds 0..11 --shard {shard}/2 --out part{shard}"));
    }
    let merged = project.sim("fuzz merge part0 part1 --format json").stdout;
    let merged: Value = serde_json::from_str(merged.lines().last().unwrap()).unwrap();
    assert!(merged["impact"]["outage"]["example"].is_object());
    assert_eq!(merged["impact"], impact(&project, "--seeds 0..11"));
}

#[test]
#[ignore = "slow"]
fn an_outage_that_ends_with_its_fault_does_not_linger() {
    let project = project("");
    project.write("p.toml", "faults = ['pause']\nsteps = 1");
    let pauses = "--profile p.toml --seeds 0..9";
    assert_eq!(impact(&project, pauses)["lingering_outage"]["cases"], 0);
    assert!(impact(&project, pauses)["outage"]["cases"].as_u64() > Some(0));
}

#[test]
#[ignore = "slow"]
fn a_lost_disk_is_a_permanent_fault() {
    let project = project("");
    project.write("p.toml", "faults = ['lose-disk']");
    let impact = impact(&project, "--profile p.toml --seeds 0..19");
    assert!(impact["outage"]["endless"].as_u64() > Some(0), "{impact}");
    assert_eq!(impact["lingering_outage"]["cases"], 0, "{impact}");
}

#[test]
#[ignore = "slow"]
fn no_example_is_worse_than_the_worst_test_case() {
    let project = project("");
    for seed in 0..extended(6, 60) {
        let impact = impact(&project, &format!("--seeds {seed}..{seed} --fail-on any"));
        for (_, harm) in impact.as_object().unwrap().iter().filter(|(_, it)| it["endless"] == 0) {
            assert!(harm["example"]["size"].as_u64() <= harm["worst"].as_u64(), "{seed}: {harm}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_verdict_on_a_promise_comes_before_the_counts() {
    let workload = "workload = [{ name = 'app', rate = 10, started = true }]\n";
    let search = "fuzz a.toml --seeds 0..19";
    for (check, code, verdict) in
        [("lost = 0", 1, "FAILED: a promise"), ("writes > 0", 0, "PASSED")]
    {
        let project = project(&format!("{workload}script.steps = ['expect workload app {check}']"));
        let screen = project.sim(search).assert(code, &["network, machine\n"]).stdout.clone();
        let position = |text| screen.find(text).unwrap_or_else(|| panic!("{screen}"));
        assert!(position(verdict) < position("20 fault schedules on"));
        assert!(screen.lines().count() <= 30, "{screen}");
    }
}
