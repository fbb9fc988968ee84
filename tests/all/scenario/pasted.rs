//! Tests of scenarios pasted from word processors, web pages and runbooks, in various encodings.

use crate::common;
use crate::support::project::Project;
use crate::support::size::sample;

/// Runs a scenario from `tests/data/pasted` and returns its transcript.
fn printed(name: &str) -> String {
    common::run(&common::load(&format!("tests/data/pasted/{name}.toml"), &[])).0
}

fn assert_matches_snapshot(name: &str) {
    let mut settings = insta::Settings::clone_current();
    settings.set_snapshot_path("../../../snapshots/pasted");
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    settings.bind(|| insta::assert_snapshot!(name, printed(name)));
}

#[test]
fn encoding_and_line_endings_do_not_matter() {
    assert_matches_snapshot("word_processor");
    for name in sample(1, ["utf_16", "utf_16_big_endian", "old_mac", "code_block"]) {
        assert_eq!(printed(name), printed("word_processor"), "{name}");
    }
}

#[test]
fn runbook_lines_behave_as_in_a_shell() {
    assert_matches_snapshot("runbook");
}

#[test]
fn control_characters_are_escaped_in_the_transcript() {
    assert_matches_snapshot("escapes");
    assert!(printed("escapes").chars().all(|c| !c.is_control() || c == '\n'));
}

#[test]
fn an_acl_rule_is_no_redirection_unless_a_shell_runs_it() {
    let run = |steps| Project::with(&[("a.txt", steps)]).sim("run a.txt");
    run("on all acl setuser app on >secret ~* &* +@all\nexpect on 7004 auth app secret = OK")
        .assert(0, &[]);
    run("on 7000 acl setuser app on > out.txt").assert(2, &["redirection"]);
    run("on 7000 acl list >out.txt").assert(2, &["redirection"]);
    run("redis-cli -p 7000 acl setuser app on >secret").assert(2, &["in single quotes"]);
}
