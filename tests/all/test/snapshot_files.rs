//! End-to-end tests for `sim test`.

use std::fs;

use crate::common;
use crate::support::project::{Finished, Project};
use crate::support::size::sample;
use sim_scenario::revision::MODEL_REVISION;

const CRASH: &str = r#"
config.cluster-node-timeout = 1000
cluster = { masters = 3, formed = true }
script.steps = [
  "segfault 7002",
  "wait 5s",
  "log 7000",
  "redis-cli -p 7000 cluster info",
  "restart 7002",
  "wait until cluster ok within 30s",
  "redis-cli -p 7000 cluster nodes",
]
"#;

fn with_step(step: &str) -> String {
    format!("cluster = {{ masters = 3, formed = true }}\nscript.steps = ['{step}']\n")
}

#[test]
fn a_snapshot_is_created_compared_and_updated() {
    let project = Project::with(&[("scenarios/a/crash.toml", CRASH)]);
    let (snapshot, pending) = ("snapshots/a/crash.snap", "snapshots/a/crash.snap.new");
    let create = "create the snapshot: sim test scenarios/a/crash.toml --update";
    project
        .sim("test")
        .assert(1, &["test scenarios/a/crash.toml ... FAILED", create, "0 passed; 1 failed"]);
    assert!(!project.has(snapshot));
    let proposed = project.read(pending);

    project.sim("test --update").assert(0, &["... created snapshots/a/crash.snap"]);
    let info = format!("info:\n  model_revision: {MODEL_REVISION}");
    let transcript = project.sim("run scenarios/a/crash.toml").stdout.replace('\r', "");
    assert_eq!(
        project.read(snapshot),
        format!("---\nsource: scenarios/a/crash.toml\n{info}\n---\n{transcript}")
    );
    assert_eq!(project.read(snapshot), proposed);
    assert!(!project.has(pending));
    project
        .sim("test")
        .assert(0, &["running 1 scenario\n", "... ok\n", "result: ok. 1 passed; 0 failed"]);

    project.write("scenarios/a/crash.toml", &CRASH.replace("= 1000", "= 15000"));
    let diff =
        ["$ redis-cli -p 7000 cluster info\n", "\n-cluster_state:fail\n", "\n+cluster_state:ok\n"];
    project.sim("test").assert(1, &diff);
    assert_eq!(project.read(snapshot), proposed);
    project.sim("test -u").assert(0, &["... updated snapshots/a/crash.snap", "1 updated"]);
    project.sim("test").assert(0, &[]);
}

#[test]
#[ignore = "slow"]
fn the_snapshot_does_not_depend_on_how_the_scenario_is_named() {
    let project = Project::with(&[("scenarios/a/crash.toml", CRASH), ("other/mine.toml", CRASH)]);
    project.sim("test . --update").assert(0, &["running 2 scenarios"]);
    assert!(project.has("snapshots/a/crash.snap") && project.has("other/snapshots/mine.snap"));
    let absolute = project.path("scenarios/a/crash.toml");
    Finished::of(project.command("test").arg(absolute)).assert(0, &["running 1 scenario\n"]);
    for args in ["test scenarios/a", "test ./other/../scenarios/a/crash.toml scenarios"] {
        project.sim(args).assert(0, &["running 1 scenario\n"]);
    }
    let mut inside = project.command("test crash.toml");
    Finished::of(inside.current_dir(project.path("scenarios/a"))).assert(0, &["1 passed"]);
}

#[test]
fn a_scenarios_directory_above_the_repository_is_not_used() {
    let project =
        Project::with(&[("scenarios/repo/.git/HEAD", ""), ("scenarios/repo/a.toml", CRASH)]);
    project.sim("test scenarios/repo -u").assert(0, &["created scenarios/repo/snapshots/a.snap"]);
}

#[test]
fn two_scenarios_never_share_a_snapshot() {
    let project = Project::with(&[("scenarios/a.toml", CRASH), ("a.toml", &with_step("wait 1s"))]);
    project.sim("test . --update").assert(2, &["would share the snapshot snapshots/a.snap"]);
    project.sim("test --update").assert(0, &[]);
    project.sim("test a.toml --update").assert(2, &["would share the snapshot"]);
    project.sim("test").assert(0, &[]);
}

#[test]
fn a_checkout_with_crlf_compares_equal() {
    let scenario = fs::read_to_string(common::path("scenarios/node_down.toml")).unwrap();
    let snapshot = fs::read_to_string(common::path("snapshots/node_down.snap")).unwrap();
    let crlf = |text: &str| text.replace('\n', "\r\n");
    for (scenario, snapshot) in
        [(crlf(&scenario), crlf(&snapshot)), (crlf(&scenario), snapshot.clone())]
    {
        let files =
            [("scenarios/node_down.toml", &*scenario), ("snapshots/node_down.snap", &*snapshot)];
        let project = Project::with(&files);
        project.sim("test --update").assert(0, &["... ok"]);
        assert_eq!(project.read("snapshots/node_down.snap"), snapshot);
    }
}

#[test]
fn only_limits_the_snapshot_to_some_commands() {
    let only = format!("{CRASH}test.only = ['cluster info', 'cluster nodes']");
    let project = Project::with(&[
        ("a.toml", &only),
        ("b.toml", &only.replace("'cluster info'", "'cluster inof'")),
    ]);
    project.sim("test a.toml -u").assert(0, &[]);
    let snapshot = project.read("snapshots/a.snap");
    let headings: Vec<&str> =
        snapshot.lines().filter(|line| line.starts_with(['$', '#'])).collect();
    assert_eq!(headings, ["$ redis-cli -p 7000 cluster info", "$ redis-cli -p 7000 cluster nodes"]);
    assert!(
        snapshot.contains("cluster_state:fail\n") && !snapshot.contains("Marking node"),
        "{snapshot}"
    );
    project.sim("test b.toml -u").assert(2, &["selects nothing", "b.toml:13:14"]);
    assert!(!project.has("snapshots/b.snap"));
}

#[test]
fn exit_codes_are_those_of_run_and_a_failed_run_gets_no_snapshot() {
    let cases =
        [("expect cluster fail", 1), ("explode", 2), ("wait until cluster fail within 1s", 3)];
    let project = Project::with(&[]);
    for (step, code) in cases {
        project.write(&format!("{code}.toml"), &with_step(step));
        project.sim(&format!("run {code}.toml")).assert(code, &[]);
        project
            .sim(&format!("test {code}.toml --update"))
            .assert(code, &[&format!("{code}.toml:2:")]);
        assert!(!project.has(&format!("snapshots/{code}.snap")));
    }
    project.sim("test .").assert(2, &["0 passed; 3 failed"]);
    project.sim("test 3.toml 1.toml").assert(1, &[]);
}

#[test]
#[ignore = "slow"]
fn a_scenario_is_skipped_on_versions_that_it_does_not_list() {
    let listing = |versions| with_step("wait 1s") + "test.versions = " + versions;
    let project = Project::with(&[
        ("some.toml", &listing("['6.2', 'valkey-9.1']")),
        (
            "newer.toml",
            &(with_step("expect on 7000 cluster myshardid = x") + "test.versions = ['8.2']"),
        ),
        ("patch.toml", &listing("['6.2.3']")),
        ("major.toml", &listing("['7', '8']")),
        ("typo.toml", &listing("['valky']")),
        ("empty.toml", &listing("[]")),
    ]);

    project.sim("test some.toml --as 7.0").assert(2, &["ignored, applies only to 6.2, valkey-9.1"]);
    project.sim("test newer.toml --as 6.2").assert(2, &["ignored, applies only to 8.2"]);
    for version in ["6.2.3", "6.2.14", "valkey-9.1"] {
        project.sim(&format!("test some.toml --as {version}")).assert(1, &["does not exist"]);
    }
    project.sim("test patch.toml --as 6.2.14").assert(2, &["ignored, applies only to 6.2.3"]);
    let ranges = "applies only to 7 (Redis 7.4), 8 (Redis 8.4 to 8.10)";
    project.sim("test major.toml --as 8.2").assert(2, &[ranges]);
    project.sim("test typo.toml --as 7.0").assert(2, &["unknown version `valky`"]);
    project.sim("test empty.toml --as 7.0").assert(2, &["`versions` is empty"]);
}

#[test]
fn a_scenario_can_expect_a_failure_or_be_ignored() {
    let expecting = |step| with_step(step) + "test.exit-code = 1";
    let project = Project::with(&[
        ("fails.toml", &expecting("expect cluster fail")),
        ("passes.toml", &expecting("expect cluster ok")),
        ("slow.toml", &(with_step("wait 1s") + "test.ignore = 'takes a day'")),
        ("wrong.toml", &(with_step("wait 1s") + "test = { exit-code = 2, only = [] }")),
    ]);
    project.sim("test fails.toml -u").assert(0, &[]);
    assert!(project.read("snapshots/fails.snap").contains("\nerror: "));
    project.sim("test passes.toml -u").assert(1, &["ended with exit code 0, expected 1"]);
    project
        .sim("test slow.toml")
        .assert(2, &["... ignored, takes a day", "no scenario ran. 0 passed; 0 failed; 1 ignored"]);
    project.sim("test slow.toml --include-ignored").assert(1, &["does not exist"]);
    project.sim("check wrong.toml").assert(2, &["invalid `exit-code` 2", "`only` is empty"]);
}

#[test]
#[ignore = "slow"]
fn each_version_has_its_own_snapshots() {
    let project = Project::with(&[("scenarios/a.toml", CRASH)]);
    project.sim("test -u").assert(0, &[]);
    project
        .sim("test --as valkey-9.1")
        .assert(1, &["sim test scenarios/a.toml --as valkey-9.1 --update"]);
    project.sim("test --as valkey-9.1 -u").assert(0, &["created snapshots/a@valkey-9.1.snap"]);
    assert!(project.read("snapshots/a@valkey-9.1.snap").contains("# Valkey 9.1"));
    project.sim("test").assert(0, &[]).assert_lacks("stale");
    project.sim("test --as ../x").assert(2, &[]);
}

#[test]
#[ignore = "slow"]
fn stale_snapshots_are_reported() {
    let project = Project::with(&[("scenarios/a.toml", CRASH), ("scenarios/old/b.toml", CRASH)]);
    project.write("snapshots/of_rust.snap", "---\nsource: tests/other.rs\n---\ntext\n");
    project.sim("test -u").assert(0, &[]);
    project.sim("test -u --as redis-7.0").assert(0, &[]);
    project
        .sim("test -k a.toml")
        .assert(0, &["1 passed; 0 failed; 1 filtered out"])
        .assert_lacks("stale");
    fs::remove_dir_all(project.path("scenarios/old")).unwrap();
    let stale = ["stale snapshots", "snapshots/old/b.snap\n", "snapshots/old/b@redis-7.0.snap\n"];
    project.sim("test").assert(0, &stale).assert_lacks("of_rust");
}

#[test]
fn other_toml_files_are_skipped_but_broken_scenarios_are_not() {
    let project = Project::with(&[
        ("a.toml", CRASH),
        ("Cargo.toml", "[package]\nname = 'a'"),
        (".hidden/b.toml", "["),
    ]);
    project.sim("test . -u").assert(0, &["running 1 scenario\n"]);
    for broken in sample(1, ["[script", "[cluster]\nmasters = 3\n[scirpt]", ""]) {
        project.write("b.toml", broken);
        project.sim("test .").assert(2, &["test b.toml ... FAILED", "1 passed; 1 failed"]);
    }
}

#[cfg(unix)]
#[test]
fn a_linked_directory_is_skipped_with_a_note() {
    let project = Project::with(&[("scenarios/a.toml", CRASH), ("elsewhere/b.toml", CRASH)]);
    std::os::unix::fs::symlink("../elsewhere", project.path("scenarios/linked")).unwrap();
    project.sim("test -u").assert(0, &["skipping scenarios/linked", "running 1 scenario\n"]);
    project.sim("test scenarios/linked -u").assert(0, &["scenarios/linked/b.toml ... created"]);
}

#[test]
fn testing_nothing_is_an_error() {
    let project = Project::with(&[("a.toml", CRASH), ("empty/notes.txt", "")]);
    project.sim("test").assert(2, &["cannot read scenarios", "sim new"]);
    project.sim("test empty").assert(2, &["no scenarios in empty"]);
    project.sim("test . --filter typo").assert(2, &["`--filter typo` matches no scenario"]);
    project.sim("test @node_down").assert(2, &["has no snapshot"]);
}

#[test]
fn a_command_fails_if_every_scenario_is_ignored() {
    let project = Project::with(&[("scenarios/exact.toml", &with_step("ping"))]);
    project
        .sim("test --seeds 0..1 --junit a.xml")
        .assert(2, &["no scenario ran", "nothing was tested", "`stable = true`"]);
    assert!(project.read("a.xml").contains(r#"<error message="no scenario ran">"#));

    project.write("scenarios/stable.toml", &(with_step("ping") + "test.stable = true"));
    project.sim("test -u --seeds 0..1 --junit a.xml").assert(0, &["1 passed; 0 failed; 1 ignored"]);
    assert!(project.read("a.xml").contains(r#"errors="0""#));
}

#[test]
fn a_file_of_steps_is_found_by_its_snapshot() {
    let project = Project::with(&[
        ("scenarios/a.toml", &with_step("ping")),
        ("scenarios/a.md", "Notes on a.toml"),
        ("scenarios/b.txt", "ping"),
        ("scenarios/b.md", "Notes on b.txt"),
        ("scenarios/c.rs", ""),
        ("snapshots/c.snap", "---\nsource: scenarios/c.rs\n---\ntext\n"),
    ]);
    project.sim("test -u").assert(0, &["running 1 scenario\n"]);
    project.sim("test scenarios/b.txt -u").assert(0, &[]);
    project.sim("test").assert(0, &["running 2 scenarios", "b.txt ... ok"]).assert_lacks("stale");

    project.write("scenarios/b.txt", "echo changed");
    project.sim("test").assert(1, &["b.txt ... FAILED"]);
    fs::remove_file(project.path("scenarios/b.txt")).unwrap();
    project
        .sim("test")
        .assert(0, &["stale snapshots", "snapshots/b.snap\n"])
        .assert_lacks("c.snap");
}

#[test]
fn a_file_of_steps_is_found_by_a_damaged_snapshot_or_that_of_a_version() {
    let project = Project::with(&[("scenarios/steps", "ping")]);
    project.sim("test --as redis-7.0").assert(2, &["no scenarios in"]);
    project.sim("test scenarios/steps --as redis-7.0 -u").assert(0, &[]);
    project.sim("test --as redis-7.0").assert(0, &["steps ... ok"]);

    project.write("snapshots/steps@redis-7.0.snap", "<<<<<<< HEAD");
    project.sim("test --as redis-7.0").assert(2, &["cannot read the snapshot"]);
}

#[test]
fn a_file_that_is_not_a_snapshot_is_left_alone() {
    let project = Project::with(&[("a.toml", CRASH), ("snapshots/a.snap", "my notes")]);
    project.sim("test a.toml -u").assert(2, &["cannot read the snapshot snapshots/a.snap"]);
    assert_eq!(project.read("snapshots/a.snap"), "my notes");
}

#[test]
fn ci_leaves_no_pending_snapshot() {
    let project = Project::with(&[("a.toml", CRASH)]);
    Finished::of(project.command("test a.toml").env("CI", "true")).assert(1, &[]);
    assert!(!project.has("snapshots"));
}

#[test]
#[ignore = "slow"]
fn junit_reports_every_outcome_in_order_for_any_number_of_jobs() {
    let project = Project::with(&[("a.toml", CRASH)]);
    project.sim("test a.toml -u").assert(0, &[]);
    project.write("b.toml", &with_step(r#"redis-cli -p 7000 echo "<&>""#));
    project.write("c.toml", &with_step("wait soon"));
    project.write("d.toml", &(with_step("wait 1s") + "test.ignore = 'slow'"));
    let report = |jobs: u32| {
        project.sim(&format!("test . --junit report.xml --jobs {jobs}")).assert(2, &[]);
        let report = project.read("report.xml");
        let mut parts = report.split(" time=\"");
        let first = parts.next().unwrap().to_owned();
        parts.fold(first, |text, part| text + part.split_once('"').unwrap().1)
    };
    assert_eq!(report(1), report(4));
    insta::assert_snapshot!(report(2));
    project
        .sim("test b.toml -u --junit snapshots/b.snap")
        .assert(2, &["could overwrite a snapshot"]);
    project.sim("test . --junit a.toml").assert(2, &["is an input"]).assert_lacks("running");
}

#[test]
fn a_snapshot_from_before_patch_releases_were_modelled_passes() {
    let scenario = |version: &str| {
        format!(
            "title = 'Ping'\ncluster = {{ masters = 1, formed = true, version = '{version}' }}\n\
             script.steps = ['redis-cli -p 7000 ping']"
        )
    };
    let project = Project::with(&[("a.toml", &scenario("6.2.3"))]);
    project.sim("test a.toml --update").assert(0, &[]);

    project.write("a.toml", &scenario("6.2.14"));
    project.sim("test a.toml").assert(0, &[]);
    project.write("a.toml", &scenario("redis-7.0"));
    project.sim("test a.toml").assert(1, &["Redis 7.0.15"]);
}

#[test]
fn a_snapshot_may_start_with_a_byte_order_mark() {
    let project = Project::with(&[("a.toml", &with_step("ping one"))]);
    project.sim("test a.toml -u").assert(0, &[]);
    project.write("snapshots/a.snap", &format!("\u{feff}{}", project.read("snapshots/a.snap")));
    project.sim("test a.toml").assert(0, &["... ok"]);

    project.write("a.toml", &with_step("ping two"));
    project.sim("test a.toml").assert(1, &["-\"one\""]).assert_lacks("revision");
    project.sim("test a.toml -u").assert(0, &["1 updated"]);
}

#[test]
#[ignore = "slow"]
fn insta_update_selects_the_files_to_write() {
    let scenario = with_step("ping current");
    for (value, code, expected) in [
        ("no", 1, ""),
        ("auto", 1, "missing.snap.new outdated.snap.new"),
        ("new", 1, "missing.snap.new outdated.snap.new"),
        ("unseen", 1, "missing.snap outdated.snap.new"),
        ("always", 0, "missing.snap outdated.snap"),
        ("force", 0, "matching.snap missing.snap outdated.snap"),
        ("allways", 2, ""),
    ] {
        let project = Project::with(&[
            ("matching.toml", &(with_step("ping") + "test.stable = true")),
            (
                "snapshots/matching.snap",
                "---\nsource: matching.toml\n---\n$ redis-cli -p 7000 ping\nPONG\n",
            ),
            ("missing.toml", &scenario),
            ("outdated.toml", &scenario),
            ("snapshots/outdated.snap", "---\nsource: outdated.toml\n---\nformer\n"),
        ]);
        Finished::of(project.command("test .").env("INSTA_UPDATE", value)).assert(code, &[]);

        let entries = fs::read_dir(project.path("snapshots")).unwrap();
        let mut written: Vec<String> =
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        written.retain(|name| project.read(&format!("snapshots/{name}")).contains("revision"));
        written.sort();
        assert_eq!(written.join(" "), expected, "{value}");
    }
}

#[test]
#[ignore = "slow"]
fn output_with_overrides_is_compared_but_never_stored() {
    let project = Project::with(&[("a.toml", &(with_step("cluster info") + "test.stable = true"))]);
    project.sim("test a.toml -u").assert(0, &[]);
    project.sim("test a.toml --set network.latency=5ms").assert(0, &[]);

    let larger = "test a.toml --set cluster.masters=4";
    project.sim(larger).assert(1, &["+cluster_size:4"]).assert_lacks("--update");
    assert!(!project.has("snapshots/a.snap.new"));
    Finished::of(project.command(larger).env("INSTA_UPDATE", "always")).assert(1, &["ignored"]);
    project.sim(&format!("{larger} -u")).assert(2, &["cannot be used with"]);
    project.sim(&format!("{larger} --seeds 0..1")).assert(1, &["--seed 0 --set cluster.masters=4"]);
    project.sim("test a.toml --set seed=5 --seeds 0..1").assert(2, &["has no effect"]);
}

#[test]
fn a_snapshot_that_ran_redis_7_as_7_2_6_passes_unless_a_result_differs() {
    let scenario = "cluster = { masters = 1, formed = true, version = '7.2' }
        script.steps = ['upgrade 7000 to 7.4', 'on 7000 info | grep redis_version', 'on 7000 ping']";
    let project = Project::with(&[("scenarios/a.toml", scenario)]);
    project.sim("test --update").assert(0, &[]);

    let current = project.read("snapshots/a.snap");
    let stored = current.replace("7.2.11", "7.2.6").replace("redis-7.4", "redis-7.2");
    assert_eq!(stored.matches("7.2.6").count(), 2, "{stored}");
    project.write("snapshots/a.snap", &stored);
    project.sim("test").assert(0, &[]);
    project.write("snapshots/a.snap", &stored.replace("PONG", "PING"));
    project.sim("test").assert(1, &[]);
}
