//! Converts the exit of a process into events, with the log lines that describe a failure.

use std::process::ExitStatus;

use crate::virtual_time::events::BUG_REPORT_START;
use sim_analysis::trace::{AbortStatus, EventKind, Observation};
use sim_engine::NodeNo;
use sim_node::Exit;

const SIGSEGV: i32 = 11;
/// The maximum number of lines taken from a bug report.
const REPORT_LINES_MAX: usize = 12;
/// The number of lines shown if the log has no bug report.
const TAIL_LINES: usize = 3;

/// Returns the events for the exit of a process that wrote `log`.
pub(super) fn exit_events(node: NodeNo, status: ExitStatus, log: &[String]) -> Vec<EventKind> {
    let (status, exit) = match status.code() {
        Some(0) => return vec![EventKind::Exited(node, Some(Exit::Shutdown))],
        Some(code) => (AbortStatus::Code(code), Exit::Fatal),
        None => (AbortStatus::Signal(signal(status)), Exit::Crash),
    };

    let mut kinds = Vec::new();
    if status == AbortStatus::Signal(SIGSEGV) {
        kinds.push(EventKind::Crashed(node));
    }
    kinds.push(EventKind::Exited(node, Some(exit)));
    kinds.push(EventKind::Observed(node, Observation::Aborted { status, log: excerpt(log) }));
    kinds
}

#[cfg(unix)]
fn signal(status: ExitStatus) -> i32 {
    std::os::unix::process::ExitStatusExt::signal(&status).unwrap_or_default()
}

/// Only Unix has statuses without an exit code.
#[cfg(not(unix))]
fn signal(_: ExitStatus) -> i32 {
    0
}

/// Returns the head of the bug report, which names the signal or the failed assertion, or else the
/// end of the log. The report's sections, such as the stack trace, are hundreds of lines long.
fn excerpt(log: &[String]) -> Vec<String> {
    let lines: Vec<&str> =
        log.iter().map(String::as_str).filter(|line| !line.trim().is_empty()).collect();
    match report_head(&lines) {
        [] => last_lines(&lines, TAIL_LINES),
        head => last_lines(head, REPORT_LINES_MAX),
    }
}

/// Returns the lines of the last bug report that precede its first section.
fn report_head<'l>(lines: &'l [&'l str]) -> &'l [&'l str] {
    let Some(start) = lines.iter().rposition(|line| line.contains(BUG_REPORT_START)) else {
        return &[];
    };
    let report = &lines[start + 1..];
    let end = report
        .iter()
        .position(|line| line.starts_with("------ ") || line.contains(" BUG REPORT END"))
        .unwrap_or(report.len());
    &report[..end]
}

fn last_lines(lines: &[&str], count: usize) -> Vec<String> {
    lines[lines.len().saturating_sub(count)..].iter().map(|&line| line.to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_excerpt_is_the_head_of_the_bug_report() {
        let log = ["ready", "=== REDIS BUG REPORT START", "", "signal 11", "------ STACK", "main"];
        assert_eq!(excerpt(&log.map(str::to_owned)), ["signal 11"]);
    }

    #[test]
    fn without_a_bug_report_an_excerpt_is_the_end_of_the_log() {
        assert_eq!(excerpt(&["a", "b", "c", " ", "d"].map(str::to_owned)), ["b", "c", "d"]);
    }
}
