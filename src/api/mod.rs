//! The parts of the documented API that exist only for Rust users.

#![warn(missing_docs)]

mod arguments;
pub(crate) mod builder;
pub(crate) mod cluster;
pub(crate) mod error;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod fuzz;
pub(crate) mod scenario;
pub(crate) mod workload;
