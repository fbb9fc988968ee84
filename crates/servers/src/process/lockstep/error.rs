//! The errors of a lockstep run. A server's crash is not an error, but an [`ServerExit`](super::ServerExit).

use std::net::SocketAddr;
use std::path::PathBuf;

use rustix::io::Errno;

use crate::process::RealServerError;
use crate::process::allowlist::NotAllowed;
use crate::process::lockstep::HostProblem;
use sim_core::{Span, Time};
use sim_engine::FaultError;

/// The reason why a process did not end its turn.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HangReason {
    #[error("used 3 s of CPU time without waiting or reading a clock")]
    Spinning,
    /// Holds the kernel functions in which the threads sleep, where Linux reveals them.
    #[error("is blocked in a call that cannot run on virtual time (waiting in: {0})")]
    Blocked(String),
}

impl HangReason {
    fn hint(&self) -> &'static str {
        match self {
            HangReason::Spinning => {
                "; it may be in an endless loop, but if it uses I/O threads, set `io-threads 1`"
            }
            HangReason::Blocked(_) => "",
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum LockstepError {
    #[error(transparent)]
    Process(RealServerError),
    #[error(transparent)]
    Host(#[from] HostProblem),
    #[error(transparent)]
    NotAllowed(#[from] NotAllowed),
    #[error(transparent)]
    Fault(#[from] FaultError),
    #[error("the fault is not supported on real servers: {0}")]
    UnsupportedFault(&'static str),
    #[error(
        "this build cannot run servers on virtual time: build it for 64-bit Linux with glibc, \
         without SIM_NO_PRELOAD"
    )]
    NoLibrary,
    #[error("{} is statically linked: use a dynamically linked build", .0.display())]
    StaticallyLinked(PathBuf),
    #[error(
        "{} did not load the preloaded library: if it is a wrapper script, keep its arguments, \
         environment and standard input, or use the executable that it runs",
        .0.display()
    )]
    NotPreloaded(PathBuf),
    #[error(
        "{} starts the server in another process group, where it could outlive the run: remove \
         `setsid` or `timeout` from the wrapper script",
        .0.display()
    )]
    LeftProcessGroup(PathBuf),
    #[error("{} did not listen on {address} within {waited} of virtual time", program.display())]
    NotListening { program: PathBuf, address: SocketAddr, waited: Span },
    #[error("{} did not finish `--version`: it {hang}", program.display())]
    NoVersion { program: PathBuf, hang: HangReason },
    #[error("{} {hang}, at {}{}", program.display(), Span(at.0), hang.hint())]
    Hung { program: PathBuf, at: Time, hang: HangReason },
    #[error("{} needs {feature}, which is not supported on virtual time", program.display())]
    Unsupported { program: PathBuf, feature: String },
    #[error(
        "{} uses the hardware clock `{clock}`, which cannot run on virtual time: build it with \
         CFLAGS=-DNO_PROCESSOR_CLOCK and without USE_PROCESSOR_CLOCK",
        program.display()
    )]
    HardwareClock { program: PathBuf, clock: String },
    #[error("{} corrupted its connection to the simulator", .0.display())]
    Protocol(PathBuf),
    #[error("invalid node address {0}: expected a unique IPv4 address and port")]
    InvalidAddress(SocketAddr),
    #[error("invalid command: {0}")]
    InvalidCommand(String),
    #[error("{0} sent an invalid reply")]
    InvalidReply(SocketAddr),
    #[error("the connection to {0} ended before the reply")]
    Disconnected(SocketAddr),
    #[error("{address} did not reply within {waited}")]
    NoReply { address: SocketAddr, waited: Span },
}

impl LockstepError {
    /// Returns true if the machine caused the error, and not the server or the scenario.
    #[must_use]
    pub fn is_host_problem(&self) -> bool {
        matches!(
            self,
            LockstepError::Host(_) | LockstepError::Process(RealServerError::SystemCall { .. })
        )
    }
}

impl From<RealServerError> for LockstepError {
    /// Names the resource that has run out, instead of the operation that happened to need it.
    fn from(error: RealServerError) -> LockstepError {
        if let RealServerError::SystemCall { cause, .. } | RealServerError::CannotRun { cause, .. } =
            &error
            && let Some(problem) = Errno::from_io_error(cause).and_then(HostProblem::from_errno)
        {
            return LockstepError::Host(problem);
        }
        LockstepError::Process(error)
    }
}
