//! Events from a real server's log or exit status that have no equivalent notice, or that lack the
//! figures which the equivalent notice requires.

use std::fmt;

/// An event that only occurs in a run on real servers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// A replica cannot start an election because its data is too old.
    DataTooOld,
    /// A replica's election timed out.
    ElectionExpired,
    /// A manual failover timed out.
    FailoverTimedOut {
        /// True if the node is a master that now ends its write pause.
        ends_pause: bool,
    },
    /// A replica finished loading its master's dataset.
    FullResync,
    /// A replica resumed replication from its master's backlog.
    PartialResync,
    /// The process crashed or exited with an error.
    Aborted {
        status: AbortStatus,
        /// The log lines that describe the failure.
        log: Vec<String>,
    },
}

/// The status of a process that did not exit cleanly.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AbortStatus {
    Code(i32),
    Signal(i32),
}

impl Observation {
    /// Returns the kind of its timeline row, as used in JSON output.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Observation::DataTooOld => "too-old",
            Observation::ElectionExpired => "gives-up",
            Observation::FailoverTimedOut { .. } => "failover-times-out",
            Observation::FullResync => "full-resync",
            Observation::PartialResync => "partial-resync",
            Observation::Aborted { .. } => "exit-status",
        }
    }

    /// Returns the log lines to show with the event.
    #[must_use]
    pub fn log(&self) -> &[String] {
        match self {
            Observation::Aborted { log, .. } => log,
            _ => &[],
        }
    }

    /// Describes the event on the node with the given display name.
    #[must_use]
    pub fn sentence(&self, node: &str) -> String {
        match self {
            Observation::DataTooOld => format!("{node} cannot fail over: its data is too old"),
            Observation::ElectionExpired => format!("{node} loses the election: timed out"),
            Observation::FailoverTimedOut { .. } => {
                format!("the manual failover times out on {node}")
            }
            Observation::FullResync => format!("{node} completes a full resync"),
            Observation::PartialResync => format!("{node} completes a partial resync"),
            Observation::Aborted { status, .. } => format!("{node} ends with {status}"),
        }
    }
}

impl fmt::Display for AbortStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AbortStatus::Code(code) => write!(f, "exit code {code}"),
            AbortStatus::Signal(signal) => write!(f, "signal {signal}"),
        }
    }
}
