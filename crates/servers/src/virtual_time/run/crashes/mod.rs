//! Recognises and describes exits that the scenario did not ask for.

mod sanitizer;

use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;

use crate::process::lockstep::ServerExit;
use crate::virtual_time::run::nodes::RealNodes;
use crate::virtual_time::run::written_keys::has_word_at;
use sanitizer::{SanitizerReport, reporting_tool};
use sim_core::{Args, Seed, Span, Time};
use sim_engine::{Fault, NodeNo, ProcessStatus};
use sim_runner::Ending;
use sim_runner::log_line::{LogLevel, LogRole, parse as parse_line};
use sim_scenario::ByteSpan;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::durations::human_readable;
use sim_scenario::plan::Plan;

const REPORT_START: &str = "BUG REPORT START";
/// How long a server may take to write its crash report, in virtual time.
const REPORT_TIMEOUT: Span = Span::secs(10);
/// The number of log lines to quote before a crash report, and in total.
const CONTEXT_LINES: usize = 8;
const EXCERPT_LINES: usize = 40;

/// The most drastic way in which the scenario has asked a process to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RequestedExit {
    None,
    Shutdown,
    Crash,
}

impl RequestedExit {
    pub(super) fn from_command(command: &Args) -> RequestedExit {
        const FATAL_SUBCOMMANDS: [&str; 4] = ["assert", "oom", "panic", "segfault"];

        if has_word_at(command, 0, "shutdown") && !has_word_at(command, 1, "abort") {
            RequestedExit::Shutdown
        } else if has_word_at(command, 0, "debug")
            && FATAL_SUBCOMMANDS.iter().any(|name| has_word_at(command, 1, name))
        {
            RequestedExit::Crash
        } else {
            RequestedExit::None
        }
    }

    /// Returns true if an exit is a failure of the server. A server may refuse to start, for
    /// example because of a corrupt file; the step that started it reports that.
    fn is_violated_by(self, exit: &ServerExit, phase: ProcessStatus) -> bool {
        let has_crashed = exit.status.signal().is_some() || exit.log.contains(REPORT_START);
        match self {
            RequestedExit::Crash => false,
            _ if has_crashed => true,
            RequestedExit::Shutdown => !exit.status.success() && phase != ProcessStatus::Starting,
            RequestedExit::None => phase != ProcessStatus::Starting,
        }
    }
}

/// An exit that the scenario did not ask for, the crash of a forked child, or a sanitizer's report.
pub(super) struct Crash {
    pub(super) node: NodeNo,
    at: Time,
    end: CrashStatus,
    log: String,
}

impl Crash {
    /// Returns the failed assertion, the panic message or the signal, without times or process IDs.
    pub(super) fn site(&self) -> String {
        if let CrashStatus::SanitizerError(report) = &self.end {
            return report.site();
        }
        let report = self.log.rfind(REPORT_START).map_or("", |start| &self.log[start..]);
        let report = messages_of(report);

        if let Some(line) = report.lines().find(|line| line.ends_with(" is not true"))
            && let Some((_, assertion)) = line.split_once("==> ")
        {
            return assertion.to_owned();
        }
        if let Some(panic_message) = rest_of_line(&report, "Guru Meditation: ") {
            return panic_message.to_owned();
        }
        if let Some(details) = rest_of_line(&report, " crashed by signal: ") {
            let signal = details.split(',').next().unwrap_or_default();
            return format!("signal {signal}");
        }

        match self.end {
            CrashStatus::Exited(status) => status.to_string(),
            _ => "no crash report".to_owned(),
        }
    }
}

#[derive(PartialEq, Eq)]
enum CrashStatus {
    /// The server is still writing its crash report.
    Pending,
    Exited(ExitStatus),
    /// The crash handler did not finish, so the run killed the server.
    Killed,
    /// Only a child crashed, such as that of BGSAVE.
    ChildCrashed,
    /// A sanitizer has reported an error, after which the process may have continued.
    SanitizerError(SanitizerReport),
}

/// Returns the role of the process if a log line announces its crash.
fn crashing_role(line: &str) -> Option<LogRole> {
    let record = parse_line(line)?;
    if record.level != LogLevel::Warning {
        return None;
    }

    let text: &str = &record.message;
    let is_crash = text.contains(" crashed by signal: ")
        || text.starts_with("Guru Meditation: ")
        || text == "=== ASSERTION FAILED ===";
    is_crash.then_some(record.role)
}

/// Removes the headers and the quoting of any `log-format` from the lines of a log.
fn messages_of(log: &str) -> String {
    let mut messages = String::new();
    for line in log.lines() {
        match parse_line(line) {
            Some(record) => messages.push_str(&record.message),
            None => messages.push_str(line),
        }
        messages.push('\n');
    }
    messages
}

/// Returns the text between the first `marker` and the end of its line.
fn rest_of_line<'t>(text: &'t str, marker: &str) -> Option<&'t str> {
    let (_, after_marker) = text.split_once(marker)?;
    after_marker.lines().next().map(str::trim)
}

impl RealNodes {
    /// Notes a crash as soon as it is logged, because the process may never exit: a crash handler
    /// that crashes itself can deadlock.
    pub(super) fn check_log_line(&mut self, node: NodeNo, line: &str) {
        if let Some(tool) = reporting_tool(line) {
            self.add_sanitizer_report(node, tool, line);
            return;
        }

        let Some(role) = crashing_role(line) else { return };
        let now = self.now();
        let state = &mut self.states[node.index()];

        // The log marks a forked child with `C`, but also a server that is still starting.
        let is_forked_child = role == LogRole::Child && state.phase != ProcessStatus::Starting;
        if is_forked_child {
            let is_known = self.crashes.iter().any(|crash| crash.node == node && crash.at == now);
            if !is_known {
                self.add_logged_crash(node, CrashStatus::ChildCrashed);
            }
            return;
        }

        state.phase = ProcessStatus::Crashing;
        state.kill_at.get_or_insert(now + REPORT_TIMEOUT);
        if state.requested_exit != RequestedExit::Crash {
            // This keeps later lines and the exit from counting as further crashes.
            state.requested_exit = RequestedExit::Crash;
            self.add_logged_crash(node, CrashStatus::Pending);
        }
    }

    fn add_sanitizer_report(&mut self, node: NodeNo, tool: &str, first_line: &str) {
        // DEBUG SEGFAULT and the crash handler access invalid memory on purpose.
        if self.states[node.index()].requested_exit == RequestedExit::Crash {
            return;
        }

        // A sanitizer writes its whole report within one turn.
        let log = self.with_cluster(|cluster| cluster.log(node));
        let status = CrashStatus::SanitizerError(SanitizerReport::extract(&log, tool, first_line));
        self.crashes.push(Crash { node, at: self.now(), end: status, log });
    }

    fn add_logged_crash(&mut self, node: NodeNo, status: CrashStatus) {
        let log = self.with_cluster(|cluster| cluster.log(node));
        self.crashes.push(Crash { node, at: self.now(), end: status, log });
    }

    pub(super) fn check_exit(&mut self, exit: ServerExit) {
        let state = &mut self.states[exit.node.index()];
        state.kill_at = None;

        let status = CrashStatus::Exited(exit.status);
        if state.requested_exit.is_violated_by(&exit, state.phase) {
            self.crashes.push(Crash {
                node: exit.node,
                at: self.now(),
                end: status,
                log: exit.log,
            });
        } else {
            self.complete_crash(exit.node, status, exit.log);
        }
    }

    /// Kills a server whose crash handler has not finished in time.
    pub(super) fn kill_if_overdue(&mut self, node: NodeNo) {
        let Some(deadline) = self.states[node.index()].kill_at else { return };
        if self.now() < deadline {
            return;
        }

        self.states[node.index()].kill_at = None;
        let log = self.with_cluster(|cluster| cluster.log(node));
        self.complete_crash(node, CrashStatus::Killed, log);
        // The script may have killed it already.
        let _ = self.apply(&Fault::Kill(node));
    }

    fn complete_crash(&mut self, node: NodeNo, status: CrashStatus, log: String) {
        let pending = self
            .crashes
            .iter_mut()
            .rfind(|crash| crash.node == node && crash.end == CrashStatus::Pending);
        if let Some(crash) = pending {
            crash.end = status;
            crash.log = log;
        }
    }
}

/// Describes a crash that began during the step at `span`.
pub(super) fn describe(plan: &Plan, seed: Seed, span: ByteSpan, crash: &Crash) -> Diagnostic {
    let failure = match &crash.end {
        CrashStatus::SanitizerError(report) => format!("reported `{}`", report.site()),
        CrashStatus::ChildCrashed => "had a child process crash".to_owned(),
        CrashStatus::Killed => "crashed and hung in its crash handler".to_owned(),
        _ if crash.log.contains("ASSERTION FAILED") => "failed an assertion".to_owned(),
        CrashStatus::Pending => "crashed".to_owned(),
        CrashStatus::Exited(status) => match status.signal() {
            Some(signal) => format!("crashed with signal {signal}"),
            None => format!("exited unexpectedly with code {}", status.code().unwrap_or_default()),
        },
    };

    let name = plan.name(crash.node);
    let time = human_readable(Span(crash.at.0));
    let message = format!("node {name} {failure} at +{time} (seed {})", seed.0);
    let label = if span.is_empty() { "before the first step" } else { "during this step" };
    let excerpt = match &crash.end {
        CrashStatus::SanitizerError(report) => report.text(),
        _ => excerpt(&crash.log),
    };
    let hint = format!("`--log {name}` shows its whole log. An excerpt:\n{excerpt}");
    Diagnostic::new(message, span, label).hint(hint)
}

/// Returns the start of the crash report with the lines before it, or else the end of the log.
fn excerpt(log: &str) -> String {
    let lines: Vec<&str> = log.lines().filter(|line| !line.trim().is_empty()).collect();
    let first = match lines.iter().rposition(|line| line.contains(REPORT_START)) {
        Some(report) => report.saturating_sub(CONTEXT_LINES),
        None => lines.len().saturating_sub(EXCERPT_LINES),
    };

    let quoted: Vec<&str> = lines
        .into_iter()
        .skip(first)
        .take(EXCERPT_LINES)
        .take_while(|line| !line.contains("- REGISTERS -") && !line.contains("- INFO OUTPUT -"))
        .collect();
    quoted.join("\n")
}

/// Returns how a run ended. A crash takes precedence, because it explains any later failure.
pub(super) fn outcome(
    crash: Option<Diagnostic>,
    ending: Ending,
    failure: Option<Diagnostic>,
) -> (Ending, Option<Diagnostic>) {
    match (crash, failure) {
        (None, failure) => (ending, failure),
        (Some(crash), None) => (Ending::Unexpected, Some(crash)),
        (Some(crash), Some(Diagnostic { span, message, .. })) => (
            Ending::Unexpected,
            Some(crash.with_secondary(span, format!("the script ended here: {message}"))),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::args;

    #[test]
    fn a_crash_is_recognised_in_the_log() {
        let line = |role, text| format!("12:{role} 27 May 2021 05:17:36.206 # {text}");
        let segfault = line('C', "Redis 7.0.15 crashed by signal: 11, si_code: 2");
        assert_eq!(crashing_role(&segfault), Some(LogRole::Child));
        assert_eq!(crashing_role(&line('M', "=== ASSERTION FAILED ===")), Some(LogRole::Master));
        assert_eq!(crashing_role(&line('C', "Configuration loaded")), None);
    }

    #[test]
    fn structured_logs_are_understood() {
        for template in [
            r#"pid=12 role=RDB/AOF timestamp="27 May 2021 05:17:36.206" level=warning message="TEXT""#,
            r#"{"pid":12,"role":"RDB/AOF","timestamp":"27 May 2021 05:17:36.206","level":"warning","message":"TEXT"}"#,
        ] {
            let line = |text: &str| template.replace("TEXT", text);
            assert_eq!(crashing_role(&line("=== ASSERTION FAILED ===")), Some(LogRole::Child));
            assert_eq!(reporting_tool(&line("script: runtime error: x")), None);

            let log = format!("{REPORT_START}\n{}", line("==> db.c:5 'x' is not true"));
            let crash =
                Crash { node: NodeNo(0), at: Time::ZERO, end: CrashStatus::ChildCrashed, log };
            assert_eq!(crash.site(), "db.c:5 'x' is not true");
        }
    }

    #[test]
    fn an_operator_in_a_sanitizer_report_is_not_a_log_level() {
        let line = "a.c:3:5: runtime error: signed integer overflow: 2147483647 * 2 is too large";
        assert_eq!(reporting_tool(line), Some("UndefinedBehaviorSanitizer"));
    }

    #[test]
    fn the_site_is_the_most_specific_part_of_the_report() {
        for (report, site) in [
            ("# ==> db.c:5 'x' is not true\n# crashed by signal: 6", "db.c:5 'x' is not true"),
            ("# Guru Meditation: bad type\n# crashed by signal: 6", "bad type"),
            ("# Redis crashed by signal: 11, si_code: 2", "signal 11"),
            ("", "no crash report"),
        ] {
            let log = format!("{REPORT_START}\n{report}");
            let crash = Crash { node: NodeNo(0), at: Time::ZERO, end: CrashStatus::Pending, log };
            assert_eq!(crash.site(), site);
        }
    }

    #[test]
    fn only_requested_exits_are_accepted() {
        use ProcessStatus::{Running, Starting};
        let (clean, error, segfault) = (0, 1 << 8, 11);
        for (command, status, phase, is_failure) in [
            ("DEBUG SEGFAULT", segfault, Running, false),
            ("shutdown nosave", clean, Running, false),
            ("shutdown", segfault, Running, true),
            ("shutdown", error, Running, true),
            ("debug sleep 0", segfault, Running, true),
            ("ping", error, Running, true),
            ("ping", error, Starting, false),
            ("ping", segfault, Starting, true),
        ] {
            let status = ExitStatus::from_raw(status);
            let exit = ServerExit { node: NodeNo(0), at: Time::ZERO, status, log: String::new() };
            let requested = RequestedExit::from_command(&args(command.split(' ')));
            assert_eq!(requested.is_violated_by(&exit, phase), is_failure, "{command}: {status}");
        }
    }
}
