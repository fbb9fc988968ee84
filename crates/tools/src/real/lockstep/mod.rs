//! Runs unmodified servers on virtual time, in lockstep with the simulated network.
//!
//! A preloaded library (`crates/tools/preload`) replaces each server's clocks, sockets and other
//! sources of nondeterminism. The driver, [`Cluster`], lets one node run at a time, so a run depends
//! only on the program, the calls made to the driver and the seed. See `docs/lockstep.md`.

mod clients;
mod cluster;
mod error;
mod node;
mod probe;
mod process;
mod protocol;
mod sockets;
mod watchdog;

pub use clients::{ClientId, ClientState};
pub use cluster::{Cluster, Setup};
pub use error::{Hang, LockstepError};
pub use node::{Exit, NodeSetup};
