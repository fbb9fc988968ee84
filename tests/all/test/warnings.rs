//! Tests how commands print, count and deny warnings, and what `sim check` reports.

use crate::support::project::Project;
use crate::support::size::sample;

const CLUSTER: &str = "cluster = { masters = 3, formed = true }\ntest.stable = true\n";
const IGNORED_DIRECTIVE: &str = "config.tcp-keepalive = 60";

fn with_warning(step: &str, keys: &str) -> Project {
    let text = format!("{CLUSTER}{IGNORED_DIRECTIVE}\nscript.steps = ['{step}']\n{keys}");
    Project::with(&[("a.toml", &text)])
}

#[test]
fn commands_print_the_same_warning_with_its_source_line() {
    let project = with_warning("ping", "");
    let expected = project.sim("check a.toml").stderr;
    assert!(expected.starts_with("warning: ") && expected.contains(IGNORED_DIRECTIVE));

    for command in sample(3, ["run", "run -q", "test -u", "test --seeds 0..2", "timeline", "graph"])
    {
        let finished = project.sim(&format!("{command} a.toml"));
        assert_eq!(finished.assert(0, &[]).stderr, expected, "{command}");
    }
    assert!(!project.read("snapshots/a.snap").contains("warning"));
    #[cfg(unix)]
    project.sim("serve a.toml --port 0 -- true").assert(0, &[&expected]);
}

#[test]
fn the_summary_and_junit_count_each_warning_once() {
    let project = with_warning("ping", "");
    project.write("b.toml", &project.read("a.toml"));
    project.write("c.toml", &(project.read("a.toml") + "test.ignore = 'slow'"));
    let finished = project.sim("test . -u --seeds 0..2 --jobs 4 --junit report.xml");
    finished.assert(0, &["; 2 warnings;"]);
    assert_eq!(finished.stderr, project.sim("check a.toml b.toml").stderr);

    let report = project.read("report.xml");
    assert!(report.contains(r#"<property name="warnings" value="2"/>"#), "{report}");
    assert_eq!(report.matches("<system-err>warning: ").count(), 2, "{report}");
}

#[test]
fn denied_warnings_fail_and_store_nothing() {
    for (key, flag) in sample(1, [("test.deny-warnings = true", ""), ("", "--deny-warnings")]) {
        let project = with_warning("ping", key);
        for command in ["check", "run", "test", "test -u", "test -u --seeds 0..1"] {
            let finished = project.sim(&format!("{command} a.toml {flag}"));
            finished.assert(1, &["a.toml has 1 warning, and"]).assert_lacks(" ok");
        }
        assert!(!project.has("snapshots/a.snap") && !project.has("snapshots/a.snap.new"));

        project.write("a.toml", &project.read("a.toml").replace(IGNORED_DIRECTIVE, ""));
        for command in ["check", "run", "test -u"] {
            project.sim(&format!("{command} a.toml {flag}")).assert(0, &[]).assert_lacks("warning");
        }
    }
}

#[test]
fn a_denied_warning_does_not_hide_a_difference() {
    const DENIAL: &str =
        "has 1 warning, and `--deny-warnings` is set, so `--update` stores nothing";
    let project = with_warning("ping", "");
    let stored = "---\nsource: a.toml\ninfo:\n  model_revision: 3\n---\nother\n";
    project.write("snapshots/a.snap", stored);

    for options in ["", "-u", "--seeds 0..1", "-u --seeds 0..1"] {
        let finished = project.sim(&format!("test a.toml --deny-warnings --junit a.xml {options}"));
        finished.assert(1, &["-other", "+PONG", "from model revision 3", DENIAL]);
        assert!(project.read("a.xml").contains(DENIAL));
    }
    assert_eq!(project.read("snapshots/a.snap"), stored);
    assert!(!project.has("snapshots/a.snap.new"));
    project.sim("test a.toml").assert(1, &["+PONG"]).assert_lacks("stores nothing");
}

#[test]
#[ignore = "slow"]
fn a_denied_warning_is_not_the_expected_failure() {
    let passing = with_warning("expect cluster ok", "test.exit-code = 1");
    passing.sim("test a.toml -u --deny-warnings").assert(1, &["exit code 0, expected 1"]);

    let failing = with_warning("expect cluster fail", "test.exit-code = 1");
    failing.sim("test a.toml -u").assert(0, &[]);
    failing.sim("test a.toml --deny-warnings").assert(1, &["has 1 warning"]);
    failing.sim("test a.toml --deny-warnings --seeds 0..1").assert(1, &["has 1 warning"]);
}

#[test]
fn a_warning_does_not_quote_a_file_outside_the_directory() {
    let scenario = format!("redis-conf = '../redis.conf'\n{CLUSTER}script.steps = ['ping']");
    let project = Project::with(&[("in/a.toml", &scenario), ("redis.conf", "tcp-keepalive 61\n")]);
    project.sim("check in/a.toml").assert(0, &["has no effect"]).assert_lacks("61");
}

#[test]
#[ignore = "slow"]
fn templates_deny_warnings_and_have_none() {
    let listing = "cluster = { masters = 3, replicas-per-master = 1, formed = true }\n\
        script.steps = ['cluster nodes']";
    let project = Project::with(&[("listing.toml", listing)]);
    let transcript = project.sim("run listing.toml").stdout;
    project.write("nodes.txt", transcript.split_once("cluster nodes\n").unwrap().1);

    for (file, options) in [("a.toml", ""), ("b.toml", "--from nodes.txt")] {
        project.sim(&format!("new {file} {options}")).assert(0, &[]);
        let plan = sim_scenario::load(file, project.read(file).as_bytes(), &[]).unwrap();
        assert!(plan.denies_warnings() && plan.test.only.is_empty());
        project
            .sim(&format!("run {file}"))
            .assert(0, &["wait until cluster settles"])
            .assert_lacks("later:");
    }
}

#[test]
fn check_searches_directories_and_notes_an_incomplete_run() {
    let failing = format!("{CLUSTER}script.steps = ['expect cluster fail']");
    let project = Project::with(&[
        ("in/a.toml", &failing),
        ("in/large/b.toml", &failing.replace("= 3", "= 201")),
        ("empty/notes.txt", ""),
    ]);
    let finished = project.sim("check in --deny-warnings");
    finished.assert(0, &["note: in/a.toml:3: `sim run` stops here", "was not simulated"]);
    assert_eq!(
        finished.stdout,
        "in/a.toml: ok, 3 nodes, 1 step\nin/large/b.toml: ok, 201 nodes, 1 step\n"
    );
    project.sim("check empty in").assert(2, &["no scenarios in empty", "in/a.toml: ok"]);
}

#[test]
fn a_wait_that_ends_before_the_outage_is_reported_by_every_command() {
    let text = format!("{CLUSTER}script.steps = ['segfault 7002', 'wait until cluster is ok']");
    let project = Project::with(&[("a.toml", &text)]);
    let expected = project.sim("check a.toml").stderr;
    assert!(expected.contains("no node has marked 7002 as failed yet"), "{expected}");

    for (command, code) in [("run", 0), ("run -q", 0), ("test -u", 1), ("test -u --seeds 1..2", 1)]
    {
        assert_eq!(project.sim(&format!("{command} a.toml")).assert(code, &[]).stderr, expected);
        project.sim(&format!("{command} a.toml --deny-warnings")).assert(1, &["has 1 warning"]);
    }
}
