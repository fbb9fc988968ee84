//! Exit codes, and the errors that abort a command.

use std::io;
use std::path::Path;
use std::process::ExitCode;

use anstyle::{AnsiColor, Style};

use sim_core::Time;
use sim_engine::{Invariant, InvariantKind};
use sim_runner::Ending;
use sim_scenario::diagnostic::{Diagnostic, Rejected, render};
use sim_scenario::escape::sanitised;
use sim_scenario::plan::Plan;
use sim_scenario::units;

/// The exit code of a command. A panic exits with 101.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ExitStatus {
    Success = 0,
    /// An assertion, a snapshot or a safety invariant failed.
    Failure = 1,
    /// The arguments or the scenario are invalid.
    Invalid = 2,
    /// A wait timed out, or the run reached its time limit.
    Timeout = 3,
}

/// An error that aborts a command.
#[derive(Debug)]
pub(super) enum CliError {
    /// A file could not be read.
    Read { name: String, error: io::Error, hint: String },
    /// A file could not be written.
    Create { name: String, error: io::Error },
    /// A directory does not contain a resumable campaign.
    Campaign { name: String, reason: String },
    /// A scenario failed validation.
    InvalidScenario(Box<Rejected>),
    /// The command did only part of its work.
    Partial { message: String, hint: String, exit_code: u8 },
    /// A child process exited with this code, which `sim` passes on.
    ChildExited(u8),
    /// An argument is invalid.
    Usage { message: String, hint: String },
    /// Standard output could not be written.
    Write(io::Error),
}

pub(super) type CliResult<T = ExitStatus> = Result<T, CliError>;

impl From<ExitStatus> for ExitCode {
    fn from(outcome: ExitStatus) -> ExitCode {
        ExitCode::from(outcome as u8)
    }
}

impl From<io::Error> for CliError {
    fn from(error: io::Error) -> CliError {
        CliError::Write(error)
    }
}

impl CliError {
    /// Returns a [`CliError::Usage`] with a fixed hint.
    pub(super) fn usage(message: impl Into<String>, hint: &str) -> CliError {
        CliError::Usage { message: message.into(), hint: hint.to_owned() }
    }

    /// Prints the error.
    pub(super) fn report(&self, err: &mut dyn io::Write) {
        // If stderr is closed, the exit code still reports the failure.
        let _ = self.print(err);
    }

    /// Prints the error that ends the program, and returns the exit code.
    pub(super) fn report_fatal(&self, err: &mut dyn io::Write) -> ExitCode {
        self.report(err);
        match self {
            CliError::ChildExited(code) | CliError::Partial { exit_code: code, .. } => {
                ExitCode::from(*code)
            }
            _ => ExitStatus::Invalid.into(),
        }
    }

    fn print(&self, err: &mut dyn io::Write) -> io::Result<()> {
        match self {
            CliError::Read { name, error, hint } => {
                print_error(err, &format!("cannot read {name}: {}", os_message(error)), hint)
            }
            CliError::Create { name, error } => {
                print_error(err, &format!("cannot write {name}: {}", os_message(error)), "")
            }
            CliError::Campaign { name, reason } => {
                print_error(err, &format!("{name} is not a campaign that can be resumed"), reason)
            }
            CliError::InvalidScenario(rejected) => write!(err, "{}", rejected.render()),
            CliError::Usage { message, hint } | CliError::Partial { message, hint, .. } => {
                print_error(err, message, hint)
            }
            CliError::ChildExited(_) => Ok(()),
            CliError::Write(error) => {
                print_error(err, &format!("cannot write the output: {}", os_message(error)), "")
            }
        }
    }
}

/// Returns a function for `map_err` that reports a failure to write `path`.
pub(super) fn write_error(path: &Path) -> impl FnOnce(io::Error) -> CliError {
    move |error| CliError::Create { name: path.display().to_string(), error }
}

/// Prints an `error:` line, followed by a `hint:` line unless the hint is empty.
pub(super) fn print_error(err: &mut dyn io::Write, message: &str, hint: &str) -> io::Result<()> {
    const ERROR: Style = AnsiColor::BrightRed.on_default().bold();
    const HINT: Style = AnsiColor::BrightCyan.on_default().bold();
    writeln!(err, "{ERROR}error{ERROR:#}: {}", sanitised(message))?;
    if !hint.is_empty() {
        writeln!(err, "{HINT}hint{HINT:#}: {}", sanitised(hint))?;
    }
    Ok(())
}

/// Prints the diagnostic of a failed run. Write errors are ignored, since the exit code also
/// reports the failure.
pub(super) fn print_failure(err: &mut dyn io::Write, plan: &Plan, failure: &Diagnostic) {
    let _ = writeln!(err, "{}", render(&plan.source, &with_display_name(plan, failure)));
}

/// Replaces an invariant's alias in the headline of `failure`, unless the failed step uses it too.
/// The headline of `expect invariants hold` has the alias, because snapshots and JSON store it.
fn with_display_name(plan: &Plan, failure: &Diagnostic) -> Diagnostic {
    let step = plan.source.text(&failure.span);
    let mut shown = failure.clone();
    for invariant in Invariant::ALL {
        let prefix = format!("invariant `{}` ", invariant.name());
        if let Some(problem) = failure.message.strip_prefix(&prefix)
            && !step.contains(invariant.name())
        {
            shown.message = format!("invariant `{invariant}` {problem}");
        }
    }
    shown
}

/// Returns the message of an I/O error without the "(os error N)" suffix.
pub(super) fn os_message(error: &io::Error) -> String {
    let text = error.to_string();
    text.split(" (os error").next().unwrap_or(&text).to_owned()
}

impl From<InvariantKind> for ExitStatus {
    fn from(kind: InvariantKind) -> ExitStatus {
        match kind {
            InvariantKind::Safety => ExitStatus::Failure,
            InvariantKind::Liveness => ExitStatus::Timeout,
        }
    }
}

impl From<Ending> for ExitStatus {
    fn from(outcome: Ending) -> ExitStatus {
        match outcome {
            Ending::Done | Ending::Stopped | Ending::Unheard => ExitStatus::Success,
            Ending::Unexpected => ExitStatus::Failure,
            Ending::Impossible => ExitStatus::Invalid,
            Ending::InVain | Ending::Limit => ExitStatus::Timeout,
        }
    }
}

/// Parses the value of a time option such as `--at`.
pub(super) fn parse_time(
    option: &str,
    text: Option<&String>,
    plan: &Plan,
) -> CliResult<Option<Time>> {
    let Some(text) = text else { return Ok(None) };
    units::instant(text, plan.header.start).map(Some).map_err(|error| {
        let message = format!("`{option} {text}`: {}", error.problem);
        CliError::Usage { message, hint: error.hint.unwrap_or_default() }
    })
}
