//! Runs scenarios on real Redis and Valkey servers, and compares them with the model.

#[cfg(all(feature = "servers", unix))]
pub mod real;
pub mod real_runner;
#[cfg(all(feature = "servers", unix))]
pub mod report;
#[cfg(all(feature = "servers", unix))]
pub mod verify;
