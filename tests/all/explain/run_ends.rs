//! Every view shows a run that ends at an awkward instant: just as a fault ends, or while a node
//! starts, loads or exits.

use serde_json::{Value, json};
use sim_core::{RngPurpose, Seed};

use crate::support::fault_steps::{FAULTS, RandomFaults, pick};
use crate::support::project::{Finished, Project, unwrapped};
use crate::support::size::{extended, sample};

const VERSIONS: [&str; 3] = ["6.2.3", "redis-8.10", "valkey-9.1"];

/// The times after a start at which a node is in each stage of its startup, and then serves.
const STARTUP_STAGES: [&str; 6] = ["0s", "800us", "1800us", "2800us", "3800us", "8ms"];

/// Runs every command that shows a run, and asserts that each ends as `sim run` does.
#[track_caller]
fn assert_commands_show(text: &str) {
    let project = Project::with(&[("s.toml", text)]);
    let run = project.sim("run s.toml");
    std::assert_matches!(run.code, Some(0 | 1), "{text}\n{run:?}");

    for command in [
        "timeline s.toml --full",
        "timeline s.toml --format json",
        "timeline s.toml --format svg",
        "why s.toml",
        "watch s.toml --at end",
        "graph s.toml",
    ] {
        let view = project.sim(command);
        let is_shown = [Some(0), run.code].contains(&view.code) && !view.stdout.is_empty();
        assert!(is_shown, "`sim {command}` of\n{text}\n{view:?}");
    }

    let reason = |question| Finished::of(project.command("why s.toml").arg(question));
    let mut answer = reason("7003 is master");
    if answer.stderr.contains("not a master at any time") {
        answer = reason("not 7003 is master");
    }
    assert!(answer.code == Some(0) && !answer.stdout.is_empty(), "{text}\n{answer:?}");

    let page = project.sim("page s.toml -o page.html");
    assert!(page.code == run.code && project.has("page.html"), "{text}\n{page:?}");
}

/// Sends the playground's requests that run a scenario, and asserts that each is answered.
#[track_caller]
fn assert_playground_shows(text: &str) {
    let answer = |request: Value| {
        let reply = redis_cluster_sim::internal::handle_request(request.to_string().as_bytes());
        serde_json::from_slice::<Value>(&reply).unwrap()
    };

    let run = answer(json!({ "ask": "run", "name": "s.toml", "text": text }));
    assert!(run["page"]["events"].is_array(), "{text}\n{run}");
    for request in [
        json!({ "ask": "messages", "text": text, "at": run["ended"] }),
        json!({ "ask": "interpret", "text": text, "line": "cluster nodes" }),
    ] {
        let reply = answer(request);
        assert!(reply.get("mistakes").is_none(), "{text}\n{reply}");
    }
}

/// Returns a scenario in which a fault lasts exactly as long as the wait after it.
fn ending_with_fault(template: &str, seed: u64) -> String {
    let mut random = Seed(seed).small_stream(RngPurpose::Fault, 1, 0);
    let duration = pick(&mut random, &["1s", "3s"]);
    let timed = template.replace(['[', ']'], "");
    let words = timed.split(' ').map(|word| match word {
        "D" | "D;" | "+D" | "-D" => word.replace('D', duration),
        _ => word.to_owned(),
    });

    let mut case = RandomFaults { masters: 3, replicas_each: 1, timeout_ms: 1_000, steps: vec![] };
    case.add(&Vec::from_iter(words).join(" "), &mut random);
    let delay = pick(&mut random, &["0s", "0s", "1ms", "3ms"]);
    let ending = [format!("wait {duration}"), format!("wait {delay}")];
    case.scenario(seed, pick(&mut random, &VERSIONS), &ending)
}

fn formed(steps: &[&str]) -> String {
    format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n\
         config = {{ cluster-node-timeout = 1000, key-load-delay = 5000000 }}\nscript.strict = false\nscript.steps = {steps:?}"
    )
}

#[test]
fn a_run_may_end_in_each_stage_of_a_start() {
    for delay in STARTUP_STAGES {
        let text = formed(&["kill 7001 for 1s", "wait 1s", &format!("wait {delay}")]);
        assert_playground_shows(&text);
    }
    assert_commands_show(&formed(&["kill 7001 for 1s", "wait 1s"]));
}

#[test]
fn a_failed_expectation_is_explained_while_a_node_starts() {
    let text = formed(&["kill all for 1s", "wait 1s", "expect cluster is ok"]);
    Project::with(&[("s.toml", &text)]).sim("run s.toml").assert(1, &["expect cluster is ok"]);
    assert_commands_show(&text);
    assert_playground_shows(&text);
}

#[test]
fn a_starting_node_is_explained_as_one_that_is_still_down() {
    let cases: [(&[&str], &str); 3] = [
        (&["kill 7000 7003 for 5s", "wait 5s"], "because it was down too"),
        (&["kill 7000", "wait 5s", "kill 7003 for 5s", "wait 5s"], "because it has no replicas"),
        (&["kill 7000 7003 for 500ms", "wait 600ms"], "because 7000 was back after 500 ms"),
    ];
    for (steps, reason) in cases {
        let project = Project::with(&[("s.toml", &formed(steps))]);
        let mut why = project.command("why s.toml");
        unwrapped(Finished::of(why.arg("why was there no failover"))).assert(0, &[reason]);
    }
}

#[test]
fn a_run_may_end_while_a_node_loads_or_exits() {
    let cases: [&[&str]; 4] = [
        &["set b 1", "on 7000 save", "kill 7000 for 1s", "wait 1s", "wait 1s"],
        &["after 1s stop 7000", "wait 1s"],
        &["after 1s segfault 7000", "wait 1s"],
        &["after 1s restart 7000", "wait 1s"],
    ];
    for steps in sample(2, cases) {
        let text = formed(steps);
        assert_commands_show(&text);
        assert_playground_shows(&text);
    }
}

#[test]
fn a_run_may_end_together_with_any_fault() {
    let rounds = extended(1, 20);
    let cases = (0..).zip(FAULTS.repeat(rounds));
    for (seed, template) in sample(5, cases) {
        let text = ending_with_fault(template, seed);
        assert_commands_show(&text);
        assert_playground_shows(&text);
    }
}
