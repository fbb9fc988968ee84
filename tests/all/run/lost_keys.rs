//! The note on lost keys that ends `sim run`.

use crate::support::project::{Project, unwrapped};

const KEYS: &str = "send 30 times via 7000 set k{n} v";
const WIPE: &str = "segfault 7002, restart";
const NOTE: &str = "note: 14 keys were lost; `sim timeline` shows when and why\n";

fn project(settings: &str, steps: &[&str]) -> Project {
    let text = format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}
        script.steps = {steps:?}
        {settings}"
    );
    Project::with(&[("a.toml", &text)])
}

#[test]
fn the_last_line_has_the_count_of_the_timeline() {
    let project = project("", &[KEYS, WIPE, "wait 5s"]);
    for command in ["run a.toml", "run -q a.toml", "run --format json a.toml"] {
        let finished = project.sim(command);
        assert_eq!(finished.code, Some(0));
        assert!(finished.stderr.ends_with(NOTE), "{finished:?}");
        assert!(!finished.stdout.contains("were lost"), "{finished:?}");
    }
    unwrapped(project.sim("timeline a.toml")).assert(0, &["14 keys were lost"]);
    assert_eq!(project.sim("run --check a.toml").stderr.matches("keys were lost").count(), 1);
}

#[test]
fn keys_that_are_removed_on_purpose_or_survive_get_no_note() {
    let scripts: [&[&str]; 4] = [
        &[KEYS, "send on 7002 flushall", "wait 1s", WIPE, "wait 5s"],
        &[KEYS, "send 30 times via 7000 del k{n}", "wait 1s", WIPE, "wait 5s"],
        &["send 30 times via 7000 set k{n} v px 100", "wait 1s", WIPE, "wait 5s"],
        &[KEYS, "send on 7002 save", WIPE, "wait 5s"],
    ];
    for steps in scripts {
        project("", steps).sim("run a.toml").assert(0, &[]).assert_lacks("lost");
    }
}

#[test]
fn the_report_of_a_workload_is_not_repeated() {
    let workload = "[[workload]]\nname = 'w'\nstarted = true";
    let alone = project(workload, &["wait 1s", WIPE, "wait 5s"]);
    alone.sim("run a.toml").assert(0, &["lost by"]).assert_lacks("`sim timeline` shows");
    alone.sim("run -q a.toml").assert(0, &["`sim timeline` shows"]);

    let with_other_keys = project(workload, &[KEYS, "wait 1s", WIPE, "wait 5s"]);
    with_other_keys.sim("run a.toml").assert(0, &["lost by", "`sim timeline` shows"]);
}
