//! Runs scenarios on real servers in wall-clock time, over loopback sockets and proxies.
//!
//! This backend is not deterministic, but it is an independent check of [`crate::virtual_time`].
#![allow(clippy::disallowed_methods, clippy::disallowed_types)] // Real servers use wall-clock time.
#![allow(clippy::result_large_err)] // A `Halt` is returned once per run.

mod addresses;
pub(crate) mod backend;
pub(crate) mod cluster;
mod poller;
pub(crate) mod preflight;
mod sockets;
mod terminal;
pub(crate) mod unsupported;
mod view;
pub(crate) mod workload;
