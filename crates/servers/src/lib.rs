//! Runs scenarios on real Redis and Valkey servers, and compares them with the model.

#[cfg(all(feature = "servers", unix))]
pub mod comparison;
#[cfg(all(feature = "servers", unix))]
pub mod process;
#[cfg(all(feature = "servers", unix))]
pub mod report;
pub mod virtual_time;
#[cfg(all(feature = "servers", unix))]
mod wall_clock;
