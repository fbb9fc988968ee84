//! What several tests need: running scenarios in this process, and masking what differs from run to
//! run.

use std::path::{Path, PathBuf};

use redis_cluster_sim::report::transcript::Transcript;
use redis_cluster_sim::report::width::Width;
use redis_cluster_sim::runner::record::{Ending, Summary};
use redis_cluster_sim::scenario::plan::Plan;
use redis_cluster_sim::{runner, scenario};

/// A file of the project.
pub(crate) fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

/// What stands above the script of many scenarios: three masters with a replica each. `node_timeout` is in
/// milliseconds, `config` are more directives. Other keys of `[cluster]` can follow.
pub(crate) fn three_masters(node_timeout: u64, config: &str) -> String {
    format!(
        "[config]\ncluster-node-timeout = {node_timeout}\n{config}\n\
         [cluster]\nmasters = 3\nreplicas-per-master = 1\nformed = true\n"
    )
}

/// Reads a scenario of the project.
#[track_caller]
pub(crate) fn load(name: &str, overrides: &[&str]) -> Plan {
    let overrides: Vec<String> = overrides.iter().map(|pair| (*pair).to_owned()).collect();
    let bytes = std::fs::read(path(name)).unwrap();
    scenario::load(name, &bytes, &overrides).unwrap_or_else(|error| panic!("{}", error.render()))
}

/// Runs a plan, however that ends.
pub(crate) fn try_run(plan: &Plan) -> (String, Summary) {
    try_run_with(plan, |transcript| transcript)
}

/// Runs a plan, however that ends, with remarks that fit into this width, as `sim run` prints them.
pub(crate) fn run_within(width: Width, plan: &Plan) -> (String, Summary) {
    try_run_with(plan, |transcript| transcript.within(width))
}

fn try_run_with(
    plan: &Plan,
    layout: impl for<'t> Fn(Transcript<&'t mut Vec<u8>>) -> Transcript<&'t mut Vec<u8>>,
) -> (String, Summary) {
    let mut text = Vec::new();
    let mut sink = layout(Transcript::new(&mut text));
    let finished = runner::run(plan, &runner::Options::default(), &mut sink);
    sink.finish().unwrap();
    let text = String::from_utf8(text).unwrap();
    (anstream::adapter::strip_str(&text).to_string(), finished.summary)
}

/// Runs a plan that goes well.
#[track_caller]
pub(crate) fn run(plan: &Plan) -> (String, Summary) {
    let (text, summary) = try_run(plan);
    if let Some(failure) = &summary.failure {
        panic!("{}\n{}", text, scenario::diagnostic::render(&plan.source, failure));
    }
    assert_eq!(summary.ending, Ending::Done);
    (text, summary)
}

/// A transcript whose log lines look as in the logs, without the names of their nodes.
pub(crate) fn without_names(text: &str) -> String {
    let bare = |line: &str| match line.split_once(" | ") {
        Some((_, rest)) if log_line(rest).is_some() => format!("{rest}\n"),
        _ => format!("{line}\n"),
    };
    text.lines().map(bare).collect()
}

/// A log line's parts: process id, role, date, and the rest. `None` if it is no log line.
pub(crate) fn log_line(line: &str) -> Option<(&str, &str, &str, &str)> {
    let (pid, rest) = line.split_once(':')?;
    let (role, rest) = rest.split_once(' ')?;
    let is_pid = !pid.is_empty() && pid.bytes().all(|byte| byte.is_ascii_digit());
    if !is_pid || !matches!(role, "C" | "M" | "S" | "X") {
        return None;
    }
    // `27 May 2021 04:44:38.997`
    let (date, rest) = rest.split_at_checked(24)?;
    date.ends_with(|c: char| c.is_ascii_digit()).then_some((pid, role, date, rest.trim_start()))
}

/// Returns every file with this extension below `folder`, which is relative to the repository, with its text.
pub(crate) fn files_below(folder: &str, extension: &str) -> Vec<(PathBuf, String)> {
    let entries = walkdir::WalkDir::new(path(folder)).sort_by_file_name().into_iter();
    let files = entries.map(|entry| entry.unwrap().into_path());
    let files = files.filter(|file| file.extension().is_some_and(|found| found == extension));
    files.map(|file| (file.clone(), std::fs::read_to_string(file).unwrap())).collect()
}

/// Returns every Rust file of the libraries and the program, with its text.
pub(crate) fn sources() -> Vec<(PathBuf, String)> {
    let sources = [files_below("src", "rs"), files_below("crates", "rs")].concat();
    assert!(sources.len() > 500, "only {} source files", sources.len());
    sources
}
