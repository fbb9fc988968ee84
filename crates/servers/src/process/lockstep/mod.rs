//! Runs unmodified servers on virtual time, in lockstep with the simulated network.
//!
//! A preloaded library (`crates/servers/preload`) replaces each server's clocks, sockets and other
//! sources of nondeterminism. The driver, [`LockstepCluster`], lets one node run at a time, so a run depends
//! only on the program, the calls made to the driver and the seed.
//! See `docs/internals/virtual-time.md`.

pub(crate) mod affinity;
mod channel;
mod clients;
mod cluster;
mod debugger;
mod disk;
mod dry_run;
mod environment;
mod error;
mod faults;
mod history;
mod host;
mod log;
mod memory_file;
mod node;
mod peek;
mod process;
mod program;
mod protocol;
mod sockets;
mod tap;
mod watchdog;

pub use clients::{ClientId, ClientKey, ClientState, ServerWrites};
pub use cluster::{LockstepCluster, LockstepSetup, MachineStatus, StepOutcome};
pub use debugger::Breakpoint;
pub use error::{HangReason, LockstepError};
pub use faults::unsupported_reason;
pub use history::{DivergentTurn, TurnHistory};
pub use host::{HostProblem, has_random_addresses};
pub use log::LoggedLine;
pub use node::{LockstepNodeSetup, ServerExit};
pub use program::ProbedProgram;
pub(crate) use tap::{TappedEvent, TappedEventKind};
