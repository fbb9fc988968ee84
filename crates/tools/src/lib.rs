//! The analysis tools, each built on many runs: `sim fuzz`, `whatif`, `diagnose` and `verify`.

pub mod diagnosis;
pub mod fuzz;
#[cfg(all(feature = "servers", unix))]
pub mod real;
pub mod report;
#[cfg(all(feature = "servers", unix))]
pub mod verify;
pub mod whatif;
