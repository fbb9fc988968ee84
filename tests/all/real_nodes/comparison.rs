//! `sim fuzz --on-server --baseline`.

use std::os::unix::fs::symlink;

use serde_json::{Value, json};

use crate::real_nodes::run::{with_fake_server, with_real_servers};
use crate::real_nodes::search::{with_aof_mutant, write_mutant, write_wrapper};
use crate::support::process::clean_command;
use crate::support::project::{Finished, Project};

/// A cheap scenario, which fails on a server that runs with [`NO_COVERAGE_CHECK`].
const COVERAGE: &str = "\
    title = 'An unassigned slot takes the cluster down'\n\
    cluster = { masters = 1, formed = true }\n\
    script.steps = ['send on 7000 cluster delslots 0', 'wait until 7000 state fail within 1s']\n";
const NO_COVERAGE_CHECK: &str = "--cluster-require-full-coverage no";

/// Runs a shell command in the project, with `sim` and the project's own programs on the path.
fn shell(project: &Project, script: &str) -> Finished {
    if !project.has("sim") {
        symlink(env!("CARGO_BIN_EXE_sim"), project.path("sim")).unwrap();
    }
    let script = format!("PATH=$PWD:$PATH\n{script}");
    Finished::of(clean_command("sh").args(["-ec", &script]).current_dir(project.path("")))
}

fn records(finished: &Finished) -> Vec<Value> {
    finished.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn invalid_options_are_refused() {
    let project = with_fake_server(COVERAGE);
    project.sim("fuzz --baseline ./fake").assert(2, &["--on-server"]);
    for (options, text) in [
        ("--junit a.xml --show 0", "--show"),
        ("--baseline ./fake --shard 0/2", "--shard"),
        ("--baseline ./fake --fail-on any", "--fail-on"),
        ("--baseline ./missing", "missing"),
        ("--baseline ./fake --exhaustive 1", "--exhaustive"),
        ("--baseline ./fake -k nonsense", "matches no scenario"),
        ("--baseline ./fake --only search -k a", "cannot be used with"),
        ("--baseline model --only outcomes", "same release series"),
        ("--baseline ./fake --only outcomes --failures-only", "cannot be used with"),
        ("--baseline ./fake --only suite --seeds 1..2", "cannot be used with"),
        ("--baseline ./fake --only suite @node_down", "cannot be used with"),
        ("--baseline ./fake --suite a.toml --junit a.toml", "is an input"),
        ("--baseline ./fake --suite a.toml --out .", "not empty"),
    ] {
        project.sim(&format!("fuzz --on-server ./fake {options}")).assert(2, &[text]);
    }
}

#[test]
fn a_comparison_without_evidence_does_not_pass() {
    let project = with_fake_server(COVERAGE);
    project.write("newer.toml", &format!("{COVERAGE}test.versions = ['valkey-9.1']"));
    for (options, texts) in [
        ("--suite a.toml --seeds 0..0", ["did not start", "completed no scenario"]),
        ("--suite a.toml --for 1us", ["1 not run", "before the end of the suite"]),
        ("--suite newer.toml --only suite --full", ["1 skipped", "applies only to valkey-9.1"]),
    ] {
        let command = format!("fuzz --on-server ./fake --baseline ./fake --junit a.xml {options}");
        project.sim(&command).assert(4, &texts).assert_lacks("no regression");
        assert!(project.read("a.xml").contains(r#"failures="0" errors="1""#));
    }
}

#[test]
fn only_a_few_of_many_failing_scenarios_are_confirmed() {
    let project = with_fake_server(COVERAGE);
    for number in 0..5 {
        project.write(&format!("rules/{number}.toml"), COVERAGE);
    }

    let result =
        project.sim("fuzz --on-server ./fake --baseline model --suite rules --junit a.xml");
    result.assert(
        1,
        &["did not start", "out of order", "3 regressed, 2 unconfirmed", "Search: not run"],
    );
    assert_eq!(project.read("a.xml").matches(r#"<skipped message="unconfirmed"#).count(), 2);
}

#[test]
#[ignore = "real servers"]
fn a_release_with_a_catalogued_bug_differs_from_the_one_that_fixed_it() {
    // This is the cause `setslot-to-replica`, which Redis 7.0 fixed.
    let scenario = "\
        cluster = { masters = 2, replicas-per-master = 1, formed = true }\n\
        script.steps = [\n\
            'redis-cli -p 7001 cluster setslot 16383 node {7002.id}',\n\
            'expect on 7001 set hia 1 = OK',\n\
        ]\n";
    let project = Project::with(&[("a.toml", scenario)]);
    let compare = |new: &str, baseline: &str| {
        let options = "--suite a.toml --only suite";
        shell(
            &project,
            &format!(r#"sim fuzz --on-server "{new}" --baseline "{baseline}" {options}"#),
        )
    };
    let path = |name| std::env::var_os(name).expect(name).into_string().unwrap();
    let buggy = &format!("{}/redis-server", path("REAL_REDIS_DIR"));
    let fixed = &path("REAL_REDIS_7");

    let result = compare(buggy, fixed);
    result.assert(1, &["MOVED 16383", "9 of 9 seeds on the new build, 0 of 9 on the baseline"]);
    let replay = result.stdout.lines().find(|line| line.starts_with("  sim run")).unwrap();
    shell(&project, replay).assert(1, &["MOVED 16383"]);
    compare(fixed, buggy).assert(0, &["1 passed", "no regression found"]);
}

#[test]
#[ignore = "real servers"]
fn a_build_does_not_differ_from_itself() {
    let (project, _) = with_real_servers(COVERAGE);
    let result = project
        .sim("fuzz --on-server ./s0 --baseline ./s0 -k commands/reset --seeds 3..3 --format json");
    let verdict = records(result.assert(0, &[])).pop().unwrap();

    assert_eq!(verdict["verdict"], "none-found");
    assert!(verdict["suite"]["passed"].as_u64() > Some(0), "{verdict}");
    assert_eq!(verdict["outcomes"]["passed"], 1);
    assert!(verdict["checked"]["durability"].as_u64() > Some(0), "{verdict}");
}

#[test]
#[ignore = "real servers"]
fn a_broken_baseline_excuses_nothing() {
    let project = with_fake_server(COVERAGE);
    write_mutant(&project, "new", NO_COVERAGE_CHECK);
    let result =
        project.sim("fuzz --on-server ./new --baseline ./fake --suite a.toml --only suite");
    result.assert(4, &["1 not compared", "did not start"]);
}

#[test]
#[ignore = "real servers"]
fn a_generated_failure_is_shrunk_only_while_the_baseline_passes() {
    let project = with_aof_mutant();
    write_mutant(&project, "old", "");
    let search =
        "fuzz --on-server ./no-aof --only search --profile p.toml --seeds 3..3 -j1 --format json";

    let found = records(project.sim(&format!("{search} --baseline ./old")).assert(1, &[]));
    let [regression, verdict] = &found[..] else { panic!("{found:?}") };
    assert_eq!(regression["shrunk"], true);
    assert_ne!(verdict["new"]["server"]["hash"], verdict["baseline"]["server"]["hash"]);

    let replay = regression["replay"].as_str().unwrap();
    assert!(replay.contains("appendonly"), "{replay}");
    shell(&project, replay).assert(1, &["was violated"]);
    shell(&project, &replay.replace("./no-aof", "./old")).assert(0, &[]);

    // A shared failure costs one run of the baseline.
    let shared = records(project.sim(&format!("{search} --baseline ./no-aof")).assert(0, &[]));
    assert_eq!(shared[0]["status"], "shared");
    assert_eq!(shared[0]["seeds"]["baseline"], json!({ "failed": 1, "run": 1 }));
}

#[test]
#[ignore = "real servers"]
fn the_bisect_script_of_the_guide_finds_the_bad_commit() {
    let guide = std::fs::read_to_string("docs/server-fuzzing.md").unwrap();
    let (_, from_script) = guide.split_once("#!/bin/sh\n").unwrap();
    let (script, _) = from_script.split_once("```").unwrap();

    let project = Project::with(&[("a.toml", COVERAGE)]);
    write_wrapper(&project, "bisect.sh", script);
    write_wrapper(&project, "make", "true");
    write_wrapper(&project, "untestable", "exit 1");
    write_mutant(&project, "old-server", "");
    write_mutant(&project, "bad", NO_COVERAGE_CHECK);

    // The first commit to be tested is the untestable one in the middle.
    let session = "
        unset $(git rev-parse --local-env-vars)
        export GIT_CONFIG_GLOBAL=/dev/null
        git init --quiet repository && cd repository && mkdir src
        number=0
        for build in old-server old-server old-server untestable old-server bad bad; do
            number=$((number + 1))
            cp ../$build src/valkey-server && git add src
            git -c user.name=a -c user.email=a@example.com commit -q --allow-empty -m change-$number
        done
        git bisect start HEAD HEAD~6
        git bisect run ../bisect.sh --only suite --suite ../a.toml
        git bisect log
        git log -1 --format='culprit: %s' refs/bisect/bad";
    shell(&project, session).assert(0, &["git bisect skip", "culprit: change-6"]);
}

#[test]
#[ignore = "real servers"]
fn a_changed_reply_is_found_although_no_check_fails() {
    let project = Project::with(&[]);
    write_mutant(&project, "old", "");
    write_mutant(&project, "new", "--min-replicas-to-write 9");
    let compare =
        "fuzz --on-server ./new --baseline ./old --only outcomes --seeds 154..154 --out found";

    project
        .sim(compare)
        .assert(1, &["CHANGED BEHAVIOUR in random scenario 154, shrunk", "NOREPLICAS"]);
    project.sim("run found/regression.toml --server ./new").assert(1, &[]);
    project.sim("run found/regression.toml --server ./old").assert(0, &[]);
}

/// A scenario that passes with any `proto-max-bulk-len`, although that changes one of its replies.
const UNASSERTED: &str = "\
    cluster = { masters = 1, formed = true }\n\
    script.steps = [\n\
        'send on 7000 sadd s {0..99}',\n\
        'redis-cli -p 7000 spop s',\n\
        'redis-cli -p 7000 info server',\n\
        'redis-cli -p 7000 setrange a 2000000 x',\n\
        'expect on 7000 scard s = 99',\n\
    ]\n";

#[test]
#[ignore = "real servers"]
fn a_reply_that_the_suite_does_not_assert_is_compared() {
    let project = Project::with(&[("a.toml", UNASSERTED)]);
    write_mutant(&project, "old", "");
    write_mutant(&project, "new", "--proto-max-bulk-len 1mb");
    let compare = "fuzz --on-server ./new --baseline ./old --only suite --suite a.toml";

    let result = project.sim(compare);
    result.assert(1, &["CHANGED BEHAVIOUR in a.toml", "setrange a", "exceeds", "2000001"]);
    result.assert(1, &["9 of 9 seeds on the new build, 0 of 9 on the baseline"]);
    let replay = result.stdout.lines().find(|line| line.starts_with("  sim ")).unwrap();
    shell(&project, replay).assert(1, &["CHANGED BEHAVIOUR"]);

    project.sim(&format!("{compare} --failures-only")).assert(0, &["1 passed"]);
}

#[test]
#[ignore = "real servers"]
fn random_replies_and_a_changed_info_are_no_difference() {
    let project = Project::with(&[("a.toml", UNASSERTED)]);
    write_mutant(&project, "old", "");
    write_mutant(&project, "new", "--hz 13");
    project
        .sim("fuzz --on-server ./new --baseline ./old --only suite --suite a.toml")
        .assert(0, &["1 passed", "no regression found"]);
}
