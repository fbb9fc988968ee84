//! Recognises and describes exits that the scenario did not ask for.

use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;

use crate::real::lockstep::Exit;
use sim_engine::network::NodeNo;
use sim_engine::world::ProcessStatus;
use sim_runner::runner::interpreter::ScriptState;
use sim_runner::runner::record::Ending;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;
use sim_scenario::units::human;
use sim_store::resp::Args;
use sim_store::time::{Span, Time};

const REPORT_START: &str = "BUG REPORT START";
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
    pub(super) fn is_violated_by(self, exit: &Exit, phase: ProcessStatus) -> bool {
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
    pub(super) at: Time,
    /// The server's exit status, or `None` if a child crashed.
    pub(super) status: Option<ExitStatus>,
    pub(super) log: String,
}

/// Returns true for the line with which a child, such as that of BGSAVE, reports its own crash.
pub(super) fn is_child_crash(line: &str) -> bool {
    let Some((prefix, text)) = line.split_once(" # ") else { return false };
    prefix.split(' ').next().is_some_and(|process| process.ends_with(":C"))
        && (text.contains(" crashed by signal: ")
            || text.starts_with("Guru Meditation: ")
            || text == "=== ASSERTION FAILED ===")
}

/// Describes a crash that occurred during the current step.
pub(super) fn describe(plan: &Plan, script: &ScriptState, crash: &Crash) -> Diagnostic {
    let (name, at, seed) = (plan.name(crash.node), human(Span(crash.at.0)), script.seed.0);
    let what = match crash.status.map(|status| (status.signal(), status.code())) {
        None => "had a child process crash".to_owned(),
        _ if crash.log.contains("ASSERTION FAILED") => "failed an assertion".to_owned(),
        Some((Some(signal), _)) => format!("crashed with signal {signal}"),
        Some((None, code)) => format!("exited unexpectedly with code {}", code.unwrap_or_default()),
    };
    let message = format!("node {name} {what} at +{at} (seed {seed})");
    let label = if script.span.is_empty() { "before the first step" } else { "during this step" };
    let hint = format!("`--log {name}` shows its whole log. An excerpt:\n{}", excerpt(&crash.log));
    Diagnostic::new(message, script.span.clone(), label).hint(hint)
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
    fn a_crash_of_a_child_is_recognised() {
        let line = |role, text| format!("12:{role} 27 May 2021 05:17:36.206 # {text}");
        assert!(is_child_crash(&line('C', "Redis 7.0.15 crashed by signal: 11, si_code: 2")));
        assert!(is_child_crash(&line('C', "=== ASSERTION FAILED ===")));
        assert!(!is_child_crash(&line('M', "=== ASSERTION FAILED ===")));
        assert!(!is_child_crash(&line('C', "Configuration loaded")));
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
            let exit = Exit { node: NodeNo(0), at: Time::ZERO, status, log: String::new() };
            let requested = Requested::by(&args(command.split(' ')));
            assert_eq!(requested.is_violated_by(&exit, phase), is_failure, "{command}: {status}");
        }
    }
}
