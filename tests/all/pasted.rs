//! Tests of scenarios pasted from word processors, web pages and runbooks, in various encodings.

use crate::common;

/// Runs a scenario from `tests/data/pasted` and returns its transcript.
fn printed(name: &str) -> String {
    common::run(&common::load(&format!("tests/data/pasted/{name}.toml"), &[])).0
}

fn is_as_before(name: &str) {
    let mut settings = insta::Settings::clone_current();
    settings.set_snapshot_path("../../snapshots/pasted");
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    settings.bind(|| insta::assert_snapshot!(name, printed(name)));
}

#[test]
fn a_file_means_the_same_however_it_was_saved() {
    is_as_before("word_processor");
    for name in ["utf_16", "utf_16_big_endian", "old_mac", "code_block"] {
        assert_eq!(printed(name), printed("word_processor"), "{name}");
    }
}

#[test]
fn lines_of_a_runbook_do_what_they_do_at_a_terminal() {
    is_as_before("runbook");
}

#[test]
fn nobodys_text_reaches_a_terminal_as_an_escape_sequence() {
    is_as_before("escapes");
    assert!(printed("escapes").chars().all(|c| !c.is_control() || c == '\n'));
}
