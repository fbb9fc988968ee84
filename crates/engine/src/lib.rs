//! The simulation engine: a discrete-event loop that runs nodes over a simulated network in virtual
//! time, together with redis-cli, workloads and the invariant checker.
//!
//! This crate does not depend on the scenario format or on any output format.

pub mod codec;
pub mod invariants;
pub mod network;
pub mod redis_cli;
pub mod service;
pub mod simulation;
pub mod workload;
pub mod world;
