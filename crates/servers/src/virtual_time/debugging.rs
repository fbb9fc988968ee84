//! The inputs and results of the debugging aids: attaching a debugger, and repeating a run.

use sim_core::Time;
use sim_engine::NodeNo;

/// A request to wait for a debugger before a node first runs at or after a scenario time.
#[derive(Debug, Clone, Copy)]
pub struct DebuggerStop {
    pub node: NodeNo,
    pub at: Time,
    /// Called with the server's process ID when the wait begins.
    pub on_stop: fn(u32),
}

/// The outcome of running a scenario again with the same seed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeterminismCheck {
    Identical,
    /// The first turn that differs belongs to this node, at this scenario time.
    Differs(NodeNo, Time),
}
