//! Runs scenarios on real Redis and Valkey servers, and compares them with the model.
//!
//! `process` starts and controls the servers. [`virtual_time`] runs a scenario on them under the
//! simulator's clock and network, and `comparison` implements `sim verify`. Without the feature
//! `servers`, or outside Unix, only [`virtual_time`] remains, and its runs fail.

// The types of a run's result exist on every platform, but only Linux has the code that fills them.
#![cfg_attr(not(all(feature = "servers", target_os = "linux")), allow(dead_code, unused_imports))]

#[cfg(all(feature = "servers", unix))]
pub mod comparison;
#[cfg(all(feature = "servers", unix))]
pub mod process;
#[cfg(all(feature = "servers", unix))]
mod report;
pub mod virtual_time;
#[cfg(all(feature = "servers", unix))]
mod wall_clock;

#[cfg(all(feature = "servers", unix))]
pub use crate::report::VerifyReport;
