//! How a command ends, and what is said when it cannot go on.

use std::io;
use std::process::ExitCode;

use anstyle::{AnsiColor, Style};

use sim_engine::invariants;
use sim_runner::runner::record::Ending;
use sim_scenario::diagnostic::{Diagnostic, Rejected, render};
use sim_scenario::plan::Plan;
use sim_scenario::units;
use sim_scenario::visible::cited;
use sim_store::time::Time;

/// How a command ended, and with which exit code. (A panic, our own bug, ends with 101.)
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ExitStatus {
    /// All is well.
    Fine = 0,
    /// An expectation failed.
    Unexpected = 1,
    /// The arguments or the scenario are wrong.
    Invalid = 2,
    /// What was waited for did not come, or the limit was reached.
    Unfinished = 3,
}

/// Why a command could not go on.
#[derive(Debug)]
pub(super) enum CliError {
    /// The file of this name cannot be read; what would do.
    Read(String, io::Error, String),
    /// The file of this name cannot be written.
    Create(String, io::Error),
    /// The folder of this name is of no campaign that can go on: why not.
    Folder(String, String),
    /// A scenario is wrong.
    Rejected(Box<Rejected>),
    /// Not all that was asked for is done: what is missing, what to do, and the exit code that says so.
    Partial(String, String, u8),
    /// A program that was started has ended with this exit code, and so does this one.
    Ended(u8),
    /// An option's value means nothing: what is wrong, and what would do.
    Usage(String, String),
    /// The output cannot be written.
    Write(io::Error),
}

/// The result of a command, or of a part of one.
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
        CliError::Usage(message.into(), hint.to_owned())
    }

    /// Says it, and how the program ends.
    pub(super) fn report(&self, err: &mut dyn io::Write) -> ExitCode {
        // Where stderr is gone, too, only the exit code is left to tell.
        let _ = match self {
            CliError::Read(name, error, hint) => {
                say(err, &format!("cannot read {name}: {}", plain(error)), hint)
            }
            CliError::Create(name, error) => {
                say(err, &format!("cannot write {name}: {}", plain(error)), "")
            }
            CliError::Folder(name, why) => {
                say(err, &format!("{name} is of no campaign that can go on"), why)
            }
            CliError::Rejected(rejected) => write!(err, "{}", rejected.render()),
            CliError::Usage(message, hint) => say(err, message, hint),
            CliError::Ended(code) => return ExitCode::from(*code),
            CliError::Partial(message, hint, code) => {
                // The exit code tells it, too.
                let _ = say(err, message, hint);
                return ExitCode::from(*code);
            }
            // The reader of our output has had enough of it.
            CliError::Write(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                return ExitCode::SUCCESS;
            }
            CliError::Write(error) => {
                say(err, &format!("cannot write the output: {}", plain(error)), "")
            }
        };
        ExitStatus::Invalid.into()
    }
}

/// An `error:` line, and a `hint:` line if there is a hint.
pub(super) fn say(err: &mut dyn io::Write, message: &str, hint: &str) -> io::Result<()> {
    const ERROR: Style = AnsiColor::BrightRed.on_default().bold();
    const HINT: Style = AnsiColor::BrightCyan.on_default().bold();
    writeln!(err, "{ERROR}error{ERROR:#}: {}", cited(message))?;
    if !hint.is_empty() {
        writeln!(err, "{HINT}hint{HINT:#}: {}", cited(hint))?;
    }
    Ok(())
}

/// Shows what went wrong in a run. The exit code tells it, too, if this cannot be written.
pub(super) fn show(err: &mut dyn io::Write, plan: &Plan, failure: &Diagnostic) {
    let _ = writeln!(err, "{}", render(&plan.source, failure));
}

/// The operating system's words without its number.
pub(super) fn plain(error: &io::Error) -> String {
    let text = error.to_string();
    text.split(" (os error").next().unwrap_or(&text).to_owned()
}

impl From<invariants::InvariantKind> for ExitStatus {
    fn from(broken: invariants::InvariantKind) -> ExitStatus {
        match broken {
            invariants::InvariantKind::Safety => ExitStatus::Unexpected,
            invariants::InvariantKind::Liveness => ExitStatus::Unfinished,
        }
    }
}

impl From<Ending> for ExitStatus {
    fn from(ending: Ending) -> ExitStatus {
        match ending {
            Ending::Done | Ending::Stopped | Ending::Unheard => ExitStatus::Fine,
            Ending::Unexpected => ExitStatus::Unexpected,
            Ending::Impossible => ExitStatus::Invalid,
            Ending::InVain | Ending::Limit => ExitStatus::Unfinished,
        }
    }
}

/// A point in time that an option gives.
pub(super) fn time(option: &str, text: Option<&String>, plan: &Plan) -> CliResult<Option<Time>> {
    let Some(text) = text else { return Ok(None) };
    units::instant(text, plan.header.start).map(Some).map_err(|error| {
        let message = format!("`{option} {text}`: {}", error.problem);
        CliError::Usage(message, error.hint.unwrap_or_default())
    })
}
