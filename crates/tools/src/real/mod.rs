//! Real servers on this machine: processes of `redis-server` or `valkey-server`, clients over TCP, `redis-cli` at a
//! terminal, and a network between the servers that can be broken.
//!
//! *Architecture invariant:* only 127.0.0.1 is used, and whatever is started here ends with this process, however this
//! process ends. Nothing here knows what the servers are for.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)] // Real servers live in real time.

pub mod allowlist;
pub mod checked;
pub mod child;
pub mod client;
pub mod group;
pub mod network;
pub mod ports;
pub mod program;
pub mod server;
pub mod terminal;

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How often something is looked at that is waited for.
pub const GLANCE: Duration = Duration::from_millis(5);

/// Why real servers cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum RealError {
    /// The program cannot be run.
    #[error("cannot run {}: {cause}", program.display())]
    CannotRun {
        /// The program.
        program: PathBuf,
        /// The operating system's reason.
        cause: io::Error,
    },
    /// The program is something else.
    #[error("{} is no server of Redis or Valkey{}", program.display(), quoted(says))]
    NoServer {
        /// The program.
        program: PathBuf,
        /// What it printed when it was asked for its version.
        says: String,
    },
    /// Too few ports are free.
    #[error("{0} free ports are needed between 11000 and 22767, with those 10000 above them")]
    NoPorts(usize),
    /// A server ended by itself.
    #[error("a server ended while it was started. It said last:\n{}", last.join("\n"))]
    Died {
        /// Its last lines.
        last: Vec<String>,
    },
    /// Something did not happen in time.
    #[error("waited {} s in vain for {what}", waited.as_secs())]
    InVain {
        /// What was waited for.
        what: String,
        /// For how long.
        waited: Duration,
    },
    /// The operating system refuses something else.
    #[error("cannot {what}: {cause}")]
    Refused {
        /// What was to be done.
        what: String,
        /// Why it cannot be.
        cause: io::Error,
    },
    /// Input was stopped before it reached a process.
    #[error("{0}: {reason}", reason = .0.reason)]
    NotAllowed(#[from] allowlist::NotAllowed),
    /// The same for a step whose values were only known at run time.
    #[error("`{step}`: {refusal}: {}", refusal.reason)]
    StepNotAllowed {
        /// The text of the step.
        step: String,
        /// The step's byte range in the scenario.
        span: std::ops::Range<usize>,
        /// The refused input.
        refusal: allowlist::NotAllowed,
    },
}

impl RealError {
    /// Says what an error of the operating system has prevented.
    pub fn refused(what: impl Into<String>) -> impl FnOnce(io::Error) -> RealError {
        let what = what.into();
        move |cause| RealError::Refused { what, cause }
    }
}

fn quoted(says: &str) -> String {
    if says.is_empty() { String::new() } else { format!(": `--version` prints `{says}`") }
}

/// The last lines of a file; none if it cannot be read.
#[must_use]
pub fn last_lines(path: &Path, count: usize) -> Vec<String> {
    let text = std::fs::read(path).unwrap_or_default();
    let text = String::from_utf8_lossy(&text).into_owned();
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    lines[lines.len().saturating_sub(count)..].iter().map(|line| (*line).to_owned()).collect()
}
