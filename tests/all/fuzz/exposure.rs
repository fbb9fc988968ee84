//! The row "during the script" of `--survive`.

use std::collections::BTreeSet;

use serde_json::Value;
use sim_core::{RngPurpose, Seed};

use crate::fuzz::single_faults::summary;
use crate::support::procedures::{self, Procedure};
use crate::support::project::{Project, unwrapped};
use crate::support::size::{extended, scaled};

const VERSIONS: [&str; 3] = ["redis-7.2", "redis-8.10", "valkey-9.1"];
const UNSAFE_ORDER: &str = "remove a replica, then add one";
const SAFE_ORDER: &str = "add a replica, then remove one";
/// The line of a procedure's first step in its scenario.
const FIRST_LINE: u64 = 7;

fn procedure(name: &str, version: &str) -> Procedure {
    procedures::all(version).into_iter().find(|procedure| procedure.name == name).unwrap()
}

pub fn project(name: &str, version: &str) -> Project {
    Project::with(&[("a.toml", &procedure(name, version).scenario(version, 1_000, &[]))])
}

/// Returns the windows of `a.toml`.
pub fn windows(project: &Project) -> Vec<Value> {
    let row = &summary(project, "--runs 1")["during_script"];
    assert_eq!(row["complete"], true, "{row}\n{}", project.read("a.toml"));
    row["windows"].as_array().unwrap().clone()
}

/// Writes the replay of a window to `b.toml`.
pub fn save_replay(project: &Project, window: &Value) {
    let id = window["id"].as_str().unwrap();
    project.write("b.toml", &project.sim(&format!("fuzz a.toml --survive --show {id}")).stdout);
}

fn domains(window: &Value) -> impl Iterator<Item = &str> {
    window["domains"].as_array().unwrap().iter().map(|name| name.as_str().unwrap())
}

/// Kills one node at a random time of each step with plain `sim run`, and checks that every fatal
/// kill lies in a window. Returns their number.
fn check_random_kills(procedure: &Procedure, version: &str, kills: u32, windows: &[Value]) -> u32 {
    let scenario = procedure.scenario(version, 1_000, &[]);
    let (header, _) = scenario.split_once("script.steps").unwrap();
    let steps = procedure.steps();
    let fails = |steps: &[String], kill: Option<&str>| {
        let ending = kill.into_iter().chain(["wait 30s", "expect slots are served"]);
        let all = Vec::from_iter(steps.iter().map(String::as_str).chain(ending));
        let text = format!("{header}script.strict = false\nscript.steps = {all:?}");
        let finished = Project::with(&[("a.toml", &text)]).sim("run a.toml");
        std::assert_matches!(finished.code, Some(0 | 1), "{finished:?}");
        finished.code == Some(1)
    };

    let mut rng = Seed(7).small_stream(RngPurpose::TestCase, 0, 0);
    let mut fatal = 0;
    for round in 0..kills {
        let index = round as usize % steps.len();
        if steps.get(index + 1).is_some_and(|next| next.starts_with('>')) {
            continue;
        }
        let mut prefix = steps[..=index].to_vec();
        if prefix[index].contains("--cluster re") {
            prefix[index].insert_str(0, "in background: ");
        }
        let longest_us = [5_000, 100_000, 2_000_000][rng.below(3) as usize];
        prefix.push(format!("wait {}us", rng.below(longest_us)));

        let node =
            [7000, 7001, 7002, 7003, 7006][(round as usize / steps.len() + index) % 5].to_string();
        if !fails(&prefix, Some(&format!("kill {node}"))) || fails(&prefix, None) {
            continue;
        }
        fatal += 1;
        let command = steps[..=index].iter().rposition(|step| !step.starts_with('>')).unwrap();
        let line = FIRST_LINE + command as u64;
        let covers = |window: &Value| {
            let lines =
                window["first_line"].as_u64().unwrap()..=window["last_line"].as_u64().unwrap();
            lines.contains(&line) && domains(window).any(|domain| domain == node)
        };
        assert!(windows.iter().any(covers), "{version}: {prefix:?}, kill {node}\n{windows:#?}");
    }
    fatal
}

#[test]
#[ignore = "slow"]
fn the_unsafe_order_is_exposed_until_the_new_replica_has_synced() {
    let project = project(UNSAFE_ORDER, "redis-7.2");
    let finished = project.sim("fuzz a.toml --survive=script --runs 1 --junit a.xml");
    insta::assert_snapshot!(finished.assert(1, &[]).stdout);
    assert!(project.read("a.xml").contains("until 7006 has synced"));

    let id = finished.stdout.split_whitespace().find(|word| word.starts_with("during-")).unwrap();
    project.write("b.toml", &project.sim(&format!("fuzz a.toml --survive --show {id}")).stdout);
    project.sim("run b.toml").assert(1, &["expect slots are served"]);
}

#[test]
#[ignore = "slow"]
fn random_kills_are_fatal_only_within_the_windows() {
    let mut procedure = procedure("restart a replica", "redis-7.2");
    // The search injects faults during every step, so a plain run restarts the replica only once.
    procedure.steps = extended("stop 7003; start 7003".to_owned(), procedure.steps);
    let project = Project::with(&[("a.toml", &procedure.scenario("redis-7.2", 1_000, &[]))]);
    assert!(check_random_kills(&procedure, "redis-7.2", scaled(1, 9), &windows(&project)) > 0);
}

#[test]
fn the_gate_needs_an_operation() {
    let project =
        Project::with(&[("a.toml", "cluster = { masters = 3, replicas-per-master = 1 }")]);
    project.sim("fuzz a.toml --survive=script").assert(2, &["needs a script with an operation"]);
    project.sim("fuzz a.toml --survive --show during-1-0").assert(2, &["no finding `during-1-0`"]);
    project.sim("fuzz a.toml --survive=scripts").assert(2, &["or `script`"]);
}

#[test]
#[ignore = "slow"]
fn only_the_gate_fails_for_exposure() {
    let exposed = project(UNSAFE_ORDER, "redis-7.2");
    exposed.sim("fuzz a.toml --survive --runs 1").assert(
        0,
        &["EXPOSED for up to", "the cluster that it leaves survives", "`--survive=script`"],
    );
    exposed.write("p.toml", "base = 'partitions'\ntime-scales = ['1s']");
    unwrapped(exposed.sim("fuzz a.toml --profile p.toml --seeds 0..3 --fail-on new"))
        .assert(0, &["no fault met the script's operations"]);

    let safe = project(SAFE_ORDER, "redis-7.2");
    unwrapped(safe.sim("fuzz a.toml --survive=node,script --runs 1"))
        .assert(0, &["during the script ok"]);
}

/// The nodes whose loss the cluster specification makes fatal. A manual failover and a move of slots
/// can add others for a moment.
fn exposed_by_the_rules(name: &str) -> Option<&'static [&'static str]> {
    Some(match name {
        SAFE_ORDER => &[],
        UNSAFE_ORDER | "restart a replica" | "replace a dead node" => &["7000"],
        "add a shard" | "empty a master and remove it" => &["7006"],
        "create" | "rollout of pods" => &["7000", "7001", "7002"],
        "rolling restart" | "rolling upgrade" => &["7000", "7001", "7002", "7003", "7004", "7005"],
        _ => return None,
    })
}

#[test]
#[ignore = "slow"]
fn each_procedure_has_its_windows_and_no_fatal_kill_outside_them() {
    for (round, version) in VERSIONS.into_iter().enumerate() {
        let all = procedures::all(version);
        for procedure in all.iter().skip(extended(round, 0)).step_by(extended(VERSIONS.len(), 1)) {
            let project = project(procedure.name, version);
            let windows = windows(&project);
            let exposed = BTreeSet::from_iter(windows.iter().flat_map(domains));
            if let Some(expected) = exposed_by_the_rules(procedure.name) {
                let context = format!("{} on {version}: {windows:#?}", procedure.name);
                assert!(expected.iter().all(|node| exposed.contains(node)), "{context}");
                assert_eq!(expected.is_empty(), exposed.is_empty(), "{context}");
            }

            for window in &windows {
                save_replay(&project, window);
                project.sim("run b.toml").assert(1, &["expect slots are served"]);
            }
            check_random_kills(procedure, version, extended(2, 100), &windows);
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_windows_do_not_depend_on_jobs_or_shards() {
    let project = project(extended("restart a replica", "add a shard"), "redis-7.2");
    let row = |args: &str| {
        let finished = project.sim(&format!("fuzz {args} --format json"));
        let summary: Value = serde_json::from_str(finished.stdout.lines().last().unwrap()).unwrap();
        summary["during_script"].clone()
    };
    let search = "a.toml --survive --runs 1";
    let whole = row(&format!("{search} --jobs 1"));
    assert_ne!(whole["windows"], serde_json::json!([]));
    assert_eq!(row(&format!("{search} --jobs 3")), whole);

    for shard in 0..2 {
        assert_eq!(row(&format!("{search} --shard {shard}/2 --out part{shard}")), Value::Null);
    }
    assert_eq!(row("merge part0 part1"), whole);
}

fn scenario(cluster: &str, steps: &[&str]) -> Project {
    let text = format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true, {cluster} }}\n\
         config.cluster-node-timeout = 1000\nscript.steps = {steps:?}"
    );
    Project::with(&[("a.toml", &text)])
}

#[test]
#[ignore = "slow"]
fn a_check_in_the_middle_is_made_where_it_stands() {
    let search = "fuzz a.toml --profile partitions --seeds 1..1";
    let script =
        |first| [first, "failover 7003", "wait until cluster settles", "expect cluster is ok"];
    let finished = scenario("", &script("expect 7000 is master")).sim(search);
    unwrapped(finished).assert(0, &["expect 7000 is master: not fuzzed", "the script as written"]);
    scenario("", &script("expect 7004 is master")).sim(search).assert(2, &["even without faults"]);
}

#[test]
#[ignore = "slow"]
fn a_redis_cli_that_hangs_is_a_result() {
    let project = scenario(
        "version = 'redis-8.10'",
        &[
            "in background: redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from {7000.id} \
             --cluster-to {7001.id} --cluster-slots 100 --cluster-yes",
            "wait for redis-cli within 1m",
        ],
    );
    let finished = unwrapped(project.sim("fuzz a.toml --survive"));
    std::assert_matches!(finished.code, Some(0 | 1), "{finished:?}");
    assert!(finished.stdout.contains("each of 6 nodes"), "{finished:?}");
    assert!(finished.stdout.contains("waiting"), "{finished:?}");
}

/// redis-cli asks each node for its version, and moves single slots if one does not reply.
#[test]
#[ignore = "slow"]
fn a_kill_before_an_atomic_migration_can_leave_a_slot_open() {
    for masters in [3, 7].into_iter().take(extended(1, 2)) {
        let project = project("reshard", "redis-8.10");
        let text = project.read("a.toml").replace("masters = 3", &format!("masters = {masters}"));
        project.write("a.toml", &text.replace("node = [{ port = 7006 }, { port = 7007 }]", ""));

        let windows = windows(&project);
        assert_eq!(Vec::from_iter(windows.iter().flat_map(domains)), ["7000"], "{windows:#?}");
        save_replay(&project, &windows[0]);
        project.sim("run b.toml").assert(1, &["7002 is importing slot 0"]);
    }
}

#[test]
#[ignore = "slow"]
fn a_counterexample_shows_its_fault_and_names_its_zone() {
    let steps = ["set a 1", "set b 2", "set c 3", "set d 4", "set e 5", "set f 6"];
    let project = scenario("zones = ['a', 'b']", &steps);
    let finished = project.sim("fuzz a.toml --survive=zone --runs 1");
    finished.assert(1, &["setup steps", "kill zone a"]);

    let id =
        finished.stdout.split_whitespace().skip_while(|&word| word != "--show").nth(1).unwrap();
    let shown = project.sim(&format!("fuzz a.toml --survive=zone --runs 1 --show {id}")).stdout;
    project.write("b.toml", &shown);
    project.sim("run b.toml").assert(1, &["expect slots are served"]);
    project.sim("run b.toml --set cluster.zones=[\"a\",\"b\",\"c\"]").assert(0, &[]);
}

#[test]
#[ignore = "slow"]
fn a_restart_without_an_aof_is_said_to_empty_the_shard() {
    let project = scenario("", &[]);
    let loss = "LOSES every write since the last snapshot (set `appendonly yes`)";
    unwrapped(project.sim("fuzz a.toml --survive --runs 1")).assert(0, &[loss]);
    let finished = project.sim("fuzz a.toml --survive --runs 1 --set config.appendonly=yes");
    finished.assert(0, &[]).assert_lacks("LOSES");
}

#[test]
#[ignore = "slow"]
fn a_counterexample_says_if_it_needs_an_operator() {
    const SENTENCE: &str = "This needs an operator's action";
    let project = scenario("", &["expect slots are served"]);
    project.write("setslot.toml", "faults = ['setslot']");
    unwrapped(project.sim("fuzz a.toml --profile setslot.toml")).assert(1, &[SENTENCE]);
    unwrapped(project.sim("fuzz a.toml --profile incidents")).assert(1, &[]).assert_lacks(SENTENCE);
}
