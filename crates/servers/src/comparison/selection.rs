//! Selects the backend on which a server runs a scenario.

use std::fmt;
use std::path::{Path, PathBuf};

use crate::comparison::{BackendKind, RunBackend, unsupported_parts};
use crate::process::RealServerError;
use crate::process::program::ServerProgram;
use crate::virtual_time::allowlist_check::in_file_order;
use crate::virtual_time::{self, RunError, Servers};
use crate::wall_clock::preflight::disallowed_input;
use crate::wall_clock::workload::is_counter_supported;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;
use sim_scenario::step::{Step, WorkloadOperand};

/// Prepares a plan for a comparison. Invariants are not compared, because real servers can only be
/// checked for some of them. Version rules stay in effect, but only on the simulated side.
pub fn skip_model_only_parts(plan: &mut Plan) {
    plan.steps.retain(|planned| !matches!(planned.step, Step::ExpectInvariants(_)));
    plan.model_keys.retain(|key| key.value != "rules");
}

/// Returns true if a comparison on `backend` leaves out this expectation.
#[must_use]
pub fn is_unchecked(step: &Step, backend: BackendKind) -> bool {
    match step {
        Step::ExpectInvariants(_) => true,
        Step::ExpectWorkload(_, assertion) if backend == BackendKind::WallClock => {
            !is_counter_supported(assertion.counter)
                || matches!(assertion.operand, WorkloadOperand::Counter(other) if !is_counter_supported(other))
        }
        _ => false,
    }
}

/// Returns the input that the allowlist refuses on both backends. This needs no server, so it can
/// be reported before any program is executed.
#[must_use]
pub fn all_disallowed_input(plan: &Plan) -> Vec<Diagnostic> {
    // The later addresses of a node that moves are allowed on virtual time.
    let has_moves = plan.steps.iter().any(|planned| planned.step.moves().next().is_some());
    if has_moves { Vec::new() } else { in_file_order(disallowed_input(plan)) }
}

/// A server executable that has been probed for both backends.
#[derive(Debug)]
pub struct RealServer {
    pub program: ServerProgram,
    client: Option<PathBuf>,
    virtual_time: Result<Servers, RunError>,
}

/// The reason why a backend cannot run a scenario.
#[derive(Debug)]
pub enum UnsupportedReason<'a> {
    /// These parts of the scenario are not supported or not allowed. The list is not empty.
    Scenario(Vec<Diagnostic>),
    /// The platform or the executable does not support virtual time.
    Program(&'a RunError),
    /// The wall clock needs a real redis-cli, and there is none next to this server.
    NoClient(&'a Path),
}

impl fmt::Display for UnsupportedReason<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            UnsupportedReason::Scenario(errors) => match errors.first() {
                Some(first) => f.write_str(&first.message),
                None => Ok(()),
            },
            UnsupportedReason::Program(error) => error.fmt(f),
            UnsupportedReason::NoClient(server) => {
                write!(f, "no redis-cli found next to {}", server.display())
            }
        }
    }
}

/// The reason why the wall clock is used instead of virtual time, if it is.
pub(crate) type FallbackReason<'a> = Option<UnsupportedReason<'a>>;

impl RealServer {
    /// Identifies a server. `client` defaults to the redis-cli in the server's directory.
    ///
    /// # Errors
    /// Fails if the program cannot be run, or is neither Redis nor Valkey.
    pub fn probe(path: &Path, client: Option<&Path>) -> Result<RealServer, RealServerError> {
        let program = ServerProgram::detect(path)?;
        let client = client.map(Path::to_owned).or_else(|| program.client());
        Ok(RealServer { program, client, virtual_time: Servers::single(path) })
    }

    /// Returns the backend on virtual time, if it can run the scenario.
    pub fn virtual_time_backend(
        &self,
        plan: &Plan,
    ) -> Result<RunBackend<'_>, UnsupportedReason<'_>> {
        let servers = self.virtual_time.as_ref().map_err(UnsupportedReason::Program)?;
        virtual_time::preflight(plan, servers).map_err(UnsupportedReason::Scenario)?;
        Ok(RunBackend::VirtualTime(servers))
    }

    /// Returns the backend on the wall clock, if it can run the scenario.
    pub fn wall_clock_backend(&self, plan: &Plan) -> Result<RunBackend<'_>, UnsupportedReason<'_>> {
        let errors = unsupported_parts(plan);
        if !errors.is_empty() {
            return Err(UnsupportedReason::Scenario(errors));
        }
        let client =
            self.client.as_deref().ok_or(UnsupportedReason::NoClient(&self.program.path))?;
        Ok(RunBackend::WallClock { program: &self.program, client })
    }

    /// Returns the backend on virtual time, or the one on the wall clock if only that one can run
    /// the scenario.
    pub fn best_backend(
        &self,
        plan: &Plan,
    ) -> Result<(RunBackend<'_>, FallbackReason<'_>), UnsupportedReason<'_>> {
        let reason = match self.virtual_time_backend(plan) {
            Ok(backend) => return Ok((backend, None)),
            Err(reason) => reason,
        };
        match (reason, self.wall_clock_backend(plan)) {
            (reason, Ok(backend)) => Ok((backend, Some(reason))),
            (reason @ UnsupportedReason::Scenario(_), Err(UnsupportedReason::Scenario(_))) => {
                Err(reason)
            }
            (_, Err(refusal)) => Err(refusal),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unchecked_steps_depend_on_the_backend() {
        let text = "[cluster]\nmasters = 3\nformed = true\n[[workload]]\nname = 'w'\nstarted = true\n[script]\n\
            steps = ['expect invariants hold', 'expect workload w failovers = 0', \
            'expect workload w lost = lost-by-merge', 'expect workload w lost = 0']";
        let plan = sim_scenario::load("test.toml", text.as_bytes(), &[])
            .unwrap_or_else(|bad| panic!("{}", bad.render()));
        let unchecked = |backend| -> Vec<bool> {
            plan.steps.iter().map(|planned| is_unchecked(&planned.step, backend)).collect()
        };
        assert_eq!(unchecked(BackendKind::WallClock), [true, true, true, false]);
        assert_eq!(unchecked(BackendKind::VirtualTime), [true, false, false, false]);
    }
}
