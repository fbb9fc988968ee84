//! Process termination (Appendix B).

use std::borrow::Cow;

use sim_core::Wall;

/// A termination initiated by the process itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// `SHUTDOWN` or SIGTERM, with exit status 0.
    Shutdown,
    /// A fatal error, with exit status 1.
    Fatal,
    /// A crash, such as `DEBUG SEGFAULT`. The process logs a crash report first.
    Crash,
}

/// A Redis bug that crashes the process. Source locations refer to Redis 6.2.3.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CrashCause {
    /// A failed `serverAssert`, with its condition and source location.
    #[error("==> {1} '{0}' is not true")]
    Assertion(&'static str, &'static str),
    /// A `serverPanic`, with its message and source location.
    #[error("Guru Meditation: {0} #{1}")]
    Panic(Cow<'static, str>, &'static str),
    /// A segmentation fault at this address.
    #[error("Accessing address: {0:#x}")]
    Segfault(u64),
}

/// How a process terminated. This determines what survives on disk (Appendix B).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Termination {
    /// A clean shutdown, which saves according to the configuration.
    Shutdown,
    /// SIGKILL or a crash. Data already written to files survives.
    Killed,
    /// A power failure at this wall-clock time. Only synced data survives.
    PowerFailure(Wall),
}
