//! Runs the `console` blocks of the manual and checks their output. CONTRIBUTING.md describes their
//! format.

use std::fs;
use std::path::Path;

use super::{blocks, pages};
use crate::common;
use crate::support::process::clean_command;
use crate::support::project::{Finished, Project};
use crate::support::size::IS_FULL;

/// The pages whose examples are fast enough for an unoptimised build.
const QUICK_PAGES: [&str; 3] = ["README.md", "docs/guides/first-test.md", "docs/diagnosis.md"];

/// The pages whose examples need hundreds of runs or a large cluster.
const EXPENSIVE_PAGES: [&str; 4] = [
    "docs/guides/check-procedure.md",
    "docs/guides/fuzz-cluster.md",
    "docs/guides/large-cluster.md",
    "docs/predictions.md",
];

#[test]
fn quick_examples_show_current_output() {
    for page in QUICK_PAGES {
        assert!(check_page(&common::path(page)) > 0, "{page} has no examples");
    }
}

#[test]
#[ignore = "slow"]
fn other_examples_show_current_output() {
    let mut checked = 0;
    for (path, _) in pages() {
        if !QUICK_PAGES.iter().chain(&EXPENSIVE_PAGES).any(|page| path.ends_with(page)) {
            checked += check_page(&path);
        }
    }
    assert!(checked > 15, "only {checked} examples were found");
}

#[test]
#[ignore = "slow"]
fn expensive_examples_show_current_output() {
    for page in EXPENSIVE_PAGES {
        assert!(check_page(&common::path(page)) > 0, "{page} has no examples");
    }
}

/// Runs the examples of a page in order, in one directory, and returns their number.
fn check_page(path: &Path) -> usize {
    let page = fs::read_to_string(path).unwrap();
    let mut examples = blocks(&page, "console");
    // A search takes half a minute in a debug build. CI also runs these tests in an optimised one.
    examples.retain(|example| IS_FULL || !example.starts_with("$ sim fuzz"));
    if examples.is_empty() {
        return 0;
    }

    let project = copy_of_example_files();
    let update = std::env::var_os("UPDATE_DOCS").is_some_and(|value| value == "1");
    for example in &examples {
        let (command, shown) = example.strip_prefix("$ ").unwrap().split_once('\n').unwrap();
        let printed = run(&project, command);
        if is_excerpt(shown, &printed) {
            continue;
        }

        assert!(update, "{}: `{command}` now prints:\n{printed}", path.display());
        let current = fs::read_to_string(path).unwrap();
        fs::write(path, current.replacen(example, &format!("$ {command}\n{printed}"), 1)).unwrap();
    }
    examples.len()
}

fn copy_of_example_files() -> Project {
    let project = Project::with(&[]);
    let directories = ["examples", "scenarios", "snapshots"].map(common::path);
    Finished::of(clean_command("cp").arg("-R").args(directories).arg(project.path("")))
        .assert(0, &[]);
    project
}

/// Runs a shell command, checks its exit code and returns its standard output.
fn run(project: &Project, command: &str) -> String {
    let exit_code = match command.split_once("# exits with ") {
        Some((_, code)) => code.parse().unwrap(),
        None => 0,
    };

    let command = command.replacen("cargo run --", "sim", 1);
    let script = format!("sim() {{ \"$SIM\" \"$@\"; }}\n{command}");
    let mut shell = clean_command("sh");
    shell.args(["-c", &script]).env("SIM", env!("CARGO_BIN_EXE_sim"));
    let finished = Finished::of(shell.current_dir(project.path("")));

    assert_eq!(finished.code, Some(exit_code), "{command}\n{finished:#?}");
    finished.stdout
}

/// Returns true if both texts have the same lines, where a `…` line stands for any number of lines.
fn is_excerpt(shown: &str, printed: &str) -> bool {
    let shown: Vec<&str> = shown.lines().collect();
    let printed: Vec<&str> = printed.lines().collect();
    lines_match(&shown, &printed)
}

fn lines_match(shown: &[&str], printed: &[&str]) -> bool {
    match shown {
        [] => printed.is_empty(),
        ["…", later @ ..] => {
            (0..=printed.len()).any(|omitted| lines_match(later, &printed[omitted..]))
        }
        [line, later @ ..] => printed.first() == Some(line) && lines_match(later, &printed[1..]),
    }
}

#[test]
fn an_excerpt_marks_every_omission() {
    let printed = "a\nb\nc\n";
    for shown in [printed, "a\n…\n", "…\nb\n…\n", "a\n…\nc\n"] {
        assert!(is_excerpt(shown, printed), "{shown}");
    }
    for shown in ["", "a\nc\n", "a\nb\n", "b\n…\n", "…\nc\n…\na\n"] {
        assert!(!is_excerpt(shown, printed), "{shown}");
    }
}
