//! How a process ends: by its own doing, of a bug, or from outside (Appendix B).

use std::borrow::Cow;

use sim_store::time::Wall;

/// How a process ends by its own doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// SHUTDOWN or SIGTERM: status 0.
    Shutdown,
    /// A fatal error: status 1.
    Fatal,
    /// It crashed (DEBUG SEGFAULT): the process writes its report, then dies.
    Crash,
}

/// A bug of Redis that a process dies of. Places in the source are those of 6.2.3.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Bug {
    /// `serverAssert`: this condition does not hold, at this place.
    #[error("==> {1} '{0}' is not true")]
    Assertion(&'static str, &'static str),
    /// `serverPanic`: this message, at this place.
    #[error("Guru Meditation: {0} #{1}")]
    Panic(Cow<'static, str>, &'static str),
    /// Signal 11: nothing is at this address.
    #[error("Accessing address: {0:#x}")]
    Segfault(u64),
}

/// How a process ends (Appendix B).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Death {
    /// SHUTDOWN or SIGTERM: it saves what it is configured to save.
    Shutdown,
    /// SIGKILL, a crash: what was written to files before is there, nothing else.
    Killed,
    /// The machine has lost its power, at this time of its clock: only what was synced is there.
    PowerFailure(Wall),
}
