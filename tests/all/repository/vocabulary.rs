//! Checks that comments, shipped scenarios and the manual use the current names of version rules
//! and invariants. The old names are only aliases.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use sim_core::Rule;
use sim_engine::Invariant;

use crate::common;

/// Maps each alias to the current name.
fn current_names() -> BTreeMap<&'static str, &'static str> {
    let rules = Rule::ALL.iter().map(|rule| (rule.name(), rule.display_name()));
    let invariants = Invariant::ALL.map(|invariant| (invariant.name(), invariant.display_name()));
    rules.chain(invariants).filter(|(alias, name)| alias != name).collect()
}

/// Fails if an alias occurs in a line of `files` for which `is_checked` returns true.
fn assert_no_aliases(files: &[(PathBuf, String)], is_checked: impl Fn(&str) -> bool) {
    assert!(!files.is_empty());
    let names = current_names();

    let mut found = Vec::new();
    for (path, text) in files {
        for (number, line) in (1..).zip(text.lines()) {
            if !is_checked(line) {
                continue;
            }
            for word in line.split(|c: char| !c.is_ascii_alphanumeric() && c != '-') {
                // A leading `-` disables a rule.
                if let Some(name) = names.get(word.trim_start_matches('-')) {
                    found.push(format!("{}:{number}: use `{name}`", path.display()));
                }
            }
        }
    }
    assert!(found.is_empty(), "old names are in use: {found:#?}");
}

#[test]
fn comments_use_current_names() {
    assert_no_aliases(&common::sources(), |line| line.trim_start().starts_with("//"));
}

#[test]
fn shipped_scenarios_and_known_weaknesses_use_current_names() {
    for folder in ["scenarios", "examples", "teaching", "crates/fuzz/src/causes"] {
        // `aliases` lists the keys under which older campaigns stored a weakness.
        assert_no_aliases(&common::files_below(folder, "toml"), |line| {
            !line.starts_with("aliases = ")
        });
    }
}

#[test]
fn the_manual_uses_current_names() {
    let mut pages = common::files_below("docs", "md");
    for path in ["README.md", "CHANGELOG.md", "CONTRIBUTING.md"].map(common::path) {
        let text = fs::read_to_string(&path).unwrap();
        pages.push((path, text));
    }

    let alias_rows: Vec<String> =
        current_names().iter().map(|(alias, name)| format!("| `{name}` | `{alias}` |")).collect();
    assert_no_aliases(&pages, |line| !alias_rows.iter().any(|row| row == line));
}
