//! Converts the exit of a process into events, with the log lines that describe a failure.

use std::process::ExitStatus;

use crate::real_runner::events::BUG_REPORT_START;
use sim_engine::network::NodeNo;
use sim_node::effect::Exit;
use sim_runner::story::{AbortStatus, Act, Observation};

const SIGSEGV: i32 = 11;
/// The maximum number of lines taken from a bug report.
const REPORT_LINES_MAX: usize = 12;
/// The number of lines shown if the log has no bug report.
const TAIL_LINES: usize = 3;

/// Returns the events for the exit of a process that wrote `log`.
pub(super) fn acts(node: NodeNo, status: ExitStatus, log: &[String]) -> Vec<Act> {
    let (status, exit) = match status.code() {
        Some(0) => return vec![Act::Ended(node, Some(Exit::Shutdown))],
        Some(code) => (AbortStatus::Code(code), Exit::Fatal),
        None => (AbortStatus::Signal(signal(status)), Exit::Crash),
    };
    let segfault = (status == AbortStatus::Signal(SIGSEGV)).then_some(Act::Crashed(node));
    let aborted = Act::Observed(node, Observation::Aborted { status, log: excerpt(log) });
    segfault.into_iter().chain([Act::Ended(node, Some(exit)), aborted]).collect()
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
    let report = lines.iter().rposition(|line| line.contains(BUG_REPORT_START));
    let head = report.map_or(&[][..], |start| &lines[start + 1..]);
    let is_heading = |line: &&str| line.starts_with("------ ") || line.contains(" BUG REPORT END");
    let head = &head[..head.iter().position(is_heading).unwrap_or(head.len())];
    let (lines, count) = match head {
        [] => (lines.as_slice(), TAIL_LINES),
        _ => (head, REPORT_LINES_MAX),
    };
    lines[lines.len().saturating_sub(count)..].iter().map(|&line| line.to_owned()).collect()
}
