//! The machine that runs the servers: its limits, and the problems for which no server is to blame.

use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::{env, fs, io};

use nix::sys::personality::{self, Persona};
use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};
use sim_runner::log_line::parse as parse_line;

/// Linux's default. A much larger limit moves every mapping of a server.
const STACK_LIMIT: u64 = 8 << 20;
/// Covers the files that this process writes. Exceeding the limit would kill it with SIGXFSZ.
const MIN_FILE_SIZE_LIMIT: u64 = 1 << 20;
/// A larger allocation is the server's own fault, as with DEBUG OOM.
const MAX_PLAUSIBLE_ALLOCATION: u64 = 1 << 32;

/// A problem of the machine that has ended a run.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HostProblem {
    #[error(
        "no space is left in the temporary directory {}: free some, or set TMPDIR to another one",
        .0.display()
    )]
    DiskFull(PathBuf),
    #[error("the limit on file sizes is too low for the servers: raise `ulimit -f`")]
    FileSize,
    #[error("too many open files: raise `ulimit -Hn`, or run fewer jobs or nodes")]
    Descriptors,
    #[error(
        "not enough memory for the servers: check `ulimit -v` and `ulimit -d`, or run fewer jobs \
         or nodes"
    )]
    Memory,
    #[error(
        "cannot start another process or thread: check `ulimit -u`, `ulimit -v` and the \
         container's limits, or run fewer jobs or nodes"
    )]
    Processes,
    #[error("a server has reached the limit on CPU time: raise `ulimit -t`")]
    CpuTime,
    #[error(
        "a server received a SIGKILL that the scenario did not send: check `ulimit -t`, and \
         whether the machine has run out of memory"
    )]
    Killed,
    /// Holds the message of the dynamic loader or of the library.
    #[error("this machine keeps the server from starting on virtual time: {0}")]
    Startup(String),
}

impl HostProblem {
    /// Returns the problem if an error means that a resource has run out.
    pub(super) fn from_errno(errno: Errno) -> Option<HostProblem> {
        match errno {
            Errno::NOSPC | Errno::DQUOT => Some(HostProblem::DiskFull(env::temp_dir())),
            Errno::FBIG => Some(HostProblem::FileSize),
            Errno::MFILE | Errno::NFILE => Some(HostProblem::Descriptors),
            Errno::NOMEM => Some(HostProblem::Memory),
            Errno::AGAIN => Some(HostProblem::Processes),
            _ => None,
        }
    }

    pub(super) fn from_exit(status: ExitStatus) -> Option<HostProblem> {
        match Signal::from_named_raw(status.signal()?)? {
            Signal::XCPU => Some(HostProblem::CpuTime),
            Signal::KILL => Some(HostProblem::Killed),
            _ => None,
        }
    }

    /// Recognises an allocation that has failed under a limit on memory.
    pub(super) fn from_log_line(line: &str) -> Option<HostProblem> {
        let bytes = failed_allocation(line)?;
        (bytes <= MAX_PLAUSIBLE_ALLOCATION && has_memory_limit()).then_some(HostProblem::Memory)
    }

    /// Examines the output of a program that has exited before the library connected.
    pub(super) fn from_startup_output(output: &str, library: &Path) -> Option<HostProblem> {
        const FAILED_MAPPINGS: [&str; 3] =
            ["Cannot allocate memory", "failed to map segment", "Sanitizer failed to allocate"];
        if has_memory_limit() && FAILED_MAPPINGS.iter().any(|text| output.contains(text)) {
            return Some(HostProblem::Memory);
        }

        let not_preloaded = format!("'{}' from LD_PRELOAD cannot be preloaded", library.display());
        let message = output.lines().find(|line| {
            line.contains(&not_preloaded) || line.starts_with("cannot initialise the preloaded")
        })?;
        Some(HostProblem::Startup(message.to_owned()))
    }
}

/// Returns the size of the allocation whose failure a log line reports.
fn failed_allocation(line: &str) -> Option<u64> {
    let record = parse_line(line)?;
    let rest = record.message.strip_prefix("Out Of Memory allocating ")?;
    let (bytes, _) = rest.split_once(' ')?;
    bytes.parse().ok()
}

fn has_memory_limit() -> bool {
    getrlimit(Resource::As).current.is_some() || getrlimit(Resource::Data).current.is_some()
}

/// Sets this process's soft limits, which the servers inherit.
pub(super) fn prepare_limits() -> Result<(), HostProblem> {
    if getrlimit(Resource::Fsize).current.is_some_and(|bytes| bytes < MIN_FILE_SIZE_LIMIT) {
        return Err(HostProblem::FileSize);
    }

    // A run can still succeed if either call fails.
    let files = getrlimit(Resource::Nofile);
    let _ = setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files });
    let stack = getrlimit(Resource::Stack);
    let _ = setrlimit(Resource::Stack, Rlimit { current: Some(STACK_LIMIT), ..stack });
    Ok(())
}

/// Disables address randomisation for the processes that this thread starts, until it is dropped.
/// Behaviour that depends on pointer values is then repeatable.
pub(super) struct NoAslrGuard {
    previous: Persona,
}

impl NoAslrGuard {
    /// Fails in some containers.
    pub(super) fn enable() -> io::Result<NoAslrGuard> {
        let previous = personality::set(personality::get()? | Persona::ADDR_NO_RANDOMIZE)?;
        Ok(NoAslrGuard { previous })
    }
}

impl Drop for NoAslrGuard {
    fn drop(&mut self) {
        let _ = personality::set(self.previous);
    }
}

/// Returns true if this machine gives a server different addresses in every run.
#[must_use]
pub(crate) fn has_random_addresses() -> bool {
    let setting = fs::read_to_string("/proc/sys/kernel/randomize_va_space").unwrap_or_default();
    setting.trim() != "0" && NoAslrGuard::enable().is_err()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_allocation_is_recognised_in_plain_and_structured_logs() {
        let (time, text) = ("27 May 2021 05:17:36.206", "Out Of Memory allocating 64 bytes!");
        for line in [
            format!("1:M {time} # {text}"),
            format!(r#"pid=1 role=primary timestamp="{time}" level=warning message="{text}""#),
        ] {
            assert_eq!(failed_allocation(&line), Some(64));
        }
    }
}
