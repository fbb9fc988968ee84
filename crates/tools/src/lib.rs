//! The analysis tools behind `sim fuzz`, `sim whatif`, `sim diagnose` and `sim verify`. Each works
//! by running many simulations.

mod compat;
pub mod diagnosis;
#[cfg(all(feature = "servers", unix))]
pub mod differential;
pub mod fuzz;
pub mod incident;
#[cfg(all(feature = "servers", unix))]
pub mod real;
pub mod real_runner;
pub mod remedy;
pub mod report;
pub mod settings;
pub mod traffic;
pub mod trial;
#[cfg(all(feature = "servers", unix))]
pub mod verify;
pub mod whatif;
