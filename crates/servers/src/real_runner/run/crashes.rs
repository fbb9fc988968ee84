//! Recognises and describes exits that the scenario did not ask for.

use std::mem::replace;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;

use crate::real::lockstep::ServerExit;
use crate::real_runner::run::nodes::RealNodes;
use sim_engine::network::NodeNo;
use sim_engine::world::{Fault, ProcessStatus};
use sim_runner::runner::record::Ending;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;
use sim_scenario::source::ByteSpan;
use sim_scenario::units::human;
use sim_store::resp::Args;
use sim_store::rng::Seed;
use sim_store::time::{Span, Time};

const REPORT_START: &str = "BUG REPORT START";
/// How long a server may take to write its crash report, in virtual time.
const REPORT_TIMEOUT: Span = Span::secs(10);
/// The number of log lines to quote before a crash report, and in total.
const CONTEXT_LINES: usize = 8;
const EXCERPT_LINES: usize = 40;

/// The most drastic way in which the scenario has asked a process to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Requested {
    Nothing,
    Shutdown,
    Crash,
}

impl Requested {
    pub(super) fn by(command: &Args) -> Requested {
        let is = |index: usize, name: &str| {
            command.get(index).is_some_and(|word| word.eq_ignore_ascii_case(name.as_bytes()))
        };
        if is(0, "shutdown") && !is(1, "abort") {
            Requested::Shutdown
        } else if is(0, "debug")
            && ["assert", "oom", "panic", "segfault"].iter().any(|it| is(1, it))
        {
            Requested::Crash
        } else {
            Requested::Nothing
        }
    }

    /// Returns true if an exit is a failure of the server. A server may refuse to start, for
    /// example because of a corrupt file; the step that started it reports that.
    fn is_violated_by(self, exit: &ServerExit, phase: ProcessStatus) -> bool {
        let has_crashed = exit.status.signal().is_some() || exit.log.contains(REPORT_START);
        match self {
            Requested::Crash => false,
            _ if has_crashed => true,
            Requested::Shutdown => !exit.status.success() && phase != ProcessStatus::Starting,
            Requested::Nothing => phase != ProcessStatus::Starting,
        }
    }
}

/// An exit that the scenario did not ask for, or the crash of a forked child.
pub(super) struct Crash {
    pub(super) node: NodeNo,
    at: Time,
    end: CrashEnd,
    log: String,
}

impl Crash {
    /// Returns the failed assertion, the panic message or the signal, without times or process IDs.
    pub(super) fn site(&self) -> String {
        let report = self.log.rfind(REPORT_START).map_or("", |start| &self.log[start..]);
        let after = |marker| Some(report.split_once(marker)?.1.lines().next()?.trim());
        let assertion = report.lines().find(|line| line.ends_with(" is not true"));
        let assertion = assertion.and_then(|line| Some(line.split_once("==> ")?.1));
        let signal = after(" crashed by signal: ").and_then(|rest| rest.split(',').next());
        match (assertion.or(after("Guru Meditation: ")), signal, self.end) {
            (Some(message), ..) => message.to_owned(),
            (_, Some(signal), _) => format!("signal {signal}"),
            (.., CrashEnd::Exited(status)) => status.to_string(),
            _ => "no crash report".to_owned(),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum CrashEnd {
    /// The server is still writing its crash report.
    Pending,
    Exited(ExitStatus),
    /// The crash handler did not finish, so the run killed the server.
    Killed,
    /// Only a child crashed, such as that of BGSAVE.
    Child,
}

/// Returns the role letter of the process if a log line announces its crash.
fn crashing_role(line: &str) -> Option<&str> {
    let (prefix, text) = line.split_once(" # ")?;
    let is_crash = text.contains(" crashed by signal: ")
        || text.starts_with("Guru Meditation: ")
        || text == "=== ASSERTION FAILED ===";
    Some(prefix.split(' ').next().filter(|_| is_crash)?.split_once(':')?.1)
}

impl RealNodes {
    /// Notes a crash as soon as it is logged, because the process may never exit: a crash handler
    /// that crashes itself can deadlock.
    pub(super) fn check_log_line(&mut self, node: NodeNo, line: &str) {
        let Some(role) = crashing_role(line) else { return };
        let (at, state) = (self.now(), &mut self.states[node.index()]);
        // A server that is starting also logs as a child.
        let (end, is_new) = if role == "C" && state.phase != ProcessStatus::Starting {
            (CrashEnd::Child, !self.crashes.iter().any(|it| it.node == node && it.at == at))
        } else {
            state.phase = ProcessStatus::Crashing;
            state.kill_at.get_or_insert(at + REPORT_TIMEOUT);
            (CrashEnd::Pending, replace(&mut state.requested, Requested::Crash) != Requested::Crash)
        };
        if is_new {
            self.crashes.push(Crash { node, at, end, log: self.with(|it| it.log(node)) });
        }
    }

    pub(super) fn check_exit(&mut self, exit: ServerExit) {
        let (at, state) = (self.now(), &mut self.states[exit.node.index()]);
        state.kill_at = None;
        let end = CrashEnd::Exited(exit.status);
        match state.requested.is_violated_by(&exit, state.phase) {
            true => self.crashes.push(Crash { node: exit.node, at, end, log: exit.log }),
            false => self.complete_crash(exit.node, end, exit.log),
        }
    }

    /// Kills a server whose crash handler has not finished in time.
    pub(super) fn kill_if_overdue(&mut self, node: NodeNo) {
        let now = self.now();
        if self.states[node.index()].kill_at.take_if(|at| *at <= now).is_some() {
            self.complete_crash(node, CrashEnd::Killed, self.with(|it| it.log(node)));
            // The script may have killed it already.
            let _ = self.apply(&Fault::Kill(node));
        }
    }

    fn complete_crash(&mut self, node: NodeNo, end: CrashEnd, log: String) {
        let mut crashes = self.crashes.iter_mut();
        if let Some(crash) = crashes.rfind(|it| it.node == node && it.end == CrashEnd::Pending) {
            (crash.end, crash.log) = (end, log);
        }
    }
}

/// Describes a crash that began during the step at `span`.
pub(super) fn describe(plan: &Plan, seed: Seed, span: ByteSpan, crash: &Crash) -> Diagnostic {
    let (name, at) = (plan.name(crash.node), human(Span(crash.at.0)));
    let what = match crash.end {
        CrashEnd::Child => "had a child process crash".to_owned(),
        CrashEnd::Killed => "crashed and hung in its crash handler".to_owned(),
        _ if crash.log.contains("ASSERTION FAILED") => "failed an assertion".to_owned(),
        CrashEnd::Pending => "crashed".to_owned(),
        CrashEnd::Exited(status) => match status.signal() {
            Some(signal) => format!("crashed with signal {signal}"),
            None => format!("exited unexpectedly with code {}", status.code().unwrap_or_default()),
        },
    };
    let message = format!("node {name} {what} at +{at} (seed {})", seed.0);
    let label = if span.is_empty() { "before the first step" } else { "during this step" };
    let hint = format!("`--log {name}` shows its whole log. An excerpt:\n{}", excerpt(&crash.log));
    Diagnostic::new(message, span, label).hint(hint)
}

/// Returns the start of the crash report with the lines before it, or else the end of the log.
fn excerpt(log: &str) -> String {
    let lines: Vec<&str> = log.lines().filter(|line| !line.trim().is_empty()).collect();
    let first = match lines.iter().rposition(|line| line.contains(REPORT_START)) {
        Some(report) => report.saturating_sub(CONTEXT_LINES),
        None => lines.len().saturating_sub(EXCERPT_LINES),
    };
    let is_dump = |line: &&str| line.contains("- REGISTERS -") || line.contains("- INFO OUTPUT -");
    let lines = lines.into_iter().skip(first).take(EXCERPT_LINES);
    lines.take_while(|line| !is_dump(line)).collect::<Vec<_>>().join("\n")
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
        (Some(crash), Some(Diagnostic { span, message, .. })) => {
            (Ending::Unexpected, Some(crash.see(span, format!("the script ended here: {message}"))))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_store::resp::args;

    #[test]
    fn a_crash_is_recognised_in_the_log() {
        let line = |role, text| format!("12:{role} 27 May 2021 05:17:36.206 # {text}");
        let segfault = line('C', "Redis 7.0.15 crashed by signal: 11, si_code: 2");
        assert_eq!(crashing_role(&segfault), Some("C"));
        assert_eq!(crashing_role(&line('M', "=== ASSERTION FAILED ===")), Some("M"));
        assert_eq!(crashing_role(&line('C', "Configuration loaded")), None);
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
            let requested = Requested::by(&args(command.split(' ')));
            assert_eq!(requested.is_violated_by(&exit, phase), is_failure, "{command}: {status}");
        }
    }
}
