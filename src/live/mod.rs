//! Serves a virtual cluster to real clients on real TCP ports.
//!
//! The server is single-threaded. Virtual time follows the wall clock, but runs slightly ahead
//! while a client waits for a reply, so that replies are not delayed. Virtual time then pauses
//! until the wall clock catches up. Clients cannot observe this pause.
//!
//! Apart from injecting `faults`, this module handles only sockets and the clock. All cluster
//! behaviour is in [`LiveSession`].

mod analysis;
mod blackhole;
mod clock;
mod connection;
mod control;
pub(crate) mod faults;
mod listeners;
mod outbound;
mod peers;
mod ports;
mod server;
mod stream;
#[cfg(feature = "tls")]
mod tls;

pub(crate) use clock::Speed;
pub use ports::free_port;
pub(crate) use server::{LiveCluster, ServeControl, ServerError};
#[cfg(feature = "tls")]
pub(crate) use tls::CertificateAuthority;

use sim_runner::LiveSession;
