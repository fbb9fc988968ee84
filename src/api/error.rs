//! The errors of the documented API.

use std::fmt;

use sim_analysis::sweep::{BadMeasure, BadSeeds, NoThreads};
use sim_core::Span;
use sim_engine::{BudgetSpent, FaultError};
use sim_node::config::{ConfigError, Mismatch};
use sim_runner::{Ending, Halt};
use sim_scenario::Source;
use sim_scenario::diagnostic::{Diagnostic, Rejected};

/// The return type for a test. `?` converts the error of any function in this crate to [`Error`].
pub type Result<T = (), E = Error> = std::result::Result<T, E>;

/// The general error type, to which `?` converts the error of any function in this crate.
///
/// `Debug` prints the same text as `Display`, so that a failed test is readable.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    kind: ErrorKind,
    message: String,
}

/// The category of an [`Error`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// An argument, step or scenario is invalid.
    InvalidInput,
    /// The operation is impossible in the current state, such as killing a dead node.
    Impossible,
    /// An `expect` step failed, a `send` step received an error, a fault had no effect, or a
    /// warning was denied.
    ExpectationFailed,
    /// A wait or a command reached its limit in virtual time.
    TimedOut,
    /// The connection was refused, so the command was not executed.
    ConnectionRefused,
    /// The connection was lost, so the command may or may not have been executed.
    ConnectionLost,
}

impl Error {
    /// Returns the category of the error.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    pub(super) fn new(kind: ErrorKind, message: impl ToString) -> Error {
        Error { kind, message: message.to_string() }
    }

    pub(super) fn with_appended_lines(self, lines: &str) -> Error {
        Error::new(self.kind, format!("{}\n{lines}", self.message.trim_end()))
    }

    pub(super) fn from_diagnostics(
        kind: ErrorKind,
        source: &Source,
        diagnostics: Vec<Diagnostic>,
    ) -> Error {
        let text = Rejected { source: source.clone(), diagnostics }.to_string();
        Error::new(kind, text.strip_prefix("error: ").unwrap_or(&text))
    }

    pub(super) fn from_halt(halt: Halt, source: &Source) -> Error {
        let (outcome, failure) = match halt {
            Halt::Failed(outcome, failure) => (outcome, failure),
            Halt::TimeLimit => {
                return Error::new(ErrorKind::TimedOut, "the time limit was reached");
            }
            Halt::Cancelled => return Error::new(ErrorKind::Impossible, "the run was cancelled"),
        };
        let kind = match outcome {
            Ending::EXPECTATION_FAILED => ErrorKind::ExpectationFailed,
            Ending::TIMED_OUT | Ending::TIME_LIMIT => ErrorKind::TimedOut,
            _ => ErrorKind::Impossible,
        };
        Error::from_diagnostics(kind, source, vec![failure])
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl From<ClusterError> for Error {
    fn from(error: ClusterError) -> Error {
        Error::new(error.kind(), error)
    }
}

impl From<Box<Rejected>> for Error {
    fn from(error: Box<Rejected>) -> Error {
        Error::from_diagnostics(ErrorKind::InvalidInput, &error.source, error.diagnostics)
    }
}

impl From<BadMeasure> for Error {
    fn from(error: BadMeasure) -> Error {
        Error::new(ErrorKind::InvalidInput, format!("{error}; {}", error.hint))
    }
}

impl From<BadSeeds> for Error {
    fn from(error: BadSeeds) -> Error {
        Error::new(ErrorKind::InvalidInput, error)
    }
}

impl From<NoThreads> for Error {
    fn from(error: NoThreads) -> Error {
        Error::new(ErrorKind::Impossible, error)
    }
}

/// The error of the [`Cluster`](crate::Cluster) methods that need no scenario step or reply.
/// `?` converts it to [`Error`].
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum ClusterError {
    /// A redis.conf directive, another setting or an argument is invalid.
    #[error(transparent)]
    Setting(#[from] ConfigError),
    /// No node listens on this port.
    #[error("no node listens on port {0}")]
    NoNode(u16),
    /// The fault cannot be applied in the current state.
    #[error(transparent)]
    Fault(#[from] FaultError),
    /// The condition did not become true within the time limit. See [`ClusterError::is_timeout`].
    #[error("timed out after {0}")]
    TooLate(Span),
    /// `redis-cli`, or a step that was scheduled earlier, could not run to completion. The text has
    /// the reason, and the kind is always [`ErrorKind::Impossible`].
    #[error("a command or scheduled step did not finish: {0}")]
    Tool(String),
    /// The simulation reached its limit on the number of events.
    #[error(transparent)]
    Stopped(#[from] BudgetSpent),
}

impl ClusterError {
    /// Returns the category of the error.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            ClusterError::Setting(_)
            | ClusterError::NoNode(_)
            | ClusterError::Fault(FaultError::NoSuchNode(_)) => ErrorKind::InvalidInput,
            ClusterError::TooLate(_) => ErrorKind::TimedOut,
            ClusterError::Fault(_) | ClusterError::Tool(_) | ClusterError::Stopped(_) => {
                ErrorKind::Impossible
            }
        }
    }

    /// Returns true if a wait timed out.
    #[must_use]
    pub fn is_timeout(&self) -> bool {
        self.kind() == ErrorKind::TimedOut
    }

    pub(super) fn invalid(
        name: &'static str,
        value: impl ToString,
        reason: impl ToString,
    ) -> ClusterError {
        let mismatch = Mismatch::Reported(reason.to_string());
        ConfigError::Value { name, value: value.to_string(), mismatch }.into()
    }
}
