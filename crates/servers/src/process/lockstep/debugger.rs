//! Suspends a run at a virtual time until a debugger has attached to a server.

use std::fs;
use std::thread;
use std::time::Duration;

use crate::process::lockstep::{LockstepCluster, LockstepError};
use sim_core::Time;
use sim_engine::NodeNo;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A request to wait for a debugger before a node's first turn at or after a given time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Breakpoint {
    pub(crate) node: NodeNo,
    pub(crate) at: Time,
    /// Called with the server's real process ID when the wait begins.
    pub(crate) on_stop: fn(u32),
}

impl LockstepCluster {
    /// Sets the breakpoint. It does not change the run, because virtual time stands still for as
    /// long as the debugger keeps the server stopped.
    pub(crate) fn set_breakpoint(&mut self, breakpoint: Breakpoint) {
        self.breakpoint = Some(breakpoint);
    }

    /// Returns true if a breakpoint is set and has not been reached.
    #[must_use]
    pub(crate) fn has_breakpoint(&self) -> bool {
        self.breakpoint.is_some()
    }

    pub(super) fn check_breakpoint(&mut self, node: NodeNo) -> Result<(), LockstepError> {
        let Some(running) = &mut self.nodes[node.index()].running else { return Ok(()) };
        let Some(breakpoint) = self.breakpoint else { return Ok(()) };
        if breakpoint.node != node || self.now < breakpoint.at {
            return Ok(());
        }

        self.breakpoint = None;
        running.process.allow_debugger()?;
        (breakpoint.on_stop)(running.process.pid());
        while is_waiting(running.process.pid()) {
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }
}

/// Returns true if the process is alive and has not been stopped by a debugger.
fn is_waiting(pid: u32) -> bool {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let is_alive = status_field(&status, "State:").is_some_and(|state| !state.starts_with('Z'));
    is_alive && status_field(&status, "TracerPid:") == Some("0")
}

fn status_field<'s>(status: &'s str, label: &str) -> Option<&'s str> {
    status.lines().find_map(|line| line.strip_prefix(label)).map(str::trim)
}
