//! Runs unmodified servers on virtual time, in lockstep with the simulated network.
//!
//! A preloaded library (`crates/servers/preload`) replaces each server's clocks, sockets and other
//! sources of nondeterminism. The driver, [`LockstepCluster`], lets one node run at a time, so a run depends
//! only on the program, the calls made to the driver and the seed.
//! See `docs/internals/virtual-time.md`.

pub(crate) mod affinity;
mod channel;
pub(crate) mod clients;
mod cluster;
mod debugger;
mod disk;
mod dry_run;
mod environment;
mod error;
mod faults;
pub(crate) mod history;
mod host;
mod log;
mod memory_file;
pub(crate) mod node;
mod peek;
mod process;
mod program;
mod protocol;
mod sockets;
mod tap;
mod watchdog;

pub use clients::ClientState;
pub(crate) use clients::{ClientId, ClientKey, ServerWrites};
pub(crate) use cluster::StepOutcome;
pub use cluster::{LockstepCluster, LockstepSetup, MachineStatus};
pub(crate) use debugger::Breakpoint;
pub use error::{HangReason, LockstepError};
pub(crate) use faults::unsupported_reason;
pub(crate) use history::TurnHistory;
pub use host::HostProblem;
pub(crate) use host::has_random_addresses;
pub(crate) use log::LoggedLine;
pub use node::LockstepNodeSetup;
pub(crate) use node::ServerExit;
pub use program::ProbedProgram;
pub(crate) use tap::{TappedEvent, TappedEventKind};
