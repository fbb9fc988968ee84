//! The reason why a process has ended by itself, for reports. It does not depend on the log level.

use std::fmt;

use crate::effect::end::CrashCause;
use sim_core::Version;
use sim_store::keys::rdb::LoadError;

/// The reason for a fatal error or a crash. It is displayed as a clause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExitReason {
    pub(crate) version: Version,
    pub(crate) error: FatalError,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum FatalError {
    /// A `bind` address does not belong to the host.
    Address,
    BusProtection,
    /// The client port leaves no room for the bus port.
    Port,
    /// It has the line that the server logs.
    CorruptNodesConf(String),
    CrashInNodesConf,
    UnreadableData {
        is_aof: bool,
        error: LoadError,
    },
    Crash(CrashCause),
}

impl fmt::Display for ExitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ", self.version.title())?;
        match &self.error {
            FatalError::Address => f.write_str(
                "logs \"Failed listening\", because its host lacks an address in `bind`",
            ),
            FatalError::BusProtection => {
                f.write_str("needs `cluster-bus-port-protected-mode no` if tls-cluster is disabled")
            }
            FatalError::Port => f.write_str("needs a port of at most 55535, to have a bus port"),
            FatalError::CorruptNodesConf(line) => {
                write!(f, "refuses its nodes.conf, and logs \"{line}\"")
            }
            FatalError::CrashInNodesConf => f.write_str("crashes on a corrupted nodes.conf"),
            FatalError::UnreadableData { is_aof, error } => {
                let file = if *is_aof { "AOF" } else { "RDB file" };
                write!(f, "cannot read the {file} of another release, and logs \"{error}\"")
            }
            FatalError::Crash(cause) => write!(f, "crashes with \"{cause}\""),
        }
    }
}
