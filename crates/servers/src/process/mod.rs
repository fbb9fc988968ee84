//! Runs real servers on this machine: `redis-server` or `valkey-server` processes, TCP clients,
//! `redis-cli` on a pseudo-terminal, and a proxy network that can be partitioned.
//!
//! Only 127.0.0.1 is used. Every child process is killed when this process exits, regardless of how
//! it exits. This module does not depend on scenarios.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)] // Real servers run on the wall clock.

pub(crate) mod allowlist;
pub(crate) mod audit;
pub(crate) mod bus_protection;
pub(crate) mod checked;
mod child;
mod client;
pub(crate) mod group;
#[cfg(target_os = "linux")]
pub(crate) mod lockstep;
pub(crate) mod network;
pub mod ports;
pub(crate) mod program;
pub(crate) mod server;
mod terminal;

pub use crate::process::allowlist::{Allowlist, NotAllowed};
pub use crate::process::child::{SupervisedCommand, is_ignored};
pub use crate::process::client::RespClient;
pub use crate::process::group::ProcessGroup;
#[cfg(target_os = "linux")]
pub use crate::process::lockstep::clients::ClientId;
#[cfg(target_os = "linux")]
pub use crate::process::lockstep::history::{DivergentTurn, TurnHistory};
#[cfg(target_os = "linux")]
pub use crate::process::lockstep::node::ServerExit;
#[cfg(target_os = "linux")]
pub use crate::process::lockstep::{
    ClientState, HangReason, HostProblem, LockstepCluster, LockstepError, LockstepNodeSetup,
    LockstepSetup, MachineStatus, ProbedProgram,
};
pub use crate::process::program::ServerProgram;
pub use crate::process::server::{LOG_FILE, Server};
pub use crate::process::terminal::TerminalProgram;

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// The interval at which conditions are polled.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// An error while starting or controlling real servers.
#[derive(Debug, thiserror::Error)]
pub enum RealServerError {
    /// The program could not be executed.
    #[error("cannot run {}: {cause}", program.display())]
    CannotRun { program: PathBuf, cause: io::Error },
    /// The program is not a Redis or Valkey server.
    #[error("{} is not a Redis or Valkey server{}", program.display(), quoted(version_output))]
    NotAServer {
        program: PathBuf,
        /// The output of `--version`.
        version_output: String,
    },
    /// Not enough ports are free.
    #[error("cannot find {0} free ports between 11000 and 20999 with free bus ports (+10000)")]
    NoPorts(usize),
    /// A server exited during startup.
    #[error("a server exited during startup; its last log lines were:\n{}", log_tail.join("\n"))]
    ExitedAtStartup {
        /// The last lines of the server's log.
        log_tail: Vec<String>,
    },
    /// A wait timed out.
    #[error("timed out after {} s waiting for {condition}", waited.as_secs())]
    TimedOut { condition: String, waited: Duration },
    /// A system call failed.
    #[error("cannot {operation}: {cause}")]
    SystemCall {
        /// The failed operation, as a verb phrase.
        operation: String,
        cause: io::Error,
    },
    /// The allowlist rejected input before it reached a process.
    #[error("{0}: {reason}", reason = .0.reason)]
    NotAllowed(#[from] allowlist::NotAllowed),
    /// The allowlist rejected a step at run time, after its placeholders were filled in.
    #[error("`{step}`: {reason}: {}", reason.reason)]
    StepNotAllowed {
        /// The text of the step.
        step: String,
        /// The step's byte range in the scenario.
        span: std::ops::Range<usize>,
        reason: allowlist::NotAllowed,
    },
}

impl RealServerError {
    /// Returns a closure for `map_err` that adds the failed operation to an I/O error.
    pub(crate) fn system_call(
        what: impl Into<String>,
    ) -> impl FnOnce(io::Error) -> RealServerError {
        let operation = what.into();
        move |cause| RealServerError::SystemCall { operation, cause }
    }

    /// Returns a closure for `map_err` that blames an I/O error on the attempt to run `program`.
    fn cannot_run(program: &Path) -> impl Fn(io::Error) -> RealServerError + Copy {
        move |cause| RealServerError::CannotRun { program: program.to_owned(), cause }
    }
}

/// Returns a command that runs `program` in `directory`.
fn command_in_directory(directory: &Path, program: &Path) -> io::Result<Command> {
    // A bare name is looked up in PATH. Other paths must not depend on the working directory.
    let is_bare_name = program.components().count() == 1;
    let path = if is_bare_name { program.to_owned() } else { std::path::absolute(program)? };

    let mut command = Command::new(path);
    command.current_dir(directory);
    Ok(command)
}

fn quoted(output: &str) -> String {
    if output.is_empty() { String::new() } else { format!(": `--version` prints `{output}`") }
}

/// Returns the last non-blank lines of a file, or an empty list if the file cannot be read.
#[must_use]
fn last_lines(path: &Path, count: usize) -> Vec<String> {
    let text = std::fs::read(path).unwrap_or_default();
    let text = String::from_utf8_lossy(&text).into_owned();
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    lines[lines.len().saturating_sub(count)..].iter().map(|line| (*line).to_owned()).collect()
}
