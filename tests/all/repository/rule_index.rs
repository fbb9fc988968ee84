//! Checks the rule index in `docs/internals/rules.md` against the source code. Also checks that
//! every recorded redis-cli session is either replayed or listed as skipped.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::common;

const TABLE: &str = "docs/internals/rules.md";
const RECORDINGS: &str = "tests/data/transcripts/README.md";

struct Row {
    rule: String,
    text: String,
    files: Vec<String>,
    tests: Vec<String>,
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Parses the rule rows, which have the form `|§6.3|statement|file|test|`. A redis-cli rule such as
/// `cli §3.4` is returned as `cli:3.4`.
fn rows() -> Vec<Row> {
    read(&root().join(TABLE))
        .replace("|cli §", "|§cli:")
        .lines()
        .filter_map(|line| line.strip_prefix("|§"))
        .map(|line| {
            let cells: Vec<&str> = line.trim_end_matches('|').split('|').map(str::trim).collect();
            assert_eq!(cells.len(), 4, "expected four cells: {line}");
            Row {
                rule: cells[0].to_owned(),
                text: cells[1].to_owned(),
                files: code_spans(cells[2]),
                tests: code_spans(cells[3]),
            }
        })
        .collect()
}

/// Returns the code spans in a table cell.
fn code_spans(cell: &str) -> Vec<String> {
    cell.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

fn sources() -> Vec<String> {
    let files = ["src", "crates", "tests"].map(|folder| common::files_below(folder, "rs"));
    files.into_iter().flatten().map(|(_, code)| code).collect()
}

/// Returns the rules and sections cited in `source`, in the notation of [`rows`].
fn citations(source: &str) -> Vec<String> {
    // Join the lines first, because a comment may wrap in the middle of a redis-cli citation.
    let lines = source.lines().map(|line| line.trim_start_matches([' ', '/', '!', '#']));
    let text = lines.collect::<Vec<_>>().join(" ");

    let mut citations = Vec::new();
    for (start, sign) in text.match_indices('§') {
        let rest = &text[start + sign.len()..];
        if !rest.starts_with(|c: char| c.is_ascii_digit() || c.is_ascii_uppercase()) {
            continue;
        }
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '.').unwrap_or(rest.len());
        let number = rest[..end].trim_end_matches('.');
        let tool = if text[..start].ends_with("cli ") { "cli:" } else { "" };
        citations.push(format!("{tool}{number}"));
    }
    citations
}

#[test]
fn each_rule_is_listed_once_with_a_statement() {
    let rows = rows();
    assert!(rows.len() > 200, "only {} rules are listed", rows.len());
    let mut seen = BTreeSet::new();
    for row in &rows {
        assert!(seen.insert(row.rule.as_str()), "§{} is listed more than once", row.rule);
        assert!(row.text.len() >= 10, "§{} has no statement", row.rule);
    }
}

#[test]
fn each_recorded_session_is_replayed_or_skipped() {
    let document = read(&root().join(RECORDINGS));
    let tests: String = common::files_below("tests/all/model/transcripts", "rs")
        .into_iter()
        .map(|(_, code)| code)
        .collect();
    let entries =
        fs::read_dir(root().join("tests/data/transcripts")).expect("failed to list the recordings");
    let mut skipped = 0;
    for entry in entries {
        let name = entry
            .expect("failed to read a directory entry")
            .file_name()
            .into_string()
            .expect("file name is not UTF-8");
        let Some(name) = name.strip_suffix(".txt") else { continue };
        let is_replayed = tests.contains(&format!("\"{name}\""));
        let is_skipped = document.contains(&format!("| `{name}` | "));
        assert!(
            is_replayed != is_skipped,
            "{name} must be either replayed ({is_replayed}) or listed as skipped ({is_skipped})"
        );
        skipped += usize::from(is_skipped);
    }
    let listed = document.matches("\n| `").count();
    assert_eq!(listed, skipped, "a recording that is listed as skipped does not exist");
}

#[test]
fn listed_files_and_tests_exist() {
    let sources = sources();
    let mut functions = BTreeSet::new();
    for source in &sources {
        let signatures = source.split("fn ").skip(1);
        functions.extend(signatures.filter_map(|rest| Some(rest.split_once('(')?.0)));
    }

    for row in rows() {
        for place in &row.files {
            assert!(root().join(place).exists(), "§{}: {place} does not exist", row.rule);
        }
        for test in &row.tests {
            assert!(functions.contains(&test[..]), "§{}: the test {test} does not exist", row.rule);
        }
    }
}

#[test]
fn cited_rules_are_listed() {
    // A citation must match a row or a numbered heading exactly.
    let mut defined: BTreeSet<String> = rows().into_iter().map(|row| row.rule).collect();
    for line in read(&root().join(TABLE)).lines() {
        if let Some(heading) = line.strip_prefix("## ")
            && let Some((section, _)) = heading.split_once(". ")
        {
            defined.insert(section.to_owned());
        }
    }

    let repository = walkdir::WalkDir::new(root()).min_depth(1).into_iter().filter_entry(|entry| {
        let name = entry.file_name().to_string_lossy();
        // `CARGO_TARGET_DIR` can give the build directory any name.
        let is_build = name == "target" || entry.path().join("CACHEDIR.TAG").exists();
        !name.starts_with('.') && !is_build && name != "node_modules"
    });
    let mut missing = BTreeSet::new();
    for entry in repository {
        let path = entry.unwrap().into_path();
        let extension = path.extension().and_then(|extension| extension.to_str());
        if !matches!(extension, Some("rs" | "md" | "toml")) {
            continue;
        }

        // Some test inputs are deliberately not UTF-8.
        let bytes = fs::read(&path).unwrap();
        for citation in citations(&String::from_utf8_lossy(&bytes)) {
            if !defined.contains(&citation) {
                missing.insert(format!("{}: {citation}", path.display()));
            }
        }
    }
    assert!(missing.is_empty(), "cited but not listed: {missing:#?}");
}

#[test]
fn each_protocol_rule_has_a_conformance_scenario_or_a_reason() {
    // These sections describe the execution model, data structures, the log and other versions.
    const OTHER_SECTIONS: [&str; 5] = ["0", "1", "2", "13", "14"];

    let scenarios = common::files_below("scenarios/conformance", "toml");
    let tested: BTreeSet<String> = scenarios.iter().flat_map(|(_, text)| citations(text)).collect();
    let reasons = read(&root().join("tests/data/conformance/untested_rules.txt"));

    for Row { rule, .. } in rows() {
        let section = rule.split('.').next().unwrap();
        if rule.starts_with("cli:") || OTHER_SECTIONS.contains(&section) {
            continue;
        }
        let has_reason = reasons.lines().any(|line| line.starts_with(&format!("§{rule} ")));
        assert_ne!(tested.contains(&rule), has_reason, "§{rule} needs a scenario or a reason");
    }
}
