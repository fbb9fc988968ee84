//! The advice about a snapshot that comes before the cluster has settled.

use std::collections::BTreeSet;
use std::fs;

use crate::common;
use crate::support::project::{Finished, Project};
use crate::support::size::{sample, scaled};

const CURE: &str = "add `wait until cluster settles` before it";

/// Creates a project whose script has one step on each line, from line 5.
fn project(replicas: u32, script: &str) -> Project {
    let steps: Vec<String> = script.split("; ").map(|step| format!("{step:?},\n")).collect();
    let text = format!(
        "cluster = {{ masters = 3, replicas-per-master = {replicas}, formed = true }}\n\
         config.cluster-node-timeout = 2000\ntest.stable = true\nscript.steps = [\n{}]",
        steps.concat()
    );
    Project::with(&[("a.toml", &text)])
}

/// Runs a command, and undoes the wrapping of its paragraphs.
fn sim(project: &Project, args: &str) -> Finished {
    let Finished { code, stdout, stderr } = project.sim(args);
    let [stdout, stderr] =
        [stdout, stderr].map(|text| Vec::from_iter(text.split_whitespace()).join(" "));
    Finished { code, stdout, stderr }
}

#[test]
#[ignore = "slow"]
fn a_listing_that_lags_gets_one_note_on_stderr() {
    let project = project(1, "kill 7002; wait until 7005 is master; cluster nodes; cluster info");
    for command in ["run a.toml --deny-warnings", "test a.toml --update --deny-warnings"] {
        let finished = sim(&project, command);
        finished.assert(
            0,
            &["note: a.toml:7: `cluster nodes` on 7000 changes ", "7005 becomes a master there"],
        );
        assert_eq!(finished.stderr.matches(CURE).count(), 1);
        assert!(!finished.stdout.contains(CURE));
    }
    sim(&project, "test a.toml").assert(0, &[]).assert_lacks("note:");
}

#[test]
fn a_note_appears_exactly_if_the_printed_listing_lacks_the_change() {
    // A manual failover spreads within the time that redis-cli takes to connect.
    let mut outcomes = BTreeSet::new();
    for fault in sample(1, ["kill 7002", "failover 7005"]) {
        let project = project(1, &format!("{fault}; wait until 7005 is master; cluster nodes"));
        for seed in 0..scaled(6, 40) {
            let finished = sim(&project, &format!("run a.toml --seed {seed}"));
            let is_early = finished.stdout.contains(":7005@17005 slave");
            assert_eq!(
                finished.stderr.contains("7005 becomes a master"),
                is_early,
                "{fault} {seed}"
            );
            outcomes.insert(is_early);
        }
    }
    assert_eq!(outcomes.len(), 2);
}

#[test]
fn each_kind_of_wait_and_listing_is_reviewed() {
    for (script, expected) in sample(
        2,
        [
            ("kill 7002; wait until 7005 is master; cluster info", "cluster_state becomes ok"),
            (
                "kill 7002; wait until 7005 is master; get a; cluster slots on 7001",
                "`cluster slots` on 7001",
            ),
            ("kill 7002; wait until 7002 is fail; cluster nodes", CURE),
            (
                "pause 7001 for 20s; wait until cluster recovers; cluster nodes",
                "That also waits until `pause 7001 for 20s`",
            ),
            (
                "kill 7002 for 1m; wait until 7005 is master; cluster nodes; wait 2m",
                "add a `wait DURATION`",
            ),
            ("kill 7005; wait 1s; cluster nodes", "7005 gets the flag"),
            ("kill 7002; wait 9s; restart 7002; wait until nodes agree; cluster nodes", CURE),
            (
                "kill 7002 for 1m; wait until 7005 is master; cluster nodes",
                "until `kill 7002 for 1m` is over",
            ),
        ],
    ) {
        sim(&project(1, script), "run a.toml").assert(0, &[expected]);
    }
}

#[test]
fn a_final_or_deliberate_listing_gets_no_note() {
    for script in sample(
        2,
        [
            "cluster nodes",
            "wait 1s; cluster nodes",
            "kill 7002; wait until cluster settles; cluster nodes",
            "failover 7005; wait 0s; cluster nodes",
            "on 7005 cluster replicate 7001; cluster nodes; wait 5s; cluster nodes",
            "on 7000 config set maxclients 99; cluster nodes",
            "kill 7002; wait until 7005 is master; wait 5s; cluster nodes",
            "kill 7002; wait until 7000 sees 7002 pfail; cluster nodes on 7000",
            "kill 7002; wait until 7000 sees 7002 fail; cluster nodes on 7000",
            "kill 7002; wait until cluster is down; cluster info",
            "kill 7002; wait until 7002 is fail; cluster nodes; wait until cluster settles",
            "kill 7005; wait 1s; cluster nodes; wait 9s; cluster nodes",
            "pause 7001 for 20s; wait until cluster recovers; cluster nodes; wait until cluster settles",
        ],
    ) {
        let finished = sim(&project(1, script), "run a.toml");
        assert_eq!((finished.code, finished.stderr.as_str()), (Some(0), ""), "{script}");
    }
}

const KEY: &str = "`auto-wait = true` in `[script]`";
const ADD_NODE: &str = "start 7010; redis-cli --cluster add-node 127.0.0.1:7010 127.0.0.1:7000";
const RESHARD: &str = "redis-cli --cluster reshard 127.0.0.1:7000 --cluster-yes --cluster-slots 3";

/// Like `project`, with the spare node 7010.
fn with_spare(script: &str) -> Project {
    let project = project(1, script);
    project.write("a.toml", &format!("node = [{{ port = 7010 }}]\n{}", project.read("a.toml")));
    project
}

#[test]
fn a_step_without_a_wait_gets_one_note_that_names_the_key() {
    let reshard =
        format!("{ADD_NODE}; {RESHARD} --cluster-from all --cluster-to {{7010.id}}; cluster nodes");
    let rebalance = format!(
        "{ADD_NODE}; redis-cli --cluster rebalance 127.0.0.1:7000 --cluster-use-empty-masters \
         --cluster-simulate"
    );
    for (script, expected) in sample(
        1,
        [
            (&*reshard, "a.toml:8: `redis-cli --cluster reshard` came too early: it failed"),
            (
                &*rebalance,
                "`redis-cli --cluster rebalance` came too early: it includes other nodes",
            ),
            (
                "on 7005 cluster replicate 7001; cluster nodes",
                "7005 becomes a replica of 7001 there",
            ),
        ],
    ) {
        let project = with_spare(script);
        let finished = sim(&project, "test a.toml --update --deny-warnings");
        finished.assert(0, &[expected, KEY]);
        assert_eq!(finished.stderr.matches("note:").count(), 1, "{}", finished.stderr);

        let cured = sim(&project, "run a.toml --deny-warnings --set script.auto-wait=true");
        assert_eq!((cured.code, cured.stderr.as_str()), (Some(0), ""), "{script}");
    }
}

#[test]
fn a_refusal_that_is_checked_or_permanent_gets_no_note() {
    for script in [
        "on 7000 cluster replicate {7010.id}; expect output contains Unknown",
        "on 7000 cluster failover",
        "redis-cli -p 7000 get foo",
    ] {
        let finished = sim(&with_spare(&format!("{ADD_NODE}; {script}")), "run a.toml");
        finished.assert(0, &["(error)"]).assert_lacks("auto-wait");
    }
}

#[test]
fn the_main_example_gets_no_note() {
    assert_eq!(Project::with(&[]).sim("run @node_down").assert(0, &[]).stderr, "");
}

#[test]
#[ignore = "slow"]
fn the_waits_that_make_all_seeds_agree_are_named() {
    let seeds = format!("--seeds 0..{}", scaled(7, 99));
    let script = "kill 7002; wait until 7005 is master; restart 7002; wait until nodes agree; WAIT; cluster nodes";
    let early = project(1, &script.replace("WAIT", "# the result"));
    let advice = "agree if you: add `wait until cluster settles` before `cluster nodes` (line 10)";
    sim(&early, &format!("test a.toml --update {seeds}")).assert(1, &["Waiting removes", advice]);
    sim(&early, "test a.toml --update").assert(0, &[]);
    sim(&early, &format!("test a.toml {seeds}")).assert(1, &[advice]);

    let cured = project(1, &script.replace("WAIT", "wait until cluster settles"));
    sim(&cured, &format!("test a.toml --update {seeds}")).assert(0, &[]).assert_lacks("note:");
}

#[test]
#[ignore = "slow"]
fn two_races_that_show_only_at_the_end_get_a_wait_each() {
    let race =
        |port| format!("kill {port}; wait 2900ms; restart {port}; wait until cluster settles");
    let project = project(1, &format!("{}; {}; cluster nodes", race(7002), race(7001)));
    sim(&project, "test a.toml --update --seeds 1..20").assert(
        1,
        &["Waiting removes", "before `restart 7002`", "before `restart 7001`", "overlapping"],
    );
}

#[test]
#[ignore = "slow"]
fn a_random_outcome_is_reported_as_such() {
    for wait in ["wait until cluster recovers", "wait until cluster settles"] {
        let project = project(2, &format!("kill 7002; {wait}; cluster nodes"));
        let finished = sim(&project, "test a.toml --update --seeds 0..7");
        finished.assert(1, &["The outcome is random", "`cluster nodes` (line 7)"]);
        finished.assert_lacks("Waiting removes");
    }
}

#[test]
#[ignore = "slow"]
fn an_outdated_snapshot_is_not_blamed_on_the_seeds() {
    let project = project(1, "kill 7002; wait until cluster settles; cluster nodes");
    sim(&project, "test a.toml --update").assert(0, &[]);
    project.write("a.toml", &project.read("a.toml").replace("7002", "7001"));
    let finished = sim(&project, "test a.toml --seeds 0..2");
    finished.assert(1, &["3 of 3 seeds failed"]).assert_lacks("random").assert_lacks("Waiting");
}

/// Returns the output of `sim test --seeds` for a scenario in `tests/data/seeds`.
fn test_seeds(name: &str, edit: impl Fn(String) -> String) -> (Project, Finished) {
    let text = fs::read_to_string(common::path(&format!("tests/data/seeds/{name}.toml"))).unwrap();
    let project = Project::with(&[("a.toml", &edit(text))]);
    let finished = sim(&project, &format!("test a.toml --update --seeds 0..{}", scaled(5, 29)));
    (project, finished)
}

#[test]
#[ignore = "slow"]
fn the_setting_is_named_if_only_epochs_differ() {
    let (_, finished) = test_seeds("epochs", |text| text);
    finished.assert(1, &["Only the epochs differ", "set `test.omit-epochs = true`", "--update"]);

    let (project, finished) =
        test_seeds("epochs", |text| format!("test.omit-epochs = true\n{text}"));
    finished.assert(0, &[]);
    let stored = project.read("snapshots/a.snap");
    assert!(stored.contains("@17000 myself,master - connected 0-5460"), "{stored}");
    assert!(!stored.contains("poch"), "{stored}");
    sim(&project, "run a.toml --set test.stable=false").assert(2, &["needs a stable snapshot"]);
}

#[test]
#[ignore = "slow"]
fn each_usual_cause_is_named_with_a_cure_that_works() {
    const REBALANCE: &str =
        "rebalance 127.0.0.1:7003 --cluster-use-empty-masters --cluster-weight {7003.id}=0.001";
    let reshard = "reshard 127.0.0.1:7000 --cluster-to {7003.id} --cluster-slots 5 --cluster-yes";
    for (name, expected, old, new) in [
        ("create", "shuffles the replicas", "127.0.0.1", "127.0.0.{}"),
        (
            "rebalance",
            "orders masters with equal",
            REBALANCE,
            &format!("{reshard} --cluster-from {{7000.id}}"),
        ),
        ("replica", "`--cluster-master-id`", "-slave\"", "-slave --cluster-master-id {7001.id}\""),
        ("last_slot", "gives away its last slot", "6.2.3", "redis-7.0"),
    ] {
        test_seeds(name, |text| text).1.assert(1, &[expected]);

        let cure = |text: String| match name {
            "create" => (0..6).fold(text, |text, host| {
                let ip = new.replace("{}", &(host + 1).to_string());
                text.replace(&format!("{old}:700{host}"), &format!("{ip}:700{host}")).replace(
                    &format!("'{old}', port = 700{host}"),
                    &format!("'{ip}', port = 700{host}"),
                )
            }),
            _ => text.replace(old, new),
        };
        test_seeds(name, cure).1.assert(0, &[]);
    }
}

#[test]
fn the_race_for_the_last_slot_is_explained() {
    let text = fs::read_to_string(common::path("tests/data/seeds/last_slot.toml")).unwrap();
    let project = Project::with(&[("a.toml", &text)]);
    let mut runs = (0..20).map(|seed| sim(&project, &format!("run a.toml --seed {seed}")));
    let lost = runs.find(|run| run.stdout.contains("SETSLOT only with masters")).unwrap();
    lost.assert(0, &["it was the last one of 7003", "redis-7.0"]).assert_lacks("meant to fail");
}

#[test]
#[ignore = "slow"]
fn early_listings_in_a_long_script_are_not_called_random() {
    let rounds = [(7000, 7003), (7001, 7004), (7002, 7005)].into_iter();
    let rounds = rounds.clone().chain(rounds.map(|(master, replica)| (replica, master)));
    let script = rounds.map(|(old, new)| {
        format!("kill {old}; wait until {new} is master; cluster nodes; restart {old}; wait 15s")
    });
    let project = project(1, &Vec::from_iter(script).join("; "));
    let finished = sim(&project, "test a.toml --update --seeds 0..9 --as redis-8.10");
    finished.assert(1, &["Waiting removes the difference"]).assert_lacks("random");
}

#[test]
fn a_listing_between_forgets_gets_no_note() {
    let first =
        "stop 7005; wait until cluster settles; on 7000 cluster forget {7005.id}; cluster nodes";
    let run = |script: &str| sim(&project(1, script), "run a.toml");
    run(first).assert(0, &["7005 becomes known there"]);
    run(&format!("{first}; on 7001 7002 7003 7004 cluster forget {{7005.id}}"))
        .assert(0, &[])
        .assert_lacks("note:");
}

#[test]
fn no_wait_is_suggested_if_a_later_step_would_fail_with_it() {
    let run = |script: &str| sim(&project(1, script), "run a.toml");
    let restart = "kill 7002; cluster nodes; restart 7002; wait until cluster settles";
    run(&format!("{restart}; expect cluster is ok")).assert(0, &["would change"]);
    run(&format!("{restart}; expect 7002 is master")).assert(0, &[]).assert_lacks("would change");
}

#[test]
fn one_wait_is_suggested_if_auto_wait_would_break_another_step() {
    let run = |script: &str| sim(&project(1, script), "run a.toml");
    let quick_restart =
        "kill 7001; restart 7001; wait until cluster settles; expect 7001 is master";
    let listing = "kill 7002; cluster nodes; restart 7002; wait 5s";
    run(listing).assert(0, &["auto-wait"]);
    run(&format!("{quick_restart}; {listing}")).assert(0, &[CURE]).assert_lacks("auto-wait");
}
