//! Errors from operations on a world.

#![warn(missing_docs)]

use crate::network::NodeNo;
use crate::world::machine::ProcessStatus;

/// An error from applying a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FaultError {
    /// The node does not exist.
    #[error("node {} does not exist", .0.0)]
    NoSuchNode(NodeNo),
    /// The node already has a running process.
    #[error("the node is already running")]
    AlreadyRunning,
    /// The node's machine is powered off.
    #[error("the node's machine is powered off")]
    NoPower,
    /// The node has no running process.
    #[error("the node is not running")]
    NotRunning,
    /// The node is a real server, whose process the simulator does not control.
    #[error("the node is a real server, so you must start and stop it yourself")]
    Real,
    /// The node is already paused.
    #[error("the node is already paused")]
    AlreadyPaused,
    /// The node is not paused.
    #[error("the node is not paused ({0:?})")]
    NotPaused(ProcessStatus),
    /// The node is already crashing.
    #[error("the node is already crashing")]
    AlreadyCrashing,
    /// An interceptor for these messages is already installed.
    #[error("an earlier step is already waiting for these messages")]
    TrapIsSet,
    /// The node already has a crash point armed.
    #[error("an earlier step is already waiting for the node to reach a crash point")]
    IsArmed,
    /// The node has no crash point armed.
    #[error("no earlier step is waiting for the node to reach a crash point")]
    NotArmed,
    /// The node has no nodes.conf.
    #[error("the node has not written a nodes.conf yet")]
    NoConfig,
    /// The node's disk is empty.
    #[error("the node's disk is already empty")]
    NoFiles,
    /// The node's disk has no snapshot.
    #[error("the node's disk has no snapshot; take one in an earlier step")]
    NoSnapshot,
    /// The node's disk is identical to its snapshot.
    #[error("the node's disk has not changed since the snapshot")]
    NothingChanged,
    /// The node is running, so changing its disk would have no effect.
    #[error("the node is running and only reads its disk at startup; stop it first")]
    ReadsNothing,
    /// Another running node has the address.
    #[error("the address is in use by another running node")]
    AddressInUse,
}

impl FaultError {
    /// Another name for [`FaultError::TrapIsSet`].
    pub const ALREADY_INTERCEPTED: FaultError = FaultError::TrapIsSet;
    /// Another name for [`FaultError::ReadsNothing`].
    pub const MUST_BE_STOPPED: FaultError = FaultError::ReadsNothing;
}

/// The error returned when a run reaches its event limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the run exceeded its budget of {budget} events")]
pub struct BudgetSpent {
    /// The maximum number of events.
    pub budget: u64,
}
