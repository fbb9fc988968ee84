//! Tests of `real::lockstep`, with a small C program and with real servers.
#![cfg(all(feature = "servers", target_os = "linux", target_env = "gnu"))]
#![allow(clippy::disallowed_methods)] // The tests measure wall-clock time.

mod faults;
mod host;
mod instrumented;
mod mock;
mod peek;
mod servers;
mod support;
