//! Checks that all commands report the same figures for the same run.

use serde_json::Value;
use sim_analysis::trace::Trace;
use sim_core::{Seed, Span};
use sim_fuzz::{Campaign, Profile, trial};
use sim_runner::{Options, Silence};
use sim_scenario::durations::duration;

use super::{record, scenario};
use crate::support::project::Project;
use crate::support::size::{extended, sample, scaled};

fn first_line(json: &str) -> Value {
    serde_json::from_str(json.lines().next().unwrap()).unwrap()
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap()
}

fn unwrapped(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// Compares the output of each command with the outages in the timeline's JSON.
fn assert_commands_agree(text: &str) {
    let project = Project::with(&[("a.toml", text)]);
    let header = first_line(&project.sim("timeline a.toml --seed 1 --format json").stdout);
    let clients = &header["service"]["clients"];
    let length = |period: &Value| number(&period["to_us"]) - number(&period["from_us"]);
    let downtime = number(&clients["downtime_us"]);
    let mut slot_micros = 0;
    for outage in clients["outages"].as_array().unwrap() {
        slot_micros +=
            length(outage) * (number(&outage["slots"][1]) - number(&outage["slots"][0]) + 1);
    }

    let sweep =
        project.sim("sweep a.toml --seeds 1..1 --measure up --measure slot-seconds --format csv");
    let up = (length(clients) - downtime) * 1_000_000 / length(clients);
    let row = format!(",{up},{}\n", (slot_micros + 500_000) / 1_000_000);
    assert!(sweep.stdout.ends_with(&row), "{row}{}\n{text}", sweep.stdout);

    let check = unwrapped(&project.sim("run a.toml --seed 1 --check").stderr);
    let total = format!("some slots were not served for {}", duration(Span(downtime)));
    assert_eq!(check.contains(&total), downtime > 0, "{total}\n{check}\n{text}");

    let timeline = project.sim("timeline a.toml --seed 1").stdout.replace("\n  ", " ");
    for detail in timeline.lines().filter(|line| line.starts_with("- ")) {
        // The timeline may shorten the names of nodes.
        let figures = detail.split_once("): ").or(detail.split_once(", not served"));
        let figures = figures
            .map_or("", |(before, after)| if before.starts_with("- On") { after } else { before });
        assert!(check.contains(figures), "{figures}\n{check}\n{text}");
    }
}

#[test]
fn commands_agree_on_known_outages() {
    for (config, step) in sample(
        2,
        [
            ("min-replicas-to-write = 1", "kill 7000"),
            ("", "isolate 7000 for 8s"),
            ("", "send on 7000 debug sleep 10"),
            ("", "kill 7003"),
            ("", "failover 7003"),
        ],
    ) {
        assert_commands_agree(&scenario("6.2.3", 2_000, config, &["wait 2s", step, "wait 12s"]));
    }
}

#[test]
#[ignore = "slow"]
fn commands_agree_on_generated_scenarios() {
    let campaign = Campaign { profile: Profile::default(), base: None };
    for seed in 0..scaled(4, extended(10, 30)) {
        assert_commands_agree(&campaign.generate_case(Seed(seed)).to_toml().unwrap());
    }
}

/// The fuzzer ends a run early, which must not hide or invent an outage.
#[test]
#[ignore = "slow"]
fn the_fuzzer_agrees_with_the_timeline() {
    let campaign = Campaign { profile: Profile::default(), base: None };
    let mut wrong = Vec::new();
    for seed in 0..extended(40, 300) {
        let plan = trial::load(&campaign.generate_case(Seed(seed))).unwrap();
        let harm = trial::run_case(&plan).report.harm();
        let downtime =
            Trace::of(&plan, &Options::default(), &mut Silence).service.clients.downtime();
        if harm.is_down != downtime.is_ongoing() || harm.downtime != downtime.total() {
            wrong.push((seed, harm, downtime.total(), downtime.is_ongoing()));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
#[ignore = "slow"]
fn whatif_agrees_with_the_timeline() {
    let project = Project::with(&[(
        "a.toml",
        &scenario("6.2.3", 15_000, "", &["redis-cli -p 7000 cluster nodes"]),
    )]);
    project.write("nodes.txt", &project.sim("run a.toml").stdout);

    // The length of these outages does not depend on the seed.
    for fault in sample(
        1,
        ["send on 7000 debug sleep 2", "pause 7000 for 3s", "partition 7000 | rest clients for 8s"],
    ) {
        let mut command =
            project.command("whatif nodes.txt --as 6.2.3 --runs 1 --rate 10 --format json");
        let whatif = crate::support::project::Finished::of(command.arg(fault));
        assert!(!whatif.stdout.is_empty(), "{}", whatif.stderr);
        let expected =
            record(&scenario("6.2.3", 15_000, "", &[fault, "wait 9s"])).clients.downtime().total();
        assert_eq!(first_line(&whatif.stdout)["outage_us"]["max"], expected.as_micros(), "{fault}");
    }
}

#[test]
fn refused_writes_are_no_evidence_of_availability() {
    let text = scenario(
        "6.2.3",
        1_000,
        "min-replicas-to-write = 1",
        &["wait 2s", "kill 7000", "wait 20s"],
    );
    let check = Project::with(&[("a.toml", &text)]).sim("run a.toml --check");
    check.assert(0, &["some slots are not served", "min-replicas-to-write"]);
    let untested = check.stderr.lines().find(|line| line.starts_with("not tested")).unwrap();
    assert!(untested.contains("availability"), "{untested}");
}
