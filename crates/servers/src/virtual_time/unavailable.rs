//! The interface on platforms that cannot run servers on virtual time, so that callers need no
//! conditional compilation.

use std::path::{Path, PathBuf};

use crate::virtual_time::{DebuggerStop, DeterminismCheck, RunError, ServerRun};
use sim_runner::{Options, Sink};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;

/// The programs of a run. No value of this type exists on this platform.
#[derive(Debug, Clone)]
pub enum Servers {}

impl Servers {
    pub fn single(_: &Path) -> Result<Servers, RunError> {
        Err(RunError::UnsupportedPlatform)
    }

    pub fn new(_: &Path, _: &[(String, PathBuf)]) -> Result<Servers, RunError> {
        Err(RunError::UnsupportedPlatform)
    }

    pub fn version(&self) -> &'static str {
        match *self {}
    }

    pub fn series(&self) -> &'static str {
        match *self {}
    }

    pub fn default_title(&self) -> String {
        match *self {}
    }

    pub fn default_hash(&self) -> u64 {
        match *self {}
    }

    pub fn has_random_addresses(&self) -> bool {
        match *self {}
    }

    pub fn title(&self, _: &Plan) -> String {
        match *self {}
    }

    pub fn builds(&self, _: &Plan) -> String {
        match *self {}
    }

    pub fn unused_labels(&self, _: &Plan) -> Vec<&str> {
        match *self {}
    }

    pub fn substitutions(&self, _: &Plan) -> Vec<String> {
        match *self {}
    }
}

pub fn preflight(_: &Plan, servers: &Servers) -> Result<(), Vec<Diagnostic>> {
    match *servers {}
}

pub fn run(
    _: &Plan,
    servers: &Servers,
    _: &Options,
    _: &mut dyn Sink,
) -> Result<ServerRun, RunError> {
    match *servers {}
}

pub use run as run_with_coarse_polling;
pub use run as run_unchecked;

pub fn run_variant(
    _: &Plan,
    _: &Plan,
    servers: &Servers,
    _: &Options,
    _: &mut dyn Sink,
) -> Result<ServerRun, RunError> {
    match *servers {}
}

pub fn run_with_debugger_stop(
    _: &Plan,
    servers: &Servers,
    _: &Options,
    _: Option<DebuggerStop>,
    _: &mut dyn Sink,
) -> Result<ServerRun, RunError> {
    match *servers {}
}

/// The turns of a finished run. No value of this type exists on this platform.
#[derive(Debug)]
pub enum TurnRecording {}

impl TurnRecording {
    pub fn missed_stop(&self) -> bool {
        match *self {}
    }

    pub fn repeat(&self, _: &Plan, _: &Servers, _: &Options) -> Result<DeterminismCheck, RunError> {
        match *self {}
    }
}
