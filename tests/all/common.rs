//! Shared helpers for running scenarios in-process and masking output that varies between runs.

use std::path::{Path, PathBuf};

use sim_runner::report::{Transcript, Width};
use sim_runner::{Ending, Summary};
use sim_scenario::plan::Plan;

/// Resolves a path relative to the repository root.
pub(crate) fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

/// Returns a scenario header for three masters with one replica each.
///
/// `node_timeout` is in milliseconds, and `config` holds extra directives. The header ends inside
/// `[cluster]`, so the caller can append more keys to that table.
pub(crate) fn three_masters(node_timeout: u64, config: &str) -> String {
    format!(
        "[config]\ncluster-node-timeout = {node_timeout}\n{config}\n\
         [cluster]\nmasters = 3\nreplicas-per-master = 1\nformed = true\n"
    )
}

/// Loads a scenario from the repository.
#[track_caller]
pub(crate) fn load(name: &str, overrides: &[&str]) -> Plan {
    let overrides: Vec<String> = overrides.iter().map(|pair| (*pair).to_owned()).collect();
    let bytes = std::fs::read(path(name)).unwrap();
    sim_scenario::load(name, &bytes, &overrides)
        .unwrap_or_else(|error| panic!("{}", error.render()))
}

/// Runs a plan and returns its transcript and summary, even if the run fails.
pub(crate) fn try_run(plan: &Plan) -> (String, Summary) {
    try_run_with(plan, |transcript| transcript)
}

/// Like [`try_run`], but wraps comments to `width` as `sim run` does.
pub(crate) fn run_within(width: Width, plan: &Plan) -> (String, Summary) {
    try_run_with(plan, |transcript| transcript.with_width(width))
}

fn try_run_with(
    plan: &Plan,
    layout: impl for<'t> Fn(Transcript<&'t mut Vec<u8>>) -> Transcript<&'t mut Vec<u8>>,
) -> (String, Summary) {
    let mut text = Vec::new();
    let mut sink = layout(Transcript::new(&mut text));
    let finished = sim_runner::run(plan, &sim_runner::Options::default(), &mut sink);
    sink.finish().unwrap();
    let text = String::from_utf8(text).unwrap();
    (anstream::adapter::strip_str(&text).to_string(), finished.summary)
}

/// Runs a plan and asserts that it succeeds.
#[track_caller]
pub(crate) fn run(plan: &Plan) -> (String, Summary) {
    let (text, summary) = try_run(plan);
    if let Some(failure) = &summary.failure {
        panic!("{}\n{}", text, sim_scenario::diagnostic::render(&plan.source, failure));
    }
    assert_eq!(summary.ending, Ending::Done);
    (text, summary)
}

/// Strips the node name prefix from the log lines in a transcript.
pub(crate) fn without_names(text: &str) -> String {
    let bare = |line: &str| match line.split_once(" | ") {
        Some((_, rest)) if log_line(rest).is_some() => format!("{rest}\n"),
        _ => format!("{line}\n"),
    };
    text.lines().map(bare).collect()
}

/// Splits a Redis log line into PID, role, timestamp and message. Returns `None` for any other
/// line.
pub(crate) fn log_line(line: &str) -> Option<(&str, &str, &str, &str)> {
    let (pid, rest) = line.split_once(':')?;
    let (role, rest) = rest.split_once(' ')?;
    let is_pid = !pid.is_empty() && pid.bytes().all(|byte| byte.is_ascii_digit());
    if !is_pid || !matches!(role, "C" | "M" | "S" | "X") {
        return None;
    }
    // The timestamp looks like `27 May 2021 04:44:38.997`.
    let (date, rest) = rest.split_at_checked(24)?;
    date.ends_with(|c: char| c.is_ascii_digit()).then_some((pid, role, date, rest.trim_start()))
}

/// Returns the path and contents of every file with this extension under `folder`, which is
/// relative to the repository root.
pub(crate) fn files_below(folder: &str, extension: &str) -> Vec<(PathBuf, String)> {
    let entries = walkdir::WalkDir::new(path(folder)).sort_by_file_name().into_iter();
    let files = entries.map(|entry| entry.unwrap().into_path());
    let files = files.filter(|file| file.extension().is_some_and(|found| found == extension));
    files.map(|file| (file.clone(), std::fs::read_to_string(file).unwrap())).collect()
}

/// Returns the path and contents of every Rust file in `src` and `crates`.
pub(crate) fn sources() -> Vec<(PathBuf, String)> {
    let mut sources = [files_below("src", "rs"), files_below("crates", "rs")].concat();
    // Build scripts, benchmarks and integration tests are not part of the program.
    sources.retain(|(file, _)| file.strip_prefix(path("")).unwrap().iter().any(|it| it == "src"));
    assert!(sources.len() > 500, "only {} source files", sources.len());
    sources
}

/// Returns false for other TOML files, such as a fuzz profile or the glossary of the lessons.
pub fn is_scenario(text: &str) -> bool {
    text.parse::<toml::Table>().unwrap().contains_key("script")
}
