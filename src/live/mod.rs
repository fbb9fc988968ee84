//! A virtual cluster that real clients talk to: its nodes listen at real ports of this machine.
//!
//! One thread does everything. Virtual time follows the clock on the wall, but runs ahead while a client waits for a
//! reply, so that replies come at once; then it stands still until the wall has caught up. Nothing outside can see the
//! difference.
//!
//! *Architecture invariant:* what happens in the cluster is decided in [`LiveSession`]. Here are only sockets and the clock.

mod clock;
mod connection;
mod control;
mod outbound;
mod peers;
mod ports;
mod questions;
mod server;

pub use clock::Speed;
pub use ports::free_port;
pub use server::{LiveCluster, ServeControl, ServerError};

use sim_runner::runner::session::LiveSession;
